#include "simulation/scenario.hpp"

#include <sstream>

namespace waybill::simulation {
namespace {

using std::chrono::seconds;

/// Half of the histories have this fault, a few of them a lot of it.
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
  faults.stop = some(chance, 10);
  faults.slow = some(chance, 40);
  faults.fails = some(chance, 250);
  faults.breaks = some(chance, 100);
  faults.down = some(chance, 30);
  faults.clock_steps = some(chance, 100);
  faults.clock_skews = some(chance, 200);
  return faults;
}

}  // namespace

Scenario Scenario::draw(std::uint64_t seed, int load) {
  Chance chance(seed);
  Scenario one;
  one.seed = seed;
  one.load = load;
  one.relays = chance.between(1, 4);
  one.steps_of_load = chance.between(load / 4, load);
  one.ordering = chance.permille(650) ? Ordering::aggregate : Ordering::none;
  one.dead_head = chance.permille(500) ? DeadHead::block : DeadHead::skip;
  one.batch = chance.one_of<std::size_t>({1, 2, 3, 5, 10, 30});
  one.lease = chance.one_of<seconds>({seconds{3}, seconds{10}, seconds{30}});
  one.recovery_interval = chance.one_of<seconds>({seconds{0}, seconds{1}, seconds{5}});
  one.recovery_limit = chance.one_of<std::size_t>({1, 3, 100});
  one.names_repeat = chance.permille(300);
  one.one_route_each = one.relays > 1 && chance.permille(600);
  one.gates_shared = chance.permille(400);
  one.max_events = chance.permille(250) ? 30 : 0;
  one.drop_oldest = chance.permille(500);
  one.faults = draw_faults(chance);
  one.overlap = chance.permille(400) && one.one_route_each;
  one.write_once = seed / kWriteOnceSeeds % 2 == 1;
  one.most_unwritten = chance.one_of<std::size_t>({0, 4, 12, 1000});
  one.purge_at_once = chance.permille(250);
  if (one.one_route_each) one.slots = chance.one_of<std::size_t>({0, 1, 3, 8});
  return one;
}

std::string Scenario::to_string() const {
  std::ostringstream text;
  text << "seed " << seed << ": " << relays << " relays, batches of " << batch << ", lease " << format_duration(lease)
       << ", recovery every " << format_duration(recovery_interval) << " of " << recovery_limit << ", "
       << (ordering == Ordering::none     ? "no order"
           : dead_head == DeadHead::block ? "ordered"
                                          : "ordered, dead skipped")
       << (names_repeat ? ", names repeat" : "") << (one_route_each ? ", one route each" : "")
       << (overlap ? ", overlapping" : "") << (gates_shared ? ", gates shared" : "") << ", " << steps_of_load
       << " appends";
  if (slots != 0) text << ", " << slots << " slots";
  if (write_once)
    text << ", write-once with at most " << most_unwritten << " unwritten" << (purge_at_once ? " and purge" : "");
  if (max_events != 0)
    text << ", at most " << max_events << " events, " << (drop_oldest ? "oldest dropped" : "refused");
  const std::pair<const char*, int> rates[]{{"busy", faults.busy},
                                            {"full", faults.full},
                                            {"away", faults.away},
                                            {"answer lost", faults.answer_lost},
                                            {"crash", faults.crash},
                                            {"delay", faults.delay},
                                            {"pause", faults.pause},
                                            {"stop", faults.stop},
                                            {"slow", faults.slow},
                                            {"fails", faults.fails},
                                            {"breaks", faults.breaks},
                                            {"down", faults.down},
                                            {"clock steps", faults.clock_steps},
                                            {"clock skews", faults.clock_skews}};
  text << "; faults in a thousand:";
  for (const auto& [name, rate] : rates)
    if (rate != 0) text << ' ' << name << ' ' << rate;
  return text.str();
}

}  // namespace waybill::simulation
