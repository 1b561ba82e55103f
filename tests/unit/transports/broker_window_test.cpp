// What all brokers share, against one that answers as it pleases.

#include <algorithm>
#include <array>
#include <functional>
#include <future>
#include <map>
#include <random>
#include <set>
#include <thread>

#include "core/internal/redaction.hpp"
#include "support/catch.hpp"
#include "support/virtual_time.hpp"
#include "transports/played_window.hpp"
#include "waybill/new_event.hpp"
#include "waybill/transports/broker.hpp"

namespace waybill::test {
namespace whims {

using brokers::Message;
using brokers::Receipt;

/// An event's type says what the broker does with it, its number is its place, its key its aggregate.
struct Scene {
  std::mt19937 chance{};
  std::size_t collects_until_lost{SIZE_MAX};
  bool silent{false};
  Duration each{0};         ///< Above 0, the link is slow: the oldest message is confirmed after so long.
  bool keeps_order{false};  ///< The broker takes nothing of a key behind a message that it has not taken.
  std::size_t connections{0};
  std::size_t widest{0};
  bool two_of_an_aggregate{false};
  std::map<std::string, std::vector<std::size_t>> taken{};
};

Scene& scene() {
  static Scene one;
  return one;
}

class WhimsicalProducer final : public brokers::IProducer {
 public:
  void send(std::size_t tag, const Message& message) override {
    for (const auto& other : held_) scene().two_of_an_aggregate |= other.second->key == message.key;
    held_.emplace_back(tag, &message);
    behind_gap_.erase(tag);
    scene().widest = std::max(scene().widest, held_.size());
  }

  void collect(Duration /*wait*/, std::vector<Receipt>& receipts) override {
    if (scene().silent) return;
    if (scene().each > Duration{0}) {
      std::this_thread::sleep_for(scene().each);
      receipts.push_back({held_.front().first});
      held_.erase(held_.begin());
      return;
    }
    const auto is_mute = [](auto& one) { return one.second->type == "mute"; };
    if (std::any_of(held_.begin(), held_.end(), is_mute)) {
      for (const auto& one : held_)
        if (!is_mute(one)) receipts.push_back({one.first});
      std::erase_if(held_, std::not_fn(is_mute));
      return;
    }
    if (!scene().keeps_order) std::shuffle(held_.begin(), held_.end(), scene().chance);
    const bool spoilt = std::any_of(held_.begin(), held_.end(), [](auto& one) { return one.second->type == "poison"; });
    if (scene().collects_until_lost-- == 0) throw TransportError("lost");
    if (scene().keeps_order && !spoilt) return answer_in_order(receipts);
    for (std::size_t keep = spoilt ? 0 : scene().chance() % (held_.size() + 1); held_.size() > keep; held_.pop_back())
      receipts.push_back({held_.back().first, spoilt ? Receipt::Kind::suspect : answer(*held_.back().second), "so"});
    if (spoilt && scene().chance() % 2 == 0) throw TransportError("closed over it");
  }

  [[nodiscard]] std::string trouble() const override { return "it sulks"; }
  [[nodiscard]] bool keeps_order_behind(const Message& /*sent*/) const override { return scene().keeps_order; }

 private:
  /// Takes the oldest few messages in their order, but tells of them in any.
  void answer_in_order(std::vector<Receipt>& receipts) {
    const std::size_t count = scene().chance() % (held_.size() + 1);
    for (const auto& [tag, message] : std::span{held_}.first(count)) {
      const Receipt::Kind kind = behind_gap_.erase(tag) > 0 ? Receipt::Kind::again : answer(*message);
      receipts.push_back({tag, kind, "so"});
      for (const auto& [later, other] : held_)
        if (kind != Receipt::Kind::confirmed && later > tag && other->key == message->key) behind_gap_.insert(later);
    }
    held_.erase(held_.begin(), held_.begin() + static_cast<std::ptrdiff_t>(count));
    std::shuffle(receipts.begin(), receipts.end(), scene().chance);
  }

  static Receipt::Kind answer(const Message& message) {
    if (scene().chance() % 10 == 0) return Receipt::Kind::again;
    if (message.type == "bad") return Receipt::Kind::rejected;
    if (message.type == "homeless") return Receipt::Kind::no_topic;
    scene().taken[message.key].push_back(std::stoul(message.id));
    return Receipt::Kind::confirmed;
  }

