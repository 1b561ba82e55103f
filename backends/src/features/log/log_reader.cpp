// Implements LogReader, the part of reading a database's log that is the same for PostgreSQL and MySQL. It chooses the
// position at which to continue, turns inserted rows into batches of events, and keeps a copy of the position (the
// "record") with the followed database. Each reader that takes over raises the position's fencing token.
//
// Rows from before the first start, or from a "gap" that the server has discarded from its log, are read from the
// table. A table's "floor" keeps out the rows that the operator chose to skip. A "reference" finds an
// event's row again, and a "milestone" is a batch whose position the caller must save before it reads on.

#include "features/log/log_reader.hpp"

#include <algorithm>
#include <utility>

#include "core/internal/log_advice.hpp"
#include "core/internal/owner.hpp"
#include "core/internal/source_notes.hpp"
#include "core/internal/wording.hpp"
#include "waybill/limits.hpp"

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

/// Keeps only the facts about the tables in `kept`, under the names that those tables have now.
template <class Fact>
void keep_entries_of_tables(std::map<std::string, Fact>& facts, LogTables& tables, const std::set<std::string>& kept) {
  for (auto& [name, fact] : std::exchange(facts, {}))
    if (const std::string now = tables.current_name_of(name); kept.contains(now)) facts[now] = std::move(fact);
}

/// A row's create_time may precede its commit by this much, because of a slow transaction or a writer's late clock.
constexpr Duration kMaxCreateToCommitDelay = std::chrono::minutes{10};
/// review_tables() runs a query for each table, so the pause between two reviews grows with the number of tables.
constexpr Duration kMinTableReviewInterval = std::chrono::seconds{5};
constexpr Duration kReviewPausePerTable = std::chrono::milliseconds{500};

/// Returns the key as a number if it is a single whole number, and otherwise nullopt. The key is in the form of
/// encode_word(), which puts `=` before a value.
std::optional<std::uint64_t> integer_key_of(std::string_view key_as_words) {
  return detail::parse_number<std::uint64_t>(key_as_words.substr(1));
}

std::string suspension_message(const std::string& name, SuspensionReason reason) {
  const std::string choices =
      ". If they are no events, add other_tables=" + name + " to the source's URL; to send them, own_tables=" + name;
  if (reason == SuspensionReason::unknown_parent)
    return "rows of " + name + " wait in the log, since nothing tells whether it was a part of the outbox then" +
           choices;
  const char* const why = reason == SuspensionReason::copied_rows ? "its rows seem to come from another followed table"
                          : reason == SuspensionReason::backdated_rows ? "it began with a row that is older than itself"
                          : reason == SuspensionReason::renamed_with_rows
                              ? "it had rows before it got its name"
                              : "its columns or its key do not fit the mapping";
  return "the rows of the new table " + name + " are not sent, since " + why + choices +
         "; to send only those that it gets from then on, new_rows_of=" + name;
}

/// A row that has vanished without a DELETE is warned of once. Beyond this many, all are forgotten.
constexpr std::size_t kMaxVanishedRowHashes = 250'000;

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

// ---------------------------------------------------------------------------------------------------------------------
// Adapts a position when the URL names other tables than before, and keeps the floors that limit how a gap is filled.
//
// After a gap in the log, the missed rows are read from the table. But the table may also hold old rows that the
// operator chose to skip, with existing=skip or --seek, and those must not be sent now. So each table gets a floor: a
// key or a time below which its rows count as skipped. If no floor separates the skipped rows from the missed ones, the
// source stops and asks the operator rather than guess.

