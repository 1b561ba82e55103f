// Why an event or a destination waits, and what is to be done about it.

#include "core/internal/partition_lease.hpp"
#include "core/internal/saved_routes.hpp"
#include "relay_service/service_fixture.hpp"
#include "support/forwarding_services.hpp"
#include "support/subscribers.hpp"
#include "waybill/admin.hpp"
#include "waybill/forwarding_repository.hpp"
#include "waybill/health.hpp"

namespace waybill::test {
namespace {

using Catch::Matchers::Contains;

class Explaining : public ServiceFixture {
 protected:
  Explaining() {
    route.ordering = Ordering::aggregate;
    record_route();
    list_relay("relay-a", "order.*", R"(,"lease":"30s","partition_group":"g","partition_owner":"a-1")");
  }

  void record_route() {
    save_routes(*plain, {route}, {.others = [] { return std::vector<std::uint64_t>{}; }});
  }
  std::vector<Problem> reasons(const std::string& number) { return explain_event(*store, plain->find(number).value()); }
  static std::string kinds_of(const std::vector<Problem>& all) {
    std::string kinds;
    for (const Problem& one : all) kinds.append(kinds.empty() ? "" : " ").append(to_string(one.kind));
    return kinds;
  }
  std::string kinds(const std::string& number) { return kinds_of(reasons(number)); }
  StoreHealth health() { return read_health(*store, count_store(*store)); }
  void append_behind(const std::string& aggregate, int count) {
    for (int at = 1; at <= count; ++at) append(make_event(aggregate + std::to_string(at), aggregate));
  }

  RouteState route{RoutePattern::parse("order.*"), "order.*=billing"};
};

NewEvent due_at(NewEvent event, Timestamp time) {
  event.next_retry_time = time;
  return event;
}

}  // namespace

TEST_CASE("the advice for a handler error points to the handler's service, whatever words the error has") {
  CHECK_THAT(std::string{cure_for("the handler failed: connection refused")}, Contains("log of the service"));
  CHECK_THAT(std::string{cure_for("the service has no handler for the type 'PASSWORD'")}, Contains("a handler for"));
}

TEST_CASE_METHOD(Explaining, "a due event is explained as queued, and a delivered one needs no explanation") {
  append_numbered({"e1"});
  CHECK(kinds("e1") == "queued");
  CHECK(cure_for(reasons("e1").at(0)).empty());
  CHECK(health().problems.empty());
  finish_by_route(*plain);
  CHECK(kinds("e1").empty());
}

TEST_CASE_METHOD(Explaining, "a scheduled event and its route are explained as not due, with the event's due time") {
  append(due_at(make_event("e1"), kNow + 1h));
  CHECK(kinds("e1") == "not_due");
  CHECK(reasons("e1").at(0).until == kNow + 1h);
  CHECK(cure_for(reasons("e1").at(0)) == "`waybill send e1` makes it due now");
  CHECK(kinds_of(explain_destination(health(), health().routes.at(0))) == "not_due");
  append_numbered({"e2"});
  CHECK(health().waits.empty());
}

TEST_CASE_METHOD(Explaining, "events behind a retrying or dead event are explained and counted as blocked") {
  attempt(make_event("retried", "A"), Command::fail, "HTTP 500");
  attempt(make_event("dead", "B"), Command::reject, "HTTP 422");
  append_behind("A", 3);
  append_behind("B", 4);
  append_behind("C", 2);
  CHECK(kinds("A3") == "blocked");
  CHECK(reasons("A3").at(0).until == kNow + 1h);
  CHECK(reasons("B4").at(0).detail == "it waits behind dead of its aggregate, which is dead (HTTP 422)");
  CHECK_THAT(cure_for(reasons("B4").at(0)), Contains("`waybill retry dead`"));
  CHECK(kinds("C2") == "behind");
  CHECK(reasons("C2").at(0).event_no == "C1");
  CHECK(kinds("C1") == "queued");
  CHECK_THAT(health().problems.at(0).detail, Contains("7 events for order.*=billing are blocked; the first waits "
                                                      "behind retried of its aggregate, which has failed 1 of 40"));

  route.dead_head = DeadHead::skip;
  record_route();
  CHECK(kinds("B1") == "queued");
  CHECK(health().problems.at(0).events == 3);

  route.ordering = Ordering::none;
  record_route();
  CHECK(kinds("A3") == "queued");
  CHECK(kinds_of(health().problems) == "dead");
}

TEST_CASE_METHOD(Explaining, "a scheduled event is in the way of its aggregate only once it is due") {
  append(due_at(make_event("reminder", "A"), kNow + 10s));
  append_behind("A", 1);
  CHECK(kinds("A1") == "queued");
  CHECK(health().problems.empty());
  clock->advance(10s);
  append(make_event("later", "A"));
  CHECK(kinds("A1") == "queued");
  CHECK(reasons("reminder").at(0).event_no == "A1");
  CHECK(kinds("later") == "behind");
}

TEST_CASE_METHOD(Explaining, "a postponed event blocks its aggregate") {
  attempt(make_event("postponed", "A"), Command::release);
  REQUIRE(plain->set_due_time({}, kNow + 1min, 1) == 1);
  append_behind("A", 1);
  CHECK_THAT(cure_for(reasons("A1").at(0)), Contains("`waybill send postponed`"));
  CHECK(health().problems.at(0).events == 1);
}

TEST_CASE_METHOD(Explaining,
                 "a health check samples only the front of a long backlog, with a bounded number of queries") {
  for (int at = 0; at < 60; ++at) attempt(make_event("dead" + std::to_string(at), std::to_string(at)), Command::reject);
  for (int at = 0; at < 3000; ++at) append(make_event("e" + std::to_string(at), std::to_string(at % 600)));
  const StoreCounts counts = count_store(*store);
  calls.reset_counts();
  const Problem blocked = read_health(*store, counts).problems.at(0);
  CHECK_THAT(blocked.detail, Contains("at least 120 events"));
  CHECK(calls.count("query") <= 51);
}

TEST_CASE_METHOD(Explaining, "a lease is reported as stale when its relay is silent or has restarted") {
  append_numbered({"e1"});
  REQUIRE(plain->claim(claim_request()).events.size() == 1);
  clock->advance(10s);
  CHECK(kinds("e1") == "in_progress");
  CHECK(health().problems.empty());
  SECTION("silent for half of it") { clock->advance(6s); }
  SECTION("replaced by a relay of its name") {
    plain->set_note("relays", R"([{"id":9,"owner":"relay-a","routes":[{"workers":1,"pattern":"order.*"}],"started":")" +
                                  format_time(clock->now()) + R"(","renewed":")" + format_time(clock->now()) + "\"}]");
  }
  CHECK(kinds("e1") == "stale_lease");
  CHECK(reasons("e1").at(0).holder == "relay-a");
  CHECK(health().problems.at(0).until == kNow + 30s);
}

