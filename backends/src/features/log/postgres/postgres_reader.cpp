// Implements PostgresReader, which streams PostgreSQL's log by logical replication and decodes the rows that were
// inserted into the followed tables. An LSN is a place in that log. The "horizon" is a transaction id below which all
// transactions have been read.
//
// If a part of the log is lost (a "gap"), the missed rows are read from the table, where they are those whose xmin is
// not below the horizon. To advance the horizon, check_server() regularly takes a "candidate": the oldest running
// transaction id, and the end of the log at that moment. It becomes the horizon when the stream has reached that end.
//
// A "publication gap" is a time in which the table was not in the publication. The "record" is the copy of the position
// in the table waybill_log_position. postgres_shards.cpp explains how a new table "joins" a pattern, and how its logged
// rows are "deferred" and later "resumed".

#include "features/log/postgres/postgres_reader.hpp"

#include <thread>

#include "postgres/postgres_binary.hpp"

namespace waybill::postgres {
namespace {

using logs::ByteReader;

/// Updates, deletes, origins, types and the messages of applications bring no new row.
constexpr std::string_view kIgnoredMessageTypes = "UDOYM";
constexpr std::size_t kMaxHorizonCandidates = 100;
/// While no events come, the slot is advanced only in steps of this size. Each step writes the position record, which
/// itself adds to the log. Without a minimum, that would call for the next step, and an idle database would be written
/// to for ever.
constexpr Lsn kMinIdleSlotAdvanceBytes = Lsn{64} << 10U;

// Returns the oldest running transaction id, the end of the log, and whether the server is a standby that receives no
// log. A visible transaction may not have been flushed yet, so the end is the insert position, not the flush position.
constexpr std::string_view kHorizonCandidateSql = R"(
SELECT pg_snapshot_xmin(pg_current_snapshot())::text::bigint,
    CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_insert_lsn() END::text,
    pg_is_in_recovery() AND NOT EXISTS (SELECT FROM pg_stat_wal_receiver))";
constexpr std::string_view kEndOfWalSql =
    "SELECT CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_flush_lsn() END::text";
// Returns the end of the log, the slot's restart_lsn (empty without a slot), and the server's time in microseconds.
constexpr std::string_view kSlotLagSql = R"(
SELECT CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_flush_lsn() END::text,
    COALESCE((SELECT restart_lsn::text FROM pg_replication_slots WHERE slot_name = ?), ''),
    (extract(epoch FROM clock_timestamp()) * 1000000)::bigint)";
constexpr std::string_view kCurrentSnapshotSql = "SELECT pg_current_snapshot()::text";

bool xid_precedes(std::uint32_t xid, std::uint32_t other) { return static_cast<std::int32_t>(xid - other) < 0; }

/// Returns whether the transaction has ended in this snapshot. A snapshot's text is `XMIN:XMAX:XID,XID`, where the list
/// has the transactions that are still running.
bool has_xid_ended_in_snapshot(std::uint32_t xid, std::string_view snapshot) {
  const auto next = [&](char end) {
    return static_cast<std::uint32_t>(detail::parse_number<std::uint64_t>(detail::cut_word(snapshot, end)).value_or(0));
  };
  next(':');
  if (!xid_precedes(xid, next(':'))) return false;
  while (!snapshot.empty())
    if (next(',') == xid) return false;
  return true;
}

Lsn earliest_lsn(Lsn place, const std::map<std::string, Lsn>& others) {
  for (const auto& one : others) place = std::min(place, one.second);
  return place;
}

}  // namespace

Lsn end_of_log(Connection& connection) {
  return parse_lsn(first_text(connection.statements().get(kEndOfWalSql)).value_or(""));
}

void PostgresReader::open_stream() {
  if (stream_->is_streaming()) return;
  target_end_lsn_ = parse_lsn(stream_->run("IDENTIFY_SYSTEM").at(2));
  stream_->stream(slot_.name(), slot_.publication(), earliest_lsn(read_up_to_lsn_, position_.resumed_table_lsns));
}

