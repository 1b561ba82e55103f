#pragma once
// The window of one batch, for a transport that has no sender.

#include "relay/window.hpp"
#include "waybill/relay.hpp"

namespace waybill {

/// Returns the time for a route's batch or delivery, given what is `left` of the relay's budget. Attempts begin in the
/// first half of that, and the last of them may take the route's whole timeout.
[[nodiscard]] inline Duration budget_of(const Route& route, Duration left) {
  return route.budget ? std::min(left, *route.budget) : std::max(left, left / 2 + route.timeout);
}

/// Gives the events of a claim to ITransport::deliver(). A transport holds back the events behind a failure. Those that
/// the store would hand out again at once are offered again under the same claim, saving two writes. Thread-compatible.
class BatchSender {
 public:
  /// The arguments must outlive it.
  BatchSender(Route& route, Window& window, const LogSink& log) : route_(route), window_(window), log_(log) {}

  /// Ends all events of the window's oldest claim. `longest` is RelayOptions::delivery_budget.
  void send_claim(Duration longest);

 private:
  /// The result is never negative, whatever the clock does.
  [[nodiscard]] Duration since(Duration time) const { return std::max(Duration{0}, window_.time() - time); }
  [[nodiscard]] std::vector<Outcome> attempt(std::span<BegunEvent* const> batch, Duration budget);
  [[nodiscard]] std::optional<std::vector<Outcome>> offer(std::span<const Event> events, Duration budget) const;

  Route& route_;
  Window& window_;
  const LogSink& log_;
  bool one_by_one_{false};  ///< A batch has made the transport throw.
};

}  // namespace waybill
