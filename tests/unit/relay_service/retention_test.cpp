// Retention and daily counts beside other work, and what a store's maintenance reports.

#include <filesystem>

#include "core/internal/background_maintenance.hpp"
#include "core/internal/notes.hpp"
#include "relay_service/service_fixture.hpp"
#include "support/subscribers.hpp"
#include "waybill/janitor.hpp"
#include "waybill/writer_findings.hpp"

namespace waybill::test {
namespace {

/// The maintenance of a SQL store.
struct PlayedCare final : detail::StoreServices {
  using StoreServices::StoreServices;
  std::size_t count_due(Removal /*removal*/, Timestamp /*before*/, std::size_t /*most*/) override {
    fail_if_told();
    return due;
  }
  std::vector<Finding> writer_findings() override {
    fail_if_told();
    return {{Finding::Level::warning, "trigger", "a trigger is missing", "create it"}};
  }
  void fail_if_told() const {
    if (failure) throw StorageError(*failure, "the table does not allow it");
  }

  std::size_t due{1};
  std::optional<ErrorCode> failure;
};

class Cleaning : InVirtualTime, public WatchedStore {
 protected:
  static constexpr const char* kTurn = "upkeep - 1h";

  /// Leaves so many events that a purge has to take.
  void finish_long_ago(int count) {
    REQUIRE(plain->append(make_events("e", count)).size() == static_cast<std::size_t>(count));
    finish_by_route(*plain);
    clock->advance(2h);
  }
  JanitorReport pass() { return Janitor(*store, {retention, "a"}, rest).pass(); }
  void give_turn_to_another() { plain->set_note(kTurn, format_time(clock->now() + 10min) + " b"); }