// The status message here confirms no position. It still reports what was received, which a server that is shutting
// down waits for.
bool PostgresReader::process_next_message(Duration wait) try {
  if (has_publication_gap_ && read_up_to_lsn_ >= target_end_lsn_ && !is_in_transaction_)
    return recover_from_publication_gap(false), true;
  if (has_pending_join_step_ && read_up_to_lsn_ >= target_end_lsn_ && !is_in_transaction_ && !is_reading_table() &&
      position_.resumed_table_lsns.empty())
    return continue_joining(), true;
  if (steady_time() - keepalive_requested_at_ >= options_.settings.timeout / 8) {
    stream_->send_status(received_lsn_, 0, true);
    keepalive_requested_at_ = steady_time();
  }
  const std::optional<std::string_view> bytes = stream_->next(std::min(wait, options_.settings.timeout / 4));
  if (bytes) handle_stream_message(*bytes);
  return bytes.has_value();
} catch (const ServerError& error) {
  // Before version 18, the slot fails on a change that was written while the publication did not exist.
  if (!error.traits().is_object_missing || stream_->is_streaming() || session().is_read_only()) throw;
  publication_coverage_ = slot_.coverage(tables_);
  if (!publication_coverage_.unpublished_tables.empty()) throw;
  recover_from_publication_gap(true);
  return true;
}

// Handles a message of the streaming protocol, which begins with its kind and an LSN. 'w' (XLogData) goes on with
// another LSN, a time and a pgoutput message. 'k' (keepalive) goes on with a time, and whether the server wants a
// reply.
void PostgresReader::handle_stream_message(std::string_view bytes) {
  ByteReader message(bytes);
  const std::uint8_t kind = message.byte();
  const Lsn sent = message.big_endian(8);
  received_lsn_ = std::max(received_lsn_, sent);
  if (kind == 'w') {
    message.bytes(16);
    handle_pgoutput_message(message);
  } else if (kind == 'k') {
    if (!is_in_transaction_) advance_read_position(sent);
    message.bytes(8);
    if (message.byte() != 0) stream_->send_status(received_lsn_, 0, false);
  } else {
    logs::throw_corrupt_log_message("a message is of the unknown kind " + std::to_string(kind));
  }
}

/// Notes that the stream has delivered all transactions before `place`.
void PostgresReader::advance_read_position(Lsn place) {
  if (place >= read_up_to_lsn_) position_.resumed_table_lsns.clear();
  for (auto& [name, from] : position_.resumed_table_lsns) from = std::max(from, place);
  read_up_to_lsn_ = std::max(read_up_to_lsn_, place);
}

// The kinds are Begin, Commit, Relation (a table's description), Insert and Truncate. Of a Commit, the flags and the
// commit's LSN are skipped to get the LSN of its end. Of a Truncate, the count and the options are skipped to get the
// relations' OIDs.
void PostgresReader::handle_pgoutput_message(ByteReader& message) {
  const std::uint8_t kind = message.byte();
  if (kind == 'B') {
    last_begin_ = read_begin(message);
    if (has_publication_gap_ && !xid_precedes(last_begin_.xid, publication_coverage_.last_change_xid))
      return recover_from_publication_gap(false);
    set_current_transaction(lsn_text(last_begin_.commit_lsn), kServerEpoch + Duration{last_begin_.commit_time_micros});
    is_in_transaction_ = true;
  } else if (kind == 'C') {
    message.bytes(9);
    advance_read_position(message.big_endian(8));
    is_in_transaction_ = false;
  } else if (kind == 'R') {
    Relation relation = read_relation(message);
    if (!tables_.pattern().empty())
      notice_table_in_log(relations_.parent_of(relation).value_or(relation.name), relation.oid);
    relations_.handle_relation_message(std::move(relation), single_table_.name);
  } else if (kind == 'I') {
    handle_insert_message(message);
  } else if (kind == 'T') {
    for (message.bytes(5); !message.empty();) handle_truncated_relation(message.big_endian(4));
  } else if (kIgnoredMessageTypes.find(static_cast<char>(kind)) == std::string_view::npos) {
    logs::throw_corrupt_log_message("a change is of the unknown kind " + std::to_string(kind));
  }
}

