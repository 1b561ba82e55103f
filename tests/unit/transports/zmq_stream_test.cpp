// How a subscriber notices a loss, against a publisher that the test plays: message by message, and no replay, so that
// every loss is reported.

#include <limits>
#include <nlohmann/json.hpp>
#include <zmq.hpp>

#include "transports/zmq_fixture.hpp"

namespace waybill::test {
namespace {

using namespace std::chrono_literals;
using Json = nlohmann::json;

class PlayedPublisher {
 public:
  PlayedPublisher() : socket_(context_, zmq::socket_type::xpub) {
    socket_.set(zmq::sockopt::linger, 0);
    socket_.bind("ipc://" + path());
  }
  [[nodiscard]] std::string url() const { return "zmq+pub+ipc://" + path(); }

  void event(int sequence, int previous, const std::string& topic = "a", const std::string& epoch = "one") {
    send(topic,
         {{"id", epoch + std::to_string(sequence)},
          {"epoch", epoch},
          {"sequence", sequence},
          {"previous", previous},
          {"position", position(sequence, epoch)}},
         "{}");
  }
  void beat(int number, int sequence, Json topics = Json::object(), bool more = false,
            const std::string& epoch = "one") {
    Json json{
        {"epoch", epoch}, {"beat", number}, {"sequence", sequence}, {"topics", std::move(topics)}, {"more", more}};
    if (sequence > 0) json["position"] = position(sequence, epoch);
    send("waybill.heartbeat", json);
  }
  void send(const std::string& topic, const Json& attributes, const std::string& payload = {}) {
    socket_.send(zmq::buffer(topic), zmq::send_flags::sndmore);
    const std::string text = attributes.is_string() ? attributes.get<std::string>() : attributes.dump();
    socket_.send(zmq::buffer(text), payload.empty() ? zmq::send_flags::none : zmq::send_flags::sndmore);
    if (!payload.empty()) socket_.send(zmq::buffer(payload));
  }
  /// Until the reader has subscribed to so many topics, the heartbeats' among them.
  void await_subscriptions(int count) {
    socket_.set(zmq::sockopt::rcvtimeo, patience_in_ms());
    for (zmq::message_t frame; count > 0; --count) REQUIRE(socket_.recv(frame));
  }

 private:
  [[nodiscard]] std::string path() const { return (dir_.path() / "pub").string(); }
  static std::string position(int sequence, const std::string& epoch) {
    return std::to_string(epoch == "one" ? 1000 + sequence : 2000 + sequence) + "." +
           std::to_string(epoch == "one" ? sequence : 100 + sequence);
  }

  TempDir dir_{"waybill-played"};
  zmq::context_t context_;
  zmq::socket_t socket_;
};

/// A reader of the prefix `a` that has heard the first beat: nothing was published before.
struct Stage {
  explicit Stage(std::vector<std::string> topics = {"a"}) : reader(publisher.url(), options(std::move(topics))) {
    publisher.await_subscriptions(2);
    publisher.beat(1, 0);
    reader.settle();
    reader.gaps.clear();  // that the beginning can't be replayed
  }
  static SubscriberOptions options(std::vector<std::string> topics) {
    SubscriberOptions options = from_start();
    options.topics = std::move(topics);
    return options;
  }
  /// How many losses it has reported, with all that was sent read.
  std::size_t losses() {
    reader.settle();
    return reader.gaps.size();
  }

