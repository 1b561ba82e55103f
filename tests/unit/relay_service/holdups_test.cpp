// Whose a lease is, when its holder seems to be gone, and how all that holds events up is counted and worded.

#include "core/internal/partition_lease.hpp"
#include "core/internal/saved_routes.hpp"
#include "relay_service/watched_store.hpp"
#include "support/subscribers.hpp"
#include "waybill/health.hpp"

namespace waybill::test {
namespace {

using Catch::Matchers::Contains;

struct RelayEntry {
  std::string owner{};
  bool runs{true};
  std::string pattern{"order.*"};  ///< Without one the relay has no routes.
  Timestamp started{kNow - 1h};
  std::string members{};  ///< Further members of its JSON object, each after a comma.
};

class HeldUp : public WatchedStore {
 protected:
  HeldUp() { record(); }

  void record() {
    save_routes(*plain, routes, {.others = [] { return std::vector<std::uint64_t>{}; }});
  }
  /// Replaces the store's list. Those that run have signed just now.
  void list(const std::vector<RelayEntry>& relays) {
    std::string entries;
    for (const RelayEntry& one : relays)
      entries += R"(,{"owner":")" + one.owner + R"(","started":")" + format_time(one.started) + R"(","renewed":")" +
                 format_time(clock->now() - (one.runs ? 0h : 1h)) + R"(","routes":[)" +
                 (one.pattern.empty() ? "" : R"({"workers":1,"pattern":")" + one.pattern + R"("})") + "]" +
                 one.members + "}";
    plain->set_note("relays", "[" + entries.erase(0, 1) + "]");
  }
  /// Appends an event with the owner's name for its number, and claims it.
  void lease_to(const std::string& owner, Duration length = 30s) {
    append(make_event(owner));
    ClaimRequest request = claim_request(100, owner);
    request.lease = length;
    REQUIRE(plain->claim(request).events.size() == 1);
  }
  void set_time(Duration since_start) { clock->advance(kNow + since_start - clock->now()); }

  std::vector<Problem> reasons(const std::string& number) { return explain_event(*plain, plain->find(number).value()); }
  std::string kinds(const std::string& number) {
    std::string all;
    for (const Problem& one : reasons(number)) all.append(all.empty() ? "" : " ").append(to_string(one.kind));
    return all;
  }
  StoreHealth health() { return read_health(*plain, count_store(*plain), routes); }
  std::vector<Problem> problems(Problem::Kind kind) {
    std::vector<Problem> all = health().problems;
    std::erase_if(all, [&](const Problem& one) { return one.kind != kind; });
    return all;
  }

  std::vector<RouteState> routes{{RoutePattern::parse("order.*"), "order.*=billing"},
                                 {RoutePattern::parse("mail.*"), "mail.*=test:post"}};
};

NewEvent mail_event(const std::string& number, const std::string& aggregate = {}) {
  NewEvent event = make_event(number, aggregate);
  event.topic = "mail.sent";
  return event;
}

}  // namespace

TEST_CASE_METHOD(HeldUp,
                 "a lease's owner is matched to a relay by the full name of the relay, its worker or its process") {
  const auto check = [&](const std::string& kind, std::initializer_list<const char*> owners) {
    for (const char* owner : owners) {
      INFO(owner);
      lease_to(owner);
      CHECK(kinds(owner) == kind);
    }
  };
  list({{"other"},
        {.owner = "relay-1", .runs = false, .members = R"(,"partition_owner":"part-1")"},
        {"host:12:ab", false}});
  check("stale_lease", {"relay-1", "relay-1/2", "part-1", "host:12:ab", "host:12:ab/2", "host:12:cd"});
  check("in_progress", {"other", "relay-10", "relay-10/2", "relay-", "my-relay-1", "part-10", "part-", "host:123:ab",
                        "host:1:ab", "host:13:ab", "host:12"});

  // Of several relays in one process, the one with the very name counts, wherever it is listed.
  list({{"host:7:a"}, {"host:7:b", false}, {"host:7:bb"}});
  check("stale_lease", {"host:7:b", "host:7:b/1"});
  check("in_progress", {"host:7:a", "host:7:a/1", "host:7:bb", "host:7:bb/1"});
}

