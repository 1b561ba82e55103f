// This transport serves every broker. It decides what is sent when, and what the receipts mean for the events.

#include <algorithm>
#include <map>
#include <unordered_set>
#include <utility>

#include "broker/binding.hpp"
#include "broker/connector.hpp"
#include "broker/late_receipts.hpp"
#include "broker/repeats.hpp"
#include "common/store_origin.hpp"
#include "waybill/sender.hpp"
#include "waybill/transports/broker.hpp"

namespace waybill::brokers {
namespace {

/// Bodies are limited, since the relay, the message and the client library each hold a copy.
constexpr std::size_t kMostBytesInFlight = std::size_t{4} << 20U;
/// Nothing can wake a producer, so it waits only briefly while a new event could be sent.
constexpr std::chrono::milliseconds kFirstCollect{2};
constexpr std::chrono::milliseconds kLongestCollect{25};
/// Before a connection is given up, its other messages get at least so long to be confirmed.
constexpr std::chrono::milliseconds kLastReceipts{250};
constexpr std::size_t kMostSuspects = 20'000;
/// A connection with open questions is closed after so long without an event. Probes come more often.
constexpr std::chrono::minutes kLongestAbsence{10};

class BrokerTransport final : public ITransport, private ISender {
 public:
  BrokerTransport(const Broker& broker, const Url& url, const OpenContext& context)
      : connector_(broker, broker.producer, url),
        writer_(broker, connector_.settings()),
        read_identity_(transports::identity_of_store(context)) {}

  [[nodiscard]] std::vector<Outcome> deliver(std::span<const Event> events, Duration budget) override {
    return deliver_batch(*this, events, budget, timeout_);
  }
  [[nodiscard]] ISender* window_sender() override { return this; }

 private:
  using Clock = std::chrono::steady_clock;
  using Time = Clock::time_point;

  /// An endpoint that has messages in flight.
  struct Lane {
    std::size_t flying{0};
    Time confirmed_at{};
  };
  using Lanes = std::map<Endpoint, Lane>;

  /// A message whose receipt has not come.
  struct Flight {
    BegunEvent* delivery;
    Message message;
    Lanes::iterator lane;
    Time sent_at;
    Time deadline;
    bool is_sent{false};  ///< If not, it waits for the receipts of `unanswered_`.
    std::string name{};   ///< In `unanswered_`, where `delivery` and `lane` have ended: its name among late receipts.
  };
  using Flights = std::map<std::size_t, Flight>;  ///< By tag, so the oldest is first.

  [[nodiscard]] std::size_t slots() const override { return connector_.settings().in_flight; }
  [[nodiscard]] EndpointFields shared_by() const override { return fields_; }

  void advance(IWindow& window, Duration wait) override {
    window_ = &window;
    try {
      fill_slots();
      if (!flights_.empty()) await_receipts(wait);
    } catch (const TransportError& error) {
      if (take_receipts()) lose_connection(error.what());
    }
  }

  void abandon() noexcept override {
    hang_up();
    receipts_.clear();
  }

  // Sending

  /// It is asked only while something is in flight.
  [[nodiscard]] bool has_room() const {
    return flights_.size() < slots() && bytes_ < kMostBytesInFlight && unanswered_.empty() && hold() == Hold::none;
  }

  [[nodiscard]] Hold hold() const { return connector_.client()->hold(); }

  [[nodiscard]] bool may_begin(Time now) const {
    if (flights_.empty()) return true;
    const Flight& oldest = flights_.begin()->second;
    const Duration last_moment = std::min<Duration>(kLastReceipts, oldest.delivery->budget / 4);
    return turn_ == Turn::shared && has_room() && now < std::min(overdue_at(), oldest.deadline - last_moment);
  }

