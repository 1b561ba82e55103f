// Implements BinlogParser, which finds the committed inserts into the followed tables among the events of a MySQL or
// MariaDB binary log. It holds a transaction's rows back until it is known that they were committed.
//
// A transaction in the log consists of a GTID event (anonymous if GTIDs are off), a table map and rows events for each
// statement, and an XID event or a COMMIT. DDL is a transaction of one query event. The table maps and rows of the
// followed tables are buffered in open_transaction_, because ROLLBACK TO or XA ROLLBACK may still undo them. At the end
// of the transaction they are passed to the handler, and only then does committed_position_ move.

#include "features/log/mysql/binlog_parser.hpp"

#include <algorithm>

#include "common/text_cursor.hpp"
#include "core/internal/hash.hpp"
#include "core/internal/text.hpp"

namespace waybill::mysql {
namespace {

constexpr std::size_t kChecksumBytes = 4;

bool is_insert(EventType type) {
  using enum EventType;
  return type == write_rows || type == write_rows_v1 || type == compressed_write_rows ||
         type == compressed_write_rows_v1;
}

bool is_delete(EventType type) {
  using enum EventType;
  return type == delete_rows || type == delete_rows_v1 || type == compressed_delete_rows ||
         type == compressed_delete_rows_v1;
}

std::uint64_t savepoint_hash(std::string_view name) { return detail::fnv1a(detail::folded(detail::trim(name, "`\""))); }

}  // namespace

BinlogParser::BinlogParser(Handler& handler, FollowedTable table, BinlogPosition start, BinlogPosition end)
    : handler_(handler), table_(std::move(table)), committed_position_(std::move(start)), target_end_(std::move(end)) {
  // If the start already has all GTIDs of the end, the server would show that only with its first heartbeat.
  has_reached_end_ = committed_position_.has_gtids && committed_position_.gtids.text() == target_end_.gtids.text();
}

void BinlogParser::set_target_end(BinlogPosition end) {
  target_end_ = std::move(end);
  has_reached_end_ = is_at_end();
}

// The lengths of the file names are compared first, because the number at the end of a name may gain a digit.
bool BinlogParser::is_at_end() const {
  return std::tuple(committed_position_.file.size(), std::string_view(committed_position_.file),
                    last_event_end_offset_) >=
         std::tuple(target_end_.file.size(), std::string_view(target_end_.file), target_end_.offset);
}

std::pair<std::string_view, std::uint32_t> BinlogParser::received_file_and_offset() const {
  if (has_reached_end_ && !is_at_end()) return {target_end_.file, target_end_.offset};
  return {committed_position_.file, last_event_end_offset_};
}

// Handles one event. It comes from the buffer while that is being passed on, or else from the compressed transaction
// that is being unpacked, or else from the server.
bool BinlogParser::advance(Duration wait) {
  if (is_emitting_held_events_) {
    emit_next_held_event();
  } else if (compressed_transaction_) {
    const std::optional<std::string_view> event = compressed_transaction_->next();
    event ? handle_event(*event) : compressed_transaction_.reset();
  } else if (const std::optional<std::string_view> event = handler_.next_event(wait)) {
    handle_event_from_server(*event);
  } else {
    return false;
  }
  return true;
}

// Strips the event's checksum, and keeps track of the file and the offset. A rotate event names the file and the offset
// at which the log goes on. Each file begins with a format event, whose fifth byte from the end is 1 if the file's
// events have checksums. An offset has 32 bits, so one that falls within a transaction has wrapped around.
void BinlogParser::handle_event_from_server(std::string_view event) {
  const EventHeader header = EventHeader::of(event);
  if (event.size() < EventHeader::kSize + (has_checksums_ ? kChecksumBytes : 0))
    logs::throw_corrupt_log_message("an event is cut");
  if (header.type == EventType::format) {
    has_checksums_ = event[event.size() - kChecksumBytes - 1] == 1;
    committed_position_.file_created_unix_seconds = header.unix_seconds;
  } else if (has_checksums_) {
    event.remove_suffix(kChecksumBytes);
  }
  ByteReader body(event.substr(EventHeader::kSize));
  if (header.type == EventType::rotate) {
    open_transaction_.reset();  // A crash may have left the file with half a transaction.
    last_event_end_offset_ = static_cast<std::uint32_t>(body.little_endian(8));
    // Asked by GTIDs, the server begins at the start of a file, and passes over what has been read.
    if (committed_position_.offset != 0) committed_position_.offset = last_event_end_offset_;
    if (committed_position_.file != body.rest()) committed_position_.file_created_unix_seconds = 0;
    committed_position_.file = body.rest();
    has_offset_overflowed_ = false;
  } else if (header.next_event_offset != 0 && header.type != EventType::format) {
    has_offset_overflowed_ =
        has_offset_overflowed_ || (open_transaction_ && header.next_event_offset < last_event_end_offset_);
    last_event_end_offset_ = header.next_event_offset;
  }
  has_reached_end_ = has_reached_end_ || is_at_end();
  header.type == EventType::transaction_payload ? void(compressed_transaction_.emplace(body.rest()))
                                                : handle_event(event);
}

void BinlogParser::handle_event(std::string_view event) {
  using enum EventType;
  const EventHeader header = EventHeader::of(event);
  const EventType type = header.type;
  ByteReader body(event.substr(EventHeader::kSize));
  if (type == gtid || type == anonymous_gtid || type == tagged_gtid || type == mariadb_gtid)
    return begin_transaction(header, body);
  if (type == incident) {
    // The server logs an incident when it has failed to log some changes, which may have been inserts.
    handler_.on_table_statement({StatementEffect::inserts}, "an incident in " + committed_position_.file, {});
    if (!open_transaction_) committed_position_.offset = last_event_end_offset_;
    if (open_transaction_) end_transaction();
  } else if (!open_transaction_ && (type == table_map || is_insert(type))) {
    logs::throw_corrupt_log_message("rows stand outside of a transaction");
  } else if (type == query || type == compressed_query || type == load_query) {
    handle_query_event(type, body);
  } else if (type == table_map) {
    handle_table_map_event(event, read_table_name(body));
  } else if (is_insert(type)) {
    handle_insert_event(event, body.little_endian(6));
  } else if (is_delete(type) && table_.wants_deletes && open_transaction_) {
    const auto table = mapped_tables_.find(body.little_endian(6));
    if (table != mapped_tables_.end() && table->second.is_followed) buffer_until_commit(event);
  } else if (type == xid || type == xa_prepare) {
    if (!open_transaction_) return;
    const bool is_prepared = type == xa_prepare && body.byte() == 0;  // Otherwise it is XA COMMIT … ONE PHASE.
    if (is_prepared && open_transaction_->rows.size() > 0)
      prepared_xa_transactions_.push_back(
          {open_transaction_->xid, std::exchange(open_transaction_->rows, {}), committed_position_});
    end_transaction();
  } else if (!header.may_be_skipped()) {
    logs::throw_corrupt_log_message("an event in " + committed_position_.file + " is of the unknown type " +
                                    std::to_string(static_cast<unsigned>(type)) +
                                    ", and may hold rows; upgrade Waybill");
  }
}

void BinlogParser::handle_table_map_event(std::string_view event, const TableMapName& name) {
  MappedTable& mapped = mapped_tables_[name.id] = {table_.matches(name.database, name.table)};
  if (mapped.is_followed) return buffer_until_commit(event);
  if (table_.former_names_by_current.empty()) return;
  const auto found = table_.former_names_by_current.find(table_.qualified_table_name(name.database, name.table));
  if (found != table_.former_names_by_current.end()) mapped.former_name_in_pattern = found->second;
}

void BinlogParser::handle_insert_event(std::string_view event, std::uint64_t table_id) {
  const auto table = mapped_tables_.find(table_id);
  if (table == mapped_tables_.end())
    logs::throw_corrupt_log_message("rows of " + transaction_name() + " have no table map");
  if (table->second.is_followed) buffer_until_commit(event);
  if (!table->second.former_name_in_pattern.empty()) table_.stray_shards.insert(table->second.former_name_in_pattern);
}

// Opens a transaction at its GTID event. MariaDB logs no BEGIN, and flags a transaction of a single statement as
// "standalone" instead.
void BinlogParser::begin_transaction(const EventHeader& header, ByteReader body) {
  if (open_transaction_ && open_transaction_->rows.size() > 0)
    logs::throw_corrupt_log_message(transaction_name() + " has rows, and no end");
  Transaction& next = open_transaction_.emplace(Transaction{});
  mapped_tables_.clear();
  next.time = Timestamp{std::chrono::seconds{header.unix_seconds}};
  if (header.type == EventType::tagged_gtid) {
    next.gtid = Gtid::read_tagged_event(body);
  } else if (header.type == EventType::mariadb_gtid) {
    constexpr unsigned kStandalone = 1;
    constexpr unsigned kPreparedXa = 64;
    next.gtid.number = body.little_endian(8);
    next.gtid.source = std::to_string(body.little_endian(4)) + "-" + std::to_string(header.server_id);
    const unsigned flags = body.byte();
    next.has_begin = (flags & kStandalone) == 0;
    next.is_xa = (flags & kPreparedXa) != 0;
  } else {
    next.gtid = Gtid::read_mysql_event(body);
    // Behind 17 bytes for parallel replicas comes the time of the commit, in 55 bits.
    if (body.rest().size() < 24) return;
    body.bytes(17);
    next.time = Timestamp{Duration{body.little_endian(7) & ((std::uint64_t{1} << 55U) - 1)}};
  }
}

// Handles a statement that is logged as text. The body has the thread id and the execution time (8 bytes), the length
// of the default database's name, an error code (2), the length of the status variables, and 13 more bytes for LOAD
// DATA. The status variables, the database's name with a NUL, and the SQL follow.
void BinlogParser::handle_query_event(EventType type, ByteReader body) {
  body.bytes(8);
  const std::uint8_t database_size = body.byte();
  body.bytes(2);
  const std::uint64_t status_size = body.little_endian(2);
  body.bytes(type == EventType::load_query ? 13 : 0);
  const SessionQuoting quoting = SessionQuoting::from_status_variables(body.bytes(status_size));
  const std::string_view database = body.bytes(database_size);
  body.byte();
  const std::string unpacked = type == EventType::compressed_query ? uncompressed_event(body.rest()) : "";
  const std::string sql = with_default_quoting(type == EventType::compressed_query ? unpacked : body.rest(), quoting);
  if (!open_transaction_) {
    if (effect_on(table_, database, sql).kind == StatementEffect::none) return;
    logs::throw_corrupt_log_message("a statement on the table stands outside of a transaction");
  }
  backends::TextCursor words(sql);
  Transaction& open = *open_transaction_;
  if (sql == "BEGIN") {
    open.has_begin = true;
  } else if (sql == "COMMIT" || sql == "ROLLBACK") {
    if (sql == "ROLLBACK") open.rows.truncate_to(0);
    end_transaction();
  } else if (words.skip("SAVEPOINT ")) {
    open.savepoints.emplace_back(savepoint_hash(words.rest()), open.rows.size());
  } else if (words.skip("ROLLBACK TO ")) {
    const auto is_it = [hash = savepoint_hash(words.rest())](const auto& one) { return one.first == hash; };
    const auto found = std::find_if(open.savepoints.rbegin(), open.savepoints.rend(), is_it);
    if (found != open.savepoints.rend()) open.rows.truncate_to(found->second);
  } else if (words.skip("XA ")) {
    handle_xa_statement(words.rest());
  } else {
    const EffectOnTables effect = effect_on(table_, database, sql);
    if (effect.kind != StatementEffect::none) handler_.on_table_statement(effect, transaction_name(), open.time);
    if (effect.is_opaque_write)
      handler_.on_opaque_write(writes_and_calls_in(database, sql), transaction_name());
    else
      handler_.on_other_statement();
    for (const FollowedTable::NameChange& one : table_.follow_renames(database, sql))
      handler_.on_table_name_change(one);
    if (!open.has_begin) end_transaction();
  }
}

// A two-phase XA transaction is logged as two transactions. The first has the rows and ends with a prepare event, at
// which they move to prepared_xa_transactions_. The second has only XA COMMIT or XA ROLLBACK. A commit takes the rows
// over and passes them on as its own.
void BinlogParser::handle_xa_statement(std::string_view sql) {
  const std::string_view verb = detail::cut_word(sql);
  if (verb == "START") open_transaction_->has_begin = open_transaction_->is_xa = true;
  if (verb == "END") open_transaction_->xid = sql;
  if (verb != "COMMIT" && verb != "ROLLBACK") return;
  ending_xa_transaction_ = std::find_if(prepared_xa_transactions_.begin(), prepared_xa_transactions_.end(),
                                        [&](const PreparedXaTransaction& one) { return one.xid == sql; });
  if (ending_xa_transaction_ != prepared_xa_transactions_.end() && verb == "COMMIT")
    open_transaction_->rows = std::move(ending_xa_transaction_->rows);
  end_transaction();
}

// A transaction without XA or savepoints is taken to be committed, so its rows are passed on whenever the buffer's
// memory is full. Any other spills into a file.
void BinlogParser::buffer_until_commit(std::string_view event) {
  open_transaction_->rows.add(event);
  is_emitting_held_events_ = open_transaction_->rows.size() >= TransactionEventBuffer::kMaxBytesInMemory &&
                             !open_transaction_->is_xa && open_transaction_->savepoints.empty();
}

void BinlogParser::end_transaction() {
  open_transaction_->has_ended = is_emitting_held_events_ = true;
  if (open_transaction_->rows.size() == 0) emit_next_held_event();
}

// Passes one buffered event to the handler. When none is left and the transaction has ended, it moves the position
// behind the transaction and closes it.
void BinlogParser::emit_next_held_event() {
  if (const std::optional<std::string_view> event = open_transaction_->rows.next()) {
    const EventType type = EventHeader::of(*event).type;
    ByteReader body(event->substr(EventHeader::kSize));
    if (is_delete(type)) return handler_.on_deleted_rows(type, body.rest(), open_transaction_->time);
    if (type != EventType::table_map)
      return handler_.on_inserted_rows(type, body.rest(), transaction_name(), open_transaction_->time);
    const TableMapName name = read_table_name(body);
    return handler_.on_table_map(name, body.rest());
  }
  is_emitting_held_events_ = false;
  if (!open_transaction_->has_ended) return;
  last_commit_time_ = open_transaction_->time;
  committed_position_.has_gtids = open_transaction_->gtid.number != 0;
  if (committed_position_.has_gtids) committed_position_.gtids.add(open_transaction_->gtid);
  if (!has_offset_overflowed_) committed_position_.offset = last_event_end_offset_;
  if (ending_xa_transaction_ != prepared_xa_transactions_.end())
    prepared_xa_transactions_.erase(std::exchange(ending_xa_transaction_, prepared_xa_transactions_.end()));
  open_transaction_.reset();
}

// Returns SOURCE:NUMBER for a transaction with a GTID, and otherwise FILE:OFFSET@TIME.
std::string BinlogParser::transaction_name() const {
  if (open_transaction_->gtid.number != 0)
    return open_transaction_->gtid.source + ":" + std::to_string(open_transaction_->gtid.number);
  return committed_position_.file + ":" + std::to_string(committed_position_.offset) + "@" +
         std::to_string(open_transaction_->time.time_since_epoch().count());
}

}  // namespace waybill::mysql
