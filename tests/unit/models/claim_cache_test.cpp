// What a subscription's claim remembers or leaves unread, against reading all rows each time.

#include <algorithm>
#include <map>
#include <set>

#include "engine/observed_store.hpp"
#include "features/subscriptions/queue.hpp"
#include "models/trial.hpp"
#include "waybill/detail/byte_budget.hpp"

namespace waybill::test {
namespace {

using subscribed::EventCache;
using subscribed::HeldDelivery;
using subscribed::InFlightDeliveries;

constexpr Id kOnlySubscription = 1;

/// Gives most events their own fan-out records, and the rest none or another event's. Returns the ids of the former.
std::set<Id> mark_most(Dice& dice, MemoryStore& memory) {
  std::set<Id> offered;
  for (Event event : all_events(*memory.store)) {
    if (dice.percent(10)) continue;
    if (dice.percent(10))
      event.event_no += "-earlier";
    else
      offered.insert(event.id);
    memory.tables.put_marks({{{event.id, subscribed::new_fan_out_record(event, false)}}});
  }
  return offered;
}

/// A subscription's queue, of which a test takes and finishes deliveries as a relay does.
class QueueInFlight {
 public:
  QueueInFlight(Dice& dice, Ordering ordering) : dice_(dice), ordering_(ordering) {}

  void append(int count, int aggregates) {
    const Ids ids = memory_.append(dice_, count, aggregates);
    memory_.tables.enqueue(kOnlySubscription, ids, kNow);
    for (const Event& event : memory_.store->query(with_ids(ids), {ids.size(), false, std::nullopt}))
      aggregates_[event.id] = subscribed::aggregate_key(event);
  }
  void finish_some() {
    const Ids finished = dice_.some_of(in_flight_, 40);
    memory_.tables.dequeue(kOnlySubscription, finished);
    for (const Id id : finished) {
      std::erase(in_flight_, id);
      aggregates_.erase(id);
    }
  }
  /// The plain rule: the first deliveries that are not in flight and, with ordering, follow none that is.
  [[nodiscard]] Ids free_deliveries(std::size_t most) const {
    std::set<Id> busy;
    for (const Id id : in_flight_) busy.insert(ordering_ == Ordering::aggregate ? aggregates_.at(id) : id);
    Ids free;
    for (const auto& [id, aggregate] : aggregates_)
      if (free.size() < most && !busy.contains(ordering_ == Ordering::aggregate ? aggregate : id)) free.push_back(id);
    return free;
  }
  /// Returns what one claim would take, and whether it asks for another at once.
  std::pair<Ids, bool> look(std::size_t most) {
    InFlightDeliveries under_way(ordering_, cache_);
    for (const Id id : in_flight_) under_way.add(id, aggregates_.at(id));
    const auto rows = memory_.tables.queued(kOnlySubscription, {under_way.rows_to_read_for(most)});
    const InFlightDeliveries::QueueFront front = under_way.claimable_front(memory_.tables, rows, most);
    REQUIRE(front.followers_to_hold.empty());
    Ids taken;
    for (const auto& row : front.queued)
      if (!under_way.must_wait({.event = row.event, .aggregate = aggregates_.at(row.event)}))
        taken.push_back(row.event);
    return {taken, front.has_more || taken.size() < front.queued.size()};
  }
  void take(const Ids& ids) { in_flight_.insert(in_flight_.end(), ids.begin(), ids.end()); }

