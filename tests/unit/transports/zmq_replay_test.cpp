// zmq+pub and its replay, each side against bare sockets that the test plays.

#include <filesystem>
#include <nlohmann/json.hpp>
#include <thread>

#include "support/store_calls.hpp"
#include "transports/zmq_bare_socket.hpp"
#include "transports/zmq_fixture.hpp"

namespace waybill::test::zmq_replay {

using namespace std::chrono_literals;
using Json = nlohmann::json;
using SteadyClock = std::chrono::steady_clock;

/// A client of the replay socket, into which only one message fits.
class Asker : public BareSocket {
 public:
  explicit Asker(const PublisherBed& bed) : BareSocket(zmq::socket_type::dealer) {
    socket.set(zmq::sockopt::rcvhwm, 1);
    socket.connect("ipc://" + bed.path("replay"));
  }
  void ask(int credit) {
    say({Json{{"type", "replay"}, {"request", "r"}, {"after", "0.0"}, {"credit", credit}}.dump()});
  }
  void grant(int credit, const std::string& request = "r") {
    say({Json{{"type", "credit"}, {"request", request}, {"credit", credit}}.dump()});
  }
  /// Returns the next message's kind, or the number of its event.
  std::string word() {
    const WireTexts texts = hear();
    return texts[0] == "event" ? Json::parse(texts.at(3)).at("id").get<std::string>() : texts[0];
  }
  WireTexts words(std::size_t count) {
    WireTexts all;
    while (all.size() < count) all.push_back(word());
    return all;
  }
};

TEST_CASE("a replay from the start of an epoch without events only ends") {
  PublisherBed bed;
  bed.publish("E", 1, 1);
  bed.restart();
  Asker asker(bed);
  asker.say({R"({"type":"replay","request":"r","credit":5})"});
  CHECK(asker.word() == "end");
}

TEST_CASE("credit counts only for its own request, and a replay ends with its epoch") {
  PublisherBed bed;
  bed.publish("E", 1, 3);
  Asker asker(bed);
  asker.ask(1);
  CHECK(asker.words(2) == WireTexts{"start", "E1"});
  asker.grant(5, "earlier");
  std::this_thread::sleep_for(100ms);
  CHECK(asker.next().empty());
  bed.append("E", 4, 4);
  std::vector<Event> from_the_past = bed.store().claim(claim_request(1, "publisher")).events;
  from_the_past.at(0).last_publish_time = Timestamp{1h};
  REQUIRE(bed.transport().deliver(from_the_past, 1s).front().kind == Outcome::Kind::delivered);
  asker.grant(5);
  CHECK(asker.word() == "end");
}

TEST_CASE("a replay that has passed other topics still keeps to its credit") {
  PublisherBed bed;
  bed.publish("other", 1, 3, "other");
  bed.publish("E", 1, 5);
  Asker asker(bed);
  asker.say({R"({"type":"replay","request":"r","after":"0.0","credit":1,"topics":["order"]})"});
  CHECK(asker.words(2) == WireTexts{"start", "E1"});
  std::this_thread::sleep_for(100ms);
  CHECK(asker.next().empty());
}

TEST_CASE("a replay stops in front of an event that is not settled, though later ones are") {
  PublisherBed bed;
  bed.publish("E", 1, 1);
  (void)bed.publish_only("E", 2, 2);
  bed.publish("E", 3, 3);
  Asker asker(bed);
  asker.ask(10);
  CHECK(asker.words(3) == WireTexts{"start", "E1", "end"});
}

TEST_CASE("a client that grants more than its queue holds misses no event of a replay") {
  constexpr int kEvents = 16'000;
  PublisherBed bed;
  bed.publish("E", 1, kEvents);
  Asker asker(bed);
  asker.ask(10'000);
  for (int count = 0; count < 10; ++count) {
    std::this_thread::sleep_for(50ms);
    asker.grant(10'000);
  }
  REQUIRE(asker.word() == "start");
  bool is_whole = true;
  for (int number = 1; is_whole && number <= kEvents; ++number) {
    if (number % 2000 == 0) asker.grant(10'000);
    is_whole = asker.word() == "E" + std::to_string(number);
  }
  CHECK(is_whole);
}

TEST_CASE("at most 1000 replays are under way") {
  PublisherBed bed;
  bed.publish("E", 1, 2);
  int started = 0;
  for (bool is_taken = true; is_taken && started <= 1000; started += is_taken ? 1 : 0) {
    Asker asker(bed);
    asker.ask(1);
    is_taken = asker.word() == "start" && asker.word() == "E1";
  }
  CHECK(started == 1000);
}

class PlainSubscriber : public BareSocket {
 public:
  explicit PlainSubscriber(const PublisherBed& bed) : BareSocket(zmq::socket_type::sub) {
    socket.set(zmq::sockopt::sndhwm, 0);
    socket.set(zmq::sockopt::rcvhwm, 1);
    socket.connect("ipc://" + bed.path("pub"));
  }
  /// Returns the first heartbeat, by which the subscription is in force.
  Json subscribe(const std::string& prefix) {
    socket.set(zmq::sockopt::subscribe, prefix);
    return Json::parse(hear().at(1));
  }
};

TEST_CASE("a publisher without subscribers does not wake up for heartbeats") {
  const PublisherBed bed;
  std::this_thread::sleep_for(20 * bed.options.heartbeat);
  const auto begun = SteadyClock::now();
  const int beat = PlainSubscriber(bed).subscribe("").at("beat");
  CHECK(beat <= 3 + (SteadyClock::now() - begun) / bed.options.heartbeat);
}

TEST_CASE("of two subscribers only the one that lags by hwm_bytes is cut off") {
  PublisherBed bed;
  bed.options.high_water_bytes = 1U << 20U;
  bed.options.replay.clear();
  bed.restart();
  PlainSubscriber laggard(bed);
  (void)laggard.subscribe("");
  Reader reader(bed.url());
  reader.join();
  for (std::size_t count = 1; count <= 12; ++count) {
    bed.publish_large("E" + std::to_string(count) + "-", 1, 500'000);
    REQUIRE(reader.get(count));
  }
  CHECK(bed.log.hold("it lags by more than hwm_bytes"));
  CHECK(reader.gaps.empty());
}

TEST_CASE("the subscriptions of subscribers that have left do not add up to a flood") {
  const PublisherBed bed;
  for (const std::string name : {"a", "b", "c"}) {
    PlainSubscriber subscriber(bed);
    for (int number = 0; number < 6000; ++number)
      subscriber.socket.set(zmq::sockopt::subscribe, name + std::to_string(number));
    (void)subscriber.subscribe("waybill.heartbeat");
  }
  std::this_thread::sleep_for(200ms);
  CHECK_FALSE(bed.log.hold("cut off"));
}

/// A reader that has asked a played publisher for its first replay.
class PlayedReplay {
 protected:
  PlayedReplay() {
    live.socket.bind("ipc://" + path("pub"));
    replay.socket.set(zmq::sockopt::sndhwm, 0);
    replay.socket.bind("ipc://" + path("replay"));
    for (int subscriptions = 0; subscriptions < 2; ++subscriptions) (void)live.hear();
    beat("one");
    await_request();
  }

  [[nodiscard]] std::string path(const char* name) const { return (dir.path() / name).string(); }
  void beat(const std::string& epoch, bool has_replay = true) {
    Json json{{"epoch", epoch}, {"beat", 1}, {"sequence", 0}, {"start", "1.0"}};
    if (has_replay) json["replay"] = "ipc://" + path("replay");
    live.say({"waybill.heartbeat", json.dump()});
  }
  void await_request() {
    WireTexts texts;
    REQUIRE(eventually([&] {
      reader.subscriber().poll(1ms);
      return !(texts = replay.next()).empty();
    }));
    peer = texts.at(0);
    request = Json::parse(texts.at(1)).at("request");
  }
  static Json attributes(int id, const std::string& epoch = "one") {
    return {{"id", "E" + std::to_string(id)}, {"epoch", epoch}, {"position", "9." + std::to_string(id)}};
  }
  void answer_event(int id, const std::string& to, const std::string& epoch = "one", const std::string& payload = "1") {
    replay.say({peer, "event", to, "topic", attributes(id, epoch).dump(), payload});
  }
  void go_live() {
    replay.say({peer, "end", request, R"({"epoch":"one"})"});
    reader.join();
  }

  TempDir dir;
  BareSocket live{zmq::socket_type::xpub};
  BareSocket replay{zmq::socket_type::router};
  Reader reader{"zmq+pub+ipc://" + path("pub")};
  std::string peer;
  std::string request;
};

TEST_CASE_METHOD(PlayedReplay, "a subscriber asks once, and not at all when it is live") {
  reader.settle();
  CHECK(replay.next().empty());
  go_live();
  reader.settle();
  CHECK(replay.next().empty());
  CHECK(reader.gaps.empty());
}

TEST_CASE_METHOD(PlayedReplay,
                 "a subscriber asks again at a replayed event that it can't read, and takes none behind it") {
  const std::string first = request;
  replay.say({peer, "event", first});
  replay.say({peer, "event"});
  replay.say({peer, "event", first, "topic", "{}", "{}"});
  answer_event(2, first);
  await_request();
  for (const int id : {1, 2}) answer_event(id, request);
  REQUIRE(reader.get(2));
  CHECK(reader.numbers() == numbered("E", 1, 2));
  CHECK(reader.stats().malformed == 3);
}

TEST_CASE_METHOD(PlayedReplay, "a position of one epoch says nothing about the events of another") {
  answer_event(2, request);
  go_live();
  beat("two");
  await_request();
  answer_event(1, request, "two");
  REQUIRE(reader.get(2));
  CHECK(reader.numbers() == std::vector<std::string>{"E2", "E1"});
}

TEST_CASE_METHOD(PlayedReplay, "a subscriber grants no credit while more large events may come than it has room for") {
  for (int id = 1; id <= 1600; ++id) answer_event(id, request, "one", std::string(id > 500 ? 30'000 : 1, '1'));
  REQUIRE(reader.get(1600));
  for (WireTexts texts = replay.hear(); !texts.empty(); texts = replay.next())
    CHECK(Json::parse(texts.at(1)).at("credit") > 0);
}

TEST_CASE_METHOD(PlayedReplay, "a subscriber that is stopped among the events that it held back is not live") {
  for (const int id : {1, 2}) {
    Json event = attributes(id);
    event["sequence"] = id;
    live.say({"topic", event.dump(), "1"});
  }
  reader.settle();
  reader.before = [&](const ReceivedEvent&) { reader.subscriber().stop(); };
  replay.say({peer, "end", request, R"({"epoch":"one"})"});
  REQUIRE(reader.get(1));
  CHECK(reader.events.size() == 1);
  CHECK_FALSE(reader.subscriber().is_live());
}

TEST_CASE_METHOD(PlayedReplay, "a rewind does not wait for a message") {
  go_live();
  reader.subscriber().rewind(Timestamp{});
  const auto begun = SteadyClock::now();
  reader.subscriber().poll(1h);
  CHECK(SteadyClock::now() - begun < 4s);  // A subscriber that hears nothing wakes after five.
  CHECK(Json::parse(replay.hear().at(1)).at("after") == "0.0");
}

TEST_CASE_METHOD(PlayedReplay, "a subscriber waits for a replay socket that it has reached before, but not for none") {
  go_live();
  std::filesystem::remove(path("replay"));
  beat("two");
  await_request();
  CHECK(reader.gaps.empty());
  beat("three", false);
  REQUIRE(eventually([&] {
    reader.subscriber().poll(1ms);
    return !reader.gaps.empty();
  }));
  CHECK(reader.subscriber().is_live());
}

}  // namespace waybill::test::zmq_replay
