// The scans for pending events that fan-out has passed, against the list of those that a test has hidden from it.

#include <set>

#include "features/subscriptions/scans.hpp"
#include "models/sqlite_files.hpp"
#include "models/trial.hpp"
#include "support/subscribers.hpp"

namespace waybill::test {
namespace {

template <class Scan>
std::set<Id> found_by(IEventRepository& store, Scan& scan) {
  subscribed::Catalog catalog;
  Ids found;
  for (int steps = 0; subscribed::scan_step(store, catalog, scan, found).has_more; ++steps) REQUIRE(steps < 20);
  return {found.begin(), found.end()};
}

}  // namespace

TEST_CASE("scans find each pending event that was committed late, and the quick one each that is due") {
  const SqliteFiles files;
  for_each_seed(75, [&](Dice& dice) {
    const auto store = open_sqlite(files.empty_store(std::make_shared<ManualClock>()));
    Subscriptions subscriptions(*store);
    REQUIRE(subscriptions.add(subscription_named("a", {"no event has this topic"})));
    std::vector<NewEvent> events = make_events("e", dice.one_of({20, 90, 200, 1200}));
    const int delayed_share = dice.one_of({0, 30, 95, 95});
    for (NewEvent& event : events)
      if (dice.percent(delayed_share)) event.next_retry_time = kNow + dice.one_of<Duration>({-1h, 0s, 1s, 1h, 2h});
    (void)store->append(events);
    subscriptions.update();
    std::set<Id> late;
    std::set<Id> due;
    for (const Event& event : dice.some_of(all_events(*store), 20)) {
      late.insert(event.id);
      if (is_due(event, kNow)) due.insert(event.id);
    }
    ISubscriptionTables& tables = *store->subscription_tables();
    tables.write([&] { tables.erase_marks(Ids(late.begin(), late.end())); });

    subscribed::DueScan quick;
    const std::set<Id> found = found_by(*store, quick);
    REQUIRE(std::includes(found.begin(), found.end(), due.begin(), due.end()));
    REQUIRE(std::includes(late.begin(), late.end(), found.begin(), found.end()));
  });
}

}  // namespace waybill::test
