#pragma once
// What an error number of client or server means to a caller.

#include <string>

#include "mysql/mysql_api.hpp"
#include "sql/remote/remote_connection.hpp"

namespace waybill::mysql {

inline constexpr unsigned kDuplicateEntry = 1062;
inline constexpr unsigned kNoSuchTable = 1146;
inline constexpr unsigned kLockWaitTimeout = 1205;
inline constexpr unsigned kDeadlock = 1213;
inline constexpr unsigned kStatementLog = 1665;
inline constexpr unsigned kServerLost = 2013;
inline constexpr unsigned kUnreadResult = 2014;
inline constexpr unsigned kTlsError = 2026;
inline constexpr unsigned kPluginNotAllowed = 5010;
inline constexpr unsigned kCannotConvertString = 3854;

/// A StorageError that remembers the number.
class ServerError : public remote::ServerError {
 public:
  ServerError(unsigned number, const std::string& what);
  [[nodiscard]] unsigned number() const noexcept { return number_; }

 private:
  unsigned number_;
};

/// What to do about it; empty when the number is not known.
[[nodiscard]] std::string advice_of(unsigned number);

[[noreturn]] void throw_error(unsigned number, const std::string& doing, const std::string& message);
[[noreturn]] void throw_login_error(MYSQL* mysql, const std::string& doing);
[[noreturn]] void throw_last_error(MYSQL* mysql, const std::string& doing);
[[noreturn]] void throw_last_error(MYSQL_STMT* statement, const std::string& doing);

}  // namespace waybill::mysql
