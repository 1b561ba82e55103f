#include "mysql/log/binlog_parser.hpp"

#include <algorithm>

#include "common/text_cursor.hpp"
#include "waybill/detail/hash.hpp"
#include "waybill/detail/text.hpp"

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

BinlogParser::BinlogParser(Handler& handler, FollowedTable table, BinlogPlace start, BinlogPlace end)
    : handler_(handler), table_(std::move(table)), place_(std::move(start)), end_(std::move(end)) {
  // If the start already has all GTIDs of the end, the server would show that only with its first heartbeat.
  has_reached_end_ = place_.has_gtids && place_.gtids.text() == end_.gtids.text();
}

void BinlogParser::set_target_end(BinlogPlace end) {
  end_ = std::move(end);
  has_reached_end_ = is_at_end();
}

bool BinlogParser::is_at_end() const {
  return std::tuple(place_.file.size(), std::string_view(place_.file), offset_) >=
         std::tuple(end_.file.size(), std::string_view(end_.file), end_.offset);
}

std::pair<std::string_view, std::uint32_t> BinlogParser::received() const {
  if (has_reached_end_ && !is_at_end()) return {end_.file, end_.offset};
  return {place_.file, offset_};
}

bool BinlogParser::advance(Duration wait) {
  if (is_releasing_) {
    release_next();
  } else if (payload_) {
    const std::optional<std::string_view> event = payload_->next();
    event ? take(*event) : payload_.reset();
  } else if (const std::optional<std::string_view> event = handler_.next_event(wait)) {
    take_from_server(*event);
  } else {
    return false;
  }
  return true;
}

void BinlogParser::take_from_server(std::string_view event) {
  const EventHeader header = EventHeader::of(event);
  if (event.size() < EventHeader::kSize + (has_checksums_ ? kChecksumBytes : 0))
    logs::refuse_message("an event is cut");
  if (header.type == EventType::format) {
    has_checksums_ = event[event.size() - kChecksumBytes - 1] == 1;
    place_.file_begun = header.seconds;
  } else if (has_checksums_) {
    event.remove_suffix(kChecksumBytes);
  }
  ByteReader body(event.substr(EventHeader::kSize));
  if (header.type == EventType::rotate) {
    open_.reset();  // A crash may have left the file with half a transaction.
    offset_ = static_cast<std::uint32_t>(body.little_endian(8));
    // Asked by GTIDs, the server begins at the start of a file, and passes over what has been read.
    if (place_.offset != 0) place_.offset = offset_;
    if (place_.file != body.rest()) place_.file_begun = 0;
    place_.file = body.rest();
    has_wrapped_ = false;
  } else if (header.end != 0 && header.type != EventType::format) {
    has_wrapped_ = has_wrapped_ || (open_ && header.end < offset_);
    offset_ = header.end;
  }
  has_reached_end_ = has_reached_end_ || is_at_end();
  header.type == EventType::transaction_payload ? void(payload_.emplace(body.rest())) : take(event);
}

void BinlogParser::take(std::string_view event) {
  using enum EventType;
  const EventHeader header = EventHeader::of(event);
  const EventType type = header.type;
  ByteReader body(event.substr(EventHeader::kSize));
  if (type == gtid || type == anonymous_gtid || type == tagged_gtid || type == mariadb_gtid) return begin(header, body);
  if (type == incident) {
    handler_.take_statement({StatementEffect::inserts}, "an incident in " + place_.file, {});
    if (!open_) place_.offset = offset_;
    if (open_) end_transaction();
  } else if (!open_ && (type == table_map || is_insert(type))) {
    logs::refuse_message("rows stand outside of a transaction");
  } else if (type == query || type == compressed_query || type == load_query) {
    take_query(type, body);
  } else if (type == table_map) {
    take_map(event, read_table_name(body));
  } else if (is_insert(type)) {
    take_insert(event, body.little_endian(6));
  } else if (is_delete(type) && table_.wants_deletes && open_) {
    const auto table = mapped_.find(body.little_endian(6));
    if (table != mapped_.end() && table->second.is_followed) hold(event);
  } else if (type == xid || type == xa_prepare) {
    if (!open_) return;
    const bool is_prepared = type == xa_prepare && body.byte() == 0;  // Otherwise it is XA COMMIT … ONE PHASE.
    if (is_prepared && open_->rows.size() > 0)
      prepared_.push_back({open_->xid, std::exchange(open_->rows, {}), place_});
    end_transaction();
  } else if (!header.may_be_skipped()) {
    logs::refuse_message("an event in " + place_.file + " is of the unknown type " +
                         std::to_string(static_cast<unsigned>(type)) + ", and may hold rows; upgrade Waybill");
  }
}

void BinlogParser::take_map(std::string_view event, const TableName& name) {
  Mapped& mapped = mapped_[name.id] = {table_.is(name.database, name.table)};
  if (mapped.is_followed) return hold(event);
  if (table_.renamed.empty()) return;
  const auto found = table_.renamed.find(table_.whole_name(name.database, name.table));
  if (found != table_.renamed.end()) mapped.vacant = found->second;
}

void BinlogParser::take_insert(std::string_view event, std::uint64_t table_id) {
  const auto table = mapped_.find(table_id);
  if (table == mapped_.end()) logs::refuse_message("rows of " + transaction_name() + " have no table map");
  if (table->second.is_followed) hold(event);
  if (!table->second.vacant.empty()) table_.strayed.insert(table->second.vacant);
}

