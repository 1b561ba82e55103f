#pragma once
// What an ordered claim must know about scheduled events, in every SQL store.

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "core/internal/aggregate_order.hpp"
#include "sql/statements.hpp"
#include "waybill/event_repository.hpp"

namespace waybill::backends {

using AggregateKey = std::pair<std::string, std::string>;

/// The values of {hold} in a query.
enum class Hold : std::uint8_t {
  none,   ///< The event is scheduled for later.
  by_id,  ///< It is not scheduled.
  due,    ///< It is scheduled, and its time has come.
  bad,    ///< It is not scheduled, and keeps failing (kClaimsOfBadEvent).
};
[[nodiscard]] inline Hold hold_of(const Statement& row, int column) { return static_cast<Hold>(row.integer(column)); }
[[nodiscard]] inline OrderKey order_key(std::int64_t id, Hold hold, Timestamp time, DeadHead dead_head) {
  return {id, hold == Hold::bad && dead_head == DeadHead::skip ? Timestamp::max() : time, hold == Hold::due};
}

/// Finds the events that hold an aggregate (see holds_aggregate()) without reading those that are scheduled for later.
///
/// A claim usually reads the unfinished events before a candidate from the index by aggregate. That index also has the
/// scheduled events, each of which must be read to be passed. With one timeout for each order that costs little. With a
/// million reminders in a few aggregates, every claim would read them all. So once a claim has passed many, it reads by
/// state instead: the first new events, and all that are in progress, failed, or due within kHoldHorizon. Those are few
/// unless there is trouble, and then the claim goes back to the index by aggregate.
///
/// Thread-confined. Its methods run within the claim's transaction.
class HoldingEvents {
 public:
  /// `index_has_retry_count` says that the claim index has retry_count as its third column.
  explicit HoldingEvents(Statements& statements, bool index_has_retry_count = false)
      : statements_(statements), index_has_retry_count_(index_has_retry_count) {}

  /// The request must outlive the claim.
  void begin_claim(const ClaimRequest& request, Timestamp now);
  /// Call it after reading further candidates from a server, since their predecessors may have been committed just now.
  void forget_rows() noexcept { last_read_id_.reset(); }
  /// Reports that a read by aggregate has passed so many scheduled events.
  void count_passed(std::size_t scheduled) noexcept;
  /// Returns how many scheduled events a claim may pass before it reads by state.
  [[nodiscard]] std::size_t most_passed() const noexcept { return 4 * request_->limit + 250; }
  [[nodiscard]] bool reads_by_state() const noexcept { return claims_by_state_ > 0; }

  /// Returns the events that hold the aggregate by ascending id, of which none is missing, or none up to `last_id`.
  /// Returns nullptr if the caller has to read the index by aggregate.
  [[nodiscard]] const std::vector<OrderKey>* of(std::string_view type, std::string_view aggregate,
                                                std::optional<std::int64_t> last_id);
  void sort_by_id(std::vector<OrderKey>& events) const;
  /// Returns whether a later event of the aggregate is being delivered. It has passed this one while that was
  /// scheduled, and two events of an aggregate must not be under way at once.
  [[nodiscard]] bool was_overtaken(std::string_view type, std::string_view aggregate, std::int64_t id);

 private:
  void read_by_state(std::size_t most_new);

  Statements& statements_;
  bool index_has_retry_count_;
  bool (*id_before_)(std::int64_t, std::int64_t){statements_.driver().id_before};
  // These describe the running claim.
  const ClaimRequest* request_{nullptr};
  Timestamp now_{};
  std::size_t passed_{0};
  std::map<AggregateKey, std::vector<OrderKey>> events_;
  std::optional<std::int64_t> last_read_id_;  ///< `events_` lacks none up to this id. Empty before the first read.
  bool has_read_all_{false};
  bool has_read_most_{false};
  std::map<AggregateKey, std::int64_t> last_leased_;
  std::optional<std::int64_t> leased_after_;  ///< `last_leased_` has the events in progress after this id.
  // These count claims.
  unsigned claims_by_state_{0};
  unsigned claims_by_aggregate_{0};
};

}  // namespace waybill::backends
