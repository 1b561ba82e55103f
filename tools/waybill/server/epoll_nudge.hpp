#pragma once
// A workaround for libmicrohttpd 0.9.75: when just 128 sockets are ready, it waits for one more before it serves them.

#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "waybill/detail/periodic_task.hpp"

namespace waybill::server {

/// Gives an epoll set an event without data, which the library passes over, four times a second. May outlive the set.
class EpollNudge {
 public:
  explicit EpollNudge(int epoll) : bell_(::eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)) {
    epoll_event event{};
    event.events = EPOLLIN | EPOLLET;
    if (::epoll_ctl(epoll, EPOLL_CTL_ADD, bell_, &event) == 0)
      ringer_.start([this](bool /*woken*/) {
        ::eventfd_write(bell_, 1);
        return Duration{std::chrono::milliseconds{250}};
      });
  }
  ~EpollNudge() {
    ringer_.end();
    if (bell_ >= 0) ::close(bell_);
  }
  EpollNudge(const EpollNudge&) = delete;
  EpollNudge& operator=(const EpollNudge&) = delete;

 private:
  const int bell_;
  PeriodicTask ringer_;
};

}  // namespace waybill::server
