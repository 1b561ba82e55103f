#include "source/log_consumer.hpp"

#include <algorithm>

#include "source/log_rows.hpp"
#include "source/source_health.hpp"
#include "waybill/detail/log_advice.hpp"
#include "waybill/owner.hpp"

namespace waybill::input {
namespace {

constexpr Duration kEraseEvery = std::chrono::seconds{1};
/// A reader that reads nothing would keep PostgreSQL from shutting down, and might hold a snapshot open.
constexpr Duration kLongestUnread = std::chrono::seconds{10};
/// So often the URL is tried again while it leads to a server that gets no commits.
constexpr Duration kLookElsewhere = std::chrono::seconds{5};
constexpr std::size_t kMostBatchBytes = std::size_t{1} << 20U;

/// Is true while it lives.
struct Raised {
  explicit Raised(bool& raised) : flag(raised) { flag = true; }
  ~Raised() { flag = false; }
  Raised(const Raised&) = delete;
  Raised& operator=(const Raised&) = delete;
  bool& flag;
};

}  // namespace

LogFeed feed_of(IEventRepository& store, std::string origin) {
  if (store.consuming() == nullptr) return {unique_owner()};
  return {unique_owner(), std::move(origin), store.store_traits().file};
}

LogConsumer::LogConsumer(Setting setting, PositionKeeper keeper)
    : setting_(std::move(setting)), keeper_(keeper), feed_(feed_of(sink().plain_store(), setting_.origin)) {
  sink().retry([&] { delayed_.emplace(sink().plain_store(), sink().source()); });
  if (const std::optional<Duration> age = settings().delete_after; age && !purges_events())
    delivered_rows_.emplace(sink().plain_store(), sink().source(), *age);
}

bool LogConsumer::purges_events() const {
  return keeper_ == PositionKeeper::log && sink().plain_store().store_traits().is_in_memory;
}

std::vector<brokers::Message> LogConsumer::receive(Duration wait) {
  std::vector<brokers::Message> messages;
  for (LogEvent& row : receive_rows(wait)) messages.push_back(message_of_row(std::move(row)));
  return messages;
}

std::vector<LogEvent> LogConsumer::receive_rows(Duration wait) {
  const Raised receiving(is_receiving_);
  if (delayed_->is_in_use()) wait = std::min(wait, DelayedEvents::kLookEvery / 4);
  const std::size_t room = wait_for_room(wait);
  // Until the next batch tells more, nothing is known of what the log has got meanwhile.
  if (lag_) lag_ = {true, {}, lag_->bytes, lag_->held_bytes};

  rest_if_unread();
  if (!trouble_.empty() && has_caught_up_ && steady_time() - connected_at_ >= kLookElsewhere) reader_.reset();
  if (!reader_ && (room > 0 || delayed_->is_in_use())) connect();
  if (needs_lease()) renew_lease();
  if (!tend_buffer() || !reader_) return {};

  save_if_due();
  follow_delayed_events();
  if (delivered_rows_ && steady_time() - erased_at_ >= kEraseEvery) {
    if (erase_delivered_rows())
      wait /= 100;  // The next deletions must not wait for a quiet log.
    else
      erased_at_ = steady_time();
  }

  if (room == 0) return {};
  LogBatch batch;
  with_log([&] { batch = reader_->read_events(wait, std::min({room, kMostBatchBytes, settings().buffer / 4})); });
  read_at_ = steady_time();
  if (!batch.events.empty() && purges_events()) renew_lease();
  return take(std::move(batch));
}

std::vector<LogEvent> LogConsumer::take(LogBatch batch) {
  // If this fails, the reader is gone and the batch is read again.
  if (!batch.deleted.empty())
    sink().retry([&] { delayed_->follow_deleted(batch.deleted, std::bind_front(&LogConsumer::look_up, this)); });
  has_caught_up_ = batch.has_caught_up;
  trouble_ = std::move(batch.trouble);
  obstacle_ = std::move(batch.obstacle);
  lag_ = batch.lag;
  for (const std::string& warning : batch.warnings) context().log(LogLevel::warning, warning);
  for (std::string& reason : batch.losses) losses_.push_back({std::nullopt, std::move(reason)});
  sink().retry([&] { delayed_->notice(batch.events); });
  note_rows(batch.events);
  // Without this, relays that each live for less than the pause between two saves would all repeat the same backlog.
  const bool ends_backlog = has_caught_up_ && std::exchange(reads_backlog_, false) && keeper_ == PositionKeeper::log;
  positions().note_returned(std::move(batch.position), batch.events.size(), batch.is_milestone || ends_backlog);
  if (batch.events.empty()) acknowledge();
  return std::move(batch.events);
}

// A store that is full of delayed events gets room only if they go out, so their rows are looked at meanwhile too.
void LogConsumer::keep_alive() {
  if (is_receiving_) return;
  const Raised receiving(is_receiving_);
  (void)tend_buffer();
  rest_if_unread();
  if (needs_lease()) {
    const bool has_failed = failure_.has_value();
    try {
      renew_lease();
    } catch (const TransportError&) {
      if (!has_failed) throw;  // Otherwise it would be logged once a second.
    }
  }
  if (!delayed_->is_in_use()) return;
  if (!reader_ && !failure_) connect();
  follow_delayed_events();
}

std::string LogConsumer::trouble() const {
  const std::string& worst = trouble_.empty() ? obstacle_ : trouble_;
  if (context().drain || worst.empty()) return {};  // A drain tells of it in finish(), and does not fail for it.
  return sink().source() + ": " + worst;
}

void LogConsumer::finish() {
  const Raised receiving(is_receiving_);
  if (context().drain && !trouble_.empty()) context().log(LogLevel::warning, trouble_);
  if (context().drain && !obstacle_.empty()) context().log(LogLevel::warning, obstacle_);
  if (steady_time() - read_at_ >= kLongestUnread) reader_.reset();
  save_last();
  const LogProgress& safe = positions().safe();
  if (reader_ && !safe.position.empty()) {
    if (delivered_rows_) delivered_rows_->hurry();
    while (delivered_rows_ && erase_delivered_rows() && context().drain) continue;
    const std::string delivered = last_delivered();
    std::string last;
    with_log([&] { last = reader_->sign_off(safe.position, delivered); });
    if (last != safe.position) write_position(last);
  }
  reader_.reset();
  resting_.reset();
}

void LogConsumer::with_reader(const std::function<void(ILogReader&)>& call) {
  if (!reader_) connect();
  with_log([&] { call(*reader_); });
}

void LogConsumer::with_log(const std::function<void()>& call) try {
  call();
  failure_.reset();
} catch (const std::runtime_error& error) {
  const auto* of_storage = dynamic_cast<const StorageError*>(&error);
  failure_ = of_storage != nullptr ? of_storage->code() : ErrorCode::invalid;
  reader_.reset();
  resting_.reset();
  has_caught_up_ = false;
  if (const auto* in_use = dynamic_cast<const LogInUse*>(&error)) note_rival(in_use->recorded());
  if (failure_ == ErrorCode::denied) throw SourceDenied(sink().source() + ": " + error.what());
  throw TransportError(sink().source() + ": " + error.what());
}

void LogConsumer::beside_events(const std::function<void()>& call) try { call(); } catch (const StorageError& error) {
  if (error.code() != ErrorCode::busy && last_warning_ != error.what())
    context().log(LogLevel::warning, last_warning_ = error.what());
}

// The reader is kept only once it has started, so an error in between leaves none behind.
void LogConsumer::connect() {
  const Duration asked = steady_time();
  std::unique_ptr<ILogReader> reader = std::move(resting_);
  if (!reader) with_log([&] { reader = setting_.log->connect(keeper_); });
  read_at_ = connected_at_ = steady_time();
  take_over(*delayed_);
  reader->introduce(feed_);
  try {
    with_log([&] { reader->start(positions().returned().position); });
  } catch (const TransportError&) {
    // The record may name this relay by now, so the next start would not tell.
    if (reader->was_replaced()) note_rival({});
    throw;
  }
  if (reader->was_replaced()) note_rival({});
  lease_.note_confirmed(asked, steady_time());
  reader_ = std::move(reader);
  reads_backlog_ = true;
}

/// Throws unless that is a relay for which this one can stand by.
void LogConsumer::note_rival(const LogFeed& rival) {
  if (rival.reader == feed_.reader)
    throw TransportError(sink().source() + ": the log is still locked, probably by this relay's earlier connection");
  lease_.note_other_reader();
  note_replaced();
  if (rival.reader.empty() || rival.store.empty() || rival.store == feed_.store) return;
  failure_ = ErrorCode::schema;
  throw TransportError(sink().source() + ": the log" + detail::feeds_another_store(rival));
}

void LogConsumer::renew_lease() {
  if (!is_connected()) connect();
  const Duration asked = steady_time();
  if (!lease_.is_renewal_due(asked)) return;
  with_log([&] { (reader_ ? reader_ : resting_)->renew(); });
  lease_.note_confirmed(asked, steady_time());
}

// With a durable store, another relay may as well take over.
void LogConsumer::rest_if_unread() {
  if (!reader_ || steady_time() - read_at_ < kLongestUnread) return;
  if (needs_lease()) with_log([&] { resting_ = reader_->reopen(); });
  if (resting_) resting_->introduce(feed_);
  reader_.reset();
}

void LogConsumer::save() {
  if (positions().has_moved()) write_position(positions().safe().position);
  positions().note_saved(steady_time());
}

void LogConsumer::write_position(const std::string& position) {
  with_reader([&](ILogReader& reader) { reader.confirm(position); });
}

std::vector<std::optional<RowState>> LogConsumer::look_up(std::span<const std::string> references) {
  std::vector<std::optional<RowState>> states;
  with_log([&] { states = reader_->look_up(references); });
  return states;
}

void LogConsumer::follow_delayed_events() {
  // A relay that stands by leaves the events of a shared store to the one that reads.
  beside_events([&] {
    if (reader_ && trouble_.empty())
      delayed_->follow(std::bind_front(&LogConsumer::look_up, this));
    else if (failure_ != ErrorCode::busy || keeper_ == PositionKeeper::log)
      delayed_->hold();
  });
}

/// Returns whether there may be more.
bool LogConsumer::erase_delivered_rows() {
  bool has_more = false;
  beside_events([&] { has_more = delivered_rows_->erase_some(std::bind_front(&LogConsumer::erase_rows, this)); });
  return has_more;
}

void LogConsumer::erase_rows(std::span<const std::string> references) try {
  if (!reader_) connect();
  reader_->erase(references);
} catch (const StorageError& error) {
  throw StorageError(error.code(), std::string("delivered rows are not deleted: ") + error.what());
}

}  // namespace waybill::input