  std::vector<std::pair<std::size_t, const Message*>> held_;
  std::set<std::size_t> behind_gap_;
};

std::unique_ptr<ITransport> whimsical(const std::string& rest) {
  static constexpr std::array<OptionSpec, 1> kOwn{{{"key", OptionType::text, "{aggregate_type}/{aggregate_id}", ""}}};
  const auto connect = [](const brokers::Settings&) -> std::unique_ptr<brokers::IProducer> {
    ++scene().connections;
    return std::make_unique<WhimsicalProducer>();
  };
  static const brokers::Broker broker{
      .name = "Whim", .scheme = "whim", .port = 1, .key_option = "key", .producer = {"", kOwn, connect}};
  scene() = {};
  TransportRegistry schemes{"transport"};
  brokers::register_broker(schemes, broker);
  return schemes.open("whim://localhost/" + rest + "&connect_timeout=1m");
}

Event destined(std::size_t place, std::size_t aggregate, const char* fate) {
  Event one;
  static_cast<EventContent&>(one) =
      new_event(std::to_string(place), {std::to_string(aggregate % 2), std::to_string(aggregate / 2)}, fate, "{}");
  return one;
}

constexpr Duration kAmple = std::chrono::hours{1};

void check_fates(std::span<const Event> events, std::span<const Outcome> outcomes, bool connection_held) {
  std::map<std::string, std::vector<std::size_t>> confirmed;
  std::set<std::string> stopped;
  for (std::size_t at = 0; at < events.size(); ++at) {
    const std::string key = events[at].aggregate_type + "/" + events[at].aggregate_id;
    const std::string& fate = events[at].event_type;
    const Outcome& outcome = outcomes[at];
    if (stopped.contains(key))
      REQUIRE(outcome.kind == Outcome::Kind::not_attempted);
    else if (outcome.kind == Outcome::Kind::unavailable)
      REQUIRE((outcome.endpoint.any() ? fate == "homeless" : !connection_held));
    else if (outcome.kind == Outcome::Kind::not_attempted)
      REQUIRE((fate == "homeless" || !connection_held));
    else
      REQUIRE(outcome.kind == (fate == "bad" || fate == "poison" ? Outcome::Kind::rejected : Outcome::Kind::delivered));
    if (outcome.kind == Outcome::Kind::delivered)
      confirmed[key].push_back(at);
    else
      stopped.insert(key);
  }
  REQUIRE(confirmed == scene().taken);
}

TEST_CASE("whatever a broker answers, aggregates stay in order and only the refused events fail") {
  const VirtualTime time;
  const bool keeps_order = GENERATE(false, true);
  bool two_of_an_aggregate = false;
  for (unsigned seed = 0; seed < 300; ++seed) {
    CAPTURE(keeps_order, seed);
    const std::size_t width = 1 + seed % 7;
    const auto transport = whimsical("{event_type}?timeout=1m&in_flight=" + std::to_string(width));
    std::mt19937& chance = scene().chance;
    chance.seed(seed);
    scene().keeps_order = keeps_order;
    const bool holds = seed % 3 != 0;
    if (!holds) scene().collects_until_lost = chance() % 20;
    std::vector<Event> events;
    std::set<std::size_t> aggregates;
    for (std::size_t at = 0; at < 30; ++at) {
      const char* fate = std::array{"bad", "poison", "homeless", "fine"}[std::min<std::size_t>(chance() % 20, 3)];
      events.push_back(destined(at, *aggregates.insert(chance() % (1 + seed % 11)).first, fate));
    }
    check_fates(events, transport->deliver(events, kAmple), holds);
    two_of_an_aggregate |= scene().two_of_an_aggregate;
    REQUIRE((keeps_order ? scene().widest <= width : scene().widest == std::min(width, aggregates.size())));
  }
  CHECK(two_of_an_aggregate == keeps_order);
}

TEST_CASE("a broker that stops answering uses up no attempt, and its connection is not used again") {
  const VirtualTime time;
  const auto transport = whimsical("orders?timeout=10ms");
  scene().silent = true;
  const std::vector events{destined(0, 0, "fine")};
  for (std::size_t round = 1; round <= 2; ++round) {
    const Outcome outcome = transport->deliver(events, kAmple).front();
    CHECK(outcome.kind == Outcome::Kind::unavailable);
    CHECK(outcome.reason == "Whim at localhost:1: no confirmation within 10ms: it sulks");
    CHECK(scene().connections == round);
  }
}

TEST_CASE("a timeout on one topic pauses only that topic's endpoint") {
  const VirtualTime time;
  const std::vector events{destined(0, 0, "mute"), destined(1, 1, "fine"), destined(2, 0, "fine")};
  const auto outcomes = whimsical("{event_type}?timeout=10ms")->deliver(events, kAmple);
  CHECK(outcomes[0].kind == Outcome::Kind::unavailable);
  CHECK(outcomes[0].endpoint == EndpointFields{.event_type = true});
  CHECK(outcomes[0].maybe_all);
  CHECK(outcomes[1].kind == Outcome::Kind::delivered);
  CHECK(outcomes[2].kind == Outcome::Kind::not_attempted);
}

TEST_CASE("after a timeout on one topic, waiting events for other topics are sent on a new connection") {
  const VirtualTime time;
  const std::vector events{destined(0, 0, "mute"), destined(1, 1, "fine")};
  const auto outcomes = whimsical("{event_type}?timeout=10ms&in_flight=1")->deliver(events, kAmple);
  CHECK(outcomes[0].endpoint.any());
  CHECK(outcomes[1].kind == Outcome::Kind::delivered);
  CHECK(scene().connections == 2);
}

TEST_CASE("a timeout on one partition, or on an aggregate's own topic, uses no attempt and pauses nothing") {
  const VirtualTime time;
  const std::string topic = GENERATE("orders", "{aggregate_id}");
  const std::vector events{destined(0, 0, "mute"), destined(1, 2, "fine")};
  const auto outcomes = whimsical(topic + "?timeout=10ms")->deliver(events, kAmple);
  CHECK(outcomes[0].kind == Outcome::Kind::not_attempted);
  CHECK(outcomes[0].retry_after == std::chrono::milliseconds{10});
  CHECK(outcomes[0].reason == "Whim at localhost:1: no confirmation within 10ms: it sulks");
  CHECK(outcomes[1].kind == Outcome::Kind::delivered);
}

TEST_CASE("new events are delivered while another message waits for its confirmation") {
  const VirtualTime time;
  const auto transport = whimsical("{event_type}?timeout=10m&in_flight=2");
  PlayedWindow window;
  window.add(destined(0, 0, "mute"));
  for (std::size_t place = 1; place < 5; ++place) {
    window.add(destined(place, place, "fine"));
    REQUIRE(window.run_until_ended(*transport, std::to_string(place)));
  }
  CHECK(window.under_way() == 1);
  CHECK(scene().connections == 1);
}

TEST_CASE("only the message that times out fails, and those with time left are sent again") {
  const VirtualTime time;
  const auto transport = whimsical("{event_type}?timeout=10m");
  REQUIRE(transport->deliver(std::vector{destined(9, 9, "fine")}, kAmple).front().kind == Outcome::Kind::delivered);
  scene().silent = true;
  PlayedWindow window;
  window.add(destined(0, 0, "mute"), std::chrono::milliseconds{10});
  window.add(destined(1, 1, "fine"));
  REQUIRE(window.run_until_ended(*transport, "0"));
  CHECK(window.ended.size() == 1);
  scene().silent = false;
  REQUIRE(window.run_until_ended(*transport, "1"));
  CHECK(window.ended.at("1").kind == Outcome::Kind::delivered);
  CHECK(scene().connections == 2);
}

TEST_CASE("a slow connection does not time out while confirmations keep arriving") {
  const VirtualTime time;
  const auto transport = whimsical("orders?timeout=3s");
  scene().each = std::chrono::milliseconds{30};
  std::vector<Event> events;
  for (std::size_t at = 0; at < 120; ++at) events.push_back(destined(at, at, "fine"));
  for (const Outcome& outcome : transport->deliver(events, kAmple)) REQUIRE(outcome.kind == Outcome::Kind::delivered);
  CHECK(scene().connections == 1);
}

TEST_CASE("the bodies in flight to a broker are bounded") {
  const VirtualTime time;
  const auto transport = whimsical("orders?timeout=10m");
  std::vector<Event> events;
  for (std::size_t at = 0; at < 8; ++at)
    events.emplace_back(destined(at, at, "fine")).event_payload = '"' + std::string(std::size_t{1} << 20U, 'x') + '"';
  CHECK(transport->deliver(events, kAmple).back().kind == Outcome::Kind::delivered);
  CHECK(scene().widest == 4);
}

TEST_CASE("a connection that the broker closed while it was idle is no outage") {
  const VirtualTime time;
  const auto transport = whimsical("orders?timeout=10m");
  const std::vector events{destined(0, 0, "fine")};
  CHECK(transport->deliver(events, kAmple).front().kind == Outcome::Kind::delivered);
  scene().collects_until_lost = 0;
  CHECK(transport->deliver(events, kAmple).front().kind == Outcome::Kind::delivered);
  CHECK(scene().connections == 2);
}

TEST_CASE("a missing per-aggregate topic fails only that aggregate's event, and other events are delivered") {
  const VirtualTime time;
  const std::vector events{destined(0, 0, "homeless"), destined(1, 2, "fine")};
  const auto outcomes = whimsical("{aggregate_id}?timeout=1m&in_flight=1")->deliver(events, kAmple);
  CHECK((outcomes[0].kind == Outcome::Kind::unavailable && outcomes[0].in_doubt));
  CHECK(outcomes[1].kind == Outcome::Kind::delivered);
}

/// Loses its connection at once, and then does not close until it is let go.
class StuckConsumer final : public brokers::IConsumer {
 public:
  explicit StuckConsumer(std::shared_future<void> let_go) : let_go_(std::move(let_go)) {}
  ~StuckConsumer() override { let_go_.wait(); }
  std::vector<Message> receive(Duration /*wait*/) override { throw TransportError("lost"); }
  void acknowledge() override {}

