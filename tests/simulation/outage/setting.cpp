#include "simulation/outage/setting.hpp"

#include <algorithm>
#include <sstream>

#include "simulation/chance.hpp"

namespace waybill::simulation::outage {
namespace {

using namespace std::chrono_literals;

// A history costs time in proportion to its length, so the long ones are rare.
Duration draw_length(Chance& chance) {
  const int lot = chance.between(0, 999);
  if (lot < 2) return 72h;
  if (lot < 3) return chance.between(6h, 72h);
  if (lot < 25) return chance.between(30min, 6h);
  if (lot < 200) return chance.between(4min, 30min);
  if (lot < 550) return chance.between(20s, 4min);
  return lot < 970 ? chance.between(1s, 20s) : 1s;
}

void plan_events(Setting& one, Chance& chance) {
  const auto any_aggregate = [&] { return "order-" + std::to_string(chance.between(1, one.aggregates)); };
  const auto any_time = [&](Duration from, Duration to) { return kTroubleBegins + chance.between(from, to); };
  const Timestamp first = any_time(0s, chance.one_of<Duration>({0s, 500ms, one.length}));
  const bool is_wide = one.aggregates >= 1000;
  const int count = one.traffic == Traffic::lonely ? 1 : is_wide ? one.aggregates : chance.between(2, 120);
  const Duration margin = chance.one_of({2s, 40s});
  for (int made = 1; made <= count; ++made) {
    const Timestamp at = one.traffic == Traffic::steady ? any_time(-margin, one.length + margin) : first;
    one.events.push_back({at, is_wide ? "order-" + std::to_string(made) : any_aggregate()});
  }
  for (int made = 1; made <= one.bad_events; ++made) {
    const Timestamp at = chance.permille(500) ? any_time(-50s, 0s) : any_time(0s, one.length);
    one.events.push_back({at, chance.permille(300) ? any_aggregate() : "bad-" + std::to_string(made), true});
  }
  for (int left = one.of_endpoint ? chance.between(1, 20) : 0; left > 0; --left)
    one.events.push_back({any_time(-2s, one.length + 2s), "spared-" + std::to_string(left % 5), false, true});
  const Duration later = one.awaits_death ? 96h : 5min;
  for (int left = chance.one_of({0, 0, 1, 8}); left > 0; --left)
    one.events.push_back({any_time(one.length, one.length + later), any_aggregate()});
  std::stable_sort(one.events.begin(), one.events.end(), [](const auto& a, const auto& b) { return a.at < b.at; });
}

void plan_restarts(Setting& one, Chance& chance) {
  const int count = chance.one_of({0, 0, 1, 4});
  for (int made = 0; made < count; ++made) {
    // Each has its own part of the trouble, and is over before the next.
    const Duration part = one.length / count;
    const Timestamp at = kTroubleBegins + part * made + chance.between(0s, part - 100ms);
    const bool is_of_all = chance.permille(500);
    const std::uint64_t chosen = chance.next() % one.relays;
    for (std::size_t relay = 0; relay < one.relays; ++relay)
      if (is_of_all || relay == chosen) one.restarts.push_back({at, relay});
  }
}

}  // namespace

Setting Setting::draw(std::uint64_t seed) {
  Chance chance(seed);
  Setting one;
  one.seed = seed;
  one.preset = chance.one_of<std::string_view>({"production", "device"});
  one.subscribes = chance.permille(200);
  one.claims = chance.permille(400) || one.subscribes;
  one.relays = chance.one_of<std::size_t>({1, 1, 3});
  one.slots = chance.one_of<std::size_t>({1, 4, 16});
  one.answer_takes = chance.one_of({2ms, 5ms, 10ms});
  one.trouble = chance.one_of({Trouble::fails, Trouble::refuses, Trouble::busy});
  one.length = draw_length(chance);
  if (one.trouble != Trouble::refuses && chance.permille(250)) one.retry_after = chance.one_of({1s, 7s, 120s});
  one.of_endpoint = chance.permille(300);
  one.traffic = chance.one_of({Traffic::lonely, Traffic::backlog, Traffic::steady});
  if (one.traffic != Traffic::lonely)
    one.aggregates = chance.permille(20) ? chance.between(1000, 3000) : chance.one_of({1, 3, 8, 40});
  one.bad_events = chance.one_of({0, 0, 1, 2});
  one.awaits_death = one.bad_events > 0 && chance.permille(8);
  // A subscription rewrites its history at each attempt, which makes days of probes dear.
  if ((one.awaits_death || one.length > 6h) && one.subscribes) one.subscribes = chance.permille(300);
  plan_events(one, chance);
  plan_restarts(one, chance);
  return one;
}

std::string Setting::to_string() const {
  constexpr const char* kTrouble[]{"fails", "refuses", "is busy"};
  constexpr const char* kTraffic[]{"a lonely event", "a backlog", "steady traffic"};
  std::ostringstream text;
  text << "seed " << seed << ": " << preset << ", "
       << (subscribes      ? "subscription"
           : writes_once() ? "write-once"
                           : "claims")
       << ", " << relays << " relays with " << slots << " slots, " << restarts.size() << " restarts; "
       << (of_endpoint ? "an endpoint " : "the destination ") << kTrouble[static_cast<std::size_t>(trouble)] << " for "
       << in_seconds(length);
  if (retry_after) text << " with Retry-After " << format_duration(*retry_after);
  text << "; " << kTraffic[static_cast<std::size_t>(traffic)] << ", " << aggregates << " aggregates, " << events.size()
       << " events in all, " << bad_events << " bad" << (awaits_death ? ", until they die" : "");
  return text.str();
}

std::string Setting::when(Timestamp time) const {
  if (time < kTroubleBegins) return "begin-" + in_seconds(kTroubleBegins - time);
  if (time < trouble_ends()) return "begin+" + in_seconds(time - kTroubleBegins);
  return "end+" + in_seconds(time - trouble_ends());
}

std::string in_seconds(Duration length) {
  return std::to_string(length / 1s) + '.' + std::to_string(1000 + length % 1s / 1ms).substr(1) + 's';
}

}  // namespace waybill::simulation::outage
