// One error of a broker is no outage, in whichever way its client reports it.

#include <algorithm>
#include <map>

#include "support/catch.hpp"
#include "support/virtual_time.hpp"
#include "waybill/new_event.hpp"
#include "waybill/transports/broker.hpp"

namespace waybill::test::repeats {
namespace {

using brokers::Receipt;
enum class Fault { refusal, no_broker, hang_up };

struct Script {
  Fault fault{};
  std::map<std::string, int> failures{};  ///< So many more times each of these events fails.
  std::vector<std::string> taken{};
};

Script& script() {
  static Script one;
  return one;
}

class FalteringProducer final : public brokers::IProducer {
 public:
  void send(std::size_t tag, const brokers::Message& message) override { held_.emplace(tag, message.id); }
  void collect(Duration /*wait*/, std::vector<Receipt>& receipts) override {
    const auto oldest = held_.extract(held_.begin());
    if (script().failures[oldest.mapped()]-- <= 0) {
      script().taken.push_back(oldest.mapped());
      return receipts.push_back({oldest.key()});
    }
    if (script().fault == Fault::hang_up) throw TransportError("oops");
    receipts.push_back(
        {oldest.key(), script().fault == Fault::refusal ? Receipt::Kind::no_topic : Receipt::Kind::no_broker, "oops"});
  }

 private:
  std::map<std::size_t, std::string> held_;
};

std::unique_ptr<ITransport> faltering(Script wanted) {
  const auto connect = [](const brokers::Settings&) -> std::unique_ptr<brokers::IProducer> {
    return std::make_unique<FalteringProducer>();
  };
  static const brokers::Broker broker{.name = "Falter", .scheme = "falter", .port = 1, .producer = {"", {}, connect}};
  script() = std::move(wanted);
  TransportRegistry schemes{"transport"};
  brokers::register_broker(schemes, broker);
  return schemes.open("falter://localhost/orders?timeout=10m&connect_timeout=1m");
}

/// An event's aggregate is the first letter of its number. Returns + for delivered, ! for unavailable, . for untried.
std::string send_all(ITransport& transport, const std::vector<std::string>& numbers) {
  std::vector<Event> events;
  for (const std::string& number : numbers)
    static_cast<EventContent&>(events.emplace_back()) = new_event(number, {"ORDER", number.substr(0, 1)}, "PAID", "{}");
  std::string signs;
  for (const Outcome& one : transport.deliver(events, std::chrono::hours{1}))
    signs += std::string_view("+-x!.").at(static_cast<std::size_t>(one.kind));
  return signs;
}

}  // namespace

TEST_CASE("a message that a broker fails once is sent again before its aggregate's later events") {
  const VirtualTime time;
  const Fault fault = GENERATE(Fault::refusal, Fault::no_broker, Fault::hang_up);
  CHECK(send_all(*faltering({fault, {{"a1", 1}, {"a3", 1}}}), {"a1", "a2", "b", "a3", "a4"}) == "+++++");
  CHECK(std::erase(script().taken, "b") == 1);
  CHECK(script().taken == std::vector<std::string>{"a1", "a2", "a3", "a4"});
}

TEST_CASE("a persistent broker error is treated as an outage, and its probes are sent only once") {
  const VirtualTime time;
  const auto transport =
      faltering({GENERATE(Fault::refusal, Fault::no_broker, Fault::hang_up), {{"a1", 3}, {"a2", 1}}});
  CHECK(send_all(*transport, {"a1", "a2"}) == "!.");
  CHECK(send_all(*transport, {"a1"}) == "!");
  CHECK(send_all(*transport, {"a1", "a2"}) == "++");
}

TEST_CASE("a refused message is resent up to three times while the broker confirms other messages") {
  const VirtualTime time;
  const std::vector<std::string> numbers{"a", "b1", "b2", "b3", "b4", "b5", "b6"};
  CHECK(send_all(*faltering({Fault::refusal, {{"a", 3}}}), numbers) == "+++++++");
  CHECK(send_all(*faltering({Fault::refusal, {{"a", 4}}}), numbers).front() == '!');
}

}  // namespace waybill::test::repeats
