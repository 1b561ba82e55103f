#pragma once
// The interface through which the benchmarks use a database server (MySQL, MariaDB or PostgreSQL). As with SQLite, they
// name each test database by a `file`, which here stands for a database or a schema that only this run uses.

#include <chrono>
#include <cstdint>
#include <filesystem>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "loop.hpp"
#include "report.hpp"

namespace waybill::bench {

/// Describes outbox rows that fill() generates by SQL, numbered from `first_row_number` on.
struct ServerFixtureRows {
  std::uint64_t first_row_number{1};
  std::uint64_t count{0};
  /// An SQL expression for aggregate_id in terms of the row's number n, such as `CONCAT('order-', n % 100)`.
  std::string aggregate_id_sql;
  /// SQL for publish_status and retry_count, such as `2, 0` for a succeeded event.
  std::string state;
  /// How long ago the rows were created and updated. It may be off by the offset of the session's time zone.
  std::chrono::days age{0};
};

/// One database server, and the databases that this run has created on it. A derived class must call drop_all() in its
/// destructor. Methods throw std::runtime_error.
class DatabaseServer {
 public:
  using File = std::filesystem::path;
  /// A connection. It runs a statement as a transaction of its own, and returns the rows. Thread-confined.
  using SqlRunner = std::function<std::vector<std::vector<std::string>>(const std::string& sql)>;
  virtual ~DatabaseServer() = default;

  /// Returns `mysql` or `postgres`.
  [[nodiscard]] virtual std::string scheme() const = 0;
  [[nodiscard]] virtual std::vector<RunCondition> conditions() const = 0;
  /// Returns how many times as fast as the baseline a cycle should be.
  [[nodiscard]] virtual double cycle_speedup_goal() const = 0;
  [[nodiscard]] virtual Url url_of(const File& file) const = 0;
  void create(const File& file);
  void drop(const File& file) noexcept;

  /// Creates the table of the hand-written loop in a file that was created empty.
  virtual void create_baseline(const File& file) const = 0;
  [[nodiscard]] virtual std::unique_ptr<OutboxLoop> open_baseline(const File& file) const = 0;
  void fill(const File& file, const ServerFixtureRows& rows) const;
  /// Waits for the server to finish the background work that a bulk load causes: MySQL flushes its dirty pages, and
  /// PostgreSQL vacuums. A real table grows its history over weeks, so its claims do not compete with that work.
  virtual void wait_until_idle(const File& file) const = 0;
  [[nodiscard]] virtual SqlRunner connect(const File& file) const = 0;

 protected:
  [[nodiscard]] static std::string database_name_of(const File& file);
  void drop_all() noexcept;

 private:
  virtual void create_database(const std::string& name) const = 0;
  virtual void drop_database(const std::string& name) const = 0;
  /// Runs the statements on one connection, and then updates the outbox's statistics.
  virtual void run_inserts_and_analyze(const File& file, const std::vector<std::string>& inserts) const = 0;
  /// Returns the name of the SQL function that makes a JSON object of keys and values.
  [[nodiscard]] virtual std::string json_object_function() const = 0;

  std::vector<File> created_databases_;
};

/// Returns nullptr if the URL names no server that this build supports.
[[nodiscard]] std::shared_ptr<DatabaseServer> database_server_of(const Url& url);
[[nodiscard]] std::shared_ptr<DatabaseServer> mysql_server(const Url& url);
[[nodiscard]] std::shared_ptr<DatabaseServer> postgres_server(const Url& url);

}  // namespace waybill::bench
