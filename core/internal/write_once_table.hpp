#pragma once
// The storage operations that a store supplies for write-once delivery, in which a relay reads new events without
// claiming them and updates each row only once, afterwards (docs/concepts/write-once.md). The logic is all in
// core/src/engine/write_once/. This header is internal.

#include <functional>
#include <span>
#include <string>
#include <vector>

#include "core/internal/hash.hpp"
#include "waybill/event_repository.hpp"

namespace waybill {

/// Narrows a claim, so that it takes no event that is being delivered without one.
struct ClaimRestriction {
  enum class Scope : std::uint8_t {
    all,
    timed,   ///< Only retries and delayed events.
    listed,  ///< Only the new events among `ids`, whatever the request says of order, routes, partitions and bytes.
  };

  Scope scope{Scope::all};
  std::vector<std::int64_t> ids{};  ///< They ascend, and are no more than the request's limit.
  /// Unless it is empty, a listed row is taken only if this accepts it: its id may have gone to another event.
  std::function<bool(const Event&)> is_meant{};
  /// If `note` is not empty, the claim first passes the text of that note to `allows`, and takes nothing if
  /// the result is false. The entry can't change until the claim has ended.
  std::string note{};
  std::function<bool(std::string_view)> allows{};
  /// With the scope `timed`, it says whether an event of the aggregate with this type and id is being delivered.
  std::function<bool(std::string_view, std::string_view)> is_in_flight{};
};

[[nodiscard]] inline ClaimRestriction::Scope scope_of(const ClaimRequest& request) noexcept {
  return request.restriction != nullptr ? request.restriction->scope : ClaimRestriction::Scope::all;
}

/// Returns whether an event of the aggregate is being delivered without a claim, which its row does not show.
[[nodiscard]] inline bool is_delivered_unclaimed(const ClaimRequest& request, std::string_view aggregate_type,
                                                 std::string_view aggregate_id) {
  return request.restriction != nullptr && request.restriction->is_in_flight &&
         request.restriction->is_in_flight(aggregate_type, aggregate_id);
}

/// No index tells a scheduled event from another pending one with a future time, which holds its aggregate. So where
/// scheduled events are too many to read, a SQL store looks for the others only this far ahead. That finds them,
/// because a relay records a longer wait as a failure, and a writer's clock is not so far off. The SQL has it as
/// {horizon}.
inline constexpr Duration kHoldHorizon = std::chrono::minutes{10};

/// A new event is pending and has no due time.
[[nodiscard]] inline bool is_new_event(const Event& event) noexcept {
  return event.publish_status == Status::pending && !event.next_retry_time && !event.deleted;
}

/// Returns whether a claim with the scope `listed` takes the row, which has one of its ids.
[[nodiscard]] inline bool takes_listed(const ClaimRequest& request, const Event& row) {
  return is_new_event(row) && (!request.restriction->is_meant || request.restriction->is_meant(row));
}

struct NewEventsRequest {
  Partitions partitions{};
  std::size_t limit{0};
  /// The ids from `skip_first` to `skip_last` are known, and are left out.
  std::int64_t skip_first{1};
  std::int64_t skip_last{0};
  std::size_t most_blockers{0};  ///< With 0, none are looked for.
  DeadHead dead_head{DeadHead::block};
};

/// An unfinished event that is not new, which the later events of its aggregate must wait for.
struct Blocker {
  std::int64_t id{0};
  std::string aggregate_type{};
  std::string aggregate_id{};
  std::optional<Timestamp> scheduled_for{};  ///< A scheduled event blocks only from its time on.
};

struct NewEvents {
  std::vector<std::int64_t> ids{};       ///< The smallest ids of new events, ascending. Some may be marked deleted.
  std::vector<Blocker> blockers{};       ///< They are from the same snapshot as the ids, and may be of any partition.
  std::optional<Timestamp> first_due{};  ///< The earliest time of a retry or a delayed event, past or future.
  /// The list can't be relied on: there are too many blockers, or rows that only a claim finds in their order.
  bool incomplete{false};
};

struct UnclaimedEvents {
  std::vector<Event> events{};  ///< They ascend, and have any status. Rows that are gone are missing.
  std::size_t looked_at{0};     ///< How many of the ids were read before the byte limit was reached.
  bool needs_claim{false};      ///< One of the rows has something that a claim would repair or set aside.
};

/// Returns a fingerprint that distinguishes the row as it was read from a later event that reuses its id, and from the
/// same row after an update has raised its `version`. The result is stored, so the formula must never change.
[[nodiscard]] constexpr std::uint32_t fingerprint_of_number(std::string_view event_no,
                                                            std::int64_t version = 0) noexcept {
  const std::uint64_t hash = detail::fnv1a(event_no);
  return static_cast<std::uint32_t>(hash ^ (hash >> 32U) ^ static_cast<std::uint64_t>(version));
}

/// An event that was delivered without a claim.
struct Completion {
  std::int64_t id{0};
  std::uint32_t fingerprint{0};
  Timestamp sent{};
  Timestamp delivered{};
  bool operator==(const Completion&) const = default;
};

/// A write-once table belongs to one connection and is thread-confined. Each call has its own transaction, and throws
/// StorageError.
class IWriteOnceTable {
 public:
  virtual ~IWriteOnceTable() = default;

  /// Locks and writes nothing. For wait_for_work() it counts as a claim.
  [[nodiscard]] virtual NewEvents list_new(const NewEventsRequest& request) = 0;
  /// Reads rows by ascending ids without locking them, up to the one that reaches `max_bytes`; 0 is no limit.
  [[nodiscard]] virtual UnclaimedEvents read_unclaimed(std::span<const std::int64_t> ids, std::size_t max_bytes) = 0;
  /// Applies Command::complete to the new events that have these ids and fingerprints, and returns a status for each
  /// in order. A row that has succeeded already counts as applied, so that the call can be repeated. It waits for no
  /// row that others have locked. A row that the database refuses to change counts as fenced. For `purge` see
  /// WriteOnceOptions.
  [[nodiscard]] virtual std::vector<SettleStatus> complete(std::span<const Completion> events, bool purge) = 0;
  /// Returns the time of the last replay position (published.hpp), or nullopt if the store was never replayed.
  [[nodiscard]] virtual std::optional<Timestamp> last_position() = 0;

  /// Returns whether the store has put off indexing new events by aggregate, as it may while few are blocked. A query
  /// for one aggregate's unfinished events would then read the whole backlog.
  [[nodiscard]] virtual bool is_index_deferred() { return false; }

  /// Returns the names of the notes that begin with `prefix`, in ascending order.
  [[nodiscard]] virtual std::vector<std::string> note_names(std::string_view prefix) = 0;
  virtual void erase_notes(std::span<const std::string> names) = 0;
};

}  // namespace waybill
