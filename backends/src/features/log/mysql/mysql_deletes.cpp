// The part of MysqlReader that finds DELETEs in the binary log. An application cancels a delayed event (one that is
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

#include "features/log/mysql/binlog_columns.hpp"
#include "features/log/mysql/mysql_reader.hpp"

namespace waybill::mysql {
namespace {

constexpr std::size_t kMaxRememberedDeletions = 250'000;

std::uint64_t hash_of_row(const std::string& table, const std::string& key) { return detail::fnv1a(table + ' ' + key); }

}  // namespace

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
