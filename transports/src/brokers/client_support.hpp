#pragma once
// Small helpers that the clients of all message brokers share, such as a countdown timer and a loop that tries each
// host.

#include <algorithm>
#include <chrono>
#include <memory>
#include <string>

#include "waybill/transports/broker_client.hpp"

namespace waybill::brokers {

/// An established connection has ended, and the broker has not said that it takes nothing. A message may be the cause.
class ConnectionLost : public TransportError {
 public:
  using TransportError::TransportError;
};

/// Counts down to a deadline on the steady clock.
class Countdown {
 public:
  explicit Countdown(Duration length) : deadline_(std::chrono::steady_clock::now() + length) {}
  [[nodiscard]] Duration left() const {
    return std::max(Duration{0}, std::chrono::ceil<Duration>(deadline_ - std::chrono::steady_clock::now()));
  }
  [[nodiscard]] bool has_expired() const { return left() == Duration{0}; }

 private:
  std::chrono::steady_clock::time_point deadline_;
};

/// Refers to a message whose receipt has not come yet.
struct UnconfirmedMessage {
  std::size_t tag{0};
  const Message* message{nullptr};
};

/// The result is rounded up.
[[nodiscard]] inline int ceil_milliseconds(Duration length) {
  return static_cast<int>(std::chrono::ceil<std::chrono::milliseconds>(length).count());
}

/// Implements Broker::Side::connect for a client of one host, by trying each host until one accepts.
template <class Interface, class Client>
[[nodiscard]] std::unique_ptr<Interface> connect_to_any_host(const Settings& settings) {
  std::string reasons;
  for (const Host& host : settings.hosts) {
    try {
      return std::make_unique<Client>(settings, host);
    } catch (const TransportError& error) {
      if (settings.hosts.size() == 1) throw;
      reasons += (reasons.empty() ? "" : "; ") + host.text() + ": " + error.what();
    }
  }
  throw TransportError(reasons);
}

}  // namespace waybill::brokers
