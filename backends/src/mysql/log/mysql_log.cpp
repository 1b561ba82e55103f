// Follows a table's inserts in the binary log of MySQL or MariaDB.

#include "common/text_lists.hpp"
#include "mysql/log/binlog_columns.hpp"
#include "mysql/log/binlog_parser.hpp"
#include "mysql/log/binlog_server.hpp"
#include "mysql/log/binlog_stream.hpp"
#include "waybill/detail/hash.hpp"

namespace waybill {
namespace mysql {
namespace {

constexpr unsigned kFatalLogError = 1236;
/// What the servers say of a place that they no longer have. They have one error number for all that ends a dump.
constexpr std::array<std::string_view, 5> kWordsOfGoneLog{"purged", "Could not find first log", "position > file size",
                                                          "more GTIDs than", "Could not find GTID state"};

std::string charset_of(const logs::Column& column) {
  const std::string name = column.collation.substr(column.collation.rfind(' ') + 1);
  return name.substr(0, name.find('_'));
}

std::string converted_parameter(const logs::Column& column) {
  if (!column.collation.empty()) return "CONVERT(? USING " + charset_of(column) + ")" + column.collation;
  if (backends::holds_integers(column) || column.type.starts_with("bit")) return "CAST(? AS DECIMAL(65))";
  return holds_bytes(column) ? "CAST(? AS BINARY)" : "CAST(? AS CHAR)";
}

constexpr logs::LogTable::Server kBinlogTable{"timestamp", converted_parameter, holds_bytes};

/// Turns the texts of one column into UTF-8. The server does that, since it alone knows its character sets exactly.
class Recoder {
 public:
  Recoder(Statements& statements, const logs::Column& column) : statements_(&statements), charset_(charset_of(column)) {
    const bool has_labels = column.type.starts_with("enum") || column.type.starts_with("set");
    if (charset_.starts_with("utf8") || charset_ == "ascii" || has_labels) charset_.clear();
    keeps_ascii_ = !charset_.starts_with("utf") && charset_ != "ucs2" && charset_ != "swe7";
  }

  /// The result is valid until the next call.
  std::string_view utf8(std::string_view text) {
    const auto is_ascii = [](unsigned char c) { return c < 0x80; };
    if (charset_.empty() || (keeps_ascii_ && std::all_of(text.begin(), text.end(), is_ascii))) return text;
    const std::string digits = backends::hex_digits_of(text);
    const auto form = static_cast<std::size_t>(detail::fnv1a(charset_));
    Statement& convert = statements_->get(kToUtf8, nullptr, {{"charset", charset_}}, form);
    return text_ = first_text(convert.add(digits)).value_or(std::string(text));
  }

 private:
  static constexpr std::string_view kToUtf8 = "SELECT CONVERT(CONVERT(UNHEX(?) USING {charset}) USING utf8mb4)";

  Statements* statements_;
  std::string charset_;  ///< The name is empty if the texts need no change.
  bool keeps_ascii_{true};
  std::string text_;
};

class MysqlReader final : public logs::LogReader, BinlogParser::Handler {
 public:
  MysqlReader(MysqlOptions server, const logs::LogOptions& options, PositionKeeper keeper)
      : LogReader(std::make_unique<Connection>(server), options, kBinlogTable),
        login_(std::move(server)),
        keeper_(keeper),
        server_(static_cast<Connection&>(*connection_), options_) {
    logs::require_no_error(server_.requirements());
    if (!server_.take_lock()) refuse_rival();
  }

  void start(const std::string& position) override {
    position_ = logs::LogPosition::parse(position.empty() ? server_.kept_position() : position);
    const std::string earlier_server = std::exchange(position_.server, server_.variable("server_uuid"));
    if (position_.at.empty()) return begin_anew();
    start_ = BinlogPlace::parse(position_.at);
    start_.has_gtids = start_.has_gtids && server_.has_gtids();
    if (earlier_server != position_.server && !start_.has_gtids)
      refuse_other_server("it is of another server, and without GTIDs");
    if (earlier_server != position_.server && !start_.gtids.shares_source_with(server_.log_end().gtids))
      refuse_other_server("it is of a server that has no transaction in common with this one");
    if (position_.reads_existing) open_snapshot();
  }

