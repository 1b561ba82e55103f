// `waybill consume`: a broker's messages into the store, or through its inbox. Acknowledged only after the commit.

#include <CLI/CLI.hpp>
#include <algorithm>
#include <chrono>
#include <condition_variable>
#include <mutex>
#include <utility>

#include "arguments.hpp"
#include "observer.hpp"
#include "receiving_store.hpp"
#include "session.hpp"
#include "sources/message_sink.hpp"
#include "sources/source_notes.hpp"
#include "sources/unreadable.hpp"
#include "text.hpp"
#include "verb.hpp"
#include "warnings.hpp"
#include "waybill/relay_runner.hpp"
#include "waybill/transports/broker.hpp"
#include "waybill/transports/store_origin.hpp"

namespace waybill::cli {
namespace {

constexpr const char* kConsumeExamples =
    R"(A message is acknowledged after its events are committed, and an event that comes again is dropped. CloudEvents
stay what they are. With accept=any in the URL, every other message becomes one event; without it, a message must be
something that `put` takes. One that gives no event is kept as a dead event of the type waybill.unreadable, and
--reread tries those again. Goes on by itself when the broker or the store was away.
`waybill urls` lists the options of the URLs.

Examples:
  waybill consume 'kafka://localhost:9092/orders?group=billing&accept=any' --store sqlite:events.db
  waybill consume 'amqp://localhost/?queue=orders&number={id}&type={body.kind}' --store sqlite:events.db --drain
  waybill consume 'mqtt://localhost/commands/%23?client_id=pump7&accept=any' --store sqlite:events.db
  waybill consume 'nats://localhost/orders.>' --store sqlite:events.db --inbox billing >> orders.ndjson)";

struct ConsumeOptions {
  std::string url;
  std::string inbox;
  std::size_t count{0};
  bool drain{false};
  bool reread{false};
};

class ConsumeJob {
 public:
  ConsumeJob(const ConsumeOptions& options, const Session& session) : options_(options), session_(session) {
    warn_of_url(log_, options.url);
    if (!options.reread) static_cast<void>(brokers::settings_of(broker_, brokers::Role::consumer, url_));
    auto store = session.open(OpenMode::read_write);
    plain_store_ = store.get();
    consuming_ = dynamic_cast<IConsumingStore*>(store.get());
    if (consuming_ == nullptr) throw ConfigError("consume needs a store that lasts, such as sqlite:FILE");
    store_ = observer_->trace_store(receiving(session, std::move(store)));
    sink_.emplace(MessageSink::Setup{*store_, *consuming_, reader_, source_, options.inbox,
                                     [this](const StorageError& error) { return wait_for_store(error); }, log_});
  }

  int run() {
    const StopOnSignals signals{[this](int) {
      const std::lock_guard lock(mutex_);
      stopped_ = true;
      stopping_.notify_all();
    }};
    const auto exporting = observer_->start({});
    if (options_.reread) return reread();
    open_consumer();
    for (bool more = true; more && goes_on(Duration{0});) {
      try {
        more = step();
      } catch (const TransportError& error) {
        remember();
        if (options_.drain) throw;
        more = sit_out(error.what());
      }
    }
    const MessageSink::Counts& counts = sink_->counts();
    session_.tell("consumed " + counted(counts.taken, "event") + ", dropped as seen before " +
                  std::to_string(counts.repeated) + ", kept as dead " + std::to_string(counts.dead) +
                  (lost_ + uncounted_ == 0 ? "" : "; " + loss_in_words(lost_, uncounted_)));
    return kDone;
  }

 private:
  static constexpr Duration kWait = std::chrono::seconds{1};
  static constexpr Duration kFirstPause = std::chrono::milliseconds{250};
  static constexpr Duration kLongestPause = std::chrono::seconds{8};
  static constexpr std::size_t kMostNamed = 10;
  static constexpr std::size_t kMostParts = 1'000'000;

  void open_consumer() {
    std::string reader;
    use_notes([&] { reader = store_origin(*plain_store_); });
    use_notes([&] { place_ = read_source_place(*store_, source_); });
    wanted_bytes_ = place_.wanted_bytes;
    consumer_ = brokers::make_consumer(broker_, url_, std::move(reader), place_.checkpoint);
    tell_room();
  }