  void fill_slots() {
    if (flights_.empty()) turn_ = Turn::shared;
    if (flights_.empty() && !unanswered_.empty() && Clock::now() > left_at_ + kLongestAbsence) hang_up();
    for (const Time now = Clock::now(); may_begin(now);) {
      BegunEvent* next = window_->begin_next();
      if (next == nullptr) {
        if (flights_.empty() && !suspects_.empty()) suspects_.clear();
        return;
      }
      if (is_suspect(*next) && !flights_.empty()) {
        turn_ = Turn::awaited;
        return window_->put_back(*next);
      }
      send(*next);
    }
  }

  [[nodiscard]] bool is_suspect(const BegunEvent& delivery) const {
    return !suspects_.empty() && suspects_.contains(delivery.event->event_no);
  }

  void send(BegunEvent& delivery) {
    Message message;
    try {
      if (read_identity_) identity_ = read_identity_();
      read_identity_ = nullptr;
      message = writer_.write(*delivery.event, identity_);
    } catch (const InvalidEvent& error) {
      return window_->end(delivery, Outcome::rejected(error.what()));
    } catch (const TransportError& error) {
      return window_->end(delivery, Outcome::unavailable(error.what()));
    }
    if (late_.take(*delivery.event, message)) return window_->end(delivery, Outcome::delivered());
    if (is_suspect(delivery)) turn_ = Turn::alone;
    for (const Flight* last = &hand_over(delivery, std::move(message)); last != nullptr;)
      last = send_follower_of(*last);
  }

  /// Sends the next event of the aggregate without waiting, if the client keeps it behind the last one.
  const Flight* send_follower_of(const Flight& last) {
    if (turn_ != Turn::shared || !has_room()) return nullptr;
    const auto client_agrees = [&] {
      client_declines_ = !connector_.client()->keeps_order_behind(last.message);
      return !client_declines_;
    };
    // A follower begins in vain if the client declines, but asking costs Kafka's client work where there is none.
    const bool asks_first = client_declines_;
    if (asks_first && !client_agrees()) return nullptr;
    BegunEvent* next = window_->begin_follower(*last.delivery);
    if (next == nullptr) return nullptr;
    try {
      if (!is_suspect(*next) && (asks_first || client_agrees())) {
        Message message = writer_.write(*next->event, identity_);
        if (message.topic == last.message.topic && message.key == last.message.key)
          return &hand_over(*next, std::move(message));
      }
    } catch (const InvalidEvent&) {  // NOLINT(bugprone-empty-catch): it is rejected when its turn has come.
    }
    window_->put_back(*next);
    return nullptr;
  }

  const Flight& hand_over(BegunEvent& delivery, Message message) {
    const Time now = Clock::now();
    const auto lane = lanes_.try_emplace(Endpoint::of(fields_, *delivery.event)).first;
    ++lane->second.flying;
    bytes_ += message.body.size();
    auto& [tag, flight] = *flights_.emplace_hint(
        flights_.end(), tags_++, Flight{&delivery, std::move(message), lane, now, now + delivery.budget});
    if (flights_.size() == 1) {
      stale_until_ = connector_.client() != nullptr ? now + timeout_ / 4 : Time{};
      connector_.connect(delivery.budget);
      flight.sent_at = Clock::now();
      note_new_oldest(flight.sent_at);
    }
    collect_wait_ = kFirstCollect;
    flight.is_sent = unanswered_.empty();
    if (flight.is_sent) connector_.client()->send(tag, flight.message);
    return flight;
  }

  // Receipts

  void await_receipts(Duration wait) {
    const Time now = Clock::now();
    wait = std::min<Duration>({wait, kInterruptLook, std::chrono::ceil<Duration>(give_up_at() - now)});
    if (may_begin(now)) wait = std::min(wait, collect_wait_);
    collect_wait_ = std::min<Duration>(2 * collect_wait_, kLongestCollect);
    connector_.client()->collect(std::max(wait, Duration{0}), receipts_);
    if (!take_receipts()) return;
    if (is_delivery_interrupted()) return end_all(Outcome::not_attempted("the relay stopped"));
    if (flights_.empty()) return;
    if (unanswered_.empty() && !flights_.begin()->second.is_sent) return put_back(ground_flights());
    if (hold() == Hold::quota) note_new_oldest(heard_at_ = Clock::now());  // Silence counts from the pause's end.
    if (Clock::now() >= give_up_at()) end_the_overdue();
  }

