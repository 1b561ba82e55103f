#pragma once
// Seeded rounds, and the store in memory on which most models play.

#include <string>
#include <vector>

#include "simulation/chance.hpp"
#include "support/catch.hpp"
#include "support/manual_clock.hpp"
#include "support/rounds.hpp"
#include "support/seed.hpp"
#include "support/store_calls.hpp"
#include "waybill/backends/memory.hpp"
#include "waybill/subscription_tables.hpp"

namespace waybill::test {

using namespace std::chrono_literals;

using Id = std::int64_t;
using Ids = std::vector<Id>;

class Dice : public simulation::Chance {
 public:
  using Chance::Chance;

  [[nodiscard]] bool percent(int share) { return permille(10 * share); }
  /// Returns a number from 0 to `count` - 1.
  [[nodiscard]] std::size_t below(std::size_t count) { return static_cast<std::size_t>(next() % count); }
  [[nodiscard]] std::string word(std::initializer_list<const char*> words) { return one_of(words); }
  /// Returns an element of a container, which must not be empty.
  template <class Items>
  [[nodiscard]] auto& pick(Items& items) {
    return *std::next(items.begin(), static_cast<std::ptrdiff_t>(below(items.size())));
  }
  /// Keeps each element with this chance, in their order.
  template <class Item>
  [[nodiscard]] std::vector<Item> some_of(std::vector<Item> items, int share) {
    std::erase_if(items, [&](const Item&) { return !percent(share); });
    return items;
  }
};

/// Plays the rounds with consecutive seeds. A failure prints the seed that makes its round the first.
template <class Play>
void for_each_seed(int rounds, Play play) {
  const std::uint64_t first = test_seed();
  for (int round = 0; round < test_rounds(rounds); ++round) {
    const std::uint64_t seed = first + static_cast<std::uint64_t>(round);
    INFO("WAYBILL_TEST_SEED=" << seed);
    Dice dice(seed);
    play(dice);
  }
}

[[nodiscard]] inline EventFilter with_ids(Ids ids) {
  EventFilter filter;
  filter.ids = std::move(ids);
  return filter;
}

[[nodiscard]] inline Ids ids_of(const std::vector<Event>& events) {
  Ids ids;
  for (const Event& event : events) ids.push_back(event.id);
  return ids;
}

[[nodiscard]] inline std::vector<Event> all_events(IEventRepository& store) {
  return store.query({}, {1'000'000, false, std::nullopt});
}

/// An empty store in memory. Its `tables` may be used outside a transaction, and then stand for plain SQL.
struct MemoryStore {
  /// Appends events that are spread over so many aggregates, and returns their ids.
  Ids append(Dice& dice, int count, int aggregates = 5) {
    std::vector<NewEvent> events;
    for (int at = 0; at < count; ++at) {
      events.push_back(make_event("e" + std::to_string(++appended), std::to_string(dice.between(1, aggregates))));
      events.back().event_payload = '"' + std::string(dice.below(40), 'x') + '"';
    }
    Ids ids;
    for (const AppendResult& result : store->append(events)) ids.push_back(result.id);
    return ids;
  }
  [[nodiscard]] Event row(Id id) const { return store->query(with_ids({id}), {}).at(0); }
  void cancel(Id id) const { (void)store->cancel(with_ids({id}), "not wanted", 1); }

  std::shared_ptr<ManualClock> clock{std::make_shared<ManualClock>()};
  std::shared_ptr<MemoryDatabase> database{make_memory_database({.clock = clock})};
  std::unique_ptr<IEventRepository> store{make_memory_repository(database)};
  ISubscriptionTables& tables{*store->subscription_tables()};
  int appended{0};
};

}  // namespace waybill::test