// A slot's default name contains the table or the pattern. Without this check, changing either in the URL would
// silently start a new source, and leave the old slot behind.
void LogReader::require_no_earlier_slot() {
  if (options_.url_options.given("slot")) return;
  const std::vector<std::string> names = tables_.names();
  for (const auto& [slot, other] : position_record_.read_other_sources()) {
    if (!slot.starts_with("waybill_") || other.store_origin != feed_.store || other.table_or_pattern.empty()) continue;
    const auto is_covered = [&, &label = other.table_or_pattern](const std::string& name) {
      return tables_.label_covers(label, name);
    };
    const bool overlaps = std::any_of(names.begin(), names.end(), is_covered);
    if (!overlaps && tables_.exists(other.table_or_pattern)) continue;
    const std::string seen = "the table " + other.table_or_pattern + (overlaps ? " is" : ", which is gone, was") +
                             " followed with slot=" + slot + ". Put that into the URL to go on from there";
    // Two relays with stores in memory may be unrelated, so a record of a table that is gone gives only a warning.
    if (overlaps || !feed_.store.empty())
      throw StorageError(ErrorCode::schema, seen + ", or slot=" + options_.slot + " to begin another source");
    warn(seen + ", or to drop it with `waybill consume URL --remove`");
  }
}

// Handles a position that names another table than the URL. If the former table no longer exists, it is taken to have
// been renamed, and the position keeps the former name, under which the log has its rows.
void LogReader::adapt_to_changed_table() {
  tables_.set_former_single_table(position_.former_single_table);
  const std::string former = position_.table_or_pattern;
  if (former == tables_.name_or_pattern()) return;
  if (!former.empty() && tables_.pattern().empty() && !tables_.exists(former)) return;
  if (!former.empty() && !position_.log_coordinate.empty()) adapt_to_changed_pattern(former);
  position_.table_or_pattern = tables_.name_or_pattern();
  position_.table_oid = 0;
}

// The tables that were followed before continue where they were. The added ones begin as at a first start.
void LogReader::adapt_to_changed_pattern(const std::string& former) {
  if (former.find_first_of("*?") == std::string::npos)
    tables_.set_former_single_table(position_.former_single_table = tables_.qualified_name(former));
  std::set<std::string> kept;
  std::set<std::string> added;
  for (const std::string& name : tables_.matching_table_names())
    (tables_.label_covers(former, name) ? kept : added).insert(name);
  keep_entries_of_tables(position_.table_shapes, tables_, kept);
  keep_entries_of_tables(position_.skip_floors, tables_, kept);
  keep_entries_of_tables(position_.skip_floor_set_at_micros, tables_, kept);
  keep_entries_of_tables(position_.initial_skip_floors, tables_, kept);
  keep_entries_of_tables(position_.followed_tables, tables_, kept);
  for (const std::string& name : std::exchange(position_.tables_without_floor, {}))
    position_.tables_without_floor.insert(tables_.current_name_of(name));
  std::erase_if(added, [&](const std::string& name) { return position_.suspended_tables.contains(name); });
  if (!tables_.pattern().empty())
    for (const std::string& name : added) position_.unverified_tables[name] = kNeedsNoVerification;
  keep_entries_of_tables(position_.deferred_table_lsns, tables_, kept);
  keep_entries_of_tables(position_.resumed_table_lsns, tables_, kept);
  // The followed tables have changed, so the count of a transaction's rows no longer holds.
  position_.transaction_rows_read = 0;
  position_.table_read_cursor.clear();
  // If no table is kept, the new ones may be the former tables under new names, whose rows were already sent.
  if (kept.empty())
    return warn("the position is that of " + former + ", so the rows that are in " + tables_.name_or_pattern() +
                " are not read; `waybill consume URL --store STORE --seek table` has the source do that");
  if (options_.reads_existing_rows) return position_.unread_tables.merge(added);
  if (position_.skip_floors.empty()) added.merge(kept);
  for (const std::string& name : added) record_skip_floor(name);
}

// A first start may have stopped before its first row, to ask for the order of the existing rows. The answer may be
// existing=skip, so that still counts. A read that --seek has asked for has floors.
void LogReader::apply_late_skip() {
  if (options_.reads_existing_rows || !position_.reads_existing_rows || position_.fills_gap || !feed_.seek.empty() ||
      !position_.skip_floors.empty() || !position_.rows_read_summary.empty())
    return;
  position_.reads_existing_rows = false;
  for (const std::string& name : tables_.names()) record_skip_floor(name);
}

// Returns a floor above all rows that the table has now. It is 0 for an empty table, and kUnknownFloor if the key can't
// tell or the table may not be read.
std::uint64_t LogReader::current_skip_floor_of(const std::string& name) {
  return backends::tolerating({ErrorCode::denied}, [&] { return std::optional(tables_.at(name).next_order_value()); })
      .value_or(kUnknownFloor);
}