// After a child is truncated its keys may be used again too, but the rows of the table's other children remain.
void PostgresReader::handle_truncated_relation(std::uint64_t oid) {
  if (!relations_.is_followed_table(oid) && !relations_.is_child(oid)) return;
  const LoggedRelations::FollowedRelation* followed = relations_.followed_relation_of(oid);
  if (followed != nullptr && !accept_or_defer_change(followed->name)) return;
  const Timestamp time = kServerEpoch + Duration{last_begin_.commit_time_micros};
  position_.last_bulk_removal = std::max(position_.last_bulk_removal, time);
  if (relations_.is_followed_table(oid) && followed != nullptr) handle_truncation(followed->name, time);
  if (relations_.is_child(oid)) start_new_key_generation(time);
}

// A row has an "unknown parent" if its relation may or may not have been a child of a followed table when the row was
// written. Such rows are deferred until the operator lists the relation in `own_tables` or `other_tables`. The
// transaction of a delayed event is remembered, because its row can be looked up only once the commit is visible.
void PostgresReader::handle_insert_message(ByteReader& message) {
  const std::uint64_t oid = message.big_endian(4);
  const LoggedRelations::FollowedRelation* found = relations_.followed_relation_of(oid);
  if (found == nullptr) return record_row_of_renamed_table(oid);
  const LoggedRelations::FollowedRelation& followed = *found;
  read_new_tuple(message, values_);
  if (values_.size() != followed.columns.size())
    logs::throw_corrupt_log_message("a row has other columns than its table");
  const bool has_unknown_parent =
      followed.has_unknown_parent || (followed.attach_xid != 0 && xid_precedes(last_begin_.xid, followed.attach_xid));
  if (has_unknown_parent && !tables_.is_listed_in("own_tables", followed.own_name)) {
    if (proves_unrelated_table(oid, followed)) return;
    suspend_table(followed.own_name, logs::SuspensionReason::unknown_parent);
  }
  if (!accept_or_defer_change(has_unknown_parent ? followed.own_name : followed.name)) return skip_row();
  // The verification also queries the table.
  if (position_.unverified_tables.contains(followed.name)) await_current_commit();
  if (add_row(decode_values(followed), values_, followed.flaw) &&
      (awaited_xids_.empty() || awaited_xids_.back() != last_begin_.xid))
    awaited_xids_.push_back(last_begin_.xid);
}

logs::LogTable& PostgresReader::decode_values(const LoggedRelations::FollowedRelation& followed) {
  logs::LogTable& table = tables_.at(followed.name);
  value_buffers_.resize(values_.size());
  for (std::size_t at = 0; at < values_.size(); ++at)
    if (logs::Value& value = values_[at]; value && table.needs_column(at))
      value = value_as_select_text(*value, followed.columns[at].type, value_buffers_[at]);
  return table;
}

// Returns whether a relation with an unknown parent is an unrelated table after all. Even if it has been dropped, its
// first row can show that: the row fits another partition, or the outbox has the same row, so this one is a copy.
bool PostgresReader::proves_unrelated_table(std::uint64_t oid, const LoggedRelations::FollowedRelation& followed) {
  if (tables_.is_listed_in("other_tables", followed.own_name)) return true;
  if (!followed.has_unknown_parent || suspension_reason_of(followed.own_name) == logs::SuspensionReason::unknown_parent)
    return false;
  if (!relations_.fits_older_partition(followed, values_)) {
    logs::LogTable& table = decode_values(followed);
    if (!is_row_in_other_followed_table(logs::sample_of(table, values_, table.map_row(values_, std::nullopt, {})),
                                        followed.own_name))
      return false;
  }
  relations_.mark_unrelated(oid);
  return true;
}

