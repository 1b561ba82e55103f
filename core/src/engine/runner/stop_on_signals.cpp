// Blocks SIGINT and SIGTERM, and reads them from a signalfd on a thread of its own. The callback is then an ordinary
// function call, which may lock and allocate as a signal handler may not.

#include <poll.h>
#include <pthread.h>
#include <sys/eventfd.h>
#include <sys/signalfd.h>
#include <unistd.h>

#include <array>
#include <csignal>
#include <thread>

#include "core/internal/threads.hpp"
#include "waybill/relay_runner.hpp"

namespace waybill {

struct StopOnSignals::Impl {
  std::function<void(int)> on_signal;
  sigset_t previous_signal_mask{};
  int signal_fd{-1};
  int shutdown_event_fd{-1};  ///< An eventfd by which the destructor ends the thread.
  std::thread thread;

  void listen() const {
    std::array<pollfd, 2> fds{{{signal_fd, POLLIN, 0}, {shutdown_event_fd, POLLIN, 0}}};
    while (::poll(fds.data(), fds.size(), -1) >= 0 || errno == EINTR) {
      if (fds[1].revents != 0) return;
      signalfd_siginfo info{};
      if ((fds[0].revents & POLLIN) != 0 && ::read(signal_fd, &info, sizeof info) == static_cast<ssize_t>(sizeof info))
        on_signal(static_cast<int>(info.ssi_signo));
    }
  }
};

StopOnSignals::StopOnSignals(std::function<void(int)> on_signal, std::initializer_list<int> besides)
    : impl_(std::make_unique<Impl>()) {
  impl_->on_signal = std::move(on_signal);
  sigset_t set;
  sigemptyset(&set);
  sigaddset(&set, SIGINT);
  sigaddset(&set, SIGTERM);
  for (const int signal : besides) sigaddset(&set, signal);
  pthread_sigmask(SIG_BLOCK, &set, &impl_->previous_signal_mask);
  impl_->signal_fd = signalfd(-1, &set, SFD_CLOEXEC | SFD_NONBLOCK);
  impl_->shutdown_event_fd = eventfd(0, EFD_CLOEXEC);
  impl_->thread = detail::start_thread([impl = impl_.get()] { impl->listen(); });
}

StopOnSignals::~StopOnSignals() {
  const std::uint64_t one = 1;
  [[maybe_unused]] const auto written = ::write(impl_->shutdown_event_fd, &one, sizeof one);
  impl_->thread.join();
  ::close(impl_->signal_fd);
  ::close(impl_->shutdown_event_fd);
  pthread_sigmask(SIG_SETMASK, &impl_->previous_signal_mask, nullptr);
}

}  // namespace waybill