  /// Returns false if one of them says that the broker takes nothing, which ends the connection.
  bool take_receipts() {
    if (receipts_.empty()) return true;
    const Time now = Clock::now();
    const std::size_t oldest = flights_.empty() ? 0 : flights_.begin()->first;
    std::optional<std::string> down;
    for (const Receipt& receipt : receipts_) {
      if (auto late = unanswered_.extract(receipt.tag)) {
        if (receipt.kind == Receipt::Kind::confirmed) late_.note_confirmed(std::move(late.mapped().name), now);
        if (receipt.kind == Receipt::Kind::no_broker) down = receipt.reason;
        note_new_oldest(now);
      }
      const auto found = flights_.find(receipt.tag);
      if (found == flights_.end()) continue;
      longest_gap_ = std::max(longest_gap_, now - std::max(heard_at_, found->second.sent_at));
      if (receipt.kind == Receipt::Kind::no_broker) {
        down = receipt.reason;
        continue;
      }
      take(receipt, found->second, now);
      bytes_ -= found->second.message.body.size();
      if (--found->second.lane->second.flying == 0) lanes_.erase(found->second.lane);
      flights_.erase(found);
    }
    receipts_.clear();
    heard_at_ = now;
    stale_until_ = {};
    collect_wait_ = kFirstCollect;
    if (!flights_.empty() && flights_.begin()->first != oldest) note_new_oldest(now);
    if (down) lose_connection(*down);
    return !down;
  }

  void take(const Receipt& receipt, const Flight& flight, Time now) {
    BegunEvent& delivery = *flight.delivery;
    if (turn_ == Turn::alone && receipt.kind != Receipt::Kind::again) suspects_.erase(delivery.event->event_no);
    switch (receipt.kind) {
      case Receipt::Kind::confirmed:
        has_told_of_partition_ = false;
        flight.lane->second.confirmed_at = now;
        repeats_.note_confirmed(flight.lane->first, delivery.event->event_no);
        return window_->end(delivery, Outcome::delivered());
      case Receipt::Kind::suspect:
        if (turn_ != Turn::alone) return put_back_suspect(delivery);
        [[fallthrough]];
      case Receipt::Kind::rejected:
        return window_->end(delivery, Outcome::rejected(connector_.told(receipt.reason)));
      case Receipt::Kind::no_topic:
        if (earns_repeat(flight, now)) return window_->put_back(delivery);
        return window_->end(delivery, outcome_of_refusal(receipt.reason));
      case Receipt::Kind::no_partition:
        return window_->end(delivery, outcome_of_sick_partition(receipt.reason));
      case Receipt::Kind::again:
      case Receipt::Kind::no_broker:
        return window_->put_back(delivery);
    }
  }

  /// The event waits alone and uses no attempt, while those for the topic's other partitions go on. A run of failures
  /// would pause them all, so only the first since a confirmation is one, by which the relay learns the reason.
  [[nodiscard]] Outcome outcome_of_sick_partition(const std::string& reason) {
    if (std::exchange(has_told_of_partition_, true))
      return {Outcome::Kind::not_attempted, connector_.told(reason), timeout_};
    Outcome outcome = Outcome::unavailable(connector_.told(reason));
    outcome.endpoint = fields_;
    outcome.in_doubt = outcome.never_counts = true;
    return outcome;
  }

  /// A slow failure is not repeated, because the relay would learn of an outage only after twice that time.
  [[nodiscard]] bool earns_repeat(const Flight& flight, Time now) {
    return now - flight.sent_at < timeout_ / 4 && repeats_.grant(flight.lane->first, flight.delivery->event->event_no);
  }

