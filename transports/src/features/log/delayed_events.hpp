#pragma once
// Keeps delayed events, which were read from a database's log but are not due yet, in step with their rows.
//
// Until a delayed event is due, the application may cancel or delete its row, or change its due time. The source reads
// only inserts from the log, so it has to poll the table for such changes, and apply them to the event in its store.

#include <map>

#include "waybill/change_log.hpp"
#include "waybill/event_repository.hpp"
#include "waybill/telemetry.hpp"

namespace waybill::input {

/// Keeps a source's delayed events in step with their rows. Thread-confined. Throws the StorageError of the store.
///
/// Comparing all delayed events each time would be too slow for a large backlog. So each poll compares those that are
/// due within two seconds, and one page of the others.
///
/// A relay sends whatever is due in the store. So an event that is about to be due is "held", which means postponed in
/// the store, until its row is decided (RowState::is_undecided). While the table can't be queried, postpone_imminent()
/// holds all such events.
///
/// It makes no queries until the source has had its first delayed event.
class DelayedEventSyncer {
 public:
  static constexpr Duration kPollInterval = std::chrono::milliseconds{400};
  /// Returns the state of each row, or nullopt where the table can't tell. A row is named by its "reference", a text
  /// that its event keeps in a header (LogRow::kReference).
  using LookUpRowStates = std::function<std::vector<std::optional<RowState>>(std::span<const std::string>)>;

  DelayedEventSyncer(IEventRepository& store, const std::string& source);

  [[nodiscard]] bool has_seen_delayed_events() const noexcept { return has_seen_delayed_events_; }
  /// Learns whether another relay has stored delayed events meanwhile.
  void reload_delayed_flag();
  /// Notes whether one of the rows is delayed, and holds those that are about to be due. Call it before the rows are
  /// stored.
  void prepare_new_rows(std::span<LogEvent> rows, const LookUpRowStates& look_up);
  void note_rows_stored() noexcept { has_unstored_rows_ = false; }
  /// Compares the events that are due next, and a page of the others, with their rows. It does so once per
  /// kPollInterval.
  void sync_with_rows(const LookUpRowStates& look_up);
  /// Compares the events of LogBatch::deleted with their rows at once.
  void sync_deleted_rows(std::span<const LogEvent> rows, const LookUpRowStates& look_up);
  /// Postpones the events that are due soon, while their rows can't be queried. The next sync_with_rows() restores
  /// their due times.
  void postpone_imminent();

 private:
  using Events = std::vector<Event>;

  [[nodiscard]] bool start_poll_if_due();
  /// Returns those of the events that are this source's delayed ones, have not been tried, and are due before `until`.
  [[nodiscard]] Events filter_delayed_due_before(Events events, Timestamp until) const;
  /// Returns the next page of pending events after the id `after`, and advances `after`. At the end it resets it.
  [[nodiscard]] Events next_pending_page(std::optional<std::int64_t>& after);
  void for_all_due_before(Timestamp until, const std::function<void(const Events&)>& work);
  void release_held_events(const LookUpRowStates& look_up);
  /// Compares those of these events with their rows that are this source's delayed ones.
  void sync_events(std::span<const std::int64_t> ids, const LookUpRowStates& look_up);
  void apply_row_changes(const Events& events, const LookUpRowStates& look_up);
  [[nodiscard]] std::optional<Timestamp> held_until(const Event& event, const RowState& row, Timestamp now);
  void reschedule_or_cancel(const std::vector<const Event*>& events, std::optional<Timestamp> due);

  IEventRepository& store_;
  const std::string metadata_name_;
  const std::string reference_prefix_;  ///< How the references of this source's delayed events begin.
  bool has_seen_delayed_events_{false};
  /// sync_with_rows() was called since the last postpone_imminent(), so no event is postponed or overlooked.
  bool has_synced_since_postponing_{false};
  /// The next poll's page of pending events begins after this id.
  std::optional<std::int64_t> sweep_cursor_;
  Duration polled_at_{};
  std::map<std::int64_t, Timestamp> held_events_;  ///< The ids of the held events, with their rows' due times.
  Duration released_at_{};
  bool has_unstored_rows_{false};  ///< The last new rows may still wait for room in the store.
  /// Events after this id were stored as held, and are not in held_events_ yet.
  std::optional<std::int64_t> new_held_events_after_;
};

}  // namespace waybill::input
