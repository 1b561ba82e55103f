// PostgresOutbox cancels and reschedules delayed events, and locks the aggregates of those that it appends.

#include "support/outbox_changes.hpp"

#include "support/postgres_server.hpp"
#include "waybill/backends/postgres_outbox.hpp"

namespace waybill::test {
namespace {

struct PostgresProgram : PostgresClient {
  explicit PostgresProgram(const PostgresOptions& options, const PostgresOutbox::Options& own = {})
      : PostgresClient(options), outbox(handle(), own) {}
  PostgresOutbox outbox;
};

TEST_CASE_METHOD(PostgresDatabase, "a cancel or reschedule is done, too late or unknown", "[outbox]") {
  PostgresProgram program(options());
  program.run(GENERATE("SET default_transaction_isolation = 'read committed'",
                       "SET default_transaction_isolation = serializable"));
  check_answers_to_changes(program, *open_postgres(options()));
}

TEST_CASE_METHOD(PostgresDatabase, "a change that is committed after the due time holds everywhere", "[outbox]") {
  PostgresProgram program(options());
  check_change_that_commits_late(program, *open_postgres(options()));
}

TEST_CASE_METHOD(PostgresDatabase, "a cancel that waits for the row beyond the due time is too late", "[outbox]") {
  PostgresProgram program(options());
  PostgresProgram holder(options());
  check_cancel_that_waits_too_long(program, holder, *open_postgres(options()));
}

TEST_CASE_METHOD(PostgresDatabase, "the events of an aggregate have the order of their commits", "[outbox]") {
  const auto make_program = [&] { return std::make_unique<PostgresProgram>(options()); };
  CHECK(writers_keep_commit_order(make_program, *open_postgres(options()), GENERATE(false, true)));
}

TEST_CASE_METHOD(PostgresDatabase, "the library and waybill_append take the same lock, unless they decline",
                 "[outbox]") {
  const std::string by_function = "SELECT waybill_append('second', 'ORDER', 'lock \"ä\"', 'PAID', '{}')";
  PostgresProgram first(options());
  first.run("BEGIN");
  (void)first.outbox.append(make_event("first", "lock \"ä\""));
  run("SET lock_timeout = 50");
  CHECK_THROWS_WITH(run(by_function), Catch::Contains("lock timeout"));
  run("SET waybill.lock_aggregates = off");
  CHECK(value(by_function) == "inserted");
  PostgresProgram declining(options(), {.lock_aggregates = false});
  declining.run("BEGIN; SET lock_timeout = 50");
  CHECK(declining.outbox.append(make_event("third", "lock \"ä\"")).status == AppendStatus::inserted);
}

TEST_CASE_METHOD(PostgresDatabase, "a transaction locks any number of aggregates, and no others", "[outbox]") {
  PostgresProgram program(options());
  program.run("BEGIN");
  (void)program.outbox.append(make_events("many", 200));
  program.run("SELECT waybill_append('n' || n, 'ORDER', 'n' || n, 'PAID', '{}') FROM generate_series(1, 200) AS n");
  run("SET lock_timeout = 50");
  for (const std::string order : {"id-many200", "n200"})
    CHECK_THROWS_WITH(run("SELECT waybill_append('next', 'ORDER', '" + order + "', 'PAID', '{}')"),
                      Catch::Contains("lock timeout"));
  CHECK(value("SELECT waybill_append('next', 'ORDER', 'other', 'PAID', '{}')") == "inserted");
  program.run("ROLLBACK");
}

TEST_CASE_METHOD(PostgresDatabase, "the table of locks outlives a purge, and is trimmed once it is large", "[outbox]") {
  PostgresProgram program(options());
  check_trimming_of_locks(
      program, *open_postgres(options()), [&] { return std::stoi(value("SELECT count(*) FROM waybill_lock")); },
      [&] { run("INSERT INTO waybill_lock SELECT n::bigint << 46 FROM generate_series(-131072, 131071) AS n"); });
}

}  // namespace
}  // namespace waybill::test
