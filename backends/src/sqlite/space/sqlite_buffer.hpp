#pragma once
// The bounded buffer: what happens when a device's store is full.

#include "common/rollup.hpp"
#include "sqlite/space/sqlite_drop_order.hpp"

namespace waybill::sqlite {

struct Bounds {
  std::uint64_t max_events{0};
  std::uint64_t max_bytes{0};
  OnFull on_full{OnFull::reject};
  const DropOrder* order{nullptr};  ///< Without one, all events are of one class.
  sqlite3* db{nullptr};             ///< The connection, which a Buffer with max_bytes needs.
};

/// `full` because of a bound, not of the disk.
struct BufferFull : StorageError {
  explicit BufferFull(const std::string& why) : StorageError(ErrorCode::full, "the buffer is full: " + why) {}
};

/// Pages that one insert may take beside its own bytes (index splits).
inline constexpr std::uint64_t kPageSlack = 16 * 4096;

/// The part of max_bytes that the WAL may take; the file has the rest.
[[nodiscard]] constexpr std::uint64_t wal_share(std::uint64_t max_bytes) noexcept { return max_bytes / 4; }

/// Keeps the bounds during one append, within its write transaction. Thread-confined. Whatever the bound, the lowest
/// class goes first, and of a class the oldest events.
class Buffer {
 public:
  /// `held` is the number of unfinished events, if the caller knows it. Counting them takes long in a large backlog.
  Buffer(Statements& statements, const Bounds& bounds, std::optional<std::uint64_t> held);

  /// Makes room under max_bytes for the `bytes` of these events. Finished events go first, archived or not, and count
  /// as purged. Then drop_oldest drops, in each class, those that only subscriptions still need before the unfinished.
  /// Returns false if the next to go is of a higher class than one of the events. Throws `full` if nothing can go.
  [[nodiscard]] bool make_room(std::span<const NewEvent> events, std::uint64_t bytes);
  /// Frees pages in the same way until those in use are within max_bytes, after others have written without a bound.
  /// Returns false if not enough can go.
  [[nodiscard]] bool shrink();
  void note_inserted(std::span<const AppendResult> results);
  /// Drops an event that was just inserted although make_room() had none for it.
  void drop_new(const NewEvent& event, std::int64_t id);
  /// Drops what is above max_events, new events included: see buffer_places(). Throws `full`.
  void enforce_max_events();

  [[nodiscard]] std::uint64_t dropped() const noexcept { return dropped_; }
  [[nodiscard]] std::optional<std::uint64_t> held() const noexcept { return held_; }

 private:
  [[nodiscard]] Candidates first(Stage stage, std::int64_t most, const std::string& unowed = {});
  [[nodiscard]] bool outranks_any(const Candidates& stored, std::span<const NewEvent> events);
  [[nodiscard]] bool free_until(std::span<const NewEvent> events, const std::function<bool()>& has_room);
  /// Records the size of the application's tables. Returns false if this transaction has done so already.
  bool measure();
  bool purge_unneeded();
  void drop(Stage stage, const Candidates& events);

  Statements& statements_;
  Bounds bounds_;
  std::optional<std::uint64_t> held_;
  std::uint64_t inserted_{0};
  std::uint64_t dropped_{0};
  bool is_measured_{false};
  // A search for finished events that finds none has read the whole table, so it is not repeated.
  bool may_have_unneeded_{true};
  bool may_have_owed_{true};
};

[[nodiscard]] bool is_over_bound(Statements& statements, const Bounds& bounds);

/// Tells whether a buffer that drops is more than half full. Only a claim keeps an event from being dropped, and
/// counted as lost, while it is delivered. Thread-confined.
class DropRisk {
 public:
  /// Call it with the number of events that are about to be delivered.
  [[nodiscard]] bool is_near(Statements& statements, const Bounds& bounds, std::size_t events);

 private:
  bool is_near_{false};
  std::uint64_t until_count_{0};  ///< So many events may come or go before the backlog is counted again.
  std::int64_t last_id_{0};
};

/// As IConsumingStore::room().
[[nodiscard]] std::size_t room_within(Statements& statements, const Bounds& bounds, std::uint64_t payload_bytes);

/// Within a write transaction: removes finished events for good, and books them.
void purge_finished(Statements& statements, backends::EventTable table, std::span<const std::int64_t> ids);

}  // namespace waybill::sqlite
