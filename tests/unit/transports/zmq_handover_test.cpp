// What a subscriber hands to its program: after resends, new stores, rewinds, signals, and callbacks that fail.

#include <pthread.h>

#include <atomic>
#include <csignal>
#include <filesystem>
#include <thread>

#include "support/store_calls.hpp"
#include "transports/zmq_ack_bed.hpp"
#include "transports/zmq_fixture.hpp"

namespace waybill::test::zmq_handover {

using namespace std::chrono_literals;
using Numbers = std::vector<std::string>;

/// Polls until the reader has so many events, and returns how often that threw.
int failures_until(Reader& reader, std::size_t count) {
  int thrown = 0;
  REQUIRE(eventually([&] {
    try {
      reader.subscriber().poll(20ms);
    } catch (const std::runtime_error&) {
      ++thrown;
    }
    return reader.events.size() >= count;
  }));
  return thrown;
}

void choose_replay(PublisherBed& bed, bool has_replay) {
  if (!has_replay) bed.options.replay.clear();
  bed.restart();
}

TEST_CASE("a repeat is dropped, but a resend and an equal number of a new store are handed out") {
  AckBed bed({"a"});
  Member member(bed.url(), "a");
  Event event = sample_event("E1", "1");
  const auto count_after_delivery = [&] {
    REQUIRE(kinds(bed.deliver({event})) == std::vector{kDelivered});
    return member.numbers().size();
  };
  CHECK(count_after_delivery() == 1);
  event.last_publish_time = event.create_time + 1h;
  CHECK(count_after_delivery() == 1);
  event.published_time = event.last_publish_time;
  CHECK(count_after_delivery() == 2);
  CHECK(count_after_delivery() == 2);
  event.locked_by = "subscription 1-5";
  CHECK(count_after_delivery() == 3);
  event.locked_by = "subscription 1-6";
  CHECK(count_after_delivery() == 4);
  event.create_time += 1us;
  CHECK(count_after_delivery() == 5);
}

TEST_CASE("of two subscribers with one name the newer gets all events, and the older takes over when it ends") {
  AckBed bed({"a"});
  Member older(bed.url(), "a");
  bed.wait_for_members();
  {
    Member newer(bed.url(), "a");
    int number = 0;
    const auto deliver_one = [&] { (void)bed.deliver({sample_event("N" + std::to_string(++number), "1")}); };
    REQUIRE(eventually([&] { return deliver_one(), !newer.numbers().empty(); }));
    // The event that was on its way at the change goes to both, and the older may take it at any later time.
    const int at_change = number;
    for (const auto end = std::chrono::steady_clock::now() + 1500ms; std::chrono::steady_clock::now() < end;)
      deliver_one();  // Each of the two says hello once a second.
    const std::string last = older.numbers().back();
    CHECK((last == "hello" || std::stoi(last.substr(1)) <= at_change));
  }
  CHECK(kinds(bed.deliver({sample_event("last", "1")})) == std::vector{kDelivered});
  CHECK(older.numbers().back() == "last");
}

TEST_CASE("an unfit payload is thrown once, and the subscriber goes on behind it") {
  PublisherBed bed;
  choose_replay(bed, GENERATE(true, false));
  Reader reader(bed.url());
  reader.join();
  reader.before = [](const ReceivedEvent& event) {
    if (event.event_no == "E3") throw PayloadError("no", "it is no number");
  };
  bed.publish("E", 1, 5);
  CHECK(failures_until(reader, 4) == 1);
  CHECK(reader.numbers() == Numbers{"E1", "E2", "E4", "E5"});
  CHECK(reader.gaps.empty());
}

TEST_CASE("an unfit payload goes to its callback if there is one, and to a new run if nobody caught it") {
  PublisherBed bed;
  bed.publish("E", 1, 3);
  SubscriberOptions options = from_start();
  options.state_file = bed.path("state");
  Numbers told;
  SubscriberCallbacks callbacks;
  callbacks.event = [](const ReceivedEvent& event) {
    if (event.event_no == "E2") throw PayloadError("no", "it is no number");
  };
  CHECK_THROWS_AS(make_subscriber(bed.url(), options, callbacks)->run(), PayloadError);
  callbacks.unfit = [&](const ReceivedEvent& event, const PayloadError& error) {
    told.push_back(event.event_no + " " + error.field());
  };
  const auto subscriber = make_subscriber(bed.url(), options, callbacks);
  REQUIRE(eventually([&] { return subscriber->poll(20ms), subscriber->is_live(); }));
  CHECK(told == Numbers{"E2 no"});
}

TEST_CASE("a callback that fails gets its event again after a growing pause, also without a replay") {
  PublisherBed bed;
  choose_replay(bed, GENERATE(true, false));
  Reader reader(bed.url());
  reader.join();
  std::vector<std::chrono::steady_clock::time_point> tries;
  reader.before = [&](const ReceivedEvent& event) {
    if (event.event_no != "E2") return;
    tries.push_back(std::chrono::steady_clock::now());
    if (tries.size() <= 6) throw std::runtime_error("not now");
  };
  bed.publish("E", 1, 5);
  CHECK(failures_until(reader, 5) == 6);
  CHECK(reader.numbers() == numbered("E", 1, 5));
  CHECK(reader.gaps.empty());
  CHECK(tries.at(6) - tries.at(5) >= 320ms);
}

TEST_CASE("a subscriber rewinds to a time, or to the start, and is told if events have been purged since") {
  PublisherBed bed;
  bed.clock->set(SystemClock{}.now() - 1h);
  bed.restart();
  bed.publish("E", 1, 3);
  bed.restart();
  bed.publish("E", 4, 6);
  const Timestamp first = position_of(*bed.store().find("E1")).time;
  const Timestamp fourth = position_of(*bed.store().find("E4")).time;
  Numbers numbers;
  std::size_t gaps = 0;
  const auto subscriber = make_subscriber(
      bed.url(), {},
      {[&](const ReceivedEvent& event) { numbers.push_back(event.event_no); }, [&](const Gap&) { ++gaps; }, {}});
  const auto rewound = [&](Timestamp time) {
    subscriber->rewind(time);
    REQUIRE(eventually([&] { return subscriber->poll(20ms), subscriber->is_live(); }));
    return std::exchange(numbers, {});
  };
  CHECK(rewound(fourth) == numbered("E", 4, 6));
  CHECK(rewound(Timestamp{}) == numbered("E", 1, 6));
  CHECK(rewound(fourth + 1us).empty());
  CHECK(gaps == 0);
  REQUIRE(bed.store().purge(fourth, 10) == 3);
  CHECK(rewound(first) == numbered("E", 4, 6));
  CHECK(gaps == 1);
  CHECK_THROWS_AS(subscriber->rewind(SystemClock{}.now() + 1h), ConfigError);
}

TEST_CASE("a subscriber that waits for a new publisher gets its first events, and no gap after a clean restart") {
  PublisherBed bed;
  choose_replay(bed, false);
  Reader reader(bed.url());
  reader.join();
  bed.publish("E", 1, 2);
  bed.stop();
  reader.settle();
  bed.restart();
  reader.settle();  // A subscriber renews its subscriptions only while it is polled.
  REQUIRE(eventually([&] { return reader.subscriber().poll(20ms), reader.subscriber().is_live(); }));
  bed.publish("E", 3, 4);
  REQUIRE(reader.get(4));
  CHECK(reader.numbers() == numbered("E", 1, 4));
  CHECK(reader.gaps.empty());
}

TEST_CASE("signals cost a subscriber no event") {
  PublisherBed bed;
  bed.publish("E", 1, 10'000);
  struct sigaction action {};
  struct sigaction previous {};
  action.sa_handler = [](int) {};
  REQUIRE(sigaction(SIGUSR1, &action, &previous) == 0);
  Reader reader(bed.url(), from_start());
  std::atomic<bool> is_done{false};
  std::thread pester([&is_done, self = pthread_self()] {
    for (; !is_done; std::this_thread::sleep_for(10us)) pthread_kill(self, SIGUSR1);
  });
  const bool has_all = reader.get(10'000);
  is_done = true;
  pester.join();
  sigaction(SIGUSR1, &previous, nullptr);
  REQUIRE(has_all);
  CHECK(reader.numbers() == numbered("E", 1, 10'000));
  CHECK(reader.stats().malformed == 0);
}

TEST_CASE("a relay makes the files of its sockets again when they were removed") {
  PublisherBed bed;
  bed.publish("E", 1, 3);
  std::filesystem::remove(bed.path("pub"));
  std::filesystem::remove(bed.path("replay"));
  Reader reader(bed.url(), from_start());
  REQUIRE(reader.get(3));
  CHECK(bed.log.hold("made again"));
}

}  // namespace waybill::test::zmq_handover
