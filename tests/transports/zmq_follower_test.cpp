// A relay that stands by publishes what the leading one has delivered, and publishes nothing of its own meanwhile.

#include <mutex>

#include "support/store_calls.hpp"
#include "transports/zmq_fixture.hpp"
#include "waybill/detail/transport_store.hpp"

namespace waybill::test::zmq_follower {

using namespace std::chrono_literals;

/// The bed's publisher follows the relay "leader", whose claims and outcomes the test writes into the store.
class Following {
 protected:
  Following() {
    detail::TransportStore relay{bed.options.open_store};
    relay.other_sender = [this](IEventRepository&) {
      const std::lock_guard lock(mutex);
      return leader;
    };
    bed.options.open_store = relay;
    bed.restart();
  }

  std::vector<Event> claim(const std::string& owner, int first, int last) {
    bed.append("E", first, last);
    bed.clock->advance(1ms);
    return bed.store().claim(claim_request(10'000, owner)).events;
  }
  void finish(const std::vector<Event>& events) {
    for (const Event& event : events) REQUIRE(succeed(bed.store(), event) == SettleStatus::applied);
  }

  std::mutex mutex;  ///< A test that holds it keeps the follower from looking at the store.
  std::optional<std::string> leader{"leader"};
  PublisherBed bed;
};

TEST_CASE_METHOD(Following, "a follower's subscribers get the leader's events live, in the order of their positions") {
  Reader reader(bed.url());
  reader.join();
  const std::vector<Event> held = claim("leader", 1, 2);
  finish(claim("leader", 3, 4));
  reader.settle();
  CHECK(reader.events.empty());
  finish(held);
  REQUIRE(reader.get(4));
  CHECK(reader.numbers() == numbered("E", 1, 4));
  CHECK(reader.stats().replayed == 0);
  CHECK(reader.events.back().bookmark.position == position_of(*bed.store().find("E4")));
}

TEST_CASE_METHOD(Following, "a follower publishes none of its own events, and as the leader all older ones first") {
  Reader reader(bed.url());
  reader.join();
  const std::vector<Event> own = claim("publisher", 0, 0);
  CHECK(bed.transport().deliver(own, 1s).at(0).kind == Outcome::Kind::not_attempted);
  {
    const std::lock_guard lock(mutex);
    finish(claim("leader", 1, 600));
    (void)claim("leader", 700, 700);  // The leader dies with it.
    leader.reset();
  }
  bed.publish("E", 601, 602);
  REQUIRE(reader.get(602));
  CHECK(reader.numbers() == numbered("E", 1, 602));
  CHECK(reader.stats().duplicates == 0);
}

TEST_CASE_METHOD(Following, "events that are purged before a follower has seen them are a gap for its subscribers") {
  Reader reader(bed.url());
  reader.join();
  finish(claim("leader", 1, 1));
  REQUIRE(reader.get(1));
  std::vector<Event> held = claim("leader", 2, 4);
  finish({held[1]});
  bed.clock->advance(1s);
  REQUIRE(bed.store().purge(bed.clock->now(), 10) == 2);
  finish({held[0], held[2]});
  REQUIRE(reader.get(3));
  CHECK(reader.numbers() == std::vector<std::string>{"E1", "E2", "E4"});
  CHECK_FALSE(reader.gaps.empty());
}

}  // namespace waybill::test::zmq_follower
