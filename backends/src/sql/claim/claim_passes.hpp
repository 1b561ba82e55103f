#pragma once
// The order in which a claim looks for due events, which is the same in every SQL store.

#include <cstdint>
#include <limits>
#include <span>
#include <unordered_set>
#include <vector>

#include "sql/claim/new_event_cursor.hpp"
#include "sql/claim/refused_row_state.hpp"
#include "waybill/detail/byte_budget.hpp"
#include "waybill/endpoint.hpp"
#include "waybill/event_repository.hpp"

namespace waybill::backends {

/// Fills one claim from three kinds of due events: retries, scheduled events and new events.
///
/// Taking the oldest due events first would let one kind starve the others. So retries and scheduled events each get a
/// share of the batch (see ClaimShares), new events get the remainder, and room that is still free is then lent to the
/// first two kinds.
///
/// A due event may be blocked, for example by an earlier event of its aggregate or because its endpoint is down.
/// Scanning from the start each time would read all blocked rows in every claim. So a scan (a "walk") skips a bounded
/// number of rows, and the next claim resumes where it stopped.
///
/// Each database derives from this class, and reads, locks and writes the rows. The class is thread-confined, and a
/// claim runs within a write transaction.
class ClaimPasses : protected NewEventCursor::RowScanner {
 public:
  /// Reports that the event was settled, so that its aggregate may move.
  void on_event_settled(std::int64_t event_id) {
    cursor_.note_settled(event_id);
    if (cursor_.engaged() && last_request_.ordering == Ordering::aggregate) cursor_.on_event_settled(event_id);
    if (costly_head_ids_.erase(event_id) != 0) settled_head_ids_.push_back(event_id);
  }
  /// Resets all cursors, because an event that they have already passed may have become claimable.
  virtual void start_over() noexcept;
  /// Counts a claim that the store has done without the passes, since small claims take turns (see ClaimShares).
  void count_external_claim() noexcept { ++claim_count_; }
  [[nodiscard]] NewEventCursor& cursor() noexcept { return cursor_; }
  /// Sets the rows that claims must skip because the database refuses to change them. Call it before the first claim.
  void set_rows_to_skip(RefusedRowState& rows) noexcept { rows_to_skip_ = &rows; }

 protected:
  using Walk = NewEventCursor::Walk;
  static constexpr std::size_t kQuantum = NewEventCursor::kQuantum;
  static constexpr std::int64_t kNoEnd = std::numeric_limits<std::int64_t>::max();
  enum class Source { retries, scheduled };
  /// The due time and id after which a walk over retries or scheduled events resumes.
  struct Place {
    Timestamp time{Timestamp::min()};
    std::int64_t id{0};
  };
  struct TimedWalk {
    Place last;             ///< The last row that was read. It matters only if kQuantum rows were skipped.
    std::size_t passed{0};  ///< How many blocked rows were skipped.
    bool at_end{false};
  };

  [[nodiscard]] ClaimResult run_passes(const ClaimRequest& request, Timestamp now);
  /// Gives unused room to retries and scheduled events beyond their shares, but reserves room for `kept` other events.
  void fill_unused_share(std::size_t kept);
  /// Call it before the rows are changed, so that RefusedRowHandler knows them if the database refuses that.
  void note_written(const std::vector<Event>& events);
  /// Adds events whose rows the dialect claims to the result, and changes them as their rows are changed.
  void add_claimed(std::vector<Event> events);
  /// Returns how many more events the batch can take, which is none once this pass has used up its bytes.
  [[nodiscard]] std::size_t left() const {
    return budget_.pass().spent() ? 0 : request_->limit - result_.events.size();
  }
  /// Returns how many of `most` events are likely to fit into the bytes of this pass.
  [[nodiscard]] std::size_t count_fitting_byte_budget(std::size_t most) const {
    return std::min(most, budget_.pass().room_for(average_event_bytes_));
  }
  /// Returns whether claims must skip the event, because the database refuses to change its row.
  [[nodiscard]] bool is_passed(std::int64_t event_id) const { return rows_to_skip_->skipped_ids.contains(event_id); }
  /// Returns whether the next walk over retries or scheduled events resumes somewhere after the first row.
  [[nodiscard]] bool is_midway() const noexcept {
    return retry_scan_.resume_position.id != 0 || scheduled_scan_.resume_position.id != 0;
  }