// Recovers from a time in which the table was not published: reconnects the stream, and fills the gap from the table.
// With `skips_log`, the stream continues at the end of the log, because the slot can't decode what lies before.
void PostgresReader::recover_from_publication_gap(bool skips_log) {
  open_replication_connection(stream_, login_, session().is_pooled());
  if (skips_log) read_up_to_lsn_ = std::max(read_up_to_lsn_, ServerIdentity::of(*stream_).flushed_lsn);
  if (skips_log) discard_deferred_rows();
  await_open_transactions();
  has_publication_gap_ = is_in_transaction_ = false;
  relations_.clear();
  horizon_candidates_.clear();
  position_.publication_coverage = publication_coverage_.text();
  recover_from_gap("table '" + tables_.name_or_pattern() +
                   "' was not in its publication for a while, as after one was made anew");
  add_horizon_candidate();
  check_attached_partitions();
  has_pending_join_step_ = has_joining_tables();
  if (position_.reads_existing_rows) open_snapshot({});
}

bool PostgresReader::update_position() {
  position_.log_coordinate = lsn_text(read_up_to_lsn_);
  // The horizon must stay before the deferred rows.
  if (!position_.deferred_table_lsns.empty()) horizon_candidates_.clear();
  for (; !is_reading_table() && !horizon_candidates_.empty() && horizon_candidates_.front().end_lsn <= read_up_to_lsn_;
       horizon_candidates_.pop_front()) {
    position_.transaction_id_horizon = horizon_candidates_.front().transaction_id_horizon;
    relations_.forget_children_before_horizon();
  }
  return read_up_to_lsn_ >= target_end_lsn_ && !has_publication_gap_ && !has_pending_join_step_;
}

// A candidate may become the horizon only if the table is still published after the candidate was taken. So the
// publication is checked second, and all candidates are dropped if it has changed.
void PostgresReader::check_server() {
  relations_.refresh_children();
  add_horizon_candidate();
  const ReplicationSlot::PublicationCoverage now = slot_.coverage(tables_);
  if (!now.unpublished_tables.empty() || now.may_have_gap_since(publication_coverage_.text())) {
    horizon_candidates_.clear();
    throw StorageError(ErrorCode::schema,
                       "table '" + tables_.name_or_pattern() + "' is no longer in its publication as it was");
  }
  if (has_publication_gap_) return;
  obstacle_.clear();
  tables_.pattern().empty() ? position_.unread_tables.clear() : discover_new_tables();
  check_attached_partitions();
  if (!has_joining_tables()) return;
  horizon_candidates_.clear();  // The horizon must stay before the unread rows of the joining tables.
  if (!std::exchange(has_pending_join_step_, true)) target_end_lsn_ = end_of_log(session());
}

void PostgresReader::check_attached_partitions() {
  try {
    attached_partitions_.refresh();
  } catch (const StorageError&) {
    horizon_candidates_.clear();  // The horizon must not pass an attachment that has not been searched.
    throw;
  }
  for (const std::string& question : attached_partitions_.questions()) {
    if (obstacle_.empty()) obstacle_ = question;
    if (logged_questions_.insert(question).second) warn(question);
  }
}

void PostgresReader::add_horizon_candidate() {
  for (const Query row(connection_->statements().get(kHorizonCandidateSql)); row->next();) {
    if (horizon_candidates_.size() >= kMaxHorizonCandidates) horizon_candidates_.pop_back();
    if (!has_publication_gap_) horizon_candidates_.push_back({row->count(0), parse_lsn(row->text(1))});
    trouble_ = row->integer(2) == 0 ? "" : "the server is a standby that receives no log; follow the primary";
  }
}

Timestamp PostgresReader::query_end_of_log() {
  Timestamp now{};
  for (const Query row(connection_->statements().get(kSlotLagSql).add(slot_.name())); row->next();) {
    queried_end_lsn_ = parse_lsn(row->text(0));
    retained_wal_bytes_.reset();
    if (!row->text(1).empty())
      retained_wal_bytes_ = queried_end_lsn_ - std::min(queried_end_lsn_, parse_lsn(row->text(1)));
    now += Duration{row->integer(2)};
  }
  return now;
}