  void confirm(const std::string& position) override {
    if (keeper_ == PositionKeeper::log) server_.keep_position(position);
  }

 private:
  // While the table is locked, each of its rows is either in the snapshot or behind the end of the log. Without the
  // lock some are in both. Writers wait behind a lock that waits, so it is given up after a second, and not tried where
  // a prepared transaction would make each start fail anew.
  void begin_anew() {
    position_.columns = table_.facts().columns;
    position_.reads_existing = options_.reads_existing;
    std::optional<Connection> locker;
    try {
      if (position_.reads_existing && !server_.has_prepared_transactions()) {
        locker.emplace(login_).execute("SET autocommit = 0, lock_wait_timeout = 1, innodb_lock_wait_timeout = 1");
        auto rows = std::make_unique<Connection>(login_);
        locker->execute("LOCK TABLES " + table_.quoted_name() + " READ");
        start_ = server_.log_end();
        return open_snapshot(std::move(rows));
      }
    } catch (const ServerError& error) {
      if (!error.traits().lacks_right && error.code() != ErrorCode::busy) throw;
    }
    locker.reset();
    start_ = server_.log_end();
    if (!position_.reads_existing) return;
    server_.await_logged_transactions();
    open_snapshot();
  }

  void open_snapshot(std::unique_ptr<Connection> rows = nullptr) {
    if (!rows) rows = std::make_unique<Connection>(login_);
    // MySQL sorts rows with their JSON, and fails on one that does not fit the buffer, which it fills as needed.
    if (!is_mariadb(rows->handle())) rows->execute("SET sort_buffer_size = 67108864, max_execution_time = 0");
    rows->execute("SET TRANSACTION ISOLATION LEVEL REPEATABLE READ");
    rows->execute("START TRANSACTION WITH CONSISTENT SNAPSHOT, READ ONLY");
    const int socket = rows->handle()->net.fd;
    read_existing(std::move(rows), socket);
  }

  void open_stream() override {
    map_.clear();
    const FollowedTable followed{login_.database, table_.facts().name,
                                 server_.variable("lower_case_table_names") != "0"};
    parser_.emplace(static_cast<Handler&>(*this), followed, start_, server_.log_end());
    stream_.emplace(login_, start_);
  }

  bool advance(Duration wait) override {
    try {
      return parser_->advance(wait);
    } catch (const LogGone& gone) {
      parser_.reset();
      stream_.reset();
      begin_again(gone.what());
      position_.may_be_altered = true;
      start_ = server_.log_start();
      if (position_.reads_existing) open_snapshot();
      return true;
    }
  }

  std::optional<std::string_view> next_event(Duration wait) override {
    try {
      return stream_->next(wait);
    } catch (const ServerError& error) {
      const std::string_view text = error.what();
      const auto says = [&](std::string_view words) { return text.find(words) != std::string_view::npos; };
      if (error.number() != kFatalLogError) throw;
      if (says("not in the master's binlog")) refuse_other_server(error.what());
      if (std::none_of(kWordsOfGoneLog.begin(), kWordsOfGoneLog.end(), says)) throw;
      throw LogGone("the server no longer has its binary log from " + start_.file + " on, as after a purge or a reset");
    }
  }

  void take_table_map(std::string_view body) override {
    if (body == map_ && !position_.may_be_altered) return;
    table_.describe();
    TableMap map = read_table_map(ByteReader(body));
    position_.columns =
        columns_of(map, position_, table_.facts(), backends::split_at(options_.given.text("columns"), ","));
    position_.may_be_altered = false;
    table_.bind(position_.columns);
    images_ = std::move(map.images);
    formats_.clear();
    recoders_.clear();
    const JsonBlanks blanks = options_.model.layout == "debezium" ? JsonBlanks::none : JsonBlanks::as_select;
    for (const logs::Column& column : position_.columns) {
      formats_.emplace_back(images_[formats_.size()], column.type, blanks);
      recoders_.emplace_back(connection_->statements(), column);
    }
    map_ = body;
  }

