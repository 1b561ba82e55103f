#include "simulation/flow/setting.hpp"

#include <algorithm>
#include <sstream>

#include "simulation/chance.hpp"

namespace waybill::simulation::flow {
namespace {

using std::chrono::microseconds;
using std::chrono::milliseconds;
using std::chrono::seconds;

Habits draw_habits(Chance& chance) {
  Habits habits;
  habits.usual = milliseconds{chance.one_of({1, 20, 20, 200, 3000})};
  habits.timeout = seconds{chance.one_of({10, 30})};
  habits.slow = chance.one_of({0, 10, 50});
  habits.hangs = chance.one_of({0, 0, 5, 30});
  habits.late = chance.one_of({0, 0, 10});
  habits.fails = chance.one_of({0, 0, 10, 200});
  habits.rejected = chance.one_of({0, 0, 10});
  return habits;
}

}  // namespace

Setting Setting::draw(std::uint64_t seed) {
  Chance chance(seed);
  Setting one;
  one.seed = seed;
  one.preset = chance.one_of<std::string_view>({"production", "production", "device", ""});
  one.claims = chance.permille(300);
  one.relays = chance.one_of({1, 1, 2, 3});
  one.slots = chance.one_of<std::size_t>({1, 4, 16});
  one.store_takes = microseconds{chance.one_of({200, 1000, 5000})};
  one.traffic = chance.one_of({Traffic::light, Traffic::steady, Traffic::bursts, Traffic::backlog});
  one.receiver = draw_habits(chance);
  const int most = one.traffic == Traffic::light ? 40 : chance.permille(50) ? 2500 : 300;
  const auto in_half_a_minute = static_cast<int>(seconds{30} / one.receiver.usual * static_cast<int>(one.slots));
  one.events = std::min(chance.between(most / 4, most), in_half_a_minute * one.relays);
  one.hot_aggregates = chance.one_of({0, 0, 1, 3});
  if (!one.is_ordered()) one.hot_aggregates = 0;
  one.delayed = chance.one_of({0, 0, 50});
  const Duration kill_at = chance.between(milliseconds{100}, seconds{6});
  if (chance.permille(150)) one.kill_at = kill_at;
  return one;
}

std::string Setting::to_string() const {
  constexpr const char* kTraffic[]{"light traffic", "steady traffic", "bursts", "a backlog"};
  std::ostringstream text;
  text << "seed " << seed << ": " << (preset.empty() ? "no preset" : preset)
       << (writes_once() ? ", write-once, " : ", claims, ") << relays << " relays with " << slots << " slots"
       << (in_batches ? " in batches" : "") << ", a step takes " << store_takes.count() << " us; " << events
       << " events as " << kTraffic[static_cast<std::size_t>(traffic)] << ", " << hot_aggregates << " hot aggregates";
  if (kill_at) text << ", a kill after " << kill_at->count() / 1000 << " ms";
  text << "; the receiver takes " << format_duration(receiver.usual) << " of " << format_duration(receiver.timeout)
       << "; in a thousand:";
  const std::pair<const char*, int> rates[]{{"delayed", delayed},     {"slow", receiver.slow},
                                            {"hang", receiver.hangs}, {"late", receiver.late},
                                            {"fail", receiver.fails}, {"rejected", receiver.rejected}};
  for (const auto& [name, rate] : rates)
    if (rate != 0) text << ' ' << name << ' ' << rate;
  return text.str();
}

}  // namespace waybill::simulation::flow
