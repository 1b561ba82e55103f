// A scheduled event goes as if it had been written at its due time, however late the relay comes.

#include <random>

#include "contract/contract_fixture.hpp"
#include "support/subscribers.hpp"

namespace waybill::test {
namespace {

class ScheduledHistory : public Contract {
 protected:
  using ByAggregate = std::map<std::string, Numbers>;
  using Contract::Contract;

  void write(const std::string& number, std::optional<Duration> delay = {}, Duration clock_error = {}) {
    NewEvent event = make_event(number, number.substr(0, 1));
    event.create_time = now() + clock_error;
    event.max_retry_count = 100;
    if (delay) event.next_retry_time = now() + *delay;
    (void)append(event);
    moments_[number] = now() + delay.value_or(0s);
    clock().advance(1s);
  }
  void change(const std::string& number, std::optional<Duration> delay) {
    EventFilter filter;
    filter.event_no = number;
    const auto kind = delay ? EventChange::Kind::set_due_time : EventChange::Kind::cancel;
    REQUIRE(store->change(filter, {kind, "paid", now() + delay.value_or(0s)}, 1) == 1);
    moments_.erase(number);
    if (delay) moments_[number] = now() + *delay;
  }
  /// Each step writes, moves or cancels an event. `now_and_then` runs after some of them.
  void play(std::mt19937& dice, int steps, const std::function<void()>& now_and_then) {
    for (int step = 1000; step < 1000 + steps; ++step) {
      // No two moments are equal.
      const Duration delay = 10s + 1s * (dice() % 40) + 1ms * (step - 999);
      const std::string number = std::string(1, "aab"[dice() % 3]) + std::to_string(step);
      const auto waiting = std::ranges::find_if(moments_, [&](const auto& one) { return one.second > now() + 2s; });
      if (const auto kind = dice() % 10; kind < 2 && waiting != moments_.end())
        change(std::string(waiting->first), dice() % 3 == 0 ? std::nullopt : std::optional(delay));
      else
        write(number, kind < 6 ? std::optional(delay) : std::nullopt);
      if (dice() % 25 == 0) now_and_then();
    }
    clock().advance(1min);
  }

  /// Delivers what is due, as a route does. With `fails`, the attempts of one claim fail instead.
  void route(std::size_t limit, bool fails = false) {
    for (bool more = true; more;) {
      const ClaimResult claimed = store->claim(ordered_request(limit));
      more = claimed.more || !claimed.events.empty();
      for (const Event& event : claimed.events) {
        REQUIRE((fails ? fail(event, now() + 1s) : succeed(event)) == SettleStatus::applied);
        if (!fails) routed.push_back(event.event_no);
      }
      more = more && !fails;
    }
  }

  static ByAggregate by_aggregate(const Numbers& numbers) {
    ByAggregate all;
    for (const std::string& number : numbers) all[number.substr(0, 1)].push_back(number);
    return all;
  }
  ByAggregate timely_order() const {
    std::map<Timestamp, std::string> sorted;
    for (const auto& [number, moment] : moments_) sorted.emplace(moment, number);
    Numbers numbers;
    for (const auto& [moment, number] : sorted) numbers.push_back(number);
    return by_aggregate(numbers);
  }

  Numbers routed;
  Subscribers subscribers;

