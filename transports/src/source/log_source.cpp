// Makes a source of a database's log, and events of its rows.

#include <algorithm>
#include <thread>

#include "source/message_sink.hpp"
#include "source/undelivered.hpp"
#include "waybill/detail/hash.hpp"
#include "waybill/detail/long_texts.hpp"
#include "waybill/detail/source_notes.hpp"
#include "waybill/detail/text.hpp"
#include "waybill/detail/wording.hpp"
#include "waybill/origin.hpp"

namespace waybill {
namespace input {
namespace {

/// Each save is a commit, so it is not made for each batch, and seldom where only other tables move the position.
constexpr Duration kSaveAfterRows = std::chrono::seconds{1};
constexpr Duration kSaveWithoutRows = std::chrono::seconds{10};
/// A reader that reads nothing would keep PostgreSQL from shutting down, and might hold a snapshot open.
constexpr Duration kLongestUnread = std::chrono::seconds{10};
constexpr std::size_t kMostBatchBytes = std::size_t{1} << 20U;

/// Reads a log as a consumer reads a broker, and outlives its connections. Its one rule: the saved position never
/// passes an event that is neither delivered nor durably stored. A message has a row's fields as headers, and its
/// payload as the body.
class LogConsumer final : public brokers::IConsumer {
 public:
  LogConsumer(std::shared_ptr<const IChangeLog> log, MessageSink& sink, const SourceContext& context)
      : log_(std::move(log)), sink_(sink), context_(context), note_(log_place_name(sink.source())) {
    if (!sink.is_durable()) undelivered_.emplace(sink.plain_store(), log_->settings().buffer);
  }