  void take_rows(EventType type, std::string_view body, const std::string& transaction, Timestamp time) override {
    begin_rows(transaction, time);
    RowImages rows(type, body, images_);
    std::string flaw;
    for (std::size_t at = 0; at < images_.size(); ++at)
      if (table_.needs(at) && !rows.has(at))
        flaw =
            "the log lacks the column " + position_.columns[at].name + ", as its writer's binlog_row_image is not FULL";
    while (rows.next(values_)) {
      for (std::size_t at = 0; at < values_.size(); ++at)
        if (values_[at] && table_.needs(at)) values_[at] = recoders_[at].utf8(formats_[at].text(*values_[at]));
      add_row(values_, flaw);
    }
  }

  void take_statement(StatementEffect effect, const std::string& transaction, Timestamp time) override {
    if (effect == StatementEffect::inserts)
      return report_loss("the log lacks the rows of " + transaction + ", as when a session's binlog_format is not ROW");
    position_.may_be_altered = true;
    if (effect == StatementEffect::empties) note_truncation(time);
  }

  [[nodiscard]] bool is_in_transaction() const override { return parser_->is_in_transaction(); }

  bool note_place() override {
    position_.at = (parser_ ? parser_->place() : start_).text();
    return parser_ && parser_->has_caught_up();
  }

  void check() override { static_cast<Connection&>(*connection_).execute("DO 0"); }

  const MysqlOptions login_;
  const PositionKeeper keeper_;
  BinlogServer server_;
  BinlogPlace start_;
  std::optional<BinlogStream> stream_;
  std::optional<BinlogParser> parser_;
  std::string map_;  ///< The table map that the members below are made for.
  std::vector<ColumnImage> images_;
  std::vector<ValueFormat> formats_;
  std::vector<Recoder> recoders_;
  std::vector<logs::Value> values_;
};

class MysqlLog final : public logs::ServerLog<MysqlReader, MysqlOptions> {
 public:
  static constexpr const char* kKind = "mysql";
  static constexpr const char* kSummary = "inserts into an outbox table, from the binary log";
  static constexpr std::array<OptionSpec, 2> kOwnOptions{{
      {"position_file", OptionType::text, "",
       "with the store memory:, a file for the position, instead of the table waybill_log_position"},
      {"columns", OptionType::text, "", "the names of all columns of old rows, where the source asks for them"},
  }};

  MysqlLog(const logs::LogOptions& options, const OpenContext& context)
      : ServerLog(options, remote::in_mode(mysql_options(options.store_url, context), OpenMode::read_only)) {}

  [[nodiscard]] std::vector<std::string> remove() const override {
    Connection connection(login_);
    BinlogServer server(connection, options_);
    if (!server.take_lock()) refuse_removal();
    std::string place = server.forget_position();
    return place.empty() ? std::vector<std::string>{} : std::vector{std::move(place)};
  }

 private:
  void examine(std::vector<Finding>& findings) const override {
    Connection connection(login_);
    BinlogServer server(connection, options_);
    findings = server.requirements();
    const logs::LogTable table(connection.statements(), options_.model, kBinlogTable);
    const auto is_met = [](const Finding& one) { return one.level == Finding::Level::ok; };
    if (!std::all_of(findings.begin(), findings.end(), is_met)) return;
    for (Finding& one : server.advice()) findings.push_back(std::move(one));
  }
};

}  // namespace
}  // namespace mysql

FactoryRegistry<IChangeLog>::Entry logs::mysql_log(const std::string& scheme) {
  return log_entry<mysql::MysqlLog>(scheme, mysql_option_specs());
}

}  // namespace waybill
