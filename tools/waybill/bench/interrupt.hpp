#pragma once
// SIGINT and SIGTERM end a measurement by an exception, so that the temporary files go away.

#include <csignal>
#include <exception>

namespace waybill::bench {

class Interrupted : public std::exception {
 public:
  [[nodiscard]] const char* what() const noexcept override { return "interrupted"; }
};

/// While it lives, the first SIGINT or SIGTERM makes check_interrupt() throw, and a second ends the process.
/// Only one may exist at a time.
class InterruptGuard {
 public:
  InterruptGuard();
  ~InterruptGuard();
  InterruptGuard(const InterruptGuard&) = delete;
  InterruptGuard& operator=(const InterruptGuard&) = delete;

 private:
  struct sigaction previous_sigint_action_ {};
  struct sigaction previous_sigterm_action_ {};
  sigset_t old_mask_{};
};

[[nodiscard]] bool interrupted() noexcept;
/// Throws Interrupted after a signal. Call it between the steps of anything that takes longer than a second.
void check_interrupt();
/// Restores the default handling of signals in a forked child.
void restore_default_signals() noexcept;

}  // namespace waybill::bench
