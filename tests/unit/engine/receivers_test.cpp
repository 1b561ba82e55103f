// Ordinary receivers that must not stall a relay, each for a route and for a subscription, in virtual time.

#include <atomic>
#include <deque>
#include <list>
#include <random>

#include "engine/runner_fixture.hpp"
#include "waybill/sender.hpp"
#include "waybill/subscription_runner.hpp"
#include "waybill/subscriptions.hpp"

namespace waybill::test {
namespace {

constexpr Duration kTimeout = 10s;
constexpr Duration kTick = 20ms;

Outcome no_answer() {
  Outcome outcome = Outcome::unavailable("no answer");
  outcome.in_doubt = true;
  return outcome;
}

Outcome too_many() {
  Outcome outcome = no_answer();
  outcome.never_counts = outcome.overloaded = true;
  return outcome;
}

/// What a test decides and sees of its destination. Only one thread runs at a time.
struct PlayedReceiver {
  /// It is asked at each tick, with the work that the request has had of a shared processor. nullopt: not yet.
  std::function<std::optional<Outcome>(const Event&, Duration)> answer;
  EndpointFields endpoints{};
  std::atomic<std::size_t> delivered{0};
  std::atomic<std::size_t> failed{0};
};

/// Has 16 slots and a timeout of 10 s, as the HTTP transport has.
class TickingTransport final : public ITransport, public ISender {
 public:
  explicit TickingTransport(PlayedReceiver& receiver) : receiver_(receiver) {}

  std::vector<Outcome> deliver(std::span<const Event> events, Duration budget) override {
    return deliver_batch(*this, events, budget, kTimeout);
  }
  ISender* window_sender() override { return this; }
  [[nodiscard]] std::size_t slots() const override { return 16; }
  [[nodiscard]] Duration timeout() const override { return kTimeout; }
  [[nodiscard]] EndpointFields shared_by() const override { return receiver_.endpoints; }

  void advance(IWindow& window, Duration /*wait*/) override {
    while (BegunEvent* const one = open_.size() < slots() ? window.begin_next() : nullptr) open_.push_back({one});
    if (open_.empty()) return;
    let_pass(kTick);
    const Duration share = kTick / static_cast<int>(open_.size());
    open_.remove_if([&](Request& request) {
      std::optional<Outcome> outcome = receiver_.answer(*request.begun->event, request.work += share);
      if (!outcome && ((request.age += kTick) >= kTimeout || is_delivery_interrupted())) outcome = no_answer();
      if (!outcome) return false;
      ++(outcome->kind == Outcome::Kind::delivered ? receiver_.delivered : receiver_.failed);
      outcome->endpoint = receiver_.endpoints;
      window.end(*request.begun, *outcome);
      return true;
    });
  }

 private:
  struct Request {
    BegunEvent* begun{nullptr};
    Duration age{0};
    Duration work{0};
  };
  PlayedReceiver& receiver_;
  std::list<Request> open_;
};

class Troubled : public Running {
 protected:
  Troubled() {
    if (is_subscription_) REQUIRE(Subscriptions(*store_).add({.name = "a", .to = "test:"}));
  }
  void write(const std::string& prefix, int count, int topics = 1) {
    std::vector<NewEvent> events;
    for (int at = 0; at < count; ++at)
      events.push_back(make_event(prefix + std::to_string(at), std::to_string(at % topics)));
    (void)store_->append(events);
  }
  /// Runs a relay on the defaults until so many events have arrived, but no longer than `longest`.
  void run(std::size_t events, Duration longest) {
    UNSCOPED_INFO((is_subscription_ ? "subscription" : "route"));
    const auto until_done = [&](auto&& runner) {
      std::thread running([&] { (void)runner.run(); });
      while (receiver.delivered < events && elapsed() < longest) let_pass(100ms);
      runner.stop_now();
      running.join();
    };
    if (is_subscription_) {
      SubscriptionRunnerOptions settings;
      settings.subscriptions.open = [this](const Subscription&, Timestamp) {
        return std::make_unique<TickingTransport>(receiver);
      };
      return until_done(SubscriptionRunner(make_memory_repository(database), settings, telemetry));
    }
    const auto routes = [this](std::size_t) {
      std::vector<Route> all(1);
      all.front().transport = std::make_unique<TickingTransport>(receiver);
      return all;
    };
    until_done(RelayRunner([this] { return make_memory_repository(database); }, routes, options, telemetry));
  }
  static Duration elapsed() { return std::chrono::duration_cast<Duration>(VirtualTime::elapsed()); }
  static bool is_bad(const Event& event) { return event.event_no.starts_with("bad"); }

