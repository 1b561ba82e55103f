#include "simulation/traffic.hpp"

#include <algorithm>

#include "simulation/scenario.hpp"

namespace waybill::simulation {
namespace {

constexpr const char* kTopics[]{"alpha", "beta", "gamma"};

}  // namespace

Traffic Traffic::draw(Chance& chance, int load) {
  Traffic one;
  one.shape = chance.permille(80) ? Shape::lonely : chance.one_of({Shape::steady, Shape::bursts, Shape::backlog});
  one.length = chance.one_of({10s, 30s, 60s, 120s});
  const int most = std::max(4, (chance.permille(40) ? 3000 : chance.one_of({40, 300})) * load / kUsualLoad);
  one.events = one.shape == Shape::lonely ? 1 : chance.between(most / 4, most);
  one.aggregates = std::min(one.events, chance.one_of({1, 3, 8, 40, one.events, one.events, one.events}));
  one.has_large_aggregate = one.aggregates > 8 && chance.permille(250);
  one.mixes_topics = chance.permille(250);
  if (chance.permille(300)) one.bad = chance.one_of({10, 10, 100, 300, 600});
  one.bad_come_together = chance.permille(500);
  one.delayed = chance.one_of({0, 0, 50, 150});
  return one;
}

std::vector<PlannedEvent> Traffic::plan(Chance& chance) const {
  std::vector<Duration> bursts{0s};
  for (int left = shape == Shape::bursts ? chance.between(1, 5) : 0; left > 0; --left)
    bursts.push_back(chance.between(0s, length));
  const Duration bad_burst = chance.between(0s, length / 4);
  // Evenly spread, and at least one.
  const auto is_bad = [&](int number) { return bad != 0 && number * bad % 1000 < bad; };
  const int share_of_large = has_large_aggregate ? chance.one_of({400, 900}) : 0;
  std::vector<PlannedEvent> planned;
  for (int made = 0; made < events; ++made) {
    int number = aggregates == events ? made : chance.between(0, aggregates - 1);
    if (has_large_aggregate && chance.permille(share_of_large)) number = aggregates - 1;
    Duration at = shape == Shape::steady ? chance.between(0s, length) : bursts[chance.next() % bursts.size()];
    if (is_bad(number) && bad_come_together) at = shape == Shape::backlog ? 0s : bad_burst;
    const std::size_t topic = mixes_topics ? chance.next() : static_cast<std::size_t>(number + 1);
    planned.push_back({at, std::string(is_bad(number) ? kBadAggregate : "order-") + std::to_string(number),
                       kTopics[topic % std::size(kTopics)]});
  }
  std::stable_sort(planned.begin(), planned.end(), [&](const PlannedEvent& a, const PlannedEvent& b) {
    const auto key = [&](const PlannedEvent& one) {
      return std::pair{one.at, !(bad_come_together && one.aggregate.starts_with(kBadAggregate))};
    };
    return key(a) < key(b);
  });
  return planned;
}

std::string Traffic::to_string() const {
  constexpr const char* kShapes[]{"alone", "steadily", "in bursts", "as a backlog"};
  std::string text = std::to_string(events) + " events " + kShapes[static_cast<std::size_t>(shape)] + " in " +
                     format_duration(length) + ", " + std::to_string(aggregates) + " aggregates";
  if (has_large_aggregate) text += ", one of them large";
  if (mixes_topics) text += ", across topics";
  if (bad != 0) text += ", " + std::to_string(bad) + "‰ bad" + (bad_come_together ? " in one burst" : "");
  if (delayed != 0) text += ", " + std::to_string(delayed) + "‰ delayed";
  return text;
}

}  // namespace waybill::simulation