  PlayedPublisher publisher;
  Reader reader;
};

TEST_CASE("a stream of several topics without a hole has no loss") {
  Stage stage;
  stage.publisher.event(1, 0, "a");
  stage.publisher.event(2, 0, "b");
  stage.publisher.event(3, 1, "a");
  stage.publisher.event(4, 0, "aa");
  stage.publisher.beat(2, 5, {{"a", 3}, {"aa", 4}, {"b", 5}});  // 5 was not for this reader
  stage.publisher.event(6, 3, "a");
  CHECK(stage.losses() == 0);
  CHECK(stage.reader.numbers() == std::vector<std::string>{"one1", "one3", "one4", "one6"});
}

TEST_CASE("hundreds of events that come again in a new epoch are handed out once") {
  Stage stage;
  for (const std::string epoch : {"one", "two"}) {
    for (int sequence = 1; sequence <= 300; ++sequence) {
      const Json attributes{{"id", "E" + std::to_string(sequence)},
                            {"epoch", epoch},
                            {"sequence", sequence},
                            {"previous", sequence - 1},
                            {"position", "1000." + std::to_string(sequence)}};
      stage.publisher.send("a", attributes, "{}");
    }
  }
  stage.publisher.event(301, 300, "a", "two");
  REQUIRE(stage.reader.get(301));
  CHECK(stage.reader.events.size() == 301);
  CHECK(stage.reader.events.back().event_no == "two301");
}

TEST_CASE("a message that names another one before it shows a loss") {
  Stage stage;
  stage.publisher.event(1, 0);
  stage.publisher.event(3, 2);
  CHECK(stage.losses() == 1);
  CHECK(stage.reader.events.size() == 2);
  stage.publisher.event(4, 3);  // reported once
  CHECK(stage.losses() == 1);
}

TEST_CASE("the first message of a topic shows a loss when it is not the topic's first") {
  Stage stage;
  stage.publisher.event(2, 1);
  CHECK(stage.losses() == 1);
}

TEST_CASE("a heartbeat shows what was lost at the end of a topic") {
  Stage stage;
  stage.publisher.event(1, 0);
  stage.publisher.beat(2, 2, {{"a", 2}});
  CHECK(stage.losses() == 1);
  stage.publisher.beat(3, 2);
  stage.publisher.event(3, 2);
  CHECK(stage.losses() == 1);
}

TEST_CASE("a heartbeat that is missing may hide a loss") {
  Stage stage;
  stage.publisher.beat(3, 0);
  CHECK(stage.losses() == 1);
}

TEST_CASE("a heartbeat that could not list all topics says nothing, and without a replay there is nothing to ask") {
  Stage stage;
  stage.publisher.beat(2, 100, {{"b", 100}}, true);
  stage.publisher.beat(3, 100);
  CHECK(stage.losses() == 0);
}

TEST_CASE("a subscriber of everything misses any sequence, and the last one by the heartbeat") {
  Stage stage(std::vector<std::string>{});
  stage.publisher.event(1, 0, "a");
  stage.publisher.event(3, 0, "c");  // the first of its topic, as far as it says
  CHECK(stage.losses() == 1);
  stage.publisher.beat(2, 4, {{"d", 4}});
  CHECK(stage.losses() == 2);
}

TEST_CASE("a new epoch begins anew: what came before in it is not known") {
  Stage stage;
  stage.publisher.event(1, 0);
  stage.publisher.event(7, 6, "a", "two");
  CHECK(stage.losses() == 1);
  stage.publisher.event(8, 7, "a", "two");
  stage.publisher.beat(9, 8, {{"a", 8}}, false, "two");
  CHECK(stage.losses() == 1);
  CHECK(stage.reader.numbers() == std::vector<std::string>{"one1", "two7", "two8"});
}

TEST_CASE("messages that are not understood are counted, and the stream goes on") {
  Stage stage;
  stage.publisher.send("a", "no JSON", "{}");
  stage.publisher.send("a", Json::array(), "{}");
  stage.publisher.send("a", {{"id", "x"}}, "{}");
  stage.publisher.send("a", {{"id", "x"}, {"epoch", "one"}, {"sequence", "1"}, {"position", "1.1"}}, "{}");
  stage.publisher.send("a", {{"id", "x"}, {"epoch", "one"}, {"sequence", 1}, {"position", "soon"}}, "{}");
  stage.publisher.send("a", {{"id", "x"}});
  stage.publisher.send("waybill.heartbeat", "no JSON");
  stage.publisher.event(1, 0);
  REQUIRE(stage.reader.get(1));
  CHECK(stage.reader.stats().malformed == 7);
  CHECK(stage.losses() == 0);
}

TEST_CASE("a stream may name the largest numbers there are") {
  constexpr std::int64_t kLargest = std::numeric_limits<std::int64_t>::max();
  Stage stage(std::vector<std::string>{});
  stage.publisher.send(
      "a", {{"id", "x"}, {"epoch", "one"}, {"sequence", kLargest}, {"previous", 0}, {"position", "900.9"}}, "{}");
  stage.publisher.event(1, 0);
  CHECK(stage.losses() == 2);
  CHECK(stage.reader.events.size() == 2);
  stage.publisher.send("waybill.heartbeat", {{"epoch", "one"}, {"beat", kLargest}, {"sequence", kLargest}});
  stage.publisher.beat(1, 1);
  CHECK(stage.losses() == 4);
}

}  // namespace
}  // namespace waybill::test
