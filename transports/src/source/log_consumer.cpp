#include "source/log_consumer.hpp"

#include <algorithm>
#include <thread>

#include "source/log_rows.hpp"
#include "source/source_health.hpp"
#include "waybill/detail/notes.hpp"
#include "waybill/detail/source_notes.hpp"
#include "waybill/detail/wording.hpp"
#include "waybill/owner.hpp"

namespace waybill::input {
namespace {

/// Each save is a commit, so it is not made for each batch, and seldom where only other tables move the position.
constexpr Duration kSaveAfterRows = std::chrono::seconds{1};
constexpr Duration kSaveWithoutRows = std::chrono::seconds{10};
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

LogConsumer::LogConsumer(std::shared_ptr<const IChangeLog> log, MessageSink& sink, const SourceContext& context,
                         std::string origin)
    : log_(std::move(log)),
      sink_(sink),
      context_(context),
      note_(log_place_name(sink.source())),
      feed_(feed_of(sink.plain_store(), std::move(origin))),
      undelivered_(sink.plain_store(), is_durable_ ? SIZE_MAX : log_->settings().buffer) {
  sink_.retry([&] { delayed_.emplace(sink_.plain_store(), sink_.source()); });
  const std::optional<Duration> age = log_->settings().delete_after;
  if (age && !is_durable_ && sink_.plain_store().store_traits().is_in_memory)
    purged_rows_.emplace(sink_.plain_store(), log_->settings().buffer);
  else if (age)
    delivered_rows_.emplace(sink_.plain_store(), sink_.source(), *age);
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
  has_room_ = room > 0;
  // Until the next batch tells more, nothing is known of what the log has got meanwhile.
  if (lag_) lag_ = {true, {}, lag_->bytes, lag_->held_bytes};
  if (steady_time() - read_at_ >= kLongestUnread) reader_.reset();
  if (!trouble_.empty() && has_caught_up_ && steady_time() - connected_at_ >= kLookElsewhere) reader_.reset();
  if ((has_room_ || delayed_->is_in_use()) && !reader_) connect();
  if (!reader_) return {};
  if (purged_rows_) {
    const bool has_milestone = undelivered_.delivered().milestones != cleaned_.milestones;
    if (steady_time() - erased_at_ >= kSaveAfterRows || (has_milestone && !purged_rows_->holds_position()))
      erase_purged_rows();
  }
  if (is_save_due()) save();
  if (is_durable_) note_delivered();
  follow_delayed_events();
  if (delivered_rows_ && steady_time() - erased_at_ >= kSaveAfterRows)
    erase_delivered_rows() ? void(wait /= 100) : void(erased_at_ = steady_time());
  if (!has_room_) return {};
  LogBatch batch;
  with_log([&] { batch = reader_->read_events(wait, std::min({room, kMostBatchBytes, log_->settings().buffer / 4})); });
  read_at_ = steady_time();
  return take(std::move(batch));
}

std::vector<LogEvent> LogConsumer::take(LogBatch batch) {
  has_caught_up_ = batch.has_caught_up;
  trouble_ = std::move(batch.trouble);
  lag_ = batch.lag;
  for (const std::string& warning : batch.warnings) context_.log(LogLevel::warning, warning);
  for (std::string& reason : batch.losses) losses_.push_back({std::nullopt, std::move(reason)});
  sink_.retry([&] { delayed_->notice(batch.events); });
  if (purged_rows_) purged_rows_->add(batch.events);
  returned_ = {std::move(batch.position), returned_.rows + batch.events.size(),
               returned_.milestones + (batch.is_milestone ? 1 : 0)};
  returned_bytes_ = 0;
  for (const LogEvent& row : batch.events)
    returned_bytes_ += row.event.event_payload.size() + Undelivered::kBytesAroundEvent;
  if (batch.events.empty()) acknowledge();
  return std::move(batch.events);
}

// The position is saved by the next receive(), when the caller has recorded the losses before it.
void LogConsumer::acknowledge() {
  if (purged_rows_) purged_rows_->note_stored(std::exchange(refused_, sink_.counts().dead) != sink_.counts().dead);
  if (!has_refused_row()) stored_ = returned_;
  if (!is_durable_) undelivered_.add(stored_, returned_bytes_);
}

// A store that is full of delayed events gets room only if they go out, so their rows are looked at meanwhile too.
void LogConsumer::keep_alive() {
  if (is_receiving_) return;
  const Raised receiving(is_receiving_);
  if (steady_time() - read_at_ >= kLongestUnread) reader_.reset();
  if (!delayed_->is_in_use()) return;
  if (!reader_ && !failure_) connect();
  follow_delayed_events();
}

bool LogConsumer::ready() const { return has_room_ ? has_caught_up_ : undelivered_.is_stuck(); }

std::string LogConsumer::trouble() const {
  // A drain ends with what is left to do now, and finish() tells of the rest.
  std::string cause = is_durable_ || (context_.drain && !undelivered_.is_stuck()) ? "" : undelivered_.holdup();
  if (has_refused_row()) cause = "a row has given no event";
  if (cause.empty()) return context_.drain || trouble_.empty() ? "" : sink_.source() + ": " + trouble_;
  return cause + ", so the position in the log stays before it; a durable store, such as sqlite:FILE, would keep it";
}

void LogConsumer::finish() {
  const Raised receiving(is_receiving_);
  if (!is_durable_ && undelivered_.has_any_left() && context_.drain)
    context_.log(LogLevel::warning, "the next run reads the log again from the first event that was not delivered");
  if (context_.drain && !trouble_.empty()) context_.log(LogLevel::warning, trouble_);
  if (steady_time() - read_at_ >= kLongestUnread) reader_.reset();
  if (purged_rows_) erase_purged_rows();
  if (purged_rows_ && purged_rows_->holds_position())
    context_.log(LogLevel::warning, "some delivered rows are not deleted yet, so the next run reads them again");
  save();
  if (!reader_ || safe().position.empty()) return reader_.reset();
  if (delivered_rows_) delivered_rows_->hurry();
  while (delivered_rows_ && erase_delivered_rows() && context_.drain) continue;
  if (is_durable_) told_.reset(), note_delivered();
  std::string last;
  with_log([&] {
    last = reader_->sign_off(safe().position, is_durable_ ? told_.value_or(LogProgress{}).position : safe().position);
  });
  if (last != safe().position) save_position(last);
  reader_.reset();
}

/// Turns the log's errors into TransportError, so that they are told from those of the store.
void LogConsumer::with_log(const std::function<void()>& call) try {
  call();
  failure_.reset();
} catch (const std::runtime_error& error) {
  const auto* of_storage = dynamic_cast<const StorageError*>(&error);
  failure_ = of_storage != nullptr ? of_storage->code() : ErrorCode::invalid;
  reader_.reset();
  has_caught_up_ = false;
  if (failure_ == ErrorCode::denied) throw SourceDenied(sink_.source() + ": " + error.what());
  throw TransportError(sink_.source() + ": " + error.what());
}

/// Runs work that events need not wait for. If the store fails, it is left for the next time.
void LogConsumer::beside_events(const std::function<void()>& call) try { call(); } catch (const StorageError& error) {
  if (error.code() != ErrorCode::busy && last_warning_ != error.what())
    context_.log(LogLevel::warning, last_warning_ = error.what());
}

void LogConsumer::connect() {
  with_log([&] { reader_ = log_->connect(is_durable_ ? PositionKeeper::caller : PositionKeeper::log); });
  read_at_ = connected_at_ = steady_time();
  std::unique_ptr<ILogReader> reader = std::move(reader_);
  std::string noted;
  if (is_durable_) sink_.retry([&] { noted = read_source_place(sink_.plain_store(), note_).checkpoint; });
  // Another relay may have read on while this one was not connected.
  if (is_durable_) sink_.retry([&] { delayed_->refresh(); });
  if (noted != std::exchange(noted_, noted)) returned_.position = stored_.position = noted;
  reader->introduce(feed_);
  with_log([&] { reader->start(returned_.position); });
  reader_ = std::move(reader);
}

bool LogConsumer::is_save_due() const {
  return safe().milestones != saved_.milestones ||
         steady_time() - saved_at_ >= (safe().rows != saved_.rows ? kSaveAfterRows : kSaveWithoutRows);
}

void LogConsumer::save() {
  const bool has_moved = safe().position != saved_.position;
  if (has_moved) save_position(safe().position);
  // The store may hold events of an earlier run, so the first position counts as one behind rows.
  if (has_moved && is_durable_)
    beside_events([&] { undelivered_.add(safe(), safe().rows != saved_.rows || saved_.position.empty() ? 1 : 0); });
  saved_ = safe();
  if (has_moved) saved_at_ = steady_time();
}

void LogConsumer::save_position(const std::string& position) {
  if (is_durable_ && noted_ != position) {
    sink_.retry([&] { write_source_place(sink_.plain_store(), note_, {position}); });
    noted_ = position;
  }
  if (!reader_) connect();
  with_log([&] { reader_->confirm(position); });
}

// What a subscription is still owed does not show in an event's status.
void LogConsumer::note_delivered() {
  if (saved_.position.empty()) return;
  if (told_ && told_->rows == saved_.rows && told_->milestones == saved_.milestones) return;
  if (told_ && steady_time() - told_at_ < (told_->milestones == saved_.milestones ? kSaveWithoutRows : kSaveAfterRows))
    return;
  told_at_ = steady_time();
  const LogProgress before = told_.value_or(LogProgress{});
  told_ = before;
  beside_events([&] {
    (void)undelivered_.look();
    if (sink_.plain_store().note(notes::kSubscriptions).value_or("").empty()) told_ = undelivered_.delivered();
  });
  if (told_->position != before.position) with_log([&] { reader_->note_delivered(told_->position); });
}

void LogConsumer::follow_delayed_events() {
  const auto look_up = [this](std::span<const std::string> references) {
    std::vector<std::optional<RowState>> states;
    with_log([&] { states = reader_->look_up(references); });
    return states;
  };
  // A relay that stands by leaves the events of a shared store to the one that reads.
  beside_events([&] {
    if (reader_ && trouble_.empty())
      delayed_->follow(look_up);
    else if (failure_ != ErrorCode::busy || !is_durable_)
      delayed_->hold();
  });
}

/// Returns whether there may be more.
bool LogConsumer::erase_delivered_rows() {
  bool has_more = false;
  beside_events([&] { has_more = delivered_rows_->erase_some(std::bind_front(&LogConsumer::erase_rows, this)); });
  return has_more;
}

void LogConsumer::erase_purged_rows() {
  beside_events([&] { purged_rows_->erase_due(std::bind_front(&LogConsumer::erase_rows, this)); });
  erased_at_ = steady_time();
  if (const std::size_t rows = purged_rows_->take_forgotten(); rows != 0)
    context_.log(LogLevel::warning, "gave up deleting " + counted(rows, "delivered row") + ", as too many are waiting");
  if (purged_rows_->holds_position()) return;
  // The position is saved at once, or a crash would repeat the events of two pauses.
  if (cleaned_.rows != undelivered_.delivered().rows) saved_at_ -= kSaveAfterRows;
  cleaned_ = undelivered_.delivered();
}

// A row that can't be deleted holds no event back.
void LogConsumer::erase_rows(std::span<const std::string> references) try {
  if (!reader_) connect();
  reader_->erase(references);
} catch (const StorageError& error) {
  throw StorageError(error.code(), std::string("delivered rows are not deleted: ") + error.what());
}

std::size_t LogConsumer::wait_for_room(Duration wait) {
  if (is_durable_) return SIZE_MAX;
  const Duration until = steady_time() + wait;
  for (Duration pause = std::chrono::milliseconds{2};; pause = std::min(pause + pause / 2, wait / 4)) {
    if (const std::size_t room = undelivered_.look(); room > 0 || steady_time() >= until) return room;
    std::this_thread::sleep_for(pause);
  }
}

}  // namespace waybill::input
