// Combines a subscriber's ZeroMQ sockets and a timer into one epoll descriptor, which an application's event loop can
// poll.

#include "zmq/readiness.hpp"

#include <sys/epoll.h>
#include <sys/timerfd.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <system_error>

namespace waybill::transports {
namespace {

/// A descriptor that is in the set already stays as it is, and one that is closed leaves by itself.
void add_to_epoll(int epoll, int descriptor) {
  epoll_event event{.events = EPOLLIN, .data = {}};
  ::epoll_ctl(epoll, EPOLL_CTL_ADD, descriptor, &event);
}

}  // namespace

Readiness::~Readiness() {
  for (const int file : {epoll_fd_, timer_fd_})
    if (file >= 0) ::close(file);
}

int Readiness::descriptor() {
  if (epoll_fd_ >= 0) return epoll_fd_;
  if (timer_fd_ < 0) timer_fd_ = ::timerfd_create(CLOCK_MONOTONIC, TFD_CLOEXEC);
  if (timer_fd_ >= 0) epoll_fd_ = ::epoll_create1(EPOLL_CLOEXEC);
  if (epoll_fd_ < 0) throw std::system_error(errno, std::generic_category(), "a subscriber's descriptor");
  add_to_epoll(epoll_fd_, timer_fd_);
  arm({}, Duration{0});
  return epoll_fd_;
}

void Readiness::arm(std::initializer_list<RelayLink*> links, Duration longest) noexcept {
  if (epoll_fd_ < 0) return;
  try {
    for (RelayLink* link : links) {
      if (link == nullptr) continue;
      add_to_epoll(epoll_fd_, link->gate_descriptor());
      add_to_epoll(epoll_fd_, link->socket().get(zmq::sockopt::fd));
      if ((link->socket().get(zmq::sockopt::events) & ZMQ_POLLIN) != 0) longest = Duration{0};
    }
  } catch (const zmq::error_t&) {
    longest = Duration{0};  // A signal has interrupted it, and the next poll asks again.
  }
  const std::int64_t micros = std::max<std::int64_t>(longest.count(), 1);  // A time of 0 would stop the timer.
  itimerspec time{};
  time.it_value.tv_sec = static_cast<std::time_t>(micros / 1'000'000);
  time.it_value.tv_nsec = static_cast<long>(micros % 1'000'000 * 1000);
  ::timerfd_settime(timer_fd_, 0, &time, nullptr);
}

}  // namespace waybill::transports
