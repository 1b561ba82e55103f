// The main loop of a source, which copies messages from a broker, or rows from a database's log, into the store. It
// receives a batch, stores it, and only then acknowledges it.
//
// SourceDescriptor (`descriptor_`) has what differs between brokers and logs. A "drain" is a run that ends when nothing
// more comes. A "loss" stands for messages that can no longer be read, as after retention. The source's losses and its
// "place", which is the consumer's checkpoint, are kept in notes of the store.

#include <algorithm>
#include <atomic>
#include <chrono>
#include <functional>
#include <utility>

#include "brokers/default_group.hpp"
#include "core/internal/periodic_task.hpp"
#include "core/internal/source_notes.hpp"
#include "sources/message_sink.hpp"
#include "sources/source_health.hpp"
#include "waybill/transports/broker.hpp"
#include "waybill/transports/store_origin.hpp"

namespace waybill::input {
namespace {

/// Receives batches from a consumer, and passes them to a MessageSink. run() is for one thread; stop(), status() and
/// allows_delivery() may be called from others.
///
/// A batch is acknowledged only after the store has committed it. So a crash repeats messages, which the store
/// recognises by their event numbers, but loses none. When the broker or the store has a temporary failure, the loop
/// waits and tries again, except in a drain.
class BrokerSource final : public IEventSource {
 public:
  BrokerSource(SourceDescriptor kind, BrokerSourceOptions options, SourceContext context)
      : descriptor_(std::move(kind)),
        options_(std::move(options)),
        context_(std::move(context)),
        sink_(descriptor_, options_, context_, [this](const StorageError& error) { return wait_for_store(error); }),
        health_(descriptor_.name, descriptor_.max_batch_messages, descriptor_.hang_threshold) {}

  void prepare() noexcept override {
    try {
      if (descriptor_.prepare) descriptor_.prepare(sink_);
    } catch (const std::exception& error) {
      log_(LogLevel::warning, error.what());
    }
  }

  void run() override {
    try {
      consume();
    } catch (const std::exception& error) {
      health_.update_status(error.what(), std::nullopt);
      health_.note_ended();
      throw;
    }
    health_.note_ended();
  }

  void stop() noexcept override { stop_.stop(); }

  void finish() noexcept override {
    try {
      if (consumer_ && descriptor_.finish) descriptor_.finish(*consumer_);
    } catch (const std::exception& error) {
      log_(LogLevel::warning, std::string{error.what()} + "; the next run may repeat the last events");
    }
  }

  [[nodiscard]] SourceStatus status() const override { return health_.status(); }

  // With a store in memory, a log's events may be delivered only while this relay holds the lease as the log's reader.
  // A source that ends by itself (a drain, or a `count`) stops renewing that lease, but its events must still go out.
  [[nodiscard]] bool allows_delivery() const noexcept override {
    if (descriptor_.allows_delivery == nullptr || sink_.is_durable() || is_draining_ || options_.count != 0)
      return true;
    return is_open_ && descriptor_.allows_delivery(*consumer_);
  }

 private:
  using Clock = std::chrono::steady_clock;
  static constexpr Duration kReceiveWait = std::chrono::seconds{1};

  void consume() {
    open_consumer();
    for (bool more = true; more && !stop_.is_stopped();) {
      try {
        more = receive_and_store_once();
      } catch (const TransportError& error) {
        save_progress();
        if (is_draining_) throw;
        health_.set_denied(dynamic_cast<const SourceAccessDenied*>(&error) != nullptr);
        more = back_off(error.what());
      }
    }
  }

  void open_consumer() {
    std::string reader;
    access_metadata([&] { reader = store_origin(sink_.undecorated_store()); });
    if (descriptor_.choose_group && !reader.empty()) reader = join_own_group(reader);
    if (descriptor_.choose_reader && !reader.empty()) reader = become_own_reader(reader);
    if (const std::string& option = descriptor_.omitted_reader_option; reader.empty() && !option.empty())
      throw ConfigError("the store can't record a " + option + " of its own; add " + option +
                        "=NAME to the source's URL, or " + option + "=waybill if it has read this source without one");
    access_metadata([&] { stored_position_ = read_source_place(sink_.undecorated_store(), place_name_); });
    last_refused_bytes_ = stored_position_.wanted_bytes;
    consumer_ = descriptor_.open_consumer(sink_, context_, std::move(reader), stored_position_.checkpoint, place_name_);
    is_open_ = true;
    update_store_capacity();
  }

  /// Returns the group's name, or "" if the store may not record it.
  std::string join_own_group(const std::string& origin) {
    StoreGroup group;
    access_metadata([&] { group = descriptor_.choose_group(sink_.undecorated_store(), origin, options_.inbox); });
    if (group.name.empty()) return {};
    place_name_ = group.place_name;
    if (group.name == brokers::kSharedGroup)
      log_(LogLevel::warning,
           "this store goes on in the group 'waybill', which all stores without a group once shared; write "
           "group=waybill here, and give each other store that has read " +
               descriptor_.name + " a group of its own");
    else
      log_(LogLevel::info, "this store's group is " + group.name);
    return group.name;
  }