  PlayedReceiver receiver;

 private:
  const bool is_subscription_ = GENERATE(false, true);
  const std::unique_ptr<IEventRepository> store_ = make_memory_repository(database);
};

TEST_CASE_METHOD(Troubled, "one backend of four that says it is overloaded does not slow the others") {
  receiver.answer = [chance = std::mt19937(1)](const Event&,
                                               Duration) mutable {  // NOLINT(cert-msc51-cpp): a fixed history
    return chance() % 4 == 0 ? too_many() : Outcome::delivered();
  };
  write("e", 1000);
  run(950, 10s);
  CHECK(receiver.delivered.load() >= 950);
}

TEST_CASE_METHOD(Troubled, "a limiter that counts refused requests gets few of them") {
  receiver.answer = [seen = std::deque<Duration>{}](const Event&, Duration) mutable {
    while (!seen.empty() && seen.front() <= elapsed() - 10s) seen.pop_front();
    seen.push_back(elapsed());
    return seen.size() <= 100 ? Outcome::delivered() : too_many();
  };
  write("e", 1000);
  run(1000, 100s);
  CHECK(receiver.delivered.load() >= 600);
  CHECK(receiver.failed.load() <= 600);
}

TEST_CASE_METHOD(Troubled, "many addresses that share one rate limit are slowed together") {
  receiver.endpoints.topic = true;
  receiver.answer = [tokens = 10.0, filled = Duration{0}](const Event&, Duration) mutable {
    tokens = std::min(
        10.0, tokens + 100 * std::chrono::duration<double>(elapsed() - std::exchange(filled, elapsed())).count());
    return tokens >= 1 && --tokens >= 0 ? Outcome::delivered() : too_many();
  };
  write("e", 2000, 300);
  run(2000, 40s);
  CHECK(receiver.delivered.load() == 2000);
  CHECK(receiver.failed.load() <= 500);
}

TEST_CASE_METHOD(Troubled, "requests that share a slow link are sent few at a time") {
  receiver.answer = [](const Event&, Duration work) {
    return work >= 3300ms ? std::optional(Outcome::delivered()) : std::nullopt;
  };
  write("e", 100);
  run(100, 100s);
  CHECK(receiver.delivered.load() >= 22);  // 30 are possible.
}

TEST_CASE_METHOD(Troubled, "good events pass a burst of events that hang or are refused") {
  const std::optional<Outcome> for_bad = GENERATE(std::optional<Outcome>{}, too_many());
  receiver.answer = [&](const Event& event, Duration) { return is_bad(event) ? for_bad : Outcome::delivered(); };
  write("bad", 300);
  write("good", 60);
  run(60, 65s);
  CHECK(receiver.delivered.load() == 60);
}

TEST_CASE_METHOD(Troubled, "after an outage, one good event is found behind many that still fail as in the outage") {
  receiver.answer = [](const Event& event, Duration) {
    return is_bad(event) || elapsed() < 30s ? Outcome::retry("HTTP 500") : Outcome::delivered();
  };
  write("bad", 300);
  write("good", 1);
  run(1, 60s);
  CHECK(receiver.delivered.load() == 1);
}

}  // namespace
}  // namespace waybill::test
