#pragma once
// Serializes schema changes among the sessions of one PostgreSQL database.

#include <functional>

#include "sql/remote/remote_connection.hpp"

namespace waybill::postgres {

/// Runs `change` in a transaction that holds the database's schema lock. All DDL that creates something needs it: IF
/// NOT EXISTS does not see what another session has not committed, and then fails on a unique index of the catalogue.
/// `change` must look again for what is missing. The lock ends with the transaction, so it suits a pooler.
void change_schema(remote::Connection& connection, const std::function<void()>& change);

}  // namespace waybill::postgres