  Retention retention{.purge_after = 1h};
  Janitor::Rest rest{[](Duration) { return true; }};
  PlayedCare sql_care{*plain};
  const LogSink no_log{[](LogLevel, std::string_view) {}};
};

std::ptrdiff_t count_threads() {
  return std::distance(std::filesystem::directory_iterator{"/proc/self/task"}, std::filesystem::directory_iterator{});
}

}  // namespace

TEST_CASE_METHOD(Cleaning, "maintenance purges in several steps, and writes its lease only once") {
  finish_long_ago(100);
  CHECK(pass().purged == 100);
  CHECK(calls.count("purge") > 2);
  CHECK(calls.count(std::string("read ") + kTurn) == 2);
  CHECK(calls.count("write") == 1);
}

TEST_CASE_METHOD(Cleaning, "maintenance takes larger steps when there is much to purge") {
  for (int part = 0; part < 100; ++part) {
    (void)plain->append(make_events("e" + std::to_string(part) + "-", 100));
    finish_by_route(*plain);
  }
  clock->advance(2h);
  CHECK(pass().purged == 10'000);
  CHECK(calls.count("purge") < 35);
}

TEST_CASE_METHOD(Cleaning, "maintenance with nothing to do writes nothing") {
  care = &sql_care;
  sql_care.due = 0;
  CHECK(pass().errors.empty());
  CHECK(calls.count("purge") == 0);
  CHECK(calls.count("write") == 0);
}

TEST_CASE_METHOD(Cleaning, "maintenance removes nothing if no retention is set") {
  finish_long_ago(1);
  retention = {};
  const JanitorReport report = pass();
  CHECK(report.purged + report.archived == 0);
  CHECK(calls.count("purge") == 0);
}

TEST_CASE_METHOD(Cleaning, "maintenance that is told to stop takes no further step") {
  rest = [](Duration) { return false; };
  SECTION("of a purge") {
    finish_long_ago(100);
    CHECK(pass().purged < 100);
    CHECK(calls.count("purge") == 1);
  }
  SECTION("of the daily counts") {
    for (const NewEvent& event : make_events("e", 10)) {
      append(event);
      clock->advance(24h);
    }
    CHECK(pass().days < 10);
    CHECK(calls.count("rollup") == 1);
  }
}

TEST_CASE_METHOD(Cleaning, "maintenance backs off if another process has just taken it over") {
  care = &sql_care;
  finish_long_ago(1);
  calls.once(GENERATE("has read upkeep - 1h", "write"), [this] { give_turn_to_another(); });
  CHECK(pass().purged == 0);
  CHECK(plain->note(kTurn).value().ends_with(" b"));
}

TEST_CASE_METHOD(Cleaning, "another process can take over maintenance at once after a purge has failed") {
  care = &sql_care;
  finish_long_ago(1);
  calls.fail("purge", ErrorCode::denied);
  CHECK(pass().errors.size() == 1);
  CHECK(Janitor(*plain, {retention, "b"}, rest).pass().purged == 1);
}

TEST_CASE_METHOD(Cleaning, "an error of maintenance that repeats is recorded once an hour") {
  finish_long_ago(1);
  calls.fail("purge", ErrorCode::denied);
  const auto recorded_after = [&](Duration later) {
    clock->advance(later);
    CHECK(pass().errors.size() == 1);
    return plain->note(notes::kFailedPass).value();
  };
  const std::string first = recorded_after(0s);
  CHECK(recorded_after(59min) == first);
  CHECK(recorded_after(1min) != first);
}

TEST_CASE_METHOD(Cleaning, "maintenance still purges on a full disk, but not if the store is unavailable") {
  care = &sql_care;
  finish_long_ago(1);
  calls.fail("write", ErrorCode::unavailable);
  CHECK(pass().purged == 0);
  calls.fail("write", ErrorCode::full);
  CHECK(pass().purged == 1);
}

TEST_CASE_METHOD(Cleaning, "maintenance that can't read who is in charge reports the error and does nothing") {
  finish_long_ago(1);
  calls.fail("read", ErrorCode::unavailable);
  const JanitorReport report = pass();
  CHECK(report.errors.size() == 1);
  CHECK(report.purged == 0);
}

TEST_CASE_METHOD(Cleaning, "maintenance updates the daily counts once, and reports a failure") {
  append_numbered({"e1"});
  CHECK(pass().days == 1);
  CHECK(calls.count("rollup") == 1);
  clock->advance(1h);
  calls.fail("rollup", ErrorCode::busy);
  CHECK(pass().errors.size() == 1);
}

TEST_CASE_METHOD(Cleaning, "a retention that would delete too much, or that the table does not allow, is refused") {
  const auto refusal = [&](const Retention& ages) { return refusal_of([&] { check_retention(ages, watched); }); };
  CHECK(refusal({}) == "accepted");
  CHECK(calls.count("connect") == 0);
  CHECK(contains(refusal({.purge_after = 0s}), "must be above 0"));
  CHECK(contains(refusal({.archive_after = 2h, .purge_after = 1h}), "purge-after is shorter than archive-after"));
  care = &sql_care;
  sql_care.failure = ErrorCode::invalid;
  CHECK(refusal({.archive_after = 1h}) == "archive-after: the table does not allow it");
  sql_care.failure = ErrorCode::unavailable;
  CHECK(refusal({.archive_after = 1h}) == "accepted");
}

TEST_CASE_METHOD(Cleaning, "no maintenance thread starts if maintenance is off or deferred to the end of a drain") {
  const std::ptrdiff_t threads = count_threads();
  const BackgroundMaintenance off({retention, 0s}, watched, traits, no_log);
  const BackgroundMaintenance draining({retention}, watched, traits, no_log, true);
  CHECK(count_threads() <= threads);
}

TEST_CASE_METHOD(Cleaning, "a drain ends with a maintenance run, unless it was stopped") {
  finish_long_ago(1);
  const bool is_stopped = GENERATE(false, true);
  BackgroundMaintenance maintenance({retention}, watched, traits, no_log, true);
  if (is_stopped) maintenance.stop();
  maintenance.drained();
  CHECK(plain->find("e1").has_value() == is_stopped);
}

TEST_CASE_METHOD(Cleaning, "maintenance removes nothing that the store's rules would keep") {
  finish_long_ago(1);
  const bool purges = GENERATE(false, true);
  const std::string rule = purges ? "purge-after" : "archive-after";
  retention = purges ? Retention{.purge_after = 1h} : Retention{.archive_after = 1h};
  Janitor janitor(*store, {retention, "a"}, rest);
  for (const std::string age : {"never", "3h", "90m"}) {
    (void)change_rules(*plain, {{rule, age}});
    const JanitorReport report = janitor.pass();
    CHECK(report.purged + report.archived == (age == "90m" ? 1 : 0));
  }
}

TEST_CASE_METHOD(Cleaning, "maintenance removes nothing before its own retention is over, even if the rules allow it") {
  finish_long_ago(1);
  const auto by_rules = [](const StoreRules&) { return Retention{1h, 1h}; };
  const JanitorReport report = Janitor(*store, {{.purge_after = 3h}, "a", 10min, by_rules}, rest).pass();
  CHECK(report.purged + report.archived == 0);
}

TEST_CASE_METHOD(Cleaning, "a retention rule that changes during maintenance applies from the next step") {
  const std::string age = GENERATE("never", "3h", "");
  finish_long_ago(100);
  BackgroundMaintenance maintenance({}, watched, traits, no_log, true, change_rules(*plain, {{"purge-after", "1h"}}));
  calls.once("purge", [&] { (void)change_rules(*plain, {{"purge-after", age}}); });
  maintenance.drained();
  CHECK(plain->query({}, {}).size() == 100 - 32);
}

TEST_CASE_METHOD(Cleaning, "maintenance uses the current retention rules, or its own setting where there is no rule") {
  finish_long_ago(1);
  const MaintenanceOptions own{.retention = {.purge_after = GENERATE(as<std::optional<Duration>>{}, std::nullopt, 1h)}};
  BackgroundMaintenance maintenance(own, watched, traits, no_log, true, change_rules(*plain, {{"purge-after", "9h"}}));
  (void)change_rules(*plain, {{"purge-after", "8h"}});
  maintenance.drained();
  CHECK(plain->find("e1").has_value());
  (void)change_rules(*plain, {{"purge-after", own.retention.purge_after ? "" : "1h"}});
  maintenance.drained();
  CHECK_FALSE(plain->find("e1").has_value());
}

TEST_CASE_METHOD(Cleaning, "a process stops purging by its own setting when a new rule archives the events later") {
  finish_long_ago(1);
  BackgroundMaintenance maintenance({retention}, watched, traits, no_log, true);
  (void)change_rules(*plain, {{"archive-after", "9h"}});
  maintenance.drained();
  CHECK(plain->find("e1").has_value());
}

TEST_CASE_METHOD(Cleaning, "nothing is removed while the rules can't be read or understood") {
  finish_long_ago(1);
  retention.archive_after = 1h;
  SECTION("an error") { calls.fail("read rules", GENERATE(ErrorCode::denied, ErrorCode::schema, ErrorCode::corrupt)); }
  SECTION("a text") {
    plain->set_note("rules", GENERATE(R"({"purge-after":{"val)", "[]", R"({"purge-after":{"value":"1 moon"}})",
                                      R"({"archive-after":{"value":"1 moon"}})"));
  }
  const JanitorReport report = pass();
  CHECK(report.purged + report.archived == 0);
  CHECK_FALSE(report.errors.empty());
}

TEST_CASE_METHOD(Cleaning, "a preset does not set purge-after if the application created the outbox table") {
  plain->set_note(notes::kApplicationsOutbox, "yes");
  CHECK(change_rules(*plain, {{"preset", GENERATE("production", "device")}}).find("purge-after") == nullptr);
}

TEST_CASE_METHOD(Cleaning, "a preset's purge-after spares an application's table until the user confirms it") {
  finish_long_ago(1);
  clock->advance(std::chrono::days{7});
  (void)change_rules(*plain, {{"preset", "production"}});
  GENERATE(false, true) ? plain->set_note(notes::kApplicationsOutbox, "yes") : void(traits.has_existing_table = true);
  Janitor janitor(*store, {retention, "a"}, rest);
  const JanitorReport report = janitor.pass();
  CHECK(report.purged == 0);
  CHECK(contains(report.errors.at(0).what(), "`waybill rules purge-after=7d` confirms"));
  (void)change_rules(*plain, {{"purge-after", "7d"}});
  CHECK(janitor.pass().purged == 1);
}

TEST_CASE_METHOD(Cleaning, "writer_findings() is empty without privileges, and logging the findings needs no logger") {
  care = &sql_care;
  CHECK(writer_findings(*store).size() == 1);
  CHECK_NOTHROW(log_writer_findings(*store, {}));
  sql_care.failure = ErrorCode::denied;
  CHECK(writer_findings(*store).empty());
  sql_care.failure = ErrorCode::unavailable;
  CHECK_THROWS_AS(writer_findings(*store), StorageError);
}

}  // namespace waybill::test
