// The background scans and expiry, which go through a store in pages, against one look at all of its rows.

#include <algorithm>
#include <set>

#include "features/subscriptions/pacing.hpp"
#include "models/trial.hpp"
#include "support/subscribers.hpp"

namespace waybill::test {
namespace {

using subscribed::HeldDelivery;

template <class Scan>
Ids whole_scan(IEventRepository& store, Scan& scan) {
  subscribed::Catalog catalog;
  Ids found;
  for (int steps = 0; subscribed::scan_step(store, catalog, scan, found).has_more; ++steps) REQUIRE(steps < 200);
  std::sort(found.begin(), found.end());
  found.erase(std::unique(found.begin(), found.end()), found.end());
  return found;
}

/// A store whose subscriptions have the ids 1, 2 and so on, and have every event queued.
struct SubscribedStore : MemoryStore {
  void subscribe(Subscription one) { REQUIRE(subscriptions.add(one)); }
  Ids append_queued(Dice& dice, int count) {
    const Ids ids = append(dice, count);
    subscriptions.update();
    return ids;
  }
  void hold(Id subscription, const HeldDelivery& row) {
    tables.dequeue(subscription, {&row.event, 1});
    tables.put_held(subscription, {&row, 1});
  }

  Subscriptions subscriptions{*store};
};

/// Gives the queued deliveries random ages and holds some. Returns those that are older than `max_age`.
std::set<Id> age_deliveries(Dice& dice, SubscribedStore& memory, Id subscription, const Ids& ids, Duration max_age) {
  std::set<Id> old;
  const int held_share = dice.one_of({0, 40, 100});
  for (const Id id : ids) {
    const Duration age = dice.one_of<Duration>({1s, 1h, 1h + 1us, 2h, 5h, 5h});
    memory.tables.dequeue(subscription, {&id, 1});
    if (dice.percent(held_share))
      memory.hold(subscription, {id, id, kNow + 1min, false, 1, "failed", kNow - age, kNow});
    else
      memory.tables.enqueue(subscription, {&id, 1}, kNow - age);
    if (age > max_age) old.insert(id);
  }
  return old;
}

Ids unfinished_deliveries(ISubscriptionTables& tables, Id subscription) {
  Ids ids = subscribed::event_ids_of_rows(tables.queued(subscription, {SIZE_MAX}));
  for (const HeldDelivery& row : tables.held(subscription, {SIZE_MAX})) ids.push_back(row.event);
  std::sort(ids.begin(), ids.end());
  return ids;
}

}  // namespace

TEST_CASE("a scan of the table finds each event without a fan-out record, and each record without an event") {
  for_each_seed(120, [](Dice& dice) {
    SubscribedStore memory;
    memory.subscribe(subscription_named("a", {"no event has this topic"}));
    const bool has_pages = dice.percent(35);
    const Ids ids = memory.append_queued(dice, has_pages ? dice.one_of({2000, 2001, 4100}) : dice.between(0, 30));
    subscribed::TableScan scan;
    std::set<Id> expected;
    for (int scans = 0; scans < 4; ++scans) {
      REQUIRE(whole_scan(*memory.store, scan) == Ids(expected.begin(), expected.end()));
      const auto last = static_cast<Id>(ids.size());
      // The edges of pages are the likeliest places for a mistake.
      const Id id = dice.one_of<Id>({0, 0, 1, 2000, 2001, last, last + 1, last + 9, dice.between(1, 4100)});
      id >= 1 && id <= last ? memory.tables.erase_marks({&id, 1}) : memory.tables.put_marks({{{id, "1,"}}});
      expected.insert(id);
    }
  });
}

TEST_CASE("a scan of the deliveries finds those that no claim would see to be gone, cancelled or rescheduled") {
  for_each_seed(100, [](Dice& dice) {
    SubscribedStore memory;
    const bool has_pages = dice.percent(25);
    std::vector<bool> is_paused(has_pages ? 2 : dice.one_of<std::size_t>({1, 3, 40}));
    for (std::size_t at = 0; at < is_paused.size(); ++at) {
      Subscription one = subscription_named("s" + std::to_string(at));
      is_paused[at] = dice.percent(is_paused.size() > 3 ? 3 : 50);
      if (is_paused[at]) one.paused = Subscription::Pause{};
      memory.subscribe(one);
    }
    const int held_share = is_paused.size() > 3 ? 2 : dice.one_of({0, 40, 100});
    Ids expected;
    for (const Id id : memory.append_queued(dice, has_pages ? 1100 : 20)) {
      const bool is_replaced = dice.percent(15);
      const bool is_cancelled = dice.percent(15);
      if (is_replaced) memory.tables.put_marks({{{id, "AnotherOne1,"}}});
      if (is_cancelled) memory.cancel(id);
      bool is_found = false;
      for (std::size_t at = 0; at < is_paused.size(); ++at) {
        if (!dice.percent(held_share)) {
          is_found = is_found || (is_paused[at] && (is_replaced || is_cancelled));
          continue;
        }
        HeldDelivery row{id, id, kNow + 1h, false, 0, {}, kNow, kNow};
        const bool has_failed = dice.percent(50);
        const bool has_lost_its_time = !has_failed && dice.percent(20);
        if (has_failed) row.attempts = 1;
        if (has_lost_its_time) row.queued = row.due;
        memory.hold(static_cast<Id>(at) + 1, row);
        is_found = is_found || is_replaced || (is_cancelled && !has_failed) || has_lost_its_time;
      }
      if (is_found) expected.push_back(id);
    }
    subscribed::DeliveryScan scan;
    for (int scans = 0; scans < 2; ++scans) REQUIRE(whole_scan(*memory.store, scan) == expected);
  });
}

TEST_CASE("exactly the deliveries expire that have waited longer than their own subscription's max_age") {
  for_each_seed(150, [](Dice& dice) {
    SubscribedStore memory;
    std::vector<std::optional<Duration>> max_ages;
    for (const char* name : {"a", "b", "c"}) {
      Subscription one = subscription_named(name);
      if (dice.percent(70)) one.max_age = dice.one_of<Duration>({1h, 3h, 9h});
      max_ages.push_back(one.max_age);
      memory.subscribe(one);
    }
    const Ids ids = memory.append_queued(dice, dice.percent(20) ? 1100 : 15);
    // A delivery ages from its event's due time, also if that was set after the delivery was queued.
    const Ids delayed = dice.some_of(Ids(ids.begin(), ids.begin() + 10), 20);
    for (const Id id : delayed) REQUIRE(memory.store->set_due_time(with_ids({id}), kNow - 1min, 1) == 1);
    std::vector<std::set<Id>> old;
    std::size_t count = 0;
    for (std::size_t at = 0; at < max_ages.size(); ++at) {
      old.push_back(age_deliveries(dice, memory, static_cast<Id>(at) + 1, ids, max_ages[at].value_or(1000h)));
      for (const Id id : delayed) old.back().erase(id);
      count += old.back().size();
    }
    REQUIRE(memory.subscriptions.expire() == count);
    REQUIRE(memory.subscriptions.expire() == 0);
    const Event probed = memory.row(dice.pick(ids));
    for (std::size_t at = 0; at < max_ages.size(); ++at) {
      Ids left = ids;
      std::erase_if(left, [&](Id id) { return old[at].contains(id); });
      REQUIRE(unfinished_deliveries(memory.tables, static_cast<Id>(at) + 1) == left);
      REQUIRE(memory.subscriptions.stats().at(at).expired == old[at].size());
      REQUIRE((memory.subscriptions.deliveries_of(probed).at(at).state == Delivery::State::expired) ==
              old[at].contains(probed.id));
    }
  });
}

TEST_CASE("a paced scan rests while nobody commits, and misses nothing that was committed while it ran") {
  for_each_seed(50, [](Dice& dice) {
    SubscribedStore memory;
    memory.subscribe(subscription_named("a"));
    const Ids ids = memory.append_queued(dice, 10);
    Duration stopwatch{0};
    subscribed::PacedScan<subscribed::TableScan> scan({10, 1s, 5s}, [&] { return stopwatch; });
    subscribed::Catalog catalog;
    std::int64_t commits = 0;
    std::set<Id> expected;
    Ids found;
    for (int step = 0; step < 20; ++step) {
      if (dice.percent(30)) {
        memory.tables.erase_marks({&*expected.insert(dice.pick(ids)).first, 1});
        ++commits;
      }
      const bool is_due = scan.time_until_step(commits) == Duration{0};
      const std::size_t before = found.size();
      scan.step_if_due(*memory.store, catalog, commits, dice.percent(50), found);
      if (!is_due) REQUIRE(found.size() == before);
      stopwatch += dice.one_of<Duration>({0s, 400ms, 2s});
    }
    for (int steps = 0; const std::optional<Duration> left = scan.time_until_step(commits); ++steps) {
      REQUIRE(steps < 5);
      stopwatch += *left;
      scan.step_if_due(*memory.store, catalog, commits, false, found);
    }
    REQUIRE(std::set(found.begin(), found.end()) == expected);
    REQUIRE(scan.time_until_step(std::nullopt));  // A store that can't tell of commits is scanned again and again.
  });
}

}  // namespace waybill::test
