#pragma once
// Prepared statements over a connection that is ours or the caller's.

#include "mysql/mysql_api.hpp"
#include "mysql/mysql_dialect.hpp"
#include "sql/statements.hpp"

namespace waybill::mysql {

using backends::Query;
using backends::Statement;
using backends::Statements;

/// The tables' order of ids. They are BIGINT UNSIGNED, so that those from 2^63 on are negative in an Event.
[[nodiscard]] constexpr bool id_before(std::int64_t a, std::int64_t b) noexcept {
  return static_cast<std::uint64_t>(a) < static_cast<std::uint64_t>(b);
}

/// Tells whether a connection of the caller's still has the session in which its statements were prepared. The
/// session's id can't: a reset keeps it, and a restarted server gives it again.
struct SessionWitness {
  /// Asks the client library only. Returns false while no statement has been prepared.
  [[nodiscard]] bool is_same_session() const noexcept;
  std::shared_ptr<MYSQL_STMT> first_statement{};
};

/// A `witness` must outlive the driver. Its owner begins each piece of work with a statement that is not prepared, so
/// the library knows whether a transaction is open, and preparing takes one round trip less.
[[nodiscard]] backends::Driver driver_of(MYSQL* mysql, SessionWitness* witness = nullptr);
/// A statement whose DATETIMEs are on the zone's steady clock: it converts the times that it is given, and gives.
[[nodiscard]] std::unique_ptr<Statement> prepare_in(MYSQL* mysql, const std::string& sql,
                                                    std::shared_ptr<const backends::TimeZone> zone,
                                                    SessionWitness* witness);

[[nodiscard]] bool is_mariadb(MYSQL* mysql) noexcept;

}  // namespace waybill::mysql
