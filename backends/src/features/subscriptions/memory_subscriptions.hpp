#pragma once
// Implements ISubscriptionTables for an in-memory database.

#include <memory>

#include "memory/memory_database.hpp"

namespace waybill {

/// `woken` is the flag that the connection's wake() sets under the mutex. Both arguments must outlive the result.
[[nodiscard]] std::unique_ptr<ISubscriptionTables> subscription_tables_of(MemoryDatabase& database, bool& woken);

}  // namespace waybill
