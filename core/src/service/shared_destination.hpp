#pragma once
// Lets several stores of one service deliver to the same destination within one set of limits. It works like a fair
// semaphore: a "turn" is a permit to deliver one batch, and a "slot" is a permit for one delivery of a transport that
// sends events one by one. The route's "gate" is its flow control and rate limit.

#include <condition_variable>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <vector>

#include "waybill/relay_service.hpp"

namespace waybill {

/// What all stores with the same route have in common: its gate, and a limit of `workers` concurrent deliveries.
/// Thread-safe once all stores are added; it must outlive the transports that it gives out.
///
/// Without it, each store would have its own rate limit and its own workers, and the load on the destination would grow
/// with the number of stores. A worker waits for one of `workers` turns before it delivers, in the order of arrival.
/// Transports that deliver through a window share the slots of `workers` senders instead of taking turns.
///
/// A turn comes with a transport from a common pool, unless the transport tells the receiver its store's origin, as
/// HTTP and the brokers do. Those can't be pooled: under another store's origin, different events with the same number
/// would be taken for one.
class SharedDestination {
 public:
  using TransportFactory = std::function<std::unique_ptr<ITransport>()>;

  /// A delivery waits for its turn for `max_wait` at most; then its events go back to the store, untried.
  SharedDestination(const RouteOptions& route, unsigned workers, Duration max_wait);

  /// Returns whether that route has the same pattern, URL and limits as this one.
  [[nodiscard]] bool matches_route(const RouteOptions& route) const;
  /// Registers one more store that delivers here. Throws ConfigError if the destination can't be shared.
  void add_store();
  [[nodiscard]] bool is_shared() const noexcept { return store_count_ > 1; }
  [[nodiscard]] const std::shared_ptr<Gate>& gate() const noexcept { return gate_; }

  /// Must precede any connect(). Does nothing when there is no pool to fill. Throws what `open` throws.
  void fill_pool(const TransportFactory& open);
  /// Returns the transport for one worker. If only one store delivers here, that is simply the result of `open_own`.
  /// Otherwise it is a wrapper that waits for its turn.
  [[nodiscard]] std::unique_ptr<ITransport> connect(const TransportFactory& open_own);
  /// Stops giving out turns, so that a shutdown waits only for the deliveries in flight.
  void stop_granting_permits();
  /// Closes the transports that are not lent, which may have something left to send.
  void close_pool();

 private:
  class PermitLimitedTransport;
  class SlotLimitedSender;
  using PooledTransport = std::unique_ptr<ITransport>;  ///< The pointer is empty when the worker brings its own.

  /// Waits for a turn, and returns false if none came in time. `ticket` is the worker's place in the queue, or 0 if it
  /// has none. A worker that times out keeps its ticket for the next call.
  [[nodiscard]] bool acquire_permit(std::uint64_t& ticket, PooledTransport& lent);
  void release_permit(PooledTransport lent);
  [[nodiscard]] std::string finish_reason() const;

  const RouteOptions route_;
  const unsigned worker_count_;
  const Duration max_wait_;
  const bool is_pooled_;
  const std::shared_ptr<Gate> gate_;
  std::size_t store_count_{0};

  mutable std::mutex mutex_;
  std::condition_variable changed_;
  std::vector<PooledTransport> free_transports_;  ///< There is one for each turn that nobody has.
  std::vector<std::uint64_t> waiting_tickets_;    ///< The tickets of the workers that wait, in ascending order.
  std::uint64_t last_ticket_{0};
  std::size_t slots_taken_{0};
  std::map<std::uint64_t, SlotLimitedSender*> slot_queue_;  ///< The senders that wait for a slot, by their tickets.
  bool is_stopped_{false};
};

}  // namespace waybill
