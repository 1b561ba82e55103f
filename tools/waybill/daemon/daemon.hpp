#pragma once
// The life cycle of a verb that keeps running: signals, reloads, orphaned processes, and notifications to systemd.

#include <sys/types.h>

#include <chrono>
#include <csignal>
#include <functional>
#include <optional>
#include <string>

#include "waybill/telemetry.hpp"

namespace waybill::cli {

/// Handles the process's signals on the main thread. Create it before any other thread starts. It blocks the signals
/// permanently, so one that arrives in the middle of a reload waits for the next run.
///
/// SIGINT and SIGTERM end the run. SIGHUP ends it for a reload, when a file of read_settings() has changed and
/// `--check` finds nothing wrong; else the log says why not. A SIGINT while the run ends (a second Ctrl-C) ends the
/// process within two seconds, whatever it waits for.
class Daemon {
 public:
  explicit Daemon(LogSink log);
  ~Daemon();
  Daemon(const Daemon&) = delete;
  Daemon& operator=(const Daemon&) = delete;

  /// Reports that the process is ready, and blocks until a signal ends the run.
  void run_until_signal();
  /// Does the same while `work` runs on another thread. `stop` must make `work` return, and `stop_now` must do so at
  /// once. Returns when `work` has returned, or rethrows its exception.
  void run_until_signal(const std::function<void()>& work, const std::function<void()>& stop,
                        const std::function<void()>& stop_now);
  /// Ends the programs of exec:, and then the process without destructors, which would wait for work that hangs.
  [[noreturn]] void exit_without_cleanup(int status) const;
  /// Call it when the work has ended. If that was only for a reload, it runs the command again and does not return.
  void reexec_if_reloading() const;

 private:
  enum class NextAction { run, reload, stop };

  void notify_ready() const;
  void await_signal();
  void enable_forced_exit_on_sigint() const;
  void begin_config_check();
  void finish_config_check(bool is_valid);
  void cancel_config_check() noexcept;
  void reap_children();

  const LogSink log_;
  sigset_t signals_{};
  NextAction next_action_{NextAction::run};
  std::chrono::steady_clock::time_point stop_requested_at_{};
  bool is_stop_forced_{false};             ///< A second Ctrl-C has come.
  std::optional<pid_t> config_check_pid_;  ///< It is set while a child process checks changed settings.
  std::string changed_settings_;           ///< Names the files that this check is about.
};

}  // namespace waybill::cli
