// What a relay, an appender and a lease on partitions ask of their store, and what they leave out.

#include "core/internal/partition_lease.hpp"
#include "engine/engine_fixture.hpp"
#include "engine/observed_store.hpp"
#include "waybill/appender.hpp"
#include "waybill/outage.hpp"

namespace waybill::test {
namespace {

class StepCost : public Engine {
 protected:
  using Calls = std::map<std::string, int>;

  Relay observed_relay(Duration timeout = {}) {
    std::vector<Route> routes;
    routes.push_back(make_route("*", destination));
    routes.front().timeout = timeout;
    return make_relay(observed, std::move(routes), "relay");
  }
  /// The destination ends each call at the event "bad", which fails after `time`.
  void stop_at_bad(Duration time = {}) {
    destination->answer = [this, time](std::span<const Event> events) {
      std::vector<Outcome> outcomes;
      for (const Event& event : events) {
        outcomes.push_back(event.event_no == "bad" ? Outcome::retry("no") : Outcome::delivered());
        if (event.event_no != "bad") continue;
        clock->advance(time);
        break;
      }
      outcomes.resize(events.size(), Outcome::not_attempted("behind a failure"));
      return outcomes;
    };
  }

  Observation seen;
  ObservedStore observed{make_memory_repository(database), seen};
};

TEST_CASE_METHOD(StepCost, "an idle relay step makes only two store calls, and stopping an idle relay makes none") {
  Relay relay = observed_relay();
  (void)relay.step();
  seen.calls.clear();
  const StepResult step = relay.step();
  (void)relay.finish();
  CHECK(seen.calls == Calls{{"claim", 1}, {"now", 1}});
  CHECK_FALSE(step.limited);
}

TEST_CASE_METHOD(StepCost, "outcomes are sent to the store with the next claim, also when expired leases are checked") {
  append({"e"});
  Relay relay = observed_relay();
  (void)relay.step();
  clock->advance(1s);
  CHECK(relay.step().settled == 1);
  CHECK(seen.calls["expired"] == 2);
  CHECK(seen.calls["settle"] == 0);
  CHECK(log.empty());
}

TEST_CASE_METHOD(StepCost, "an expired lease that another relay recovers first is neither counted nor logged") {
  append({"e"});
  (void)make_relay().step();
  clock->advance(1min);
  seen.next["settle"] = [&] { REQUIRE(make_relay().step().recovered == 1); };
  const StepResult step = observed_relay().step();
  CHECK(step.recovered + step.fenced == 0);
  CHECK(log.empty());
}

TEST_CASE_METHOD(StepCost, "a batch reaches its destination without being copied") {
  struct Remembering final : ForwardingRepository {
    using ForwardingRepository::ForwardingRepository;
    ClaimResult claim(const ClaimRequest& request) override {
      ClaimResult result = inner_->claim(request);
      claimed = result.events.data();
      return result;
    }
    const Event* claimed{nullptr};
  } remembering(make_memory_repository(database));
  destination->answer = [&](std::span<const Event> events) {
    CHECK(events.data() == remembering.claimed);
    return std::vector(events.size(), Outcome::delivered());
  };
  append({"e1", "e2"});
  std::vector<Route> routes;
  routes.push_back(make_route("*", destination));
  const auto delivered = make_relay(remembering, std::move(routes), "relay").step().delivered;
  CHECK(delivered == 2);
}

TEST_CASE_METHOD(StepCost, "delivery time metrics are recorded only for routes that had events in the batch") {
  struct Timings final : ITelemetry {
    void count(std::string_view, const Labels&, std::uint64_t) noexcept override {}
    void observe(std::string_view, const Labels& labels, std::span<const Duration>) noexcept override {
      routes.emplace(labels.route);
    }
    std::set<std::string> routes;
  } timings;
  append({"e"});
  std::vector<Route> routes;
  for (const char* pattern : {"orders", "invoices"}) routes.push_back(make_route(pattern, destination));
  options.claim.owner = "relay";
  (void)Relay(
      *store, std::move(routes), options, [] { return 0.0; }, timings)
      .step();
  CHECK(timings.routes == std::set<std::string>{"orders"});
}

TEST_CASE_METHOD(StepCost,
                 "an aggregate's next event is delivered in the same batch although another aggregate has failed") {
  options.claim.ordering = Ordering::aggregate;
  append(make_event("x1", "orders", "x"));
  append({"bad"});
  append(make_event("x2", "orders", "x"));
  stop_at_bad();
  CHECK(observed_relay().step().delivered == 2);
}

TEST_CASE_METHOD(StepCost, "no attempt is started when less time is left than the route's timeout") {
  append({"bad", "next"});
  stop_at_bad(11s);
  CHECK(observed_relay(15s).step().released == 1);
}

TEST_CASE_METHOD(StepCost, "Appender does not retry a batch event by event when the store itself has failed") {
  seen.fail("append");
  {
    Appender appender(std::make_unique<ObservedStore>(make_memory_repository(database), seen));
    REQUIRE(appender.try_submit({make_event("e1"), make_event("e2")}, [](const std::vector<AppendAnswer>&) {}));
  }
  CHECK(seen.calls["append"] == 1);
}

TEST_CASE_METHOD(StepCost, "a relay that loses the race for a partition lease holds no partitions") {
  PartitionLease slow("group", "slow", 30s);
  PartitionLease quick("group", "quick", 30s);
  seen.next["replace_note"] = [&] { REQUIRE(quick.renew(*store)); };
  CHECK_FALSE(slow.renew(observed));
  CHECK(slow.held().bits == 0);
}

TEST_CASE_METHOD(StepCost, "giving up a partition lease reads it once, and writes only if it is held") {
  PartitionLease lease("group", "relay", 30s);
  const bool is_held = GENERATE(false, true);
  if (is_held) REQUIRE(lease.renew(*store));
  lease.resign(observed);
  CHECK(seen.calls["note"] == 1);
  CHECK(seen.calls["replace_note"] == (is_held ? 1 : 0));
}

TEST_CASE_METHOD(StepCost, "resuming a destination that is down but not yet paused announces nothing") {
  store->set_note("outages", "{\"key\":\"route:*\",\"since\":\"" + format_time(kNow) + "\"}\n");
  CHECK_FALSE(resume_destination(observed, "route:*", "somebody"));
  CHECK(seen.calls["replace_note"] == 1);
  CHECK(store->stats({}).of(Status::pending) == 0);
}

}  // namespace
}  // namespace waybill::test
