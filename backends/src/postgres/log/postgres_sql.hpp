#pragma once
// What the shared parts of a log's reader need to know of PostgreSQL.

#include "log/log_reader.hpp"

namespace waybill::postgres {

inline constexpr std::string_view kNewTransaction = "SELECT pg_current_xact_id()::text::bigint";

[[nodiscard]] const logs::LogReader::Server& log_server();
/// Returns the condition that a row was written by a transaction with this id or a higher one.
[[nodiscard]] std::string written_since_xid_sql(std::uint64_t xid);

}  // namespace waybill::postgres