void LogReader::record_skip_floor(const std::string& name) {
  position_.skip_floors[name] = kUnknownFloor;  // It stays so if the table does not fit the mapping.
  position_.skip_floors[name] = position_.initial_skip_floors[name] = current_skip_floor_of(name);
  position_.skip_floor_set_at_micros[name] = microseconds_of(server_now());
  position_.tables_without_floor.erase(name);
}

// Each row that is read lowers the floor to itself, since the source may have begun at an earlier place in the log. But
// a row that was written after the floor was set may sort among the skipped rows, as with ids from two generators. No
// floor separates the two kinds then, and the table is added to tables_without_floor.
void LogReader::lower_skip_floor(const LogTable& table, const MappedRow& row, Timestamp written) {
  const auto floor = position_.skip_floors.find(table.name());
  if (floor == position_.skip_floors.end() || row.order_value >= floor->second) return;
  floor->second = row.order_value;
  const auto time = position_.skip_floor_set_at_micros.find(table.name());
  if (time == position_.skip_floor_set_at_micros.end()) return;
  const Timestamp set_at = std::chrono::floor<std::chrono::seconds>(time_of(time->second));  // As MariaDB logs it.
  // A floor that is a time begins at the first row, which a slower transaction may precede by a little.
  const bool is_among_skipped = table.is_ordered_by_key()
                                    ? row.order_value < position_.initial_skip_floors[table.name()]
                                    : row.created_at && *row.created_at < set_at - std::chrono::minutes{1};
  if (written >= set_at && is_among_skipped) position_.tables_without_floor.insert(table.name());
}

bool LogReader::needs_table_read() {
  if (position_.reads_existing_rows || position_.unread_tables.empty()) return position_.reads_existing_rows;
  const std::vector<std::string> names = tables_.names();
  return std::any_of(names.begin(), names.end(),
                     [&](const std::string& one) { return position_.unread_tables.contains(one); });
}

// Throws unless the missed rows of a gap can be told from the skipped ones in each table. That fails if the floor is
// unknown or does not separate them. It also fails if the table's next key is below its floor, because the keys may
// then have started again during the gap. An empty table has no skipped rows left, so its floor becomes 0.
void LogReader::require_skip_floors(const std::string& gap, const std::string& onward) {
  // A position of version 0.2 has no floors. The first row that was read serves as the floor there.
  const bool has_start = !position_.skip_floors.empty() ||
                         (!position_.rows_read_summary.empty() && tables_.any_table().has_rising_ranks());
  if (!options_.reads_existing_rows && !has_start) throw_unfillable_gap(gap, tables_.name_or_pattern(), onward);
  for (const std::string& name : tables_.names()) {
    const auto floor = position_.skip_floors.find(name);
    if (floor == position_.skip_floors.end() || floor->second == 0) continue;
    const std::uint64_t next = current_skip_floor_of(name);
    if (next == 0)
      floor->second = 0;
    else if (floor->second == kUnknownFloor || next < floor->second || position_.tables_without_floor.contains(name))
      throw_unfillable_gap(gap, tables_.qualified_name(name), onward);
  }
}

void LogReader::report_stray_rows(const std::string& name) {
  report_loss("table '" + name + "' got rows while its name did not fit tables=" + tables_.pattern() +
              "; `waybill consume URL --store STORE --seek table` reads those that are still there");
}

void LogReader::recover_from_gap(std::string reason, const std::string& onward) {
  verify_unseen_tables();
  // On PostgreSQL, a horizon of transaction ids tells which rows the log has already brought, so no floor is needed.
  const bool is_exact = position_.transaction_id_horizon != 0;
  if (!is_exact) require_skip_floors(reason, onward);
  const auto has_history = [](const auto& floor) { return floor.second != 0; };
  const bool leaves_history =
      !is_exact && std::any_of(position_.skip_floors.begin(), position_.skip_floors.end(), has_history);
  position_.reads_existing_rows = position_.fills_gap = true;
  position_.last_bulk_removal = server_now();
  reason += "; the rows that are still in the table are read";
  if (leaves_history) reason += ", but not those that it had when the position was set";
  report_loss(std::move(reason));
  position_.table_read_cursor.clear();
  position_.last_transaction.clear();
  position_.former_table_names.clear();
  table_read_fingerprints_.clear();
  is_streaming_ = false;
}

