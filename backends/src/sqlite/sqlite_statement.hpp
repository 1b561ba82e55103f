#pragma once
// Prepared statements over a connection that is ours or the caller's.
//
// SQLiteCpp owns our connections, but it cannot wrap a handle that somebody else opened, and the outbox works on just
// such a handle; hence the C API, for both.

#include <sqlite3.h>

#include "sql/statements.hpp"

namespace waybill::sqlite {

using backends::Query;
using backends::Statement;
using backends::Statements;

/// Returns what Statement::add_list() binds. A statement keeps one list, so a second one is added as this text.
[[nodiscard]] std::string json_list(std::span<const std::int64_t> ids);
/// `clock` is for Statement::add_now(), and must outlive the statements.
[[nodiscard]] backends::Driver driver_of(sqlite3* db, const IClock* clock = nullptr);

}  // namespace waybill::sqlite