LogLag PostgresReader::lag() const {
  return {read_up_to_lsn_ < queried_end_lsn_,
          {},
          queried_end_lsn_ - std::min(read_up_to_lsn_, queried_end_lsn_),
          retained_wal_bytes_};
}

Timestamp PostgresReader::last_commit_time() const {
  return last_begin_.commit_lsn == 0 ? Timestamp{} : kServerEpoch + Duration{last_begin_.commit_time_micros};
}

Lsn PostgresReader::recorded_confirmed_lsn() const {
  std::string_view words = recorded_position_ ? std::string_view(recorded_position_->released_lsn) : std::string_view{};
  const Lsn lsn = parse_lsn(detail::cut_word(words));
  return words == server_.text() ? lsn : 0;
}

// Advances the slot to `safe`, a position whose events are stored or delivered, so that the server may discard the log
// before it. The slot stays before any rows that are deferred or being read again. If a store keeps the position, the
// new LSN is first written into the record.
void PostgresReader::release_log_before(const logs::LogPosition& safe) {
  const Lsn lsn =
      earliest_lsn(earliest_lsn(parse_lsn(safe.log_coordinate), safe.deferred_table_lsns), safe.resumed_table_lsns);
  if (!may_advance_slot(safe, position_, slot_lsn_at_start_)) return;
  if (std::exchange(has_marker_slot_, false)) slot_.drop_marker_slot();
  if (position_keeper_ == PositionKeeper::caller && recorded_position_ && position_record_.is_in_database() &&
      !has_signed_off_) {
    // After a restore, only the record can tell how far the slot had come, and so whether it is still the same slot.
    const Lsn released_lsn = recorded_confirmed_lsn();
    if (parse_lsn(safe.last_transaction) < released_lsn && lsn < released_lsn + kMinIdleSlotAdvanceBytes) return;
    logs::LogPosition record = *recorded_position_;
    record.released_lsn = lsn_text(lsn) + ' ' + server_.text();
    write_position_record(std::move(record));
  }
  open_stream();
  stream_->send_status(received_lsn_, lsn, false);
  // With synchronous_standby_names = '*', commits may wait for any reader whose last status confirms something.
  stream_->send_status(received_lsn_, 0, false);
  if (!has_signed_off_ || !recorded_position_ || !recorded_position_->was_drained_at_stop) return;
  // The slot is now ahead of the record. If its restart_lsn is too, the next reader would conclude that the slot was
  // dropped and created again, so the record is moved forward.
  stream_.reset();
  if (slot_.state().restart_lsn <= parse_lsn(recorded_position_->log_coordinate)) return;
  logs::LogPosition record = *recorded_position_;
  record.log_coordinate = safe.log_coordinate;
  write_position_record(std::move(record));
}

bool PostgresReader::target_end_of_log() {
  target_end_lsn_ = end_of_log(session());
  return !has_publication_gap_;
}

void PostgresReader::await_current_commit() {
  awaited_xids_.push_back(last_begin_.xid);
  await_commits_visible();
}

// A commit is in the log before its rows are visible, and long before if it waits for a standby.
void PostgresReader::await_commits_visible() {
  const Duration until = steady_time() + options_.settings.timeout;
  for (;; std::this_thread::sleep_for(std::chrono::milliseconds{2})) {
    const std::string snapshot = first_text(connection_->statements().get(kCurrentSnapshotSql)).value_or("");
    std::erase_if(awaited_xids_, [&](std::uint32_t xid) { return has_xid_ended_in_snapshot(xid, snapshot); });
    if (awaited_xids_.empty()) return;
    if (steady_time() >= until)
      throw StorageError(ErrorCode::busy, "a commit in the log has not ended; it may wait for a standby");
  }
}

}  // namespace waybill::postgres
