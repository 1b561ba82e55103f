#include "source/log_consumer.hpp"

#include <algorithm>
#include <thread>

#include "waybill/detail/source_notes.hpp"

namespace waybill::input {
namespace {

/// Each save is a commit, so it is not made for each batch, and seldom where only other tables move the position.
constexpr Duration kSaveAfterRows = std::chrono::seconds{1};
constexpr Duration kSaveWithoutRows = std::chrono::seconds{10};
/// A reader that reads nothing would keep PostgreSQL from shutting down, and might hold a snapshot open.
constexpr Duration kLongestUnread = std::chrono::seconds{10};
constexpr std::size_t kMostBatchBytes = std::size_t{1} << 20U;

}  // namespace

LogConsumer::LogConsumer(std::shared_ptr<const IChangeLog> log, MessageSink& sink, const SourceContext& context)
    : log_(std::move(log)), sink_(sink), context_(context), note_(log_place_name(sink.source())) {
  if (!sink.is_durable()) undelivered_.emplace(sink.plain_store(), log_->settings().buffer);
}

void LogConsumer::with_log(const std::function<void()>& call) {
  try {
    call();
  } catch (const std::runtime_error& error) {
    reader_.reset();
    has_caught_up_ = false;
    throw TransportError(sink_.source() + ": " + error.what());
  }
}

void LogConsumer::connect() {
  with_log([&] { reader_ = log_->connect(undelivered_ ? PositionKeeper::log : PositionKeeper::caller); });
  read_at_ = steady_time();
  std::unique_ptr<ILogReader> reader = std::move(reader_);  // keep_alive() must not close it during a wait.
  std::string noted;
  if (!undelivered_) sink_.retry([&] { noted = read_source_place(sink_.plain_store(), note_).checkpoint; });
  // Another relay may have read on while this one was not connected.
  if (noted != std::exchange(noted_, noted)) returned_.position = stored_.position = noted;
  with_log([&] { reader->start(returned_.position); });
  reader_ = std::move(reader);
}

bool LogConsumer::is_save_due() const {
  return safe().milestones != saved_.milestones ||
         steady_time() - saved_at_ >= (safe().rows != saved_.rows ? kSaveAfterRows : kSaveWithoutRows);
}

void LogConsumer::save() {
  if (safe().position == saved_.position) {
    saved_ = safe();
    return;
  }
  if (!undelivered_ && noted_ != safe().position) {
    sink_.retry([&] { write_source_place(sink_.plain_store(), note_, {safe().position}); });
    noted_ = safe().position;
  }
  if (!reader_) connect();
  with_log([&] { reader_->confirm(safe().position); });
  saved_ = safe();
  saved_at_ = steady_time();
}

std::size_t LogConsumer::wait_for_room(Duration wait) {
  if (!undelivered_) return SIZE_MAX;
  const Duration until = steady_time() + wait;
  for (Duration pause = std::chrono::milliseconds{2};; pause = std::min(pause + pause / 2, wait / 4)) {
    if (const std::size_t room = undelivered_->look(); room > 0 || steady_time() >= until) return room;
    std::this_thread::sleep_for(pause);
  }
}

std::vector<brokers::Message> LogConsumer::receive(Duration wait) {
  const std::size_t room = wait_for_room(wait);
  has_room_ = room > 0;
  keep_alive();
  if (has_room_ && !reader_) connect();
  if (reader_ && is_save_due()) save();
  if (!has_room_ || !reader_) return {};
  LogBatch batch;
  with_log([&] { batch = reader_->read(wait, std::min({room, kMostBatchBytes, log_->settings().buffer / 4})); });
  read_at_ = steady_time();
  has_caught_up_ = batch.has_caught_up;
  for (std::string& reason : batch.losses) losses_.push_back({std::nullopt, std::move(reason)});
  returned_ = {std::move(batch.position), returned_.rows + batch.rows.size(),
               returned_.milestones + (batch.is_milestone ? 1 : 0)};
  returned_bytes_ = 0;
  std::vector<brokers::Message> messages;
  messages.reserve(batch.rows.size());
  for (LogRow& row : batch.rows) {
    returned_bytes_ += row.payload.size() + Undelivered::kBytesAroundEvent;
    messages.push_back(
        {.headers = std::move(row.fields), .body = std::move(row.payload), .position = std::move(row.place)});
  }
  if (messages.empty()) acknowledge();
  return messages;
}

// The position is saved by the next receive(), when the caller has recorded the losses before it.
void LogConsumer::acknowledge() {
  if (!has_refused_row()) stored_ = returned_;
  if (undelivered_) undelivered_->add(stored_, returned_bytes_);
}

void LogConsumer::keep_alive() {
  if (steady_time() - read_at_ >= kLongestUnread) reader_.reset();
}

bool LogConsumer::ready() const { return has_room_ ? has_caught_up_ : undelivered_ && undelivered_->is_stuck(); }

std::string LogConsumer::trouble() const {
  if (!undelivered_) return {};
  // A drain ends with what is left to do now, and finish() tells of the rest.
  std::string cause = context_.drain && !undelivered_->is_stuck() ? "" : undelivered_->holdup();
  if (has_refused_row()) cause = "a row has given no event";
  if (cause.empty()) return cause;
  return cause + ", so the position in the log stays before it; a durable store, such as sqlite:FILE, would keep it";
}

void LogConsumer::finish() {
  if (undelivered_ && undelivered_->has_any_left() && context_.drain)
    context_.log(LogLevel::warning, "the next run reads the log again from the first event that was not delivered");
  keep_alive();
  save();
  reader_.reset();
}

}  // namespace waybill::input