TEST_CASE_METHOD(HeldUp, "a lease is reported as stale after half of its length without a heartbeat") {
  lease_to("holder", 100s);
  const auto check_half_at = [&](Duration half, const std::vector<RelayEntry>& relays) {
    INFO(format_duration(half));
    for (const Duration more : {0us, 1us}) {
      set_time(half + more);
      list(relays);
      CHECK(kinds("holder") == (more == 0us ? "in_progress" : "stale_lease"));
    }
  };
  const auto leasing = [](const char* owner, const std::string& length) {
    return RelayEntry{.owner = owner, .members = R"(,"lease":")" + length + '"'};
  };
  check_half_at(50s, {});
  check_half_at(50s, {{"holder"}});
  check_half_at(50s, {leasing("holder", "5m")});
  check_half_at(85s, {leasing("other", "10s"), leasing("holder", "30s")});
  check_half_at(95s, {leasing("other", "10s")});
}

TEST_CASE_METHOD(HeldUp, "an unregistered owner's lease is reported as stale once a newer relay has started") {
  lease_to("holder");
  set_time(1s);
  const auto kind_beside = [&](const std::vector<RelayEntry>& relays) {
    list(relays);
    return kinds("holder");
  };
  const RelayEntry newer{.owner = "newer", .started = kNow + 1us};
  CHECK(kind_beside({{"older"}, newer}) == "stale_lease");
  CHECK(kind_beside({{"holder"}, newer}) == "in_progress");
  CHECK(kind_beside({{.owner = "as old", .started = kNow}}) == "in_progress");
  CHECK(kind_beside({{.owner = "lost", .runs = false, .started = newer.started}}) == "in_progress");
  CHECK(kind_beside({{.owner = "consumer", .pattern = "", .started = newer.started}}) == "in_progress");
}

TEST_CASE_METHOD(HeldUp,
                 "an expired lease is not a health problem, and a lease from a clock that was ahead is explained") {
  lease_to("holder");
  const std::string until = format_time(kNow + 30s);
  CHECK(reasons("holder").at(0).detail == "holder is delivering it and holds it until " + until);
  CHECK(reasons("holder").at(0).since == kNow);
  set_time(30s - 1us);
  CHECK(problems(Problem::Kind::stale_lease).at(0).detail ==
        "1 event for order.*=billing is held up: it is leased until " + until + " to holder, which seems to be gone");
  set_time(30s);
  CHECK(problems(Problem::Kind::stale_lease).empty());
  CHECK(reasons("holder").at(0).kind == Problem::Kind::stale_lease);
  CHECK_THAT(reasons("holder").at(0).detail, Contains("the lease of holder ran out at " + until));
  set_time(-1h);
  CHECK(kinds("holder") == "in_progress");
  CHECK_THAT(reasons("holder").at(0).detail, Contains("the clock was set back; it runs out 30s after"));
}

TEST_CASE_METHOD(HeldUp, "events with stale leases are counted per route and lease owner") {
  append_numbered({"e1", "e2"});
  append(mail_event("m1"));
  REQUIRE(plain->claim(claim_request(100, "one")).events.size() == 3);
  lease_to("two");
  set_time(20s);
  Numbers counted;
  for (const Problem& one : problems(Problem::Kind::stale_lease))
    counted.push_back(one.name + " " + one.destination.value().key + " " + one.holder + " " +
                      std::to_string(one.events));
  CHECK(counted ==
        Numbers{"order.*=billing order.* one 2", "mail.*=test:post mail.* one 1", "order.*=billing order.* two 1"});
}

TEST_CASE_METHOD(HeldUp, "a route is served only by a running relay that has its pattern") {
  append_numbered({"e1"});
  append(mail_event("m1"));
  list({{"lost", false}, {.owner = "mailer", .pattern = "mail.*"}, {.owner = "near", .pattern = "order.*.eu"}});
  CHECK(kinds("e1") == "no_relay");
  CHECK(kinds("m1") == "queued");
}

TEST_CASE_METHOD(HeldUp, "an unregistered relay counts as running until its lease expires") {
  lease_to("holder");
  append_numbered({"e1"});
  set_time(30s - 1us);
  CHECK(kinds("e1") == "queued");
  list({{"holder", false}});
  CHECK(kinds("e1") == "no_relay");
  list({});
  set_time(30s);
  CHECK(kinds("e1") == "no_relay");
}

TEST_CASE_METHOD(HeldUp, "an unregistered relay counts as running for ten seconds after it delivers from the backlog") {
  append_numbered({"old", "done", "next"});
  const std::vector<Event> claimed = plain->claim(claim_request(2)).events;
  succeed(*plain, claimed.at(0));
  CHECK(kinds("next") == "queued");
  set_time(5s);
  succeed(*plain, claimed.at(1));
  const auto kinds_at = [&](Duration time) {
    set_time(time);
    return kinds("next");
  };
  CHECK(kinds_at(5s - 1us) == "no_relay");
  CHECK(kinds_at(5s) == "queued");
  CHECK(kinds_at(15s - 1us) == "queued");
  CHECK(kinds_at(15s) == "no_relay");

  set_time(6s);
  list({{.owner = "consumer", .pattern = ""}});
  CHECK(kinds("next") == "queued");
  list({{.owner = "consumer", .pattern = ""}, {.owner = "mailer", .pattern = "mail.*"}});
  CHECK(kinds("next") == "no_relay");  // The delivery may have been the listed relay's.
}

