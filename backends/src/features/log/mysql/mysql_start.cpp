// The part of MysqlReader that runs before streaming: it takes the reader's lock, checks that the saved position
// belongs to this server's log, and decides where to continue.
//
// The "record" is the reader's row in the table waybill_log_position, which holds a copy of its position. A "gap" is
// a part of the log that can no longer be read, whose rows are then read from the table. See
// docs/concepts/log-position.md.
//
// With PositionKeeper::caller a durable store keeps the position too, and with PositionKeeper::log only the record
// does. A table's "shape" is its list of columns at the position. The "members" are the followed tables of a pattern.

#include "features/log/mysql/mysql_reader.hpp"

namespace waybill::mysql {
namespace {

/// A named lock holds on one node only. In a cluster with several primaries, the reader therefore rewrites its record
/// regularly, and other readers stay away until the record is older than kRecordExpiry.
constexpr Duration kRecordRenewalInterval = std::chrono::seconds{5};
constexpr Duration kRecordExpiry = std::chrono::seconds{30};
constexpr const char* kFormerPrimaryReason =
    "it has nothing from the server that was followed last, so it may be a former primary";

}  // namespace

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

}  // namespace waybill::mysql
