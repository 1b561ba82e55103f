// Implements MysqlReader, which streams the binary log of MySQL or MariaDB and decodes the rows that were inserted into
// the followed tables. A later part finds the place at which it starts.
//
// BinlogParser calls the on_…() methods for each committed change. A table map event precedes a statement's rows, and
// gives their table an id and storage types. A RowDecoder is built from it, and kept until the map changes. The
// position has each table's "shape": its columns at this place in the log, which the log does not name by default.
//
// The tables of a pattern are named DATABASE.TABLE, and a single table has the empty name. A table that has newly
// appeared in a pattern is "unverified" until its first rows are checked, and "suspended" if its rows are not to be
// sent, as when it looks like a backup (see log_reader.cpp).

#include "features/log/mysql/mysql_reader.hpp"

#include "common/text_lists.hpp"
#include "core/internal/hash.hpp"
#include "features/log/mysql/binlog_columns.hpp"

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

/// A named lock holds on one node only. In a cluster with several primaries, the reader therefore rewrites its record
/// regularly, and other readers stay away until the record is older than kRecordExpiry.
constexpr Duration kRecordRenewalInterval = std::chrono::seconds{5};
constexpr Duration kRecordExpiry = std::chrono::seconds{30};
constexpr const char* kFormerPrimaryReason =
    "it has nothing from the server that was followed last, so it may be a former primary";

constexpr std::size_t kMaxRememberedDeletions = 250'000;

std::uint64_t hash_of_row(const std::string& table, const std::string& key) { return detail::fnv1a(table + ' ' + key); }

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

// ---------------------------------------------------------------------------------------------------------------------
// This part runs before streaming: it takes the reader's lock, checks that the saved position
// belongs to this server's log, and decides where to continue.
//
// The "record" is the reader's row in the table waybill_log_position, which holds a copy of its position. A "gap" is
// a part of the log that can no longer be read, whose rows are then read from the table. See
// docs/concepts/log-position.md.
//
// With PositionKeeper::caller a durable store keeps the position too, and with PositionKeeper::log only the record
// does. A table's "shape" is its list of columns at the position. The "members" are the followed tables of a pattern.

MysqlReader::MysqlReader(MysqlOptions login, const logs::LogOptions& options, PositionKeeper keeper,
                         const std::shared_ptr<remote::Connection>& locked)
    : LogReader(locked ? locked : std::make_shared<Connection>(login), options, keeper, log_server()),
      login_(std::move(login)),
      server_(static_cast<Connection&>(*connection_), options_),
      was_read_only_at_start_(server_.is_read_only()) {
  logs::require_no_error(server_.check_requirements());
  if (server_.try_take_slot_lock()) return;
  // A relay takes two locks: one named after the slot, and one after the slot and the database. A holder of the first
  // alone is either a source of another database, or a relay of an earlier release, which its record then shows.
  const std::optional<std::int64_t> foreign_holder = server_.foreign_lock_holder();
  if (!foreign_holder || !position_record_.read().value_or(logs::LogPosition{}).reader_run_id.empty())
    throw_log_in_use();
  throw StorageError(ErrorCode::schema, "the lock of slot=" + options_.slot + " is held by connection " +
                                            std::to_string(*foreign_holder) +
                                            ", which is no relay of this database; give this source another slot=");
}

// Sets start_ to the place given by --seek, or else to the saved position, or else to the end of the log. It also
// registers the reader in the record, and begins to read the tables if the position asks for that.
void MysqlReader::locate_start_position() {
  require_no_reader_on_other_node();
  bool begins_at_end = false;
  if (!feed_.seek.empty() && feed_.seek != "table") {
    start_ = history_.resolve_seek_target(feed_.seek);
    position_.last_transaction.clear();
    position_.former_table_names.clear();
    position_.table_shapes.clear();
    // MariaDB logs whole seconds.
    if (server_.uuid().empty()) position_.seek_time = std::chrono::floor<std::chrono::seconds>(position_.seek_time);
  } else {
    if (!position_.log_coordinate.empty()) resume_from_position();
    begins_at_end = position_.log_coordinate.empty();
  }
  position_.server_identity = server_.uuid();
  position_.server_instance = server_.node();
  // Writing the record on a writable replica would give it a transaction that its primary lacks. A source with a
  // durable store can do without the record.
  const bool spares_replica =
      position_keeper_ == PositionKeeper::caller && position_record_.is_in_database() && server_.is_replica();
  const std::string refusal = register_reader(spares_replica ? "the server is a replica" : "");
  if (!refusal.empty() && position_keeper_ == PositionKeeper::log) throw_record_not_writable(refusal);
  check_replication_problem();
  record_member_tables();
  if (begins_at_end) return begin_at_end();
  if (needs_table_read()) open_snapshot();
}

