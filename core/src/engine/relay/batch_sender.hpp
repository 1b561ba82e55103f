#pragma once
// Adapts a transport that only takes whole batches (ITransport::deliver()) to ISender, the interface through which a
// Window, the buffer of claimed events, has its events sent.

#include "engine/relay/window.hpp"
#include "waybill/relay.hpp"

namespace waybill {

/// An ISender with one slot, which passes the waiting events of a claim to ITransport::deliver() as one batch.
/// Thread-compatible.
///
/// After a failure, a transport may leave the rest of its batch unsent. Releasing those events would cost two writes
/// each, only for the store to hand them out again at once. So they stay in the window for a further batch, unless they
/// must wait for the event that failed.
class BatchSender final : public ISender {
 public:
  /// The arguments must outlive it.
  BatchSender(const Route& route, Window& window, const LogSink& log) : route_(route), window_(window), log_(log) {}

  [[nodiscard]] std::size_t slots() const override { return 1; }
  /// Sends one batch. It ignores both arguments, since it needs the batch methods of the Window that it was given.
  void advance(IWindow& window, Duration wait) override;

 private:
  /// The result is never negative, whatever the clock does.
  [[nodiscard]] Duration elapsed_since(Duration time) const {
    return std::max(Duration{0}, window_.stopwatch_time() - time);
  }
  [[nodiscard]] std::vector<Outcome> send_batch(std::span<BegunEvent* const> batch, Duration budget);
  [[nodiscard]] std::optional<std::vector<Outcome>> call_transport(std::span<const Event> events,
                                                                   Duration budget) const;

  const Route& route_;
  Window& window_;
  const LogSink& log_;
  bool sends_one_by_one_{false};  ///< A batch has made the transport throw.
};

}  // namespace waybill
