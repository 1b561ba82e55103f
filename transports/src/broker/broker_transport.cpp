// This transport serves every broker. It decides what is sent when, and what the receipts mean for the events.

#include <algorithm>
#include <set>
#include <unordered_map>
#include <utility>

#include "broker/binding.hpp"
#include "broker/connector.hpp"
#include "common/aggregate_window.hpp"
#include "common/shortest_try.hpp"
#include "common/store_origin.hpp"
#include "waybill/in_order.hpp"
#include "waybill/transports/broker.hpp"

namespace waybill::brokers {
namespace {

/// Bodies are limited, since the relay, the message and the client library each hold a copy.
constexpr std::size_t kMostBytesInFlight = std::size_t{4} << 20U;

/// Holds the state of one call of deliver().
class Dispatch {
 public:
  Dispatch(Connector<IProducer>& connector, const MessageWriter& writer, std::string origin,
           std::span<const Event> events, Duration budget)
      : connector_(connector),
        writer_(writer),
        origin_(std::move(origin)),
        events_(events),
        outcomes_(events.size()),
        window_(events, connector.settings().in_flight),
        budget_(budget),
        shortest_(transports::shortest_try(timeout_, budget)) {}
  /// The destructor disconnects if messages are in flight: the client may refer to them, and their receipts would reach
  /// a new batch.
  ~Dispatch() {
    if (!flying_.empty()) connector_.disconnect();
  }
  Dispatch(const Dispatch&) = delete;
  Dispatch& operator=(const Dispatch&) = delete;

  [[nodiscard]] std::vector<Outcome> run() {
    for (bool more = true; more;) {
      try {
        fill_window();
        more = !window_.idle();
        if (more) await_receipts();
      } catch (const TransportError& error) {
        take_receipts();
        lose_connection(error.what());
      }
    }
    if (confirmed_ && !writer_.fields_say_all()) charge_the_misaddressed();
    hold_back_followers(events_, outcomes_);
    return std::move(outcomes_);
  }

 private:
  void fill_window() {
    while (bytes_ < kMostBytesInFlight) {
      const auto at = window_.next();
      if (!at) return;
      if (ended_)
        end(*at, *ended_);
      else if (budget_.left() < shortest_)
        end(*at, Outcome::not_attempted("the batch's time is up"));
      else if (!closed_.empty() && closed_.contains(Endpoint::of(fields_, events_[*at])))
        end(*at, Outcome::not_attempted("its topic takes nothing now"));
      else
        send(*at);
    }
  }

  void send(std::size_t at) {
    try {
      hand_over(at, writer_.write(events_[at], origin_));
    } catch (const InvalidEvent& error) {
      return end(at, Outcome::rejected(error.what()));
    }
    for (std::optional last = at; last;) last = send_follower_of(*last);
  }

  /// Sends the next event of the aggregate without waiting, if the client keeps it behind the last one, and returns it.
  std::optional<std::size_t> send_follower_of(std::size_t last) try {
    const auto at = window_.follower_of(last);
    if (!at || bytes_ >= kMostBytesInFlight) return std::nullopt;
    const Message& before = flying_.at(last);
    if (!connector_.client()->keeps_order_behind(before)) return std::nullopt;
    Message message = writer_.write(events_[*at], origin_);
    if (message.topic != before.topic || message.key != before.key) return std::nullopt;
    window_.join(last);
    hand_over(*at, std::move(message));
    return at;
  } catch (const InvalidEvent&) {
    return std::nullopt;  // The event is rejected when its turn has come.
  }

  void hand_over(std::size_t at, Message written) {
    const Message& message = flying_.emplace(at, std::move(written)).first->second;
    bytes_ += message.body.size();
    IProducer& producer = connector_.connect(budget_.left());
    if (flying_.size() == 1) silence_ = Countdown{timeout_};
    producer.send(at, message);
  }

  void await_receipts() {
    IProducer& producer = *connector_.client();
    producer.collect(std::min<Duration>({silence_.left(), budget_.left(), kInterruptLook}), receipts_);
    take_receipts();
    if (!ended_ && is_delivery_interrupted()) ended_ = Outcome::not_attempted("the relay stopped");
    if (!ended_ && (flying_.empty() || (!silence_.over() && !budget_.over()))) return;
    const std::string trouble = producer.trouble();
    const std::string reason =
        (silence_.over() ? "no confirmation within " + format_duration(timeout_) : "no confirmation in time") +
        (trouble.empty() ? "" : ": " + trouble);
    const bool had_a_try = !confirmed_ || timeout_ - silence_.left() >= shortest_;
    if (!ended_ && !had_a_try) ended_ = Outcome::not_attempted("the batch's time was up");
    if (!ended_) pause_the_silent(reason);
    may_be_stale_ = false;
    lose_connection(reason);
  }

