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

  /// The trigger that wakes relays takes a shared one.
  [[nodiscard]] std::string locks() {
    return value(
        "SELECT count(*) FROM pg_locks WHERE locktype = 'advisory' AND mode = 'ExclusiveLock' AND pid = "
        "pg_backend_pid()");
  }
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

TEST_CASE_METHOD(PostgresDatabase, "a transaction takes no more than its share of the server's locks", "[outbox]") {
  PostgresProgram program(options());
  const int share = std::stoi(value("SHOW max_locks_per_transaction"));
  program.run("BEGIN");
  for (int number = 0; number < 2 * share; ++number)
    (void)program.outbox.append(make_event("same" + std::to_string(number), "share"));
  CHECK(program.locks() == "1");
  (void)program.outbox.append(make_events("many", 20'000));
  program.run("SELECT waybill_append('n' || n, 'ORDER', 'n' || n, 'PAID', '{}') FROM generate_series(1, 200) AS n");
  CHECK(std::abs(std::stoi(program.locks()) - share) <= 1);  // A key may have fewer than 16 digits.
  program.run("ROLLBACK; BEGIN");
  (void)program.outbox.append(make_event("next", "share"));
  CHECK(program.locks() == "1");
}

}  // namespace
}  // namespace waybill::test
