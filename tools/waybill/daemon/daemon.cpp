// Signal handling for the verbs that keep running, such as `relay` and `serve`. The signals are blocked in all threads,
// and the main thread takes them one by one in await_signal():
// - SIGINT and SIGTERM end the run in good order. A further SIGINT ends the process within two seconds.
// - SIGHUP runs this command with `--check` in a child process, if a settings file has changed. If the check passes,
//   the run ends and the process executes itself again (reload.cpp).
// - SIGCHLD reaps that child, and orphaned processes.

#include "daemon/daemon.hpp"

#include <pthread.h>
#include <sys/wait.h>
#include <unistd.h>

#include <atomic>
#include <cstdlib>
#include <exception>
#include <thread>
#include <utility>

#include "core/internal/threads.hpp"
#include "daemon/reload.hpp"
#include "process_memory.hpp"
#include "server/service_manager.hpp"
#include "waybill/transports/exec.hpp"

namespace waybill::cli {
namespace {

/// Wrappers such as timeout(1) send one signal twice: to the process, and to its group.
constexpr std::chrono::milliseconds kDuplicateSignalWindow{50};

/// Ends the process in two seconds. It is safe in a signal handler, and loses no event: claims that could not be
/// released to a hanging store expire with their lease.
void schedule_forced_exit() {
  std::signal(SIGALRM, [](int) { ::_exit(0); });
  std::signal(SIGINT, SIG_IGN);  // a third one must not put the end off
  ::alarm(2);
}

}  // namespace

Daemon::Daemon(LogSink log) : log_(std::move(log)) {
  std::signal(SIGCHLD, SIG_DFL);  // left ignored by whoever started us, it would hide how each child has ended
  sigemptyset(&signals_);
  for (const int signal : {SIGINT, SIGTERM, SIGHUP, SIGCHLD}) sigaddset(&signals_, signal);
  pthread_sigmask(SIG_BLOCK, &signals_, nullptr);
}

Daemon::~Daemon() { cancel_config_check(); }

void Daemon::run_until_signal() {
  notify_ready();
  while (next_action_ == NextAction::run) await_signal();
  enable_forced_exit_on_sigint();
}

// Runs `work` on another thread while this one handles signals. It calls `stop` when the run is to end, and `stop_now`
// after a second Ctrl-C. When the work has ended, its thread sends SIGCHLD to this one, only to wake it.
void Daemon::run_until_signal(const std::function<void()>& work, const std::function<void()>& stop,
                              const std::function<void()>& stop_now) {
  std::atomic<bool> done{false};
  std::exception_ptr error;
  notify_ready();
  std::thread worker = detail::start_thread([&, attendant = pthread_self()] {
    try {
      work();
    } catch (...) {
      error = std::current_exception();
    }
    done = true;
    pthread_kill(attendant, SIGCHLD);
  });
  while (!done && next_action_ == NextAction::run) await_signal();
  if (!done) stop();
  while (!done && !is_stop_forced_) await_signal();
  if (!done) stop_now();
  worker.join();
  enable_forced_exit_on_sigint();
  if (error) std::rethrow_exception(error);
}

// From here on no thread waits for signals, but the shutdown may still hang on requests or on the store. So a handler
// takes over the second Ctrl-C.
void Daemon::enable_forced_exit_on_sigint() const {
  if (next_action_ != NextAction::stop || is_stop_forced_) return;
  std::signal(SIGINT, [](int) { schedule_forced_exit(); });
  sigset_t interrupt;
  sigemptyset(&interrupt);
  sigaddset(&interrupt, SIGINT);
  pthread_sigmask(SIG_UNBLOCK, &interrupt, nullptr);
}

void Daemon::exit_without_cleanup(int status) const {
  end_programs();  // they have process groups of their own, and would run beside their events' next try
  reexec_if_reloading();
  std::quick_exit(status);
}

void Daemon::reexec_if_reloading() const {
  if (next_action_ == NextAction::reload) reexec_for_reload();
  discard_rollback_settings();
}

void Daemon::notify_ready() const {
  if (was_reload_rolled_back()) log_(LogLevel::error, "SIGHUP: all goes on as before, the new settings did not start");
  server::notify_systemd("READY=1");
}

void Daemon::await_signal() {
  const int signal = await_signal_and_release_memory(signals_);
  if (signal == 0) return;
  if (signal == SIGCHLD) {
    reap_children();
  } else if (signal == SIGINT && next_action_ == NextAction::stop) {
    is_stop_forced_ = std::chrono::steady_clock::now() - stop_requested_at_ > kDuplicateSignalWindow;
    if (is_stop_forced_) schedule_forced_exit();
  } else if (signal != SIGHUP) {
    stop_requested_at_ = std::chrono::steady_clock::now();
    if (signal == SIGINT && ::isatty(STDERR_FILENO) == 1) log_(LogLevel::info, "stopping; another Ctrl-C ends at once");
    next_action_ = NextAction::stop;
    cancel_config_check();
    discard_rollback_settings();
  } else if (next_action_ == NextAction::run) {  // else the next run reads the files as they are then
    begin_config_check();
  }
}

// The check runs in a child process that is not waited for, because it may hang on a database that does not answer, and
// SIGTERM must still be handled meanwhile.
void Daemon::begin_config_check() {
  cancel_config_check();
  changed_settings_ = changed_settings_files();
  if (changed_settings_.empty()) {
    log_(LogLevel::info, has_watched_files() ? "SIGHUP: no file has changed" : "SIGHUP: no file to read again");
    return;
  }
  config_check_pid_ = spawn_config_check();
  if (!config_check_pid_) log_(LogLevel::error, "SIGHUP: all goes on as before, this program can't be run again");
}

void Daemon::finish_config_check(bool is_valid) {
  config_check_pid_.reset();
  if (!is_valid) {
    log_(LogLevel::error, "SIGHUP: all goes on as before, there is something wrong with " + changed_settings_);
    return;
  }
  log_(LogLevel::info, "SIGHUP: what is under way ends, then this holds: " + changed_settings_);
  next_action_ = NextAction::reload;
}

void Daemon::cancel_config_check() noexcept {
  if (!config_check_pid_) return;
  ::kill(*config_check_pid_, SIGKILL);
  ::waitpid(*config_check_pid_, nullptr, 0);
  config_check_pid_.reset();
}

// __WNOTHREAD reaps only this thread's children. The programs of exec: are children of the worker threads, which need
// their exit statuses. Orphans are still reaped when waybill is process 1, because Linux gives them to the first
// thread.
void Daemon::reap_children() {
  int status = 0;
  for (pid_t child = 0; (child = ::waitpid(-1, &status, WNOHANG | __WNOTHREAD)) > 0;)
    if (child == config_check_pid_) finish_config_check(WIFEXITED(status) && WEXITSTATUS(status) == 0);
}

}  // namespace waybill::cli
