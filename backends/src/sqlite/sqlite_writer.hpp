#pragma once
// Inserting events within an open write transaction, for the store and for the caller's own transaction alike.

#include <span>
#include <vector>

#include "common/table.hpp"
#include "sqlite/space/sqlite_buffer.hpp"

namespace waybill::sqlite {

/// A caller's connection may have temporary triggers and limits of its own, so it gets one statement for each row.
enum class ConnectionOwner { store, caller };

/// How far the WAL of a bounded store may grow when these events are appended and as many old ones removed for them.
[[nodiscard]] std::uint64_t wal_bytes_needed(std::span<const NewEvent> events);

/// The events were checked against the limits before. Throws StorageError; the transaction is then to be rolled back.
[[nodiscard]] std::vector<AppendResult> insert_events(Statements& statements, backends::Batch& batch,
                                                      const Bounds& bounds, Timestamp now,
                                                      ConnectionOwner owner = ConnectionOwner::store);

/// Within a write transaction: `insert` writes the batch to the table of `statements`, which then keeps the bounds.
std::vector<AppendResult> within_bounds(Statements& statements, backends::Batch& batch, const Bounds& bounds,
                                        const std::function<std::vector<AppendResult>()>& insert);

}  // namespace waybill::sqlite
