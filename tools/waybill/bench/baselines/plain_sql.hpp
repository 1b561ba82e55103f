#pragma once
// The work of Waybill's calls as plain SQL on Waybill's own table, with no order, lease or count. It shows the rate
// that the database itself allows.

#include <filesystem>
#include <span>
#include <string>

#include "context.hpp"
#include "server.hpp"

namespace waybill::bench {

/// By default a relay marks this many rows as delivered at a time, and maintenance deletes as many.
inline constexpr std::uint64_t kPlainRowsAtOnce = 1000;

/// One connection to a SQL store, which walks its events by rising id. Thread-confined.
class PlainSql {
 public:
  PlainSql(const Context& context, const std::filesystem::path& file);

  /// Inserts the events in one transaction.
  void insert(std::span<const NewEvent> events);
  /// Makes the walk go on behind the last row that there is now.
  void skip_existing_rows();

  // Each of these takes the walk's next kPlainRowsAtOnce rows, and returns false if there are none.
  bool read_next();
  /// Reads the rows as a relay would, and marks them as succeeded.
  bool deliver_next();
  bool update_next(const std::string& assignments);
  bool delete_next();

 private:
  /// Returns a WHERE clause for the rows that it has read, or an empty text. The id must be the first column.
  std::string read_next_rows(const std::string& columns);
  [[nodiscard]] std::string now_sql() const;

  DatabaseServer::SqlRunner sql_;
  std::unique_ptr<OutboxLoop> sqlite_inserter_;  ///< SQLite inserts fastest with a prepared statement.
  std::string last_id_{"0"};
};

/// Returns the events per second. One connection inserts rows and delivers them, while a second one deletes as many of
/// the table's oldest rows.
[[nodiscard]] double plain_sql_steady_rate(const Context& context, const std::filesystem::path& file,
                                           EventGenerator& samples, std::uint64_t events);

}  // namespace waybill::bench