  std::vector<brokers::Message> receive(Duration wait) override {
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
  void acknowledge() override {
    if (!has_refused_row()) stored_ = returned_;
    if (undelivered_) undelivered_->add(stored_, returned_bytes_);
  }

  void keep_alive() override {
    if (steady_time() - read_at_ >= kLongestUnread) reader_.reset();
  }

  [[nodiscard]] bool ready() const override {
    return has_room_ ? has_caught_up_ : undelivered_ && undelivered_->is_stuck();
  }

  [[nodiscard]] std::string trouble() const override {
    if (!undelivered_) return {};
    // A drain ends with what is left to do now, and finish() tells of the rest.
    std::string cause = context_.drain && !undelivered_->is_stuck() ? "" : undelivered_->holdup();
    if (has_refused_row()) cause = "a row has given no event";
    if (cause.empty()) return cause;
    return cause + ", so the position in the log stays before it; a durable store, such as sqlite:FILE, would keep it";
  }

  [[nodiscard]] std::vector<brokers::Loss> take_losses() override { return std::exchange(losses_, {}); }

  /// Saves the position for the last time, and disconnects.
  void finish() {
    if (undelivered_ && undelivered_->has_any_left() && context_.drain)
      context_.log(LogLevel::warning, "the next run reads the log again from the first event that was not delivered");
    keep_alive();
    save();
    reader_.reset();
  }

 private:
  [[nodiscard]] const LogProgress& safe() const { return undelivered_ ? undelivered_->delivered() : stored_; }
  [[nodiscard]] bool has_refused_row() const { return undelivered_ && sink_.counts().dead > 0; }

  /// Turns the log's errors into TransportError, so that they are told from those of the store.
  void with_log(const std::function<void()>& call) {
    try {
      call();
    } catch (const std::runtime_error& error) {
      reader_.reset();
      has_caught_up_ = false;
      throw TransportError(sink_.source() + ": " + error.what());
    }
  }

  void connect() {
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

  [[nodiscard]] bool is_save_due() const {
    return safe().milestones != saved_.milestones ||
           steady_time() - saved_at_ >= (safe().rows != saved_.rows ? kSaveAfterRows : kSaveWithoutRows);
  }

  void save() {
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

  [[nodiscard]] std::size_t wait_for_room(Duration wait) {
    if (!undelivered_) return SIZE_MAX;
    const Duration until = steady_time() + wait;
    for (Duration pause = std::chrono::milliseconds{2};; pause = std::min(pause + pause / 2, wait / 4)) {
      if (const std::size_t room = undelivered_->look(); room > 0 || steady_time() >= until) return room;
      std::this_thread::sleep_for(pause);
    }
  }

  const std::shared_ptr<const IChangeLog> log_;
  MessageSink& sink_;
  const SourceContext& context_;
  const std::string note_;  ///< The name under which a durable store keeps the position.
  std::optional<Undelivered> undelivered_;
  std::unique_ptr<ILogReader> reader_;
  LogProgress returned_;  ///< The position is behind the last batch of receive().
  LogProgress stored_;    ///< The position is behind the last batch that the store has taken.
  LogProgress saved_;
  std::string noted_;  ///< The position that the store's note had when it was last read or written.
  std::size_t returned_bytes_{0};
  std::vector<brokers::Loss> losses_;
  Duration saved_at_{};
  Duration read_at_{};
  bool has_caught_up_{false};
  bool has_room_{true};
};

MessageContent read_row(const brokers::Message& message, std::string_view /*spare_number*/, const Limits& limits) {
  NewEvent event;
  std::string refusal;
  for (const auto& [key, text] : message.headers) {
    const std::string_view name = key;
    if (name == "event_no") event.event_no = text;
    if (name == "aggregate_type") event.aggregate_type = text;
    if (name == "aggregate_id") event.aggregate_id = text;
    if (name == "event_type") event.event_type = text;
    if (name == "event_source") event.event_source = text;
    if (name == "publish_channel") event.publish_channel = text;
    if (name == "topic") event.topic = text;
    if (name == "routing_key") event.routing_key = text;
    if (name == "event_headers") event.event_headers = text;
    if (name == "trace_id") event.trace_id = text;
    if (name == "remark") event.remark = text;
    if (name == "event_version") event.event_version = detail::parse_number<std::int32_t>(text).value_or(0);
    if (name == "max_retry_count") event.max_retry_count = detail::parse_number<std::int32_t>(text).value_or(0);
    if (name == "create_time") event.create_time = parse_time(text);
    if (name == "next_retry_time") event.next_retry_time = parse_time(text);
    if (name == LogRow::kFlaw) refusal = text;
  }
  event.event_payload = message.body;
  detail::shorten_long_texts(event);
  if (refusal.empty()) refusal = find_violation(event, limits).value_or(FieldError{}).message;
  if (!refusal.empty()) return {{}, "row " + shown_number(event.event_no) + ": " + refusal};
  MessageContent content;
  content.events.push_back({std::move(event)});
  return content;
}

SourceKind kind_of_log(std::shared_ptr<const IChangeLog> log) {
  const IChangeLog::Settings& settings = log->settings();
  SourceKind kind{.name = settings.name,
                  .shown = settings.shown,
                  .peer = "its database",
                  .in_flight = settings.in_flight,
                  .longest_call = 2 * settings.timeout,
                  .awaits_delivery = true,
                  .knows_end = true,
                  .read = read_row};
  kind.open = [log = std::move(log)](MessageSink& sink, const SourceContext& context, auto&&... /*unused*/) {
    return std::make_unique<LogConsumer>(log, sink, context);
  };
  kind.finish = [](brokers::IConsumer& consumer) { static_cast<LogConsumer&>(consumer).finish(); };
  return kind;
}

}  // namespace
}  // namespace input

Source log_source(std::shared_ptr<const IChangeLog> log, BrokerSourceOptions options) {
  const std::string origin = detail::hex_digits(detail::fnv1a(log->settings().shown));
  Source open = input::source_of(input::kind_of_log(std::move(log)), std::move(options));
  return [origin, open = std::move(open)](const SourceContext& context) {
    // With a new origin at each start, a receiver would take the repetitions after a crash for new events.
    const std::unique_ptr<IEventRepository> store = context.store.connect();
    if (dynamic_cast<IConsumingStore*>(store.get()) == nullptr) (void)store->replace_note(kOriginNote, "", origin);
    return open(context);
  };
}

RereadResult reread_rows(std::shared_ptr<const IChangeLog> log, const BrokerSourceOptions& options,
                         const SourceContext& context, const std::function<bool()>& goes_on) {
  return input::reread(input::kind_of_log(std::move(log)), options, context, goes_on);
}

}  // namespace waybill
