// A subscription keeps a scheduled delivery apart from its aggregate, so that no claim has to pass it. This is tested
// against going through all events of the aggregate, while an operator moves their times.

#include <set>

#include "models/observed.hpp"

namespace waybill::test {

TEST_CASE(
    "a subscription's delayed events arrive at their times, and hold up later ones only if their delay is short") {
  for_each_seed(500, [](Dice& dice) {
    ObservedSubscriptions memory;
    memory.subscribe(1);
    const auto relay = memory.subscribers.relay(memory.observed);
    Numbers expected;
    std::set<Id> waiting;
    for (int step = 0; step < 15; ++step) {
      if (waiting.empty() || dice.percent(50)) {
        NewEvent event = make_event("e" + std::to_string(step), "one aggregate");
        if (dice.percent(60)) event.next_retry_time = memory.clock->now() + dice.one_of<Duration>({3s, 20s});
        waiting.insert(memory.store->append({&event, 1}).at(0).id);
      } else {
        // Others may overtake an event that was scheduled until its time has come, even if that is moved very near.
        const Event event = memory.row(dice.pick(waiting));
        const Duration delay = dice.one_of<Duration>({0s, is_scheduled(event) ? 9s : 3s, 30s});
        REQUIRE(memory.store->set_due_time(with_ids({event.id}), memory.clock->now() + delay, 1) == 1);
      }
      memory.clock->advance(1s);  // drain() adds as much to the stopwatch.
      memory.subscribers.drain(*relay);
      for (const Id id : std::set(waiting)) {
        const Event event = memory.row(id);
        if (!holds_aggregate(event, memory.clock->now())) continue;
        if (!is_due(event, memory.clock->now())) break;
        expected.push_back(event.event_no);
        waiting.erase(id);
      }
      CAPTURE(step);
      REQUIRE(memory.subscribers[ObservedSubscriptions::name_of(1)].taken == expected);
    }
  });
}

}  // namespace waybill::test