void BinlogParser::begin(const EventHeader& header, ByteReader body) {
  if (open_ && open_->rows.size() > 0) logs::refuse_message(transaction_name() + " has rows, and no end");
  Transaction& next = open_.emplace(Transaction{});
  mapped_.clear();
  next.time = Timestamp{std::chrono::seconds{header.seconds}};
  if (header.type == EventType::tagged_gtid) {
    next.gtid = Gtid::of_tagged(body);
  } else if (header.type == EventType::mariadb_gtid) {
    constexpr unsigned kStandalone = 1;
    constexpr unsigned kPreparedXa = 64;
    next.gtid.number = body.little_endian(8);
    next.gtid.source = std::to_string(body.little_endian(4)) + "-" + std::to_string(header.server_id);
    const unsigned flags = body.byte();
    next.has_begin = (flags & kStandalone) == 0;
    next.is_xa = (flags & kPreparedXa) != 0;
  } else {
    next.gtid = Gtid::of_mysql(body);
    // Behind 17 bytes for parallel replicas comes the time of the commit, in 55 bits.
    if (body.rest().size() < 24) return;
    body.bytes(17);
    next.time = Timestamp{Duration{body.little_endian(7) & ((std::uint64_t{1} << 55U) - 1)}};
  }
}

void BinlogParser::take_query(EventType type, ByteReader body) {
  body.bytes(8);
  const std::uint8_t database_size = body.byte();
  body.bytes(2);
  const std::uint64_t status_size = body.little_endian(2);
  body.bytes(type == EventType::load_query ? 13 : 0);
  const Quoting quoting = Quoting::of_status(body.bytes(status_size));
  const std::string_view database = body.bytes(database_size);
  body.byte();
  const std::string unpacked = type == EventType::compressed_query ? uncompressed_event(body.rest()) : "";
  const std::string sql = with_default_quoting(type == EventType::compressed_query ? unpacked : body.rest(), quoting);
  if (!open_) {
    if (effect_on(table_, database, sql).kind == StatementEffect::none) return;
    logs::refuse_message("a statement on the table stands outside of a transaction");
  }
  backends::TextCursor words(sql);
  Transaction& open = *open_;
  if (sql == "BEGIN") {
    open.has_begin = true;
  } else if (sql == "COMMIT" || sql == "ROLLBACK") {
    if (sql == "ROLLBACK") open.rows.cut_to(0);
    end_transaction();
  } else if (words.skip("SAVEPOINT ")) {
    open.savepoints.emplace_back(savepoint_hash(words.rest()), open.rows.size());
  } else if (words.skip("ROLLBACK TO ")) {
    const auto is_it = [hash = savepoint_hash(words.rest())](const auto& one) { return one.first == hash; };
    const auto found = std::find_if(open.savepoints.rbegin(), open.savepoints.rend(), is_it);
    if (found != open.savepoints.rend()) open.rows.cut_to(found->second);
  } else if (words.skip("XA ")) {
    take_xa(words.rest());
  } else {
    const Effect effect = effect_on(table_, database, sql);
    if (effect.kind != StatementEffect::none) handler_.take_statement(effect, transaction_name(), open.time);
    if (effect.is_opaque_write)
      handler_.take_opaque_write(actions_in(database, sql), transaction_name());
    else
      handler_.take_other_statement();
    for (const FollowedTable::Change& one : table_.follow_renames(database, sql)) handler_.take_name_change(one);
    if (!open.has_begin) end_transaction();
  }
}

void BinlogParser::take_xa(std::string_view sql) {
  const std::string_view verb = detail::cut_word(sql);
  if (verb == "START") open_->has_begin = open_->is_xa = true;
  if (verb == "END") open_->xid = sql;
  if (verb != "COMMIT" && verb != "ROLLBACK") return;
  committed_ = std::find_if(prepared_.begin(), prepared_.end(), [&](const Prepared& one) { return one.xid == sql; });
  if (committed_ != prepared_.end() && verb == "COMMIT") open_->rows = std::move(committed_->rows);
  end_transaction();
}

void BinlogParser::hold(std::string_view event) {
  open_->rows.add(event);
  is_releasing_ = open_->rows.size() >= HeldEvents::kMostInMemory && !open_->is_xa && open_->savepoints.empty();
}

void BinlogParser::end_transaction() {
  open_->has_ended = is_releasing_ = true;
  if (open_->rows.size() == 0) release_next();
}

void BinlogParser::release_next() {
  if (const std::optional<std::string_view> event = open_->rows.next()) {
    const EventType type = EventHeader::of(*event).type;
    ByteReader body(event->substr(EventHeader::kSize));
    if (is_delete(type)) return handler_.take_deletes(type, body.rest(), open_->time);
    if (type != EventType::table_map) return handler_.take_rows(type, body.rest(), transaction_name(), open_->time);
    const TableName name = read_table_name(body);
    return handler_.take_table_map(name, body.rest());
  }
  is_releasing_ = false;
  if (!open_->has_ended) return;
  last_commit_ = open_->time;
  place_.has_gtids = open_->gtid.number != 0;
  if (place_.has_gtids) place_.gtids.add(open_->gtid);
  if (!has_wrapped_) place_.offset = offset_;
  if (committed_ != prepared_.end()) prepared_.erase(std::exchange(committed_, prepared_.end()));
  open_.reset();
}

std::string BinlogParser::transaction_name() const {
  if (open_->gtid.number != 0) return open_->gtid.source + ":" + std::to_string(open_->gtid.number);
  return place_.file + ":" + std::to_string(place_.offset) + "@" +
         std::to_string(open_->time.time_since_epoch().count());
}

}  // namespace waybill::mysql
