#pragma once
// One descriptor that an event loop can poll in place of a subscriber's sockets and timers.

#include <initializer_list>

#include "zmq/relay_link.hpp"

namespace waybill::transports {

/// ZeroMQ's own descriptors signal only changes, and any call on a socket may take the signal away. This one is
/// readable for as long as there is something to do. It costs nothing until descriptor() is called. Thread-confined.
class Readiness {
 public:
  Readiness() = default;
  ~Readiness();
  Readiness(const Readiness&) = delete;
  Readiness& operator=(const Readiness&) = delete;

  /// It is readable at first, so that the loop begins with a poll. Throws std::system_error.
  [[nodiscard]] int descriptor();
  /// Call it after the last use of the links, of which some may be null. The descriptor is then readable when one of
  /// them has a message, or after `longest`.
  void arm(std::initializer_list<RelayLink*> links, Duration longest) noexcept;

 private:
  int epoll_fd_{-1};
  int timer_fd_{-1};
};

}  // namespace waybill::transports
