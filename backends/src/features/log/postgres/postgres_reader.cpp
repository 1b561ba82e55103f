// Implements PostgresReader, which streams PostgreSQL's log by logical replication and decodes the rows that were
// inserted into the followed tables. An LSN is a place in that log. The "horizon" is a transaction id below which all
// transactions have been read.
//
// If a part of the log is lost (a "gap"), the missed rows are read from the table, where they are those whose xmin is
// not below the horizon. To advance the horizon, check_server() regularly takes a "candidate": the oldest running
// transaction id, and the end of the log at that moment. It becomes the horizon when the stream has reached that end.
//
// A "publication gap" is a time in which the table was not in the publication. The "record" is the copy of the position
// in the table waybill_log_position. A later part explains how a new table "joins" a pattern, and how its logged
// rows are "deferred" and later "resumed".

#include "features/log/postgres/postgres_reader.hpp"

#include <thread>

#include "common/text_lists.hpp"
#include "features/log/postgres/postgres_sql.hpp"
#include "features/log/postgres/slot_advice.hpp"
#include "postgres/postgres_binary.hpp"
#include "postgres/postgres_schema.hpp"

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

constexpr std::string_view kTryReaderLockSql = "SELECT pg_try_advisory_lock(1463899469, hashtext(?))";
constexpr std::string_view kIsSlotInactiveSql =
    "SELECT NOT EXISTS (SELECT 1 FROM pg_replication_slots WHERE slot_name = ? AND active)";
constexpr std::string_view kRelationNameSql = R"(
SELECT pg_class.oid::bigint, nspname || '.' || relname
FROM pg_class JOIN pg_namespace ON pg_namespace.oid = relnamespace WHERE pg_class.oid = to_regclass(?))";
// `written_in` is the id of the transaction that wrote the record. A row that was loaded from a dump has another xmin.
constexpr std::string_view kIsRecordFromDataFilesSql =
    "SELECT xmin::text = written_in FROM waybill_log_position WHERE slot = ?";
constexpr std::string_view kOldestRunningXidSql = "SELECT pg_snapshot_xmin(pg_current_snapshot())::text::bigint";

/// Asks for about a second, because the server frees a lock or a slot only some time after its holder has disconnected.
bool poll_until_true(Connection& connection, std::string_view question, const std::string& slot) {
  for (std::chrono::milliseconds pause{10};; pause *= 4) {
    if (first_integer(connection.statements().get(question).add(slot)) == 1) return true;
    if (pause > std::chrono::seconds{1}) return false;
    std::this_thread::sleep_for(pause);
  }
}

// Takes quoted names, one a line, and returns their OIDs in the same order, with 0 for a missing table.
constexpr std::string_view kTableOidsSql = R"(
SELECT COALESCE(to_regclass(name)::oid::bigint, 0)
FROM unnest(string_to_array(?, chr(10))) WITH ORDINALITY AS names (name, place) ORDER BY place)";
// Tells whether the log has all inserts of a published table. That is so if the publication covers it without an entry
// of its own, if it got its entry in the transaction that created its row type, or if it has never had a page. TRUNCATE
// would have changed its file, and VACUUM its reltuples.
constexpr std::string_view kAreAllInsertsLoggedSql = R"(
SELECT /* report */ entry.oid IS NULL
    OR own.relkind = 'r' AND EXISTS (SELECT FROM pg_depend
        WHERE classid = 'pg_type'::regclass AND objid = own.reltype AND deptype = 'i' AND pg_depend.xmin = entry.xmin)
    OR own.relfilenode = own.oid AND own.reltuples < 0 AND pg_relation_size(own.oid) = 0
FROM pg_class AS own LEFT JOIN pg_publication_rel AS entry
    ON prrelid = own.oid AND prpubid = (SELECT oid FROM pg_publication WHERE pubname = ?)
WHERE own.oid = to_regclass(?))";
// Returns the transaction that last gave a table another name, schema or owner, since each of those rewrites its row
// type. may_follow_new_table() then looks for a row from before that transaction.
constexpr std::string_view kLastRenameXidSql = R"(
SELECT /* report */ pg_type.xmin::text FROM pg_type JOIN pg_attribute ON attrelid = typrelid AND attnum = -1
WHERE typrelid = ?::bigint::oid AND pg_type.xmin <> pg_attribute.xmin)";
// Counts the open transactions that write to a table or its partitions, and are older than a given transaction.
constexpr std::string_view kCountOlderWritersSql = R"(
WITH locks AS MATERIALIZED (SELECT * FROM pg_locks WHERE granted)
SELECT /* report */ count(*) FROM to_regclass(?) AS own, locks AS held JOIN locks AS writer USING (virtualtransaction)
WHERE held.mode = 'RowExclusiveLock'
    AND held.database = (SELECT oid FROM pg_database WHERE datname = current_database())
    AND (held.relation = own OR held.relation IN (SELECT relid FROM pg_partition_tree(own)))
    AND age(writer.transactionid) > age(?::text::xid8::xid))";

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

// ---------------------------------------------------------------------------------------------------------------------
// This part runs before streaming: it takes the reader's lock, decides where to continue, and
// creates the publication and the slot if they are missing. See docs/concepts/log-position.md.
//
// - The "record" is the reader's row in the table waybill_log_position, which holds a copy of its position. With
//   PositionKeeper::caller a durable store keeps the position too, and with PositionKeeper::log none does.
// - A "gap" is a part of the log that can no longer be read, whose rows are then read from the table.
// - The "horizon" is a transaction id below which all transactions have been read. It selects the rows of a gap.
// - The "marker" is a second slot that holds no log. Where no position can be saved, it shows that the table's existing
//   rows have not all been read yet.
// - LogPosition::server_identity names the cluster and its timeline. LogPosition::server_instance is the server's start
//   time, so it differs after any restart, failover or restore.