  void put_back_suspect(BegunEvent& delivery) {
    if (suspects_.size() >= kMostSuspects) suspects_.clear();  // Those that another relay has taken would stay.
    suspects_.insert(delivery.event->event_no);
    window_->put_back(delivery);
  }

  /// A topic made from the aggregate can't be paused alone, so its events spend an attempt if others get through.
  [[nodiscard]] Outcome outcome_of_refusal(const std::string& reason) const {
    Outcome outcome = Outcome::unavailable(connector_.told(reason));
    outcome.endpoint = fields_;
    outcome.in_doubt = !writer_.fields_say_all();
    return outcome;
  }

  // Time limits

  void note_new_oldest(Time now) {
    oldest_since_ = now;
    longest_gap_ = {};
  }

  /// A message's time counts from when none before it is in flight, since on a slow link it waits behind those.
  [[nodiscard]] Time overdue_at() const { return oldest_since_ + timeout_; }

  /// A producer can't withdraw one message, so all in flight end with it. They may then arrive twice, which is why
  /// they are waited for while receipts keep coming at their pace.
  [[nodiscard]] Time give_up_at() const {
    const auto moment = std::min<Clock::duration>(timeout_, std::max<Clock::duration>(kLastReceipts, 2 * longest_gap_));
    const Time quiet = std::max(heard_at_, flights_.rbegin()->second.sent_at) + moment;
    return std::min(flights_.begin()->second.deadline, std::max(overdue_at(), quiet));
  }

  void end_the_overdue() {
    const Time now = Clock::now();
    const Flight& oldest = flights_.begin()->second;
    const bool is_silent = now >= overdue_at();
    const bool lacked_time =
        !is_silent && heard_at_ >= oldest.sent_at && now - oldest_since_ < oldest.delivery->budget / 2;
    const std::string trouble = connector_.client()->trouble();
    const std::string reason = connector_.told(
        (is_silent ? "no confirmation within " + format_duration(timeout_) : "no confirmation in time") +
        (trouble.empty() ? "" : ": " + trouble));
    std::vector<BegunEvent*> young;
    std::vector<std::pair<BegunEvent*, Outcome>> overdue;
    for (const auto& [tag, flight] : flights_)
      if (now - flight.sent_at < timeout_ && flight.deadline > now)
        young.push_back(flight.delivery);
      else
        overdue.emplace_back(flight.delivery, lacked_time ? Outcome::not_attempted("its time was up on a slow link")
                                                          : outcome_of_silence(flight, reason));
    if (lacked_time || hold() != Hold::none)
      leave_unanswered(now);
    else
      hang_up();
    // They wait again first, so that they go back with the rest of an endpoint that is paused.
    std::for_each(young.rbegin(), young.rend(), [&](BegunEvent* delivery) { window_->put_back(*delivery); });
    for (auto& [delivery, outcome] : overdue) window_->end(*delivery, std::move(outcome));
  }

  /// The broker is alive, so its receipts will come. The connection stays for them, though their events can't.
  void leave_unanswered(Time now) {
    Flights flights = ground_flights();
    std::erase_if(flights, [](const auto& one) { return !one.second.is_sent; });
    for (auto& [tag, flight] : flights) flight.name = LateReceipts::name_of(*flight.delivery->event, flight.message);
    unanswered_.merge(flights);  // The messages keep their addresses.
    left_at_ = now;
  }

  /// Silence pauses only its endpoint, and the relay learns from the others whether all are down. If the endpoint has
  /// confirmed other messages meanwhile, only a part of it is sick, such as a partition, and the event alone waits.
  [[nodiscard]] Outcome outcome_of_silence(const Flight& flight, const std::string& reason) const {
    if (flight.lane->second.confirmed_at >= flight.sent_at) return {Outcome::Kind::not_attempted, reason, timeout_};
    Outcome silent = Outcome::unavailable(reason);
    silent.endpoint = fields_;
    silent.maybe_all = fields_.any();
    return silent;
  }

