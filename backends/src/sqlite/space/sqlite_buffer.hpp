#pragma once
// Enforces the limits `max_events` and `max_bytes` of a SQLite store, which then acts as a bounded buffer, as on a
// device with a small disk (docs/operating/devices.md).
//
// Room is always made in the same order, whoever appends, and whether `max_bytes` or the disk is the limit: measure
// the file, purge finished events, and only then drop undelivered events or refuse the append, as `on_full` says. A
// size that was measured in an earlier transaction may allow an append, but never causes a removal.
//
// An event's "class" is its priority under the option `drop_order` (sqlite_drop_order.hpp). A finished event is
// "owed" while a subscription has yet to deliver it, and "unneeded" or "unowed" otherwise.

#include "common/buffer_places.hpp"
#include "sql/deletion.hpp"
#include "sqlite/space/sqlite_drop_order.hpp"
#include "sqlite/space/sqlite_room.hpp"

namespace waybill::sqlite {

struct Bounds {
  std::uint64_t max_events{0};
  std::uint64_t max_bytes{0};
  OnFull on_full{OnFull::reject};
  const DropOrder* drop_order{nullptr};  ///< Without one, all events are of one class.
  sqlite3* db{nullptr};                  ///< The connection, which any limit needs.
  backends::Drops* drops{nullptr};       ///< Counts the drops. Whoever ends the transaction logs them.

  [[nodiscard]] bool any() const noexcept { return max_events != 0 || max_bytes != 0; }
};

/// The error `full` when no more events may be removed, so that neither a checkpoint nor the disk reserve would help.
struct BufferFull : StorageError {
  explicit BufferFull(const std::string& why) : StorageError(ErrorCode::full, "the buffer is full: " + why) {}
};

/// Keeps the bounds during one append, within its write transaction. Thread-confined. Whatever the bound, the lowest
/// class goes first, and of a class the oldest events.
class Buffer {
 public:
  /// `held` is the number of unfinished events, if the caller knows it. Counting them takes long in a large backlog.
  Buffer(Statements& statements, const Bounds& bounds, std::optional<std::uint64_t> held);

  /// Call it first, with the bytes of the whole batch. Returns whether they are certain to fit without any removal.
  [[nodiscard]] bool fits(std::uint64_t bytes);
  /// Throws `full` if not even an empty file could take a batch of so many bytes. Its last events would otherwise push
  /// out its first ones.
  void require_possible(std::uint64_t bytes);
  /// Makes room for the `bytes` of these events. Finished events go first, archived or not, and count as purged. Then
  /// drop_oldest drops, in each class, those that only subscriptions still need before the unfinished. Returns false if
  /// the next to go is of a higher class than one of the events. Throws `full` if nothing can go.
  [[nodiscard]] bool make_room(std::span<const NewEvent> events, std::uint64_t bytes);
  /// Makes room in the same way after plain INSERTs, which make none themselves: see is_short_of_space(). It stops
  /// after `most` removals of a few events each, which bounds the WAL of its transaction, and then returns false.
  [[nodiscard]] bool shrink(std::size_t most);
  void note_inserted(std::span<const AppendResult> results);
  /// Drops an event that was just inserted although make_room() had none for it.
  void drop_new(const NewEvent& event, std::int64_t id);
  /// Drops what is above max_events, new events included: see effective_buffer_capacity(). Throws `full`.
  void enforce_max_events();

  [[nodiscard]] std::optional<std::uint64_t> held() const noexcept { return unfinished_count_; }

 private:
  /// Tells why the removal of events has ended.
  enum class RemovalOutcome { has_room, nothing_left, blocked_by_higher_class, interrupted };

  [[nodiscard]] DropCandidates next_to_drop(DropStage stage, std::int64_t most,
                                            const std::string& not_needed_condition = {});
  [[nodiscard]] bool has_higher_class_than_any(const DropCandidates& stored, std::span<const NewEvent> events);
  /// Returns the limit that leaves too little room (Drops::kCauseMaxBytes or Drops::kCauseDiskFull), or nullptr if none
  /// does.
  using ShortageCheck = std::function<const char*()>;
  [[nodiscard]] RemovalOutcome remove_events_until_room(std::span<const NewEvent> events,
                                                        const ShortageCheck& shortage);
  /// Brings `file_budget_` up to date, once in a transaction.
  void measure();
  [[noreturn]] void throw_full(const char* cause) const;
  void purge_unneeded_events();
  void drop(DropStage stage, const DropCandidates& events);

  Statements& statements_;
  Bounds bounds_;
  std::optional<std::uint64_t> unfinished_count_;
  std::uint64_t inserted_count_{0};
  FileSizeBudget file_budget_;
  bool is_file_measured_{false};
  std::size_t removals_left_{SIZE_MAX};
  // A search for finished events that finds none has read the whole table, so it is not repeated.
  bool may_have_purgeable_events_{true};
  bool may_have_subscriber_backlog_{true};
};

/// Returns whether plain INSERTs have taken the file beyond max_bytes, or will soon find no room on the disk.
[[nodiscard]] bool is_short_of_space(Statements& statements, const Bounds& bounds);

/// Tells whether a store with on_full=drop_oldest is more than half full. Write-once delivery then has to claim its
/// events, since only a claim keeps an event from being dropped, and counted as lost, while it is being delivered.
/// Thread-confined.
class DropRisk {
 public:
  /// Call it with the number of events that are about to be delivered.
  [[nodiscard]] bool is_drop_likely_soon(Statements& statements, const Bounds& bounds, std::size_t events);

 private:
  bool is_drop_likely_soon_{false};
  std::uint64_t events_until_recount_{0};  ///< So many events may come or go before the backlog is counted again.
  std::int64_t last_id_{0};
};

/// As StoreServices::room(). Call it within a transaction.
[[nodiscard]] std::size_t event_capacity_left(Statements& statements, const Bounds& bounds,
                                              std::uint64_t payload_bytes);

/// Returns the query `old_archived`, without the events that a foreign key protects.
[[nodiscard]] Statement& old_archived_query(Statements& statements);
/// Returns whether any finished event is left that neither a subscription nor a foreign key needs.
[[nodiscard]] bool has_purgeable_events(Statements& statements);
/// Deletes finished events and adds them to the counters. Call it within a write transaction.
void purge_finished(Statements& statements, backends::EventTable table, std::span<const std::int64_t> ids);

}  // namespace waybill::sqlite
