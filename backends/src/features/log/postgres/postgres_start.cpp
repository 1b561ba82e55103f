// The part of PostgresReader that runs before streaming: it takes the reader's lock, decides where to continue, and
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

#include <thread>

#include "features/log/postgres/postgres_reader.hpp"
#include "features/log/postgres/postgres_sql.hpp"
#include "features/log/postgres/slot_advice.hpp"
#include "postgres/postgres_schema.hpp"

namespace waybill::postgres {
namespace {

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

}  // namespace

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

}  // namespace waybill::postgres