TEST_CASE_METHOD(HeldUp, "a delivery from before an event was written does not prove that a relay is running") {
  append_numbered({"done"});
  finish_by_route(*plain);
  append_numbered({"next"});
  CHECK(kinds("next") == "no_relay");
}

TEST_CASE_METHOD(HeldUp, "a running write-once relay is not reported as gone when it stops renewing its partitions") {
  const bool writes_once = GENERATE(false, true);
  (void)PartitionLease("g", "part-1", 30s).renew(*plain);
  const std::string members = R"(,"partition_group":"g","partition_owner":"part-1")";
  list({{.owner = "one", .members = members + (writes_once ? R"(,"write_once":true)" : "")}});
  append_numbered({"e1"});
  clock->advance(25s);
  CHECK(kinds("e1") == (writes_once ? "queued partition" : "stale_lease"));
}

TEST_CASE_METHOD(HeldUp, "each waiting event names the relay that holds its partition on its route") {
  PartitionLease one("g", "part-1", 30s);
  PartitionLease two("g", "part-10", 30s);
  for (PartitionLease* lease : {&one, &two, &one, &two}) (void)lease->renew(*plain);
  const RelayEntry first{.owner = "one", .members = R"(,"partition_group":"g","partition_owner":"part-1")"};
  list({first,
        {.owner = "two", .runs = false, .members = R"(,"partition_group":"g","partition_owner":"part-10")"},
        {.owner = "mailer", .pattern = "mail.*"}});
  std::uint64_t of_two = 0;
  std::string number_of_two;
  for (const NewEvent& event : make_events("e", 20)) {
    append(event);
    const bool is_of_two = two.held().has(event.aggregate_id);
    CHECK(kinds(event.event_no) == (is_of_two ? "stale_lease" : "queued partition"));
    CHECK(reasons(event.event_no).back().holder == (is_of_two ? "two" : "one"));
    CHECK(reasons(event.event_no).back().until == kNow + 30s);
    of_two += is_of_two ? 1 : 0;
    if (is_of_two) number_of_two = event.event_no;
  }
  REQUIRE((of_two > 0 && of_two < 20));
  append(mail_event("m1"));
  CHECK(kinds("m1") == "queued");
  CHECK(problems(Problem::Kind::stale_lease).at(0).events == of_two);
  list({first});
  CHECK(reasons(number_of_two).back().holder == "part-10");
}

TEST_CASE_METHOD(HeldUp, "a blocked event names the earlier event of its own aggregate that blocks it") {
  routes[0].ordering = Ordering::aggregate;
  record();
  list({{"relay-a"}});
  append(make_event("held", "A"));
  REQUIRE(plain->claim(claim_request()).events.size() == 1);
  append(make_event("due", "A"));
  CHECK(reasons("due").at(0).detail == "it waits behind held of its aggregate");
  NewEvent later = make_event("later", "A");
  later.next_retry_time = kNow + 2s;  // That is too soon to count as scheduled.
  append(later);
  append(make_event("last", "A"));
  NewEvent other = make_event("of another type", "A");
  other.aggregate_type = "INVOICE";
  append(other);
  CHECK(kinds("due") == "behind");
  CHECK(kinds("of another type") == "queued");
  CHECK(reasons("last").at(0).event_no == "later");
  CHECK(problems(Problem::Kind::blocked).at(0).detail ==
        "1 event for order.*=billing is blocked: it waits behind later of its aggregate, which is not due before " +
            format_time(kNow + 2s));
}

TEST_CASE_METHOD(HeldUp, "the count of blocked events says 'at least' when only part of the backlog was sampled") {
  routes[0].ordering = Ordering::aggregate;
  attempt(make_event("head", "A"), Command::reject, "HTTP 422");
  for (int at = 0; at < 999; ++at) append(make_event(std::to_string(at), "A"));
  const Problem exact = problems(Problem::Kind::blocked).at(0);
  CHECK(exact.detail.starts_with("999 events"));
  CHECK(exact.reason == "HTTP 422");
  CHECK_FALSE(exact.until.has_value());
  for (const char* number : {"x", "y"}) append(make_event(number, "A"));
  const Problem front = problems(Problem::Kind::blocked).at(0);
  CHECK(front.detail.starts_with(front.events == 1001 ? "1001 events" : "at least"));
}