// Behind a pooler no lock is taken, because it would stay in a session that the application gets next. The slot and the
// position record still keep two readers apart there.
bool take_reader_lock(Connection& connection, const std::string& slot) {
  if (!connection.is_pooled() && !poll_until_true(connection, kTryReaderLockSql, slot)) return false;
  await_inactive_slot(connection, slot);
  return true;
}

void await_inactive_slot(Connection& connection, const std::string& slot) {
  (void)poll_until_true(connection, kIsSlotInactiveSql, slot);  // A slot that stays active is refused where it is used.
}

void open_replication_connection(std::optional<ReplicationConnection>& stream, const PostgresOptions& login,
                                 bool is_pooled) try {
  stream.reset();
  stream.emplace(login).run(kTakeRelayIdentityLockSql);
} catch (const ServerError& error) {
  if (!is_pooled) throw;
  throw StorageError(ErrorCode::schema, std::string("the URL leads to a pooler, which does not pass on replication; "
                                                    "give the source the server's own host and port (") +
                                            error.what() + ")");
}

// With synchronous_commit = local, writing the record waits for no standby. If a standby without the latest record is
// promoted, a few events are merely repeated.
PostgresReader::PostgresReader(PostgresOptions login, const logs::LogOptions& options, PositionKeeper keeper,
                               const std::shared_ptr<remote::Connection>& locked)
    : LogReader(locked ? locked : std::make_shared<Connection>(login), options, keeper, log_server()),
      login_(std::move(login)),
      slot_(connection_->statements(), options_) {
  Statements& statements = connection_->statements();
  if (!session().is_pooled())
    statements.driver().execute("SET synchronous_commit = local; SET idle_session_timeout = '" +
                                    std::to_string(logs::kLockIdleLimit.count()) + "s'",
                                "begin a session");
  // With a pattern, a problem of a new table must not stop the others. Only the position tells which tables are new, so
  // locate_start_position() checks the tables.
  if (tables_.pattern().empty())
    require_tables(position_record_.read().has_value());
  else
    logs::require_no_error(slot_.check_server_requirements());
  if (!take_reader_lock(session(), slot_.name())) throw_log_in_use();
  open_replication_connection(stream_, login_, session().is_pooled());
  server_ = ServerIdentity::of(*stream_);
  if (first_text(statements.get(kServerStartTimeSql)) != server_.postmaster_start_time)
    throw StorageError(ErrorCode::unavailable, "the URL has led to two servers, as during a failover");
  const std::string table = tables_.any_table().quoted_name();
  for (const Query row(statements.get(kRelationNameSql).add(table)); row->next();)
    single_table_ = {row->count(0), std::string(row->text(1))};
}

void PostgresReader::require_tables(bool has_record) {
  const std::vector<Finding> findings = slot_.check_requirements(tables_, has_record);
  logs::require_no_error(findings);
  warn_of_unlogged_rows(findings);
}

// The server silently omits filtered rows and those of foreign tables. That may be intended, so it is only a warning.
void PostgresReader::warn_of_unlogged_rows(const std::vector<Finding>& findings) {
  for (const Finding& one : findings)
    if (one.name == "log-row-filter" || one.name == "log-foreign") warn(one.detail);
}

// Works in three steps:
// 1. It decides where to read on: from the place given by --seek, from the saved position, or from the slot alone.
//    `gap` then says why rows may be missing before what the slot will send, or is empty.
// 2. It registers the reader, and publishes the tables. If a source that has run before (`goes_on`) finds that they
//    were unpublished for a while, the stream first reads the log up to that time. Until then the position has "0" for
//    its publication, which matches none, so that a restart finds this gap again.
// 3. It creates the slot if that is missing or invalidated (`is_new`), and begins to read the table if necessary.
void PostgresReader::locate_start_position() {
  const ReplicationSlot::State state = slot_.state();
  if (!state.foreign_holder.empty())
    logs::require_no_error({foreign_holder_finding(slot_.name(), state.foreign_holder)});
  if (state.is_active) throw_log_in_use();
  if (!tables_.pattern().empty()) {
    tables_.restrict_to(position_.followed_tables);
    require_tables(recorded_position_.has_value());
    tables_.restrict_to({});
  }
  const bool is_new = !state.has_slot || state.is_invalidated;
  const bool is_sought = !feed_.seek.empty() && feed_.seek != "table";
  const bool has_run = !position_.log_coordinate.empty() && !is_sought;
  // A relay with a store in memory and without a record has no position, and continues from its slot alone.
  const bool goes_on = has_run || (!recorded_position_ && !is_sought && !state.has_marker_slot &&
                                   (state.has_been_read || state.is_publication_ours));
  target_end_lsn_ = server_.flushed_lsn;
  std::string gap;
  is_sought ? seek(state) : void(gap = has_run ? resume_from_position(state) : begin_without_position(state));
  if (position_.server_instance != server_.postmaster_start_time && !position_.server_instance.empty())
    position_.has_slot_survived_restart = gap.empty();
  if (!gap.empty()) recover_from_gap(gap);
  if (is_sought || !gap.empty()) discard_deferred_rows();
  // Only the transaction ids of the same cluster tell what was attached since the position.
  const bool tells_attachments = goes_on && (gap.empty() || position_.transaction_id_horizon != 0) &&
                                 feed_.seek.empty() &&
                                 (!has_run || position_.server_identity.starts_with(server_.system_identifier + " "));
  position_.server_identity = server_.text();
  position_.server_instance = server_.postmaster_start_time;
  position_.server_major_version = major_version(session());
  register_or_create_marker(state);

  if (state.is_invalidated) slot_.drop_slot();
  if (!tables_.pattern().empty())
    relations_.refresh_children();  // It tells which tables of the pattern have been detached.
  choose_member_tables(has_run && gap.empty());
  const bool was_unpublished = publish_and_detect_gap() && !is_new;
  has_publication_gap_ = was_unpublished && goes_on && gap.empty();
  if (was_unpublished && !has_publication_gap_) {
    // A slot fails on the changes between its own creation and that of a later publication, so a new source skips them.
    if (!goes_on)
      read_up_to_lsn_ = std::max(read_up_to_lsn_, target_end_lsn_ = ServerIdentity::of(*stream_).flushed_lsn);
    await_open_transactions();
  }
  position_.publication_coverage = has_publication_gap_ ? "0" : publication_coverage_.text();
  if (position_.table_oid == 0 && tables_.pattern().empty()) position_.table_oid = single_table_.oid;
  if (!tells_attachments) attached_partitions_.pass_over_present();
  check_server();
  slot_lsn_at_start_ = state.confirmed_flush_lsn;
  read_up_to_lsn_ = std::max(read_up_to_lsn_, slot_lsn_at_start_);
  const std::string snapshot = is_new ? create_slot() : "";
  if (!is_new && !state.is_failover_slot && position_.server_major_version >= kMinVersionForFailoverSlots &&
      !session().is_read_only())
    stream_->run("ALTER_REPLICATION_SLOT \"" + slot_.name() + "\" (FAILOVER true)");
  if (position_.reads_existing_rows) open_snapshot(snapshot);
}