// A position of an earlier release lists no members, but has the shapes of the tables that it followed.
void MysqlReader::record_member_tables() {
  if (tables_.pattern().empty()) return position_.followed_tables.clear();
  if (!position_.followed_tables.empty()) return;
  const bool has_shapes =
      position_.tables_listed_at == Timestamp{} && feed_.seek.empty() && !position_.table_shapes.empty();
  for (const auto& [name, shape] : position_.table_shapes)
    if (has_shapes && tables_.matches_pattern(name)) position_.followed_tables.try_emplace(name);
  if (position_.followed_tables.empty())
    for (const std::string& name : tables_.names()) position_.followed_tables.try_emplace(name);
}

void MysqlReader::require_no_reader_on_other_node() {
  if (server_.has_other_primaries() && recorded_position_ && !recorded_position_->reader_run_id.empty() &&
      recorded_position_->reader_run_id != feed_.reader &&
      SystemClock{}.now() - recorded_position_->written_at < kRecordExpiry)
    throw_log_in_use();
}

/// Checks the saved position against this server's log, and sets start_. Clears `position_.log_coordinate` instead if
/// the reader is to begin at the end of the log. A read-only server that lacks some of what was read is taken for a
/// replica that will catch up, while a writable one has lost those commits.
void MysqlReader::resume_from_position() {
  const BinlogHistory::PositionMatch fit = history_.match_position(position_);
  if (!fit.mismatch_reason.empty()) return recover_from_foreign_position(fit);
  if (!fit.is_same_server) require_record_of_position();
  if (fit.lacks_last_primarys_gtids && !was_read_only_at_start_ && !feed_.adopts)
    refuse_other_server(kFormerPrimaryReason);
  start_ = fit.start;
  is_replica_behind_position_ = fit.lacks_commits && was_read_only_at_start_;
  if (!fit.lacks_commits || is_replica_behind_position_) return;
  handle_lost_commits();
  warn("the database has lost commits that were read, as by a restore or a failover");
}

// Handles a position that does not belong to this server's log. A record that was restored with the database does
// belong to it, so nothing is missed from there. Without such a record, the gap is filled from the table.
void MysqlReader::recover_from_foreign_position(const BinlogHistory::PositionMatch& fit) {
  if (!fit.is_same_server && !is_same_database()) refuse_other_server(fit.mismatch_reason);
  // MariaDB's GTIDs do not reveal a former primary. But its record still names it, from the time when it was followed.
  if (!fit.is_same_server && !feed_.adopts && recorded_position_ && !recorded_position_->server_instance.empty() &&
      recorded_position_->server_instance == server_.node())
    refuse_other_server(kFormerPrimaryReason);
  if (recorded_position_ && !recorded_position_->log_coordinate.empty() && !is_position_from_record_)
    if (const BinlogHistory::PositionMatch earlier = history_.match_position(*recorded_position_);
        earlier.mismatch_reason.empty()) {
      position_ = *recorded_position_;
      start_ = earlier.start;
      handle_lost_commits();
      return warn(
          "the database has lost commits that were read, as by a restore or a failover; the source goes on "
          "from the position that the database has recorded");
    }
  handle_lost_commits();
  recover_from_gap("the position does not fit the server: " + fit.mismatch_reason);
  const std::optional<BinlogPosition> unread =
      fit.is_same_server ? history_.first_file_after(fit.start.position) : std::nullopt;
  if (!unread) return position_.log_coordinate.clear();
  start_ = {*unread};
  invalidate_column_order();
}