 private:
  Dice& dice_;
  Ordering ordering_;
  MemoryStore memory_;
  std::map<Id, Id> aggregates_;  ///< It has the queued deliveries.
  Ids in_flight_;
  subscribed::AggregateByEventId cache_;
};

}  // namespace

TEST_CASE("events that a claim has cached are those that it would read one by one") {
  for_each_seed(100, [](Dice& dice) {
    MemoryStore memory;
    Ids ids = memory.append(dice, dice.percent(10) ? 600 : 30);
    for (int gone = 0; gone < 4; ++gone) ids.push_back(ids.back() + 1);
    for (const Id id : dice.some_of(ids, 10)) memory.cancel(id);
    (void)memory.store->purge(kNow + 1h, ids.size());
    std::map<Id, Event> rows;
    for (const Event& event : all_events(*memory.store)) rows[event.id] = event;
    const std::set<Id> offered = mark_most(dice, memory);
    const auto mode = static_cast<EventCache::ReadMode>(dice.below(3));
    const bool has_payloads = mode == EventCache::ReadMode::offered_events_with_payloads;
    EventCache cache(memory.tables, mode);
    for (int reads = 0; reads < 5; ++reads) {
      const Ids asked = dice.some_of(ids, dice.one_of({20, 95}));
      const std::size_t most_bytes = has_payloads && dice.percent(70) ? dice.below(300) : 0;
      Ids expected;  // It has 0 for an event that is gone.
      for (ByteBudget budget(most_bytes); expected.size() < asked.size() && !budget.spent();) {
        const Id id = asked[expected.size()];
        const bool is_there = mode == EventCache::ReadMode::events ? rows.contains(id) : offered.contains(id);
        expected.push_back(is_there ? id : 0);
        if (is_there) budget.take(rows[id]);
      }
      Ids found;
      for (const Event* event : cache.read(asked, most_bytes)) {
        found.push_back(event != nullptr ? event->id : 0);
        if (event != nullptr && has_payloads) REQUIRE(*event == rows[event->id]);
      }
      REQUIRE(found == expected);
    }
  });
}

TEST_CASE("claims find the first queued deliveries that neither are in flight nor follow one that is") {
  for_each_seed(100, [](Dice& dice) {
    QueueInFlight queue(dice, dice.percent(80) ? Ordering::aggregate : Ordering::none);
    if (dice.percent(10)) queue.append(1200, 1);  // One claim can't see past so many followers.
    for (int claims = 0; claims < 25; ++claims) {
      if (dice.percent(50)) queue.append(dice.between(1, 12), dice.one_of({1, 3, 20}));
      const std::size_t most = 1 + dice.below(6);
      const Ids expected = queue.free_deliveries(most);
      // A claim may stop at followers that it has not met before. It must say so, and the next ones must get further.
      auto [taken, has_more] = queue.look(most);
      for (int looks = 0; taken != expected; ++looks) {
        REQUIRE(has_more);
        REQUIRE(looks < 3);
        REQUIRE(taken.size() < expected.size());
        REQUIRE(std::equal(taken.begin(), taken.end(), expected.begin()));
        std::tie(taken, has_more) = queue.look(most);
      }
      if (queue.free_deliveries(most + 1).size() > most) REQUIRE(has_more);
      queue.take(taken);
      queue.finish_some();
    }
  });
}

TEST_CASE("claims find the first due deliveries that neither are in flight nor follow one that is") {
  for_each_seed(500, [](Dice& dice) {
    const MemoryStore memory;
    const bool is_ordered = dice.percent(60);
    subscribed::AggregateByEventId cache;
    InFlightDeliveries under_way(is_ordered ? Ordering::aggregate : Ordering::none, cache);
    const int busy_share = dice.one_of({0, 40, 40, 90});
    std::vector<HeldDelivery> free;
    // Of each aggregate, the first delivery has a due time, and so may its first follower.
    for (Id aggregate = 1; aggregate <= 10; ++aggregate) {
      const bool is_in_flight = dice.percent(busy_share);
      if (is_in_flight) under_way.add(2 * aggregate, aggregate);
      for (const Id event : {2 * aggregate, 2 * aggregate + 1}) {
        const HeldDelivery row{.event = event, .aggregate = aggregate, .due = kNow + dice.between(-9s, 3s)};
        memory.tables.put_held(kOnlySubscription, {&row, 1});
        if (row.due <= kNow && (!is_in_flight || (!is_ordered && event != 2 * aggregate))) free.push_back(row);
      }
    }
    std::stable_sort(free.begin(), free.end(), [](const auto& a, const auto& b) { return a.due < b.due; });
    const std::size_t most = 1 + dice.below(8);
    free.resize(std::min(free.size(), most));
    Observation seen;
    ObservedTables tables(memory.tables, seen);
    const std::vector<HeldDelivery> found = under_way.read_due_deliveries(tables, kOnlySubscription, kNow, kNow, most);
    REQUIRE(subscribed::event_ids_of_rows(found) == subscribed::event_ids_of_rows(free));
    if (busy_share == 0) REQUIRE(seen.calls["held_by_time"] == 1);
  });
}

TEST_CASE("queued deliveries that are read by ranges are those that were asked for, with their times") {
  for_each_seed(200, [](Dice& dice) {
    const MemoryStore memory;
    const int share = dice.one_of({10, 50, 95});
    Ids asked;
    std::vector<std::pair<Id, Timestamp>> expected;
    for (Id id = 1; id <= 60; ++id) {
      const Timestamp since = kNow + dice.between(0s, 1h);
      const bool is_queued = dice.percent(70);
      if (is_queued) memory.tables.enqueue(kOnlySubscription, {&id, 1}, since);
      if (!dice.percent(share)) continue;
      asked.push_back(id);
      if (is_queued) expected.emplace_back(id, since);
    }
    std::vector<std::pair<Id, Timestamp>> found;
    for (const auto& row : subscribed::queued_among(memory.tables, kOnlySubscription, asked))
      found.emplace_back(row.event, row.since);
    REQUIRE(found == expected);
  });
}

}  // namespace waybill::test
