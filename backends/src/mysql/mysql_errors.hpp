#pragma once
// What an error number of client or server means to a caller.

#include <string>

#include "mysql/mysql_api.hpp"
#include "remote/remote_connection.hpp"

namespace waybill::mysql {

inline constexpr unsigned kDuplicateEntry = 1062;
inline constexpr unsigned kLockWaitTimeout = 1205;
inline constexpr unsigned kDeadlock = 1213;
inline constexpr unsigned kStatementLog = 1665;
inline constexpr unsigned kTlsError = 2026;
inline constexpr unsigned kCannotConvertString = 3854;

/// A StorageError that remembers the number.
class ServerError : public remote::ServerError {
 public:
  ServerError(unsigned number, const std::string& what);
  [[nodiscard]] unsigned number() const noexcept { return number_; }

 private:
  unsigned number_;
};

[[nodiscard]] ErrorCode error_code_of(unsigned number) noexcept;
/// What to do about it; empty when the number is not known.
[[nodiscard]] std::string advice_of(unsigned number);
/// True when only another connection can do better: after every client error, what a server says before it hangs up,
/// and a denial, since a session keeps the settings and the rights on its database that it began with.
[[nodiscard]] bool breaks_connection(unsigned number) noexcept;
/// True when a key, a constraint, a trigger or a column's type has refused a row. Only the statement is undone.
[[nodiscard]] bool refuses_row(unsigned number) noexcept;
/// True when a COMMIT that ends so may have been carried out: the connection was lost or killed meanwhile, or the
/// server was cut off from its cluster.
[[nodiscard]] bool leaves_outcome_open(unsigned number) noexcept;
[[noreturn]] void throw_error(unsigned number, const std::string& doing, const std::string& message);
[[noreturn]] void throw_last_error(MYSQL* mysql, const std::string& doing);
[[noreturn]] void throw_last_error(MYSQL_STMT* statement, const std::string& doing);

}  // namespace waybill::mysql
