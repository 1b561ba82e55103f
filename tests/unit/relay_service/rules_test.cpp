// The rules that a store keeps, and how services follow them.

#include "waybill/rules.hpp"

#include <rapidcheck.h>

#include "core/internal/relay_list.hpp"
#include "core/internal/saved_routes.hpp"
#include "relay_service/service_fixture.hpp"
#include "waybill/admin.hpp"
#include "waybill/health.hpp"

namespace waybill::test {
namespace {

/// Records the size of each batch, and lets each take `takes` on the store's clock.
class TimedTransport final : public ITransport {
 public:
  TimedTransport(std::vector<std::size_t>& sizes, std::function<void()> takes)
      : sizes_(sizes), takes_(std::move(takes)) {}

  std::vector<Outcome> deliver(std::span<const Event> events, Duration /*budget*/) override {
    sizes_.push_back(events.size());
    takes_();
    std::vector<Outcome> outcomes(events.size(), Outcome::delivered());
    return outcomes;
  }

 private:
  std::vector<std::size_t>& sizes_;
  std::function<void()> takes_;
};

class Ruled : public ServiceFixture {
 protected:
  StoreRules change(const RuleValues& changes) { return change_rules(*plain, changes, "alice"); }
  std::string refusal(const RuleValues& changes) {
    return refusal_of([&] { change(changes); });
  }
  /// E1 fails, and E2 is behind it in their aggregate.
  void append_failing_head() {
    for (const char* number : {"E1", "E2"}) append(make_event(number, "7"));
    answer = [](const Event& event) { return event.event_no == "E1" ? Outcome::retry("no") : Outcome::delivered(); };
  }
  std::vector<std::size_t> batches_of_a_drain(int events, const std::function<Duration(std::size_t)>& time_of_batch) {
    (void)plain->append(make_events("E", events));
    std::vector<std::size_t> sizes;
    connectors.open_route = [&](const std::string&, const OpenContext&) {
      return std::make_unique<TimedTransport>(sizes, [&] { clock->advance(time_of_batch(sizes.size())); });
    };
    (void)drain();
    return sizes;
  }
  /// Runs a service for so long on the store's clock.
  void drain_for(Duration length, Duration step) {
    RelayService service(options, connectors);
    service.start();
    for (Duration passed{0}; passed < length; passed += step) {
      REQUIRE(eventually([&] {
        const std::vector<Event> all = plain->query({}, {});
        return std::none_of(all.begin(), all.end(), [&](const Event& one) {
          // A relay holds back most of the due retries of a failing destination.
          const bool may_be_held = all.size() > 1 && one.publish_status == Status::failed;
          return one.publish_status == Status::in_progress || (is_claimable(one, clock->now()) && !may_be_held);
        });
      }));
      clock->advance(step);
    }
    stop_and_wait(service);
  }
};

}  // namespace

TEST_CASE("any changes of rules can be stored and read back") {
  const std::vector<std::pair<std::string, std::string>> changes{{"preset", "production"},
                                                                 {"preset", "DEVICE"},
                                                                 {"preset", ""},
                                                                 {"Order", "None"},
                                                                 {"order", ""},
                                                                 {"purge_after", "90d"},
                                                                 {"max-bytes", "2MiB"},
                                                                 {"drop_order", "*, alarm.*"},
                                                                 {"batch", "5..50"},
                                                                 {"write-once", "off"},
                                                                 {"retry", "60s"},
                                                                 {"time_zone", "+08:00"}};
  CHECK(rc::check([&] {
    StoreRules rules;
    for (const auto& change : *rc::gen::container<decltype(std::vector(changes))>(rc::gen::elementOf(changes)))
      rules.change({change}, {.since = kNow, .by = "a \"b\""}, {.file = "events.db"});
    RC_ASSERT(StoreRules::from_note(rules.to_note()) == rules);
    for (const auto& [name, rule] : rules.all()) RC_ASSERT(rules.find(name) == &rule);
  }));
}

TEST_CASE_METHOD(Ruled, "a wrong change of rules is refused whole, with its cause") {
  CHECK(refusal({{"order", "aggregate"}, {"oder", "none"}}) == "there is no rule 'oder'; did you mean 'order'?");
  CHECK(refusal({{"order", "yes"}}) == "order can't be 'yes'; write one of: none aggregate");
  CHECK(contains(refusal({{"purge-after", "0s"}}), "a time above 0"));
  CHECK(contains(refusal({{"batch", "9..3"}}), "a range such as"));
  CHECK(refusal({{"max_bytes", "2MiB"}}) == "only a SQLite store has the rule max_bytes");
  CHECK(contains(refusal({{"preset", "production"}, {"archive-after", "30d"}}), "shorter than archive-after"));
  CHECK_FALSE(plain->note("rules").has_value());
}

TEST_CASE_METHOD(Ruled, "a stored preset keeps the values that it was stored with, and the user's own rules stay") {
  // As a release with other values and a further rule would have stored it.
  plain->set_note("rules", R"({"preset":{"value":"production"},"purge-after":{"value":"9d","origin":"preset"},)"
                           R"("colour":{"value":"red","origin":"preset"}})");
  StoreRules rules = change({{"preset", "production"}, {"dead-head", "block"}});
  CHECK(rules.value("purge-after") == "9d");
  CHECK(rules.find("order") == nullptr);
  CHECK(rules.all().at("colour").value == "red");
  CHECK(contains(rule_findings(*plain).at(1).detail, "can't read the rule colour=red"));

  rules = change({{"preset", "device"}});
  CHECK(rules.value("purge-after") == "1d");
  CHECK(*rules.find("dead-head") == Rule{"block", Rule::Origin::command, kNow, "alice"});
  CHECK(change({{"preset", ""}}).all().size() == 1);
}

TEST_CASE_METHOD(Ruled, "a retired rule can be set only to the value that has survived, which stores nothing") {
  const auto [name, surviving, other] = GENERATE(table<std::string, std::string, std::string>({
      {"on-failing", "wait", "count"},
      {"probes", "proportional", "doubling"},
      {"check", "strict", "usual"},
      {"retry_on", "4xx", "none"},
      {"pipeline", "yes", "no"},
      {"sources", "yes", "no"},
      {"indexes", "lean", "full"},
  }));
  CAPTURE(name);
  CHECK(change({{name, surviving}}).all().empty());
  CHECK(contains(refusal({{name, other}}), "is retired, and waybill behaves as with " + name + "=" + surviving));
  CHECK(change({{"preset", "production"}}).all().count(name) == 0);
}

TEST_CASE_METHOD(Ruled, "a stored retired rule has no effect, and draws a warning if its value has not survived") {
  plain->set_note("rules", R"({"on-failing":{"value":"count"},"retry_on":{"value":"4xx","origin":"preset"}})");
  const std::vector<Finding> findings = rule_findings(*plain);
  REQUIRE(findings.size() == 2);
  CHECK(contains(findings[1].detail, "the store has on-failing=count, but the rule on-failing is retired"));
  (void)drain();
  CHECK(log.count("is retired") == 1);
  CHECK(log.count("`waybill rules on-failing=`") == 1);
  CHECK(change({{"On_Failing", GENERATE("", "wait")}}).all().size() == 1);
}

TEST_CASE_METHOD(Ruled, "without a rule, an event waits behind a retry of its aggregate") {
  append_failing_head();
  (void)drain();
  CHECK(delivered.count() == 0);
  CHECK(plain->find("E1").value().next_retry_time < kNow + 1s);
}

TEST_CASE_METHOD(Ruled, "without a rule, a dead event blocks only where order is asked for, and in memory") {
  bool blocks = true;
  SECTION("nobody asks") { blocks = false; }
  SECTION("a rule asks") { change({{"order", "aggregate"}}); }
  SECTION("the service asks") { options.ordering = Ordering::aggregate; }
  SECTION("the service asks to block") { options.dead_head = DeadHead::block; }
  SECTION("in memory") { traits.is_in_memory = true; }
  SECTION("the service asks for order, and a rule to skip") {
    options.ordering = Ordering::aggregate;
    change({{"dead-head", "skip"}});
    blocks = false;
  }
  attempt(make_event("dead", "7"), Command::reject);
  append(make_event("behind", "7"));
  (void)drain();
  CHECK(delivered.count() == int{!blocks});
}

TEST_CASE_METHOD(Ruled, "without a rule, a dead delivery blocks only in a subscription that asks for order") {
  const bool asks = GENERATE(false, true);
  const bool skips = GENERATE(false, true);
  if (skips) options.dead_head = DeadHead::skip;
  REQUIRE(Subscriptions(*plain).add(
      {.name = "audit", .to = "test:", .order = asks ? std::optional(Ordering::aggregate) : std::nullopt}));
  serve_subscriptions();
  for (const char* number : {"dead", "behind"}) append(make_event(number, "7"));
  answer = [](const Event& event) { return event.event_no == "dead" ? Outcome::rejected("no") : Outcome::delivered(); };
  (void)drain();
  CHECK(delivered.count("behind") == (skips || !asks ? 2 : 1));  // The route gets it in any case.
}

TEST_CASE_METHOD(Ruled, "without a rule, no event is purged") {
  options.maintenance.every.reset();
  append_numbered({"sent"});
  (void)drain();
  clock->advance(std::chrono::days{400});
  (void)drain();
  CHECK(status_of("sent") == Status::succeeded);
}

TEST_CASE_METHOD(Ruled, "without a rule, batches grow from 100 to 1000, or on a device from 25 to 100") {
  traits.spares_flash = GENERATE(false, true);
  using Sizes = std::vector<std::size_t>;
  const Sizes sizes = batches_of_a_drain(traits.spares_flash ? 225 : 2100, [](std::size_t) { return Duration{1ms}; });
  CHECK(sizes == (traits.spares_flash ? Sizes{25, 100, 100} : Sizes{100, 1000, 1000}));
}

TEST_CASE("a preset turns write-once on, except for a store in memory") {
  const bool is_in_memory = GENERATE(false, true);
  StoreRules rules;
  rules.change({{"preset", "production"}}, {}, {.is_in_memory = is_in_memory});
  CHECK((rules.value("write-once") == "yes") != is_in_memory);
}

TEST_CASE_METHOD(Ruled, "no preset deletes an undelivered event, or a row of the user's own table") {
  const std::string preset = GENERATE("production", "device");
  StoreRules rules;
  rules.change({{"preset", preset}}, {}, {.file = "events.db"});
  CHECK((rules.find("max_events") == nullptr && rules.find("max_bytes") == nullptr));
  StoreRules of_users_table;
  of_users_table.change({{"preset", preset}}, {}, {.has_existing_table = true});
  CHECK(of_users_table.find("purge-after") == nullptr);

  change({{"preset", preset}});
  options.maintenance.every.reset();
  append_numbered({"dead", "sent"});
  answer = [](const Event& event) { return event.event_no == "dead" ? Outcome::rejected("no") : Outcome::delivered(); };
  (void)drain();
  clock->advance(std::chrono::days{400});
  (void)drain();
  CHECK(status_of("dead") == Status::failed);
  CHECK_FALSE(plain->find("sent").has_value());
}

TEST_CASE_METHOD(Ruled, "the store's order rule overrides a service's, with a warning if the service names another") {
  const bool names_none = GENERATE(false, true);
  change({{"order", "aggregate"}});
  if (names_none) options.ordering = Ordering::none;
  append_failing_head();
  (void)drain();
  CHECK(delivered.count() == 0);
  CHECK(log.count("asks for order=none, but the store's rule order=aggregate holds") == int{names_none});
}

TEST_CASE_METHOD(Ruled, "a standalone RelayRunner obeys the store's rule order=aggregate") {
  change({{"order", "aggregate"}});
  append_failing_head();
  RunnerOptions runner;
  runner.relay.claim.owner = "bare";
  runner.relay.claim.ordering = Ordering::none;
  runner.drain = true;
  const auto open_routes = [&](std::size_t) {
    std::vector<Route> routes(1);
    routes[0].transport = connectors.open_route("test:", {});
    return routes;
  };
  NoTelemetry telemetry;
  CHECK(RelayRunner([&] { return watched.connect(); }, open_routes, runner, telemetry).run().total.retried == 1);
  CHECK(delivered.count() == 0);
}

TEST_CASE_METHOD(Ruled, "the longer of the store's retention and a service's retention applies") {
  const Duration own = GENERATE(as<Duration>{}, 1h, 90h);
  change({{"purge-after", "10h"}});
  options.maintenance = {.retention = {.purge_after = own}};
  append_numbered({"E1"});
  (void)drain();
  clock->advance(std::max<Duration>(own, 10h) - 1min);
  (void)drain();
  CHECK(plain->find("E1").has_value());
  clock->advance(2min);
  (void)drain();
  CHECK_FALSE(plain->find("E1").has_value());
  CHECK(log.count("the store's rule purge-after=10h") == 3);
}

TEST_CASE_METHOD(Ruled, "a drain does not purge by a rule that was withdrawn while it delivered") {
  change({{"purge-after", "1h"}});
  options.maintenance.every.reset();
  append_numbered({"old"});
  (void)drain();
  clock->advance(2h);
  append_numbered({"new"});
  answer = [&](const Event&) {
    change({{"purge-after", ""}});
    return Outcome::delivered();
  };
  (void)drain();
  CHECK(plain->find("old").has_value());
}

TEST_CASE_METHOD(Ruled, "a running service follows a change of the rules, and finishes the delivery under way") {
  Hold hold;
  answer = [&](const Event&) {
    hold.wait();
    return Outcome::delivered();
  };
  options.shutdown_deadline = 1ms;
  append_numbered({"E1"});
  RelayService service(options, connectors);
  service.start();
  REQUIRE(hold.is_reached());
  change({{"order", "none"}});
  REQUIRE(eventually([&] { return log.count("rules have changed") == 1; }));
  hold.release();
  REQUIRE(eventually([&] {
    const std::vector<ListedRelay> relays = listed_relays(*plain);
    return relays.size() == 1 && relays[0].ordering == Ordering::none;
  }));
  append_numbered({"E2"});
  CHECK(has_delivered(2));
  CHECK(delivered.count("E1") == 1);
  CHECK(plain->find("E1").value().retry_count == 0);
}

TEST_CASE_METHOD(Ruled, "relays get a warning when their order settings differ on a store without rules") {
  const bool is_same = GENERATE(false, true);
  list_relay("other", "*", is_same ? R"(,"order":"aggregate")" : R"(,"order":"none")");
  RelayService service(options, connectors);
  start_and_settle(service);
  const std::vector<Problem> problems = read_health(*plain, count_store(*plain)).problems;
  CHECK(problems.size() == std::size_t{!is_same});
  for (const Problem& one : problems) CHECK(contains(cure_for(one), "waybill rules order=aggregate"));
  CHECK(log.count("may deliver events out of order") == int{!is_same});
}

TEST_CASE_METHOD(Ruled, "the batch size adapts to about a second's work, within the range of the store's rule") {
  change({{"batch", "10..60"}});
  const auto sizes = batches_of_a_drain(310, [](std::size_t batch) { return batch <= 2 ? Duration{1ms} : 2s; });
  REQUIRE(sizes.size() > 8);
  CHECK(std::vector(sizes.begin(), sizes.begin() + 3) == std::vector<std::size_t>{10, 60, 60});
  CHECK(std::is_sorted(sizes.rbegin(), sizes.rend() - 1));
  CHECK(sizes[sizes.size() - 2] == 10);
}

TEST_CASE_METHOD(Ruled, "a batch size set on the service overrides the store's batch rule") {
  change({{"batch", "10..60"}});
  options.named = {"batch"};
  CHECK(batches_of_a_drain(250, [](std::size_t) { return Duration{1ms}; }) == std::vector<std::size_t>{100, 100, 50});
}

TEST_CASE_METHOD(Ruled, "a route to Kafka gets a second worker, unless the service names a number") {
  const bool names_workers = GENERATE(false, true);
  if (names_workers) options.named = {"workers"};
  served().routes = {{RoutePattern::parse("order.*"), "kafka://broker/orders"}, {.url = "handler:"}};
  RelayService service(options, connectors);
  start_and_settle(service);
  const std::vector<ListedRoute> routes = listed_relays(*plain).at(0).routes;
  CHECK(routes.at(0).workers == (names_workers ? 1 : 2));
  CHECK(routes.at(1).workers == 1);
}

TEST_CASE_METHOD(Ruled, "a week of HTTP 404 makes no event dead, and all are delivered soon afterwards") {
  for (NewEvent& event : make_events("E", 20)) {
    event.max_retry_count = 2;
    append(event);
  }
  answer = [](const Event&) { return Outcome::retry("HTTP 404"); };
  drain_for(std::chrono::days{7}, 12h);
  for (const Event& event : plain->query({}, {})) CHECK(event.retry_count == 1);
  CHECK(read_health(*plain, count_store(*plain)).routes.at(0).state.failing_since.has_value());

  answer = {};
  clock->advance(17min);
  (void)drain();
  CHECK(delivered.count() == 20);
}

TEST_CASE_METHOD(Ruled, "an event whose table allows five attempts is dead only after three days") {
  traits.has_own_attempt_limit = true;
  (void)change_rules(*store, {{"preset", GENERATE("", "production")}});
  NewEvent event = make_event("E1");
  event.max_retry_count = 5;
  append(event);
  answer = [](const Event&) { return Outcome::retry("HTTP 500"); };
  drain_for(72h, 6h);
  CHECK_FALSE(is_dead(plain->find("E1").value()));
  drain_for(48h, 6h);
  CHECK(is_dead(plain->find("E1").value()));
}

TEST_CASE_METHOD(Ruled, "an event that waits for a failing destination is not overtaken in its aggregate") {
  change({{"dead-head", "skip"}, {"batch", "3"}});
  append_numbered({"A", "B", "C"});
  NewEvent head = make_event("E1", "7");
  head.max_retry_count = 1;
  append(head);
  append(make_event("E2", "7"));
  answer = [](const Event& event) { return event.event_no == "E2" ? Outcome::delivered() : Outcome::retry("no"); };
  (void)drain();
  CHECK(status_of("E1") == Status::failed);
  CHECK_FALSE(is_dead(plain->find("E1").value()));
  CHECK(delivered.count() == 0);
}

TEST_CASE_METHOD(Ruled, "a route stops being reported as failing once all its failed events are cancelled") {
  traits = plain->store_traits();
  append_numbered({"A", "B", "C"});
  answer = [](const Event&) { return Outcome::retry("no"); };
  const auto is_failing_after_a_run = [&] {
    clock->advance(std::chrono::minutes{1});
    (void)drain();
    return saved_routes(*plain).value_or(std::vector<RouteState>{}).at(0).destination.failing_since.has_value();
  };
  CHECK(is_failing_after_a_run());
  CHECK(is_failing_after_a_run());
  REQUIRE(plain->cancel({}, "given up", 3) == 3);
  CHECK_FALSE(is_failing_after_a_run());
}

TEST_CASE_METHOD(Ruled, "a route stays paused after its pattern is edited, and other routes keep delivering") {
  served().routes = {{RoutePattern::parse("order.*"), "test:"}, {RoutePattern::parse("bill.*"), "test:"}};
  (void)drain();
  (void)apply_command(*plain, {.names = {"order.*"}});
  served().routes[0].pattern = RoutePattern::parse("order*");
  NewEvent bill = make_event("bill");
  bill.topic = "bill.sent";
  append(bill);
  append_numbered({"order"});
  (void)drain();
  CHECK((delivered.count("bill") == 1 && delivered.count("order") == 0));
  CHECK(saved_routes(*plain).value().at(0).paused.has_value());

  CHECK(apply_command(*plain, {.kind = DestinationCommand::Kind::resume, .names = {"order*"}}).destinations[0].changed);
  (void)drain();
  CHECK(delivered.count("order") == 1);
}

}  // namespace waybill::test
