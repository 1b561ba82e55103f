// `waybill consume`: a broker's messages into the store, or through its inbox. Acknowledged only after the commit.

#include <CLI/CLI.hpp>
#include <algorithm>
#include <chrono>
#include <condition_variable>
#include <mutex>
#include <set>
#include <utility>

#include "arguments.hpp"
#include "input/message_reader.hpp"
#include "observer.hpp"
#include "receiving_store.hpp"
#include "session.hpp"
#include "text.hpp"
#include "verb.hpp"
#include "warnings.hpp"
#include "waybill/codec.hpp"
#include "waybill/consuming_store.hpp"
#include "waybill/fitted.hpp"
#include "waybill/relay_runner.hpp"
#include "waybill/transports/broker.hpp"

namespace waybill::cli {
namespace {

constexpr const char* kConsumeExamples =
    R"(Takes CloudEvents in binary or structured mode, and whatever `put` takes. A message is acknowledged after its
events are committed, and an event that comes again is dropped. A message that is no event is kept as a dead event
of the type waybill.unreadable. Goes on by itself when the broker or the store was away.
`waybill urls` lists the options of the URLs.

Examples:
  waybill consume 'kafka://localhost:9092/orders?group=billing' --store sqlite:events.db
  waybill consume 'amqp://localhost/?queue=orders' --store sqlite:events.db --drain
  waybill consume 'mqtt://localhost/commands/%23?client_id=pump7' --store sqlite:events.db
  waybill consume 'nats://localhost/orders.>' --store sqlite:events.db --inbox billing >> orders.ndjson)";

struct ConsumeOptions {
  std::string url;
  std::string inbox;
  std::size_t count{0};
  bool drain{false};
};

/// Senders number their events each for itself; the remark of a received event names its origin.
std::string inbox_number(const NewEvent& event) {
  return fitted(event.event_no + " " + event.event_source + " " + event.remark.value_or(""));
}

class ConsumeJob {
 public:
  ConsumeJob(const ConsumeOptions& options, const Session& session) : options_(options), session_(session) {
    warn_of_url(log_, options.url);
    auto store = session.open(OpenMode::read_write);
    consuming_ = dynamic_cast<IConsumingStore*>(store.get());
    if (consuming_ == nullptr) throw ConfigError("consume needs a store that lasts, such as sqlite:FILE");
    store_ = observer_->trace_store(receiving(session, std::move(store)));
  }

  int run() {
    const StopOnSignals signals{[this](int) {
      const std::lock_guard lock(mutex_);
      stopped_ = true;
      stopping_.notify_all();
    }};
    const auto exporting = observer_->start({});
    for (bool more = true; more && goes_on(Duration{0});) {
      try {
        more = step();
      } catch (const TransportError& error) {
        if (options_.drain) throw;
        more = sit_out(error.what());
      }
    }
    session_.tell("consumed " + counted(taken_, "event") + ", dropped as seen before " + std::to_string(repeated_) +
                  ", kept as dead " + std::to_string(dead_));
    return kDone;
  }

 private:
  static constexpr Duration kWait = std::chrono::seconds{1};
  static constexpr Duration kFirstPause = std::chrono::milliseconds{250};
  static constexpr Duration kLongestPause = std::chrono::seconds{8};

  /// The events of some messages.
  struct Haul {
    std::vector<NewEvent> events{};
    std::vector<std::size_t> message_of{};  ///< by event
    std::vector<std::string> refusals{};    ///< by message
  };

  /// False: it is done.
  bool step() {
    const bool was_ready = consumer_->ready();
    const std::vector<brokers::Message> messages = consumer_->receive(was_ready ? kWait : kWait / 10);
    if (!messages.empty()) {
      take(messages);
      consumer_->acknowledge();
    }
    const auto now = std::chrono::steady_clock::now();
    if (!messages.empty() || !was_ready) quiet_since_ = now;
    if (!announced_ && (!messages.empty() || consumer_->ready())) {
      log_(LogLevel::info, "consuming " + url_.redacted());
      announced_ = true;
      trouble_.clear();
      pause_ = kFirstPause;
    }
    if (options_.count != 0 && taken_ >= options_.count) return false;
    return !options_.drain || !consumer_->ready() || now - quiet_since_ < kWait * 9 / 10;
  }