// ---------------------------------------------------------------------------------------------------------------------
// Decides which of the tables that match the option `tables` are followed. The rule is the same on all servers.
//
// The tables that match when the source first starts are its members, and the position records them. A table that
// appears later may be a new shard of the outbox. But it may as well be a backup, a history table or the work of a
// migration, and following it would send old events again. The log does not tell INSERT … SELECT from the application's
// own INSERT.
//
// So a new table is "unverified" until its first rows have been checked, which is done once. It is followed unless
// those rows were copied or moved from a member, or were created long before they arrived. Otherwise the table is
// "suspended" (the manual says "set aside"): its rows are skipped, the other tables go on, and the source warns until
// the operator lists the table in `own_tables`, `other_tables` or `new_rows_of`. No event is lost while the table keeps
// its rows, because `own_tables` makes the source read them from the table.

SuspensionReason LogReader::suspension_reason_of(const std::string& name) const {
  const auto found = position_.suspended_tables.find(name);
  return found == position_.suspended_tables.end() ? SuspensionReason::none
                                                   : static_cast<SuspensionReason>(found->second);
}

void LogReader::suspend_table(const std::string& name, SuspensionReason reason) {
  if (suspension_reason_of(name) == reason) return;
  forget_table(name);
  position_.suspended_tables[name] = static_cast<std::uint64_t>(reason);
  tables_.set_suspended(position_.suspended_tables);
  reported_suspensions_.erase(name);
  report_suspension(name);
}

// `waybill check` shows the message of only one suspended table. The relay's log gets a warning for each of them.
void LogReader::report_suspension(const std::string& name) {
  if (suspension_reason_of(name) == SuspensionReason::detached_partition) return;
  suspension_message_ = suspension_message(name, suspension_reason_of(name));
  if (reported_suspensions_.insert(name).second) warn(suspension_message_);
}

void LogReader::forget_table(const std::string& name) {
  for (auto* facts : {&position_.followed_tables, &position_.unverified_tables, &position_.suspended_tables,
                      &position_.deferred_table_lsns})
    facts->erase(name);
  position_.unread_tables.erase(name);
  position_.first_row_by_table.erase(name);
  tables_.set_suspended(position_.suspended_tables);
}

// If the new name is that of a member, it stays a member. So a copy that a migration swaps in is followed from then on.
void LogReader::follow_rename(const std::string& before, const std::string& after) {
  if (before == after) return;
  if (!position_.followed_tables.contains(after))
    for (auto* facts : {&position_.followed_tables, &position_.unverified_tables, &position_.suspended_tables})
      if (const auto known = facts->find(before); known != facts->end()) facts->insert_or_assign(after, known->second);
  if (position_.suspended_tables.contains(before)) forget_table(before);
  tables_.set_suspended(position_.suspended_tables);
}

// Applies the options own_tables and other_tables at a start. With them the operator decides about suspended tables.
void LogReader::apply_table_options() {
  for (const auto& [name, reason] : std::map(position_.suspended_tables)) {
    const bool has_unknown_parent = suspension_reason_of(name) == SuspensionReason::unknown_parent;
    if (tables_.is_listed_in("other_tables", name) || !(has_unknown_parent || tables_.matches_pattern(name))) {
      forget_table(name);
    } else if (tables_.is_listed_in("own_tables", name)) {
      position_.suspended_tables.erase(name);
      if (has_unknown_parent) continue;  // Its rows are deferred, and will be read from the log again.
      position_.unverified_tables[name] = kNeedsNoVerification;
      position_.unread_tables.insert(name);
    }
  }
  for (const auto& [name, oid] : std::map(position_.followed_tables)) {
    if (!tables_.is_listed_in("other_tables", name)) continue;
    forget_table(name);
    // The followed tables have changed, so the count of a transaction's rows no longer holds.
    position_.transaction_rows_read = 0;
  }
  tables_.set_suspended(position_.suspended_tables);
}

