#include "simulation/director.hpp"

#include <algorithm>
#include <set>

#include "simulation/demand.hpp"
#include "simulation/relay_process.hpp"
#include "simulation/transports.hpp"
#include "simulation/workload.hpp"
#include "waybill/rules.hpp"
#include "waybill/subscriptions.hpp"
#include "waybill/transports/store_origin.hpp"

namespace waybill::simulation {
namespace {

/// A relay may wait so long before it tries a receiver again: the longest Retry-After, and then the longest pause.
constexpr Duration kLongestRest = 120s + 60s;

constexpr Duration kLongestRequest = 30s + 2s;  ///< The longest timeout, and the time to record the outcome.

/// Ends play() when another thread has ended the history.
struct HistoryIsOver {};

void set_up_store(World& world) {
  const Scenario& scenario = world.scenario;
  // The first relay would do this under a static lock, which simulated processes share and a kill would never free.
  (void)store_origin(*world.rows);
  if (scenario.setup != Setup::plain)
    (void)change_rules(*world.rows, {{"preset", scenario.setup == Setup::device ? "device" : ""}});
  for (const DestinationPlan& plan : std::span(scenario.destinations).subspan(scenario.routes)) {
    Subscription one{
        .name = plan.name, .wants = {.topics = {plan.topics}}, .to = url_of(plan), .max_age = plan.max_age};
    if (scenario.is_tuned()) {
      one.retry = kRetry;
      one.breaker = kBreaker;
      one.every = scenario.every;
    }
    (void)Subscriptions(*world.rows).add(one);
  }
}

class Director {
 public:
  explicit Director(World& world) : world_(world), scenario_(world.scenario), operator_(world) {
    for (int number = 0; number < scenario_.relays; ++number) relays_.emplace_back(world, number);
    std::vector<PlannedEvent> planned[2];
    for (PlannedEvent& event : scenario_.traffic.plan(world.chance))
      planned[scenario_.has_untidy_producers ? world.chance.next() % 2 : 0].push_back(std::move(event));
    for (int number = 0; number < 2; ++number) producers_.emplace_back(world, number + 1, std::move(planned[number]));
    if (scenario_.changes_timeouts) timeout_changer_.emplace(world);
  }
  ~Director() { world_.end(); }
  Director(const Director&) = delete;
  Director& operator=(const Director&) = delete;

  void run() {
    play_trouble();
    if (scenario_.awaits_deaths) await_deaths();
    if (scenario_.has_bad_readings) await_good_readings();
    judge_trouble();
    end_trouble();
    drain();
    drain_subscriptions();
    if (!scenario_.is_tuned() && !scenario_.has_faults()) await_recovery_of_views();
    for (RelayProcess& relay : relays_) relay.stop(true);
    await(5min, "shutdown", "a relay does not end", [this] {
      return std::none_of(relays_.begin(), relays_.end(), [](const RelayProcess& one) { return one.is_running(); });
    });
    world_.auditor.everything_delivered();
    world_.deliveries.check_nothing_lost();
    world_.auditor.compare(*world_.rows, true);
  }

 private:
  void rest(Duration length) {
    if (!world_.wait(length)) throw HistoryIsOver{};
    for (const auto& destination : world_.destinations) destination->check_times();
    for (const Process& process : world_.processes)
      demand(process.slices_used_up == 0, "busy loop", [&] { return process.caller.name + " runs and never waits"; });
  }

  void await(Duration longest, const char* check, const char* otherwise, const std::function<bool()>& is_done) {
    for (const Duration begun = elapsed(); !is_done(); rest(std::max<Duration>(1s, (elapsed() - begun) / 10)))
      demand(elapsed() < begun + longest, check, [&] { return otherwise; });
  }

  [[nodiscard]] bool awaits_good_events() const {
    return world_.deliveries.has_scheduled() ||
           std::any_of(world_.destinations.begin(), world_.destinations.end(),
                       [](const auto& one) { return one->flow_judge().awaits_delivery(); });
  }

  // Faults end with the traffic. The receivers stay as they are for some minutes more, or until the good events are in.
  void play_trouble() {
    const auto is_done = [](const Producer& one) { return one.is_done(); };
    std::span restarts(scenario_.restarts);
    for (int second = 1;
         elapsed() < scenario_.length() || !std::all_of(producers_.begin(), producers_.end(), is_done);) {
      const Duration step = scenario_.has_faults() ? 1s : std::max<Duration>(1s, elapsed() / 100);
      rest(restarts.empty() ? step : std::clamp<Duration>(restarts.front().at - elapsed(), 0s, step));
      for (; !restarts.empty() && restarts.front().at <= elapsed(); restarts = restarts.subspan(1))
        restart(restarts.front());
      if (scenario_.has_faults()) hinder_relays(second++ % 10 == 0);
    }
    if (timeout_changer_) timeout_changer_->rest();
    if (scenario_.has_faults()) end_faults();
    const Duration end = elapsed() + (scenario_.is_tuned() ? 20s : 3min);
    while (awaits_good_events() && elapsed() < end) rest(1s);
  }