  // The end of a connection

  /// With nothing in flight nothing is lost: the next message gets a new connection.
  void lose_connection(const std::string& reason) {
    const Time now = Clock::now();
    // The oldest message stands for all. A failure to connect is an outage at once.
    if (!flights_.empty() && now >= stale_until_ &&
        (connector_.client() == nullptr || !earns_repeat(flights_.begin()->second, now)))
      return end_all(Outcome::unavailable(connector_.told(reason)));
    put_back(hang_up());
  }

  void put_back(const Flights& flights) {
    std::for_each(flights.rbegin(), flights.rend(), [&](const auto& one) { window_->put_back(*one.second.delivery); });
  }

  void end_all(const Outcome& outcome) {
    for (const auto& [tag, flight] : hang_up()) window_->end(*flight.delivery, outcome);
  }

  Flights hang_up() {
    connector_.disconnect();
    unanswered_.clear();
    return ground_flights();
  }

  /// Returns what was in flight, without its lanes.
  Flights ground_flights() {
    lanes_.clear();
    bytes_ = 0;
    return std::exchange(flights_, {});
  }

  /// A suspect is sent with nothing else in flight: it is `awaited` until the others have ended, and then `alone`.
  enum class Turn { shared, awaited, alone };

  Flights flights_;  ///< The client may refer to the messages, so they end after the connector.
  /// Their events have gone back to the store. Until their receipts have come, one event waits and none is sent.
  Flights unanswered_;
  Connector<IProducer> connector_;
  const MessageWriter writer_;
  const EndpointFields fields_{writer_.fields()};
  const Duration timeout_{connector_.settings().timeout};
  std::function<transports::StoreIdentity()> read_identity_;  ///< It is empty once that is known.
  transports::StoreIdentity identity_;

  IWindow* window_{nullptr};
  Lanes lanes_;
  std::size_t tags_{0};
  std::size_t bytes_{0};
  std::vector<Receipt> receipts_;
  Duration collect_wait_{kFirstCollect};
  bool client_declines_{false};  ///< The client's last answer was that a follower must wait.

  std::unordered_set<std::string> suspects_;  ///< Their event numbers.
  Turn turn_{Turn::shared};
  Repeats repeats_;
  LateReceipts late_;
  bool has_told_of_partition_{false};

  Time heard_at_{};
  Time left_at_{};  ///< An event last gave up waiting for `unanswered_` then.
  Time oldest_since_{};
  Clock::duration longest_gap_{};  ///< The longest that a receipt was waited for, since `oldest_since_`.
  Time stale_until_{};             ///< A connection that the broker closed while it was idle fails before this time.
};

}  // namespace

void register_broker(TransportRegistry& registry, const Broker& broker) {
  const auto open = [&broker](const Url& url, const OpenContext& context) {
    return std::make_unique<BrokerTransport>(broker, url, context);
  };
  const auto check_address = [&broker](const Url& url, const Event& event) {
    const MessageWriter writer(broker, settings_of(broker, Role::producer, url));
    // AMQP takes an empty exchange or an empty routing key, but no queue gets a message that has neither.
    if (const Message message = writer.write(event, {"origin"});
        message.topic.empty() && message.routing_key.empty() && writer.fields().any())
      throw InvalidEvent("", "its exchange and its routing key are both empty");
  };
  const auto check_url = [&broker](const Url& url) { (void)messages_of(broker, url, {}); };
  for (const std::string& scheme : {std::string{broker.scheme}, std::string{broker.tls_scheme}})
    if (!scheme.empty())
      registry.add(scheme, {open, scheme + "://" + std::string{broker.producer.usage},
                            "CloudEvents to " + std::string{broker.name} + ", each confirmed by the broker",
                            options_of(broker, Role::producer), check_address, check_url});
}

}  // namespace waybill::brokers