// Checks the saved position against this server's history, and sets read_up_to_lsn_. Like the next three functions, it
// returns why rows may be missing between the position and what the slot will send, or an empty text.
std::string PostgresReader::resume_from_position(const ReplicationSlot::State& state) {
  if (position_.server_instance != server_.postmaster_start_time && !position_.server_instance.empty()) {
    // Transaction ids are used again after a restore. The record's horizon is valid only if the record was restored
    // with the data files.
    const bool has_own_record =
        recorded_position_ && position_record_.is_in_database() &&
        first_integer(connection_->statements().get(kIsRecordFromDataFilesSql).add(slot_.name())) == 1;
    if (recorded_position_ && !has_own_record)
      recorded_position_->transaction_id_horizon = recorded_position_->server_major_version = 0;
    position_.transaction_id_horizon =
        recorded_position_ ? std::min(position_.transaction_id_horizon, recorded_position_->transaction_id_horizon) : 0;
  }
  if (!position_.server_identity.starts_with(server_.system_identifier + " ")) return resume_in_other_cluster(state);
  if (position_.server_instance != server_.postmaster_start_time) require_record_of_position();
  if (timeline_of(position_) > server_.timeline && !feed_.adopts)
    refuse_other_server("it is of a later timeline, so this may be a former primary");
  const SharedHistory history = shared_history(position_, server_, wal_queries_for(login_, server_, slot_));
  read_up_to_lsn_ = history.safe_resume_lsn;
  // A record in this database was written in this server's history, so its places are valid here.
  if (recorded_position_ && position_record_.is_in_database()) {
    const Lsn delivered =
        recorded_position_->server_identity == server_.text() ? parse_lsn(recorded_position_->log_coordinate) : 0;
    read_up_to_lsn_ = std::max(
        read_up_to_lsn_, std::min(std::max(delivered, recorded_confirmed_lsn()), parse_lsn(position_.log_coordinate)));
  }
  if (history.has_diverged) {
    handle_lost_commits();
    warn("the database has lost commits that were read, as by a restore or a failover");
  }
  return gap_before_slot(state, history);
}

// Another cluster means a gap, except after pg_upgrade from version 17 or later. That keeps the slot, and only if the
// slot has been read to its end.
std::string PostgresReader::resume_in_other_cluster(const ReplicationSlot::State& state) {
  if (!is_same_database()) refuse_other_server("it is of another cluster");
  const std::uint64_t earlier = recorded_position_ ? recorded_position_->server_major_version : 0;
  position_.last_transaction.clear();
  position_.publication_coverage.clear();
  if (earlier == 0) {
    handle_lost_commits();
    position_.transaction_id_horizon = position_.table_oid = 0;
  }
  if (state.has_slot && !state.is_invalidated && earlier >= kMinVersionForFailoverSlots &&
      earlier < major_version(session()))
    return {};
  return "the database is in another cluster now, as after an upgrade or a restore from a dump";
}

// `known` is the place up to which this server's log has no unread row. A reader never confirms more than its store has
// saved, so a slot that is ahead of the store's position shows a gap. The record, however, may lag behind the slot. A
// position from there shows that the slot was created anew only if even its restart_lsn is ahead.
std::string PostgresReader::gap_before_slot(const ReplicationSlot::State& state, const SharedHistory& history) const {
  const std::string slot = "slot " + slot_.name();
  if (state.is_invalidated)
    return "the server gave up " + slot + " and removed its log, as past max_slot_wal_keep_size";
  if (!state.has_slot) return slot + " is gone, as after a failover or pg_drop_replication_slot()";
  const Lsn known = std::max(history.fully_read_lsn, read_up_to_lsn_);
  if (!is_position_from_record_ && position_keeper_ == PositionKeeper::caller && !history.has_diverged)
    return state.confirmed_flush_lsn <= known
               ? ""
               : slot + " is ahead of the store's position, as after a restore of the store, or if it was made anew";
  if (is_position_from_record_ && !position_.store_origin.empty() && !position_.was_drained_at_stop &&
      state.confirmed_flush_lsn > known)
    return "the store that was fed before had not delivered all that it had read";
  // Without a record, a slot that is ahead may just have been advanced by another relay, which is no gap.
  const bool can_tell = recorded_position_ || history.has_diverged;
  return can_tell && state.restart_lsn > known ? slot + " begins behind the position, as if it was made anew" : "";
}

