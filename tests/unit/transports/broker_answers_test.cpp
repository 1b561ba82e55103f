// What is sent to a broker and when, against a client whose every answer the test gives.

#include <array>
#include <future>
#include <thread>

#include "../../../transports/src/brokers/client_support.hpp"
#include "support/store_calls.hpp"
#include "support/virtual_time.hpp"
#include "transports/played_window.hpp"
#include "waybill/backends/open.hpp"
#include "waybill/transports/broker.hpp"
#include "waybill/transports/connectors.hpp"

namespace waybill::test::answers {
namespace {

using namespace std::chrono_literals;
using brokers::Receipt;

/// Use with TEST_CASE_METHOD. An event's aggregate is its number up to a dot, and is the key of its message.
class AnsweringBroker {
 protected:
  AnsweringBroker() {
    current = this;
    brokers::register_broker(schemes, broker());
  }

  static const brokers::Broker& broker() {
    static constexpr std::array<OptionSpec, 1> kOwn{{{"key", OptionType::text, "{aggregate_id}", ""}}};
    const auto connect = [](const brokers::Settings&) -> std::unique_ptr<brokers::IProducer> {
      ++current->connections;
      current->on_connect();
      return std::make_unique<Producer>();
    };
    static const brokers::Broker kBroker{
        .name = "Asked", .scheme = "asked", .port = 1, .key_option = "key", .producer = {"", kOwn, connect}};
    return kBroker;
  }
  void open(const std::string& rest) { transport = schemes.open("asked://broker.invalid/" + rest); }
  void add(const std::string& number, const std::string& type = "PAID", Duration budget = kForever) {
    Event event;
    static_cast<EventContent&>(event) = make_event(number, number.substr(0, number.find('.')));
    event.event_type = type;
    window.add(std::move(event), budget);
  }
  void answer(const std::string& number, Receipt::Kind kind = Receipt::Kind::confirmed) {
    receipts.push_back({tags.at(number), kind, "so"});
  }
  /// Lets the transport take the answers so far, and send what it then may.
  void work() {
    for (int turn = 0; turn < 3; ++turn) transport->window_sender()->advance(window, 1ms);
  }
  Outcome outcome_of(const std::string& number) {
    REQUIRE(window.run_until_ended(*transport, number));
    return window.ended.extract(number).mapped();
  }

  const VirtualTime time;
  bool keeps_order{false};
  brokers::Hold hold{brokers::Hold::none};
  std::function<void()> on_connect{[] {}};
  std::function<void(const std::string&)> on_send{[](const std::string&) {}};
  std::function<detail::SendQueue()> send_queue{[] { return detail::SendQueue{}; }};
  std::string fatal;  ///< The broker hangs up at the event with this number, and confirms nothing that came with it.
  int connections{0};
  Numbers sent;
  std::map<std::string, std::size_t> tags;
  std::vector<Receipt> receipts;
  TransportRegistry schemes{"transport"};
  PlayedWindow window;
  std::unique_ptr<ITransport> transport;

 private:
  class Producer final : public brokers::IProducer {
   public:
    void send(std::size_t tag, const brokers::Message& message) override {
      current->tags[message.id] = tag;
      has_hung_up_ = has_hung_up_ || message.id == current->fatal;
      current->on_send(current->sent.emplace_back(message.id));
    }
    void collect(Duration wait, std::vector<Receipt>& taken) override {
      if (has_hung_up_) {
        current->receipts.clear();
        throw brokers::ConnectionLost("it has hung up");
      }
      if (current->receipts.empty()) std::this_thread::sleep_for(wait);
      for (Receipt& one : std::exchange(current->receipts, {})) taken.push_back(std::move(one));
    }
    [[nodiscard]] bool keeps_order_behind(const brokers::Message& /*sent*/) const override {
      return current->keeps_order;
    }
    [[nodiscard]] brokers::Hold hold() const override { return current->hold; }
    [[nodiscard]] detail::SendQueue send_queue() const override { return current->send_queue(); }

   private:
    bool has_hung_up_{false};
  };

