#pragma once
// A plain MySQL connection for the baselines.

#include <mysql.h>

#include <memory>
#include <string>
#include <vector>

#include "waybill/url.hpp"

namespace waybill::bench {

/// Thread-confined. Every method throws std::runtime_error.
class MysqlClient {
 public:
  /// Selects no database if the URL's path is empty.
  explicit MysqlClient(const Url& url);

  using Row = std::vector<std::string>;  ///< NULL reads as an empty string.
  std::vector<Row> query(const std::string& sql);
  void run(const std::string& sql) { static_cast<void>(query(sql)); }
  /// Returns the text as an escaped SQL literal.
  [[nodiscard]] std::string quoted(const std::string& text);
  [[nodiscard]] std::uint64_t affected_rows() const noexcept { return mysql_affected_rows(handle_.get()); }

 private:
  struct Close {
    void operator()(MYSQL* mysql) const noexcept { mysql_close(mysql); }
  };
  std::unique_ptr<MYSQL, Close> handle_;
};

}  // namespace waybill::bench