// Without a position or a record, only the slot and the publication show whether a reader has run before.
std::string PostgresReader::begin_without_position(const ReplicationSlot::State& state) {
  if (recorded_position_ || state.has_marker_slot || !feed_.seek.empty()) return {};
  if (state.is_invalidated || (!state.has_slot && state.is_publication_ours)) return gap_before_slot(state, {});
  if (!state.has_slot || !(state.has_been_read || state.is_publication_ours)) return {};
  if (position_.reads_existing_rows && !(state.is_publication_ours && position_keeper_ == PositionKeeper::log))
    warn("slot " + slot_.name() + " has been read before, so the source goes on from it, and does not read the rows " +
         "that are in the table; `waybill consume URL --seek table` has it do that");
  position_.reads_existing_rows = false;
  return {};
}

// Applies --seek, whose argument is a time, `end` or an LSN. A slot can't go back. So for a time that the log may
// already have passed, the rows are read from the table, by their create_time.
void PostgresReader::seek(const ReplicationSlot::State& state) {
  const std::string& place = feed_.seek;
  if (const std::optional<Timestamp> time = parse_time(place)) {
    const bool is_in_log = *time >= SystemClock{}.now() ||
                           (position_.last_commit_time != Timestamp{} && *time > position_.last_commit_time);
    if (!is_in_log && !tables_.any_table().has_create_time())
      throw ConfigError("a slot can't go back, and the table has no create_time to find the rows since " + place +
                        "; `--seek table` reads them all");
    position_.reads_existing_rows = !is_in_log;
    if (is_in_log && position_.server_identity == server_.text())
      read_up_to_lsn_ = std::min(parse_lsn(position_.log_coordinate), target_end_lsn_);
  } else {
    if (place == "end") {
      position_.transaction_id_horizon =
          static_cast<std::uint64_t>(connection_->statements().integer(kOldestRunningXidSql));
      target_end_lsn_ = end_of_log(session());
    }
    read_up_to_lsn_ = place == "end" ? target_end_lsn_ : parse_lsn(place);
    if (read_up_to_lsn_ == 0 || (place != "end" && place.find('/') == std::string::npos))
      throw ConfigError("'" + place + "' is no place in this log; give an LSN such as 0/16B3748, a time, end or table");
    if (read_up_to_lsn_ > target_end_lsn_) throw ConfigError("the log ends at " + lsn_text(target_end_lsn_));
    if (place != "end" && (!state.has_slot || state.is_invalidated || read_up_to_lsn_ < state.confirmed_flush_lsn))
      throw ConfigError(
          "a slot can't go back, and " + slot_.name() +
          (state.confirmed_flush_lsn == 0 ? " is not there" : " is at " + lsn_text(state.confirmed_flush_lsn)) +
          "; a time or `table` reads earlier rows from the table");
  }
  position_.last_transaction.clear();
  position_.publication_coverage.clear();
}

// Registers the reader. If no store and no record can keep the position, the marker slot remembers instead that the
// existing rows are still to be read.
void PostgresReader::register_or_create_marker(const ReplicationSlot::State& state) {
  const std::string refusal = register_reader();
  has_marker_slot_ = state.has_marker_slot;
  if (refusal.empty() || position_keeper_ == PositionKeeper::caller) return;
  // An existing record that can't be updated would send the next reader back to an old position.
  if (recorded_position_) throw_record_not_writable(refusal);
  const bool is_others =
      state.has_slot && !state.is_invalidated && !state.has_marker_slot && position_.log_coordinate.empty();
  if (position_.reads_existing_rows && is_others && feed_.seek.empty()) {
    position_.reads_existing_rows = false;
    warn(
        "the rows that are in the table are not read, as no record says whether they have been: it can't be kept "
        "in waybill_log_position, since " +
        refusal + "; name a file with position_file=, or use `--seek table`");
  }
  if (position_.reads_existing_rows && !std::exchange(has_marker_slot_, true)) slot_.create_marker_slot();
}

/// Adds the missing tables to the publication. Returns whether inserts may have gone unpublished since the position.
bool PostgresReader::publish_and_detect_gap() {
  publication_coverage_ = slot_.coverage(tables_);
  if (publication_coverage_.unpublished_tables.empty())
    return publication_coverage_.may_have_gap_since(position_.publication_coverage);
  change_schema(session(), [&] { slot_.publish_missing_tables(tables_); });
  publication_coverage_ = slot_.coverage(tables_);
  return true;
}

/// Creates the slot. If the existing rows are to be read, returns the name of a snapshot that shows exactly what was
/// committed before the slot's first transaction.
std::string PostgresReader::create_slot() try {
  const bool exports = position_.reads_existing_rows;
  std::string options = exports ? "EXPORT_SNAPSHOT" : "NOEXPORT_SNAPSHOT";
  if (position_.server_major_version >= kMinVersionForFailoverSlots && !session().is_read_only())
    options = std::string("(FAILOVER true, SNAPSHOT '") + (exports ? "export" : "nothing") + "')";
  const auto made = stream_->run("CREATE_REPLICATION_SLOT \"" + slot_.name() + "\" LOGICAL pgoutput " + options);
  slot_lsn_at_start_ = read_up_to_lsn_ = parse_lsn(made.at(1));
  return made.at(2);
} catch (const ServerError& error) {
  if (!error.traits().lock_timeout) throw;
  throw StorageError(error.code(), "a new slot must wait for all open transactions, and one outlasts timeout=");
}

