// A store that has only the eleven functions gets all the rest from the core.

#include "support/catch.hpp"
#include "support/manual_clock.hpp"
#include "support/manual_store.hpp"
#include "support/store_calls.hpp"
#include "waybill/admin.hpp"
#include "waybill/endpoint.hpp"
#include "waybill/janitor.hpp"
#include "waybill/store_logic.hpp"
#include "waybill/transports/handler_relay.hpp"
#include "waybill/verdict.hpp"

namespace waybill::test {
namespace {

using namespace std::chrono_literals;

class OwnStore {
 protected:
  void add(const std::vector<NewEvent>& events) { REQUIRE(store->append(events).size() == events.size()); }
  void end_all(Command command, std::optional<Timestamp> next = {}) {
    for (const Event& event : store->claim(claim_request(10'000)).events)
      REQUIRE(settle(*store, {token_of(event), command, next, "refused"}) == SettleStatus::applied);
  }
  static ClaimRequest in_order() {
    ClaimRequest request = claim_request(100);
    request.ordering = Ordering::aggregate;
    return request;
  }
  std::optional<HealthLevel> level_of(std::string_view name) {
    for (const HealthMeasure& measure : judge_health(*store, {}).measures)
      if (measure.name == name) return measure.level;
    return std::nullopt;
  }

  std::shared_ptr<ManualClock> clock = std::make_shared<ManualClock>();
  Store own = vector_store(clock);
  std::unique_ptr<IEventRepository> store = own.connect();
};

TEST_CASE_METHOD(OwnStore,
                 "a route's claims begin behind another's backlog, until they find an event that may follow it") {
  std::vector<NewEvent> events = make_events("reading", 2000);
  for (NewEvent& event : events) event.topic = "readings";
  add(events);
  ClaimRequest alarms = in_order();
  alarms.routes = {{RoutePattern::parse("MQ:alarms"), true}};
  const auto first_id = [&] { return ClaimSelector(*store, alarms).first_id(); };
  REQUIRE(store->claim(alarms).events.empty());
  CHECK(first_id() == 2001);

  events = {make_event("behind", "id-reading7"), make_event("free")};
  for (NewEvent& event : events) event.topic = "alarms";
  add(events);
  ClaimResult claimed = store->claim(alarms);
  if (claimed.events.empty() && claimed.more) claimed = store->claim(alarms);
  CHECK(numbers_of(claimed.events) == Numbers{"free"});
  clock->advance(1min);
  CHECK(first_id() < 1);
}

TEST_CASE_METHOD(OwnStore, "a store of one's own keeps order and has many attempts, with or without rules") {
  (void)change_rules(*store, {{"preset", GENERATE("", "production")}});
  std::string arrived;
  std::string warnings;
  // Under `skip`, an event that fails for an hour would rightly be passed.
  HandlerRelay relay(own, {.dead_head = DeadHead::block, .log = [&](LogLevel level, std::string_view line) {
                             if (level == LogLevel::warning && line.find("write-once") != line.npos) warnings += line;
                           }});
  relay.on("*", [&](const Event& event) {
    if (event.event_no == "paid" && event.version <= 8) throw std::runtime_error("the ledger is locked");
    arrived += event.event_no + " ";
  });
  add({make_event("paid", "7"), make_event("shipped", "7")});
  for (int turn = 0; turn < 30 && arrived.empty(); ++turn) {
    relay.drain();
    clock->advance(10min);
  }
  CHECK(arrived == "paid shipped ");
  CHECK(store->find("paid").value().max_retry_count == 40);
  CHECK(warnings.empty());
}

TEST_CASE_METHOD(OwnStore, "on a store without rules, handlers pass an old dead event unless they ask for order") {
  const auto ordering = GENERATE(as<std::optional<Ordering>>{}, std::nullopt, Ordering::aggregate);
  add({make_event("dead", "7")});
  end_all(Command::reject);
  add({make_event("behind", "7")});
  HandlerRelay relay(own, {.ordering = ordering, .log = {}});
  CHECK(relay.on("*", [](const Event&) {}).drain().total.delivered == (ordering ? 0 : 1));
}

TEST_CASE_METHOD(OwnStore, "health and an operator's commands work on a store of one's own") {
  add({make_event("a1"), make_event("a2"), make_event("b1")});
  end_all(Command::reject);
  CHECK(level_of("dead") == HealthLevel::warning);
  CHECK(retry_events(*store, {.search = make_search(*store, {{"event_no_like", "a"}})}).changed == 2);
  CHECK(cancel_events(*store, {.numbers = {"b1"}}).changed == 1);
  CHECK(level_of("dead") == HealthLevel::ok);
  clock->advance(1h);
  CHECK(level_of("oldest") == HealthLevel::critical);
  CHECK(count_store(*store).backlog.pending == 2);
}

TEST_CASE_METHOD(OwnStore, "retention purges a store of one's own, counts that, and is missed until then") {
  (void)change_rules(*store, {{"purge-after", "7d"}});
  add(make_events("e", 1200));
  end_all(Command::succeed);
  clock->advance(10 * 24h);
  add({make_event("new")});
  end_all(Command::succeed);
  CHECK(level_of("retention") == HealthLevel::warning);
  const auto pass = [&](const Retention& ages) {
    return Janitor(*store, {ages, "a"}, [](auto) { return true; }).pass();
  };
  CHECK(pass({.purge_after = 7 * 24h}).purged == 1200);
  CHECK(own.connect()->stats({}).purged == 1200);
  CHECK(numbers_of(store->query({}, {})) == Numbers{"new"});
  CHECK(level_of("retention") != HealthLevel::warning);
  CHECK_THAT(pass({.archive_after = 1h}).errors.at(0).what(), Catch::Matchers::Contains("has no archive"));
}

TEST_CASE_METHOD(OwnStore, "a ClaimSelector asks only for the front of a long backlog") {
  const ClaimRequest request = in_order();
  ClaimSelector selector(*store, request);
  Event event;
  for (event.id = 1; event.id < 100'000 && selector.offer(event); ++event.id) continue;
  CHECK(event.id == 500);
  CHECK(selector.choose().size() == 100);
  CHECK(selector.result().more);
}

TEST_CASE_METHOD(OwnStore, "thousands of held retries hide no other event from a ClaimSelector") {
  std::vector<NewEvent> events = make_events("sick", 2000);
  for (NewEvent& event : events) event.topic = "sick";
  events.push_back(make_event("retried"));
  add(events);
  end_all(Command::fail, clock->now());
  add({make_event("new")});
  ClaimRequest request = in_order();
  request.routes = {
      {{}, true, {}, std::make_shared<RetryLimits>(RetryLimits{SIZE_MAX, {true}, {{{"sick", "", ""}, 1}}})}};
  CHECK(numbers_of(store->claim(request).events) == Numbers{events[0].event_no, "retried", "new"});
}

}  // namespace
}  // namespace waybill::test
