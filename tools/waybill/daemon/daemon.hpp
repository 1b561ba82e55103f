#pragma once
// The life of a verb that keeps running: signals, reloads, orphans, and what the service manager hears.

#include <sys/types.h>

#include <chrono>
#include <csignal>
#include <functional>
#include <optional>
#include <string>

#include "waybill/telemetry.hpp"

namespace waybill::cli {

/// Attends to a process's signals. For the main thread, and to be made before any other is started: it blocks the
/// signals for good, so that one that comes in the middle of a reload waits for the next run.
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

  /// Says that all is ready, and returns when the run has to end.
  void attend();
  /// The same while `work` runs on another thread; `stop` makes that return, `stop_now` at once. Returns when it has,
  /// or throws as it does.
  void attend(const std::function<void()>& work, const std::function<void()>& stop,
              const std::function<void()>& stop_now);
  /// Ends the programs of exec:, and then the process without destructors, which would wait for work that hangs.
  [[noreturn]] void abandon(int status) const;
  /// Once the work has ended: does not return when it ended for a reload alone.
  void go_on() const;

 private:
  enum class Next { run, reload, end };

  void announce() const;
  void await_signal();
  void leave_signals() const;
  void begin_check();
  void judge_check(bool is_sound);
  void drop_check() noexcept;
  void reap_children();

  const LogSink log_;
  sigset_t signals_{};
  Next next_{Next::run};
  std::chrono::steady_clock::time_point told_to_end_{};
  bool hurried_{false};         ///< by a second Ctrl-C
  std::optional<pid_t> check_;  ///< while one runs
  std::string changed_;         ///< the files that it is about
};

}  // namespace waybill::cli