  static inline AnsweringBroker* current{nullptr};  ///< A broker connects through a plain function.
};

TEST_CASE_METHOD(AnsweringBroker,
                 "an aggregate's next event waits for the broker's confirmation if it has another topic or key") {
  keeps_order = true;
  open(GENERATE("{event_type}", "orders?key={event_type}"));
  add("a.1", "PAID");
  add("a.2", "PAID");
  add("a.3", "SHIPPED");
  work();
  CHECK(sent == Numbers{"a.1", "a.2"});
  answer("a.1");
  work();
  CHECK(sent == Numbers{"a.1", "a.2"});
  answer("a.2");
  work();
  CHECK(sent == Numbers{"a.1", "a.2", "a.3"});
}

TEST_CASE_METHOD(AnsweringBroker, "a message that the broker may have refused is sent again on its own") {
  keeps_order = true;
  open("orders");
  add("a.1");
  add("b.1");
  work();
  add("a.2");
  answer("a.1", Receipt::Kind::suspect);
  work();
  CHECK(sent == Numbers{"a.1", "b.1"});
  answer("b.1");
  work();
  CHECK(sent == Numbers{"a.1", "b.1", "a.1"});
  answer("a.1", Receipt::Kind::suspect);
  CHECK(outcome_of("a.1").kind == Outcome::Kind::rejected);
}

TEST_CASE_METHOD(AnsweringBroker, "a duplicate confirmation for one message does not affect another message") {
  open("orders");
  add("a");
  add("b");
  work();
  answer("a");
  answer("a", Receipt::Kind::no_broker);
  work();
  CHECK(window.ended.size() == 1);
  CHECK(sent == Numbers{"a", "b"});
}

TEST_CASE_METHOD(AnsweringBroker, "a missing topic is blamed on the event only if it is built from the aggregate id") {
  const bool is_of_aggregate = GENERATE(false, true);
  open(is_of_aggregate ? "{aggregate_id}" : "orders");
  on_send = [this](const std::string& number) { answer(number, Receipt::Kind::no_topic); };
  add("a");
  const Outcome outcome = outcome_of("a");
  CHECK(outcome.kind == Outcome::Kind::unavailable);
  CHECK(outcome.in_doubt == is_of_aggregate);
}

TEST_CASE_METHOD(AnsweringBroker,
                 "an event whose topic is refused fails within its timeout, however many events wait behind it") {
  open("{aggregate_id}?in_flight=1&timeout=1s");
  on_send = [this](const std::string& number) {
    std::this_thread::sleep_for(400ms);
    answer(number, Receipt::Kind::no_topic);
  };
  for (int at = 0; at < 20; ++at) add(std::to_string(at), "PAID", 1s);
  CHECK(outcome_of("0").kind == Outcome::Kind::unavailable);
  CHECK(sent.size() <= 3);
}

TEST_CASE_METHOD(AnsweringBroker, "the list of broker topics known to be down is bounded, and forgets old entries") {
  open("{event_type}?in_flight=1&timeout=1h");
  on_send = [this](const std::string& number) { answer(number, Receipt::Kind::no_topic); };
  // A message is repeated once, unless its topic is known to be down.
  const auto tries_of = [this](const std::string& type) {
    sent.clear();
    window.ended.clear();
    add("a", type);
    while (window.ended.empty()) transport->window_sender()->advance(window, 1ms);
    return sent.size();
  };
  CHECK(tries_of("first") == 2);
  CHECK(tries_of("first") == 1);
  for (int at = 0; at < 20'000; ++at) (void)tries_of(std::to_string(at));
  CHECK(tries_of("first") == 2);
}

TEST_CASE_METHOD(AnsweringBroker,
                 "a broker that refuses the connection is down at once, with the broker's error as the reason") {
  on_connect = [] { throw TransportError("wrong password"); };
  open("orders");
  add("a");
  const Outcome outcome = outcome_of("a");
  CHECK(outcome.kind == Outcome::Kind::unavailable);
  CHECK(outcome.reason == "Asked at broker.invalid:1: wrong password");
  CHECK(connections == 1);
}

TEST_CASE_METHOD(AnsweringBroker, "slow DNS times out the first delivery, and the next one reuses its connection") {
  on_connect = [] { std::this_thread::sleep_for(5s); };
  on_send = [this](const std::string& number) { answer(number); };
  open("orders?connect_timeout=3s");
  add("a");
  CHECK(outcome_of("a").reason.ends_with("no connection within 3s: the host or its name server does not answer"));
  add("b");
  CHECK(outcome_of("b").kind == Outcome::Kind::delivered);
  CHECK(connections == 1);
}

TEST_CASE_METHOD(AnsweringBroker,
                 "events for an unavailable broker partition are postponed, and other events are delivered") {
  open("{event_type}?in_flight=1");
  on_send = [this](const std::string& number) {
    answer(number, number == "good" ? Receipt::Kind::confirmed : Receipt::Kind::no_partition);
  };
  for (int round = 0; round < 2; ++round) {
    for (const char* number : {"a", "b", "good"}) add(number);
    const Outcome first = outcome_of("a");
    CHECK(first.kind == Outcome::Kind::unavailable);
    CHECK((first.in_doubt && first.never_counts && first.endpoint.event_type));
    const Outcome second = outcome_of("b");
    CHECK(second.kind == Outcome::Kind::not_attempted);
    CHECK(second.retry_after == Duration{4s});
    CHECK(outcome_of("good").kind == Outcome::Kind::delivered);
  }
}

TEST_CASE_METHOD(AnsweringBroker,
                 "throttling by a broker's quota causes no timeout, and nothing more is sent during it") {
  open("orders?timeout=1s");
  add("a");
  work();
  hold = brokers::Hold::quota;
  add("b");
  for (int turn = 0; turn < 500; ++turn) transport->window_sender()->advance(window, 100ms);
  CHECK(window.ended.empty());
  CHECK(sent == Numbers{"a"});
  hold = brokers::Hold::none;
  CHECK(time_of([&] { CHECK(outcome_of("a").kind == Outcome::Kind::unavailable); }) >= 1s);
}

TEST_CASE_METHOD(AnsweringBroker, "retries do not resend a message that a throttled or stalled broker still holds") {
  open("orders?timeout=1s");
  hold = GENERATE(brokers::Hold::quota, brokers::Hold::stall);
  const auto kind = hold == brokers::Hold::quota ? Outcome::Kind::not_attempted : Outcome::Kind::unavailable;
  for (const char* number : {"a", "a", "b", "a"}) {
    add(number, "PAID", 2s);
    CHECK(outcome_of(number).kind == kind);
  }
  CHECK(sent == Numbers{"a"});
  hold = brokers::Hold::none;
  answer("a");
  on_send = [this](const std::string& number) { answer(number); };
  // The receipt counts once, and only for the same message.
  for (const auto& [number, type] : {std::pair{"b", "PAID"}, {"a", "OTHER"}, {"a", "PAID"}, {"a", "PAID"}}) {
    add(number, type);
    CHECK(outcome_of(number).kind == Outcome::Kind::delivered);
  }
  CHECK(sent == Numbers{"a", "b", "a", "a"});
  CHECK(connections == 1);
}

TEST_CASE_METHOD(AnsweringBroker, "a stalled message is resent after a refusal, a disconnect or a long silence") {
  open("orders?timeout=1s");
  hold = brokers::Hold::stall;
  add("a");
  REQUIRE(outcome_of("a").kind == Outcome::Kind::unavailable);
  hold = brokers::Hold::none;
  on_send = [this](const std::string& number) { answer(number); };
  const auto deliver = [this](const char* number) {
    add(number);
    return outcome_of(number).kind == Outcome::Kind::delivered;
  };
  SECTION("it is refused") { answer("a", Receipt::Kind::no_topic); }
  SECTION("the connection is lost") { answer("a", Receipt::Kind::no_broker); }
  SECTION("the broker falls silent") { CHECK_FALSE(deliver("a")); }
  SECTION("nobody asks for long") { std::this_thread::sleep_for(11min); }
  SECTION("its receipt is old") {
    answer("a");
    CHECK(deliver("b"));
    std::this_thread::sleep_for(11min);
  }
  CHECK(deliver("a"));
  CHECK(std::count(sent.begin(), sent.end(), "a") == 2);
}

TEST_CASE_METHOD(AnsweringBroker, "a message that runs out of time on a slow link is later confirmed, not resent") {
  open("orders?timeout=4s");
  add("a");
  add("b", "PAID", 2s);
  work();
  std::this_thread::sleep_for(1500ms);
  answer("a");
  CHECK(outcome_of("b").kind == Outcome::Kind::not_attempted);
  add("b");
  work();
  answer("b");
  CHECK(outcome_of("b").kind == Outcome::Kind::delivered);
  CHECK(sent == Numbers{"a", "b"});
}

TEST_CASE_METHOD(AnsweringBroker, "a broker's timeout counts from when it has last taken bytes") {
  open("orders?timeout=4s");
  send_queue = [end = steady_time() + 30s] {
    return detail::SendQueue{.taken = static_cast<std::uint64_t>(std::min(steady_time(), end).count()), .waiting = 1};
  };
  add("large", "PAID", 20s);
  add("behind", "PAID", 20s);
  const auto took = time_of([&] { CHECK(outcome_of("large").kind == Outcome::Kind::unavailable); });
  CHECK(took >= 34s);
  CHECK(took < 36s);
  CHECK(sent == Numbers{"large", "behind"});
}

TEST_CASE_METHOD(AnsweringBroker, "the bytes of other messages win no time for one whose receipt is missing") {
  open("orders?timeout=4s");
  on_send = [this](const std::string& number) {
    if (number != "lost") answer(number);
  };
  bool is_busy = true;
  send_queue = [&] { return detail::SendQueue{.taken = sent.size(), .waiting = is_busy ? 1U : 0U}; };
  add("lost");
  const auto took = time_of([&] {
    for (int number = 0; number < 1000 && !window.ended.contains("lost"); ++number) {
      add(std::to_string(number));
      const std::size_t before = sent.size();
      std::this_thread::sleep_for(50ms);
      work();
      is_busy = sent.size() > before;
    }
  });
  CHECK(took < 5s);
}

TEST_CASE_METHOD(AnsweringBroker, "a hang-up is in doubt only for the message that causes it when it is alone") {
  open("{event_type}");
  fatal = "bad";
  on_send = [this](const std::string& number) { answer(number); };
  for (const int sends : {4, 5}) {  // Its retry goes alone from the start, and only once.
    for (const char* number : {"before", "bad", "behind"}) add(number);
    const Outcome outcome = outcome_of("bad");
    CHECK(outcome.kind == Outcome::Kind::unavailable);
    CHECK(outcome.in_doubt);
    CHECK(outcome_of("before").kind == Outcome::Kind::delivered);
    CHECK(outcome_of("behind").kind == Outcome::Kind::delivered);
    work();
    CHECK(std::count(sent.begin(), sent.end(), "bad") == sends);
  }
}

TEST_CASE_METHOD(AnsweringBroker, "at the shutdown deadline, a relay stops waiting for a broker's confirmations") {
  const Store store = init_store("memory:");
  (void)store.connect()->append(make_events("e", 1));
  ServiceOptions options{.stores = {{.store = store, .routes = {{.url = "asked://broker.invalid/a?timeout=10m"}}}}};
  options.shutdown_deadline = 1s;
  RelayService service(options, connectors_of(schemes));
  std::future<void> run = std::async(std::launch::async, [&] { (void)service.run(); });
  std::this_thread::sleep_for(1s);
  service.stop();
  CHECK(time_of([&] { run.get(); }) < 2s);
  CHECK(sent == Numbers{"e1"});
  CHECK(store.connect()->find("e1").value().publish_status == Status::pending);
}

TEST_CASE("acknowledge and keep_alive do nothing on a consumer that is not connected") {
  const auto connect = [](const brokers::Settings&) -> std::unique_ptr<brokers::IConsumer> {
    throw TransportError("it must not connect");
  };
  static const brokers::Broker kBroker{.name = "Asked", .scheme = "asked", .port = 1, .consumer = {"", {}, connect}};
  const auto consumer = make_consumer(kBroker, Url::parse("asked://broker.invalid/orders"));
  CHECK_NOTHROW(consumer->keep_alive());
  CHECK_NOTHROW(consumer->acknowledge());
}

}  // namespace
}  // namespace waybill::test::answers