/// Takes the snapshot of this name. With an empty name the snapshot is taken now, so it overlaps with the stream.
logs::TableRead::Snapshot PostgresReader::begin_snapshot(const std::string& name) {
  auto connection = std::make_unique<Connection>(login_);
  connection->pipeline().begin("REPEATABLE READ, READ ONLY");
  if (!name.empty()) connection->pipeline().execute("SET TRANSACTION SNAPSHOT " + sql_literal(name));
  // With row_security off, a policy that would hide rows causes an error, and not a silent loss. The server counts as
  // idle while a slow reader takes the last rows of a table from the network's buffers.
  connection->pipeline().execute(
      "SET LOCAL statement_timeout = 0; SET LOCAL idle_in_transaction_session_timeout = '1h'; "
      "SET LOCAL row_security = off");
  // Only a query takes the snapshot, which must not be newer than what is read ahead of the log.
  connection->pipeline().execute("SELECT 1");
  const int socket = PQsocket(connection->handle());
  return {std::move(connection), socket};
}

/// Begins to read the tables in that snapshot.
void PostgresReader::open_snapshot(const std::string& name) {
  logs::TableRead::Snapshot snapshot = begin_snapshot(name);
  // If the table was replaced by a copy, all its rows have a new xmin, and the horizon can't select those of the gap.
  const bool is_replaced =
      position_.table_oid != 0 && position_.table_oid != single_table_.oid && tables_.any_table().has_rising_ranks();
  if (is_replaced && position_.fills_gap) require_skip_floors("the table was replaced by one that was not published");
  const bool knows_gap = position_.transaction_id_horizon != 0 && !is_replaced;
  begin_table_read(std::move(snapshot), knows_gap ? written_since_xid_sql(position_.transaction_id_horizon) : "");
  if (position_.fills_gap && tables_.pattern().empty()) position_.table_oid = single_table_.oid;
  if (is_replaced) position_.transaction_id_horizon = 0;
  if (!name.empty())
    stream_->run("IDENTIFY_SYSTEM");  // Any command ends the transaction that has exported the snapshot.
  // After --seek, this reader only saves its position. Before a publication gap, the stream will not take all rows.
  if (name.empty() && feed_.seek.empty() && !has_publication_gap_) leave_logged_rows_to_log();
}

// Waits for the transactions that began before the table was published. The log lacks their inserts, so the snapshot
// must be taken after they have ended.
void PostgresReader::await_open_transactions() {
  if (session().is_read_only()) return;
  const std::int64_t newest = connection_->statements().integer(kAssignXidSql);
  const Duration until = steady_time() + options_.settings.timeout * 4 / 5;
  while (connection_->statements().integer(kOldestRunningXidSql) < newest) {
    if (steady_time() >= until)
      throw StorageError(ErrorCode::busy,
                         "a new publication must wait for all open transactions, and one outlasts timeout=");
    std::this_thread::sleep_for(std::chrono::milliseconds{20});
  }
}

// ---------------------------------------------------------------------------------------------------------------------
// This part starts following a new table, such as a new shard, whose name matches the source's
// pattern of tables (docs/concepts/log-tables.md). Meanwhile the stream continues for the "members": the tables that
// are followed already.
//
// The log lacks the rows that the table got before it was published, and the later rows must not overtake those. So the
// table joins in steps:
// 1. It is verified (log_reader.cpp) and published. From then on its logged rows are "deferred": the reader skips
//    them, but does not let the slot advance past them.
// 2. Once the transactions that wrote to it before the publication have ended, its rows are read from the table.
// 3. The table is "resumed": the stream goes back to the first deferred row, and takes only this table's rows until it
//    is where it was.
//
// Unlike a buffer for the deferred rows, this needs no memory and survives a restart. But the other tables wait during
// step 3.

std::map<std::string, std::uint64_t> PostgresReader::matching_relations() {
  const std::vector<std::string> names = tables_.matching_table_names();
  std::vector<std::string> quoted;
  for (const std::string& name : names) quoted.push_back(dialect().quoted_table(name));
  const std::string list = backends::list_of(quoted, "\n");
  std::map<std::string, std::uint64_t> all;
  for (const Query row(connection_->statements().get(kTableOidsSql).add(list)); row->next();)
    all.emplace(names.at(all.size()), row->count(0));
  std::erase_if(all, [&](const auto& one) { return position_.suspended_tables.contains(one.first); });
  return all;
}

// Sets LogPosition::followed_tables at a start. `goes_on` is false at a first start and after a gap, when all tables
// are treated alike.
void PostgresReader::choose_member_tables(bool goes_on) {
  auto& members = position_.followed_tables;
  if (tables_.pattern().empty()) return members.clear();
  const auto is_as_recorded = [&](const std::map<std::string, std::uint64_t>& some) {
    tables_.restrict_to(some);
    const ReplicationSlot::PublicationCoverage now = slot_.coverage(tables_);
    return now.unpublished_tables.empty() && !now.may_have_gap_since(position_.publication_coverage);
  };
  // A position of a single table, or of an earlier release, lists no members. They are then the tables whose entries in
  // the publication are as old as the position.
  if (goes_on && members.empty())
    for (const auto& one : matching_relations())
      if (is_as_recorded({one})) members.insert(one);
  if (!goes_on || members.empty() || !is_as_recorded(members)) {
    std::map<std::string, std::uint64_t> all = matching_relations();
    if (!members.empty())
      std::erase_if(all, [&](const auto& one) {
        return !members.contains(one.first) && !may_follow_new_table(one.first, one.second);
      });
    members = std::move(all);
  }
  tables_.restrict_to(members);
}

