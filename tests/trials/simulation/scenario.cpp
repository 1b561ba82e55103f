#include "simulation/scenario.hpp"

#include <algorithm>
#include <sstream>

namespace waybill::simulation {
namespace {

/// Half of the histories with faults have this one, a few of them a lot of it.
int some(Chance& chance, int most) {
  if (chance.permille(500)) return 0;
  const int usual = chance.between(1, most);
  return chance.permille(150) ? usual * 5 : usual;
}

Faults draw_faults(Chance& chance) {
  Faults faults;
  faults.busy = some(chance, 40);
  faults.full = some(chance, 50);
  faults.away = some(chance, 4);
  faults.answer_lost = some(chance, 25);
  faults.crash = some(chance, 10);
  faults.delay = some(chance, 20);
  faults.pause = some(chance, 20);
  faults.stop = some(chance, 20);
  faults.slow = some(chance, 40);
  faults.breaks = some(chance, 100);
  faults.clock_steps = some(chance, 100);
  faults.clock_skews = some(chance, 200);
  return faults;
}

void draw_options(Scenario& one, Chance& chance) {
  using enum Setup;
  one.setup = chance.one_of({tuned, plain, device, tuned, plain, plain, tuned, plain, device, older, plain, plain});
  if (one.setup == device || one.setup == older) one.dead_head = DeadHead::skip;
  if (one.setup == device) one.batch = 100;
  if (one.is_tuned()) {
    one.ordering = chance.permille(550) ? Ordering::aggregate : Ordering::none;
    one.dead_head = chance.permille(500) ? DeadHead::block : DeadHead::skip;
    one.batch = chance.one_of<std::size_t>({30, 100, 100});
    one.overlap = chance.permille(300);
  }
  one.relays = chance.one_of({1, 1, 1, 2, 2, 3});
  one.workers = chance.permille(100) ? 2 : 1;
  one.write_once = chance.permille(one.is_tuned() ? 400 : 650);
  one.partitions = one.write_once ? one.relays == 3 : chance.permille(200);
  one.names_repeat = chance.permille(300);
  one.store_takes = chance.one_of({200us, 1000us, 5000us});
}

void draw_destinations(Scenario& one, Chance& chance) {
  const bool is_large = one.traffic.events > 300;
  one.routes = chance.permille(250) && !is_large ? 2 : 1;
  const std::size_t subscriptions = is_large ? chance.permille(200) : chance.one_of({0U, 0U, 0U, 0U, 1U, 1U, 2U});
  // A history costs time in proportion to its length, its threads and its events, so only small ones last for days.
  const bool is_alone = one.relays == 1 && one.workers == 1 && one.routes == 1;
  const bool has_few_events = one.traffic.events <= 40;
  Duration longest_outage = is_alone ? 30min : has_few_events ? 10min : 3min;
  if (is_alone && has_few_events) longest_outage = subscriptions == 0 ? 72h : 6h;
  const ReceiverTraits::Setting setting{one.traffic.length, longest_outage, one.relays, one.traffic.bad != 0};
  for (std::size_t at = 0; at < one.routes + subscriptions; ++at) {
    DestinationPlan& plan = one.destinations.emplace_back();
    plan.is_subscription = at >= one.routes;
    plan.name = (plan.is_subscription ? "subscriber-" : "route-") + std::to_string(at);
    if (plan.is_subscription ? chance.permille(300) : at + 1 < one.routes) plan.topics = "alpha";
    plan.slots = chance.permille(one.is_tuned() ? 300 : 100) ? 0 : chance.one_of<std::size_t>({1, 4, 16, 16});
    plan.timeout = chance.one_of({10s, 10s, 30s});
    if (plan.is_subscription && chance.permille(250)) plan.max_age = 30s;
    plan.receiver = ReceiverTraits::draw(chance, setting);
    const std::vector<Outage>& outages = plan.receiver.outages;
    plan.has_endpoints = chance.permille(100) ||
                         std::any_of(outages.begin(), outages.end(), [](const Outage& o) { return !o.topic.empty(); });
    // Hours of deliveries would show nothing that minutes don't.
    const Duration in_three_minutes =
        Duration{3min} * std::max<int>(1, static_cast<int>(plan.slots)) / one.traffic.events;
    plan.receiver.usual = std::min(plan.receiver.usual, in_three_minutes);
  }
}

void draw_incidents(Scenario& one, Chance& chance) {
  one.has_operator = chance.permille(100);
  if (chance.permille(one.is_tuned() ? 600 : 250) && one.length() < 5min && one.traffic.events <= 300) {
    one.faults = draw_faults(chance);
    if (one.is_tuned()) one.batch = chance.one_of<std::size_t>({1, 2, 3, 5, 10, 30, 100});
    one.lease = chance.one_of({3s, 10s, 30s});
    one.recovery_interval = chance.one_of({0s, 1s, 5s});
    one.has_untidy_producers = true;
    one.has_operator = chance.permille(800);
    one.max_events = !one.has_subscriptions() && chance.permille(250) ? 30 : 0;
    one.drop_oldest = chance.permille(500) || one.setup == Setup::device;
    one.purge_at_once = one.write_once && !one.has_subscriptions() && chance.permille(250);
    return;
  }
  for (int left = chance.one_of({0, 0, 0, 1, 4}); left > 0; --left) {
    const Duration at = chance.between(0s, one.length());
    const int relay = chance.between(0, one.relays - 1);
    one.restarts.push_back({at, relay, chance.permille(300)});
  }
  std::sort(one.restarts.begin(), one.restarts.end(), [](const Restart& a, const Restart& b) { return a.at < b.at; });
  const std::optional<Failure>& when_bad = one.destinations.front().receiver.when_bad;
  const bool can_die = when_bad && when_bad->status == 500 && !when_bad->retry_after && one.traffic.bad == 10;
  one.awaits_deaths = !one.is_tuned() && can_die && !one.has_operator && one.destinations.size() == 1 &&
                      one.relays == 1 && one.workers == 1 && one.traffic.events <= 40;
  // Days of polls at the usual pace would take most of the time of a run.
  if (one.awaits_deaths || one.length() > 1h) one.poll = one.recovery_interval = 10s;
}

bool can_pass_bad_readings(const Scenario& one) {
  const DestinationPlan& plan = one.destinations.front();
  const std::optional<Failure>& when_bad = plan.receiver.when_bad;
  const bool is_plain = when_bad && !when_bad->retry_after && (when_bad->status == 500 || when_bad->status == 502);
  return is_plain && one.setup == Setup::device && one.destinations.size() == 1 && !plan.has_endpoints &&
         !one.has_faults() && !one.has_operator && !one.awaits_deaths && one.traffic.events <= 300;
}

void describe_faults(const Faults& faults, std::ostream& text) {
  const std::pair<const char*, int> rates[]{{"busy", faults.busy},
                                            {"full", faults.full},
                                            {"away", faults.away},
                                            {"answer lost", faults.answer_lost},
                                            {"crash", faults.crash},
                                            {"delay", faults.delay},
                                            {"pause", faults.pause},
                                            {"stop", faults.stop},
                                            {"slow", faults.slow},
                                            {"breaks", faults.breaks},
                                            {"clock steps", faults.clock_steps},
                                            {"clock skews", faults.clock_skews}};
  text << "\n  faults in a thousand:";
  for (const auto& [name, rate] : rates)
    if (rate != 0) text << ' ' << name << ' ' << rate;
}

}  // namespace

Scenario Scenario::draw(std::uint64_t seed, int load) {
  Chance chance(seed);
  Scenario one;
  one.seed = seed;
  one.load = load;
  draw_options(one, chance);
  one.traffic = Traffic::draw(chance, load);
  draw_destinations(one, chance);
  draw_incidents(one, chance);
  one.changes_timeouts = one.traffic.delayed != 0 && chance.permille(400);
  one.has_bad_readings = can_pass_bad_readings(one) && chance.permille(500);
  if (one.is_tuned() && chance.permille(150)) one.every = chance.one_of({2s, 20s});
  return one;
}

Duration Scenario::length() const {
  Duration end = traffic.length;
  for (const DestinationPlan& plan : destinations)
    for (const Outage& outage : plan.receiver.outages) end = std::max(end, outage.ends());
  return end;
}

std::string Scenario::to_string() const {
  constexpr const char* kSetups[]{"plain", "device", "older store", "tuned"};
  std::ostringstream text;
  text << "seed " << seed << ": " << kSetups[static_cast<std::size_t>(setup)] << ", " << relays << " relays with "
       << workers << " workers, " << (write_once ? "write-once" : "claims") << ", batches of " << batch << ", lease "
       << format_duration(lease) << ", recovery every " << format_duration(recovery_interval) << ", "
       << (ordering == Ordering::none     ? "no order"
           : dead_head == DeadHead::block ? "ordered"
                                          : "ordered, dead skipped")
       << (names_repeat ? ", names repeat" : "") << (overlap ? ", overlap" : "") << (partitions ? ", partitions" : "")
       << (purge_at_once ? ", purge at once" : "") << (has_operator ? ", an operator" : "")
       << (changes_timeouts ? ", timeouts are changed" : "") << (awaits_deaths ? ", until bad events die" : "")
       << (has_bad_readings ? ", bad readings" : "") << (every ? ", every " + format_duration(*every) : "")
       << ", a transaction takes " << format_duration(store_takes);
  if (max_events != 0)
    text << ", at most " << max_events << " events, " << (drop_oldest ? "oldest dropped" : "refused");
  text << "\n  " << traffic.to_string();
  for (const DestinationPlan& plan : destinations)
    text << "\n  " << plan.name << " (" << plan.topics << ", "
         << (plan.slots == 0 ? "batches" : std::to_string(plan.slots) + " slots") << ", timeout "
         << format_duration(plan.timeout) << (plan.has_endpoints ? ", an address for each topic" : "")
         << (plan.max_age ? ", max_age " + format_duration(*plan.max_age) : "") << ") " << plan.receiver.to_string();
  for (const Restart& one : restarts)
    text << "\n  relay-" << one.relay << (one.is_kill ? " is killed at " : " restarts at ") << in_seconds(one.at);
  if (has_faults()) describe_faults(faults, text);
  return text.str();
}

}  // namespace waybill::simulation
