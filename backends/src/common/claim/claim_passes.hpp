#pragma once
// The passes of a claim, which are the same in every SQL store.

#include <cstdint>
#include <limits>
#include <span>
#include <unordered_set>
#include <vector>

#include "common/claim/new_event_cursor.hpp"
#include "common/claim/passed_rows.hpp"
#include "waybill/byte_budget.hpp"
#include "waybill/endpoint.hpp"
#include "waybill/event_repository.hpp"

namespace waybill::backends {

/// Divides a claim among retries, scheduled events and new ones (see ClaimShares), and remembers where its walks go on
/// when many rows in front may not be taken. A dialect derives from it, and reads, locks and writes the rows. It is
/// thread-confined, and a claim runs within a write transaction.
class ClaimPasses : protected NewEventCursor::Rows {
 public:
  /// Reports that the event was settled, so that its aggregate may move.
  void hint(std::int64_t event_id) {
    if (cursor_.engaged() && terms_.ordering == Ordering::aggregate) cursor_.hint(event_id);
    if (leaders_.erase(event_id) != 0) settled_leaders_.push_back(event_id);
  }
  /// Forgets all cursors, because something in front of them may have changed.
  virtual void start_over() noexcept;
  /// Counts a claim that the store has done without the passes, since small claims take turns (see ClaimShares).
  void count_turn() noexcept { ++turn_; }
  [[nodiscard]] NewEventCursor& cursor() noexcept { return cursor_; }
  /// Must be called before a claim.
  void pass_over(PassedRows& rows) noexcept { passed_ = &rows; }

 protected:
  using Walk = NewEventCursor::Walk;
  static constexpr std::size_t kQuantum = NewEventCursor::kQuantum;
  static constexpr std::int64_t kNoEnd = std::numeric_limits<std::int64_t>::max();
  enum class Source { retries, scheduled };
  /// A walk over retries or scheduled events goes on behind this due time and id.
  struct Place {
    Timestamp time{Timestamp::min()};
    std::int64_t id{0};
  };
  struct TimedWalk {
    Place last;             ///< The last place matters only if kQuantum rows were passed over.
    std::size_t passed{0};  ///< The rows that may not be taken.
    bool at_end{false};
  };

  [[nodiscard]] ClaimResult run_passes(const ClaimRequest& request, Timestamp now);
  /// Takes retries and scheduled events beyond their shares, but leaves `kept` places and the bytes for them.
  void lend(std::size_t kept);
  /// Call it before the rows are changed, so that RefusedRows knows them if the database refuses that.
  void note_written(const std::vector<Event>& events);
  /// Adds events whose rows the dialect claims to the result, and changes them as their rows are changed.
  void add_claimed(std::vector<Event> events);
  [[nodiscard]] std::size_t left() const {
    return budget_.pass().spent() ? 0 : request_->limit - result_.events.size();
  }
  /// Returns how many of `most` events are likely to fit into the bytes of this pass.
  [[nodiscard]] std::size_t fitting(std::size_t most) const {
    return std::min(most, budget_.pass().room_for(event_bytes_));
  }
  [[nodiscard]] bool is_passed(std::int64_t event_id) const { return passed_->ids.contains(event_id); }
  [[nodiscard]] bool is_midway() const noexcept { return retries_.place.id != 0 || scheduled_.place.id != 0; }

  // These describe the running claim.
  const ClaimRequest* request_{nullptr};
  Timestamp now_{};
  ClaimResult result_;
  EndpointQuota quota_;
  ClaimBudget budget_;
  bool constrained_{false};  ///< Order or routes may forbid an event, so that it has to be passed over.
  bool takes_new_{true};
  // These are kept between claims.
  NewEventCursor cursor_;
  std::size_t event_bytes_{0};  ///< The average size of an event, if the dialect has to ask for rows ahead.

 private:
  struct Timed {
    Place place;
    bool more{false};  ///< The running claim stopped before the end.
    bool done{false};  ///< The running claim has seen all, and left none that it may take later.
  };

  /// Prepares the passes. Returns false to leave out the shares of retries and scheduled events.
  virtual bool begin_passes() = 0;
  /// Takes at most `most` due events behind `from`, and passes over kQuantum at most.
  virtual TimedWalk walk_timed(Source source, Place from, std::size_t most) = 0;
  /// Takes new events for the places that are left. Returns false if no other event may be locked after them.
  virtual bool take_new() = 0;
  /// Takes the new events among these, and does none of the other passes.
  virtual void take_listed(std::span<const std::int64_t> ids) = 0;
  /// Completes the result with the times at which to claim again.
  virtual void end_passes() = 0;
  /// Reports that an endpoint may now be probed, with an event that may have been passed over.
  virtual void note_change() noexcept {}

  void follow_terms(const ClaimRequest& request);
  void take_timed(Source source, std::size_t most);
  /// Returns how many of `most` places it has used.
  std::size_t follow_leaders(std::size_t most);
  /// Notes the events of the result from this place on.
  void note_leaders(std::size_t first);

  PassedRows* passed_{nullptr};
  std::uint64_t turn_{0};
  ClaimRequest terms_;  ///< The cursors hold as long as claims have these routes, order and partitions.
  std::uint64_t recoveries_{0};
  std::size_t open_endpoints_{0};
  Timed retries_;
  Timed scheduled_;
  /// A leader is a delayed event that was costly to find. When it is settled, its aggregate is read in order of id.
  std::unordered_set<std::int64_t> leaders_;
  std::vector<std::int64_t> settled_leaders_;
};

}  // namespace waybill::backends