  void restart(const Restart& planned) {
    RelayProcess& relay = relays_[static_cast<std::size_t>(planned.relay)];
    if (!relay.is_running()) return;
    world_.history.count(planned.is_kill ? "kill" : "restart");
    planned.is_kill ? world_.kill(relay.process()) : relay.stop();
  }

  void hinder_relays(bool with_clocks) {
    Chance& chance = world_.chance;
    if (with_clocks && chance.permille(world_.faults.clock_steps)) step_clock();
    for (RelayProcess& relay : relays_) {
      if (!relay.is_running()) continue;
      if (with_clocks && chance.permille(world_.faults.clock_skews)) set_skew(relay, chance.between(-5s, 5s));
      if (chance.permille(world_.faults.stop)) relay.stop();
      if (!chance.permille(world_.faults.pause)) continue;
      world_.history.count("relay frozen and woken");
      world_.history.tell(relay.process().caller.name, [] { return "is frozen for a while"; });
      world_.freeze(relay.process(), chance.between(1s, scenario_.lease * 3));
    }
  }

  void set_skew(RelayProcess& relay, Duration skew) {
    if (std::exchange(relay.process().skew, skew) == skew) return;
    world_.clock->disturb();
    world_.disturb(nullptr);
  }

  void step_clock() {
    const Duration by = world_.chance.between(-5min, 5min);
    world_.disturb(nullptr, std::chrono::abs(by));
    world_.clock->step(by);
    world_.history.count(by < 0s ? "clock stepped back" : "clock stepped forward");
    world_.tell([&] { return "the clock steps by " + std::to_string(by / 1ms) + " ms"; });
  }

  void end_faults() {
    // The last step is the hardest: whatever waits for a time now has to notice by itself, for no restart helps it, and
    // claims whose answer is lost have nobody but the recovery.
    if (world_.faults.clock_steps != 0) {
      step_clock();
      world_.faults.crash = world_.faults.breaks = 0;
      world_.faults.answer_lost = 100;
      for (Producer& producer : producers_) producer.append_last();
      rest(30s);
    }
    world_.tell([] { return "faults end"; });
    world_.faults = Faults{};
    world_.store_away_until = 0s;
    for (RelayProcess& relay : relays_) set_skew(relay, 0s);
    for (Producer& producer : producers_) producer.append_last();
  }

  void await_good_readings() {
    const auto is_missing = [](const auto& entry) {
      return !entry.second.is_bad && !entry.second.has_arrived && !entry.second.is_taken_back;
    };
    // While nothing arrives, an aggregate with only bad events gets its share of the probes.
    std::set<const Line*> all_bad;
    for (const auto& [key, owed] : world_.deliveries.all()) all_bad.insert(owed.line);
    for (const auto& [key, owed] : world_.deliveries.all())
      if (!owed.is_bad) all_bad.erase(owed.line);
    await(3h * (1 + std::ssize(all_bad)), "silenced", "a good event waits behind a bad one for hours",
          [&] { return std::ranges::none_of(world_.deliveries.all(), is_missing); });
  }

  // Only another event's arrival shows that an event is bad, so one comes every few hours.
  void await_deaths() {
    for (auto& [key, one] : world_.deliveries.all()) {
      const auto& line = one.line->events;
      if (!one.is_bad || one.requests == 0 || line.empty() || line.begin()->second != &one) continue;
      for (int turn = 0; !world_.deliveries.is_dead(one) && elapsed() < scenario_.length() + 8 * 24h; ++turn) {
        if (turn % 18 == 0) producers_.front().append_last();
        rest(10min);
      }
      const bool is_in_time = world_.deliveries.is_dead(one) && elapsed() - one.first_begun >= 3 * 24h;
      world_.history.count("death awaited");
      return world_.expect(is_in_time, "dies", key.first, [&, &bad = one] {
        return "the bad event " + bad.event_no + " does not die within 3 to 8 days; it is " + in_seconds(elapsed());
      });
    }
  }

  void judge_trouble() {
    for (const auto& destination : world_.destinations) {
      world_.tell([&] { return destination->plan().name + ": " + destination->flow_judge().figures(); });
      destination->flow_judge().check_sums();
    }
    check_commits();
    if (scenario_.is_tuned() || scenario_.has_faults()) return;
    for (auto& [key, one] : world_.deliveries.all())
      if (!one.is_bad && scenario_.destinations[key.first].slots != 0)
        world_.expect(!world_.deliveries.is_dead(one), "alive", key.first,
                      [&good = one] { return "the good event " + good.event_no + " is dead"; });
  }

