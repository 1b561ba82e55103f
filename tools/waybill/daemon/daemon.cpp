#include "daemon/daemon.hpp"

#include <pthread.h>
#include <sys/wait.h>

#include <atomic>
#include <exception>
#include <thread>
#include <utility>

#include "daemon/reload.hpp"
#include "server/service_manager.hpp"

namespace waybill::cli {

Daemon::Daemon(LogSink log) : log_(std::move(log)) {
  std::signal(SIGCHLD, SIG_DFL);  // left ignored by whoever started us, it would hide how each child has ended
  sigemptyset(&signals_);
  for (const int signal : {SIGINT, SIGTERM, SIGHUP, SIGCHLD}) sigaddset(&signals_, signal);
  pthread_sigmask(SIG_BLOCK, &signals_, nullptr);
}

Daemon::~Daemon() { drop_check(); }

void Daemon::attend() {
  announce();
  while (next_ == Next::run) await_signal();
}

void Daemon::attend(const std::function<void()>& work, const std::function<void()>& stop) {
  std::atomic<bool> done{false};
  std::exception_ptr error;
  announce();
  std::thread worker{[&, attendant = pthread_self()] {
    try {
      work();
    } catch (...) {
      error = std::current_exception();
    }
    done = true;
    pthread_kill(attendant, SIGCHLD);
  }};
  while (!done && next_ == Next::run) await_signal();
  if (!done) stop();
  while (!done) await_signal();
  worker.join();
  if (error) std::rethrow_exception(error);
}

void Daemon::go_on() const {
  if (next_ == Next::reload) run_again();
  forget_way_back();
}

void Daemon::announce() const {
  if (went_back()) log_(LogLevel::error, "SIGHUP: all goes on as before, the new settings did not start");
  server::tell_service_manager("READY=1");
}

void Daemon::await_signal() {
  int signal = 0;
  if (::sigwait(&signals_, &signal) != 0) return;
  if (signal == SIGCHLD) {
    reap_children();
  } else if (signal != SIGHUP) {
    next_ = Next::end;
    drop_check();
    forget_way_back();
  } else if (next_ == Next::run) {  // else the next run reads the files as they are then
    begin_check();
  }
}

// Not waited for: it may hang on a database that does not answer, and SIGTERM must not.
void Daemon::begin_check() {
  drop_check();
  changed_ = changed_settings();
  if (changed_.empty()) {
    log_(LogLevel::info, has_settings() ? "SIGHUP: no file has changed" : "SIGHUP: no file to read again");
    return;
  }
  check_ = start_check();
  if (!check_) log_(LogLevel::error, "SIGHUP: all goes on as before, this program can't be run again");
}

void Daemon::judge_check(bool is_sound) {
  check_.reset();
  if (!is_sound) {
    log_(LogLevel::error, "SIGHUP: all goes on as before, there is something wrong with " + changed_);
    return;
  }
  log_(LogLevel::info, "SIGHUP: what is under way ends, then this holds: " + changed_);
  next_ = Next::reload;
}

void Daemon::drop_check() noexcept {
  if (!check_) return;
  ::kill(*check_, SIGKILL);
  ::waitpid(*check_, nullptr, 0);
  check_.reset();
}

// Only this thread's children: the programs of exec: are those of the workers, who need their exit statuses. As
// process 1 we are given all orphans, and Linux gives them to the first thread.
void Daemon::reap_children() {
  int status = 0;
  for (pid_t child = 0; (child = ::waitpid(-1, &status, WNOHANG | __WNOTHREAD)) > 0;)
    if (child == check_) judge_check(WIFEXITED(status) && WEXITSTATUS(status) == 0);
}

}  // namespace waybill::cli
