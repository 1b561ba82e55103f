// Implements LogReader, the part of reading a database's log that is the same for PostgreSQL and MySQL. It chooses the
// position at which to continue, turns inserted rows into batches of events, and keeps a copy of the position (the
// "record") with the followed database. Each reader that takes over raises the position's fencing token.
//
// Rows from before the first start, or from a "gap" that the server has discarded from its log, are read from the
// table. A table's "floor" keeps out the rows that the operator chose to skip (log_scope.cpp). A "reference" finds an
// event's row again, and a "milestone" is a batch whose position the caller must save before it reads on.

#include "features/log/log_reader.hpp"

#include <utility>

#include "core/internal/log_advice.hpp"
#include "core/internal/source_notes.hpp"
#include "core/internal/wording.hpp"
#include "waybill/limits.hpp"
#include "core/internal/owner.hpp"

namespace waybill::logs {
namespace {

constexpr Duration kServerCheckIntervalAfterRows = std::chrono::seconds{1};
constexpr Duration kServerCheckInterval = std::chrono::seconds{5};
/// A row waits at most this long for more rows to join its batch, while the reader passes other tables' changes.
constexpr Duration kMaxBatchDelay = std::chrono::milliseconds{20};
/// Writers round NOW(), and MariaDB logs whole seconds, so a due time this close to the commit means "at once".
constexpr Duration kMinScheduledDelay = std::chrono::seconds{1};
constexpr std::size_t kMaxRememberedRowHashes = 250'000;

/// Texts that are too long for an event count too, because such a row is stored whole as a dead event.
std::size_t bytes_of(const LogEvent& row) {
  const NewEvent& event = row.event;
  std::size_t bytes = sizeof row + row.reference.size() + event.event_payload.size();
  bytes += event.event_headers ? event.event_headers->size() : 0;
  for (const FieldLimit& field : field_limits()) bytes += field.get(event).size();
  return bytes;
}

/// Returns whether the number is a UUID that was made of chance or of a time (the versions 1, 4, 6 and 7). Two tables
/// have such a number only if its row was copied, as when shards are rebalanced.
bool is_unique_uuid(std::string_view number) {
  const auto has = [&](std::size_t at, std::string_view any) { return any.find(number[at]) != std::string_view::npos; };
  return number.size() == 36 && has(8, "-") && has(13, "-") && has(14, "1467") && has(18, "-") && has(19, "89abAB") &&
         has(23, "-");
}

}  // namespace

LogReader::LogReader(std::shared_ptr<remote::Connection> connection, LogOptions options, PositionKeeper keeper,
                     ServerTraits server)
    : connection_(std::move(connection)),
      options_(std::move(options)),
      position_keeper_(keeper),
      tables_(connection_->statements(), options_, server.table),
      position_record_(*connection_, options_, server.record_sql) {}

void LogReader::start(const std::string& position) {
  if (feed_.reader.empty()) feed_.reader = unique_owner();
  choose_position(position);
  was_position_replaced_ = is_position_from_record_ && !position.empty();
  adapt_to_changed_table();
  if (!feed_.seek.empty()) {  // The operator has given --seek: `table`, `end`, a time or a place in the log.
    position_.reads_existing_rows = feed_.seek == "table";
    position_.fills_gap = false;
    position_.table_read_cursor.clear();
    position_.seek_time = parse_time(feed_.seek).value_or(Timestamp{});
    position_.rows_read_summary = {};
    position_.skip_floors = position_.skip_floor_set_at_micros = position_.initial_skip_floors =
        position_.followed_tables = position_.unverified_tables = {};
    position_.unread_tables = position_.tables_without_floor = position_.children_with_unsent_rows = {};
  }
  apply_table_options();
  apply_late_skip();
  if (position_.reads_existing_rows) verify_unseen_tables();
  if (feed_.seek == "table") {  // No row counts as skipped or as read, not even in a gap that lies ahead.
    position_.transaction_id_horizon = 0;
    for (const std::string& name : tables_.names()) position_.skip_floors[name] = 0;
  }
  const bool is_first = position_.log_coordinate.empty();
  std::map<std::string, std::uint64_t> initial_floors;  // The floors from before the place in the log is chosen.
  if (feed_.seek.empty() ? is_first && !position_.reads_existing_rows : feed_.seek != "table")
    for (const std::string& name : tables_.names()) initial_floors[name] = current_skip_floor_of(name);
  locate_start_position();
  if (!tables_.pattern().empty() &&
      position_.tables_listed_at == Timestamp{})  // An earlier release has not recorded it.
    position_.tables_listed_at = is_first ? server_now() : std::max(position_.last_commit_time, time_of(1));
  const bool skips_existing = is_first && !position_.reads_existing_rows && !has_gap_ahead();
  if (feed_.seek.empty() ? skips_existing : feed_.seek != "table")
    for (const std::string& name : tables_.names()) record_skip_floor(name);
  for (const auto& [name, base] : initial_floors)
    if (position_.initial_skip_floors.contains(name)) position_.initial_skip_floors[name] = base;
}

void LogReader::choose_position(const std::string& given) {
  position_ = LogPosition::parse(given);
  recorded_position_ = position_record_.read();
  if (!recorded_position_) {
    if (!given.empty()) return;
    tables_.any_table().require_zone();
    position_.reads_existing_rows = options_.reads_existing_rows;
    return require_no_earlier_slot();
  }
  // A store in memory has delivered all events before its record, so any other store may take its place.
  const bool is_unnamed = position_keeper_ == PositionKeeper::caller && feed_.store.empty();
  const bool is_others = !is_unnamed && recorded_position_->store_origin != feed_.store;
  if (is_others && !recorded_position_->store_origin.empty() && !feed_.adopts)
    throw StorageError(ErrorCode::schema, "slot " + options_.slot +
                                              detail::feeds_another_store({.store = recorded_position_->store_origin,
                                                                           .file = recorded_position_->store_file}));
  const bool is_newer = recorded_position_->reader_run_id != feed_.reader &&
                        recorded_position_->fencing_token >= std::max<std::uint64_t>(position_.fencing_token, 1);
  is_position_from_record_ = given.empty() || (is_newer && (is_others || position_keeper_ == PositionKeeper::log));
  if (is_position_from_record_) position_ = *recorded_position_;
  if (is_position_from_record_ && !position_.store_origin.empty() && position_.log_coordinate.empty() && is_others)
    report_loss("the store that was fed before has not recorded what it had delivered");
}

std::string LogReader::register_reader(std::string refusal) {
  const auto is_mine = [&](const LogPosition& one) {
    return one.reader_run_id == feed_.reader && one.store_origin == feed_.store;
  };
  const bool is_registered = recorded_position_ && is_mine(*recorded_position_);
  if (!is_mine(position_) || (recorded_position_ && !is_registered))
    position_.fencing_token =
        std::max(position_.fencing_token, recorded_position_ ? recorded_position_->fencing_token : 0) + 1;
  position_.reader_run_id = feed_.reader;
  position_.store_origin = feed_.store;
  position_.store_file = feed_.file;
  position_.written_at = {};
  position_.was_drained_at_stop = false;
  position_.released_lsn.clear();
  if (position_keeper_ == PositionKeeper::caller && feed_.store.empty()) return "the store has no origin";
  // A new record has no place in the log yet. It only tells the next reader whether to begin with the table's rows.
  LogPosition record = recorded_position_.value_or(
      LogPosition{.reads_existing_rows =
                      position_.log_coordinate.empty() ? position_.reads_existing_rows : options_.reads_existing_rows,
                  .table_or_pattern = position_.table_or_pattern});
  record.reader_run_id = feed_.reader;
  record.fencing_token = position_.fencing_token;
  record.store_origin = feed_.store;
  record.store_file = feed_.file;
  record.was_drained_at_stop = false;
  if (refusal.empty() && !(is_registered && recorded_position_->fencing_token == position_.fencing_token))
    refusal = position_record_.write(record);
  can_write_position_record_ = refusal.empty();
  if (can_write_position_record_) recorded_position_ = std::move(record);
  position_.has_record_in_database = recorded_position_ && position_record_.is_in_database();
  if (!can_write_position_record_ && feed_.adopts && recorded_position_ &&
      recorded_position_->store_origin != feed_.store)
    throw_record_not_writable(refusal);
  return refusal;
}

void LogReader::write_position_record(LogPosition position) {
  if (!can_write_position_record_) return;
  if (position.released_lsn.empty() && recorded_position_) position.released_lsn = recorded_position_->released_lsn;
  const std::string refusal = position_record_.write(position);
  if (!refusal.empty() && position_keeper_ == PositionKeeper::log) throw_record_not_writable(refusal);
  if (refusal.empty()) recorded_position_ = std::move(position);
}

void LogReader::throw_record_not_writable(const std::string& why) const {
  throw StorageError(ErrorCode::denied, "the position can't be written to the table waybill_log_position, since " +
                                            why +
                                            "; follow the primary with the rights CREATE, SELECT, INSERT, UPDATE and "
                                            "DELETE on that table, or name a file with position_file=");
}

bool LogReader::is_same_database() const {
  return feed_.adopts || (recorded_position_ && position_record_.is_in_database());
}

// Unrelated servers can seem to share a history: PostgreSQL clusters that were made from one image have one system
// identifier, and MariaDB servers with the default server_id count the same GTIDs. But a standby or a restored copy of
// the followed database also has the record.
void LogReader::require_record_of_position() const {
  if (position_.has_record_in_database && position_record_.is_in_database() && !is_same_database())
    refuse_other_server(
        "it is of a database that has this source's row in waybill_log_position, and this one has none");
}

// A position with another fencing token is ignored, because it would undo the progress of a later reader.
void LogReader::confirm(const std::string& position) {
  const LogPosition safe = LogPosition::parse(position);
  if (safe.fencing_token != position_.fencing_token) return;
  if (position_keeper_ == PositionKeeper::log && !has_signed_off_) write_position_record(safe);
  release_log_before(safe);
}

void LogReader::note_delivered(const std::string& position) {
  if (LogPosition safe = LogPosition::parse(position); safe.fencing_token == position_.fencing_token)
    write_position_record(std::move(safe));
}

// The record's write is itself in the log, and pg_upgrade refuses a slot with unread changes, so the reader reads past
// it. The first write also makes the server flush its log. The second write saves the place that was reached.
std::string LogReader::sign_off(const std::string& position, const std::string& delivered) {
  if (LogPosition::parse(position).fencing_token != position_.fencing_token || !recorded_position_) return position;
  bool reads_on = position == last_returned_position_ && is_streaming_ && !table_read_;
  if (reads_on) check_server();
  std::string last = position;
  for (int round = 0; round < 2 && (round == 0 || reads_on); ++round) {
    LogPosition record = LogPosition::parse(position == delivered ? last : delivered);
    if (record.fencing_token != position_.fencing_token) record = *recorded_position_;
    record.reader_run_id.clear();
    record.was_drained_at_stop = position == delivered;
    write_position_record(std::move(record));
    reads_on = reads_on && read_to_end();
    if (reads_on) last = position_.text();
  }
  has_signed_off_ = true;
  return last;
}

/// Reads on for up to a second. Returns false if that is not allowed, or if it has put anything into the batch.
bool LogReader::read_to_end() {
  if (!target_end_of_log()) return false;
  const Duration until = steady_time() + std::chrono::seconds{1};
  const auto is_clear = [&] { return batch_.events.empty() && batch_.deleted.empty() && !batch_.is_milestone; };
  while (!update_position() && is_clear() && steady_time() < until) (void)process_next_message(until - steady_time());
  return is_clear();
}

LogBatch LogReader::read(Duration wait, std::size_t most_bytes) {
  LogBatch batch = read_events(wait, most_bytes);
  for (LogEvent& one : std::exchange(batch.events, {})) batch.rows.push_back(to_log_row(std::move(one)));
  return batch;
}

LogBatch LogReader::read_events(Duration wait, std::size_t most_bytes) {
  if (steady_time() - server_checked_at_ >=
      (has_unchecked_rows_ ? kServerCheckIntervalAfterRows : kServerCheckInterval)) {
    check_server();
    server_checked_at_ = steady_time();
    has_unchecked_rows_ = false;
  }
  if (!end_queried_at_ || steady_time() - *end_queried_at_ >= kServerCheckInterval) {
    server_time_ = query_end_of_log();
    end_queried_at_ = steady_time();
  }
  fill_batch(wait, most_bytes);
  has_unchecked_rows_ = has_unchecked_rows_ || !batch_.events.empty();
  recheck_delayed_rows();
  batch_.has_caught_up = update_position() && !table_read_ && is_streaming_;
  if (table_read_) position_.table_read_cursor = table_read_->resume_token();
  if (batch_.has_caught_up) {
    table_read_fingerprints_ = {};
    position_.table_or_pattern = tables_.name_or_pattern();
  }
  batch_.lag = measure_lag();
  if (batch_.has_caught_up) review_tables(batch_.lag->is_behind);
  batch_.trouble = trouble_;
  batch_.obstacle = obstacle_.empty() ? suspension_message_ : obstacle_;
  batch_.position = last_returned_position_ = position_.text();
  batch_bytes_ = 0;
  LogBatch batch = std::exchange(batch_, {});
  batch_.events.reserve(batch.events.size());
  return batch;
}

// While a table is read concurrently with the log, the two take turns by batch, so neither waits long for the other.
void LogReader::fill_batch(Duration wait, std::size_t most_bytes) {
  is_table_read_next_ = !is_table_read_next_;
  Duration until = steady_time() + wait;
  while (!batch_.is_milestone && batch_.events.size() + batch_.deleted.size() < options_.settings.in_flight &&
         batch_bytes_ < most_bytes) {
    const Duration now = steady_time();
    const bool has_table_row = table_read_ && !table_read_->is_waiting();
    if (has_table_row && (is_table_read_next_ || !table_read_->is_concurrent_with_log())) {
      if (now >= until + kMaxBatchDelay) break;
      read_table_row();
      continue;
    }
    if (!std::exchange(is_streaming_, true)) open_stream();
    if (!batch_.events.empty() || table_read_) until = std::min(until, now + kMaxBatchDelay);
    const bool may_end = (!batch_.events.empty() || has_table_row) && !is_in_transaction();
    if (now >= until || !process_next_message(may_end ? Duration{0} : until - now)) break;
  }
}

LogLag LogReader::measure_lag() {
  LogLag measured = lag();
  measured.is_behind = measured.is_behind || table_read_.has_value();
  if (const Timestamp commit = last_commit_time(); commit != Timestamp{} && !table_read_)
    measured.age =
        std::max(Duration{0}, server_time_ + (steady_time() - end_queried_at_.value_or(Duration{})) - commit);
  return measured;
}

void LogReader::begin_table_read(TableRead::Snapshot snapshot, std::string gap_condition) {
  table_read_.emplace(std::move(snapshot), tables_, position_,
                      TableRead::ReadOptions{std::move(gap_condition), options_.reads_existing_rows, is_streaming_});
}

bool LogReader::leave_row_to_log(LogTable& table, std::span<const Value> values, Timestamp committed) {
  if (committed < position_.seek_time || !table.is_event(values)) return true;
  if (table_read_->leave_out(table.map_row(values, committed, {}).ranked_fingerprint.fingerprint)) return true;
  warn(
      "the log has too many unread rows to tell them all from those of the table, so the newest may come before "
      "earlier rows that were deleted");
  return false;
}

void LogReader::begin_part_read(TableRead::Snapshot snapshot, TableRead::Part part) {
  table_read_.emplace(std::move(snapshot), tables_, position_,
                      TableRead::ReadOptions{part.condition, false, is_streaming_, part});
}

void LogReader::read_table_row() {
  const auto take = [this](LogTable& table, std::span<const Value> values, MappedRow row) {
    if (table_read_fingerprints_.size() < kMaxRememberedRowHashes)
      table_read_fingerprints_.push_back(row.ranked_fingerprint.fingerprint);
    else
      table_read_fingerprints_[fingerprint_overwrite_count_++ % kMaxRememberedRowHashes] =
          row.ranked_fingerprint.fingerprint;
    row.log_event.place = LogRow::kExisting + row.log_event.event.event_no;
    check_zone(table, row, std::nullopt);
    const Timestamp now = row.due_at ? SystemClock{}.now() : Timestamp{};
    add_to_batch(table, values, row, now);
  };
  try {
    if (table_read_->step(take)) return;
  } catch (const StorageError& error) {
    // A source with existing=skip has not needed the privilege SELECT until now, so the message explains it.
    if (error.code() != ErrorCode::denied || !position_.fills_gap) throw;
    throw StorageError(ErrorCode::denied, std::string("a gap can't be filled from the table: ") + error.what() +
                                              "; to go on without its rows, run `waybill consume URL --store STORE "
                                              "--seek end`");
  }
  if (const std::string warning = table_read_->order_warning();
      !warning.empty() && !std::exchange(has_warned_of_order_, true))
    warn(warning);
  for (const std::string& name : table_read_->table_names()) position_.unread_tables.erase(name);
  if (table_read_->part()) position_.children_with_unsent_rows.erase(table_read_->part()->child);
  table_read_.reset();
  if (is_streaming_) (void)target_end_of_log();  // Up to there, the log may have these rows too.
  std::sort(table_read_fingerprints_.begin(), table_read_fingerprints_.end());
  position_.reads_existing_rows = position_.fills_gap = false;
  position_.table_read_cursor.clear();
  batch_.is_milestone = true;  // Save now: a second read would send newer rows before older logged ones.
}

void LogReader::set_current_transaction(const std::string& transaction, Timestamp committed) {
  if (transaction != transaction_) row_ordinal_ = 0;
  transaction_ = transaction;
  commit_time_ = committed;
}

bool LogReader::add_row(LogTable& table, std::span<const Value> values, std::string_view flaw) {
  if (!should_emit_row(table, values)) return false;
  // Skip a row that was already read.
  if (++row_ordinal_ <= position_.transaction_rows_read && position_.last_transaction == transaction_) return false;
  if (commit_time_ < position_.seek_time || (flaw.empty() && !table.is_event(values))) return false;
  position_.seek_time = {};
  position_.last_transaction = transaction_;
  position_.last_commit_time = commit_time_;
  position_.transaction_rows_read = row_ordinal_;
  MappedRow row = table.map_row(values, commit_time_, position_.key_generation);
  if (!table_read_ && std::binary_search(table_read_fingerprints_.begin(), table_read_fingerprints_.end(),
                                         row.ranked_fingerprint.fingerprint))
    return false;
  const std::string ordinal = std::to_string(row_ordinal_);
  row.log_event.place.reserve(transaction_.size() + 1 + ordinal.size());
  row.log_event.place.append(transaction_).append(1, ' ').append(ordinal);
  if (!flaw.empty()) row.log_event.flaw = flaw;
  check_zone(table, row, commit_time_);
  return add_to_batch(table, values, row, commit_time_);
}

void LogReader::add_deleted_row(const LogTable& table, std::span<const Value> values, const MappedRow& row) {
  LogEvent& deleted = batch_.deleted.emplace_back();
  deleted.event.event_no = row.log_event.event.event_no;
  deleted.reference = reference_to(options_.settings.name, DelayedRowInfo{}, table, values, row);
  deleted.home = home_of(table, row);
}

/// Moves the row into the batch, and returns whether it is delayed.
bool LogReader::add_to_batch(LogTable& table, std::span<const Value> values, MappedRow& row, Timestamp written) {
  position_.rows_read_summary.add(row.ranked_fingerprint);
  if (!position_.skip_floors.empty()) lower_skip_floor(table, row, written);
  if (!table.name().empty() && !position_.first_row_by_table.contains(table.name()))
    record_first_row(table.name(), sample_of(table, values, row));
  row.log_event.home = home_of(table, row);
  std::optional<DelayedRowInfo> delayed;
  // A row from the table has been there for a while. It may be due by now, and its cancellation not yet committed.
  const bool is_existing = row.log_event.place.starts_with(LogRow::kExisting);
  const Timestamp since = is_existing ? std::min(written, row.created_at.value_or(written)) : written;
  if (table.has_status() && row.due_at && *row.due_at > since + kMinScheduledDelay) delayed = {*row.due_at, written};
  if (delayed || options_.settings.delete_after)
    row.log_event.reference = reference_to(options_.settings.name, delayed, table, values, row);
  if (delayed) delayed_event_indexes_.push_back(batch_.events.size());
  batch_bytes_ += bytes_of(row.log_event);
  batch_.events.push_back(std::move(row.log_event));
  return delayed.has_value();
}

// A key's home changes when its table is emptied. A number that the application has chosen names one event for as long
// as its table lives, so its home must outlast a failover, a rename and a new slot. No single name of a table does, so
// it has two: where the table is, and which source follows it.
std::string LogReader::home_of(const LogTable& table, const MappedRow& row) {
  if (!row.is_numbered_by_key && is_unique_uuid(row.log_event.event.event_no)) return {};
  const std::uint64_t reset_hash = detail::fnv1a(position_.last_reset_transaction) + position_.table_oid;
  const std::uint64_t inputs = detail::fnv1a(table.name(), reset_hash) + (row.is_numbered_by_key ? 0U : 1U);
  if (inputs == home_cache_.first) return home_cache_.second;
  const auto brief = [](const std::string& text) { return detail::hex_digits(detail::fnv1a(text)).substr(9); };
  const std::string name = options_.database + ' ' + tables_.qualified_name(table.name());
  const std::string source = options_.settings.name + ' ';
  const std::string shard = table.name() == position_.former_single_table ? "" : table.name();
  home_cache_ = {inputs, row.is_numbered_by_key ? brief(name) + '.' + brief(source + std::to_string(reset_hash))
                                                : brief(options_.address + ' ' + name) + '+' + brief(source + shard)};
  return home_cache_.second;
}

void LogReader::check_zone(LogTable& table, const MappedRow& row, std::optional<Timestamp> committed) {
  if (has_warned_of_zone_ || !row.is_in_assumed_zone) return;
  std::string warning = table.time_zone_warning(*row.created_at, committed);
  has_warned_of_zone_ = !warning.empty();
  if (has_warned_of_zone_) warn(std::move(warning));
}

void LogReader::erase(std::span<const std::string> references) {
  if (connection_->is_read_only()) throw StorageError(ErrorCode::denied, "the server is read-only");
  erase_rows(*connection_, tables_, references);
  // No relay maintains a store whose outbox is only read through the log.
  if (tables_.name_or_pattern().ends_with("biz_outbox_event"))
    lock_trimmer_.trim_after_removal(*connection_, references.size());
}

void LogReader::start_new_key_generation(Timestamp time) {
  if (time < position_.seek_time) return;
  position_.key_generation = "@" + std::to_string(time.time_since_epoch() / std::chrono::milliseconds{1});
}

// Without a summary the whole table may be read again. Its rows then keep their numbers, so that the store drops them.
void LogReader::handle_lost_commits() {
  if (!position_.rows_read_summary.empty()) start_new_key_generation(SystemClock{}.now());
  position_.last_transaction.clear();
}

void LogReader::handle_truncation(const std::string& name, Timestamp time) {
  start_new_key_generation(time);
  position_.last_reset_transaction = transaction_;
  table_read_fingerprints_.clear();
  if (const auto floor = position_.skip_floors.find(name); floor != position_.skip_floors.end()) floor->second = 0;
  position_.tables_without_floor.erase(name);
  if (tables_.pattern().empty()) position_.rows_read_summary = {};
}

void LogReader::report_loss(std::string reason) {
  batch_.losses.push_back(std::move(reason));
  batch_.is_milestone = true;
}

void LogReader::refuse_other_server(const std::string& why) const {
  throw StorageError(ErrorCode::schema,
                     "the saved position does not fit this server: " + why +
                         ". If this is the right database, run `waybill consume URL --store STORE --adopt`, which "
                         "reads what is missing from the table; otherwise correct the URL, or give it another slot=");
}

void LogReader::throw_log_in_use() {
  const LogPosition holder = position_record_.read().value_or(LogPosition{});
  throw LogInUse(kAnotherReader + (" with slot=" + options_.slot) +
                     (holder.reader_run_id.empty() ? "" : ": " + holder.reader_run_id),
                 {holder.reader_run_id, holder.store_origin, holder.store_file});
}

// Any answer on the connection proves that it still holds the lock. Behind a pooler, or with several primaries, there
// is no such lock, and only the record shows another reader.
void LogReader::renew() {
  if (!position_record_.is_in_database()) (void)connection_->is_read_only();
  std::optional<LogPosition> now = position_record_.read();
  if (!now) return;
  if (now->reader_run_id != feed_.reader) throw_log_in_use();
  recorded_position_ = std::move(now);
  can_write_position_record_ = true;
}

void require_no_error(const std::vector<Finding>& findings) {
  for (const Finding& one : findings)
    if (one.level == Finding::Level::error) throw StorageError(ErrorCode::schema, one.detail + "; " + one.advice);
}

Finding requirement_finding(bool is_met, std::string name, std::string seen, std::string advice) {
  return {is_met ? Finding::Level::ok : Finding::Level::error, std::move(name), std::move(seen),
          is_met ? "" : std::move(advice)};
}

}  // namespace waybill::logs
