// Implements MysqlReader, which streams the binary log of MySQL or MariaDB and decodes the rows that were inserted into
// the followed tables. mysql_start.cpp finds the place at which it starts.
//
// BinlogParser calls the on_…() methods for each committed change. A table map event precedes a statement's rows, and
// gives their table an id and storage types. A RowDecoder is built from it, and kept until the map changes. The
// position has each table's "shape": its columns at this place in the log, which the log does not name by default.
//
// The tables of a pattern are named DATABASE.TABLE, and a single table has the empty name. A table that has newly
// appeared in a pattern is "unverified" until its first rows are checked, and "suspended" if its rows are not to be
// sent, as when it looks like a backup (see features/log/log_members.cpp).

#include "features/log/mysql/mysql_reader.hpp"

#include "common/text_lists.hpp"
#include "features/log/mysql/binlog_columns.hpp"
#include "core/internal/hash.hpp"

namespace waybill::mysql {
namespace {

constexpr std::string_view kConvertToUtf8Sql = "SELECT CONVERT(CONVERT(UNHEX(?) USING {charset}) USING utf8mb4)";
constexpr std::string_view kLowerCaseSql = "SELECT LOWER(CONVERT(? USING utf8mb4))";

/// Column::collation is a whole clause, such as ` COLLATE latin1_swedish_ci`, for which this returns `latin1`.
std::string charset_of(const logs::Column& column) {
  const std::string name = column.collation.substr(column.collation.rfind(' ') + 1);
  return name.substr(0, name.find('_'));
}

std::string typed_parameter_sql(const logs::Column& column) {
  if (!column.collation.empty()) return "CONVERT(? USING " + charset_of(column) + ")" + column.collation;
  if (backends::holds_integers(column) || column.type.starts_with("bit")) return "CAST(? AS DECIMAL(65))";
  if (column.type.starts_with("decimal")) return "CAST(? AS " + column.type.substr(0, column.type.find(' ')) + ")";
  return holds_bytes(column) ? "CAST(? AS BINARY)" : "CAST(? AS CHAR)";
}

// The update uses REPLACE, because accounts that were set up for version 0.2 lack the privilege UPDATE on the table.
// It tests read_only, the one setting that would not make it fail for an administrator.
constexpr logs::PositionRecord::SqlTexts kRecordSql{
    .create =
        "CREATE TABLE IF NOT EXISTS waybill_log_position (slot VARCHAR(64) CHARACTER SET ascii NOT NULL "
        "PRIMARY KEY, position MEDIUMTEXT CHARACTER SET utf8mb4 NOT NULL)",
    .insert = "INSERT IGNORE INTO waybill_log_position (position, slot) VALUES (?, ?)",
    .update =
        "REPLACE INTO waybill_log_position (position, slot) SELECT ?, slot FROM waybill_log_position "
        "WHERE slot = ? AND position = ? AND CONCAT(@@read_only) IN ('0', 'OFF')",
    .creation_obstacle = {},
    // The server locks the table's name, and the driver repeats a creation that loses a deadlock over it.
    .change_schema = [](remote::Connection& /*unused*/, const std::function<void()>& change) { change(); }};

}  // namespace

const logs::LogReader::ServerTraits& log_server() {
  static constexpr logs::LogReader::ServerTraits kServer{
      {.utc_type_prefix = "timestamp",
       .typed_parameter_sql = typed_parameter_sql,
       .holds_bytes = holds_bytes,
       .current_schema_query = "SELECT DATABASE()",
       .tables_like_query = "SELECT CONCAT(table_schema, '.', table_name) FROM information_schema.tables "
                            "WHERE table_type IN ('BASE TABLE', 'SYSTEM VERSIONED') AND table_name LIKE ? AND "
                            "table_schema NOT IN ('mysql', 'performance_schema', 'sys')",
       .schemas_are_databases = true,
       .sorts_nulls_first = true,
       .await_commit_clause = " LOCK IN SHARE MODE",
       .settled_rows_clause = " /*!80001 FOR SHARE *//*M! LOCK IN SHARE MODE */ SKIP LOCKED",
       .skip_locked_clause = " FOR UPDATE SKIP LOCKED"},
      kRecordSql};
  return kServer;
}

Utf8Converter::Utf8Converter(Statements& statements, const logs::Column& column)
    : statements_(&statements), charset_(charset_of(column)) {
  const bool has_labels = column.type.starts_with("enum") || column.type.starts_with("set");
  if (charset_.starts_with("utf8") || charset_ == "ascii" || has_labels) charset_.clear();
  is_ascii_compatible_ = !charset_.starts_with("utf") && charset_ != "ucs2" && charset_ != "swe7";
}

std::string_view Utf8Converter::utf8(std::string_view text) {
  const auto is_ascii = [](unsigned char c) { return c < 0x80; };
  if (charset_.empty() || (is_ascii_compatible_ && std::all_of(text.begin(), text.end(), is_ascii))) return text;
  const std::string digits = backends::hex_digits_of(text);
  const auto form = static_cast<std::size_t>(detail::fnv1a(charset_));
  Statement& convert = statements_->get(kConvertToUtf8Sql, nullptr, {{"charset", charset_}}, form);
  return text_ = first_text(convert.add(digits)).value_or(std::string(text));
}

// Tells the parser which tables to follow, with their names spelled as in the log.
FollowedTable MysqlReader::followed_table() {
  const bool ignores_case = server_.variable("lower_case_table_names") != "0";
  // With this setting the log has all names in lower case, also their letters beyond ASCII.
  const auto as_logged = [&](const std::string& name) {
    if (server_.variable("lower_case_table_names") != "1") return name;
    return first_text(connection_->statements().get(kLowerCaseSql).add(name)).value_or(name);
  };
  std::string_view pattern = tables_.pattern();
  FollowedTable table{.ignores_case = ignores_case, .is_pattern = !pattern.empty()};
  table.database = table.is_pattern ? std::string(detail::cut_word(pattern, '.')) : as_logged(login_.database);
  table.table = table.is_pattern ? std::string(pattern) : as_logged(tables_.name_or_pattern());
  if (!table.is_pattern) table.former_table = as_logged(position_.table_or_pattern);
  // The source may have been given other tables since the position.
  std::erase_if(position_.former_table_names, [&](const auto& one) {
    std::string_view vacant = one.second;
    const std::string_view database = detail::cut_word(vacant, '.');
    return !table.matches(database, vacant);
  });
  table.former_names_by_current = position_.former_table_names;
  table.stray_shards = position_.stray_shards;
  table.excluded_patterns = tables_.patterns_in_option("other_tables");
  table.wants_deletes = tables_.any_table().has_delays();
  return table;
}

void MysqlReader::open_stream() {
  decoders_by_table_id_.clear();
  decoders_.clear();
  parser_.emplace(static_cast<Handler&>(*this), followed_table(), start_.position, server_.log_end());
  stream_.emplace(login_, start_.position_to_request());
}

BinlogStartPosition MysqlReader::reached_position() const {
  return parser_ ? BinlogStartPosition{parser_->resume_position(), start_.by_file} : start_;
}

// Two errors of the stream are handled here. If the server refuses to send transactions without GTIDs, the stream
// continues behind them. If the log at the position has been purged, the reader goes on at the oldest file, and the
// missed rows are read from the table.
bool MysqlReader::process_next_message(Duration wait) try {
  return parser_->advance(wait);
} catch (const ServerError& error) {
  const DumpEndReason end = dump_end_reason_of(error);
  if (end != DumpEndReason::purged && end != DumpEndReason::anonymous_transaction) throw;
  (void)update_position();
  const BinlogPosition place = reached_position().position;
  parser_.reset();
  stream_.reset();
  invalidate_column_order();
  if (end == DumpEndReason::anonymous_transaction) {
    start_ = {history_.skip_anonymous_transactions(place, followed_table())};
    open_stream();
    return true;
  }
  start_ = {history_.log_start()};
  recover_from_gap("the server no longer has its binary log from " + place.file + " on, as after a purge or a reset",
                   start_.position.file + ':' + std::to_string(start_.position.offset));
  if (position_.reads_existing_rows) open_snapshot();
  return true;
}

std::string MysqlReader::name_of(const TableMapName& logged) const {
  return tables_.pattern().empty() ? "" : std::string(logged.database) + '.' + std::string(logged.table);
}

void MysqlReader::on_table_map(const TableMapName& logged, std::string_view body) {
  const std::string name = name_of(logged);
  RowDecoder& decoder = decoders_[name];
  decoder.name = name;
  // A table gets a new id whenever the server opens it again, so its old ids are dropped from time to time.
  if (decoders_by_table_id_.size() > 2 * decoders_.size() + 100)
    std::erase_if(decoders_by_table_id_, [&](const auto& one) { return one.second == &decoder; });
  decoders_by_table_id_[logged.id] = &decoder;
  if (position_.suspended_tables.contains(name)) return decoder.table_map_bytes.clear();
  if (!name.empty() && position_.followed_tables.try_emplace(name).second) mark_unverified(name);
  if (body == decoder.table_map_bytes && !position_.table_shapes[name].may_have_changed_columns) return;
  try {
    update_decoder(logged, body, decoder);
  } catch (const StorageError& error) {
    const auto unverified = position_.unverified_tables.find(name);
    const bool must_be_followed = unverified == position_.unverified_tables.end() ||
                                  unverified->second == logs::kNeedsNoVerification ||
                                  tables_.is_listed_in("own_tables", name);
    if (error.code() != ErrorCode::schema || must_be_followed) throw;
    suspend_table(name, logs::SuspensionReason::mapping_mismatch);
  }
}

// Works out the columns of the rows that follow this table map, saves them as the table's shape, and rebuilds
// `decoder`.
void MysqlReader::update_decoder(const TableMapName& logged, std::string_view body, RowDecoder& decoder) {
  const std::string name = decoder.name;
  logs::LogTable& table = tables_.reload_table(name);
  logs::TableShape& shape = position_.table_shapes[name];
  // A new table that has been dropped again is assumed to have the other tables' columns, if their types match the log.
  if (shape.columns.empty() && !shape.may_have_reordered_columns && position_.unverified_tables.contains(name) &&
      !tables_.has_table(name))
    shape = {table.facts().columns};
  TableMap map = read_table_map(ByteReader(body));
  FollowedTable alone = parser_->table();
  if (!name.empty()) alone = {std::string(logged.database), std::string(logged.table), alone.ignores_case};
  const auto moves_later = [&] { return history_.has_later_column_reorder(reached_position(), alone); };
  shape = {columns_for_table_map(map, shape, table.facts(),
                                 backends::split_at(options_.url_options.text("columns"), ","), moves_later)};
  decoder = decoder_for(table, body, std::move(map), shape.columns);
}

/// Also binds the table to these columns.
MysqlReader::RowDecoder MysqlReader::decoder_for(logs::LogTable& table, std::string_view body, TableMap map,
                                                 std::vector<logs::Column> columns) {
  RowDecoder decoder{table.name(), std::string(body), std::move(map.column_layouts)};
  const JsonSpacing blanks = options_.model.layout == "debezium" ? JsonSpacing::none : JsonSpacing::like_select_output;
  for (const logs::Column& column : columns) {
    decoder.formatters.emplace_back(decoder.column_layouts[decoder.formatters.size()], column.type, blanks);
    decoder.utf8_converters.emplace_back(connection_->statements(), column);
  }
  table.bind_columns(std::move(columns));
  return decoder;
}

bool MysqlReader::RowDecoder::has_needed_columns(const logs::LogTable& table, const RowImages& rows) const {
  for (std::size_t at = 0; at < column_layouts.size(); ++at)
    if (table.needs_column(at) && !rows.has_column(at)) return false;
  return true;
}

void MysqlReader::RowDecoder::decode(const logs::LogTable& table, std::vector<logs::Value>& values) {
  for (std::size_t at = 0; at < values.size(); ++at)
    if (logs::Value& value = values[at]; value && table.needs_column(at))
      value = utf8_converters[at].utf8(formatters[at].text(*value));
}

void MysqlReader::on_inserted_rows(EventType type, std::string_view body, const std::string& transaction,
                                   Timestamp time) {
  set_current_transaction(transaction, time);
  RowDecoder& decoder = *decoders_by_table_id_.at(ByteReader(body).little_endian(6));
  if (position_.suspended_tables.contains(decoder.name)) return;
  logs::LogTable& table = tables_.at(decoder.name);
  RowImages rows(type, body, decoder.column_layouts);
  std::string flaw;
  for (std::size_t at = 0; at < decoder.column_layouts.size(); ++at)
    if (table.needs_column(at) && !rows.has_column(at))
      flaw = "the log lacks the column " + position_.table_shapes[decoder.name].columns[at].name +
             ", as its writer's binlog_row_image is not FULL";
  while (rows.next(values_)) {
    decoder.decode(table, values_);
    add_row(table, values_, flaw);
  }
}

// Throws if the single table no longer exists under its name. The position must not pass a rename that is never undone,
// because the table's definition is looked up by that name.
void MysqlReader::require_table() {
  // MySQL logs a statement before its catalogue shows the effect. Opening the table waits for the statement's lock.
  const std::string open = "DO (SELECT 1 FROM " + tables_.at("").quoted_name() + " LIMIT 0)";
  backends::tolerating({ErrorCode::schema, ErrorCode::denied},
                       [&] { connection_->statements().driver().execute(open, "read a table"); });
  (void)tables_.reload_table("");
}

// A partition is usually exchanged for an empty table, to take old rows out, and nothing is missed then.
bool MysqlReader::may_have_rows(const std::string& table, const std::string& partition) try {
  const std::string sql = "SELECT 1 FROM " + tables_.at(table).quoted_name() + " PARTITION (" +
                          backends::enclosed(partition, '`') + ") LIMIT 1";
  return first_integer(*connection_->statements().driver().prepare(sql)).has_value();
} catch (const ServerError& error) {
  constexpr unsigned kUnknownPartition = 1735;
  constexpr unsigned kNotPartitioned = 1747;
  if (error.number() == kUnknownPartition) return false;
  if (error.number() == kNotPartitioned || error.code() == ErrorCode::denied) return true;
  if (error.code() == ErrorCode::schema) return false;
  throw;
}

// Handles a statement that names a followed table. An INSERT that is logged as text has no row images, so its rows are
// reported as lost. DDL marks the table's shape as doubtful, so that the next table map is examined again.
void MysqlReader::on_table_statement(const EffectOnTables& effect, const std::string& transaction, Timestamp time) {
  const auto is_suspended = [&](const std::string& name) { return position_.suspended_tables.contains(name); };
  if (effect.kind == StatementEffect::inserts && !effect.tables.empty() &&
      std::ranges::all_of(effect.tables, is_suspended))
    return;
  if (effect.kind == StatementEffect::inserts)
    return report_loss("the log lacks the rows of " + transaction + ", as when a session's binlog_format is not ROW");
  const bool is_single = tables_.pattern().empty();
  if (is_single && effect.may_reorder_columns()) require_table();
  if (!effect.filled_partition.empty() && !is_suspended(effect.tables.front()) &&
      may_have_rows(is_single ? "" : effect.tables.front(), effect.filled_partition))
    report_loss("the log lacks any rows that came with another table into the partition " + effect.filled_partition +
                " of " + effect.tables.front() +
                "; `waybill consume URL --store STORE --seek table` reads all unfinished rows from the table");
  for (const std::string& name : is_single ? std::vector<std::string>{""} : effect.tables) {
    logs::TableShape& shape = position_.table_shapes[name];
    shape.may_have_changed_columns = true;
    shape.may_have_reordered_columns = shape.may_have_reordered_columns || effect.may_reorder_columns();
    if (!is_single && effect.kind == StatementEffect::replaces)
      position_.table_shapes.erase(name), decoders_[name].table_map_bytes.clear();
    if (effect.kind == StatementEffect::truncates) handle_truncation(name, time);
  }
  if (effect.kind == StatementEffect::replaces) start_new_key_generation(time);
  if (effect.kind != StatementEffect::alters) position_.last_reset_transaction = transaction;
}

void MysqlReader::on_table_name_change(const FollowedTable::NameChange& change) {
  const std::string& before = change.old_name;
  const std::string& after = change.new_name;
  if (change.got_rows_outside_pattern && !position_.suspended_tables.contains(before)) report_stray_rows(after);
  if (tables_.pattern().empty()) return;
  if (after.empty()) return forget_table(before);
  if (!before.empty()) return follow_rename(before, after);
  if (position_.followed_tables.contains(after) || !tables_.has_table(after)) return;
  // An unrelated table was renamed into the pattern. The reader has skipped its earlier rows in the log, so it gets a
  // "floor": a mark above its present rows, which keeps a later gap in the log from sending them.
  backends::tolerating({ErrorCode::schema}, [&] { record_skip_floor(after); });
  if (position_.skip_floors[after] != 0)
    warn("table " + after + " has been renamed into tables=" + tables_.pattern() +
         ", and the rows that it had before are not sent; `waybill consume URL --store STORE --seek table` sends the "
         "unfinished rows of all tables, and other_tables=" +
         after + " in the source's URL leaves it out");
}

// Handles a write to another table that is logged as text, and so hides what its triggers did. Tools for checksums and
// heartbeats log such statements all the time, so a loss is reported only if this one can reach a followed table.
void MysqlReader::on_opaque_write(const std::set<WriteOrCall>& actions, const std::string& transaction) {
  if (stored_programs_.may_cause_insert_into(actions, parser_->table()))
    return report_loss(
        "the log lacks the rows that " + transaction +
        " may have inserted through a trigger, a stored function or a view, as its session's binlog_format is not ROW");
  if (std::exchange(has_warned_of_statement_format_, true)) return;
  warn(transaction +
       " is logged as a statement; if such a session inserts events through a trigger, a stored function "
       "or a view, they are missed unless its binlog_format is ROW");
}

// Makes a stopping reader read on to the current end of the log, and returns false if that is of no use. Writing the
// position record (the row in waybill_log_position) adds to the log. If the log expired with only that write unread,
// the next start would report a gap. Reading past it helps only if a store keeps the position, since the record can't
// point past its own write.
bool MysqlReader::target_end_of_log() {
  if (position_keeper_ == PositionKeeper::log || !can_write_position_record_) return false;
  parser_->set_target_end(server_.log_end());
  return true;
}

Timestamp MysqlReader::query_end_of_log() {
  trim_deletion_times();
  unread_files_ = server_.files_from(parser_ ? parser_->received_file_and_offset().first : start_.position.file);
  return server_.now();
}

LogLag MysqlReader::lag() const {
  if (!parser_) return {.is_behind = true};
  const auto [file, offset] = parser_->received_file_and_offset();
  std::uint64_t bytes = 0;
  for (const BinlogServer::File& one : unread_files_) {
    if (one.name == file) bytes += one.size - std::min<std::uint64_t>(one.size, offset);
    if (std::pair(one.name.size(), std::string_view(one.name)) > std::pair(file.size(), file)) bytes += one.size;
  }
  return {.is_behind = bytes > 0, .bytes = bytes};
}

bool MysqlReader::update_position() {
  position_.log_coordinate = reached_position().position.text();
  if (!parser_) return false;
  position_.former_table_names = parser_->table().former_names_by_current;
  position_.stray_shards = parser_->table().stray_shards;
  return parser_->has_caught_up();
}

}  // namespace waybill::mysql
