#pragma once
// Works around libmicrohttpd 0.9.75: when exactly 128 sockets are ready, it waits for one more before serving them.

#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "core/internal/periodic_task.hpp"

namespace waybill::server {

/// Wakes an epoll set four times a second with an event that the library ignores. It may outlive the set.
class EpollWakeup {
 public:
  explicit EpollWakeup(int epoll) : event_fd_(::eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)) {
    epoll_event event{};
    event.events = EPOLLIN | EPOLLET;
    if (::epoll_ctl(epoll, EPOLL_CTL_ADD, event_fd_, &event) == 0)
      timer_.start([this](bool /*woken*/) {
        ::eventfd_write(event_fd_, 1);
        return Duration{std::chrono::milliseconds{250}};
      });
  }
  ~EpollWakeup() {
    timer_.end();
    if (event_fd_ >= 0) ::close(event_fd_);
  }
  EpollWakeup(const EpollWakeup&) = delete;
  EpollWakeup& operator=(const EpollWakeup&) = delete;

 private:
  const int event_fd_;
  PeriodicTask timer_;
};

}  // namespace waybill::server
