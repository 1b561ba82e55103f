#include "simulation/simulation.hpp"

#include <algorithm>
#include <deque>

#include "simulation/demand.hpp"
#include "simulation/relay_process.hpp"
#include "simulation/workload.hpp"

namespace waybill::simulation {
namespace {

using std::chrono::milliseconds;
using std::chrono::minutes;
using std::chrono::seconds;

class Play {
 public:
  explicit Play(World& world) : world_(world), producers_{{world, 1}, {world, 2}}, operator_(world) {
    for (int number = 1; number <= world.scenario.relays; ++number)
      relays_.push_back(std::make_unique<RelayProcess>(world, number));
  }

  void run() {
    for (const auto& relay : relays_) relay->start();
    for (Producer& producer : producers_) producer.start();
    operator_.start();
    while (!std::all_of(std::begin(producers_), std::end(producers_), [](const Producer& one) { return one.done(); })) {
      world_.timeline.run_for(seconds{10});
      disturb_clocks();
    }
    end_faults();
    drain();
    // What ran out of leases while it was blocked may be dead only now.
    for (int round = 0; round < 10 && operator_.retry_all_dead() > 0; ++round) drain();
    if (world_.scenario.write_once) await_no_records();
    for (const auto& relay : relays_) relay->shut_down();
    world_.auditor.everything_delivered();
    world_.auditor.compare(*world_.open_store(), true);
  }

 private:
  void step_clock() {
    const Duration by = world_.chance.between(-minutes{5}, minutes{5});
    world_.clock->step(by);
    world_.history.count(by < Duration{0} ? "clock stepped back" : "clock stepped forward");
    world_.tell("clock", [&] { return "steps by " + std::to_string(by.count() / 1000) + " ms"; });
  }

  void disturb_clocks() {
    Chance& chance = world_.chance;
    if (chance.permille(world_.faults.clock_steps)) step_clock();
    for (const auto& relay : relays_)
      if (chance.permille(world_.faults.clock_skews)) relay->skew(chance.between(-seconds{5}, seconds{5}));
  }

  void end_faults() {
    // The last step is the hardest: whatever waits for a time now has to notice by itself, for no restart helps it, and
    // claims whose answer is lost have nobody but the recovery.
    if (world_.faults.clock_steps != 0) {
      step_clock();
      world_.faults.crash = world_.faults.stop = world_.faults.breaks = 0;
      world_.faults.answer_lost = 100;
      for (Producer& producer : producers_) producer.append_last();
    }
    world_.timeline.run_for(seconds{30});
    world_.tell("all", [] { return "faults end"; });
    world_.faults = Faults{};
    world_.has_faults = false;
    world_.store_away_until = Timestamp{};
    world_.destination_down_until = {};
    operator_.rest();
    for (const auto& relay : relays_) relay->recover();
    for (Producer& producer : producers_) producer.append_last();
  }

  /// What can be delivered is delivered in time.
  void drain() {
    Auditor& auditor = world_.auditor;
    const auto rounds = static_cast<int>(auditor.held() / world_.scenario.recovery_limit) + 1;
    const Duration recovery = std::max(world_.scenario.recovery_interval, kPoll) * rounds + seconds{5};
    // With write-once, all events of a dead relay's partitions wait for its lease, which a skewed clock may have set.
    const Duration takeover = world_.scenario.write_once ? world_.scenario.lease + seconds{5} : Duration{0};
    const Duration delivery = takeover + milliseconds{50} * static_cast<int>(auditor.movable());
    auditor.set_deadlines(world_.clock->now(), recovery, delivery + std::max(kLongestBreakerPause, kLongestWish));
    while (auditor.movable() > 0) {
      world_.timeline.run_for(seconds{1});
      auditor.check_deadlines(world_.clock->now());
    }
  }

  /// A record that stays would be counted as unwritten, and hold up replays, for as long as the relays run.
  void await_no_records() {
    const auto store = world_.open_store();
    const Timestamp end = world_.timeline.now() + world_.scenario.lease * 4 + seconds{10};
    while (count_unwritten(*store).events != 0) {
      demand(world_.timeline.now() < end, "records", [] { return "a delivery record is left, and nobody writes it"; });
      world_.timeline.run_for(seconds{1});
    }
  }

  World& world_;
  std::vector<std::unique_ptr<RelayProcess>> relays_;
  Producer producers_[2];
  Operator operator_;
};

}  // namespace

Verdict verdict_of(const std::function<void()>& play) {
  Verdict verdict;
  try {
    play();
  } catch (const Violation& violation) {
    verdict.check = violation.check;
    verdict.what = violation.what;
  } catch (const std::exception& error) {
    verdict.check = "exception";
    verdict.what = error.what();
  }
  return verdict;
}

std::string last_lines(const std::function<Verdict(History::Reader)>& again, const Verdict& verdict) {
  constexpr std::size_t kLines = 40;
  std::deque<std::string> last;
  const Verdict second = again([&](const std::string& line) {
    last.push_back(line);
    if (last.size() > kLines) last.pop_front();
  });
  std::string text;
  for (const std::string& line : last) text += line + '\n';
  text += "broken: " + verdict.check + ": " + verdict.what + '\n';
  if (second.what != verdict.what) text += "NOT REPEATABLE: the second run ended with '" + second.what + "'\n";
  return text;
}

Verdict simulate(const Scenario& given, const StoreKind& kind, History::Reader reader) {
  Scenario scenario = given;
  if (!kind.can_be_bounded) scenario.max_events = 0;
  World world(scenario, kind, std::move(reader));
  Verdict verdict = verdict_of([&] { Play(world).run(); });
  verdict.events = world.auditor.accepted();
  verdict.happened = world.history.counts();
  return verdict;
}

std::string report(const Scenario& scenario, const StoreKind& kind, const Verdict& verdict) {
  const auto again = [&](History::Reader reader) { return simulate(scenario, kind, std::move(reader)); };
  const std::string load = scenario.load == kUsualLoad ? "" : " --load " + std::to_string(scenario.load);
  return scenario.to_string() + '\n' + last_lines(again, verdict) + "repeat with tools/trial simulation --seed " +
         std::to_string(scenario.seed) + load + " --store " + kind.name + " --trace\n";
}

}  // namespace waybill::simulation