  /// False: it is done.
  bool step() {
    const bool was_ready = consumer_->ready();
    const std::vector<brokers::Message> messages = consumer_->receive(was_ready ? kWait : kWait / 10);
    remember();
    messages.empty() ? tell_room() : take(messages);
    const std::string trouble = source_trouble();
    if (!trouble.empty())
      warn(trouble);
    else if (!messages.empty() || consumer_->ready())
      announce();
    const auto now = std::chrono::steady_clock::now();
    if (!messages.empty() || !was_ready) quiet_since_ = now;
    if (options_.count != 0 && sink_->counts().taken >= options_.count) return false;
    if (!options_.drain) return true;
    const bool drained = consumer_->ready() && now - quiet_since_ >= kWait * 9 / 10;
    if (drained && !trouble.empty()) throw TransportError(trouble);
    return !drained;
  }

  void take(std::span<const brokers::Message> messages) {
    try {
      sink_->take(messages);
    } catch (const StorageError&) {
      give_back_the_rest();
      throw;
    }
    wanted_bytes_ = 0;
    tell_room();
    consumer_->acknowledge();
    remember();
  }

  /// Acknowledges what was stored before the store failed. An error here is only logged, so that the store's is
  /// reported.
  void give_back_the_rest() noexcept {
    try {
      wanted_bytes_ = sink_->refused_bytes();
      consumer_->set_room(0);
      if (sink_->kept() > 0) consumer_->acknowledge_first(sink_->kept());
      remember();
    } catch (const std::exception& error) {
      log_(LogLevel::warning, error.what());
    }
  }

  void tell_room() {
    sink_->insist([&] { room_ = options_.inbox.empty() ? consuming_->room(wanted_bytes_) : SIZE_MAX; });
    consumer_->set_room(room_);
  }

  [[nodiscard]] std::string source_trouble() const {
    const std::string trouble = consumer_->trouble();
    return trouble.empty() || room_ > 0 ? trouble : "the store is full (max_events or max_bytes); " + trouble;
  }

  /// The losses come first: behind a checkpoint that is stored, nobody would find them again.
  void remember() {
    for (const brokers::Loss& loss : consumer_->take_losses()) {
      (loss.count ? lost_ : uncounted_) += loss.count.value_or(1);
      log_(LogLevel::warning, loss_in_words(loss.count.value_or(0), 0) + ": " + loss.reason);
      use_notes([&] { record_loss(*store_, source_, loss.count, loss.reason); });
    }
    const SourcePlace place{consumer_->checkpoint(), wanted_bytes_};
    if (place != std::exchange(place_, place)) use_notes([&] { write_source_place(*store_, source_, place); });
  }

  /// An account that may only append events can consume, too.
  void use_notes(const std::function<void()>& call) {
    try {
      sink_->insist(call);
    } catch (const StorageError& error) {
      if (error.code() != ErrorCode::denied) throw;
      if (!std::exchange(notes_denied_, true))
        log_(LogLevel::warning, std::string{"the source's place and losses are not recorded: "} + error.what());
    }
  }

  int reread() {
    EventFilter dead;
    dead.statuses = {Status::failed};
    dead.dead = true;
    dead.event_type = kUnreadableType;
    std::size_t read = 0;
    std::size_t left = 0;
    for (Page page{.limit = 100, .after_id = {}, .max_bytes = brokers::kMostReceived}; goes_on(Duration{0});) {
      const std::vector<Event> events = store_->query(dead, page);
      if (events.empty()) break;
      page.after_id = events.back().id;
      for (const Event& event : events) {
        if (event.event_no != event.aggregate_id) continue;  // a later part
        const std::optional<KeptMessage> kept = kept_message(event, *store_);
        if (kept && !kept->source.empty() && kept->source != source_) continue;
        const std::string refusal = kept ? sink_->take_again(kept->message, event.event_no) : "it is not kept whole";
        if (refusal.empty()) cancel_parts(event, dead);
        if (!refusal.empty() && left < kMostNamed) log_(LogLevel::warning, event.event_no + " stays dead: " + refusal);
        ++(refusal.empty() ? read : left);
      }
    }
    session_.tell("read " + counted(read, "message") + " of " + source_ + " again, still dead " + std::to_string(left));
    return left == 0 ? kDone : kNotAccepted;
  }

