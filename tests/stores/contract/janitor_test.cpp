#include "waybill/janitor.hpp"

#include <future>

#include "contract/contract_fixture.hpp"

namespace waybill::test {
namespace {

bool never_rests(Duration /*time*/) { return true; }

TEST_CASE_METHOD(Contract, "replacing a metadata entry is an atomic compare-and-swap", "[notes]") {
  CHECK_FALSE(store->replace_note("n", "a", "b"));
  CHECK_FALSE(store->note("n"));
  const auto add_ten = [](IEventRepository* own) {
    for (int added = 0; added < 10;)
      if (const std::string seen = own->note("n").value_or(""); own->replace_note("n", seen, seen + "x")) ++added;
  };
  const auto other = database->open();
  auto beside = std::async(std::launch::async, add_ten, other.get());
  add_ten(store.get());
  beside.get();
  CHECK_FALSE(store->replace_note("n", std::string(20, 'X'), ""));
  CHECK(store->note("n") == std::string(20, 'x'));
}

TEST_CASE_METHOD(Archiving,
                 "maintenance archives and purges as the retention says, and the daily counts include every event",
                 "[janitor][built-in]") {
  const auto own = database->open();
  Janitor janitor(*own, {{24h, 48h}, "a"}, never_rests);
  (void)add_dead("dead");
  EventFilter pending;
  pending.statuses = {Status::pending};
  for (int day = 0; day < 4; ++day) {
    append_many("E", 40 * day + 1, 40 * day + 40);
    REQUIRE(store->cancel(pending, "no", 40) == 40);
    clock().advance(24h);
    CHECK(janitor.pass().errors.empty());
  }
  const Stats stats = store->stats({});
  CHECK(std::vector{stats.dead, stats.of(Status::cancelled), stats.archived, stats.purged} ==
        std::vector<std::uint64_t>{1, 40, 40, 80});
  std::uint64_t counted = 0;
  for (const DailyCount& day : store->daily_stats({})) counted += day.count;
  CHECK(counted == 161);
}

TEST_CASE_METHOD(Contract, "a purge removes two events for each one that is written meanwhile", "[janitor]") {
  append_many("old", 1, 500);
  EventFilter pending;
  pending.statuses = {Status::pending};
  REQUIRE(store->cancel(pending, "no", 500) == 500);
  clock().advance(48h);
  std::vector<std::uint64_t> left_at_pause;
  const auto write_once_and_watch = [&](Duration /*time*/) {
    left_at_pause.push_back(store->stats({}).of(Status::cancelled));
    if (left_at_pause.size() == 1) append_many("new", 1, 200);
    return left_at_pause.size() < 3;
  };
  const auto own = database->open();
  CHECK(Janitor(*own, {{{}, 24h}, "a"}, write_once_and_watch).pass().errors.empty());
  REQUIRE(left_at_pause.size() == 3);
  CHECK(left_at_pause[0] - left_at_pause[2] >=
        400);  // The step after the writes learns of them, and the next one pays.
}

TEST_CASE_METHOD(Archiving, "maintenance that only updates the daily counts does not pause, so a drain need not wait",
                 "[janitor][built-in]") {
  append_many("E", 1, 3);
  int pauses = 0;
  Janitor janitor(*store, {{}, "a"}, [&](Duration /*time*/) { return ++pauses > 0; });
  CHECK(janitor.pass().days == 1);
  CHECK(pauses == 0);
}

TEST_CASE_METHOD(Contract, "only one process does maintenance, and another takes over when it goes silent or resigns",
                 "[janitor]") {
  const auto own = database->open();
  Janitor first(*own, {{{}, 1s}, "a", 1min}, never_rests);
  Janitor second(*store, {{{}, 1s}, "b", 1min}, never_rests);
  int number = 0;
  const auto purged_by = [&](Janitor& janitor, Duration later) {
    (void)add_in(Status::succeeded, "E" + std::to_string(++number));
    clock().advance(later);
    const JanitorReport report = janitor.pass();
    CHECK(report.errors.empty());
    return report.purged;
  };
  CHECK(purged_by(first, 1min) == 1);
  CHECK(purged_by(second, 1min) == 0);
  CHECK(purged_by(second, 2min) == 2);
  CHECK(purged_by(first, 10s) == 0);
  second.resign();
  CHECK(purged_by(first, 10s) == 2);
  clock().advance(-48h);  // the first one's turn is far in the future now
  CHECK(purged_by(second, 10s) == 1);
}

}  // namespace
}  // namespace waybill::test
