#pragma once
// Where a route leads, and how several stores share it.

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

/// What all stores with the same route have in common: its gate, and `workers` turns to deliver. Thread-safe once all
/// stores are added; it must outlive the transports that it gives out. Transports that deliver through a window share
/// the slots of `workers` senders instead of taking turns.
///
/// A turn comes with a transport of the pool, unless the transport tells the receiver its store's origin, as HTTP and
/// the brokers do: with another store's, different events of the same number would be taken for one.
class SharedDestination {
 public:
  using Open = std::function<std::unique_ptr<ITransport>()>;

  /// A delivery waits for its turn for `patience` at most; then its events go back to the store, untried.
  SharedDestination(const RouteOptions& route, unsigned workers, Duration patience);

  /// Whether that route has the same pattern, URL and limits as this one.
  [[nodiscard]] bool serves(const RouteOptions& route) const;
  /// One more store delivers here. Throws ConfigError when only one can.
  void add_store();
  [[nodiscard]] bool is_shared() const noexcept { return stores_ > 1; }
  [[nodiscard]] const std::shared_ptr<Gate>& gate() const noexcept { return gate_; }

  /// Must precede any connect(). Does nothing when there is no pool to fill. Throws what `open` throws.
  void fill_pool(const Open& open);
  /// Returns the transport of one worker: that of `open_own`, or one that waits for its turn.
  [[nodiscard]] std::unique_ptr<ITransport> connect(const Open& open_own);
  /// Nobody gets a turn any more, so that a stop waits for the deliveries under way only.
  void end_turns();
  /// Closes the transports that are not lent, which may have something left to send.
  void close_pool();

 private:
  class Borrower;
  class SlotSharer;
  using Lent = std::unique_ptr<ITransport>;  ///< The pointer is empty when the worker brings its own.

  /// Returns false when there was no turn in time. `ticket` is 0, or the place in the queue that this worker was left
  /// with.
  [[nodiscard]] bool take_turn(std::uint64_t& ticket, Lent& lent);
  void give_back(Lent lent);
  [[nodiscard]] std::string finished() const;

  const RouteOptions route_;
  const unsigned workers_;
  const Duration patience_;
  const bool is_pooled_;
  const std::shared_ptr<Gate> gate_;
  std::size_t stores_{0};

  mutable std::mutex mutex_;
  std::condition_variable changed_;
  std::vector<Lent> free_;            ///< There is one for each turn that nobody has.
  std::vector<std::uint64_t> queue_;  ///< The tickets of the workers that wait, in ascending order.
  std::uint64_t tickets_{0};
  std::size_t slots_taken_{0};
  std::map<std::uint64_t, SlotSharer*> slot_queue_;  ///< The senders that wait for a slot, by their tickets.
  bool ended_{false};
};

}  // namespace waybill