TEST_CASE_METHOD(HeldUp, "blocked events are found however large the backlog of other aggregates is") {
  routes[0].ordering = routes[1].ordering = Ordering::aggregate;
  attempt(make_event("head", "A"), GENERATE(Command::reject, Command::fail), "HTTP 422");
  const int others = GENERATE(60, 1100);
  for (int at = 0; at < others; ++at) append(mail_event(std::to_string(at)));
  for (const char* number : {"x", "y"}) append(make_event(number, "A"));
  const std::vector<Problem> blocked = problems(Problem::Kind::blocked);
  REQUIRE(blocked.size() == 1);
  CHECK(blocked[0].events == 2);
  CHECK(blocked[0].event_no == "head");
  CHECK(blocked[0].is_sampled == (others > 1000));
}

TEST_CASE_METHOD(HeldUp, "health and explanations show a failing destination, even after a restart, until a success") {
  list({{"relay-a"}});
  append_numbered({"e1"});
  routes[0].destination = {.down_since = {},
                           .next_try = {},
                           .last_error = "HTTP 500",
                           .last_error_time = kNow,
                           .failing_since = kNow - 2min};
  routes[0].destination.success_percent = 0;
  record();
  const auto stored = [&] { return read_health(*plain, count_store(*plain)); };
  CHECK(stored().routes.at(0).status == DestinationHealth::Status::failing);
  CHECK(stored().problems.at(0).detail == "order.*=billing is failing for 2m: HTTP 500");
  CHECK_THAT(cure_for(stored().problems.at(0)), Contains("`waybill retry --status failed --route 'order.*'`"));
  CHECK(kinds("e1") == "failing");

  routes[0].destination = {};
  record();
  CHECK(status_text(stored().routes.at(0)).starts_with("failing since"));
  routes[0].destination.success_percent = 25;
  record();
  CHECK(stored().problems.empty());
  CHECK(status_text(stored().routes.at(0)) == "up, 25% of attempts succeed");
}

TEST_CASE_METHOD(HeldUp, "a route whose relay touches no due event for a minute is stalled") {
  const auto after = [&](Duration time) {
    set_time(time);
    list({{"relay-a"}});
    return health().routes[0].status;
  };
  append_numbered({"e1"});
  CHECK(after(59s) == DestinationHealth::Status::up);
  CHECK(after(61s) == DestinationHealth::Status::stalled);
  CHECK(problems(Problem::Kind::stalled).size() == 1);
  REQUIRE(plain->claim(claim_request(100, "relay-a")).events.size() == 1);
  CHECK(after(62s) == DestinationHealth::Status::up);
  CHECK(after(122s) == DestinationHealth::Status::stalled);
}

TEST_CASE_METHOD(HeldUp, "an event that waits five minutes for no known reason is reported as overdue") {
  routes[0].rate = "1/h";  // Without a rate, the route would count as stalled.
  list({{"relay-a"}});
  NewEvent scheduled = make_event("later", "other");
  scheduled.next_retry_time = kNow + 1h;
  append(scheduled);
  append_numbered({"e1"});
  set_time(5min - 1s);
  list({{"relay-a"}});
  CHECK(health().problems.empty());
  CHECK(overdue_problems(health(), 1min, clock->now()).size() == 1);
  set_time(5min);
  REQUIRE(health().problems.size() == 1);
  CHECK(health().problems[0].detail == "e1 has waited 5m for order.*=billing");
  CHECK_THAT(cure_for(health().problems[0]), Contains("`waybill show e1`"));

  routes[0].destination.down_since = kNow;
  CHECK(problems(Problem::Kind::overdue).empty());
}

