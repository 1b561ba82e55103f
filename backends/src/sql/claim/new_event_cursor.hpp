#pragma once
// Keeps a claim fast when many new events at the front of the table can't be claimed, because they wait for an earlier
// event of their aggregate or because their destination is down.

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <vector>

#include "waybill/time.hpp"

namespace waybill::backends {

/// One relay's position among the new events, in the order of their ids. Thread-confined.
///
/// While few rows are blocked, each claim scans from the first row. Once a scan (a "walk") has skipped kQuantum rows,
/// it stops and sets the cursor there, and take() tells the caller to come back at once. From then on a claim looks in
/// three places:
/// - It follows "hints": the ids of events that this relay has settled, whose aggregates may now be unblocked.
/// - A "sweep" rereads the rows before the cursor, kQuantum at a time, to find those that others have unblocked.
/// - It reads the "tail": the rows after the cursor, where new events arrive.
///
/// A sweep pauses in proportion to the rows that it has skipped: between its steps while the tail fills every claim,
/// and otherwise at its end. A sweep that finds an event shortens the next few pauses, because an aggregate whose
/// events alternate between workers needs a sweep for each event. When few blocked rows are left, the cursor is
/// dropped.
///
/// The backlog of another route holds nothing for this one, unless an event is committed late or given back there. That
/// gets less likely with time, so a sweep that meets no other rows also pauses in proportion to how long that has been
/// so.
class NewEventCursor {
 public:
  static constexpr std::size_t kQuantum = 1000;  ///< The most blocked rows that a walk skips: about 3 ms of work.

  struct Walk {
    bool at_end{false};       ///< There is no further row.
    std::size_t walked{0};    ///< How many blocked rows were skipped.
    std::int64_t last_id{0};  ///< The id at which the walk stopped.
    std::size_t taken{0};
    std::size_t foreign{0};  ///< How many of the skipped rows are those of other routes.
  };

  /// The scans that each store implements. When a claim's bytes are spent, all of `most` count as taken.
  class RowScanner {
   public:
    virtual ~RowScanner() = default;
    /// Claims at most `most` events with after < id <= until, and skips at most kQuantum blocked ones.
    virtual Walk walk(std::int64_t after, std::int64_t until, std::size_t most) = 0;
    /// Claims at most `most` events from the front of the last hint's aggregate, up to the id `until`, and returns
    /// their number. The other hints come next, so a store may read ahead for them.
    virtual std::size_t follow(std::span<const std::int64_t> hints, std::int64_t until, std::size_t most) = 0;
  };

  /// Says that the store has one writer at a time, so that only an id which the writer chooses can be committed late.
  void expect_ids_in_order() noexcept { are_ids_in_order_ = true; }
  /// Claims at most `most` events. Returns true if it stopped before it had seen all rows.
  [[nodiscard]] bool take(RowScanner& rows, Timestamp now, std::size_t most);
  /// Returns whether the cursor is set. The caller should then report settled events with on_event_settled().
  [[nodiscard]] bool engaged() const noexcept { return cursor_id_ != 0; }
  /// Returns the id after which the tail begins, or 0 if the cursor is not set.
  [[nodiscard]] std::int64_t position() const noexcept { return cursor_id_; }
  /// Makes the next take() set the cursor to this id, unless it is set already. The sweep covers the earlier rows.
  void resume_at(std::int64_t place) noexcept { resume_id_ = place; }
  /// Reports that the event was settled, so the next event of its aggregate may be claimable before the cursor.
  void on_event_settled(std::int64_t event_id);
  /// Reports the same where no order holds. The event may have been given back.
  void note_settled(std::int64_t event_id) noexcept {
    if (event_id <= cursor_id_) only_foreign_since_ = Timestamp::max();
  }
  /// Drops the cursor, because an earlier row may have become claimable, as after a requeue.
  void start_over() noexcept;
  /// A cheaper start_over() for frequent causes: the cursor stays, and sweeps follow each other without a pause until
  /// one finds nothing.
  void request_sweep() noexcept { is_sweep_requested_ = true; }
  /// Reports that any row may have changed since the last take(). A store that can't tell must be polled instead.
  void note_change() noexcept { may_rows_have_changed_ = true; }
  /// Returns the time until the sweep that note_change() has made necessary, or nullopt if none is needed.
  [[nodiscard]] std::optional<Duration> sweep_due_in(Timestamp now) const noexcept;

 private:
  std::size_t claim_hinted_aggregates(RowScanner& rows, std::size_t most);
  std::size_t sweep(RowScanner& rows, Timestamp now, std::size_t most);
  void end_sweep(Timestamp now);
  void pause_sweep(Timestamp now);
  [[nodiscard]] Timestamp end_of_pause() const noexcept;
  void claim_after_cursor(RowScanner& rows, Timestamp now, std::size_t most);

  std::int64_t cursor_id_{0};  ///< It is 0 while the cursor is not set.
  std::int64_t resume_id_{0};
  std::int64_t sweep_position_id_{0};  ///< The id after which the running sweep continues, or 0 if none runs.
  std::size_t sweep_skipped_rows_{0};
  std::size_t sweep_rows_since_pause_{0};  ///< The skipped rows that determine the length of the next pause.
  Timestamp sweep_paused_until_{};
  Timestamp swept_at_{};  ///< The time of the last part of a sweep, or at which the cursor was set.
  /// Since then the cursor has stood, and sweeps have met only other routes' rows. It is the maximum until one does.
  Timestamp only_foreign_since_{Timestamp::max()};
  bool are_ids_in_order_{false};
  Timestamp last_claim_time_{};
  bool did_tail_fill_claim_{false};                ///< In the last take(), the tail filled all the room left.
  std::vector<std::int64_t> settled_event_hints_;  ///< The hints that are still to be followed.
  bool has_more_rows_{false};
  bool is_sweep_requested_{false};
  bool is_running_requested_sweep_{false};  ///< request_sweep() has asked for the running sweep.
  bool has_sweep_found_event_{false};       ///< The running sweep has claimed an event.
  int sweep_pause_halvings_{0};
  bool may_rows_have_changed_{false};  ///< note_change() was called since a walk last began at the first row.
};

}  // namespace waybill::backends