 private:
  std::map<std::string, Timestamp> moments_;
};

}  // namespace

TEST_CASE_METHOD(ScheduledHistory, "outages do not change the order of a route", "[scheduled]") {
  const unsigned seed = GENERATE(1U, 2U);
  std::mt19937 dice(seed);
  play(dice, 60, [&] { route(1 + dice() % 9); });
  route(seed == 1 ? 3 : 100);
  CHECK(by_aggregate(routed) == timely_order());
}

TEST_CASE_METHOD(ScheduledHistory, "outages do not change the order of a subscription", "[scheduled][built-in]") {
  const unsigned seed = GENERATE(1U, 2U, 3U);
  std::mt19937 dice(seed);
  REQUIRE(Subscriptions{*store}.add(subscription_named("one")));
  subscribers.options.relay.claim.limit = seed == 1 ? 100 : 4;
  subscribers["one"].answer = [&](const Event& event) {
    return seed == 3 && event.retry_count == 0 && dice() % 4 == 0 ? Outcome::retry("HTTP 500") : Outcome::delivered();
  };
  const auto relay = subscribers.relay(*store);
  play(dice, 60, [&] { dice() % 2 == 0 ? route(100, seed == 2) : (void)subscribers.drain(*relay); });
  for (int round = 0; round < (seed == 3 ? 30 : 1); ++round) {
    (void)subscribers.drain(*relay);
    clock().advance(1min);
  }
  CHECK(by_aggregate(subscribers["one"].taken) == timely_order());
}

TEST_CASE_METHOD(ScheduledHistory, "a scheduled event goes behind the last one that is older than its time",
                 "[scheduled]") {
  const bool has_subscription = is_built_in() && Subscriptions{*store}.add(subscription_named("one"));
  write("a-timeout", 60s);
  write("a-same-time", 59s);
  write("a-clock-ahead", {}, 1h);
  write("a-payment");
  clock().advance(2min);
  write("a-refund");
  const Numbers expected{"a-clock-ahead", "a-payment", "a-timeout", "a-same-time", "a-refund"};
  if (has_subscription) {
    (void)subscribers.drain(*subscribers.relay(*store));
    CHECK(subscribers["one"].taken == expected);
  }
  route(100);
  CHECK(routed == expected);
}

TEST_CASE_METHOD(ScheduledHistory, "where dead events are skipped, a scheduled event does not wait long for a bad one",
                 "[scheduled]") {
  const bool has_subscription = is_built_in() && Subscriptions{*store}.add(subscription_named("one"));
  subscribers.options.relay.claim.dead_head = DeadHead::skip;
  subscribers["one"].answer = [](const Event& event) {
    return event.event_no == "a-bad" ? Outcome::retry("HTTP 500") : Outcome::delivered();
  };
  const auto relay = has_subscription ? subscribers.relay(*store) : nullptr;
  write("a-timeout", 30s);
  write("a-bad");
  for (int minute = 1; minute <= 16; ++minute) {
    clock().advance(1min);
    subscribers.stopwatch += 1min;
    if (has_subscription) (void)subscribers.drain(*relay);
    if (minute == 5) CHECK(subscribers["one"].taken.empty());
    const std::vector<Event> claimed = store->claim(ordered_request(10, DeadHead::skip)).events;
    REQUIRE(numbers_of(claimed) == Numbers{"a-bad"});
    (void)fail(claimed.front(), now() + 30s);
  }
  CHECK(numbers_of(store->claim(ordered_request(10, DeadHead::skip)).events) == Numbers{"a-timeout"});
  if (has_subscription) CHECK(subscribers["one"].taken == Numbers{"a-timeout"});
}

TEST_CASE_METHOD(ScheduledHistory, "thousands of timeouts that fell due in an outage wait for their payments",
                 "[scheduled][built-in][large]") {
  REQUIRE(Subscriptions{*store}.add(subscription_named("one")));
  constexpr int kOrders = 1500;
  for (const std::string kind : {"timeout", "payment", "refund"}) {
    std::vector<NewEvent> events;
    for (int order = 0; order < kOrders; ++order) {
      events.push_back(make_event(kind + std::to_string(order), std::to_string(order)));
      if (kind == "timeout") events.back().next_retry_time = now() + 90s - 1ms * order;
    }
    (void)store->append(events);
    clock().advance(1min);
  }
  std::map<std::string, std::string> seen;
  subscribers["one"].answer = [&](const Event& event) {
    seen[event.aggregate_id] += event.event_no.front();
    return Outcome::delivered();
  };
  (void)subscribers.drain(*subscribers.relay(*store));
  CHECK(std::ranges::count_if(seen, [](const auto& one) { return one.second == "ptr"; }) == kOrders);
}

}  // namespace waybill::test
