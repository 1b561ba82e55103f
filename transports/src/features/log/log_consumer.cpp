// Reads new events from a database's log (binlog or WAL) on behalf of a source. It connects and reconnects the log's
// reader, passes the rows to the store, and saves the position from which the next run continues.
//
// This is the part that two modes share, and they implement its hooks, such as positions() and save_if_due():
// - PositionKeeper::caller (durable_log_consumer.cpp): the store survives a crash, and keeps the position.
// - PositionKeeper::log (straight_log_consumer.cpp): the store is only a buffer, and the followed database keeps the
//   position, which advances only past delivered events.
//
// A lock on the server lets one relay read the log, while others stand by. With a store in memory, the reader may
// deliver only while it holds a lease, which it renews by asking the server whether it still has the lock. `reader_` is
// the connection that streams the log, and `lock_holding_reader_` holds the lock in its place while nothing is read.
// Any error in call_log_translating_errors() discards both, and the next call connects again.

#include "features/log/log_consumer.hpp"

#include <algorithm>

#include "core/internal/log_advice.hpp"
#include "core/internal/owner.hpp"
#include "core/internal/store_services.hpp"
#include "sources/log_rows.hpp"
#include "sources/source_health.hpp"

namespace waybill::input {
namespace {

constexpr Duration kRowDeletionInterval = std::chrono::seconds{1};
/// A reader is closed if it has not been read from for this long, as while the store is full. It would keep PostgreSQL
/// from shutting down, and might hold a snapshot open.
constexpr Duration kMaxReaderIdleTime = std::chrono::seconds{10};
/// While the server gets no new commits, as a stopped replica, the source reconnects this often. The URL may lead to
/// another server by then.
constexpr Duration kReconnectAfterTrouble = std::chrono::seconds{5};
constexpr std::size_t kMaxLogBatchBytes = std::size_t{1} << 20U;

/// Sets a flag for its own lifetime.
struct ScopedFlag {
  explicit ScopedFlag(bool& raised) : flag(raised) { flag = true; }
  ~ScopedFlag() { flag = false; }
  ScopedFlag(const ScopedFlag&) = delete;
  ScopedFlag& operator=(const ScopedFlag&) = delete;
  bool& flag;
};

}  // namespace

LogFeed new_reader_identity(IEventRepository& store, std::string origin) {
  if (!store.services().is_durable()) return {unique_owner()};
  return {unique_owner(), std::move(origin), store.store_traits().file};
}

LogConsumer::LogConsumer(Dependencies setting, PositionKeeper keeper)
    : dependencies_(std::move(setting)),
      position_keeper_(keeper),
      reader_identity_(new_reader_identity(sink().undecorated_store(), dependencies_.origin)) {
  sink().retry_store_call([&] { delayed_event_syncer_.emplace(sink().undecorated_store(), sink().source()); });
  if (const std::optional<Duration> age = settings().delete_after; age && !purges_events())
    row_eraser_.emplace(sink().undecorated_store(), sink().source(), *age);
}

bool LogConsumer::purges_events() const {
  return position_keeper_ == PositionKeeper::log && sink().undecorated_store().store_traits().is_in_memory;
}

std::vector<brokers::Message> LogConsumer::receive(Duration wait) {
  std::vector<brokers::Message> messages;
  for (LogEvent& row : receive_rows(wait)) messages.push_back(message_of_row(std::move(row)));
  return messages;
}

std::vector<LogEvent> LogConsumer::receive_rows(Duration wait) {
  const ScopedFlag receiving(is_receiving_);
  delayed_event_syncer_->note_rows_stored();
  if (delayed_event_syncer_->has_seen_delayed_events()) wait = std::min(wait, DelayedEventSyncer::kPollInterval / 4);
  const std::size_t room = wait_for_room(wait);
  // The source counts as behind until the next batch shows otherwise, since the log may have grown meanwhile.
  if (lag_) lag_ = {true, {}, lag_->bytes, lag_->held_bytes};

  close_stream_if_idle();
  if (!trouble_.empty() && has_caught_up_ && steady_time() - connected_at_ >= kReconnectAfterTrouble) reader_.reset();
  if (!reader_ && (room > 0 || delayed_event_syncer_->has_seen_delayed_events())) connect();
  if (needs_lease()) renew_lease();
  if (!maintain_buffer() || !reader_) return {};

  save_if_due();
  sync_delayed_events();
  if (row_eraser_ && steady_time() - rows_last_deleted_at_ >= kRowDeletionInterval) {
    if (erase_delivered_rows())
      wait /= 100;  // The next deletions must not wait for a quiet log.
    else
      rows_last_deleted_at_ = steady_time();
  }

  if (room == 0) return {};
  LogBatch batch;
  call_log_translating_errors([&] {
    batch = reader_->read_events(wait, std::min({room, kMaxLogBatchBytes, settings().buffer / 4}));
  });
  last_read_at_ = steady_time();
  if (!batch.events.empty() && purges_events()) renew_lease();
  return accept_batch(std::move(batch));
}

/// Notes what the batch reports and where it ends, and returns its rows for the caller to store. A batch without rows
/// is acknowledged here, so that the position still advances.
std::vector<LogEvent> LogConsumer::accept_batch(LogBatch batch) {
  // If a look-up fails, the reader is gone and the batch is read again.
  if (!batch.deleted.empty())
    sink().retry_store_call([&] {
      delayed_event_syncer_->sync_deleted_rows(batch.deleted, std::bind_front(&LogConsumer::look_up_row_states, this));
    });
  sink().retry_store_call([&] {
    delayed_event_syncer_->prepare_new_rows(batch.events, std::bind_front(&LogConsumer::look_up_row_states, this));
  });
  has_caught_up_ = batch.has_caught_up;
  trouble_ = std::move(batch.trouble);
  warning_without_reconnect_ = std::move(batch.obstacle);
  lag_ = batch.lag;
  for (const std::string& warning : batch.warnings) context().log(LogLevel::warning, warning);
  for (std::string& reason : batch.losses) losses_.push_back({std::nullopt, std::move(reason)});
  before_storing_rows(batch.events);
  // The end of the backlog is saved at once. Otherwise relays that each run for less than the pause between two saves
  // would all repeat the same backlog.
  const bool ends_backlog =
      has_caught_up_ && std::exchange(is_catching_up_, false) && position_keeper_ == PositionKeeper::log;
  positions().note_received(std::move(batch.position), batch.events.size(), batch.is_milestone || ends_backlog);
  if (batch.events.empty()) acknowledge();
  return std::move(batch.events);
}

// Is called while the source waits, as for room in the store. A store that is full of delayed events gets room only
// when they go out, so their rows must be polled during that wait too.
void LogConsumer::keep_alive() {
  if (is_receiving_) return;
  const ScopedFlag receiving(is_receiving_);
  (void)maintain_buffer();
  close_stream_if_idle();
  if (needs_lease()) {
    const bool has_failed = last_log_error_.has_value();
    try {
      renew_lease();
    } catch (const TransportError&) {
      if (!has_failed) throw;  // Otherwise it would be logged once a second.
    }
  }
  if (!delayed_event_syncer_->has_seen_delayed_events()) return;
  if (!reader_ && !last_log_error_) connect();
  sync_delayed_events();
}

std::string LogConsumer::trouble() const {
  const std::string& worst = trouble_.empty() ? warning_without_reconnect_ : trouble_;
  if (context().drain || worst.empty()) return {};  // A drain tells of it in finish(), and does not fail for it.
  return sink().source() + ": " + worst;
}

void LogConsumer::finish() {
  const ScopedFlag receiving(is_receiving_);
  if (context().drain && !trouble_.empty()) context().log(LogLevel::warning, trouble_);
  if (context().drain && !warning_without_reconnect_.empty())
    context().log(LogLevel::warning, warning_without_reconnect_);
  if (steady_time() - last_read_at_ >= kMaxReaderIdleTime) reader_.reset();
  save_final_position();
  const LogProgress& safe = positions().safe_to_save();
  if (reader_ && !safe.position.empty()) {
    if (row_eraser_) row_eraser_->make_all_ranges_due();
    while (row_eraser_ && erase_delivered_rows() && context().drain) continue;
    const std::string delivered = final_delivered_position();
    std::string last;
    call_log_translating_errors([&] { last = reader_->sign_off(safe.position, delivered); });
    if (last != safe.position) write_position(last);
  }
  reader_.reset();
  lock_holding_reader_.reset();
}

void LogConsumer::with_reader(const std::function<void(ILogReader&)>& call) {
  if (!reader_) connect();
  call_log_translating_errors([&] { call(*reader_); });
}

void LogConsumer::call_log_translating_errors(const std::function<void()>& call) try {
  call();
  last_log_error_.reset();
} catch (const std::runtime_error& error) {
  const auto* of_storage = dynamic_cast<const StorageError*>(&error);
  last_log_error_ = of_storage != nullptr ? of_storage->code() : ErrorCode::invalid;
  reader_.reset();
  lock_holding_reader_.reset();
  has_caught_up_ = false;
  if (const auto* in_use = dynamic_cast<const LogInUse*>(&error)) handle_other_reader(in_use->recorded());
  if (last_log_error_ == ErrorCode::denied) throw SourceAccessDenied(sink().source() + ": " + error.what());
  throw TransportError(sink().source() + ": " + error.what());
}

void LogConsumer::run_best_effort(const std::function<void()>& call) try { call(); } catch (const StorageError& error) {
  if (error.code() != ErrorCode::busy && last_warning_ != error.what())
    context().log(LogLevel::warning, last_warning_ = error.what());
}

// The reader is kept only once it has started, so an error in between leaves none behind.
void LogConsumer::connect() {
  const Duration asked = steady_time();
  std::unique_ptr<ILogReader> reader = std::move(lock_holding_reader_);
  if (!reader) call_log_translating_errors([&] { reader = dependencies_.log->connect(position_keeper_); });
  last_read_at_ = connected_at_ = steady_time();
  on_became_reader(*delayed_event_syncer_);
  reader->introduce(reader_identity_);
  try {
    call_log_translating_errors([&] { reader->start(positions().received().position); });
  } catch (const TransportError&) {
    // The record may name this relay by now, so the next start would not notice that it had been replaced.
    if (reader->was_replaced()) handle_other_reader({});
    throw;
  }
  if (reader->was_replaced()) handle_other_reader({});
  lease_.note_confirmed(asked, steady_time());
  reader_ = std::move(reader);
  is_catching_up_ = true;
}

/// Notes that another reader has or had the log. Throws if that is this relay's own earlier connection, or a relay that
/// feeds another store, because this relay can't be a standby for either.
void LogConsumer::handle_other_reader(const LogFeed& other_reader) {
  if (other_reader.reader == reader_identity_.reader)
    throw TransportError(sink().source() + ": the log is still locked, probably by this relay's earlier connection");
  lease_.note_other_reader();
  on_replaced_as_reader();
  if (other_reader.reader.empty() || other_reader.store.empty() || other_reader.store == reader_identity_.store) return;
  last_log_error_ = ErrorCode::schema;
  throw TransportError(sink().source() + ": the log" + detail::feeds_another_store(other_reader));
}

void LogConsumer::renew_lease() {
  if (!is_connected()) connect();
  const Duration asked = steady_time();
  if (!lease_.is_renewal_due(asked)) return;
  call_log_translating_errors([&] { (reader_ ? reader_ : lock_holding_reader_)->renew(); });
  lease_.note_confirmed(asked, steady_time());
}

// Closes a reader that was not read from for kMaxReaderIdleTime. With undelivered events in memory, the lock is kept on
// an idle connection. Otherwise another relay may take over.
void LogConsumer::close_stream_if_idle() {
  if (!reader_ || steady_time() - last_read_at_ < kMaxReaderIdleTime) return;
  if (needs_lease()) call_log_translating_errors([&] { lock_holding_reader_ = reader_->reopen(); });
  if (lock_holding_reader_) lock_holding_reader_->introduce(reader_identity_);
  reader_.reset();
}

void LogConsumer::save_position() {
  if (positions().has_unsaved_progress()) write_position(positions().safe_to_save().position);
  positions().note_saved(steady_time());
}

void LogConsumer::write_position(const std::string& position) {
  with_reader([&](ILogReader& reader) { reader.confirm(position); });
}

std::vector<std::optional<RowState>> LogConsumer::look_up_row_states(std::span<const std::string> references) {
  std::vector<std::optional<RowState>> states;
  call_log_translating_errors([&] { states = reader_->look_up(references); });
  return states;
}

// Compares the delayed events with their rows, or postpones those that are due soon if the rows can't be trusted or
// reached. ErrorCode::busy means that another relay reads the log.
void LogConsumer::sync_delayed_events() {
  // A relay that stands by leaves the events of a shared store to the one that reads.
  run_best_effort([&] {
    if (reader_ && trouble_.empty())
      delayed_event_syncer_->sync_with_rows(std::bind_front(&LogConsumer::look_up_row_states, this));
    else if (last_log_error_ != ErrorCode::busy || position_keeper_ == PositionKeeper::log)
      delayed_event_syncer_->postpone_imminent();
  });
}

/// Returns whether more rows may be due for deletion.
bool LogConsumer::erase_delivered_rows() {
  bool has_more = false;
  run_best_effort(
      [&] { has_more = row_eraser_->erase_some_due_rows(std::bind_front(&LogConsumer::erase_rows, this)); });
  return has_more;
}

void LogConsumer::erase_rows(std::span<const std::string> references) try {
  if (!reader_) connect();
  reader_->erase(references);
} catch (const StorageError& error) {
  throw StorageError(error.code(), std::string("delivered rows are not deleted: ") + error.what());
}

}  // namespace waybill::input
