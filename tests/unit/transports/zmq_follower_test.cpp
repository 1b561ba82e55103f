// A relay that stands by publishes what the leading one has delivered, and publishes nothing of its own meanwhile.

#include <atomic>
#include <mutex>
#include <thread>

#include "core/internal/transport_store.hpp"
#include "support/store_calls.hpp"
#include "transports/zmq_fixture.hpp"
#include "waybill/forwarding_repository.hpp"

namespace waybill::test::zmq_follower {

using namespace std::chrono_literals;

/// Reports an event as in flight, as a write-once store does while its row is unclaimed.
class WithFlight final : public ForwardingRepository {
 public:
  WithFlight(std::unique_ptr<IEventRepository> inner, const std::atomic<bool>& is_in_flight, Position first)
      : ForwardingRepository(std::move(inner)), is_in_flight_(is_in_flight), first_(first) {}

  PublishedPage published(const PublishedRequest& request) override {
    const bool is_in_flight = is_in_flight_;
    PublishedPage page = inner_->published(request);
    if (is_in_flight) page.in_progress = first_;
    return page;
  }

 private:
  const std::atomic<bool>& is_in_flight_;
  Position first_;
};

/// The bed's publisher follows the relay "leader", whose claims and outcomes the test writes into the store.
class Following {
 protected:
  Following() { restart(bed.options.open_store); }

  void restart(Store::Connect connect) {
    detail::TransportStore relay{std::move(connect)};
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
  std::atomic<bool> is_in_flight{true};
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

TEST_CASE_METHOD(Following, "a leader whose first batch can't be published rejects it, and goes on") {
  {
    const std::lock_guard lock(mutex);
    leader.reset();
  }
  std::vector<Event> events = claim("publisher", 1, 1);
  events.front().topic = "waybill.heartbeat";
  CHECK(bed.transport().deliver(events, 1s).front().kind == Outcome::Kind::rejected);
}

/// Counts the pages that are read, and may pass for a store in a file.
class Watched final : public ForwardingRepository {
 public:
  Watched(std::unique_ptr<IEventRepository> inner, std::atomic<int>& pages, bool is_on_file)
      : ForwardingRepository(std::move(inner)), pages_(pages), is_on_file_(is_on_file) {}

  PublishedPage published(const PublishedRequest& request) override {
    ++pages_;
    return inner_->published(request);
  }
  [[nodiscard]] StoreTraits store_traits() const override {
    StoreTraits traits = inner_->store_traits();
    if (is_on_file_) traits.file = "events.db";
    return traits;
  }

 private:
  std::atomic<int>& pages_;
  bool is_on_file_;
};

/// A relay that has no rival.
struct Leader {
  explicit Leader(bool is_on_file) {
    detail::TransportStore relay{[this, is_on_file, open = bed.options.open_store] {
      return std::make_unique<Watched>(open(), pages, is_on_file);
    }};
    relay.other_sender = [this](IEventRepository&) {
      ++looks;
      return std::optional<std::string>{};
    };
    bed.options.open_store = relay;
    bed.restart();
  }

  std::atomic<int> looks{0};
  std::atomic<int> pages{0};
  PublisherBed bed;
};

TEST_CASE("a leader reads no events back, and on a file it stops asking who leads") {
  Leader on_server(false);
  Leader busy(true);
  Leader idle(true);
  for (Leader* one : {&on_server, &busy}) one->bed.publish("E", 1, 1);
  const int pages = on_server.pages;
  const int looks_of_busy = busy.looks;
  // A relay has ten seconds to list itself, and looks every two.
  REQUIRE(eventually([&] {
    const int looks = idle.looks;
    std::this_thread::sleep_for(2500ms);
    return looks == idle.looks;
  }));
  busy.bed.publish("E", 2, 2);
  CHECK(busy.looks == looks_of_busy);
  CHECK(on_server.looks > 2);
  CHECK(on_server.pages == pages);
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

TEST_CASE_METHOD(Following, "a new relay's subscribers wait for the events that the last one has not written yet") {
  const std::vector<Event> recorded = claim("leader", 1, 3);
  bed.clock->advance(1s);
  bed.stop();
  leader = GENERATE(std::optional<std::string>{"leader"}, std::optional<std::string>{});
  restart([this, plain = bed.options.open_store, first = position_of(recorded[0])] {
    return std::make_unique<WithFlight>(plain(), is_in_flight, first);
  });
  Reader reader(bed.url(), from_start());
  reader.settle();
  CHECK_FALSE(reader.subscriber().is_live());
  {
    const std::lock_guard lock(mutex);
    leader.reset();
  }
  finish(recorded);
  is_in_flight = false;
  bed.publish("E", 4, 5);
  REQUIRE(reader.get(5));
  CHECK(reader.numbers() == numbered("E", 1, 5));
}

TEST_CASE_METHOD(Following, "a new relay republishes what a leader has delivered that was gone at its first look") {
  bed.stop();
  std::unique_lock lock(mutex);
  leader.reset();
  bed.restart();
  Reader reader(bed.url(), from_start());
  reader.join();
  finish(claim("leader", 1, 3));
  lock.unlock();
  bed.publish("E", 4, 4);
  REQUIRE(reader.get(4));
  CHECK(reader.numbers() == numbered("E", 1, 4));
}

TEST_CASE_METHOD(Following, "a follower publishes the events that the leader held when the follower began") {
  const std::vector<Event> held = claim("leader", 1, 3);
  bed.clock->advance(1s);
  bed.restart();
  Reader reader(bed.url(), from_start());
  reader.settle();
  finish(held);
  finish(claim("leader", 4, 4));
  REQUIRE(reader.get(4));
  CHECK(reader.numbers() == numbered("E", 1, 4));
}

TEST_CASE_METHOD(Following, "a follower does not go back to events that it has published") {
  const std::vector<Event> first = claim("leader", 1, 2);
  is_in_flight = false;
  restart([this, plain = bed.options.open_store, position = position_of(first[0])] {
    return std::make_unique<WithFlight>(plain(), is_in_flight, position);
  });
  Reader reader(bed.url(), from_start());
  reader.settle();
  finish(first);
  REQUIRE(reader.get(2));
  is_in_flight = true;
  reader.settle();
  is_in_flight = false;
  finish(claim("leader", 3, 3));
  REQUIRE(reader.get(3));
  CHECK(reader.numbers() == numbered("E", 1, 3));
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
