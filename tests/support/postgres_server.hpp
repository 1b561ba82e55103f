#pragma once
// The PostgreSQL server that tests run against, and stores on it.

#include <libpq-fe.h>

#include <memory>
#include <string>

#include "waybill/backends/postgres.hpp"

namespace waybill::test {

/// Returns the URL in WAYBILL_TEST_POSTGRES, which is that of a superuser. Throws if there is none.
[[nodiscard]] std::string postgres_server_url();

/// A client of the tests' own, on purpose not through the code under test. Failures throw std::runtime_error.
class PostgresClient {
 public:
  /// With a schema in `options`, that is its search_path.
  explicit PostgresClient(const PostgresOptions& options);

  [[nodiscard]] PGconn* handle() const noexcept { return handle_.get(); }
  void run(const std::string& sql) { (void)value(sql); }
  /// Returns the first column of the first row, or "".
  std::string value(const std::string& sql);

 private:
  std::unique_ptr<PGconn, decltype(&PQfinish)> handle_;
};

/// A schema of one test, with the tables of `waybill init` and no rows. Schemas are used again, because creating tables
/// takes far longer than emptying them. An advisory lock keeps two tests from having the same one.
class PostgresDatabase : public PostgresClient {
 public:
  /// Tests that promise to leave the tables' definitions as they are have schemas of their own, in which `init` runs
  /// only once for the whole run.
  explicit PostgresDatabase(bool keeps_definitions);
  PostgresDatabase() : PostgresDatabase(false) {}
  /// Makes it fit for the next test.
  void empty_tables();
  [[nodiscard]] const PostgresOptions& options() const noexcept { return options_; }
  /// Returns the store's URL for the command line.
  [[nodiscard]] std::string url() const;

 private:
  PostgresOptions options_;
};

/// The same in a schema that is new and empty, for tests that alter tables or count what statements read.
class PostgresSchema : public PostgresClient {
 public:
  PostgresSchema();
  ~PostgresSchema();
  PostgresSchema(const PostgresSchema&) = delete;
  PostgresSchema& operator=(const PostgresSchema&) = delete;

  [[nodiscard]] const PostgresOptions& options() const noexcept { return options_; }
  /// Runs `init`, and returns the open store.
  std::unique_ptr<IEventRepository> init() const;

 private:
  PostgresOptions options_;
};

}  // namespace waybill::test