  // A try takes a claim and a record, and with write-once a late claim. Events of a quick backlog must share theirs.
  void check_commits() {
    const auto is_plain = [](const auto& one) { return one->window_judge().has_seen_no_trouble(); };
    if (world_.disturbed_until >= 0s || !std::all_of(world_.destinations.begin(), world_.destinations.end(), is_plain))
      return;
    const Traffic& traffic = scenario_.traffic;
    const auto is_quick = [](const DestinationPlan& one) { return one.slots > 4 && one.receiver.usual <= 20ms; };
    const bool can_share = traffic.shape == Traffic::Shape::backlog && traffic.delayed == 0 &&
                           traffic.aggregates_with_followers() == 0 &&
                           std::all_of(scenario_.destinations.begin(), scenario_.destinations.end(), is_quick);
    const std::size_t shared = can_share ? std::min(world_.requests, static_cast<std::size_t>(traffic.events)) : 0;
    const std::size_t beside = (20 + static_cast<std::size_t>(elapsed() / 1s)) * relays_.size() * scenario_.workers;
    const std::size_t most = shared / 3 + 3 * (world_.requests - shared) + beside + 20 * scenario_.restarts.size();
    world_.expect(world_.commits <= most, "commits", 0, [&] {
      return std::to_string(world_.commits) + " commits for " + std::to_string(world_.requests) +
             " requests; the bound is " + std::to_string(most);
    });
  }

  void end_trouble() {
    world_.tell([] { return "the receivers are mended"; });
    for (const auto& destination : world_.destinations) destination->mend();
    operator_.rest();
    // Frozen relays wake up, slow batches end, and killed relays are started again.
    rest(std::max<Duration>(0s, world_.disturbed_until - elapsed()));
    // The default policy's retries may be hours apart by now. For an event with few attempts, that holds from its first
    // failure on, which may be that of a request that is still under way.
    if (!scenario_.is_tuned() && scenario_.has_untidy_producers) rest(kLongestRequest);
    if (!scenario_.is_tuned()) (void)operator_.retry(false);
  }

  // What can be delivered is delivered in time. What ran out of leases while it was blocked may be dead only then.
  void drain() {
    Auditor& auditor = world_.auditor;
    int rounds = 0;
    do {
      const auto polls = static_cast<int>(auditor.held() / RelayOptions{}.recovery_limit) + 1;
      const Duration recovery = std::max(scenario_.recovery_interval, scenario_.poll) * polls + 5s;
      // All events of a dead relay's partitions wait for its lease, which a skewed clock may have set.
      const Duration takeover = scenario_.lease + 5s;
      const Duration delivery = takeover + kLongestRest + 50ms * static_cast<int>(auditor.movable());
      auditor.set_deadlines(world_.clock->now(), recovery, delivery);
      while (auditor.movable() > 0) {
        rest(1s);
        auditor.check_deadlines(world_.clock->now());
      }
    } while (++rounds < 10 && operator_.retry(true) > 0);
  }

  void drain_subscriptions() {
    const Timestamp end = world_.clock->now() + 10min + 50ms * static_cast<int>(world_.auditor.accepted());
    for (Duration pause = 1s; const Owed* const owed = world_.deliveries.owed_to_a_subscription(); pause += 1s) {
      demand(world_.clock->now() < end, "drain",
             [&] { return owed->event_no + " never reaches " + scenario_.destinations[owed->destination].name; });
      if (world_.deliveries.is_dead(*owed)) (void)operator_.retry(true);
      rest(pause);
    }
  }

  [[nodiscard]] std::vector<std::size_t> destinations_shown_as_down() const {
    std::vector<std::size_t> down;
    for (const RelayProcess& relay : relays_) {
      const std::vector<RouteStatus> routes = relay.routes();
      for (std::size_t at = 0; at < routes.size(); ++at)
        if (!routes[at].up || routes[at].failing || routes[at].endpoints_paused != 0) down.push_back(at);
    }
    std::size_t at = scenario_.routes;
    for (const SubscriptionStats& one : Subscriptions(*world_.rows).stats()) {
      if (one.down_since || one.failing_since || one.endpoints_paused != 0) down.push_back(at);
      ++at;
    }
    return down;
  }

  // Nothing is owed and every receiver is well, so an alert that still fires would fire for ever.
  void await_recovery_of_views() {
    for (const Duration end = elapsed() + kLongestRest; !destinations_shown_as_down().empty() && elapsed() < end;)
      rest(10s);
    for (const std::size_t at : destinations_shown_as_down())
      world_.expect(false, "condition", at, [] { return "nothing is owed, and it is still shown as down or failing"; });
  }

  World& world_;
  const Scenario& scenario_;
  Operator operator_;
  std::optional<TimeoutChanger> timeout_changer_;
  std::deque<RelayProcess> relays_;
  std::deque<Producer> producers_;
};

}  // namespace

void play(World& world) {
  set_up_store(world);
  Director director(world);
  try {
    world.judge([&] { director.run(); });
  } catch (const HistoryIsOver&) {
    return;  // The world has the violation that has ended it.
  }
}

}  // namespace waybill::simulation
