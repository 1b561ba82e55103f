#pragma once
// The parts of StoreServices::erase() that all SQL stores share. The deleting itself is that of any purge.

#include "sql/removal_scope.hpp"

namespace waybill::backends {

/// Deletes the recorded attempts of these events. Call it within a write transaction.
void forget_attempts(Table& table, std::span<const Event> events);

/// Returns the scopes in which a purge finds just these events: one for the table, and one for its archive. There are
/// none for an application's table whose keys are not the ids of its events.
[[nodiscard]] std::vector<RemovalScope> scopes_of(const Table& table, std::span<const Event> events);

}  // namespace waybill::backends