// Records a time at which the table did not exist yet: that of the last event that was read, or of the source's first
// start if that is later. Unless the source has been idle, the table was created within seconds of that time. One is
// added so that the value is never kNeedsNoVerification.
void LogReader::mark_unverified(const std::string& name) {
  position_.unverified_tables.try_emplace(
      name, microseconds_of(std::max(position_.tables_listed_at, position_.last_commit_time)) + 1);
}

// A new table is normally verified at its first row in the log. When the tables are about to be read instead of the
// log, the new ones must be verified by the rows that they hold.
void LogReader::verify_unseen_tables() {
  if (position_.followed_tables.empty()) return;
  for (const std::string& name : tables_.matching_table_names()) {
    if (position_.suspended_tables.contains(name)) continue;
    if (!position_.followed_tables.contains(name)) mark_unverified(name);
    if (position_.unverified_tables.contains(name)) (void)verify_or_suspend(name);
  }
}

// Returns whether a logged row of this table is to be passed on. The first row of an unverified table decides that.
bool LogReader::should_emit_row(LogTable& table, std::span<const Value> values) {
  if (position_.unverified_tables.empty() && position_.suspended_tables.empty()) return true;
  const std::string name = table.name();
  if (!position_.unverified_tables.contains(name)) return !position_.suspended_tables.contains(name);
  if (!verify_or_suspend(name, sample_of(table, values, table.map_row(values, commit_time_, {})))) return false;
  position_.unverified_tables.erase(name);
  return true;
}

bool LogReader::verify_or_suspend(const std::string& name, const std::optional<RowSample>& logged) {
  const SuspensionReason reason = find_suspension_reason(name, logged);
  if (reason != SuspensionReason::none) suspend_table(name, reason);
  return reason == SuspensionReason::none;
}

// Checks an unverified table by two samples: `logged`, its first row in the log if that has come, and the first row
// that it holds now. A table that the account may not read yet passes for now, and is verified again before its rows
// are sent.
SuspensionReason LogReader::find_suspension_reason(const std::string& name, const std::optional<RowSample>& logged) {
  const auto unverified = position_.unverified_tables.find(name);
  if (unverified == position_.unverified_tables.end() || unverified->second == kNeedsNoVerification ||
      tables_.is_listed_in("own_tables", name))
    return SuspensionReason::none;
  LogTable* table = nullptr;
  try {
    table = &tables_.at(name);
  } catch (const StorageError& error) {
    if (error.code() != ErrorCode::schema && error.code() != ErrorCode::denied) throw;
    return error.code() == ErrorCode::schema ? SuspensionReason::mapping_mismatch : SuspensionReason::none;
  }
  // If the table has been dropped, `table` describes another table of the pattern, whose first row says nothing here.
  const std::optional<RowSample> first = tables_.has_table(name) ? first_row(*table) : std::nullopt;
  for (const std::optional<RowSample>& sample : {logged, first})
    if (sample && (is_row_in_other_followed_table(*sample, name) || was_moved_from_followed_table(*sample, name)))
      return SuspensionReason::copied_rows;
  const std::optional<Timestamp> created = logged ? logged->created_at : first ? first->created_at : std::nullopt;
  const Timestamp arrived = logged ? commit_time_ : time_of(unverified->second);
  // A row does not count as old if a writer in another time zone would explain its age.
  const bool is_old =
      created && *created < arrived - kMaxCreateToCommitDelay && table->time_zone_warning(*created, arrived).empty();
  return is_old ? SuspensionReason::backdated_rows : SuspensionReason::none;
}

bool LogReader::is_row_in_other_followed_table(const RowSample& sample, const std::string& name) {
  return std::ranges::any_of(tables_.matching_table_names(), [&](const std::string& other) {
    // An unverified table does not count as the original, because it may itself be the copy of this table.
    const bool is_member =
        other.empty() || (position_.followed_tables.contains(other) && !position_.unverified_tables.contains(other));
    return other != name && is_member && backends::tolerating({ErrorCode::schema, ErrorCode::denied}, [&] {
             return has_row(tables_.at(other), sample);
           });
  });
}

