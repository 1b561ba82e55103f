#pragma once
// Keeps replay positions rising when the clock goes back. A position is the time of a claim (published.hpp).

#include "common/open_store.hpp"

namespace waybill::backends {

/// Makes later claims keep the positions rising. A store that is never replayed keeps the clock's own times.
void mark_replayed(OpenStore& store);
/// Returns the position of the last event that was archived or purged.
[[nodiscard]] Position last_gone(Statements& statements);
/// Returns the time of the last position, even of an archived or purged event, or nullopt if never replayed.
[[nodiscard]] std::optional<Timestamp> last_position_time(Statements& statements);

/// Adjusts the claims of one connection. It queries the store at the first claim, and then only while the clock is
/// behind. Its methods run in the caller's transaction, and change only rows that this has already changed.
class RisingPositions {
 public:
  explicit RisingPositions(Statements& statements) : statements_(statements) {}

  /// Moves the claim time of these events after the last position, if it is not there already.
  void lift(std::vector<Event>& claimed);
  /// Undoes lift() for events that were not delivered, so that their wait does not seem to begin in the future.
  void lower(std::span<const Settlement> settlements, std::span<const SettleStatus> statuses);

 private:
  Statements& statements_;
  std::optional<Timestamp> last_{};
  bool lifted_{false};  ///< The last claim was lifted.
};

}  // namespace waybill::backends
