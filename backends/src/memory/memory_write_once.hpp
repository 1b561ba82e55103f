#pragma once
// Implements IWriteOnceTable for an in-memory database. In write-once mode a relay reads new events without claiming
// them, and updates each one only after its delivery.

#include <memory>

#include "memory_database.hpp"

namespace waybill {

/// `seen` is the database's `changes` as of the connection's last claim. All arguments must outlive the result.
[[nodiscard]] std::unique_ptr<IWriteOnceTable> write_once_table_of(MemoryDatabase& database, std::uint64_t& seen,
                                                                   WrongTimesLog& wrong_times);

}  // namespace waybill