std::optional<RowSample> LogReader::first_row_of(const std::string& name) {
  return backends::tolerating({ErrorCode::schema, ErrorCode::denied}, [&] { return first_row(tables_.at(name)); });
}

// A member's entry is CONTENT:KEY of its current first row, followed by a comma and the same for its previous first
// row. CONTENT is a hash, and KEY is UINT64_MAX unless the key is an integer. The previous row is needed if the entry
// is updated after rows were moved out, but before their new table is verified.
void LogReader::record_first_row(const std::string& name, const RowSample& row) {
  std::string& record = position_.first_row_by_table[name];
  const std::string now =
      std::to_string(row.content_hash) + ':' + std::to_string(integer_key_of(row.key).value_or(UINT64_MAX));
  if (std::string_view rest = record; detail::cut_word(rest, ',') != now)
    record = record.empty() ? now : now + ',' + record.substr(0, record.find(','));
}

// is_row_in_other_followed_table() can't find rows that were moved, because the member no longer has them. But a job
// that archives rows takes the oldest first. So the new table has what used to be the member's first row, or a key
// between that row and the member's current first row. Any other moved rows can be recognised only by their
// create_time.
bool LogReader::was_moved_from_followed_table(const RowSample& sample, const std::string& name) {
  const std::optional<std::uint64_t> key = integer_key_of(sample.key);
  for (const auto& [member, record] : position_.first_row_by_table) {
    if (member == name) continue;
    std::uint64_t lowest = UINT64_MAX;
    for (std::string_view rest = record; !rest.empty();) {
      if (detail::parse_number<std::uint64_t>(detail::cut_word(rest, ':')) == sample.content_hash) return true;
      lowest = std::min(lowest, detail::parse_number<std::uint64_t>(detail::cut_word(rest, ',')).value_or(UINT64_MAX));
    }
    if (!key || *key <= lowest || !tables_.has_table(member)) continue;
    if (const std::optional<RowSample> first = first_row_of(member); first && key < integer_key_of(first->key))
      return true;
  }
  return false;
}

// Repeats the warnings about suspended tables, forgets dropped tables, and updates each member's first row. It runs
// only when the reader has caught up, so that rows which were moved earlier have been compared with the former first
// rows.
void LogReader::review_tables(bool is_behind) {
  if ((tables_.pattern().empty() && position_.suspended_tables.empty()) || steady_time() < next_table_review_at_)
    return;
  const std::vector<std::string> present = tables_.matching_table_names();
  next_table_review_at_ =
      steady_time() + std::max(kMinTableReviewInterval, kReviewPausePerTable * static_cast<int>(present.size()));
  const auto is_there = [&](const std::string& name) { return std::ranges::binary_search(present, name); };
  suspension_message_.clear();
  for (const auto& [name, unused] : std::map(position_.suspended_tables)) {
    const bool is_of_pattern = suspension_reason_of(name) != SuspensionReason::unknown_parent;
    if (is_of_pattern && !is_there(name)) {
      if (!is_behind) forget_table(name);  // Otherwise the log may still have rows of it.
    } else if (is_of_pattern && tables_.is_listed_in("new_rows_of", name)) {
      forget_table(name);
      position_.unverified_tables[name] = kNeedsNoVerification;
      record_skip_floor(name);
    } else {
      report_suspension(name);
    }
  }
  const auto is_gone = [&](const auto& one) { return !is_there(one.first); };
  std::erase_if(position_.first_row_by_table, is_gone);
  if (!is_behind) std::erase_if(position_.unverified_tables, is_gone);
  for (const std::string& name : present) {
    if (!position_.followed_tables.contains(name) || position_.unverified_tables.contains(name)) continue;
    if (const std::optional<RowSample> first = first_row_of(name)) record_first_row(name, *first);
  }
}

// ---------------------------------------------------------------------------------------------------------------------
// This part checks whether delayed events are still wanted. Until such an event is due, the
// application may cancel it by deleting its row, or move its time. The row is found again by the event's "reference",
// a text with its table and key (row_lookup.cpp).

