#pragma once
// Inserting events within an open write transaction, for the store and for the caller's own transaction alike.

#include <span>
#include <vector>

#include "common/table.hpp"
#include "sqlite/sqlite_buffer.hpp"

namespace waybill::sqlite {

/// How far the WAL of a bounded store may grow when these events are appended and as many old ones removed for them.
[[nodiscard]] std::uint64_t wal_bytes_needed(std::span<const NewEvent> events);

/// The events were checked against the limits before. Throws StorageError; the transaction is then to be rolled back.
[[nodiscard]] std::vector<AppendResult> insert_events(Statements& statements, backends::Batch& batch,
                                                      const Bounds& bounds, Timestamp now);

/// Within a write transaction: `insert` writes the batch to the table of `statements`, which then keeps the bounds.
std::vector<AppendResult> within_bounds(Statements& statements, backends::Batch& batch, const Bounds& bounds,
                                        const std::function<std::vector<AppendResult>()>& insert);

}  // namespace waybill::sqlite
