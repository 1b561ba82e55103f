#pragma once
// The sender of a transport that has none of its own.

#include "relay/window.hpp"
#include "waybill/relay.hpp"

namespace waybill {

/// Gives the waiting events of a claim to ITransport::deliver(), as one delivery in its only slot. A transport holds
/// back the events behind a failure. Those that the store would hand out again at once wait for another turn instead,
/// which saves two writes. Thread-compatible.
class BatchSender final : public ISender {
 public:
  /// The arguments must outlive it.
  BatchSender(Route& route, Window& window, const LogSink& log) : route_(route), window_(window), log_(log) {}

  [[nodiscard]] std::size_t slots() const override { return 1; }
  /// It knows its window, and takes events from it many at a time.
  void advance(IWindow& window, Duration wait) override;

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