  void cancel_parts(const Event& first, EventFilter filter) {
    filter.aggregate_type = first.aggregate_type;
    filter.aggregate_id = first.aggregate_id;
    sink_->insist([&] { static_cast<void>(store_->cancel(filter, "the message was read again", kMostParts)); });
  }

  /// A drain ends at any error but for a lock, which other writers hold in the ordinary course of things.
  bool wait_for_store(const StorageError& error) {
    return (error.code() == ErrorCode::busy || !(options_.drain || options_.reread)) && sit_out(error.what());
  }

  /// False: it was stopped meanwhile.
  bool sit_out(const std::string& trouble) {
    warn(trouble + "; trying again");
    for (Duration left = std::exchange(pause_, std::min(2 * pause_, kLongestPause)); left > Duration{0};
         left -= kWait) {
      if (!goes_on(std::min(left, kWait))) return false;
      try {
        if (consumer_) consumer_->keep_alive();
      } catch (const TransportError& error) {
        // The messages in hand are stored all the same: not every one of them would come again.
        log_(LogLevel::warning, error.what());
      }
    }
    return true;
  }

  void warn(const std::string& trouble) {
    if (std::exchange(trouble_, trouble) != trouble) log_(LogLevel::warning, trouble);
    announced_ = false;
  }

  void announce() {
    if (!std::exchange(announced_, true)) log_(LogLevel::info, "consuming " + url_.redacted());
    trouble_.clear();
    pause_ = kFirstPause;
  }

  bool goes_on(Duration after) {
    std::unique_lock lock(mutex_);
    if (after > Duration{0}) stopping_.wait_for(lock, after, [&] { return stopped_; });
    return !stopped_;
  }

  const ConsumeOptions& options_;
  const Session& session_;
  LogSink log_{session_.log()};
  Url url_{Url::parse(options_.url)};
  const brokers::Broker& broker_{brokers::broker_of(url_)};
  std::string source_{source_name(url_)};
  input::MessageReader reader_{broker_, url_, session_.store_limits()};
  std::unique_ptr<Observer> observer_{session_.observer()};
  std::unique_ptr<IEventRepository> store_;
  IEventRepository* plain_store_{nullptr};  ///< within store_
  IConsumingStore* consuming_{nullptr};     ///< the same
  std::optional<MessageSink> sink_;
  std::unique_ptr<brokers::IConsumer> consumer_;
  SourcePlace place_;  ///< as it is stored
  std::size_t wanted_bytes_{0};
  std::size_t room_{SIZE_MAX};
  bool notes_denied_{false};
  std::uint64_t lost_{0};
  std::uint64_t uncounted_{0};
  std::chrono::steady_clock::time_point quiet_since_{};
  bool announced_{false};
  std::string trouble_;  ///< the last one that was logged
  Duration pause_{kFirstPause};
  std::mutex mutex_;
  std::condition_variable stopping_;
  bool stopped_{false};
};

}  // namespace

Action define_consume(CLI::App& app, Session& session) {
  const auto options = std::make_shared<ConsumeOptions>();
  app.add_option("URL", options->url, "the broker, and its topic or queue")->required();
  app.add_option("--inbox", options->inbox,
                 "print each new event instead of storing it; the store's inbox remembers it under this name")
      ->type_name("NAME")
      ->check([](const std::string& name) -> std::string {
        return name.empty() || utf8_length(name).value_or(SIZE_MAX) > 64 ? "takes 1 to 64 characters" : "";
      });
  app.add_flag("--drain", options->drain, "end when nothing has come for a second, or at an error");
  add_count(app, "--count", options->count, "end with the batch that makes so many new events; 0: never");
  app.add_flag(
      "--reread", options->reread,
      "instead of connecting, read this source's messages that were kept as dead again, with the URL's options");
  session.add_otlp_option(app);
  app.footer(kConsumeExamples);
  return [options, &session] { return ConsumeJob{*options, session}.run(); };
}

}  // namespace waybill::cli
