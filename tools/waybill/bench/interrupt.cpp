// Turns SIGINT and SIGTERM into an exception, so that an interrupted benchmark still removes its files.

#include "interrupt.hpp"

#include <csignal>

namespace waybill::bench {
namespace {

volatile std::sig_atomic_t g_interrupted = 0;  // A signal handler can portably write only this type.

void set_interrupted_flag(int) { g_interrupted = 1; }

}  // namespace

InterruptGuard::InterruptGuard() {
  g_interrupted = 0;
  struct sigaction action {};
  action.sa_handler = set_interrupted_flag;
  action.sa_flags = static_cast<int>(SA_RESETHAND);
  sigemptyset(&action.sa_mask);
  sigaction(SIGINT, &action, &previous_sigint_action_);
  sigaction(SIGTERM, &action, &previous_sigterm_action_);
  sigset_t ours{};
  sigemptyset(&ours);
  sigaddset(&ours, SIGINT);
  sigaddset(&ours, SIGTERM);
  pthread_sigmask(SIG_UNBLOCK, &ours, &old_mask_);
}

InterruptGuard::~InterruptGuard() {
  sigaction(SIGINT, &previous_sigint_action_, nullptr);
  sigaction(SIGTERM, &previous_sigterm_action_, nullptr);
  pthread_sigmask(SIG_SETMASK, &old_mask_, nullptr);
}

bool interrupted() noexcept { return g_interrupted != 0; }

void check_interrupt() {
  if (interrupted()) throw Interrupted();
}

void restore_default_signals() noexcept {
  std::signal(SIGINT, SIG_DFL);
  std::signal(SIGTERM, SIG_DFL);
}

}  // namespace waybill::bench
