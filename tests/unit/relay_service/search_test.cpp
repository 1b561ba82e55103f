// Finding events and deliveries.

#include "core/internal/store_services.hpp"
#include "relay_service/watched_store.hpp"
#include "support/subscribers.hpp"
#include "support/text.hpp"
#include "waybill/admin.hpp"
#include "waybill/backlog_age.hpp"
#include "waybill/published.hpp"

namespace waybill::test {
namespace {

class Searching : public WatchedStore {
 protected:
  Numbers found(const Parameters& conditions) {
    return numbers_of(find_events(*store, make_search(*store, conditions)).events);
  }
  /// Returns a visitor that counts in `visited`, and ends the scan at the event `last`.
  SummaryVisitor visit_until(const std::string& last) {
    visited = 0;
    return [this, last](const EventSummary& event) {
      ++visited;
      return event.event_no != last;
    };
  }

  int visited{0};
  const Page everything{.limit = 100'000, .after_id = {}};
};

}  // namespace

TEST_CASE_METHOD(Searching, "a payload search reaches every event, in both directions and beside other conditions") {
  std::vector<NewEvent> events = make_events("e", 10'002);
  for (const std::size_t at : {0U, 127U, 128U, 10'001U}) events[at].event_payload = R"({"customer":"Ada Lovelace"})";
  events[0].topic = "old";
  (void)plain->append(events);
  CHECK(found({{"in_payload", "ada lo"}}) == Numbers{"e1", "e128", "e129", "e10002"});
  CHECK(found({{"in_payload", "ada lo"}, {"topic", "old"}}) == Numbers{"e1"});
  CHECK(found({{"in_payload", "ada lo"}, {"event_no_like", "e12"}}) == Numbers{"e128", "e129"});
  CHECK(found({{"in_payload", "babbage"}}).empty());

  const Search search = make_search(*store, {{"in_payload", "ada lo"}});
  const FoundEvents newest = find_events(*store, search, {3, true, {}});
  CHECK(numbers_of(newest.events) == Numbers{"e10002", "e129", "e128"});
  const FoundEvents rest = find_events(*store, search, {3, true, newest.next});
  CHECK(numbers_of(rest.events) == Numbers{"e1"});
  CHECK_FALSE(rest.next);
}

TEST_CASE_METHOD(Searching,
                 "a payload search that has read its 64 MiB has a next page, and commands go on to the end") {
  std::vector<NewEvent> events = make_events("e", 140);
  for (NewEvent& event : events) event.event_payload = R"(["Ada",")" + std::string(500'000, 'x') + R"("])";
  (void)plain->append(events);
  const Search search = make_search(*store, {{"in_payload", "ada"}});
  const FoundEvents first = find_events(*store, search, {500, false, {}, false});
  REQUIRE(first.events.size() < 140);
  const FoundEvents second = find_events(*store, search, {500, false, first.next, false});
  CHECK(first.events.size() + second.events.size() == 140);
  CHECK_FALSE(second.next);

  scan_search(*store, search, everything, visit_until(""));
  CHECK(visited == 140);
  scan_search(*store, search, everything, visit_until("e2"));
  CHECK(visited == 2);
  CHECK(cancel_events(*store, {.search = search}).changed == 140);
}

TEST_CASE_METHOD(Searching, "a payload search finds a text however JSON has escaped it") {
  std::vector<NewEvent> events = make_events("e", 3);
  events[0].event_payload = R"({"name":"张伟 😀","path":"a/b"})";
  events[1].event_payload = R"({"name":"\u5f20\u4F1F \ud83d\ude00","path":"a\/b","said":"\"no\""})";
  events[2].event_payload = R"({"name":"\\u5f20\\u4f1f"})";  // Its backslashes are escaped, and begin no escape.
  (void)plain->append(events);
  for (const char* text : {"张伟 😀", "A/B", R"("name":"张?)"})
    CHECK(found({{"in_payload", text}}) == Numbers{"e1", "e2"});
  CHECK(found({{"in_payload", R"(""no"")"}}) == Numbers{"e2"});
  CHECK(found({{"in_payload", R"(a\/b)"}}) == Numbers{"e2"});
}

TEST_CASE_METHOD(Searching, "groups, retries and replays of deliveries take only the payloads that match") {
  subscribe("audit");
  std::vector<NewEvent> events = make_events("e", 3);
  for (NewEvent& event : events) event.aggregate_id = event.event_no;
  events[1].event_payload = R"({"customer":"Ada"})";
  (void)plain->append(events);
  reject_deliveries("audit", "no thanks");
  Search search = make_search(*store, {{"in_payload", "ada"}, {"status", "dead"}});
  search.with_deliveries = true;
  CHECK(numbers_of(find_events(*store, search).events) == Numbers{"e2"});
  CHECK(group_failures(*store, search, {.reason = true}).groups.at(0).count == 1);
  CHECK(retry_events(*store, {.search = search}).changed == 1);
  CHECK(found({{"subscription", "audit"}, {"status", "dead"}}) == Numbers{"e1", "e3"});
  const ChangeRequest replay{.search = make_search(*store, {{"in_payload", "ada"}})};
  CHECK(replay_events(*store, Subscriptions{*store}.find("audit").value(), replay) == 1);
}

TEST_CASE_METHOD(Searching, "a search for events accepts the statuses delivered and retrying") {
  (void)plain->append(make_events("e", 3));
  const std::vector<Event> claimed = plain->claim(claim_request()).events;
  (void)settle(*plain, settlement_of(claimed.at(0), Command::succeed));
  (void)settle(*plain, {token_of(claimed.at(1)), Command::fail, clock->now() + 1h, "later"});
  (void)settle(*plain, settlement_of(claimed.at(2), Command::reject));
  CHECK(found({{"status", "delivered"}}) == Numbers{"e1"});
  CHECK(found({{"status", "retrying"}}) == Numbers{"e2"});
}

TEST_CASE_METHOD(Searching, "an invalid search parameter is refused with a message that names the mistake") {
  record_routes({"order.*"});
  const std::pair<Parameters, const char*> refusals[] = {
      {{{"topik", "a"}}, "unknown parameter 'topik'; did you mean 'topic'?"},
      {{{"topic", ""}}, "topic: must not be empty"},
      {{{"topic", "a"}, {"topic", "b"}}, "topic: is given twice"},
      {{{"topic_like", "a,"}}, "a pattern is empty"},
      {{{"reason_like", std::string(4001, 'x')}}, "the pattern is longer"},
      {{{"created_from", "yesterday"}}, "'yesterday' is not a time"},
      {{{"aggregate", "ORDER/1"}, {"aggregate_type", "ORDER"}}, "but not both"},
      {{{"aggregate", "ORDER/1"}, {"aggregate_id", "1"}}, "but not both"},
      {{{"min_retry_count", "-1"}}, "not a whole number from 0"},
      {{{"min_retry_count", "many"}}, "not a whole number from 0"},
      {{{"route", "orders.*"}}, "there is no route 'orders.*'; did you mean 'order.*'?"},
      {{{"status", "faild"}}, "there is no status 'faild'; did you mean 'failed'?"},
      {{{"status", "dead"}, {"status", "pending"}}, "status dead stands alone"},
      {{{"group", "?"}}, "'?' is not the id of a group"},
      {{{"subscription", "audit"}}, "there is no subscription 'audit'; none is known here"},
  };
  for (const auto& one : refusals) {
    const std::string refusal = refusal_of([&] { (void)make_search(*store, one.first); });
    CAPTURE(refusal, one.second);
    CHECK(contains(refusal, one.second));
  }
}

TEST_CASE_METHOD(Searching, "a search for unroutable events is refused until a relay has recorded its routes") {
  append_numbered({"e1"});
  CHECK(contains(refusal_of([&] { (void)found({{"route", "none"}}); }), "no relay has run on this store"));
  record_routes({"invoice.*"});
  CHECK(found({{"route", "none"}}) == Numbers{"e1"});
  CHECK(found({{"route", "invoice.*"}}).empty());
}

TEST_CASE_METHOD(Searching, "a search by TYPE/ID finds an aggregate with a slash in either part, in a few queries") {
  NewEvent slashed_type = make_event("e1", "7");
  slashed_type.aggregate_type = "shop/ORDER";
  append(slashed_type);
  append(make_event("e2", "eu/7"));
  CHECK(found({{"aggregate", "shop/ORDER/7"}}) == Numbers{"e1"});
  CHECK(found({{"aggregate", "ORDER/eu/7"}}) == Numbers{"e2"});
  calls.reset_counts();
  calls.on("query", [this] { REQUIRE(calls.count("query") < 10); });
  CHECK(found({{"aggregate", "a/b/c/d/e/f/g/h/i/j/k/l"}}).empty());
}

TEST_CASE_METHOD(Searching, "a search within a subscription filters by the delivery's status, not the event's") {
  subscribe("audit");
  subscribe("billing");
  append_numbered({"e1"});
  reject_deliveries("audit", "no thanks");
  CHECK(found({{"subscription", "audit"}, {"status", "dead"}}) == Numbers{"e1"});
  CHECK(found({{"subscription", "billing"}, {"status", "dead"}}).empty());
  CHECK(found({{"status", "dead"}}).empty());

  Search search = make_search(*store, {{"subscription", "audit"}});
  CHECK(contains(refusal_of([&] { search.set_subscription(*store, "billing"); }), "can't be about another one"));
}

TEST_CASE_METHOD(Searching, "scan_search() uses the store's own scan() instead of paged queries") {
  append_numbered({"e1", "e2"});
  scan_search(*store, {}, everything, visit_until(""));
  CHECK(visited == 2);
  CHECK(calls.count("scan") == 1);
  CHECK(calls.count("query") == 0);
}

TEST_CASE_METHOD(Searching, "scanning a subscription's deliveries covers all pages, and stops when the callback asks") {
  subscribe("audit");
  REQUIRE(plain->append(make_events("e", 501)).size() == 501);
  Subscriptions{*plain}.update();
  scan_search(*store, {.subscription = "audit"}, everything, visit_until(""));
  CHECK(visited == 501);
  scan_search(*store, {.subscription = "audit"}, everything, visit_until("e2"));
  CHECK(visited == 2);
}

TEST_CASE_METHOD(Searching, "the default scan() queries page by page, and stops when the callback asks") {
  REQUIRE(plain->append(make_events("e", 501)).size() == 501);
  detail::StoreServices(*store).scan({}, everything, visit_until(""));
  CHECK(visited == 501);
  CHECK(calls.count("query") == 2);
  detail::StoreServices(*store).scan({}, everything, visit_until("e2"));
  CHECK(visited == 2);
}

TEST_CASE_METHOD(Searching, "the backlog's age is that of its oldest event, and needs no query for a single event") {
  append_numbered({"e1"});
  CHECK(aged_backlog(*store).oldest == kNow);
  CHECK(calls.count("query") == 0);
  NewEvent older = make_event("e2");
  older.create_time = kNow - 1h;
  append(older);
  CHECK(aged_backlog(*store).oldest == kNow - 1h);
}

TEST_CASE("a position is parsed back from its text, and malformed texts are refused") {
  const Position position{kNow, -1};
  CHECK(parse_position(to_string(position)) == position);
  for (const char* text : {"", "12", ".3", "12.", "-12.3", "12.-3", "12x.3", "12.3.4", "99999999999999999999.3"}) {
    CAPTURE(text);
    CHECK_FALSE(parse_position(text).has_value());
  }
}

TEST_CASE("a replay includes only events of its routes whose topic starts with one of its prefixes") {
  const NewEvent order = make_event("e1");
  PublishedRequest request;
  CHECK(is_wanted(request, order));
  request.prefixes = {"invoice"};
  CHECK_FALSE(is_wanted(request, order));
  request.prefixes = {"invoice", "order"};
  CHECK(is_wanted(request, order));
  request.routes = {{RoutePattern::parse("invoice.*"), true}};
  CHECK_FALSE(is_wanted(request, order));
}

}  // namespace waybill::test