  /// Returns the reader's name, or "" if the store may not record it.
  std::string become_own_reader(const std::string& origin) {
    StoreReader reader;
    access_metadata([&] { reader = descriptor_.choose_reader(sink_.undecorated_store(), origin, options_.inbox); });
    if (reader.name.empty()) return {};
    place_name_ = reader.place_name;
    if (reader.has_left_shared_place)
      log_(LogLevel::warning,
           "the store and its inboxes once shared their place in " + descriptor_.name +
               ", and another of them has kept it, so this reader starts anew; if it has read there before, the "
               "messages since then may have gone to the other only");
    return reader.name;
  }

  /// Returns false when the source is done.
  bool receive_and_store_once() {
    const bool was_ready = consumer_->ready();
    health_.note_call_started(descriptor_.peer_description);
    const Duration wait = was_ready ? kReceiveWait : kReceiveWait / 10;
    const bool has_taken = descriptor_.receive_rows != nullptr
                               ? store_received(descriptor_.receive_rows(*consumer_, wait))
                               : store_received(consumer_->receive(wait));
    const std::string trouble = source_trouble();
    if (!trouble.empty())
      warn(trouble);
    else if (has_taken || consumer_->ready())
      report_healthy();
    else if (const std::optional<LogLag> measured = measured_lag())
      health_.note_lag_without_rows(*measured);
    const auto now = Clock::now();
    if (has_taken || !was_ready) idle_since_ = now;
    if (options_.count != 0 && sink_.counts().taken >= options_.count) return false;
    if (!is_draining_) return true;
    // A broker may just be slow to send, so its drain ends only after about one kReceiveWait without a message.
    const bool drained =
        consumer_->ready() && (descriptor_.is_ready_only_at_end || now - idle_since_ >= kReceiveWait * 9 / 10);
    if (drained && !trouble.empty()) throw TransportError(trouble);
    return !drained;
  }

  /// Takes a broker's messages or a log's rows. Returns false if there are none.
  template <class Received>
  bool store_received(std::vector<Received> batch) {
    health_.note_received(batch);
    save_progress();
    if (batch.empty()) {
      update_store_capacity();
      return false;
    }
    health_.note_call_started(options_.inbox.empty() ? "its store" : "the receiver of its events or its store");
    try {
      sink_.store(batch);
    } catch (const StorageError&) {
      acknowledge_stored();
      throw;
    }
    last_refused_bytes_ = 0;
    update_store_capacity();
    health_.note_call_started(descriptor_.peer_description);
    consumer_->acknowledge();
    save_progress();
    return true;
  }

  /// Acknowledges the messages that were stored before the store failed. An error here is only logged, so that the
  /// caller can rethrow the store's error.
  void acknowledge_stored() noexcept {
    try {
      last_refused_bytes_ = sink_.refused_bytes();
      consumer_->set_room(0);
      if (sink_.stored_message_count() > 0) consumer_->acknowledge_first(sink_.stored_message_count());
      save_progress();
    } catch (const std::exception& error) {
      log_(LogLevel::warning, error.what());
    }
  }

  void update_store_capacity() {
    store_capacity_left_ = sink_.remaining_event_capacity(last_refused_bytes_);
    consumer_->set_room(store_capacity_left_);
  }

  [[nodiscard]] std::string source_trouble() const {
    const std::string trouble = consumer_->trouble();
    return trouble.empty() || store_capacity_left_ > 0 ? trouble
                                                       : "the store is full (max_events or max_bytes); " + trouble;
  }

  /// Publishes the counts, and stores the losses and the checkpoint. The losses are stored first: after a crash between
  /// the two, a saved checkpoint would keep the next run from noticing them.
  void save_progress() {
    health_.note_call_started("its store");
    const std::vector<brokers::Loss> losses = consumer_->take_losses();
    SourceStatus& counts = sink_.counts();
    for (const brokers::Loss& loss : losses)
      (loss.count ? counts.lost : counts.uncounted_losses) += loss.count.value_or(1);
    health_.update_counters(counts);
    for (const brokers::Loss& loss : losses) {
      log_(LogLevel::warning, loss_in_words(loss.count.value_or(0), 0) + ": " + loss.reason);
      access_metadata([&] { record_loss(sink_.undecorated_store(), sink_.source(), loss.count, loss.reason); });
    }
    const SourcePlace place{consumer_->checkpoint(), last_refused_bytes_};
    if (place != std::exchange(stored_position_, place))
      access_metadata([&] { write_source_place(sink_.undecorated_store(), place_name_, place); });
  }

  /// Reads or writes the source's notes. If that is denied, the source continues without them, so that an
  /// account which may only append events can still consume.
  void access_metadata(const std::function<void()>& call) {
    try {
      sink_.retry_store_call(call);
    } catch (const StorageError& error) {
      if (error.code() != ErrorCode::denied) throw;
      if (!std::exchange(is_metadata_denied_, true))
        log_(LogLevel::warning, std::string{"the source's place and losses are not recorded: "} + error.what());
    }
  }