// Call it when a part of the log is skipped, since that part may have had any ALTER TABLE.
void MysqlReader::invalidate_column_order() {
  for (auto& [name, shape] : position_.table_shapes)
    shape.may_have_changed_columns = shape.may_have_reordered_columns = true;
}

// Starts at the end of the log, with a snapshot for the existing rows if those are wanted.
//
// While the tables are locked, each row is either in the snapshot or after the end of the log. Without the lock, the
// rows that are in both must be found by reading ahead. The application's writers queue behind a lock request that
// waits, so the request is given up after a second. It is not made at all while a prepared XA transaction would block
// it.
//
// If this process freezes, the server ends the session that holds the lock. UNLOCK TABLES then fails, and so does this
// start.
void MysqlReader::begin_at_end() {
  std::string locks;
  position_.table_shapes.clear();
  for (const std::string& name : tables_.names()) {
    position_.table_shapes[name] = {tables_.at(name).facts().columns};
    locks += (locks.empty() ? "LOCK TABLES " : ", ") + tables_.at(name).quoted_name() + " READ";
  }
  std::optional<Connection> locker;
  try {
    if (position_.reads_existing_rows && !server_.has_prepared_transactions()) {
      auto rows = std::make_unique<Connection>(login_);
      locker.emplace(login_).execute(
          "SET autocommit = 0, lock_wait_timeout = 1, innodb_lock_wait_timeout = 1, wait_timeout = 10");
      locker->execute(locks);
      const BinlogPosition end = server_.log_end();
      open_snapshot(std::move(rows));
      locker->execute("UNLOCK TABLES");
      locker.reset();
      start_ = {history_.with_file_start_time(end)};
      return;
    }
  } catch (const ServerError& error) {
    if (!error.traits().lacks_right && error.code() != ErrorCode::busy) throw;
  }
  locker.reset();
  start_ = {history_.with_file_start_time(server_.log_end())};
  if (tables_.pattern().empty()) require_table();
  if (!position_.reads_existing_rows) return;
  server_.await_logged_transactions();
  open_snapshot();
}

/// `rows` is given only while the tables are locked, when the snapshot has no row that the stream will bring.
void MysqlReader::open_snapshot(std::unique_ptr<Connection> rows) {
  // A new table whose rows are read here has been verified by them, so its next logged row must not count as its first.
  for (const std::string& name : tables_.names())
    if (position_.unverified_tables.contains(name) &&
        (position_.reads_existing_rows || position_.unread_tables.contains(name)) &&
        logs::first_row(tables_.at(name))) {
      position_.followed_tables.try_emplace(name);
      position_.unverified_tables.erase(name);
    }
  const bool is_locked = rows != nullptr;
  if (!is_locked) rows = std::make_unique<Connection>(login_);
  // MySQL sorts rows together with their JSON, and fails on a row that exceeds the sort buffer. It allocates the buffer
  // only as needed, so a large one costs nothing.
  if (!is_mariadb(rows->handle())) rows->execute("SET sort_buffer_size = 67108864");
  rows->begin_snapshot();
  const int socket = rows->handle()->net.fd;
  begin_table_read({std::move(rows), socket});
  // After --seek, this reader only saves its position.
  if (!is_locked && feed_.seek.empty()) leave_logged_rows_to_log();
}

void MysqlReader::check_replication_problem() {
  const std::optional<Finding> seen = server_.replication_problem(position_.last_transaction);
  trouble_ = seen ? seen->detail + "; " + seen->advice : "";
}

void MysqlReader::check_server() {
  // The URL may lead to another server by now.
  if (server_.is_read_only() != was_read_only_at_start_)
    throw StorageError(ErrorCode::unavailable, std::string("the server has ") +
                                                   (was_read_only_at_start_ ? "been promoted" : "become read-only"));
  check_replication_problem();
  if (is_replica_behind_position_)
    is_replica_behind_position_ = !server_.unexecuted_gtids(start_.position.gtids).empty();
  renew_position_record();
}

void MysqlReader::renew() {
  LogReader::renew();
  renew_position_record();
}

void MysqlReader::renew_position_record() {
  if (!server_.has_other_primaries() || !recorded_position_ ||
      steady_time() - record_renewed_at_ < kRecordRenewalInterval)
    return;
  write_position_record(*recorded_position_);
  record_renewed_at_ = steady_time();
}

