#pragma once
// Lets a verb finish its work before a signal ends the process.

#include <sys/signalfd.h>
#include <unistd.h>

#include <cerrno>
#include <csignal>
#include <cstdio>
#include <system_error>

namespace waybill::cli {

/// While it lives, SIGINT, SIGTERM and SIGHUP only make descriptor() readable. They stay pending, and so end the
/// process in the destructor, with the status that its parent expects. Other threads must have them blocked.
class DeferredStop {
 public:
  DeferredStop() {
    sigset_t signals;
    sigemptyset(&signals);
    for (const int signal : {SIGINT, SIGTERM, SIGHUP}) {
      struct sigaction action {};
      // An ignored signal, as under nohup, would become pending too if it were blocked.
      if (sigaction(signal, nullptr, &action) == 0 && action.sa_handler != SIG_IGN) sigaddset(&signals, signal);
    }
    descriptor_ = ::signalfd(-1, &signals, SFD_CLOEXEC);
    if (descriptor_ < 0) throw std::system_error(errno, std::generic_category(), "watching for signals");
    pthread_sigmask(SIG_BLOCK, &signals, &previous_mask_);
  }
  ~DeferredStop() {
    ::close(descriptor_);
    std::fflush(nullptr);
    pthread_sigmask(SIG_SETMASK, &previous_mask_, nullptr);
  }
  DeferredStop(const DeferredStop&) = delete;
  DeferredStop& operator=(const DeferredStop&) = delete;

  [[nodiscard]] int descriptor() const noexcept { return descriptor_; }

 private:
  int descriptor_{-1};
  sigset_t previous_mask_{};
};

}  // namespace waybill::cli