TEST_CASE_METHOD(HeldUp, "subscription deliveries leased to a relay that is gone are reported as a stale lease") {
  subscribe("audit");
  append_numbered({"e1", "e2"});
  finish_by_route(*plain);
  Subscribers subscribers;
  const auto relay = subscribers.relay(*plain, "relay-10");
  const SubscriptionRelay::Step taken = relay->step(1);
  REQUIRE(taken.deliveries.size() == 1);
  list({{"relay-1", false}});
  CHECK(problems(Problem::Kind::stale_lease).empty());
  CHECK(kinds("e1") == "queued");

  list({{"relay-10", false}});
  const Problem stale = problems(Problem::Kind::stale_lease).at(0);
  CHECK(stale.name == "audit");
  CHECK(stale.holder == "relay-10");
  CHECK(stale.deliveries == 2);
  CHECK(stale.detail == "deliveries to audit are leased until " + format_time(stale.until.value()) +
                            " to relay-10, which seems to be gone");
  CHECK(kinds("e1") == "stale_lease no_relay");
  list({{"relay-10", false}, {.owner = "handler", .members = R"(,"routes_only":true)"}});
  CHECK(kinds("e1") == "stale_lease no_relay");
  list({{"relay-10", false}, {"successor"}});
  CHECK(kinds("e1") == "stale_lease");
  append_numbered({"e3"});
  CHECK(kinds("e3") == "queued queued");  // For its route, and for the subscription.
  CHECK(problems(Problem::Kind::stale_lease).at(0).deliveries == 2);
  list({{"relay-10", false}});
  CHECK(problems(Problem::Kind::no_relay).at(0).detail ==
        "no relay is seen for the backlog of 1 event and 3 deliveries");
  taken.deliveries.front()();
  (void)relay->finish();
}

TEST_CASE_METHOD(HeldUp,
                 "an outage is reported with its start, cause and backlog, and a manual pause is not an outage") {
  using enum Problem::Kind;
  append_numbered({"e1", "e2"});
  RouteState& route = routes[0];
  route.destination = {kNow - 2min, kNow + 5s, "refused", kNow};
  const Problem outage = problems(down).at(0);
  CHECK(outage.detail == "order.*=billing is down for 2m: refused");
  CHECK(outage.since == kNow - 2min);
  CHECK(outage.until == kNow + 5s);
  CHECK(outage.events == 2);
  CHECK(health().routes.at(0).status == DestinationHealth::Status::down);
  CHECK(health().routes.at(0).label == "billing");
  CHECK(health().routes.at(1).label.empty());

  Pause& pause = route.paused.emplace();
  pause.since = kNow - 1min;
  pause.reason = "maintenance";
  CHECK(problems(down).empty());
  CHECK(problems(paused).at(0).since == kNow - 1min);
  CHECK(problems(paused).at(0).reason == "maintenance");
  CHECK_FALSE(problems(paused).at(0).until.has_value());
  CHECK(health().routes.at(0).status == DestinationHealth::Status::paused);

  pause.down_since = kNow - 3min;
  CHECK(problems(paused).empty());
  CHECK(problems(down).at(0).since == kNow - 3min);
  CHECK(problems(down).at(0).until == kNow + 5s);
}

TEST_CASE_METHOD(HeldUp, "an outage report names the endpoint that has been down longest, and counts the rest") {
  DestinationState& state = routes[0].destination;
  state.endpoints = {{"topic=a", kNow - 1min, kNow + 1s, "HTTP 502"}};
  state.endpoints_paused = 1;
  CHECK(problems(Problem::Kind::down).at(0).name == "order.*=billing (topic=a)");
  state.endpoints.push_back({"topic=b", kNow - 2min, kNow + 2s, "HTTP 503"});
  state.endpoints_paused = 2;
  const Problem outage = problems(Problem::Kind::down).at(0);
  CHECK(outage.detail == "order.*=billing (topic=b and 1 more) is down for 2m: HTTP 503");
  CHECK(outage.until == kNow + 2s);
}

TEST_CASE_METHOD(HeldUp, "a rate limit is given as the reason for a backlog that needs more than a second") {
  routes[0].rate = "2/s";
  append_numbered({"e1", "e2"});
  CHECK(health().waits.empty());
  append_numbered({"e3"});
  const Problem rate = health().waits.at(0);
  CHECK(rate.detail == "order.*=billing takes at most 2/s, so its backlog needs 2s or more");
  CHECK(rate.events == 3);
  CHECK(rate.reason == "2/s");
  routes[0].rate = "2 in a fortnight";
  CHECK(health().waits.empty());
}

TEST_CASE_METHOD(HeldUp, "health messages use the singular for one attempt, one delivery and one unroutable event") {
  subscribe("audit");
  NewEvent once = make_event("once");
  once.topic = "stray";
  once.max_retry_count = 1;
  attempt(once, Command::fail);
  CHECK(reasons("once").at(0).detail.starts_with("failed 1 of 1 time,"));
  reject_deliveries("audit", "no");
  CHECK(problems(Problem::Kind::dead).back().detail == "1 delivery to subscription audit will not be tried again");
  once.event_no = "unroutable";
  append(once);
  CHECK(problems(Problem::Kind::no_route).at(0).detail.starts_with("1 event unroutable"));
  CHECK(problems(Problem::Kind::no_route).at(0).events == 1);
}

}  // namespace waybill::test