  // These describe the running claim.
  const ClaimRequest* request_{nullptr};
  Timestamp now_{};
  ClaimResult result_;
  EndpointQuota quota_;
  ClaimBudget budget_;
  bool constrained_{false};  ///< Ordering, routes or refused rows may block an event, so that it has to be skipped.
  bool takes_new_{true};
  std::size_t foreign_count_{0};  ///< It counts the rows of other routes that walks have skipped.
  // These are kept between claims.
  NewEventCursor cursor_;
  std::size_t average_event_bytes_{0};  ///< The average size of an event, if the dialect has to ask for rows ahead.

 private:
  struct DueTimeScanState {
    Place resume_position;
    bool has_more{false};      ///< The running claim stopped before the end.
    bool is_exhausted{false};  ///< The running claim has seen all, and left none that it may take later.
  };

  /// Prepares the passes. Returns false to leave out the shares of retries and scheduled events.
  virtual bool begin_passes() = 0;
  /// Claims at most `most` due events after `from`, and skips at most kQuantum blocked ones.
  virtual TimedWalk walk_timed(Source source, Place from, std::size_t most) = 0;
  /// Fills the rest of the batch with new events. Returns false if no other event may be locked after them.
  virtual bool take_new() = 0;
  /// These two list the first `most` due retries and new events, blocked or not, and claim nothing.
  virtual std::vector<Place> list_due_retries(std::size_t most) = 0;
  virtual std::vector<std::int64_t> list_new_events(std::size_t most) = 0;
  /// Takes the new events among these, and does none of the other passes.
  virtual void take_listed(std::span<const std::int64_t> ids) = 0;
  /// Completes the result with the times at which to claim again.
  virtual void end_passes() = 0;
  /// Reports that an endpoint may now be probed, with an event that may have been passed over.
  virtual void note_change() noexcept {}

  void reset_cursors_if_changed(const ClaimRequest& request);
  void claim_by_due_time(Source source, std::size_t most);
  /// Implements ClaimRequest::probe_seed. Returns how much of the room `most` it has used.
  std::size_t claim_probes(std::size_t most);
  /// Implements ClaimRequest::needs_followers for the events that the claim has so far.
  void claim_followers();
  /// Implements ClaimRequest::newest_first.
  void claim_newest();
  /// Continues with the aggregates whose costly heads were settled. Returns how much of the room `most` it has used.
  std::size_t claim_after_settled_heads(std::size_t most);
  /// Remembers the result's events from index `first` on as costly heads.
  void remember_costly_heads(std::size_t first);

  RefusedRowState* rows_to_skip_{nullptr};
  std::uint64_t claim_count_{0};
  bool has_drawn_probes_{false};  ///< The running claim has called claim_probes().
  ClaimRequest last_request_;     ///< The cursors hold as long as claims have these routes, order and partitions.
  std::uint64_t seen_recovery_count_{0};
  std::size_t open_endpoint_count_{0};
  DueTimeScanState retry_scan_;
  DueTimeScanState scheduled_scan_;
  /// A "costly head" is a scheduled event that was found only after skipping many others. Once it is settled,
  /// on_event_settled() moves it to settled_head_ids_, and the next events of its aggregate are read by id, which
  /// avoids another such walk.
  std::unordered_set<std::int64_t> costly_head_ids_;
  std::vector<std::int64_t> settled_head_ids_;
};

}  // namespace waybill::backends