TEST_CASE_METHOD(Explaining,
                 "an event's explanation names the relay that holds its partition, and warns if that is silent") {
  PartitionLease lease("g", "a-1", 30s);
  REQUIRE(lease.renew(*plain));
  append_numbered({"e1", "e2"});
  CHECK(kinds("e1") == "queued partition");
  CHECK(health().problems.empty());
  clock->advance(16s);
  CHECK(kinds("e1") == "stale_lease");
  CHECK_THAT(health().problems.at(0).detail, Contains("2 events for order.*=billing are held up; the first is in a "
                                                      "partition that is leased until") &&
                                                 Contains("to relay-a"));
  clock->advance(15s);
  CHECK(kinds("e1") == "queued");
}

TEST_CASE_METHOD(Explaining,
                 "an event's explanation includes its destination's outage, pause and rate, but no other endpoint") {
  append_numbered({"e1", "e2", "e3"});
  route.rate = "1/m";
  route.destination.endpoints = {{"topic=order.other", kNow, kNow + 1min, "HTTP 503"}};
  route.destination.endpoints_paused = 1;
  record_route();
  CHECK(kinds("e1") == "queued rate");
  CHECK(health().waits.at(0).detail == "order.*=billing takes at most 1/m, so its backlog needs 3m or more");

  route.destination.endpoints[0].name = "topic=order.event";
  record_route();
  CHECK(kinds("e1") == "down");
  (void)apply_command(*plain, {.names = {"billing"}, .by = "alice"});
  CHECK(kinds("e1") == "paused");
  CHECK(cure_for(reasons("e1").at(0)) == "`waybill resume 'order.*'` lets it deliver again");
}