// An event that is read late is due as soon as it is stored, so its row is checked before the batch is returned.
void LogReader::recheck_delayed_rows() {
  if (delayed_event_indexes_.empty()) return;
  std::vector<std::string> references;
  for (const std::size_t at : delayed_event_indexes_) references.push_back(batch_.events[at].reference);
  await_commits_visible();
  const std::vector<RowLookupResult> lookups = look_up_with_deletes(references);
  std::vector<bool> is_unwanted(batch_.events.size());
  for (std::size_t at = 0; at < lookups.size(); ++at) {
    const std::optional<RowState>& state = lookups[at].state;
    if (!state) continue;
    LogEvent& row = batch_.events[delayed_event_indexes_[at]];
    add_file_to_reference(row.reference, lookups[at].storage_file);
    // A row that is gone after its due time may be cancelled or merely cleaned up, so it is flagged, not dropped.
    if (state->is_gone && !state->is_wanted && row.flaw.empty() && row.event.next_retry_time <= SystemClock{}.now())
      row.flaw = LogRow::kGone;
    else
      is_unwanted[delayed_event_indexes_[at]] = !state->is_wanted;
    row.event.next_retry_time = state->due;
  }
  std::vector<LogEvent> rows = std::exchange(batch_.events, {});
  for (std::size_t at = 0; at < rows.size(); ++at)
    if (!is_unwanted[at]) batch_.events.push_back(std::move(rows[at]));
  delayed_event_indexes_.clear();
}

std::vector<std::optional<RowState>> LogReader::look_up(std::span<const std::string> references) {
  std::vector<std::optional<RowState>> states;
  for (const RowLookupResult& one : look_up_with_deletes(references)) states.push_back(one.state);
  return states;
}

// A row also disappears with its partition, by TRUNCATE, or when the table is replaced. None of these means that the
// application has cancelled the event, so the event is kept unless were_deleted() proves a DELETE.
std::vector<RowLookupResult> LogReader::look_up_with_deletes(std::span<const std::string> references) {
  if (!can_look_up()) return std::vector<RowLookupResult>(references.size());
  std::vector<RowLookupResult> lookups = look_up_rows(tables_, references, server_now());
  const auto hash_of = [](const RowLookupResult& one) {
    return detail::fnv1a(one.table + ' ' + one.key, microseconds_of(one.recorded_info.written_at));
  };
  // A row that is now in another file of the same relation proves that the relation was rewritten, not truncated.
  const auto relation_of = [](std::string_view file) { return detail::cut_word(file, '.'); };
  for (const RowLookupResult& one : lookups)
    if (one.storage_file != one.recorded_info.storage_file &&
        relation_of(one.storage_file) == relation_of(one.recorded_info.storage_file))
      position_.rewritten_relation_files[one.recorded_info.storage_file] = one.storage_file;
  std::vector<std::size_t> places;
  std::vector<RowLookupResult> missing;
  for (std::size_t at = 0; at < lookups.size(); ++at)
    if (const std::optional<RowState>& state = lookups[at].state; state && state->is_gone)
      places.push_back(at), missing.push_back(lookups[at]);
  if (missing.empty()) return lookups;
  if (vanished_row_hashes_.size() > kMaxVanishedRowHashes) vanished_row_hashes_.clear();
  const auto is_new = [&](const RowLookupResult& one) { return !vanished_row_hashes_.contains(hash_of(one)); };
  const std::vector<bool> is_deleted = were_deleted(missing, std::ranges::any_of(missing, is_new));
  std::size_t count = 0;
  for (std::size_t at = 0; at < missing.size(); ++at) {
    if (is_deleted[at]) lookups[places[at]].state = RowState{.is_wanted = false, .is_gone = true};
    if (!is_deleted[at] && vanished_row_hashes_.insert(hash_of(missing[at])).second) ++count;
  }
  if (count != 0)
    warn(tables_.name_or_pattern() + " has lost the rows of " + counted(count, "delayed event") +
         " without a DELETE that the source can see, as with a dropped partition; the events stay due, and "
         "`waybill cancel` takes one back");
  return lookups;
}

}  // namespace waybill::logs
