// Local times in the nights when the clocks change.

#include "../../../backends/src/sql/times/time_zone.hpp"

#include "backends/sqlite_fixture.hpp"

namespace waybill::test {
namespace {

/// Checks that a row which is due at `local` in Berlin can be claimed at `utc`, and no earlier.
void check_due_in_berlin(const std::string& local, const std::string& utc) {
  INFO(local);
  StoreFile file;
  SQLite::Database program = file.other_program();
  program.exec("CREATE TABLE jobs (id INTEGER PRIMARY KEY, body TEXT, done INTEGER DEFAULT 0, due TEXT)");
  program.exec("INSERT INTO jobs (body, due) VALUES ('{}', '" + local + "')");
  TableModel model;
  model.table = "jobs";
  model.columns = {{"event_payload", "body"}, {"publish_status", "done"}, {"next_retry_time", "due"}};
  model.status.pending = {"0"};
  model.status.succeeded = {"1"};
  file.options.table = model;
  file.options.time_zone = "Europe/Berlin";
  const Timestamp due = parse_time(utc).value();
  file.clock->set(due - 1s);
  const auto store = file.create();
  CHECK(store->query({}, {}).at(0).next_retry_time == due);
  CHECK(store->claim(claim_request()).events.empty());
  file.clock->set(due);
  CHECK(store->claim(claim_request()).events.size() == 1);
}

TEST_CASE("in an existing table, a due time that daylight saving skips is read with the earlier offset") {
  check_due_in_berlin("2027-03-28 01:59:59", "2027-03-28T00:59:59Z");
  check_due_in_berlin("2027-03-28 02:00:00", "2027-03-28T01:00:00Z");
  check_due_in_berlin("2027-03-28 02:30:00", "2027-03-28T01:30:00Z");
  check_due_in_berlin("2027-03-28 03:00:00", "2027-03-28T01:00:00Z");
}

TEST_CASE("in an existing table, a due time that daylight saving repeats is read as the later instant") {
  check_due_in_berlin("2027-10-31 01:59:59", "2027-10-30T23:59:59Z");
  check_due_in_berlin("2027-10-31 02:00:00", "2027-10-31T01:00:00Z");
  check_due_in_berlin("2027-10-31 02:30:00", "2027-10-31T01:30:00Z");
}

TEST_CASE("a local time that daylight saving skips is converted to the moment of the clock change") {
  const auto berlin = backends::TimeZone::find_or_throw("Europe/Berlin");
  const Timestamp change = parse_time("2027-03-28T01:00:00Z").value();
  const Timestamp first_skipped = parse_time("2027-03-28T02:00:00Z").value();  // A local time has the same digits.
  CHECK(berlin->from_steady(first_skipped - 1s) == change - 1s);
  for (const Duration into : {0min, 10min, 59min, 60min}) CHECK(berlin->from_steady(first_skipped + into) == change);
  CHECK(berlin->from_steady(first_skipped + 61min) == change + 1min);
}

TEST_CASE("conversion to local time is monotonic and reversible across daylight saving changes") {
  const auto berlin = backends::TimeZone::find_or_throw("Europe/Berlin");
  for (const char* change : {"2027-03-28T01:00:00Z", "2027-10-31T01:00:00Z"})
    for (Duration away = -3h; away < 3h; away += 10min) {
      const Timestamp time = parse_time(change).value() + away;
      CHECK(berlin->to_steady(time) < berlin->to_steady(time + 10min));
      CHECK(berlin->from_steady(berlin->to_steady(time)) == time);
    }
}

}  // namespace
}  // namespace waybill::test
