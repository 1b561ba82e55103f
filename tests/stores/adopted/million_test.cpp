// A table that has seen much: what was delivered long ago costs a claim nothing.

#include <sqlite3.h>

#include <cstdint>

#include "adopted/tables.hpp"
#ifdef WAYBILL_WITH_MYSQL
#include <dlfcn.h>
#include <mysql.h>

namespace {
thread_local MYSQL* last_preparing = nullptr;
}

// The linker takes this before the library's: only a session itself can say what it has read.
extern "C" MYSQL_STMT* STDCALL mysql_stmt_init(MYSQL* connection) {
  static const auto init = reinterpret_cast<decltype(mysql_stmt_init)*>(::dlsym(RTLD_NEXT, "mysql_stmt_init"));
  last_preparing = connection;
  return init(connection);
}
#endif

namespace waybill::test {
namespace {

constexpr int kPending = 100;
constexpr int kDelivered = 30'000;

void place_orders(Shop& shop) {
  std::string rows;
  for (int i = 0; i < kPending; ++i) rows += (i == 0 ? "('" : ", ('") + std::to_string(i) + "', 'ORDER_CREATED', '{}')";
  shop.run("INSERT INTO outbox (business_id, message_type, payload) VALUES " + rows);
}

void fill(Shop& shop, const std::string& status = "SENT") {
  const std::string count = std::to_string(kDelivered);
  const std::string numbers =
      "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < " + count + ") ";
  const std::string insert = "INSERT INTO outbox (business_id, message_type, payload, status) ";
  const std::string rows = "SELECT i, 'ORDER_CREATED', '{}', '" + status + "' FROM n";
  if (shop.is_sqlite()) {
    shop.run(numbers + insert + rows);
  } else {
    shop.run("SET " + std::string(shop.is_mariadb() ? "max_recursive_iterations" : "cte_max_recursion_depth") + " = " +
             std::to_string(kDelivered + 1));
    shop.run(insert + numbers + rows);
  }
  shop.run(shop.is_sqlite() ? "ANALYZE" : "ANALYZE TABLE outbox");
}

/// The work of a store that is opened while this lives: SQLite's steps, or the rows that a server has read.
class WorkMeter {
 public:
  WorkMeter() { sqlite3_auto_extension(reinterpret_cast<void (*)()>(&watch)); }
  ~WorkMeter() { sqlite3_cancel_auto_extension(reinterpret_cast<void (*)()>(&watch)); }
  WorkMeter(const WorkMeter&) = delete;
  WorkMeter& operator=(const WorkMeter&) = delete;

  [[nodiscard]] std::int64_t read(const Shop& shop) const {
    if (shop.is_sqlite()) return steps_;
    std::int64_t rows = 0;
#ifdef WAYBILL_WITH_MYSQL
    REQUIRE(mysql_query(last_preparing, "SHOW SESSION STATUS LIKE 'Handler_read%'") == 0);
    MYSQL_RES* result = mysql_store_result(last_preparing);
    while (MYSQL_ROW row = mysql_fetch_row(result)) rows += std::stoll(row[1]);
    mysql_free_result(result);
#endif
    return rows;
  }

 private:
  static int step(void* /*unused*/) {
    ++steps_;
    return 0;
  }
  static int watch(sqlite3* db, char** /*error*/, const sqlite3_api_routines* /*api*/) {
    sqlite3_progress_handler(db, 1, &step, nullptr);
    return SQLITE_OK;
  }
  static inline thread_local std::int64_t steps_ = 0;
};

/// Of a store's first cycle, which searches the whole table, and of its second.
std::int64_t work_of_two_cycles(Shop& shop, const ClaimRequest& request) {
  const WorkMeter meter;
  shop.run("DELETE FROM waybill_delivery");
  const auto store = shop.open(model_of("outbox"));
  const std::int64_t before = meter.read(shop);
  for (int round = 0; round < 2; ++round) {
    place_orders(shop);
    std::vector<Settlement> settlements;
    for (const Event& event : store->claim(request).events)
      settlements.push_back(settlement_of(event, Command::succeed));
    CHECK(store->settle(settlements).size() == kPending);
  }
  return meter.read(shop) - before;
}

TEST_CASE_METHOD(InShops, "adopted: a claim reads none of the rows that were delivered") {
  create_local_message_table(*shop);
  (void)shop->open(model_of("outbox"), OpenMode::create);
  const std::int64_t unordered = work_of_two_cycles(*shop, claim_request(kPending));
  const std::int64_t ordered = work_of_two_cycles(*shop, ordered_request());
  REQUIRE(unordered > kPending);
  fill(*shop);
  CHECK(work_of_two_cycles(*shop, claim_request(kPending)) < unordered + kDelivered / 2);
  CHECK(work_of_two_cycles(*shop, ordered_request()) < ordered + kDelivered / 2);
}

TEST_CASE_METHOD(InShops,
                 "adopted: the first claims of a backlog do not read all of it, and any row can be cancelled") {
  create_local_message_table(*shop);
  shop->run("DROP INDEX idx_status_create", "DROP INDEX idx_status_create ON outbox");
  shop->run("CREATE INDEX idx_status ON outbox (status)");
  fill(*shop, "PENDING");
  (void)shop->open(model_of("outbox"), OpenMode::create);
  const WorkMeter meter;
  const auto store = shop->open(model_of("outbox"));
  const std::int64_t before = meter.read(*shop);
  const ClaimRequest request = GENERATE(claim_request(10), ordered_request());
  for (int claims = 0; claims < 2; ++claims) CHECK(store->claim(request).events.size() == request.limit);
  // SQLite takes some hundred steps to register a row.
  CHECK(meter.read(*shop) - before < (shop->is_sqlite() ? 40 : 1) * kDelivered);
  EventFilter late;
  late.event_no = "outbox:20000";
  CHECK(store->cancel(late, "not wanted", 10) == 1);
}

TEST_CASE_METHOD(InShops, "adopted: without a status, not even the start of a relay reads the delivered rows") {
  create_local_message_table(*shop);
  fill(*shop);
  TableModel model;
  model.table = "outbox";
  model.columns = {{"event_payload", "payload"}};
  model.skip_existing = true;
  (void)shop->open(model, OpenMode::create);
  place_orders(*shop);
  const WorkMeter meter;
  const std::int64_t before = shop->is_sqlite() ? meter.read(*shop) : 0;
  const auto store = shop->open(model);
  CHECK(store->claim(claim_request(kPending)).events.size() == kPending);
  CHECK(meter.read(*shop) - before < (shop->is_sqlite() ? 3 : 1) * kDelivered);
}

}  // namespace
}  // namespace waybill::test
