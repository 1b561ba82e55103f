// What the relay counts on the way.

#include <algorithm>
#include <map>

#include "engine/engine_fixture.hpp"

namespace waybill::test {
namespace {

/// Keeps sums by name, route and event type.
class Ledger final : public ITelemetry {
 public:
  void count(std::string_view name, const Labels& labels, std::uint64_t by) noexcept override {
    sums_[std::string{name}][{std::string{labels.route}, std::string{labels.event_type}}] += by;
  }
  void observe(std::string_view name, const Labels& labels, std::span<const Duration> values) noexcept override {
    count(name, labels, values.size());
  }

  [[nodiscard]] std::uint64_t sum(const std::string& name) {
    std::uint64_t sum = 0;
    for (const auto& [labels, value] : sums_[name]) sum += value;
    return sum;
  }
  [[nodiscard]] std::uint64_t of(const std::string& name, const std::string& route, const std::string& type) {
    return sums_[name][{route, type}];
  }

 private:
  std::map<std::string, std::map<std::pair<std::string, std::string>, std::uint64_t>> sums_;
};

/// Two relays, one of which stands still for longer than its lease now and then, and two destinations that take some
/// events, fail at others and refuse the rest.
class Counted : public Engine {
 protected:
  static constexpr int kEvents = 60;

  static std::string type_of(int number) { return number % 3 == 0 ? "SENT" : "PAID"; }
  static std::string route_of(int number) { return number % 2 == 0 ? "orders" : "mail"; }
  static Outcome outcome_of(const Event& event) {
    const int number = std::stoi(event.event_no);
    if (number >= kEvents) return Outcome::delivered();
    if (number % 5 == 0) return Outcome::rejected("400");
    return number % 7 == 0 || !event.fail_reason ? Outcome::retry("500") : Outcome::delivered();
  }

  void append_all() {
    for (int number = 0; number < kEvents; ++number) {
      NewEvent event = make_event(std::to_string(number), route_of(number));
      event.event_type = type_of(number);
      event.max_retry_count = 4;
      append(event);
    }
  }

  Relay make_counted(const std::string& owner) {
    RelayOptions own = options;
    own.claim.owner = owner;
    own.claim.limit = 7;
    std::vector<Route> routes;
    for (const char* name : {"orders", "mail"}) {
      routes.push_back(make_route(name, destination));
      destination->answer = [](auto events) { return answer_each(events, outcome_of); };
    }
    return Relay(
        *store, std::move(routes), own, [] { return 0.0; }, ledger);
  }

  void step(Relay& relay) {
    const StepResult result = relay.step();
    total.delivered += result.delivered;
    total.retried += result.retried;
    total.rejected += result.rejected;
    total.dead += result.dead;
    total.fenced += result.fenced;
    total.recovered += result.recovered;
  }

  Ledger ledger;
  StepResult total;
};

TEST_CASE_METHOD(Counted, "what a relay counts by route and event type adds up to what its steps say") {
  append_all();
  Relay sleepy = make_counted("sleepy");
  Relay other = make_counted("other");
  for (int round = 0; round < 60; ++round) {
    step(sleepy);
    if (round % 4 == 0) clock->advance(31s);
    step(other);
    clock->advance(1min);
  }
  const auto agree = [&](const std::string& name, std::size_t steps) {
    INFO(name);
    REQUIRE(steps > 0);
    REQUIRE(ledger.sum(name) == steps);
  };
  agree("events_delivered_total", total.delivered);
  agree("events_failed_total", total.retried);
  agree("events_rejected_total", total.rejected);
  agree("events_dead_total", total.dead);
  agree("events_fenced_total", total.fenced);
  agree("leases_recovered_total", total.recovered);
  agree("event_age_at_delivery_seconds", total.delivered);
  for (const std::string route : {"orders", "mail"})
    for (const std::string type : {"SENT", "PAID"}) {
      const auto is_one = [&](const std::string& event_no) {
        const int number = std::stoi(event_no);
        return route_of(number) == route && type_of(number) == type;
      };
      const auto delivered = std::count_if(destination->delivered.begin(), destination->delivered.end(), is_one);
      INFO(route << " " << type);
      REQUIRE(ledger.of("events_delivered_total", route, type) == static_cast<std::uint64_t>(delivered));
    }
}

TEST_CASE_METHOD(Counted, "an event counts as dead once, for its own route and type") {
  append_all();
  Relay relay = make_counted("one");
  for (int round = 0; round < 60; ++round) {
    // Without deliveries in between, the destinations would be failing, and no event would lose an attempt.
    for (const int number : {kEvents + 2 * round, kEvents + 2 * round + 1})
      append(make_event(std::to_string(number), route_of(number)));
    step(relay);
    clock->advance(5min);
  }
  const std::uint64_t dead = store->stats({}).dead;
  REQUIRE(ledger.sum("events_dead_total") == dead);
  std::map<std::pair<std::string, std::string>, std::uint64_t> expected;
  for (int number = 0; number < kEvents; ++number)
    if (number % 5 == 0 || number % 7 == 0) ++expected[{route_of(number), type_of(number)}];
  for (const auto& [labels, count] : expected) {
    INFO(labels.first << " " << labels.second);
    REQUIRE(ledger.of("events_dead_total", labels.first, labels.second) == count);
  }
}

}  // namespace
}  // namespace waybill::test