 private:
  std::shared_future<void> let_go_;
};

TEST_CASE("a consumer that hangs while it closes hides no error, and is replaced") {
  const VirtualTime time;
  static std::shared_future<void> let_go;
  std::promise<void> end;
  let_go = end.get_future();
  const auto connect = [](const brokers::Settings&) -> std::unique_ptr<brokers::IConsumer> {
    return std::make_unique<StuckConsumer>(let_go);
  };
  static const brokers::Broker broker{.name = "Whim", .scheme = "whim", .port = 1, .consumer = {"", {}, connect}};
  const auto consumer = make_consumer(broker, Url::parse("whim://localhost/a?timeout=10ms&connect_timeout=10ms"));
  for (int round = 0; round < 2; ++round)
    CHECK_THROWS_WITH(consumer->receive(Duration{0}), "Whim at localhost:1: lost");
  CHECK_FALSE(consumer->ready());
  end.set_value();
  short_rest();  // The threads that were left behind end now.
}

TEST_CASE("an event survives conversion to each broker's message format and back") {
  Event sent = destined(0, 0, "100% \"paid\" 订单");
  sent.topic = "orders";
  sent.event_headers =
      R"({"X-Request-Id":"r 1","count":5,"id":"x","ce-id":"y","Nats-Rollup":"all","Content-Type":"a/b"})";
  for (const brokers::Broker* broker : brokers::builtin_brokers()) {
    CAPTURE(broker->name);
    const char* path = broker->name.starts_with("Amazon") ? "123456789012/orders?region=eu-west-1" : "orders";
    const Url url = Url::parse(std::string{broker->scheme} + "://localhost/" + path);
    const Message message = brokers::messages_of(*broker, url, {&sent, 1}).front();
    CHECK(content_difference(sent, brokers::binary_event(broker->binding, message).value()).empty());
    const std::map<std::string, std::string> named(message.headers.begin(), message.headers.end());
    CHECK(named.size() == message.headers.size());
    CHECK(named.at("X-Request-Id") == "r 1");
    CHECK_FALSE(named.contains("Nats-Rollup"));
  }
}

TEST_CASE("only broker URLs may list several hosts, and redacting them hides only the credentials") {
  for (const char* url : {"kafka://a:1,[::1]:2,c/{topic}?key={event_no}", "amqp://a,b:2/?routing_key={routing_key}"})
    CHECK(Url::parse(url).redacted() == url);
  CHECK(redact_url("kafka://u:hunter2@a:1,b:2/t") == "kafka://u:***@a:1,b:2/t");
  CHECK(redact_url("amqp://u:12,hunter/2@a/") == "amqp://***@a/");
  for (const char* url : {"http://a:1,b:2/", "kafka://a:1,/t", "kafka://,a/t", "kafka://a:1,b:x/t"})
    CHECK_THROWS_AS(Url::parse(url), ConfigError);
}

}  // namespace whims
}  // namespace waybill::test