TEST_CASE_METHOD(Explaining, "an event's explanation reports a missing route, a missing relay or a faulty table") {
  NewEvent stray = make_event("stray");
  stray.topic = "invoice.paid";
  append(stray);
  append_numbered({"e1"});
  CHECK(reasons("stray").at(0).detail == "no route takes MQ:invoice.paid");
  CHECK(kinds_of(read_health(*store, count_unfinished(*store)).problems) == "no_route");
  const std::vector<Finding> findings{{Finding::Level::warning, "zone", "times are local", "set it"},
                                      {Finding::Level::error, "index", "an index is gone", "run init"}};
  CHECK(cure_for(explain_event(*store, plain->find("e1").value(), &findings).back()) == "run init");
  clock->advance(1h);
  CHECK(kinds("e1") == "no_relay");
}

TEST_CASE_METHOD(Explaining,
                 "a blocked delivery names the delivery that blocks it, and the subscription counts blocked ones") {
  subscribe("audit");
  append_behind("A", 3);
  finish_by_route(*plain);
  reject_deliveries("audit", "HTTP 422: order 4711 is unknown");
  CHECK(kinds("A1") == "dead");
  CHECK(kinds("A3") == "blocked");
  CHECK_THAT(cure_for(reasons("A3").at(0)), Contains("`waybill retry --subscription audit A1`"));
  const DestinationHealth audit = health().subscriptions.at(0);
  CHECK(kinds_of(explain_destination(health(), audit)) == "blocked dead");
  CHECK(health().problems.at(0).deliveries == 2);

  const DestinationActivity activity = read_activity(*store, audit);
  CHECK(activity.causes.at(0).cause == "HTTP 422: order * is unknown");
  CHECK(activity.attempts.at(0).event_no == "A1");
}

TEST_CASE_METHOD(Explaining, "a search for dead events includes dead subscription deliveries on request") {
  subscribe("audit");
  attempt(make_event("both"), Command::reject);
  append_numbered({"e1", "e2"});
  finish_by_route(*plain);
  reject_deliveries("audit", "no");
  attempt(make_event("event"), Command::reject);
  ChangeRequest request{make_search(*store, {{"status", "dead"}, {"deliveries", "include"}})};

  Numbers listed;
  Page page{.limit = GENERATE(1U, 2U, 10U), .after_id = {}};
  do {
    FoundEvents found = find_events(*store, request.search, page);
    for (const Event& event : found.events)
      listed.push_back(event.event_no + (found.dead_for.contains(event.id) ? " for audit" : ""));
    page.after_id = found.next;
  } while (page.after_id);
  CHECK(listed == Numbers{"both for audit", "e1 for audit", "e2 for audit", "event"});

  CHECK(retry_events(*store, {.search = {.with_deliveries = true}, .numbers = {"e2"}}).refused.empty());
  const ChangeResult cancelled = cancel_events(*store, {make_search(*store, {{"status", "dead"}})});
  CHECK(std::pair{cancelled.changed, cancelled.left_out} == std::pair<std::size_t, std::size_t>{2, 2});
  CHECK(retry_events(*store, request).deliveries == 2);
  CHECK(totals_of(count_store(*store)).dead == 0);
}

TEST_CASE_METHOD(Explaining, "the backlog's age is still reported if its oldest event is delivered during the count") {
  struct LosingTheFirst final : ForwardingServices {
    using ForwardingServices::ForwardingServices;
    Backlog backlog() override { return {1, 0, 0, std::nullopt, 0}; }
  } racing(make_memory_repository(database));
  append_numbered({"e1"});
  CHECK(count_unfinished(racing).backlog.oldest == kNow);
}

TEST_CASE_METHOD(Explaining, "lost events are reported as a problem for one day") {
  plain->set_note("losses", format_time(kNow) + ": events are missing");
  CHECK(health().problems.at(0).detail == "events are missing");
  StoreCounts counts;
  counts.stats.dropped = 90;
  counts.stats.last_drop = kNow - 1h;
  CHECK(recent_losses(*store, counts, 2h).at(1).events == 90);
  clock->advance(24h);
  CHECK(recent_losses(*store, counts, 24h).empty());
}

TEST_CASE_METHOD(ServiceFixture, "a relay logs that events are blocked, with the command that unblocks them") {
  attempt(make_event("head", "A"), Command::reject, "HTTP 422");
  append(make_event("next", "A"));
  options.ordering = Ordering::aggregate;
  RelayService service(options, connectors);
  start_and_settle(service);
  stop_and_wait(service);
  CHECK(log.count("is blocked: it waits behind head of its aggregate, which is dead (HTTP 422) -> `waybill retry") ==
        1);
}

}  // namespace waybill::test
