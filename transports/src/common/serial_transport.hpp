#pragma once
// Adapts a blocking "deliver one event" function to the ITransport and ISender interfaces.

#include <cstddef>
#include <span>
#include <vector>

#include "waybill/sender.hpp"

namespace waybill::transports {

/// The base of a transport that delivers one event at a time, in a call that blocks. Thread-compatible.
class SerialTransport : public ITransport, private ISender {
 public:
  [[nodiscard]] std::vector<Outcome> deliver(std::span<const Event> events, Duration budget) final {
    return deliver_batch(*this, events, budget, timeout_);
  }
  [[nodiscard]] ISender* window_sender() final { return this; }

 protected:
  /// `timeout` is how long one call may take, or 0 if that is not known.
  explicit SerialTransport(Duration timeout = Duration{0}) : timeout_(timeout) {}

 private:
  [[nodiscard]] virtual Outcome deliver_one(const Event& event, Duration budget) = 0;

  [[nodiscard]] std::size_t slots() const final { return 1; }
  void advance(IWindow& window, Duration /*wait*/) final {
    if (BegunEvent* next = window.begin_next()) window.end(*next, deliver_one(*next->event, next->budget));
  }

  Duration timeout_;
};

}  // namespace waybill::transports
