// How claims meet PostgreSQL: transactions, plans, locks and notifications.

#include <future>

#include "core/internal/store_services.hpp"
#include "core/internal/write_once_table.hpp"
#include "support/catch.hpp"
#include "support/patience.hpp"
#include "support/postgres_server.hpp"
#include "support/store_calls.hpp"

namespace waybill::test {
namespace {

using namespace std::chrono_literals;

std::string inserting(int first, int last) {
  return "INSERT INTO biz_outbox_event (event_no, aggregate_type, aggregate_id, event_type, event_source, "
         "publish_channel, event_payload) SELECT 'e' || n, 'ORDER', n % 50, 'PAID', 'shop', 'MQ', '1' "
         "FROM generate_series(" +
         std::to_string(first) + ", " + std::to_string(last) + ") AS n";
}

std::vector<Settlement> successes_of(const std::vector<Event>& events) {
  std::vector<Settlement> settlements;
  settlements.reserve(events.size());
  for (const Event& event : events) {
    settlements.push_back(settlement_of(event, Command::succeed));
    settlements.back().skip_locked = true;
  }
  return settlements;
}

TEST_CASE_METHOD(PostgresDatabase,
                 "a locked row keeps only its own event from being acknowledged, and the next batch is claimed",
                 "[claim]") {
  const auto store = open_postgres(options());
  run(inserting(1, 4));
  const std::vector<Event> first = store->claim(claim_request(2)).events;
  run("BEGIN; SELECT FROM biz_outbox_event WHERE event_no = 'e1' FOR UPDATE");
  const ExchangeResult result = store->exchange(successes_of(first), claim_request(2));
  CHECK(result.settled == std::vector{SettleStatus::locked, SettleStatus::applied});
  CHECK(numbers_of(result.claimed.events) == std::vector<std::string>{"e3", "e4"});
}

TEST_CASE_METHOD(PostgresSchema, "plans made for an empty table read few rows of a full one", "[claim]") {
  constexpr int kRounds = 20;
  ClaimRequest request = claim_request(50);
  request.ordering = GENERATE(Ordering::none, Ordering::aggregate);
  if (GENERATE(false, true)) request.partitions.bits >>= 1U;  // Such claims take several statements.
  {
    const auto store = init();
    run("ALTER TABLE biz_outbox_event SET (autovacuum_enabled = off); ANALYZE biz_outbox_event");
    for (int round = 0; round < kRounds; ++round) {
      if (round == kRounds / 2) run(inserting(100, 20'000));
      if (round < kRounds / 2) run(inserting(round, round));
      // A store sweeps from the front once a second, so how often it does would else depend on the machine's load.
      if (round % 2 == 1) ++request.full_scan;
      const std::vector<Event> events = store->claim(request).events;
      REQUIRE((round < kRounds / 2 || events.size() == request.limit));
      ClaimRequest next = claim_request(1);
      next.full_scan = request.full_scan;
      (void)store->exchange(successes_of(events), next);
      run("UPDATE biz_outbox_event SET publish_status = 2 WHERE publish_status + 0 = 1 AND deleted + 0 = 0");
    }
  }
  // A session reports its counts when it ends, at the latest.
  const std::string scans = "SELECT idx_scan FROM pg_stat_user_indexes WHERE indexrelid = 'idx_outbox_new'::regclass";
  REQUIRE(eventually([&] { return std::stoi(value(scans)) >= 2 * kRounds; }));
  CHECK(std::stoi(value(
            "SELECT SUM(idx_tup_read) FROM pg_stat_user_indexes WHERE relid = 'biz_outbox_event'::regclass")) < 20'000);
}

TEST_CASE_METHOD(PostgresDatabase,
                 "an event waits for an earlier one of its aggregate that was inserted with a low explicit id",
                 "[claim]") {
  const auto insert = [&](int id, const std::string& aggregate, int status) {
    run("INSERT INTO biz_outbox_event (id, event_no, aggregate_type, aggregate_id, event_type, event_source, "
        "publish_channel, event_payload, publish_status) VALUES (" +
        std::to_string(id) + ", 'e" + std::to_string(id) + "', 'ORDER', '" + aggregate +
        "', 'PAID', 'shop', 'MQ', '1', " + std::to_string(status) + ")");
  };
  insert(1, "other", 2);
  insert(1'000'000, "other", 2);
  const auto store = open_postgres(options());
  ClaimRequest request = claim_request();
  request.ordering = Ordering::aggregate;
  // Claims of some partitions take several statements.
  if (GENERATE(false, true))
    request.partitions.bits = std::uint64_t{1} << (Partitions::hash_of("a") % Partitions::kCount);
  for (; request.full_scan < 3; ++request.full_scan) REQUIRE(store->claim(request).events.empty());
  --request.full_scan;
  insert(500'000, "a", 0);
  insert(2'000'000, "a", 0);
  CHECK(store->services().write_once_table()->list_new({.limit = 10, .most_blockers = 10}).ids ==
        std::vector<std::int64_t>{500'000, 2'000'000});
  Numbers claimed;
  REQUIRE(eventually([&] { return !(claimed = numbers_of(store->claim(request).events)).empty(); }));
  CHECK(claimed == Numbers{"e500000", "e2000000"});
}

TEST_CASE_METHOD(PostgresSchema, "an INSERT sends NOTIFY only while a relay is idle, and wakes it", "[claim]") {
  (void)init();
  PostgresOptions rarely = options();
  rarely.look_every = kForever;
  const auto store = open_postgres(rarely);
  run("LISTEN waybill_" + value("SELECT 'biz_outbox_event'::regclass::oid"));
  const auto notifies = [&](int number) {
    run(inserting(number, number));
    run("SELECT 1");
    const std::unique_ptr<PGnotify, decltype(&PQfreemem)> heard(PQnotifies(handle()), PQfreemem);
    return heard != nullptr;
  };
  CHECK_FALSE(notifies(1));
  REQUIRE(store->claim(claim_request()).events.size() == 1);
  while (store->wait_for_work(1ms)) continue;
  auto woken = std::async(std::launch::async, [&] { return store->wait_for_work(kForever); });
  const std::string sleepers =
      "SELECT COUNT(*) FROM pg_locks WHERE locktype = 'advisory' AND objid = 'biz_outbox_event'::regclass";
  CHECK(eventually([&] { return value(sleepers) != "0"; }));
  CHECK(notifies(2));
  CHECK(woken.get());
  REQUIRE(store->claim(claim_request()).events.size() == 1);
  CHECK_FALSE(notifies(3));
}

TEST_CASE_METHOD(PostgresDatabase, "the server and the relay agree on an aggregate's partition", "[claim]") {
  for (const std::string id : {"", "1", "order-4711", "订单 9", "0f8fad5b-d9cb-469f-a165-70867728950e"})
    CHECK(value("SELECT waybill_partition('" + id + "')") ==
          std::to_string(Partitions::hash_of(id) % Partitions::kCount));
}

}  // namespace
}  // namespace waybill::test
