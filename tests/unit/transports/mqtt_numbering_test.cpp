// How a consumer learns of the messages that an MQTT broker has dropped. The broker is played here.

#include "../../../transports/src/brokers/mqtt/mqtt_numbering.hpp"

#include <deque>
#include <random>
#include <utility>
#include <vector>

#include "support/catch.hpp"

namespace waybill::test::mqtt_numbering {
namespace {

using brokers::MqttGapFinder;
using brokers::MqttNumbering;

struct Link {
  /// Sends messages that the broker confirms, and returns their stamps.
  std::vector<std::string> send(std::size_t count, const std::string& topic = "t") {
    std::vector<std::string> stamps;
    while (stamps.size() < count) stamps.push_back(producer.next_stamp(topic));
    for (std::size_t at = 0; at < count; ++at) producer.note_answer(topic, true);
    return stamps;
  }
  /// Returns how many messages the consumer reports as missing.
  std::uint64_t receive(const std::vector<std::string>& stamps, const std::string& topic = "t") {
    std::uint64_t missing = 0;
    for (const std::string& stamp : stamps) missing += consumer.note_received(topic, stamp);
    return missing;
  }

  MqttNumbering producer{""};
  MqttGapFinder consumer{};
};

TEST_CASE("an MQTT consumer counts dropped messages once, across restarts of both sides") {
  Link link;
  CHECK(link.receive(link.send(3)) == 0);
  link.send(5);
  link.send(9, "unread");
  link.producer = MqttNumbering{link.producer.checkpoint()};
  link.consumer = MqttGapFinder{link.consumer.checkpoint()};
  const std::vector<std::string> next = link.send(2);
  CHECK(link.receive(next) == 5);
  CHECK(link.receive(next) == 0);
  link.send(1);
  CHECK(link.receive(link.send(1)) == 1);
}

TEST_CASE("MQTT messages from before a sender's first one, and foreign correlation data, are no loss") {
  Link link;
  link.send(100);
  CHECK(link.receive(link.send(2)) == 0);
  CHECK(link.receive({"", "request 1 2 1", "waybill", "waybill x 1 0", "waybill x 2 9", "waybill x two one"}) == 0);
}

TEST_CASE("refusals, lost connections and redeliveries never make an MQTT consumer report a loss") {
  std::mt19937 chance{GENERATE(1U, 2U, 3U)};
  Link link;
  std::deque<bool> answers;
  std::vector<std::string> arrived;
  std::uint64_t missing = 0;
  for (int step = 0; step < 20'000; ++step) {
    const auto what = chance() % 100;
    if (what < 50) {
      const std::string stamp = link.producer.next_stamp("t");
      if (answers.emplace_back(chance() % 5 != 0)) missing += link.receive({arrived.emplace_back(stamp)});
    } else if (what < 95 && !answers.empty()) {
      link.producer.note_answer("t", answers.front());
      answers.pop_front();
    } else if (what == 98) {
      link.producer = MqttNumbering{link.producer.checkpoint()};
      answers.clear();
    } else if (what == 99) {
      missing += link.receive(std::exchange(arrived, {}));
    }
  }
  CHECK(missing == 0);
  // The repeats must not hide a later loss either.
  link.producer = MqttNumbering{link.producer.checkpoint()};
  link.receive(link.send(100));
  link.send(7);
  CHECK(link.receive(link.send(1)) == 7);
}

TEST_CASE("both sides of MQTT count for 1,000 topics at most, and the consumer forgets the quietest") {
  Link link;
  for (int at = 0; at < 1000; ++at) link.receive(link.send(1, std::to_string(at)), std::to_string(at));
  CHECK(link.producer.next_stamp("one more").empty());
  CHECK_FALSE(MqttNumbering{link.producer.checkpoint()}.next_stamp("one more").empty());
  link.receive(link.send(1, "0"), "0");
  link.consumer = MqttGapFinder{link.consumer.checkpoint()};
  link.receive({"waybill other 1 0"});
  for (const auto& [topic, reported] : {std::pair{"0", 4U}, {"1", 0U}}) {
    link.send(4, topic);
    CHECK(link.receive(link.send(1, topic), topic) == reported);
  }
}

}  // namespace
}  // namespace waybill::test::mqtt_numbering