// ---------------------------------------------------------------------------------------------------------------------
// This part finds DELETEs in the binary log. An application cancels a delayed event (one that is
// due in the future) by deleting its row. But a missing row alone is no proof of that, so the event is cancelled only
// if the log has the row's DELETE.
//
// The stream reaches each DELETE in the order of the log, and the batch then names the row, so that its event is looked
// up at once. But an event can become due before the stream has come that far, as after a stop or while the store is
// full. So when a row is first found missing, a second connection reads ahead through the rest of the log, and looks
// only at deletions.
//
// Both enter what they find into deletion_times_, which has the time of each row's last such DELETE, by hash_of_row().
//
// Before a table is read, the same kind of connection reads ahead for the inserts, which that read must leave out.

void MysqlReader::on_deleted_rows(EventType type, std::string_view body, Timestamp time) {
  RowDecoder& decoder = *decoders_by_table_id_.at(ByteReader(body).little_endian(6));
  if (!position_.suspended_tables.contains(decoder.name))
    record_cancelling_deletes(tables_.at(decoder.name), decoder, {type, body, decoder.column_layouts}, time, false);
}

// Records the deletions that cancel an event. The log has each row as it was when it was deleted. A row that is deleted
// after its due time is only being cleaned up, unless its status had already cancelled it. A session whose
// binlog_row_image is not FULL logs only the key, so all its deletions count.
//
// `is_ahead` is set for the connection that reads ahead, which adds nothing to the batch. Once deletion_times_ is full,
// it records only the rows that are being looked for.
void MysqlReader::record_cancelling_deletes(logs::LogTable& table, RowDecoder& decoder, RowImages rows, Timestamp time,
                                            bool is_ahead) {
  const bool is_whole = decoder.has_needed_columns(table, rows);
  for (std::vector<logs::Value> values; rows.next(values);) {
    if (is_whole && !table.may_be_delayed(values)) continue;
    decoder.decode(table, values);
    logs::MappedRow row = table.map_row(values, time, position_.key_generation);
    const bool is_early = !is_whole || row.due_at > time;
    if (!is_early && table.is_event(values)) continue;
    const std::uint64_t hash = hash_of_row(table.name(), table.encoded_key(values));
    if (!is_ahead || deletion_times_.size() <= kMaxRememberedDeletions || missing_row_hashes_.contains(hash))
      deletion_times_[hash] = std::max(deletion_times_[hash], time);
    row.is_numbered_by_key = row.is_numbered_by_key || !is_whole;
    if (is_early && !is_ahead) add_deleted_row(table, values, row);
  }
}

// This runs between two batches, so each forgotten deletion has either been used already or can be read again.
void MysqlReader::trim_deletion_times() {
  if (deletion_times_.size() <= kMaxRememberedDeletions) return;
  deletion_times_.clear();
  deletes_scanned_up_to_.reset();
}

// Returns for each missing row whether the log has its DELETE. A key may have been used before, so only a deletion
// since the row was written counts. The log is read ahead only if `has_new` says that some row is asked about for the
// first time.
std::vector<bool> MysqlReader::were_deleted(std::span<const logs::RowLookupResult> missing, bool has_new) {
  const auto is_deleted = [&](const logs::RowLookupResult& row) {
    const auto found = deletion_times_.find(hash_of_row(row.table, row.key));
    return found != deletion_times_.end() &&
           found->second >= std::chrono::floor<std::chrono::seconds>(row.recorded_info.written_at);
  };
  if (has_new && !std::ranges::all_of(missing, is_deleted)) {
    missing_row_hashes_.clear();
    for (const logs::RowLookupResult& row : missing) missing_row_hashes_.insert(hash_of_row(row.table, row.key));
    BinlogStartPosition from = reached_position();
    const auto order = [](const BinlogPosition& one) { return std::tuple(one.file.size(), one.file, one.offset); };
    if (deletes_scanned_up_to_ && from.by_file && order(*deletes_scanned_up_to_) > order(from.position))
      from.position = *deletes_scanned_up_to_;
    const auto record = [this](logs::LogTable& table, RowDecoder& decoder, RowImages rows, Timestamp time) {
      return record_cancelling_deletes(table, decoder, std::move(rows), time, true), true;
    };
    deletes_scanned_up_to_ = read_ahead(from, Change::deletion, record);
    if (deletion_times_.size() > kMaxRememberedDeletions) deletes_scanned_up_to_.reset();
  }
  std::vector<bool> answers;
  for (const logs::RowLookupResult& row : missing) answers.push_back(is_deleted(row));
  return answers;
}

