// Plain SQL may put a value of any type into any column.

#include <algorithm>

#include "backends/sqlite_fixture.hpp"

namespace waybill::test {
namespace {

class OddRows {
 protected:
  /// False: the table refuses it.
  bool set(const std::string& number, const std::string& assignment) {
    return program.tryExec("UPDATE biz_outbox_event SET " + assignment + " WHERE event_no = '" + number + "'") == 0;
  }
  void add(const std::string& number_in_sql, const std::string& more = {}) {
    append(*store, make_event("new", "1"));
    REQUIRE(set("new", "event_no = " + number_in_sql + more));
  }
  bool doctor_warns() {
    const auto findings = store->diagnose();
    return std::any_of(findings.begin(), findings.end(),
                       [](const Finding& one) { return one.name == "types" && one.level != Finding::Level::ok; });
  }

  StoreFile file;
  std::unique_ptr<IEventRepository> store = file.create();
  SQLite::Database program = file.other_program();
};

TEST_CASE_METHOD(OddRows, "a row with an odd value in any column is refused, delivered once, or reported by doctor") {
  const ClaimRequest request = GENERATE(claim_request(), ordered_request());
  for (const std::string& column : rows_of(program, "SELECT name FROM pragma_table_info('biz_outbox_event')"))
    for (const char* value : {"1.5", "'text'", "x'7b7d'", "-7", "2147483647", "4294967297", "1e300"}) {
      INFO(column << " = " << value);
      program.exec("DELETE FROM biz_outbox_event");
      append_many(*store, "E", 3);
      // The value is 2038, in seconds.
      if (column == "next_retry_time" && value == std::string("2147483647")) continue;
      if (!set("E2", column + " = " + value)) continue;
      const std::vector<Event> claimed = store->claim(request).events;
      for (const Event& event : claimed) REQUIRE(succeed(*store, event) == SettleStatus::applied);
      REQUIRE(claimed.size() == (column == "deleted" || column == "publish_status" ? 2 : 3));
      REQUIRE(store->backlog().depth() == 0);
      if (column == "deleted" || column == "publish_status" || column == "event_version")
        if (number_of(program, std::string("SELECT typeof(") + value + ") <> 'integer'") != 0) REQUIRE(doctor_warns());
    }
}

TEST_CASE_METHOD(OddRows, "a row in progress with a corrupt version or owner is delivered after its lease expires") {
  append(*store, make_event("E1"));
  REQUIRE(store->claim(claim_request()).events.size() == 1);
  REQUIRE(set("E1", GENERATE(as<std::string>{}, "version = 2.5", "version = 2147483648", "version = 'x'",
                             "locked_by = NULL", "locked_by = x'41'")));
  file.clock->advance(1h);
  CHECK(settle(*store, {store->expired(1).at(0).token, Command::expire, store->now(), "over", false}) ==
        SettleStatus::applied);
  CHECK(deliver_all(*store) == Numbers{"E1"});
}

TEST_CASE_METHOD(OddRows, "an event number stored once as TEXT and once as BLOB is delivered only once") {
  const bool bytes_first = GENERATE(true, false);
  const bool same = GENERATE(true, false);
  const int stage = GENERATE(0, 1, 2);
  add(bytes_first ? "CAST('N' AS BLOB)" : "'N'");
  if (stage >= 1) REQUIRE(deliver_all(*store) == Numbers{"N"});
  if (stage == 2) REQUIRE(store->archive(store->now() + 1h, 10) == 1);
  CHECK(append(*store, make_event("N", "1")).status == AppendStatus::duplicate);
  CHECK(append(*store, make_event("N", "2")).status == AppendStatus::conflict);
  add(bytes_first ? "'N'" : "CAST('N' AS BLOB)", same ? "" : ", event_payload = '1'");
  append(*store, make_event("good"));
  CHECK(deliver_all(*store) == (stage == 0 ? Numbers{"N", "good"} : Numbers{"good"}));
  CHECK(store->stats({}).of(same ? Status::cancelled : Status::failed) == 1);
  if (stage < 2) CHECK(status_of(*store, "N") == Status::succeeded);
  EventFilter by_number;
  by_number.event_no = "N";
  CHECK(store->cancel(by_number, "", 10) == (same ? 0 : 1));
}

TEST_CASE_METHOD(OddRows, "an aggregate stays in order when its type or id is stored as a BLOB in some rows") {
  const auto ways = {"", ", aggregate_id = x'31'", ", aggregate_type = CAST('ORDER' AS BLOB)"};
  add("'E1'", GENERATE_COPY(from_range(ways)));
  add("'E2'", GENERATE_COPY(from_range(ways)));
  const Event first = store->claim(ordered_request(1)).events.at(0);
  CHECK(file.open()->claim(ordered_request()).events.empty());
  succeed(*store, first);
  CHECK(numbers_of(store->claim(ordered_request()).events) == Numbers{"E2"});
}

}  // namespace
}  // namespace waybill::test