  /// A timeout pauses only the endpoints in flight. The relay learns from the others whether all are down.
  void pause_the_silent(const std::string& reason) {
    connector_.disconnect();  // first, because the client may refer to the messages
    Outcome silent = Outcome::unavailable(connector_.told(reason));
    silent.endpoint = fields_;
    silent.maybe_all = fields_.any();
    for (const auto& [at, message] : std::exchange(flying_, {})) end(at, silent);
    ended_ = fields_.any() ? Outcome::not_attempted("another topic was silent") : silent;
  }

  void take_receipts() {
    if (receipts_.empty()) return;
    silence_ = Countdown{timeout_};
    may_be_stale_ = false;
    for (const Receipt& receipt : receipts_) {
      const auto found = flying_.find(receipt.tag);
      if (found == flying_.end()) continue;
      bytes_ -= found->second.body.size();
      flying_.erase(found);
      take(receipt);
    }
    receipts_.clear();
  }

  void take(const Receipt& receipt) {
    const std::size_t at = receipt.tag;
    switch (receipt.kind) {
      case Receipt::Kind::confirmed:
        confirmed_ = true;
        return end(at, Outcome::delivered());
      case Receipt::Kind::again:
        return window_.repeat(at);
      case Receipt::Kind::suspect:
        if (!window_.alone()) return window_.repeat_alone(at);
        [[fallthrough]];
      case Receipt::Kind::rejected:
        return end(at, Outcome::rejected(connector_.told(receipt.reason)));
      case Receipt::Kind::no_topic:
        end(at, Outcome::unavailable(connector_.told(receipt.reason)));
        outcomes_[at].endpoint = fields_;
        if (writer_.fields_say_all()) closed_.insert(Endpoint::of(fields_, events_[at]));
        return;
      case Receipt::Kind::no_broker:
        ended_ = Outcome::unavailable(connector_.told(receipt.reason));
        return end(at, *ended_);
    }
  }

  /// With nothing in flight nothing is lost: the next message gets a new connection.
  void lose_connection(const std::string& reason) {
    connector_.disconnect();
    const bool was_stale = std::exchange(may_be_stale_, false) && !fresh_.over();
    if (!ended_ && !was_stale && !flying_.empty()) ended_ = Outcome::unavailable(connector_.told(reason));
    for (const auto& [at, message] : flying_) window_.repeat(at);
    flying_.clear();
    bytes_ = 0;
  }

  /// A topic made from the aggregate can't be paused alone, so its events spend an attempt if others get through.
  void charge_the_misaddressed() {
    for (Outcome& outcome : outcomes_)
      if (!ended_ && outcome.kind == Outcome::Kind::unavailable) outcome.kind = Outcome::Kind::retry;
  }

  void end(std::size_t at, Outcome outcome) {
    window_.end(at, outcome.kind == Outcome::Kind::delivered);
    outcomes_[at] = std::move(outcome);
  }

  Connector<IProducer>& connector_;
  const MessageWriter& writer_;
  EndpointFields fields_{writer_.fields()};
  Duration timeout_{connector_.settings().timeout};
  std::string origin_;
  std::span<const Event> events_;
  std::vector<Outcome> outcomes_;
  transports::AggregateWindow window_;
  Countdown budget_;
  Duration shortest_;  ///< With less of the budget left, nothing is sent.
  Countdown silence_{timeout_};
  Countdown fresh_{timeout_ / 4};  ///< A connection that the broker closed while idle fails within this time.
  bool may_be_stale_{connector_.client() != nullptr};
  bool confirmed_{false};
  std::unordered_map<std::size_t, Message> flying_;
  std::size_t bytes_{0};
  std::vector<Receipt> receipts_;
  std::set<Endpoint> closed_;
  std::optional<Outcome> ended_;  ///< Once it is set, all remaining events get this outcome.
};

class BrokerTransport final : public ITransport {
 public:
  BrokerTransport(const Broker& broker, const Url& url, const OpenContext& context)
      : connector_(broker, broker.producer, url),
        writer_(broker, connector_.settings()),
        origin_(transports::origin_of_store(context)) {}

  [[nodiscard]] std::vector<Outcome> deliver(std::span<const Event> events, Duration budget) override {
    return Dispatch(connector_, writer_, origin_ ? origin_() : "", events, budget).run();
  }

 private:
  Connector<IProducer> connector_;
  MessageWriter writer_;
  std::function<std::string()> origin_;
};

}  // namespace

void register_broker(TransportRegistry& registry, const Broker& broker) {
  const auto open = [&broker](const Url& url, const OpenContext& context) {
    return std::make_unique<BrokerTransport>(broker, url, context);
  };
  const auto check_address = [&broker](const Url& url, const Event& event) {
    const MessageWriter writer(broker, settings_of(broker, Role::producer, url));
    // AMQP takes an empty exchange or an empty routing key, but no queue gets a message that has neither.
    if (const Message message = writer.write(event, "origin");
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
