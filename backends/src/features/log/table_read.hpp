#pragma once
// Reads events from the tables themselves, for the rows that the log can't supply. These are all unfinished rows at the
// first start or when a table joins, and after a gap in the log the rows that may have been missed.

#include <future>
#include <unordered_set>

#include "common/file_descriptor.hpp"
#include "features/log/log_tables.hpp"
#include "sql/remote/remote_connection.hpp"

namespace waybill::logs {

/// Throws the error for a gap in which the table's missed rows can't be told from rows that were skipped on purpose.
/// `onward` is the place that the message suggests for --seek.
[[noreturn]] void throw_unfillable_gap(const std::string& gap, const std::string& table, const std::string& onward);

/// One pass over the followed tables in a consistent snapshot. Thread-confined. Throws StorageError.
///
/// Each table is read by one sorted query, whose rows are streamed, so a table of any size needs little memory.
/// resume_token() names the last row that was passed on. It is saved in the position, so that another reader can
/// continue after it.
///
/// To fill a gap without a server-side condition, the tables are read twice: first to compare them with the summary in
/// LogPosition::rows_read_summary, and then to pass on the rows of the ranges that differ.
///
/// If only the key would order the rows of a table, one more pass comes before the first row is passed on. It throws
/// `schema` if it finds two rows of one aggregate whose order is not known.
class TableRead {
 public:
  /// A connection that has begun its transaction, and its socket.
  struct Snapshot {
    std::unique_ptr<remote::Connection> connection;
    int socket;
  };
  /// Some rows of one table, which are read in place of what the position asks for.
  struct Part {
    std::string table;
    std::string condition;
    std::string child;  ///< Its entry in LogPosition::children_with_unsent_rows.
  };
  struct ReadOptions {
    std::string gap_condition{};         ///< An SQL condition for the rows of the gap, if the server can tell them.
    bool wants_existing_rows{true};      ///< The source does not skip existing rows.
    bool is_concurrent_with_log{false};  ///< The log is read meanwhile, so a thread waits while the server sorts.
    std::optional<Part> part{};
  };
  using RowConsumer = std::function<void(LogTable&, std::span<const Value>, MappedRow)>;

  /// After the comparing pass, the ranges that differ are emptied in `position.rows_read_summary`, because their rows
  /// are counted again as they are passed on.
  TableRead(Snapshot snapshot, LogTables& tables, LogPosition& position, ReadOptions choice);
  ~TableRead();
  TableRead(const TableRead&) = delete;
  TableRead& operator=(const TableRead&) = delete;

  /// Names a row that is not to be passed on. Call it before step(). Returns false if there are too many.
  [[nodiscard]] bool leave_out(std::uint64_t fingerprint);
  /// Begins a query, or fetches one row and passes it on if it is wanted. Returns false at the end.
  bool step(const RowConsumer& take);
  [[nodiscard]] bool is_concurrent_with_log() const noexcept { return read_options_.is_concurrent_with_log; }
  /// Returns whether step() would block, because the background thread still waits for the query's first row.
  [[nodiscard]] bool is_waiting() const {
    return first_fetch_.valid() && first_fetch_.wait_for(Duration{0}) == std::future_status::timeout;
  }
  [[nodiscard]] const std::vector<std::string>& table_names() const noexcept { return table_names_; }
  [[nodiscard]] const std::optional<Part>& part() const noexcept { return read_options_.part; }
  /// Returns the text for LogPosition::table_read_cursor.
  [[nodiscard]] const std::string& resume_token() const noexcept { return resume_token_; }
  /// Says why the rows may not be in the order of their commits. It is empty until two rows have been passed on.
  [[nodiscard]] std::string order_warning() const { return emitted_row_count_ > 1 ? order_.order_warning : ""; }

 private:
  enum class Pass { comparing, checking_order, sending };

  [[nodiscard]] bool begin_next_pass();
  void open_table();
  [[nodiscard]] bool is_wanted(const MappedRow& row);
  void check_order_of_current_row();
  [[nodiscard]] bool is_below_skip_floor(const MappedRow& row);
  [[nodiscard]] bool was_read_before(RankedFingerprint row) const;
  [[nodiscard]] std::string resume_condition(std::string_view words);
  [[nodiscard]] bool fetch();
  void emit_current_row(const RowConsumer& take);

  const Snapshot snapshot_;
  const backends::FileDescriptor socket_;  ///< A duplicate, since the library closes its own after an error.
  LogTables& tables_;
  LogPosition& position_;
  const ReadOptions read_options_;
  std::vector<std::string> table_names_;
  std::optional<ReadRowsSummary::Comparison> comparison_;
  std::optional<Pass> pass_;
  std::vector<std::uint64_t> left_out_fingerprints_;  ///< They are sorted at the first step.
  std::string tied_values_;  ///< While the order is checked: the values that the last row has before its key.
  std::unordered_set<std::uint64_t> tied_aggregates_;  ///< The hashes of the aggregates of the rows with those values.
  std::size_t table_index_{0};                         ///< The index of the current table in table_names_.
  std::optional<LogTable> table_;
  bool is_newly_followed_table_{false};  ///< The current table is in LogPosition::unread_tables.
  bool wants_all_rows_{false};           ///< All rows of the current table are wanted, not only those of a gap.
  LogTable::SortOrder order_;
  std::vector<std::optional<std::string>> parameters_;
  std::unique_ptr<backends::Statement> statement_;
  std::optional<backends::Query> rows_;
  std::vector<Value> values_;  ///< The table's columns, and behind them the terms of order_.
  std::string resume_token_;
  std::uint64_t emitted_row_count_{0};
  /// Runs the query, and tells whether it has a first row. With is_concurrent_with_log() a thread does that, and uses
  /// the members above meanwhile. So this is the last member, which is destroyed first.
  std::future<bool> first_fetch_;
};

}  // namespace waybill::logs