// Only check_server() calls this, after it has found that the publication of the members is unchanged.
void PostgresReader::discover_new_tables() {
  const std::map<std::string, std::uint64_t> present = matching_relations();
  std::erase_if(joining_tables_, [&](const auto& one) { return !present.contains(one.first); });
  const std::size_t members_before = position_.followed_tables.size();
  for (const auto& [name, oid] : present) {
    if (position_.stray_shards.erase(std::to_string(oid)) != 0) report_stray_rows(name);
    if (position_.followed_tables.contains(name)) continue;
    if (!joining_tables_.contains(name) && !may_follow_new_table(name, oid)) continue;
    JoiningTable& joining = joining_tables_[name];
    if (joining.oid != oid) joining = {oid};
    if (!joining.first_published_xid) publish_joining_table(name, joining);
  }
  if (position_.followed_tables.size() != members_before) forget_dropped_members();
  std::erase_if(position_.unread_tables, [&](const std::string& name) { return !present.contains(name); });
  for (const auto& [name, joining] : joining_tables_)
    if (!joining.obstacle.empty()) obstacle_ = joining.obstacle;
}

// Returns whether a table that is no member may join. A member under a new name may, and so may a table that the
// operator has asked for. Any other is "suspended", which means that its rows are not sent, if it is a detached
// partition, if its rows look like copies, or if it had rows before it got its name. This is checked before the table
// is published, so that the source never changes a backup or a history table.
bool PostgresReader::may_follow_new_table(const std::string& name, std::uint64_t oid) {
  const auto former =
      std::ranges::find_if(position_.followed_tables, [&](const auto& one) { return one.second == oid; });
  if (former != position_.followed_tables.end()) {
    if (const auto unverified = position_.unverified_tables.find(former->first);
        unverified != position_.unverified_tables.end())
      position_.unverified_tables[name] = unverified->second;
    return true;
  }
  if (position_.unread_tables.contains(name) || tables_.is_listed_in("own_tables", name)) return true;
  mark_unverified(name);
  if (position_.unverified_tables[name] == logs::kNeedsNoVerification) return true;
  if (relations_.was_partition(oid)) return suspend_table(name, logs::SuspensionReason::detached_partition), false;
  if (!verify_or_suspend(name)) return false;
  Statements& statements = connection_->statements();
  const std::optional<std::string> renamed =
      first_text(statements.get(kLastRenameXidSql).add(static_cast<std::int64_t>(oid)));
  const bool had_rows = renamed && backends::tolerating({ErrorCode::denied, ErrorCode::schema}, [&] {
                          const std::string sql = "SELECT /* report */ 1 FROM " + dialect().quoted_table(name) +
                                                  " WHERE age(xmin) > age(?::text::xid) LIMIT 1";
                          return first_integer(statements.driver().prepare(sql)->add(*renamed)).has_value();
                        });
  if (had_rows) suspend_table(name, logs::SuspensionReason::renamed_with_rows);
  return !had_rows;
}

/// Step 1: adds the table to the publication. If the log has all of its rows that are wanted, it becomes a member at
/// once. Otherwise `first_published_xid` gets a new transaction id, and step 2 waits for the writers below that.
void PostgresReader::publish_joining_table(const std::string& name, JoiningTable& joining) try {
  Statements& statements = connection_->statements();
  logs::LogTables alone(statements, options_, log_server().table);
  alone.restrict_to({{name, joining.oid}});
  joining.obstacle.clear();
  const std::vector<Finding> findings = slot_.check_requirements(alone, true);
  for (const Finding& one : findings)
    if (one.level == Finding::Level::error) joining.obstacle = one.detail + "; " + one.advice;
  if (!joining.obstacle.empty()) return;
  warn_of_unlogged_rows(findings);
  const bool was_published = slot_.coverage(alone).unpublished_tables.empty();
  if (!was_published)
    change_schema(session(), [&] {
      session().pipeline().execute("SET LOCAL lock_timeout = '200ms'");
      slot_.publish_missing_tables(alone);
    });
  const auto has_its_oid = [&](const auto& member) { return member.second == joining.oid; };
  const auto former = std::find_if(position_.followed_tables.begin(), position_.followed_tables.end(), has_its_oid);
  const bool is_renamed = former != position_.followed_tables.end();
  if (is_renamed && position_.unread_tables.contains(former->first))
    position_.unread_tables.insert(name);
  else if (is_renamed && was_published)
    return add_member_table(name);
  const std::string table = dialect().quoted_table(name);
  const bool skips_rows = position_.skip_floors.contains(name) && tables_.is_listed_in("new_rows_of", name);
  if (!position_.unread_tables.contains(name) &&
      (skips_rows || first_integer(statements.get(kAreAllInsertsLoggedSql).add(slot_.publication(), table)) == 1))
    return add_member_table(name);
  // A standby assigns no transaction ids, and does not show the locks of its primary.
  joining.first_published_xid = session().is_read_only() ? 0 : statements.integer(kAssignXidSql);
} catch (const ServerError& error) {
  if (error.traits().lock_timeout) return;  // The next discover_new_tables() tries again.
  if (error.code() != ErrorCode::denied) throw;
  joining.obstacle = "the new table " + name + " can't be published: " + error.what() +
                     "; as the owner: ALTER PUBLICATION " + dialect().quoted(slot_.publication()) + " ADD TABLE " +
                     dialect().quoted_table(name);
}

