// zmq+pub and its subscriber: nothing missing, nothing twice, in order; whatever restarts, comes late or is slow.

#include <algorithm>
#include <nlohmann/json.hpp>
#include <set>
#include <thread>

#include "support/store_calls.hpp"
#include "transports/zmq_fixture.hpp"
#include "waybill/forwarding_repository.hpp"

namespace waybill::test {
namespace {

using namespace std::chrono_literals;

/// Publishes `count` events to a subscriber that then leaves: how it would go on.
SubscriberOptions read_and_leave(PublisherBed& bed, const std::string& prefix, int count) {
  Reader reader(bed.url(), from_start());
  bed.publish(prefix, 1, count);
  REQUIRE(reader.get(static_cast<std::size_t>(count)));
  SubscriberOptions options;
  options.bookmark = reader.subscriber().bookmark();
  REQUIRE(options.bookmark);
  return options;
}

TEST_CASE("a subscriber gets what is published, with the attributes of a CloudEvent") {
  PublisherBed bed;
  Reader reader(bed.url());
  reader.join();
  bed.publish("E", 1, 250);
  REQUIRE(reader.get(250));
  CHECK(reader.numbers() == numbered("E", 1, 250));
  const auto line = nlohmann::json::parse(to_cloudevent(reader.events.front()));
  CHECK(line.at("specversion") == "1.0");
  CHECK(line.at("id") == "E1");
  CHECK(line.at("topic") == "order.paid");
  CHECK(line.at("data") == nlohmann::json{{"no", "E1"}});
  CHECK_FALSE(line.contains("epoch"));
  CHECK(reader.events.front().topic == "order.paid");
  CHECK(reader.stats().losses == 0);
  CHECK(reader.stats().replayed == 0);
}

TEST_CASE("who comes late begins now, or with the oldest event") {
  PublisherBed bed(GENERATE(false, true));
  bed.publish("E", 1, 1200);
  Reader all(bed.url(), from_start());
  Reader fresh(bed.url());
  REQUIRE(all.get(1200));
  fresh.join();
  bed.publish("F", 1, 3);
  REQUIRE(all.get(1203));
  REQUIRE(fresh.get(3));
  CHECK(fresh.numbers() == numbered("F", 1, 3));
  CHECK(all.events.front().event_no == "E1");
  CHECK(all.stats().replayed == 1200);
  CHECK(all.stats().duplicates == 0);
}

TEST_CASE("a subscriber of prefixes gets their topics only, from the store as well") {
  PublisherBed bed;
  bed.publish("A", 1, 50, "order.paid");
  bed.publish("B", 1, 50, "bill.sent");
  SubscriberOptions wanted = from_start();
  wanted.topics = {"bill.", "none"};
  Reader reader(bed.url(), wanted);
  REQUIRE(reader.get(50));
  bed.publish("A", 51, 60, "order.paid");
  bed.publish("B", 51, 60, "bill.sent");
  REQUIRE(reader.get(60));
  reader.settle();
  CHECK(reader.numbers() == numbered("B", 1, 60));
  CHECK(reader.stats().losses == 0);
}

TEST_CASE("a restarted subscriber goes on at its bookmark, without a gap and without duplicates") {
  PublisherBed bed(GENERATE(false, true));
  SubscriberOptions wanted = read_and_leave(bed, "E", 30);
  bed.publish("E", 31, 400);
  const Bookmark kept = *wanted.bookmark;
  wanted.bookmark = parse_bookmark(to_string(kept));
  REQUIRE(wanted.bookmark == kept);
  Reader again(bed.url(), wanted);
  REQUIRE(again.get(370));
  bed.publish("E", 401, 410);
  REQUIRE(again.get(380));
  CHECK(again.numbers() == numbered("E", 31, 410));
}

TEST_CASE("a subscriber has a bookmark from its first contact, before any event") {
  PublisherBed bed;
  bed.publish("before", 1, 3);
  bed.restart();
  SubscriberOptions wanted;
  {
    Reader first(bed.url());
    REQUIRE(eventually([&] {
      first.settle();
      return !first.bookmark().epoch.empty();
    }));
    wanted.bookmark = first.bookmark();
  }
  bed.publish("E", 1, 5);
  if (GENERATE(false, true)) bed.restart();
  Reader again(bed.url(), wanted);
  REQUIRE(again.get(5));
  CHECK(again.numbers() == numbered("E", 1, 5));
}

TEST_CASE("a restarted publisher is a new epoch: what it published before is not missed and does not come again") {
  PublisherBed bed(GENERATE(false, true));
  Reader reader(bed.url(), from_start());
  bed.publish("E", 1, 100);
  REQUIRE(reader.get(100));
  bed.stop();
  bed.restart();
  bed.publish("E", 101, 150);  // before the subscriber is back
  REQUIRE(reader.get(150));
  bed.restart();
  REQUIRE(reader.get(150));
  bed.publish("E", 151, 160);
  REQUIRE(reader.get(160));
  reader.settle();
  CHECK(reader.numbers() == numbered("E", 1, 160));
  CHECK(reader.gaps.empty());
}

TEST_CASE("events whose publisher died before it could settle come once, and in their new place") {
  PublisherBed bed(GENERATE(false, true));
  Reader reader(bed.url(), from_start());
  bed.publish("E", 1, 10);
  REQUIRE(reader.get(10));
  bed.publish_and_die("E", 11, 20);
  bed.restart();
  bed.publish("F", 1, 5);
  REQUIRE(bed.take_back_leases() == 10);
  bed.deliver();
  REQUIRE(reader.get(25));
  reader.settle();
  auto numbers = reader.numbers();
  CHECK(numbers.size() == 25);
  std::sort(numbers.begin(), numbers.end());
  CHECK(std::adjacent_find(numbers.begin(), numbers.end()) == numbers.end());
}

TEST_CASE("who comes between publishing and settling waits for what it missed, and misses nothing") {
  PublisherBed bed(GENERATE(false, true));
  bed.publish("E", 1, 5);
  const std::vector<Event> held = bed.publish_only("F", 1, 10);
  Reader late(bed.url(), from_start());
  REQUIRE(late.get(5));
  late.settle();
  CHECK(late.numbers() == numbered("E", 1, 5));
  CHECK_FALSE(late.subscriber().is_live());
  for (const Event& event : held) REQUIRE(succeed(bed.store(), event) == SettleStatus::applied);
  REQUIRE(late.get(15));
  late.join();
}

TEST_CASE("a clock that is set back lets positions rise and loses nothing") {
  PublisherBed bed;
  Reader reader(bed.url(), from_start());
  bed.publish("E", 1, 20);
  REQUIRE(reader.get(20));
  bed.clock->set(bed.clock->now() - 1h);
  bed.publish("F", 1, 20);
  REQUIRE(reader.get(40));
  CHECK(reader.events[20].bookmark.epoch == reader.events[19].bookmark.epoch);
  CHECK(reader.events[19].bookmark.position < reader.events[20].bookmark.position);
  // Who was away while the clock was set back finds what was published since.
  SubscriberOptions wanted;
  wanted.bookmark = reader.events[19].bookmark;
  Reader late(bed.url(), wanted);
  REQUIRE(late.get(20));
  bed.clock->advance(2h);
  bed.publish("G", 1, 5);
  REQUIRE(reader.get(45));
  REQUIRE(late.get(25));
  reader.settle();
  auto expected = numbered("E", 1, 20);
  for (const std::string& number : numbered("F", 1, 20)) expected.push_back(number);
  for (const std::string& number : numbered("G", 1, 5)) expected.push_back(number);
  CHECK(reader.numbers() == expected);
}

TEST_CASE("who was away while the clock was set back gets what was published then, whatever restarted since") {
  PublisherBed bed;
  const SubscriberOptions wanted = read_and_leave(bed, "E", 10);
  // Two runs of a device without a clock of its own: the first publishes before it knows the time.
  bed.clock->set(bed.clock->now() - 1h);
  bed.restart();
  bed.publish("F", 1, 5);
  bed.clock->advance(2h);
  bed.restart();
  bed.publish("G", 1, 5);
  Reader late(bed.url(), wanted);
  REQUIRE(eventually([&] {
    late.settle();
    return !late.events.empty() && late.events.back().event_no == "G5";
  }));
  std::set<std::string> numbers;
  for (const std::string& number : late.numbers()) numbers.insert(number);
  for (const char* prefix : {"F", "G"})
    for (const std::string& number : numbered(prefix, 1, 5)) CHECK(numbers.count(number) == 1);
}

TEST_CASE("events of a store that was made anew are new, though their ids are old") {
  PublisherBed bed;
  Reader reader(bed.url(), from_start());
  bed.publish("E", 1, 10);
  REQUIRE(reader.get(10));
  bed.restart_with_new_store();
  bed.publish("F", 1, 10);
  REQUIRE(reader.get(20));
  CHECK(std::vector(reader.events.begin() + 10, reader.events.end()).front().event_no == "F1");
}

TEST_CASE("who was too slow loses messages, knows it, and gets them from the store") {
  PublisherBed bed;
  bed.options.high_water = 10;
  bed.restart();
  Reader slow(bed.url() + "?hwm=10", from_start());
  Reader other(bed.url(), from_start());
  slow.join();
  other.join();
  bed.append("E", 1, 5000);
  bed.deliver();
  REQUIRE(slow.get(5000));
  REQUIRE(other.get(5000));
  CHECK(slow.numbers() == numbered("E", 1, 5000));
  CHECK(slow.stats().losses > 0);
  CHECK(slow.stats().replayed > 0);
  CHECK(slow.gaps.empty());
}

TEST_CASE("a callback that takes longer than any heartbeat costs neither the connection nor the program") {
  PublisherBed bed;
  Reader reader(bed.url() + "?hwm=10", from_start());
  reader.join();
  bed.publish("E", 1, 1000);
  reader.before = [&](const ReceivedEvent& event) {
    if (event.event_no == "E1") std::this_thread::sleep_for(9s);  // a slow program: that is what is tried
  };
  REQUIRE(reader.get(1000));
  bed.publish("F", 1, 1000);
  REQUIRE(reader.get(2000));
}

TEST_CASE("what is gone from the store is reported, and the rest goes on") {
  PublisherBed bed;
  bed.publish("E", 1, 10);
  const Bookmark old{"another epoch", position_of(*bed.store().find("E3"))};
  bed.clock->advance(1h);
  REQUIRE(bed.store().purge(bed.clock->now(), 100) == 10);
  bed.publish("F", 1, 5);
  SubscriberOptions wanted;
  wanted.bookmark = old;
  Reader reader(bed.url(), wanted);
  REQUIRE(reader.get(5));
  CHECK(reader.numbers() == numbered("F", 1, 5));
  REQUIRE(reader.gaps.size() == 1);
  CHECK(reader.gaps.front().from == old.position);
  CHECK(reader.gaps.front().to == position_of(*bed.store().find("F1")));
}

TEST_CASE("what is gone from the store is no loss to somebody who had it, or who asks for what there is") {
  PublisherBed bed;
  const SubscriberOptions wanted = read_and_leave(bed, "E", 10);
  bed.clock->advance(1h);
  REQUIRE(bed.store().purge(bed.clock->now(), 100) == 10);
  bed.publish("F", 1, 5);
  Reader up_to_date(bed.url(), wanted);
  Reader fresh(bed.url(), from_start());
  for (Reader* reader : {&up_to_date, &fresh}) {
    REQUIRE(reader->get(5));
    CHECK(reader->numbers() == numbered("F", 1, 5));
    CHECK(reader->gaps.empty());
  }
}

TEST_CASE("without a replay socket a loss is reported and the stream goes on") {
  PublisherBed bed;
  bed.options.replay.clear();
  bed.restart();
  bed.publish("E", 1, 10);
  SubscriberOptions wanted;
  wanted.bookmark = Bookmark{"another epoch", position_of(*bed.store().find("E3"))};
  Reader reader(bed.url(), wanted);
  reader.join();
  bed.publish("E", 11, 12);
  REQUIRE(reader.get(2));
  CHECK(reader.numbers() == numbered("E", 11, 12));
  REQUIRE(reader.gaps.size() == 1);
  CHECK(reader.gaps.front().from == wanted.bookmark->position);
}

TEST_CASE("an event whose callback throws was not received and comes again, and so do those behind it") {
  PublisherBed bed;
  Reader reader(bed.url(), from_start());
  reader.join();
  int left = 2;
  reader.before = [&left](const ReceivedEvent& event) {
    if (event.event_no == "E5" && left-- > 0) throw std::runtime_error("not now");
  };
  bed.publish("E", 1, 20);
  int thrown = 0;
  while (reader.events.size() < 20) {
    try {
      if (!reader.get(20)) FAIL("events are missing");
    } catch (const std::runtime_error&) {
      ++thrown;
    }
  }
  CHECK(thrown == 2);
  CHECK(reader.numbers() == numbered("E", 1, 20));
}

TEST_CASE("a replay that ends before what is not settled does not take a subscriber back") {
  PublisherBed bed;
  Reader reader(bed.url(), from_start());
  bed.publish("E", 1, 5);
  REQUIRE(reader.get(5));
  reader.join();
  bool taken = false;
  reader.before = [&taken](const ReceivedEvent& event) {
    if (event.event_no == "F5" && !std::exchange(taken, true)) throw std::runtime_error("not now");
  };
  const std::vector<Event> held = bed.publish_only("F", 1, 10);
  CHECK_THROWS_AS(reader.get(15), std::runtime_error);
  reader.settle();  // Reader checks its bookmark
  CHECK(reader.events.size() == 9);
  for (const Event& event : held) REQUIRE(succeed(bed.store(), event) == SettleStatus::applied);
  REQUIRE(reader.get(15));
  reader.settle();
  CHECK(reader.events.size() == 15);
}

TEST_CASE("over TCP, IPv6 too, the replay socket is found by its port on the publisher's host") {
  const std::string host = GENERATE("127.0.0.1", "[::1]");
  PublisherBed bed;
  bed.options.endpoint = "tcp://" + host + ":0";
  bed.options.replay = host == "[::1]" ? "tcp://[::]:0" : "tcp://0.0.0.0:0";
  bed.options.insecure = true;
  bed.restart();
  bed.publish("E", 1, 100);
  const std::string endpoint = bed.log.word_after("publishing on tcp://");
  REQUIRE(endpoint.find(host) == 0);
  Reader reader("zmq+pub://" + endpoint, from_start());
  REQUIRE(reader.get(100));
  bed.publish("E", 101, 200);
  REQUIRE(reader.get(200));
  CHECK(reader.numbers() == numbered("E", 1, 200));
}

TEST_CASE("large events are replayed a few at a time") {
  PublisherBed bed;
  bed.publish_large("L", 60, 300'000);
  Reader reader(bed.url(), from_start());
  REQUIRE(reader.get(60));
  CHECK(reader.events.back().payload.size() == 300'002);
}

TEST_CASE("a subscriber that hears nothing says so") {
  const TempDir dir;
  LogLines log;
  SubscriberOptions wanted;
  wanted.log = log.sink();
  Reader reader("zmq+pub+ipc://" + (dir.path() / "nobody").string(), wanted);
  CHECK(eventually([&] {
    reader.settle();
    return log.hold("is the relay running");
  }));
}

TEST_CASE("a store that can't be replayed from is refused at the start") {
  PublisherBed bed;
  struct Adopted final : ForwardingRepository {
    using ForwardingRepository::ForwardingRepository;
    PublishedPage published(const PublishedRequest&) override {
      throw StorageError(ErrorCode::invalid, "this table can't be replayed");
    }
  };
  bed.options.open_store = [] { return std::make_unique<Adopted>(make_memory_repository()); };
  CHECK_THROWS_AS(bed.restart(), ConfigError);
  bed.options.open_store = {};
  CHECK_THROWS_WITH(bed.restart(), Catch::Matchers::Contains("add replay=no"));
}

TEST_CASE("10,000 topics are told apart") {
  PublisherBed bed;
  Reader all(bed.url(), from_start());
  SubscriberOptions wanted = from_start();
  wanted.topics = {"t77"};
  Reader some(bed.url(), wanted);
  all.join();
  some.join();
  for (int topic = 0; topic < 10'000; ++topic)
    bed.append("E" + std::to_string(topic) + ".", 1, 1, "t" + std::to_string(topic));
  bed.deliver();
  REQUIRE(all.get(10'000));
  REQUIRE(some.get(111));  // t77, t770…t779, t7700…t7799
  some.settle();
  CHECK(some.events.size() == 111);
  CHECK(all.stats().losses == 0);
  CHECK(some.stats().losses == 0);
}

TEST_CASE("a replay passes other topics in whole pages") {
  struct Counting : ForwardingRepository {
    using ForwardingRepository::ForwardingRepository;
    PublishedPage published(const PublishedRequest& request) override {
      ++*pages;
      return ForwardingRepository::published(request);
    }
    std::atomic<int>* pages{nullptr};
  };
  std::atomic<int> pages{0};
  PublisherBed bed;
  bed.options.open_store = [&pages, open = bed.options.open_store] {
    auto store = std::make_unique<Counting>(open());
    store->pages = &pages;
    return store;
  };
  bed.restart();
  bed.publish("E", 1, 2000, "common");
  bed.publish("R", 1, 60, "rare");
  SubscriberOptions wanted = from_start();
  wanted.topics = {"rare"};
  Reader reader(bed.url(), wanted);
  REQUIRE(reader.get(60));
  CHECK(reader.numbers() == numbered("R", 1, 60));
  CHECK(pages.load() < 60);  // 125 in pages of the first credit
}

TEST_CASE("a publisher replaces no file that is not a socket") {
  const TempDir folder;
  const std::filesystem::path path = folder.path() / "orders.db";
  write_file(path, "rows");
  ZmqPubOptions options;
  options.endpoint = "ipc://" + path.string();
  CHECK_THROWS_WITH(make_zmq_pub_transport(options), Catch::Matchers::Contains("no socket"));
  CHECK(read_file(path) == "rows");
}

TEST_CASE("an endpoint has one publisher, and a stranger's topic is refused") {
  PublisherBed bed;
  CHECK_THROWS_WITH(make_zmq_pub_transport(bed.options), Catch::Matchers::Contains("is bound already"));
  ZmqPubOptions tcp;
  tcp.endpoint = "tcp://127.0.0.1:0";
  tcp.log = bed.log.sink();
  const auto first = make_zmq_pub_transport(tcp);
  CHECK(bed.log.hold("publishing on tcp://127.0.0.1:"));
  bed.append("E", 1, 1, "waybill.heartbeat");
  bed.clock->advance(1ms);
  const auto claimed = bed.store().claim(claim_request(1, "publisher"));
  CHECK(bed.transport().deliver(claimed.events, 1s).front().kind == Outcome::Kind::rejected);
}

}  // namespace
}  // namespace waybill::test
