// What `stats`, `check` and the dashboard say about a store.

#include "waybill/health.hpp"

#include "core/internal/saved_routes.hpp"
#include "core/internal/source_notes.hpp"
#include "relay_service/watched_store.hpp"
#include "support/subscribers.hpp"
#include "waybill/verdict.hpp"

namespace waybill::test {
namespace {

class Checking : public WatchedStore {
 protected:
  using Texts = std::vector<std::string>;

  Texts problems(std::vector<RouteState> routes = {}) {
    Texts details;
    for (const Problem& problem : read_health(*store, count_store(*store), std::move(routes)).problems)
      details.push_back(problem.detail);
    return details;
  }
  /// Appends e1 to eCOUNT, one each minute.
  void append_each_minute(int count) {
    for (const NewEvent& event : make_events("e", count)) {
      append(event);
      clock->advance(1min);
    }
  }
};

SubscriptionStats waiting_since(const std::string& name, std::optional<Timestamp> oldest) {
  return {.subscription = subscription_named(name), .waiting = oldest ? 1U : 0U, .oldest = oldest};
}

}  // namespace

TEST_CASE_METHOD(Checking, "a backlog without a relay is reported as a problem, and an empty store is not") {
  CHECK(problems().empty());
  append_numbered({"e1"});
  CHECK(problems() == Texts{"no relay is seen for the backlog of 1 event"});
  subscribe("audit");
  append_numbered({"e2"});
  Subscriptions{*plain}.update();
  CHECK(problems() == Texts{"no relay is seen for the backlog of 2 events and 1 delivery"});
}

TEST_CASE_METHOD(Checking, "an unregistered relay counts as running while it holds a lease") {
  append_numbered({"e1", "e2"});
  REQUIRE(plain->claim(claim_request(1)).events.size() == 1);
  CHECK(problems().empty());
  clock->advance(1min);
  CHECK(problems().size() == 1);
}

TEST_CASE_METHOD(Checking, "a health check works when the backlog was delivered after it was counted") {
  append_numbered({"e1"});
  const StoreCounts counts = count_store(*store);
  finish_by_route(*plain);
  CHECK(read_health(*store, counts).relays == 0);
}

TEST_CASE_METHOD(Checking, "a health check of a store whose routes all have relays needs no event query") {
  record_routes({"order.*"});
  list_relay("relay-a", "order.*");
  append_numbered({"e1", "e2"});
  const StoreCounts counts = count_store(*store);
  calls.reset_counts();
  const StoreHealth health = read_health(*store, counts);
  CHECK(calls.count("query") == 0);
  CHECK(health.problems.empty());
  CHECK(health.relays == 1);
  CHECK(status_text(health.routes.at(0)) == "up");
}

TEST_CASE_METHOD(Checking, "a route that is down or paused says since when and why") {
  list_relay("relay-a", "*");
  RouteState route{
      {}, "*=test:", {.down_since = kNow - 90s, .next_try = {}, .last_error = "HTTP 503", .last_error_time = {}}};
  const auto status = [&] { return status_text(read_health(*store, count_store(*store), {route}).routes.at(0)); };
  CHECK(status() == "down since 2026-05-28 20:25:10");
  CHECK(problems({route}) == Texts{"*=test: is down for 1m30s: HTTP 503"});
  route.paused = Pause{{kNow, "alice", "maintenance"}};
  CHECK(status() == "paused by alice since 2026-05-28 20:26:40: maintenance");
}

TEST_CASE_METHOD(Checking, "a minute of source lag is reported as a problem, unless the source's relay is gone") {
  list_relay("relay-a", "*",
             R"(,"sources":[{"source":"in:","lag":7,"behind_since":")" + format_time(kNow - 30s) + "\"}]");
  CHECK(problems().empty());
  clock->advance(30s);
  CHECK(problems() == Texts{"source in: is lagging for 1m, by 7 messages"});
  clock->advance(1h);
  CHECK(problems() == Texts{"a relay is gone without signing off: relay-a"});
}

TEST_CASE_METHOD(Checking, "two relays that differ in order are reported as a conflict only if they share events") {
  list_relay("a", "order.*", R"(,"order":"aggregate")");
  list_relay("b", "invoice.*", R"(,"order":"none")");
  CHECK(problems().empty());
  list_relay("c", "invoice.paid", R"(,"order":"aggregate")");
  CHECK(problems() == Texts{"the relays b and c may deliver events out of order: only c has --order aggregate"});
}

TEST_CASE_METHOD(Checking, "an account that may read only the events is shown no subscriptions and no losses") {
  subscribe("audit");
  record_loss(*plain, "in:", 3, "the log was cut");
  CHECK(read_losses(*store).at(0).messages == 3);
  calls.fail("read", ErrorCode::denied);
  CHECK_FALSE(has_readable_subscriptions(*store));
  CHECK(read_losses(*store).empty());
  calls.fail("read", ErrorCode::unavailable);
  CHECK_THROWS_AS(has_readable_subscriptions(*store), StorageError);
  CHECK_THROWS_AS(read_losses(*store), StorageError);
}

TEST_CASE_METHOD(Checking, "metadata entries in an unknown format are read as no routes and no losses") {
  CHECK_FALSE(saved_routes(*store).has_value());
  plain->set_note("routes", R"({"version":2})");
  plain->set_note("waybill.source_losses", "[1]");
  CHECK_FALSE(saved_routes(*store).has_value());
  CHECK(read_losses(*store).empty());
}

TEST_CASE("the longest wait names the subscription with the oldest backlog, unless the outbox's backlog is older") {
  StoreCounts counts;
  counts.subscriptions = {waiting_since("idle", {})};
  CHECK(longest_wait(counts).subscription.empty());

  counts.subscriptions = {waiting_since("slow", kNow - 1h), waiting_since("idle", {}), waiting_since("quick", kNow)};
  CHECK(longest_wait(counts).since == kNow - 1h);
  CHECK(longest_wait(counts).subscription == "slow");

  counts.backlog.oldest = kNow - 2h;
  CHECK(longest_wait(counts).since == kNow - 2h);
  CHECK(longest_wait(counts).subscription.empty());
}

TEST_CASE_METHOD(Checking,
                 "an old event does not make a process unready, but a store error affects readiness and health") {
  const StoreStatus denied{.problem = "the store: denied"};
  CHECK(judge_health(*store, {}).delivery == HealthLevel::ok);
  CHECK(judge_health(*store, {}, denied).delivery == HealthLevel::warning);
  CHECK_FALSE(judge_health(*store, {}, denied).is_ready());

  append_each_minute(30);
  const HealthVerdict verdict = judge_health(*store, {});
  CHECK(verdict.delivery == HealthLevel::critical);
  CHECK(verdict.summary().starts_with("oldest 30m"));
  CHECK(verdict.is_ready());
  CHECK(judge_health(*store, {}, {}, {.age = {}}).summary() == "no relay is seen for the backlog of 30 events");
}

TEST_CASE_METHOD(Checking, "a route that is down affects the health verdict only with warns_of_own_routes") {
  const StoreStatus own{.routes = {{.name = "billing", .up = false}}};
  CHECK(judge_health(*store, {}, own).delivery == HealthLevel::ok);
  CHECK(judge_health(*store, {}, own, {.warns_of_own_routes = true}).summary() == "the route billing is down");
}

}  // namespace waybill::test
