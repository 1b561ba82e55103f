#pragma once
// Reads the rows that are in the tables: all that are unfinished at the first start or when a table joins, and after a
// gap in the log those that may have been missed. The position says how far it has come, so that another reader can go
// on there.

#include <future>

#include "common/file_descriptor.hpp"
#include "log/log_tables.hpp"
#include "remote/remote_connection.hpp"

namespace waybill::logs {

/// Throws the error for a gap whose rows in that table can't be told from skipped ones. `onward` is a place for --seek.
[[noreturn]] void refuse_gap(const std::string& gap, const std::string& table, const std::string& onward);

/// Has one query for each table, whose rows are fetched as they are needed. Thread-confined. Throws StorageError.
class TableRead {
 public:
  /// A connection that has begun its transaction, and its socket.
  struct Snapshot {
    std::unique_ptr<remote::Connection> connection;
    int socket;
  };
  struct Choice {
    std::string condition{};    ///< If the server knows which rows lie in the gap, the SQL selects them.
    bool wants_existing{true};  ///< The source does not skip existing rows.
    bool is_beside_log{false};  ///< The log is read meanwhile, so a thread waits while the server sorts the rows.
  };
  using Take = std::function<void(LogTable&, std::span<const Value>, MappedRow)>;

  /// It changes `position.seen` as SeenRows::Comparison::confirmed() does.
  TableRead(Snapshot snapshot, LogTables& tables, LogPosition& position, Choice choice);
  ~TableRead();
  TableRead(const TableRead&) = delete;
  TableRead& operator=(const TableRead&) = delete;

  /// Begins a query, or fetches one row and passes it on if it is wanted. Returns false at the end.
  bool step(const Take& take);
  [[nodiscard]] bool is_beside_log() const noexcept { return choice_.is_beside_log; }
  /// Returns whether step() would have to wait for that thread.
  [[nodiscard]] bool is_waiting() const {
    return first_row_.valid() && first_row_.wait_for(Duration{0}) == std::future_status::timeout;
  }
  [[nodiscard]] const std::vector<std::string>& names() const noexcept { return names_; }
  /// Returns the text for LogPosition::after.
  [[nodiscard]] const std::string& place() const noexcept { return place_; }
  /// Says why the rows may not come in the order of their commits, once there have been two, or is empty.
  [[nodiscard]] std::string doubt() const { return taken_ > 1 ? order_.doubt : ""; }

 private:
  void open_table();
  [[nodiscard]] bool is_history(const MappedRow& row);
  [[nodiscard]] bool was_read(RowMark row) const;
  [[nodiscard]] std::string condition_after(std::string_view words);
  [[nodiscard]] bool fetch();
  void pass_on(const Take& take);

  const Snapshot snapshot_;
  const backends::FileDescriptor socket_;  ///< A duplicate, since the library closes its own after an error.
  LogTables& tables_;
  LogPosition& position_;
  const Choice choice_;
  std::vector<std::string> names_;
  std::optional<SeenRows::Comparison> comparison_;
  bool is_comparing_{false};  ///< The tables are read once more before, for comparison_.
  std::size_t at_{0};         ///< The place in names_.
  std::optional<LogTable> table_;
  bool is_joining_{false};  ///< That table is among LogPosition::unread.
  bool is_whole_{false};    ///< All of its rows are wanted.
  LogTable::Order order_;
  std::vector<std::optional<std::string>> parameters_;
  std::unique_ptr<backends::Statement> statement_;
  std::optional<backends::Query> rows_;
  std::vector<Value> values_;  ///< The table's columns, and behind them the terms of order_.
  std::string place_;
  std::uint64_t taken_{0};
  std::future<bool> first_row_;  ///< Until it is ready, its thread has the query. It is destroyed first.
};

}  // namespace waybill::logs
