#pragma once
// Supplies the PostgreSQL-specific SQL with which the database-independent log reader (logs::LogReader) reads the
// followed tables and keeps its position.

#include "features/log/log_reader.hpp"

namespace waybill::postgres {

inline constexpr std::string_view kAssignXidSql = "SELECT pg_current_xact_id()::text::bigint";

[[nodiscard]] const logs::LogReader::ServerTraits& log_server();
/// Returns the condition that a row was written by a transaction with this id or a higher one.
[[nodiscard]] std::string written_since_xid_sql(std::uint64_t xid);

}  // namespace waybill::postgres
