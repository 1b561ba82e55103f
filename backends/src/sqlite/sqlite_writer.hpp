#pragma once
// Inserting events within an open write transaction, for the store and for the caller's own transaction alike.

#include <span>
#include <vector>

#include "sql/table.hpp"
#include "sqlite/space/sqlite_buffer.hpp"

namespace waybill::sqlite {

/// A caller's connection may have temporary triggers and limits of its own, so it gets one statement for each row.
enum class ConnectionOwner { store, caller };

/// How far the WAL of a bounded store may grow when these events are appended and as many old ones removed for them.
[[nodiscard]] std::uint64_t wal_bytes_needed(std::span<const NewEvent> events);

/// The events were checked against the limits before. Throws StorageError; the transaction is then to be rolled back.
/// `held` is as for Buffer, and is brought up to date or reset.
[[nodiscard]] std::vector<AppendResult> insert_events(Statements& statements, backends::Batch& batch,
                                                      const Bounds& bounds, Timestamp now, ConnectionOwner owner,
                                                      std::optional<std::uint64_t>& held);

/// Writes the events to the table. They are the whole batch, unless the buffer is full.
using Insert = std::function<std::vector<AppendResult>(std::span<const NewEvent> events)>;
/// Within a write transaction: inserts the batch into the table of `statements`, which then keeps the bounds.
std::vector<AppendResult> within_bounds(Statements& statements, backends::Batch& batch, Bounds bounds,
                                        std::optional<std::uint64_t>& held, const Insert& insert);

/// Returns the form of a named UPDATE that changes so many events with the fewest writes. Call it in the transaction.
[[nodiscard]] std::string_view update_for(Statements& statements, std::string_view update, std::size_t rows);

}  // namespace waybill::sqlite
