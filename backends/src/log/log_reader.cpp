#include "log/log_reader.hpp"

#include <sys/socket.h>

#include <utility>

namespace waybill::logs {
namespace {

constexpr Duration kCheckEvery = std::chrono::seconds{10};
/// A row waits so long at most for others, while the reader works through the changes of other tables.
constexpr Duration kLongestGathering = std::chrono::milliseconds{20};

}  // namespace

/// One query, whose rows are fetched as they are needed.
class LogReader::ExistingRows {
 public:
  ExistingRows(std::unique_ptr<remote::Connection> connection, int socket)
      : connection_(std::move(connection)), socket_(socket) {}
  ~ExistingRows() {
    // The client library would fetch all the remaining rows first.
    if (may_have_more_) (void)::shutdown(socket_, SHUT_RDWR);
  }
  ExistingRows(const ExistingRows&) = delete;
  ExistingRows& operator=(const ExistingRows&) = delete;

  /// The values are valid until the next call, and empty at the end.
  std::span<const Value> next(LogTable& table) {
    may_have_more_ = false;  // After an error the library may have closed the socket.
    if (!rows_) {
      statement_ = connection_->statements().driver().prepare(table.bind_existing());
      rows_.emplace(statement_->streamed());
    }
    may_have_more_ = statement_->next();
    values_.clear();
    for (int column = 0; may_have_more_ && column < statement_->columns(); ++column)
      values_.push_back(statement_->is_null(column) ? Value{} : statement_->text(column));
    return values_;
  }

 private:
  std::unique_ptr<remote::Connection> connection_;
  int socket_;
  std::unique_ptr<backends::Statement> statement_;
  std::optional<backends::Query> rows_;
  std::vector<Value> values_;
  bool may_have_more_{false};
};

LogReader::LogReader(std::unique_ptr<remote::Connection> connection, LogOptions options, LogTable::Server server)
    : connection_(std::move(connection)),
      options_(std::move(options)),
      table_(connection_->statements(), options_.model, server) {}

LogReader::~LogReader() = default;

LogBatch LogReader::read(Duration wait, std::size_t most_bytes) {
  if (steady_time() - checked_at_ >= kCheckEvery) {
    check();
    checked_at_ = steady_time();
  }
  Duration until = steady_time() + wait;
  while (!batch_.is_milestone && batch_.rows.size() < options_.settings.in_flight && batch_bytes_ < most_bytes) {
    if (existing_) {
      read_existing_row();
      continue;
    }
    if (!std::exchange(is_streaming_, true)) open_stream();
    const Duration now = steady_time();
    if (!batch_.rows.empty()) until = std::min(until, now + kLongestGathering);
    const bool may_end = !batch_.rows.empty() && !is_in_transaction();
    if (now >= until || !advance(may_end ? Duration{0} : until - now)) break;
  }
  batch_.has_caught_up = note_place() && !existing_;
  batch_.position = position_.text();
  batch_bytes_ = 0;
  return std::exchange(batch_, {});
}

void LogReader::read_existing(std::unique_ptr<remote::Connection> connection, int socket) {
  existing_ = std::make_unique<ExistingRows>(std::move(connection), socket);
}

void LogReader::read_existing_row() {
  if (const std::span<const Value> values = existing_->next(table_); !values.empty()) {
    LogRow row = table_.row_of(values, std::nullopt, position_.generation);
    row.place = "existing " + row.fields.front().second;
    return push(std::move(row));
  }
  existing_.reset();
  position_.reads_existing = false;
  batch_.is_milestone = true;  // Another first read would bring newer rows before those that only the log has.
}

void LogReader::begin_rows(const std::string& transaction, Timestamp committed) {
  if (transaction != transaction_) ordinal_ = 0;
  transaction_ = transaction;
  committed_ = committed;
}

void LogReader::add_row(std::span<const Value> values, std::string_view flaw) {
  if (++ordinal_ <= position_.rows && position_.transaction == transaction_) return;
  if (flaw.empty() && !table_.is_event(values)) return;
  position_.transaction = transaction_;
  position_.rows = ordinal_;
  LogRow row = table_.row_of(values, committed_, position_.generation);
  row.place = transaction_ + ' ' + std::to_string(ordinal_);
  if (!flaw.empty()) row.fields.emplace_back(LogRow::kFlaw, flaw);
  push(std::move(row));
}

void LogReader::push(LogRow row) {
  batch_bytes_ += row.payload.size();
  for (const auto& [name, text] : row.fields) batch_bytes_ += sizeof(row.fields.front()) + text.size();
  batch_.rows.push_back(std::move(row));
}

void LogReader::note_truncation(Timestamp time) {
  position_.generation = "@" + std::to_string(time.time_since_epoch() / std::chrono::milliseconds{1});
}

void LogReader::report_loss(std::string reason) {
  batch_.losses.push_back(std::move(reason));
  batch_.is_milestone = true;
}

void LogReader::begin_again(std::string reason) {
  report_loss(std::move(reason) +
              (options_.reads_existing ? "; the rows that are still in the table are read again" : ""));
  position_.reads_existing = options_.reads_existing;
  position_.transaction.clear();
  is_streaming_ = false;
}

void LogReader::refuse_other_server(const std::string& why) const {
  throw StorageError(ErrorCode::schema, "the saved position does not fit this server: " + why +
                                            "; give this source another slot=, or begin anew after `waybill consume "
                                            "URL --remove`");
}

void LogReader::refuse_rival() const {
  throw StorageError(ErrorCode::busy, "another relay follows this log with slot=" + options_.slot);
}

void require_no_error(const std::vector<Finding>& findings) {
  for (const Finding& one : findings)
    if (one.level == Finding::Level::error) throw StorageError(ErrorCode::schema, one.detail + "; " + one.advice);
}

Finding requirement(bool is_met, std::string name, std::string seen, std::string advice) {
  return {is_met ? Finding::Level::ok : Finding::Level::error, std::move(name), std::move(seen),
          is_met ? "" : std::move(advice)};
}

}  // namespace waybill::logs
