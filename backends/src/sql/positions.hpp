#pragma once
// Keeps the order of a replay stable when the clock is set back.
//
// A reader replays delivered events in the order of their positions, and a position is the time of the event's claim
// with its id (published.hpp). If a claim got an earlier time than the one before it, a reader that has already passed
// that time would miss the event. So such a claim gets a time just after the last position.

#include "sql/open_store.hpp"

namespace waybill::backends {

/// Records that the store has been replayed, which turns the adjustment on. Until then, claims keep the clock's times.
void mark_replayed(OpenStore& store);
/// Returns the position of the last event that was archived or purged.
[[nodiscard]] Position last_removed_position(Statements& statements);
/// Returns the time of the last position, even of an archived or purged event, or nullopt if never replayed.
[[nodiscard]] std::optional<Timestamp> last_position_time(Statements& statements);

/// Adjusts the claims of one connection. It queries the store at the first claim, and then only while the clock is
/// behind. Its methods run in the caller's transaction, and change only rows that this has already changed.
class MonotonicClaimTimes {
 public:
  explicit MonotonicClaimTimes(Statements& statements) : statements_(statements) {}

  /// Moves the claim time of these events after the last position, if it is not there already.
  void move_after_last_position(std::vector<Event>& claimed);
  /// Undoes move_after_last_position() for events that were not delivered, so that their wait does not seem to begin in
  /// the future.
  void reset_unsent_claim_times(std::span<const Settlement> settlements, std::span<const SettleStatus> statuses);

 private:
  Statements& statements_;
  std::optional<Timestamp> last_claim_time_{};
  bool was_claim_time_advanced_{false};  ///< The last claim got a later time than the clock's.
};

}  // namespace waybill::backends
