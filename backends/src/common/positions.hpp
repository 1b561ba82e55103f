#pragma once
// Positions are the times of claims (published.hpp), and must rise even when the clock does not.

#include "common/open_store.hpp"

namespace waybill::backends {

/// From now on claims keep the positions rising. A store that nobody replays keeps the clock's own times.
void mark_replayed(OpenStore& store);
/// The time of the last position, archived and purged events included; nullopt: the store is not replayed.
[[nodiscard]] std::optional<Timestamp> last_position_time(Statements& statements);

/// One connection's claims. It asks the store at the first one, and then only while the clock is behind. Its methods
/// run within the transaction that they are about, and change only rows that this has changed.
class RisingPositions {
 public:
  explicit RisingPositions(Statements& statements) : statements_(statements) {}

  /// Moves events that were just claimed behind the last position, unless they are there.
  void lift(std::vector<Event>& claimed);
  /// What was not delivered has no position, and its wait must not seem to begin in the future.
  void lower(std::span<const Settlement> settlements, std::span<const SettleStatus> statuses);

 private:
  void set_time(const std::vector<std::int64_t>& ids, std::optional<Timestamp> time);

  Statements& statements_;
  std::optional<Timestamp> last_{};
  bool lifted_{false};  ///< the last claim was
};

}  // namespace waybill::backends