// Handles a table's description, which the log has before its first row, so that a new table is noticed in time.
void PostgresReader::notice_table_in_log(const std::string& name, std::uint64_t oid) {
  const auto is_known = [&] {
    return position_.followed_tables.contains(name) || position_.suspended_tables.contains(name);
  };
  if (is_known() || !tables_.matches_pattern(name)) return;
  check_server();
  // A table that has been dropped again is verified by its logged rows, unless this is a former name of a member.
  const auto has_its_oid = [&](const auto& member) { return member.second == oid; };
  if (!is_known() && !joining_tables_.contains(name) && std::ranges::none_of(position_.followed_tables, has_its_oid) &&
      std::ranges::none_of(joining_tables_, [&](const auto& one) { return one.second.oid == oid; }))
    mark_unverified(name);
}

// Notes a row of a member whose name no longer matches the pattern. It is not followed under that name, since it may
// now be an archive or belong to another source. discover_new_tables() reports a loss if it matches again.
void PostgresReader::record_row_of_renamed_table(std::uint64_t oid) {
  if (std::ranges::none_of(position_.followed_tables, [&](const auto& member) { return member.second == oid; })) return;
  if (position_.stray_shards.insert(std::to_string(oid)).second) has_pending_join_step_ = true;
}

bool PostgresReader::has_joining_tables() const {
  return !joining_tables_.empty() || !position_.unread_tables.empty() || !position_.deferred_table_lsns.empty() ||
         !position_.resumed_table_lsns.empty() || attached_partitions_.wanted_rows().has_value();
}

bool PostgresReader::waits_for_table(const std::string& name) const {
  return joining_tables_.contains(name) || position_.unread_tables.contains(name) ||
         suspension_reason_of(name) == logs::SuspensionReason::unknown_parent;
}

/// Returns whether the open transaction's changes of that table are to be taken now. While the stream repeats a part of
/// the log (step 3), only those of the resumed tables are, each from its first deferred commit on. Otherwise the
/// changes of a table that waits are deferred, and LogPosition::deferred_table_lsns keeps the first such commit's LSN.
bool PostgresReader::accept_or_defer_change(const std::string& name) {
  if (!position_.resumed_table_lsns.empty() && last_begin_.commit_lsn < read_up_to_lsn_) {
    const auto resumed = position_.resumed_table_lsns.find(name);
    return resumed != position_.resumed_table_lsns.end() && resumed->second <= last_begin_.commit_lsn;
  }
  position_.resumed_table_lsns.clear();
  if (!waits_for_table(name) && !position_.deferred_table_lsns.contains(name)) return true;
  Lsn& from = position_.deferred_table_lsns.try_emplace(name, last_begin_.commit_lsn).first->second;
  from = std::min(from, last_begin_.commit_lsn);  // A restart of the server may have set the stream back.
  return false;
}

// Takes the next step of joining. It is called each time the stream has caught up, so that the earlier events of other
// tables come first. The wanted rows of an attached partition (attached_partitions.hpp) are read last.
void PostgresReader::continue_joining() {
  check_server();
  if (replay_deferred_rows()) return;
  if (!needs_table_read()) add_ready_member_tables();
  has_pending_join_step_ = needs_table_read();
  if (has_pending_join_step_) return open_snapshot({});
  if (std::optional<logs::TableRead::Part> rows = attached_partitions_.wanted_rows()) {
    has_pending_join_step_ = true;
    begin_part_read(begin_snapshot({}), *std::move(rows));
  }
}

// Step 2: makes a member of each joining table whose earlier writers have ended, and enters it into
// LogPosition::unread_tables, so that its rows are read from the table.
void PostgresReader::add_ready_member_tables() {
  std::vector<std::string> ready;
  for (auto& [name, joining] : joining_tables_) {
    if (joining.first_published_xid && !has_writers_older_than(name, *joining.first_published_xid))
      ready.push_back(name);
    else if (joining.obstacle.empty() && !std::exchange(joining.has_warned, true))
      warn("the new table " + name + " is followed once the open transactions that hold it have ended");
  }
  if (ready.empty()) return;
  for (const std::string& name : ready) {
    // The transactions that have just ended may have filled it with copies.
    if (!verify_or_suspend(name)) {
      joining_tables_.erase(name);
      continue;
    }
    position_.unverified_tables.erase(name);
    if (position_.unread_tables.insert(name).second)
      report_loss("table '" + name +
                  "' was not in its publication from its first row on; the rows that are still in it are read");
    add_member_table(name);
  }
  position_.table_read_cursor.clear();
  forget_dropped_members();
}

bool PostgresReader::has_writers_older_than(const std::string& name, std::int64_t before) {
  const std::string table = dialect().quoted_table(name);
  const std::string xid = std::to_string(before);
  return first_integer(connection_->statements().get(kCountOlderWritersSql).add(table, xid)) != 0;
}

/// Step 3: restarts the stream at the first deferred row of the tables that no longer wait. Returns false if there is
/// no such table.
bool PostgresReader::replay_deferred_rows() {
  for (const auto& one : std::exchange(position_.deferred_table_lsns, {}))
    (waits_for_table(one.first) ? position_.deferred_table_lsns : position_.resumed_table_lsns).insert(one);
  if (position_.resumed_table_lsns.empty()) return false;
  // The last transaction will come again, and this time other rows of it are taken.
  position_.transaction_rows_read = 0;
  set_current_transaction({}, {});
  received_lsn_ = 0;
  relations_.clear();
  open_replication_connection(stream_, login_, session().is_pooled());
  if (ServerIdentity::of(*stream_).postmaster_start_time != server_.postmaster_start_time)
    throw StorageError(ErrorCode::unavailable, "the URL has led to two servers, as during a failover");
  open_stream();
  return true;
}

