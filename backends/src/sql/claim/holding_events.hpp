#pragma once
// What an ordered claim must know about scheduled events, in every SQL store.

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "sql/statements.hpp"
#include "waybill/event_repository.hpp"

namespace waybill::backends {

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

  /// Returns the ascending ids of the events that hold the aggregate, of which none up to `last_id` is missing. Returns
  /// nullptr if the caller has to read the index by aggregate.
  [[nodiscard]] const std::vector<std::int64_t>* of(std::string_view type, std::string_view aggregate,
                                                    std::int64_t last_id);
  /// Returns whether a later event of the aggregate is being delivered. It has passed this one while that was
  /// scheduled, and two events of an aggregate must not be under way at once.
  [[nodiscard]] bool was_overtaken(std::string_view type, std::string_view aggregate, std::int64_t id);

 private:
  using AggregateKey = std::pair<std::string, std::string>;

  void read_by_state(std::size_t most_new);

  Statements& statements_;
  bool index_has_retry_count_;
  bool (*id_before_)(std::int64_t, std::int64_t){statements_.driver().id_before};
  // These describe the running claim.
  const ClaimRequest* request_{nullptr};
  Timestamp now_{};
  std::size_t passed_{0};
  std::map<AggregateKey, std::vector<std::int64_t>> ids_;
  std::optional<std::int64_t> last_read_id_;  ///< `ids_` lacks no event up to this id. Empty before the first read.
  bool has_read_all_{false};
  bool has_read_most_{false};
  std::map<AggregateKey, std::int64_t> last_leased_;
  std::optional<std::int64_t> leased_after_;  ///< `last_leased_` has the events in progress after this id.
  // These count claims.
  unsigned claims_by_state_{0};
  unsigned claims_by_aggregate_{0};
};

}  // namespace waybill::backends
