#pragma once
// A client of the tests' own, on purpose not through the code under test.

#include <mysql.h>

#include <functional>
#include <string>
#include <vector>

#include "waybill/backends/mysql.hpp"

namespace waybill::test {

struct PlainOptions {
  unsigned long flags{0};  ///< CLIENT_FOUND_ROWS and the like
  const char* charset{"utf8mb4"};
};

/// A line of the server's process list. What is NULL there is empty here.
struct MysqlSession {
  std::string id;
  std::string user;
  bool in_same_database{false};  ///< as the client that asks
  std::string command;
  std::string state;
  std::string statement;

  /// Returns whether the session is in the asking client's database, and at a statement that holds `part`.
  [[nodiscard]] bool runs(const std::string& part) const {
    return in_same_database && statement.find(part) != std::string::npos;
  }
};

/// One connection, thread-confined. Failures but those of attempt() throw std::runtime_error.
class PlainClient {
 public:
  explicit PlainClient(const MysqlOptions& options, const PlainOptions& plain = {});
  ~PlainClient();
  PlainClient(const PlainClient&) = delete;
  PlainClient& operator=(const PlainClient&) = delete;

  [[nodiscard]] MYSQL* handle() const noexcept { return handle_; }
  void run(const std::string& sql) { (void)value(sql); }
  /// The first column of the first row, or "".
  std::string value(const std::string& sql);
  /// The server's error number; 0: it went well.
  unsigned attempt(const std::string& sql);
  /// Returns the ids of the server's other sessions that are `wanted`, the newest last.
  [[nodiscard]] std::vector<std::string> other_sessions(const std::function<bool(const MysqlSession&)>& wanted);

 private:
  [[noreturn]] void fail(const std::string& doing) const;
  MYSQL* handle_;
};

/// One statement on a connection of its own.
std::string value_of(const MysqlOptions& options, const std::string& sql);

}  // namespace waybill::test