  void take(std::span<const brokers::Message> messages) {
    Haul haul;
    for (const brokers::Message& message : messages) {
      input::MessageContent content = input::read_message(broker_.binding, message, limits_);
      for (NewEvent& event : content.events) haul.events.push_back(std::move(event));
      haul.message_of.resize(haul.events.size(), haul.refusals.size());
      haul.refusals.push_back(std::move(content.refusal));
    }
    if (!haul.events.empty()) options_.inbox.empty() ? append(haul, 0, haul.events.size()) : pass_on(haul.events);
    keep_dead(messages, haul.refusals);
  }

  /// A part that the store refuses is halved until it fits, or the event at fault is alone.
  void append(Haul& haul, std::size_t first, std::size_t count) {
    std::vector<AppendResult> results;
    try {
      insist([&] { results = store_->append(std::span(haul.events).subspan(first, count)); }, count == 1);
    } catch (const StorageError& error) {
      if (count > 1 && (error.code() == ErrorCode::invalid || error.code() == ErrorCode::full)) {
        append(haul, first, count / 2);
        return append(haul, first + count / 2, count - count / 2);
      }
      if (error.code() != ErrorCode::invalid) throw;
      haul.refusals[haul.message_of[first]] = error.what();
    }
    for (const AppendResult& result : results) {
      if (result.status == AppendStatus::conflict)
        haul.refusals[haul.message_of[first]] = result.difference + " differs from the event that is stored as " +
                                                shown_number(haul.events[first].event_no);
      else
        ++(result.status == AppendStatus::inserted ? taken_ : repeated_);
      ++first;
    }
  }

  /// Printed before it is recorded, and outside a transaction: the reader may be slow, or write to the same store.
  void pass_on(std::span<const NewEvent> events) {
    std::set<std::string> fresh;
    for (const NewEvent& event : events) {
      const std::string number = inbox_number(event);
      bool seen = false;
      insist([&] { seen = consuming_->is_consumed(options_.inbox, number); });
      if (seen || !fresh.insert(number).second) continue;
      Event shown;
      static_cast<EventContent&>(shown) = event;
      shown.create_time = event.create_time.value_or(SystemClock{}.now());
      print_json_line(to_cloudevent(shown));
    }
    finish_output();
    const std::vector<std::string> numbers(fresh.begin(), fresh.end());
    if (!numbers.empty()) insist([&] { consuming_->mark_consumed(options_.inbox, numbers); });
    taken_ += numbers.size();
    repeated_ += events.size() - numbers.size();
  }

  void keep_dead(std::span<const brokers::Message> messages, std::span<const std::string> refusals) {
    std::vector<NewEvent> events;
    std::vector<std::string> reasons;
    for (std::size_t at = 0; at < messages.size(); ++at) {
      if (refusals[at].empty()) continue;
      events.push_back(input::unreadable_event(messages[at], limits_));
      reasons.push_back(refusals[at]);
    }
    if (events.empty()) return;
    insist([&] { consuming_->append_dead(events, reasons); });
    dead_ += events.size();
    log_(LogLevel::warning,
         counted(events.size(), "message") + " kept as dead; " + events[0].event_no + ": " + reasons[0]);
  }

  /// Repeats a call of the store for as long as waiting may help.
  void insist(const std::function<void()>& call, bool waits_for_room = true) {
    for (;;) {
      try {
        return call();
      } catch (const StorageError& error) {
        const ErrorCode code = error.code();
        if (!waiting_helps(code) || (code == ErrorCode::full && !waits_for_room)) throw;
        // A drain ends at any error but for a lock, which other writers hold in the ordinary course of things.
        if ((options_.drain && code != ErrorCode::busy) || !sit_out(error.what())) throw;
      }
    }
  }

  /// False: it was stopped meanwhile.
  bool sit_out(const std::string& trouble) {
    if (std::exchange(trouble_, trouble) != trouble) log_(LogLevel::warning, trouble + "; trying again");
    announced_ = false;
    return goes_on(std::exchange(pause_, std::min(2 * pause_, kLongestPause)));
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
  std::unique_ptr<brokers::IConsumer> consumer_{brokers::make_consumer(broker_, url_)};
  Limits limits_{session_.store_limits()};
  std::unique_ptr<Observer> observer_{session_.observer()};
  std::unique_ptr<IEventRepository> store_;
  IConsumingStore* consuming_{nullptr};  ///< within store_
  std::size_t taken_{0};
  std::size_t repeated_{0};
  std::size_t dead_{0};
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
  session.add_otlp_option(app);
  app.footer(kConsumeExamples);
  return [options, &session] { return ConsumeJob{*options, session}.run(); };
}

}  // namespace waybill::cli
