#pragma once
// The MySQL and MariaDB servers that tests run against, and databases on them.

#include <memory>
#include <string>
#include <vector>

#include "waybill/backends/mysql.hpp"
#include "waybill/url.hpp"

namespace waybill::test {

class PlainClient;

struct MysqlServer {
  std::string name;         ///< `mariadb` or `mysql`, as the server says
  Url url;                  ///< of a user who may create databases and kill connections
  bool full_indexes{true};  ///< the first one's databases have all that `waybill init` makes, the others' are lean
};

/// Those that WAYBILL_TEST_MYSQL names: URLs separated by blanks. Throws when it names none or one does not answer: a
/// test without its server fails.
[[nodiscard]] const std::vector<MysqlServer>& mysql_servers();

/// What leads to the server, user and database of these options, as a URL with this query.
[[nodiscard]] std::string url_of(const MysqlOptions& options, const std::string& query = {});

/// A database of one test, with the tables of `waybill init` and no rows. Databases are used again by later processes,
/// because making tables takes a hundred times as long as emptying them; a lock on the server keeps two from having the
/// same one.
class MysqlDatabase {
 public:
  explicit MysqlDatabase(const MysqlServer& server) : MysqlDatabase(server, server.full_indexes) {}
  MysqlDatabase(const MysqlServer& server, bool full_indexes) : MysqlDatabase(server, full_indexes, false) {}
  /// Tests that promise to leave the tables' definitions as they are have databases of their own, in which `init` runs
  /// only once for the whole run.
  MysqlDatabase(const MysqlServer& server, bool full_indexes, bool keeps_definitions);
  ~MysqlDatabase();
  MysqlDatabase(const MysqlDatabase&) = delete;
  MysqlDatabase& operator=(const MysqlDatabase&) = delete;

  [[nodiscard]] const MysqlOptions& options() const;
  /// For the command line.
  [[nodiscard]] std::string url() const;
  /// Runs a statement as the administrator in this database.
  void run(const std::string& sql);
  /// Makes it fit for the next test.
  void empty_tables();
  /// The first column of the first row, or "".
  [[nodiscard]] std::string value(const std::string& sql);
  /// The administrator's connection, which run() and value() use.
  [[nodiscard]] PlainClient& client();

 private:
  struct Impl;
  std::unique_ptr<Impl> impl_;
};

}  // namespace waybill::test
