#pragma once
// The bounded buffer: what happens when a device's store is full.

#include "common/rollup.hpp"
#include "sqlite/sqlite_statement.hpp"
#include "waybill/backends/sqlite.hpp"

namespace waybill::sqlite {

struct Bounds {
  std::uint64_t max_events{0};
  std::uint64_t max_bytes{0};
  OnFull on_full{OnFull::reject};
};

/// `full` because of a bound, not of the disk.
struct BufferFull : StorageError {
  explicit BufferFull(const std::string& why) : StorageError(ErrorCode::full, "the buffer is full: " + why) {}
};

/// Pages that one insert may take beside its own bytes (index splits).
inline constexpr std::uint64_t kPageSlack = 16 * 4096;

/// The part of max_bytes that the WAL may take; the file has the rest.
[[nodiscard]] constexpr std::uint64_t wal_share(std::uint64_t max_bytes) noexcept { return max_bytes / 4; }

/// Within a write transaction, before `incoming` bytes are inserted: finished events go first, archived or not (they
/// are counted as purged), then, with drop_oldest, those that subscriptions still need and the oldest unfinished ones.
/// Returns how many of those were dropped. Throws `full`.
std::uint64_t make_byte_room(Statements& statements, const Bounds& bounds, std::uint64_t incoming);
/// Within a write transaction, after an insert: drops what is above max_events. Returns how many. Throws `full`.
std::uint64_t enforce_max_events(Statements& statements, const Bounds& bounds);
/// As IConsumingStore::room().
[[nodiscard]] std::size_t room_within(Statements& statements, const Bounds& bounds, std::uint64_t payload_bytes);

/// Within a write transaction: removes finished events for good, and books them.
void purge_finished(Statements& statements, backends::EventTable table, std::span<const std::int64_t> ids);

}  // namespace waybill::sqlite
