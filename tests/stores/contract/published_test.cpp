#include "contract/contract_fixture.hpp"

namespace waybill::test {
namespace {

/// Three batches: a1 a2 (published first), b1 (of another topic), c1 (still held by its relay).
class Published : public Contract {
 protected:
  Published() : Contract(outbox_kinds()) {
    append({"a1", "a2"});
    deliver();
    clock().advance(1s);
    NewEvent other = make_event("b1");
    other.topic = "bill.sent";
    append(other);
    deliver();
    clock().advance(1s);
    append({"c1"});
    held = claim(100, "publisher");
  }

  void deliver() {
    for (const Event& event : claim(100, "publisher")) REQUIRE(succeed(event) == SettleStatus::applied);
  }
  PublishedPage ask(const Position& after, std::size_t limit = 100) {
    PublishedRequest request;
    request.after = after;
    request.limit = limit;
    request.owner = "publisher";
    return store->published(request);
  }
  Position place(const char* number) { return position_of(get(number)); }

  std::vector<Event> held;
};

TEST_CASE_METHOD(Published, "delivered events come in the order of publication, what is held is told", "[published]") {
  const PublishedPage page = ask({});
  CHECK(numbers_of(page.events) == Numbers{"a1", "a2", "b1"});
  CHECK(page.seen == place("b1"));
  CHECK_FALSE(page.more);
  CHECK(page.in_progress == position_of(held.front()));
  CHECK(page.oldest == place("a1"));
  CHECK(page.complete);
  CHECK(as_kept(page.events.front()) == as_kept(get("a1")));
}

TEST_CASE_METHOD(Published, "pages go on behind a position and say whether there is more", "[published]") {
  const PublishedPage first = ask({}, 2);
  CHECK(numbers_of(first.events) == Numbers{"a1", "a2"});
  CHECK(first.more);
  const PublishedPage second = ask(first.seen, 2);
  CHECK(numbers_of(second.events) == Numbers{"b1"});
  CHECK_FALSE(second.more);
  CHECK(ask(place("a1"), 1).seen == place("a2"));
  CHECK(ask(second.seen).events.empty());
  CHECK(ask(second.seen).seen == second.seen);
}

TEST_CASE_METHOD(Published, "an event that is published again moves to its new place", "[published]") {
  clock().advance(1h);  // the lease of c1 runs out
  Settlement lost = settlement_of(held.front(), Command::expire);
  lost.next_retry_time = now();
  REQUIRE(settle(lost) == SettleStatus::applied);
  append({"d1"});
  clock().advance(1s);
  deliver();
  const PublishedPage page = ask(place("b1"));
  CHECK(numbers_of(page.events) == Numbers{"c1", "d1"});
  CHECK(page.events.front().last_publish_time == now());
}

TEST_CASE_METHOD(Published, "only what was delivered is published", "[published]") {
  add_in(Status::cancelled, "cancelled");
  clock().advance(1s);
  fail(held.front(), now() + 1h);
  add_dead("dead");
  const PublishedPage page = ask({});
  CHECK(numbers_of(page.events) == Numbers{"a1", "a2", "b1"});
  CHECK_FALSE(page.in_progress);
}

TEST_CASE_METHOD(Published, "routes and topic prefixes choose, also among what is held", "[published]") {
  PublishedRequest request;
  request.owner = "publisher";
  request.prefixes = {"bill."};
  CHECK(numbers_of(store->published(request).events) == Numbers{"b1"});
  request.prefixes = {"none", "order"};
  CHECK(numbers_of(store->published(request).events) == Numbers{"a1", "a2"});
  request.prefixes.clear();
  request.routes = {{RoutePattern::parse("bill.*"), true}};
  const PublishedPage bills = store->published(request);
  CHECK(numbers_of(bills.events) == Numbers{"b1"});
  CHECK_FALSE(bills.in_progress);
  request.routes = {{RoutePattern::parse("bill.*"), false}, {RoutePattern{}, true}};
  CHECK(store->published(request).in_progress == position_of(held.front()));
  request.owner = "somebody else";
  CHECK_FALSE(store->published(request).in_progress);
}

TEST_CASE_METHOD(Published, "what is gone is told, and to nobody who had it", "[published]") {
  const Position first = place("a1");
  const Position second = place("a2");
  const Position last = place("b1");
  CHECK(ask({}).complete);
  REQUIRE((has_archive() ? store->archive(last.time, 100) : store->purge(last.time, 100)) == 2);
  CHECK_FALSE(ask({}).complete);
  CHECK_FALSE(ask(first).complete);
  CHECK(ask(second).complete);
  CHECK(ask({}).oldest == last);
  REQUIRE(store->purge(now() + 1s, 100) == (has_archive() ? 3 : 1));
  CHECK_FALSE(ask(second).complete);
  CHECK(ask(last).complete);
  CHECK_FALSE(ask(last).oldest);
}

TEST_CASE_METHOD(Published, "an event that was never delivered is missed by nobody when it goes", "[published]") {
  const Position last = place("b1");
  clock().advance(1s);
  add_in(Status::cancelled, "cancelled");
  REQUIRE(store->purge(now() + 1s, 100) == 4);
  CHECK(ask(last).complete);
}

TEST_CASE_METHOD(Published, "a limit of 0 is refused", "[published]") { CHECK_THROWS_AS(ask({}, 0), StorageError); }

TEST_CASE_METHOD(Contract, "an adopted table says that it can't be replayed from", "[published]") {
  if (!is_existing_table()) return;
  CHECK_THROWS_WITH(store->published({}), Catch::Matchers::Contains("can't be replayed"));
}

TEST_CASE("positions are read as they are written", "[once]") {
  const Position position{Timestamp{Duration{1'780'000'000'000'001}}, 42};
  CHECK(to_string(position) == "1780000000000001.42");
  CHECK(parse_position(to_string(position)) == position);
  for (const char* text : {"", ".", "1.", ".1", "1.2.3", "1,2", "-1.2", "1.-2", "x.1", "1.99999999999999999999"})
    CHECK_FALSE(parse_position(text));
}

}  // namespace
}  // namespace waybill::test
