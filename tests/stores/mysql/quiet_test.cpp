// What a relay with little to do asks of the server, and that it overlooks nothing for asking less.

#include "core/internal/write_once_table.hpp"
#include "mysql/mysql_fixture.hpp"
#include "mysql/statement_trace.hpp"

namespace waybill::test {
namespace {

class Quiet : protected OnSharedServers {
 protected:
  /// Inserts events with the ids from `first` on. `due` is SQL for their next_retry_time.
  void insert(int first, int count, Status status = Status::pending, const std::string& due = "NULL",
              const std::string& topic = "open") {
    std::string rows;
    for (int id = first; id < first + count; ++id)
      rows += (rows.empty() ? "(" : ", (") + std::to_string(id) + ", 'e" + std::to_string(id) +
              "', 'ORDER', '1', 'PAID', 'shop', 'MQ', '{}', '" + topic + "', " +
              std::to_string(static_cast<int>(status)) + ", " + due + ")";
    database.run(
        "INSERT INTO biz_outbox_event (id, event_no, aggregate_type, aggregate_id, event_type, event_source, "
        "publish_channel, event_payload, topic, publish_status, next_retry_time) VALUES " +
        rows);
  }

  /// Claims and waits as a relay does that has nothing to do.
  void come_to_rest() {
    for (int round = 0; round < 2; ++round) REQUIRE(store->claim(request).events.empty());
    REQUIRE_FALSE(store->wait_for_work(0ms));
  }

  static std::size_t scans_prepared() {
    const std::set<std::string> sent = take_sent_statements();
    return static_cast<std::size_t>(std::count_if(sent.begin(), sent.end(), [](const std::string& text) {
      return text.find("idx_status_retry_time") != std::string::npos;
    }));
  }

  static constexpr const char* kPast = "UTC_TIMESTAMP() - INTERVAL 1 DAY";
  static constexpr const char* kFuture = "UTC_TIMESTAMP() + INTERVAL 1 DAY";
  std::unique_ptr<IEventRepository> store = open();
  ClaimRequest request = claim_request();
};

TEST_CASE_METHOD(Quiet, "an idle wait, and the claim after it, read the claim index with one statement", "[quiet]") {
  insert(1, 3, Status::failed);
  (void)take_sent_statements();
  (void)store->wait_for_work(0ms);
  CHECK(scans_prepared() == 1);
  come_to_rest();
  insert(10, 2);
  // With other terms the scans would need statements that are not prepared yet.
  request.ordering = GENERATE(Ordering::none, Ordering::aggregate);
  request.dead_head = DeadHead::skip;
  (void)take_sent_statements();
  CHECK(numbers_of(store->claim(request).events) == Numbers{"e10", "e11"});
  CHECK(scans_prepared() == (request.ordering == Ordering::none ? 0U : 1U));
}

TEST_CASE_METHOD(Quiet, "a relay's own acknowledgement does not wake it from its next idle wait", "[quiet]") {
  come_to_rest();
  insert(1, 1);
  REQUIRE(succeed(*store, store->claim(request).events.at(0)) == SettleStatus::applied);
  CHECK_FALSE(store->wait_for_work(0ms));
}

TEST_CASE_METHOD(Quiet, "a late commit wakes a waiting relay and is claimed, despite many other rows in the index",
                 "[quiet]") {
  request.routes = {{RoutePattern::parse("MQ:open"), true}};
  const int others = GENERATE(3, 40);
  insert(100, others, Status::pending, "NULL", "closed");
  insert(200, 40, Status::pending, kFuture);
  insert(300, 40, Status::failed);
  for (const auto& [id, due] : {std::pair{2, "NULL"}, std::pair{1, kPast}}) {
    come_to_rest();
    insert(id, 1, Status::pending, due);
    CHECK(store->wait_for_work(kForever));
    const ClaimResult claimed = store->claim(request);
    CHECK(numbers_of(claimed.events) == Numbers{"e" + std::to_string(id)});
    CHECK(claimed.next_due.has_value());
  }
}

TEST_CASE_METHOD(Quiet, "a claim after an idle wait finds retries behind many dead events, and rows that were reset",
                 "[quiet]") {
  insert(100, 40, Status::failed);
  come_to_rest();
  insert(1, 1, Status::failed, kPast);
  insert(2, 1, Status::failed, kFuture);
  database.run("UPDATE biz_outbox_event SET publish_status = 0, retry_count = 2 WHERE id = 139");
  CHECK(store->wait_for_work(0ms));
  const ClaimResult claimed = store->claim(request);
  CHECK(numbers_of(claimed.events) == Numbers{"e1", "e139"});
  CHECK(claimed.next_due.has_value());
}

TEST_CASE_METHOD(Quiet, "each new event wakes a waiting caller, even one that leaves new events pending", "[quiet]") {
  const ClaimRestriction timed{.scope = ClaimRestriction::Scope::timed};
  request.restriction = &timed;
  insert(100, GENERATE(1, 250));
  (void)store->wait_for_work(0ms);
  for (const int id : {1000, 999}) {
    CHECK_FALSE(store->wait_for_work(0ms));
    insert(id, 1);
    CHECK(store->claim(request).events.empty());
    CHECK(store->wait_for_work(0ms));
  }
}

}  // namespace
}  // namespace waybill::test
