#pragma once
// The kit of testing.hpp for code that appends within its own SQLite transactions. See docs/start/testing.md.

#include <vector>

#include "waybill/backends/sqlite.hpp"
#include "waybill/backends/testing.hpp"

namespace waybill::testing {

/// A TestRelay that delivers what is committed to the outbox of your connection, by SqliteOutbox or by plain SQL. The
/// connection may be one to `:memory:`, and must outlive the relay. Thread-confined, and so is its store().
///
/// It follows the database's rules, and writes each event's state to its row. A run within an open transaction throws
/// StorageError `invalid`.
class SqliteTestRelay : public TestRelay {
 public:
  /// Creates Waybill's tables unless they exist, and gives the database the preset and the rules of `options`. Adds a
  /// temporary table, temporary triggers and two SQL functions to the connection. Throws ConfigError and StorageError.
  explicit SqliteTestRelay(sqlite3* connection, const TestRelayOptions& options = {})
      : TestRelay(options, mirror_of(connection, options)) {}
  SqliteTestRelay(const SqliteTestRelay&) = delete;
  SqliteTestRelay& operator=(const SqliteTestRelay&) = delete;

 private:
  [[nodiscard]] static Backing mirror_of(sqlite3* connection, const TestRelayOptions& options);
};

}  // namespace waybill::testing
