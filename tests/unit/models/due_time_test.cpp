// A subscription finds a scheduled event when it is due, and gives it its place among the other deliveries. This is
// tested against ordering all events of the aggregate, while an operator moves their times.

#include <set>

#include "core/internal/aggregate_order.hpp"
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
        const Duration delay = is_scheduled(event) ? dice.one_of<Duration>({0s, 9s, 30s}) : 30s;
        REQUIRE(memory.store->set_due_time(with_ids({event.id}), memory.clock->now() + delay, 1) == 1);
      }
      memory.clock->advance(1s);  // drain() adds as much to the stopwatch.
      memory.subscribers.drain(*relay);
      std::vector<OrderKey> holding;
      for (const Id id : waiting)
        if (holds_aggregate(memory.row(id), memory.clock->now()))
          holding.push_back(order_key_of(memory.row(id), DeadHead::block));
      for (const Id id : ids_in_order(holding)) {
        const Event event = memory.row(id);
        if (!is_due(event, memory.clock->now())) break;
        expected.push_back(event.event_no);
        waiting.erase(id);
      }
      for (const Event& event : all_events(*memory.store))
        UNSCOPED_INFO(event.event_no << " was created at " << (event.create_time - kNow) / 1s << " s, and is due at "
                                     << (event.next_retry_time.value_or(kNow) - kNow) / 1s);
      CAPTURE(step);
      REQUIRE(memory.subscribers[ObservedSubscriptions::name_of(1)].taken == expected);
    }
  });
}

}  // namespace waybill::test
