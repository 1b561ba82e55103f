// A subscriber within another program: in its event loop, in a container, and across its restarts.

#include <poll.h>

#include <filesystem>

#include "transports/zmq_ack_bed.hpp"
#include "transports/zmq_fixture.hpp"

namespace waybill::test {
namespace {

/// Calls the subscriber only when its descriptor is readable. Returns how often that was.
int loop_until(Subscriber& subscriber, const std::function<bool()>& is_done) {
  int calls = 0;
  for (pollfd item{subscriber.descriptor(), POLLIN, 0}; !is_done(); ++calls) {
    REQUIRE(::poll(&item, 1, patience_in_ms()) == 1);
    subscriber.poll(Duration{0});
  }
  return calls;
}

TEST_CASE("a subscriber's descriptor signals replayed and live events to an event loop, then goes quiet") {
  PublisherBed bed;
  bed.publish("old", 1, 3000);
  Reader reader(bed.url(), from_start());
  loop_until(reader.subscriber(), [&] { return reader.events.size() == 3000 && reader.subscriber().is_live(); });
  bed.publish("new", 1, 3000);
  loop_until(reader.subscriber(), [&] { return reader.events.size() == 6000; });
  bed.stop();
  pollfd item{reader.subscriber().descriptor(), POLLIN, 0};
  CHECK(eventually([&] { return reader.subscriber().poll(Duration{0}) == 0 && ::poll(&item, 1, 100) == 0; }));
}

TEST_CASE("a zmq+ack subscriber in an event loop keeps working after its callback has thrown") {
  AckBed bed({"a"});
  SubscriberOptions options;
  options.name = "a";
  Reader reader(bed.url(), options);
  reader.before = [is_first = true](const ReceivedEvent&) mutable {
    if (std::exchange(is_first, false)) throw std::runtime_error("not now");
  };
  std::atomic<bool> is_acknowledged{false};
  const std::jthread relay([&, events = sample_events(1)](const std::stop_token& stop) {
    while (!stop.stop_requested() && !is_acknowledged) try {
        is_acknowledged = bed.transport->deliver(events, std::chrono::seconds{1}).at(0).kind == kDelivered;
      } catch (const TransportError&) {
        short_rest();
      }
  });
  CHECK_THROWS_WITH(loop_until(reader.subscriber(), [] { return false; }), "not now");
  loop_until(reader.subscriber(), [&] { return is_acknowledged.load(); });
  CHECK(reader.events.size() == 1);
}

TEST_CASE("a state file lets a subscriber go on where it has stopped") {
  PublisherBed bed;
  SubscriberOptions options = from_start();
  options.state_file = bed.path("state");
  for (const std::string prefix : {"first", "second"}) {
    bed.publish(prefix, 1, 2);
    Reader reader(bed.url(), options);
    REQUIRE(reader.get(2));
    CHECK(reader.numbers() == std::vector{prefix + "1", prefix + "2"});
  }
}

TEST_CASE("a subscriber that can't reach the replay socket logs that, and still gets live events") {
  PublisherBed bed;
  bed.publish("old", 1, 1);
  std::filesystem::rename(bed.path("replay"), bed.path("moved"));
  LogLines log;
  SubscriberOptions options;
  options.log = log.sink();
  Reader live(bed.url(), options);
  live.join();
  bed.publish("new", 1, 1);
  REQUIRE(live.get(1));
  CHECK(log.hold("can't be used from here"));

  Reader told(bed.url() + "?replay=" + bed.path("moved"), from_start());
  REQUIRE(told.get(2));
  CHECK(told.gaps.empty());

  options.from_start = true;
  Reader waiting(bed.url(), options);
  loop_until(waiting.subscriber(), [&] { return waiting.stats().unanswered > 0; });
  CHECK(log.hold("does not answer"));
  CHECK(waiting.events.empty());
}

TEST_CASE("socket_mode sets the file permissions of both the pub and the replay socket") {
  PublisherBed bed;
  bed.options.socket_mode = 0666;
  bed.restart();
  for (const char* name : {"pub", "replay"})
    CHECK(std::filesystem::status(bed.path(name)).permissions() == std::filesystem::perms{0666});
}

}  // namespace
}  // namespace waybill::test