/// Gives up the deferred rows, because the part of the log that has them is gone or skipped.
void PostgresReader::discard_deferred_rows() {
  for (const auto& [name, from] : std::exchange(position_.deferred_table_lsns, {}))
    if (suspension_reason_of(name) == logs::SuspensionReason::unknown_parent) forget_table(name);
  position_.resumed_table_lsns.clear();
}

void PostgresReader::add_member_table(const std::string& name) {
  position_.followed_tables[name] = joining_tables_.at(name).oid;
  joining_tables_.erase(name);
  tables_.restrict_to(position_.followed_tables);
  publication_coverage_ = slot_.coverage(tables_);
  position_.publication_coverage = publication_coverage_.text();
}

// Members that no longer exist are forgotten only when other tables have joined. So a table that is renamed and then
// renamed back is not taken for a new one.
void PostgresReader::forget_dropped_members() {
  const std::vector<std::string> present = tables_.matching_table_names();
  std::erase_if(position_.followed_tables,
                [&](const auto& one) { return !std::binary_search(present.begin(), present.end(), one.first); });
  tables_.restrict_to(position_.followed_tables);
}

// ---------------------------------------------------------------------------------------------------------------------
// This part finds the rows which are both in a snapshot and in the unread log, so that the table
// read leaves them out. A row's xmin can't tell that: an UPDATE gives an old row a new one, and the log has no insert
// of such a row. So the slot is read to its end without confirming anything, and the stream then begins again.

// Call it between two transactions of the stream, once the snapshot is taken.
void PostgresReader::leave_logged_rows_to_log() {
  const bool was_streaming = stream_->is_streaming();
  const auto reconnect = [&] {
    relations_.clear();
    received_lsn_ = 0;
    open_replication_connection(stream_, login_, session().is_pooled());
    if (ServerIdentity::of(*stream_).postmaster_start_time != server_.postmaster_start_time)
      throw StorageError(ErrorCode::unavailable, "the URL has led to two servers, as during a failover");
    await_inactive_slot(session(), slot_.name());
  };
  Lsn reached = read_up_to_lsn_;
  for (const auto* lagging : {&position_.deferred_table_lsns, &position_.resumed_table_lsns})
    for (const auto& [name, from] : *lagging) reached = std::min(reached, from);
  const Lsn end = end_of_log(session());
  if (reached >= end) return;
  if (was_streaming) reconnect();
  // What the relations tell of the tables must enter the position only when the stream gets there.
  const auto before = std::tuple(last_begin_, position_.table_oid, position_.last_bulk_removal);
  try {
    stream_->stream(slot_.name(), slot_.publication(), reached);
    for (Duration asked_at{}; reached < end || is_in_transaction_;) {
      if (steady_time() - asked_at >= std::min<Duration>(options_.settings.timeout, logs::kLockIdleLimit) / 8) {
        stream_->send_status(0, 0, true);
        (void)end_of_log(session());  // The server ends the connection that has the lock if it is idle for long.
        asked_at = steady_time();
      }
      const std::optional<std::string_view> bytes = stream_->next(options_.settings.timeout / 8);
      if (logs::ByteReader message(bytes.value_or("")); bytes && !leave_change_to_log(message, reached)) break;
    }
  } catch (const ServerError& error) {
    // The slot can't decode what was written without a publication. The stream reports that gap when it gets there.
    if (!error.traits().is_object_missing) throw;
  }
  std::tie(last_begin_, position_.table_oid, position_.last_bulk_removal) = before;
  is_in_transaction_ = false;
  reconnect();
  if (was_streaming) open_stream();
}

/// Handles a message of the kinds that handle_stream_message() describes. Returns whether to read on.
bool PostgresReader::leave_change_to_log(logs::ByteReader& message, Lsn& reached) {
  const bool is_keepalive = message.byte() == 'k';
  const Lsn sent = message.big_endian(8);
  message.bytes(8);
  if (is_keepalive) {
    if (!is_in_transaction_) reached = std::max(reached, sent);
    if (message.byte() != 0) stream_->send_status(sent, 0, false);
    return true;
  }
  message.bytes(8);
  const std::uint8_t kind = message.byte();
  if (kind == 'B') last_begin_ = read_begin(message);
  if (kind == 'B' || kind == 'C') is_in_transaction_ = kind == 'B';
  if (kind == 'C') reached = std::max(reached, sent);
  if (kind == 'R') relations_.handle_relation_message(read_relation(message), single_table_.name);
  if (kind != 'I') return true;
  const LoggedRelations::FollowedRelation* followed = relations_.followed_relation_of(message.big_endian(4));
  // The stream may not take the rows of a relation that has not always been a part of the table.
  if (followed == nullptr || followed->has_unknown_parent || !followed->flaw.empty() ||
      (followed->attach_xid != 0 && static_cast<std::int32_t>(last_begin_.xid - followed->attach_xid) < 0))
    return true;
  Lsn unread = read_up_to_lsn_;
  for (const auto* lagging : {&position_.deferred_table_lsns, &position_.resumed_table_lsns})
    if (const auto from = lagging->find(followed->name); from != lagging->end())
      unread = std::min(unread, from->second);
  read_new_tuple(message, values_);
  if (last_begin_.commit_lsn < unread || values_.size() != followed->columns.size()) return true;
  return leave_row_to_log(decode_values(*followed), values_, kServerEpoch + Duration{last_begin_.commit_time_micros});
}

}  // namespace waybill::postgres