  /// A drain ends at any error except a lock, because it is normal that other writers hold one.
  bool wait_for_store(const StorageError& error) {
    return (error.code() == ErrorCode::busy || !is_draining_) && back_off(error.what());
  }

  /// Reports the trouble and waits before the next try, keeping the consumer alive. Returns false if the source was
  /// stopped.
  bool back_off(const std::string& trouble) {
    warn(trouble + "; trying again");
    for (Duration left = backoff_.next(); left > Duration{0}; left -= kReceiveWait) {
      health_.note_call_started("its store or its broker");
      if (!stop_.sleep(std::min(left, kReceiveWait))) return false;
      try {
        if (consumer_) consumer_->keep_alive();
      } catch (const TransportError& error) {
        // The messages in hand are stored all the same, because not every one of them would come again.
        log_(LogLevel::warning, error.what());
      }
    }
    return true;
  }

  void warn(const std::string& trouble) {
    if (health_.update_status(trouble, consumer_ ? consumer_->lag() : std::nullopt)) log_(LogLevel::warning, trouble);
  }

  [[nodiscard]] std::optional<LogLag> measured_lag() const {
    return descriptor_.measured_lag != nullptr ? descriptor_.measured_lag(*consumer_) : std::nullopt;
  }

  void report_healthy() {
    const bool has_recovered = health_.update_status("", consumer_->lag(), measured_lag());
    if (!std::exchange(has_logged_start_, true) || has_recovered)
      log_(LogLevel::info, "consuming " + descriptor_.redacted_url);
    backoff_.reset();
  }

  const SourceDescriptor descriptor_;
  const BrokerSourceOptions options_;
  const SourceContext context_;
  const bool is_draining_{context_.drain};
  const LogSink& log_{context_.log};
  MessageSink sink_;
  std::unique_ptr<brokers::IConsumer> consumer_;
  std::atomic<bool> is_open_{false};  ///< Other threads may now read `consumer_`.
  std::string place_name_{descriptor_.name};
  SourcePlace stored_position_;        ///< The place as it is stored.
  std::size_t last_refused_bytes_{0};  // The size of the last event that found no room in the store, or 0.
  std::size_t store_capacity_left_{SIZE_MAX};
  bool is_metadata_denied_{false};
  bool has_logged_start_{false};
  Clock::time_point idle_since_{};
  Backoff backoff_;
  StopFlag stop_;
  SourceHealth health_;
};

/// Implements brokers::Settings::read_stored_checkpoint. It does not wait for a store that fails, because that wait
/// would call the consumer, which is the caller.
std::string checkpoint_now(const MessageSink& sink, const std::string& place_name) try {
  return read_source_place(sink.undecorated_store(), place_name).checkpoint;
} catch (const StorageError&) {
  return {};
}

}  // namespace

SourceDescriptor describe_broker_source(const Url& url) {
  const brokers::Broker& broker = brokers::broker_of(url);
  const auto reader = std::make_shared<const MessageReader>(broker, url);
  SourceDescriptor kind{.name = source_name(url), .redacted_url = url.redacted(), .peer_description = "its broker"};
  if (!reader->accepts_any_message())
    kind.unreadable_message_hint = "; accept=any in the URL makes an event of any message";
  kind.read_message = std::bind_front(&MessageReader::read, reader);
  if (url.option(std::string{broker.reader_option}) == nullptr) kind.omitted_reader_option = broker.reader_option;
  if (brokers::lacks_group(broker, url))
    kind.choose_group = std::bind_front(store_group, std::cref(broker), url);
  else if (url.option(std::string{broker.reader_option}) == nullptr)
    kind.choose_reader = std::bind_front(store_reader, url);
  kind.open_consumer = [&broker, url](MessageSink& sink, const SourceContext&, const std::string& name,
                                      std::string checkpoint, const std::string& place_name) {
    const Url named = brokers::with_default_group(broker, url, name);
    return brokers::make_consumer(broker, named, name, std::move(checkpoint),
                                  [&sink, place_name] { return checkpoint_now(sink, place_name); });
  };
  return kind;
}

Source make_source(SourceDescriptor kind, BrokerSourceOptions options) {
  if (options.inbox.empty() == static_cast<bool>(options.on_new))
    throw ConfigError("a source needs both `inbox` and `on_new`, or neither");
  return [kind = std::move(kind), options = std::move(options)](const SourceContext& context) {
    return std::make_unique<BrokerSource>(kind, options, context);
  };
}

}  // namespace waybill::input

waybill::Source waybill::broker_source(BrokerSourceOptions options) {
  const Url url = Url::parse(options.url);
  const brokers::Settings settings = brokers::settings_of(brokers::broker_of(url), brokers::Role::consumer, url);
  input::SourceDescriptor kind = input::describe_broker_source(url);
  kind.max_batch_messages = settings.in_flight;
  kind.hang_threshold = settings.connect_timeout + settings.timeout;
  return input::make_source(std::move(kind), std::move(options));
}