// Call it once the snapshot is taken. The server logs a transaction before its rows are visible, so the log up to its
// present end has every row of the snapshot that the stream will bring.
void MysqlReader::leave_logged_rows_to_log() {
  const auto leave = [this](logs::LogTable& table, RowDecoder& decoder, RowImages rows, Timestamp time) {
    if (!decoder.has_needed_columns(table, rows)) return true;
    for (std::vector<logs::Value> values; rows.next(values);) {
      decoder.decode(table, values);
      if (!leave_row_to_log(table, values, time)) return false;
    }
    return true;
  };
  (void)read_ahead(start_, Change::insertion, leave);
}

/// Returns the place that was reached, or nullopt if the server does not send its log.
std::optional<BinlogPosition> MysqlReader::read_ahead(const BinlogStartPosition& from, Change change,
                                                      const RowsAhead& take) try {
  return scan_log(from, change, take);
} catch (const ServerError& error) {
  if (dump_end_reason_of(error) == DumpEndReason::other) throw;
  // Part of the log is gone. The main stream reports that gap when it gets there.
  if (dump_end_reason_of(error) == DumpEndReason::purged) return scan_log({history_.log_start()}, change, take);
  return std::nullopt;
}

// Scans the log from `from` to its end. The main stream's tables must stay bound to the columns at its own place in the
// log, so this works on copies.
BinlogPosition MysqlReader::scan_log(const BinlogStartPosition& from, Change change, const RowsAhead& take) {
  struct ReadAheadTable {
    logs::LogTable table;
    RowDecoder decoder;
  };
  std::map<std::uint64_t, ReadAheadTable> by_id;
  Duration checked_at = steady_time();
  const auto take_map = [&](const TableMapName& logged, std::string_view body, bool has_moved) {
    // The server ends the connection that has the lock if it is idle for long.
    if (steady_time() - checked_at > logs::kLockIdleLimit / 4) (void)server_.now(), checked_at = steady_time();
    if (const auto known = by_id.find(logged.id); known != by_id.end() && known->second.decoder.table_map_bytes == body)
      return;
    if (by_id.size() > 2 * position_.followed_tables.size() + 100) by_id.clear();
    by_id.erase(logged.id);
    const std::string name = name_of(logged);
    if (position_.suspended_tables.contains(name)) return;
    backends::tolerating({ErrorCode::schema}, [&] {
      logs::LogTable table = tables_.at(name);
      TableMap map = read_table_map(ByteReader(body));
      const auto known = position_.table_shapes.find(name);
      logs::TableShape shape = known == position_.table_shapes.end() ? logs::TableShape{} : known->second;
      if (has_moved) shape.may_have_changed_columns = shape.may_have_reordered_columns = true;
      // With the wrong columns, a row just matches no other. So the current columns are tried, and the log is not
      // scanned for later ALTERs.
      std::vector<logs::Column> columns = columns_for_table_map(map, shape, table.facts(), {}, [] { return false; });
      RowDecoder decoder = decoder_for(table, body, std::move(map), std::move(columns));
      by_id.emplace(logged.id, ReadAheadTable{std::move(table), std::move(decoder)});
    });
  };
  BinlogHistory::RowHandlers handlers{take_map, {}, {}};
  (change == Change::insertion ? handlers.on_inserted_rows : handlers.on_deleted_rows) =
      [&](EventType type, std::string_view body, Timestamp time) {
        const auto found = by_id.find(ByteReader(body).little_endian(6));
        if (found == by_id.end()) return true;
        auto& [table, decoder] = found->second;
        return take(table, decoder, {type, body, decoder.column_layouts}, time);
      };
  return history_.read_rows(from, parser_ ? parser_->table() : followed_table(), std::move(handlers));
}

}  // namespace waybill::mysql
