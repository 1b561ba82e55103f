// A route's max_age cancels the events that are too old, and never one that is fresh.

#include "contract/subscription_fixture.hpp"
#include "waybill/forwarding_repository.hpp"
#include "waybill/health.hpp"

namespace waybill::test {
namespace {

/// Says for itself whether its times may be local, so that a case has the same limits on every store.
class StoreWithKnownZone final : public ForwardingRepository {
 public:
  using ForwardingRepository::ForwardingRepository;
  [[nodiscard]] StoreTraits store_traits() const override {
    StoreTraits traits = inner_->store_traits();
    traits.may_have_local_times = has_local_times;
    return traits;
  }
  bool has_local_times{false};
};

class AgedRoute : public Subscribed {
 protected:
  /// Replaces the relay by a new one, whose route has a max_age of an hour.
  void start_route(bool has_local_times = false) {
    route_relay_.reset();
    connection_ = std::make_unique<StoreWithKnownZone>(database->open());
    connection_->has_local_times = has_local_times;
    std::vector<Route> routes;
    routes.push_back({.pattern = {},
                      .name = "uplink",
                      .transport = subscribers.options.open(subscription_named("uplink"), now()),
                      .retry = RetryPolicy::parse("25m;jitter=0"),
                      .max_age = 1h});
    RelayOptions options = subscribers.options.relay;
    options.claim.owner = "route-relay";
    options.critical = {"ALARM"};
    const auto keep_line = [this](LogLevel /*level*/, std::string_view line) { log.emplace_back(line); };
    route_relay_ = std::make_unique<Relay>(
        *connection_, std::move(routes), options, [] { return 0.0; }, telemetry_, keep_line);
  }
  /// Lets the route do all that is due, and returns how many events have expired.
  std::size_t run_route() {
    if (route_relay_ == nullptr) start_route();
    std::size_t expired = 0;
    route_relay_->look_everywhere();
    for (bool more = true; more;) {
      const StepResult step = route_relay_->step();
      expired += step.expired;
      CHECK(step.dead == 0);
      more = step.more || step.claimed > 0;
    }
    return expired;
  }
  void append_created(const std::string& number, Timestamp created) {
    NewEvent event = make_event(number);
    event.create_time = created;
    append(event);
  }
  Subscribers::Receiver& uplink() { return subscribers["uplink"]; }

  std::vector<std::string> log;

 private:
  NoTelemetry telemetry_;
  std::unique_ptr<StoreWithKnownZone> connection_;
  std::unique_ptr<Relay> route_relay_;
};

}  // namespace

TEST_CASE_METHOD(AgedRoute, "events older than max_age are cancelled unsent, except critical ones", "[max_age]") {
  append_to("sensor", {"stale-1", "stale-2"});
  NewEvent alarm = make_event("alarm", "sensor");
  alarm.event_type = "ALARM";
  append(alarm);
  wait(7 * 24h);
  append_to("sensor", {"fresh"});
  wait(59min);
  CHECK(run_route() == 2);
  CHECK(uplink().offered == Numbers{"alarm", "fresh"});
  CHECK(status_of("stale-2") == Status::cancelled);
  CHECK(get("stale-1").fail_reason == "expired: it waited longer than max_age");
  CHECK(log == std::vector<std::string>{"uplink: 2 events expired undelivered after its max_age of 1h"});
}

TEST_CASE_METHOD(AgedRoute, "an event that expires on its route still reaches its subscriptions",
                 "[max_age][built-in]") {
  subscribe(subscription_named("audit"));
  append({"e1"});
  wait(2h);
  CHECK(run_route() == 1);
  drain();
  CHECK(subscribers["audit"].taken == Numbers{"e1"});
}

TEST_CASE_METHOD(AgedRoute, "a scheduled event ages from its time, also after a failure and a restart", "[max_age]") {
  append_delayed("missed", "a", 22h);
  append_delayed("due", "b", 24h);
  refuse("uplink", "due", Outcome::retry("HTTP 500"));
  wait(24h);
  CHECK(run_route() == 1);
  CHECK(status_of("missed") == Status::cancelled);
  wait(25min);
  uplink().answer = {};
  start_route();
  CHECK(run_route() == 0);
  CHECK(uplink().taken == Numbers{"due"});
}

TEST_CASE_METHOD(AgedRoute, "retries do not reset an event's age for max_age", "[max_age]") {
  append({"e1"});
  refuse("uplink", "e1", Outcome::retry("HTTP 500"));
  for (int attempt = 0; attempt < 3; ++attempt) {
    CHECK(run_route() == 0);
    wait(25min);
  }
  CHECK(run_route() == 1);
  CHECK(uplink().offered.size() == 3);
}

TEST_CASE_METHOD(AgedRoute, "an expired event that is sent again starts a new age", "[max_age]") {
  if (!has_archive()) return;  // A finished event of an existing table can't be sent again.
  append({"e1"});
  wait(2h);
  CHECK(run_route() == 1);
  CHECK(store->make_due(with_status(Status::cancelled), 1) == 1);
  CHECK(run_route() == 0);
  CHECK(uplink().taken == Numbers{"e1"});
}

TEST_CASE_METHOD(AgedRoute,
                 "setting the clock forward neither expires a fresh event nor saves a stale one from max_age",
                 "[max_age]") {
  CHECK(run_route() == 0);
  append({"stale"});
  wait(2h);
  append({"fresh"});
  append_created("from-1970", Timestamp{} + 48h);
  clock().advance(7 * 24h);
  CHECK(run_route() == 1);
  CHECK(uplink().taken == Numbers{"fresh", "from-1970"});
}

TEST_CASE_METHOD(Contract, "may_have_local_times is set only for MySQL, MariaDB and existing tables", "[max_age]") {
  const StoreTraits traits = store->store_traits();
  const bool is_mysql = kind_name().starts_with("mysql") || kind_name().starts_with("mariadb");
  CHECK(traits.may_have_local_times == (traits.has_existing_table || is_mysql));
}

TEST_CASE_METHOD(AgedRoute, "a local time east or west of UTC makes no fresh event expire", "[max_age]") {
  start_route(true);
  append_created("west", now() - 12h - 59min);
  append_created("east", now() + 14h);
  append_created("stale", now() - 16h);
  CHECK(run_route() == 1);
  CHECK(uplink().taken == Numbers{"west", "east"});
}

TEST_CASE_METHOD(AgedRoute, "a scheduled event's age counts from its due time, also after a failed attempt",
                 "[scheduled]") {
  append_many("reminder", 1, 1, now() + 48h);
  uplink().answer = [](const Event&) { return Outcome::retry("HTTP 500"); };
  CHECK(run_route() == 0);
  wait(48h);
  const Timestamp due = now();
  CHECK(run_route() == 0);
  REQUIRE(get("reminder1").retry_count == 1);
  CHECK(count_store(*store).backlog.oldest == due);
  wait(25min);
  CHECK(run_route() == 0);
  CHECK(uplink().offered.size() == 2);
}

}  // namespace waybill::test
