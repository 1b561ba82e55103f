// Whatever indexes a server has, and however many events match, a question has the same answer.

#include <future>
#include <numeric>
#include <set>

#include "mysql/mysql_fixture.hpp"

namespace waybill::test {
namespace {

constexpr Timestamp kBegin{std::chrono::seconds{1'767'225'600}};  // 2026-01-01

/// N0 to N39999, each a second older than the one before it: of all statuses, some with a lease, some deleted.
constexpr const char* kRows =
    "INSERT INTO biz_outbox_event (event_no, aggregate_type, aggregate_id, event_type, topic, trace_id, event_source, "
    "publish_channel, event_payload, publish_status, retry_count, next_retry_time, lock_until, deleted, create_time) "
    "WITH RECURSIVE n(i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM n WHERE i < 199) "
    "SELECT CONCAT('N', i), IF(i % 4 = 0, 'REFUND', 'ORDER'), i % 700, IF(i % 5000 = 7, 'RARE', 'PAID'), "
    "IF(i < 12000, 'old', 'new'), i % 3000, 'plain', IF(i % 9000 = 3, 'RARE', 'MQ'), '{}', "
    "CASE WHEN i % 50 = 7 THEN 3 WHEN i % 70 = 8 THEN 3 WHEN i % 90 = 9 THEN 4 WHEN i % 100 = 10 THEN 1 "
    "WHEN i % 110 = 11 THEN 0 ELSE 2 END, IF(i % 50 = 7, 5, i % 3), "
    "IF(i % 70 = 8, TIMESTAMP '2026-02-01 00:00:00' - INTERVAL i SECOND, NULL), "
    "IF(i % 20 = 10, TIMESTAMP '2026-02-01 00:00:00', NULL), i % 333 = 5, "
    "TIMESTAMP '2026-01-01 00:00:00' + INTERVAL (40000 - i) SECOND "
    "FROM (SELECT 200 * a.i + b.i AS i FROM n a, n b) AS numbers ORDER BY i";

struct Question {
  const char* condition;  ///< in SQL, which says what is right
  void (*ask)(EventFilter&);
};

constexpr Question kQuestions[] = {
    {"true", [](EventFilter&) {}},
    {"publish_status = 0", [](EventFilter& filter) { filter.statuses = {Status::pending}; }},
    {"publish_status = 1", [](EventFilter& filter) { filter.statuses = {Status::in_progress}; }},
    {"publish_status = 2", [](EventFilter& filter) { filter.statuses = {Status::succeeded}; }},
    {"publish_status IN (0, 3, 4)",
     [](EventFilter& filter) {
       filter.statuses = {Status::pending, Status::failed, Status::cancelled};
     }},
    {"publish_status = 3 AND (retry_count >= max_retry_count OR next_retry_time IS NULL)",
     [](EventFilter& filter) { filter.dead = true; }},
    {"publish_status = 3 AND event_type = 'RARE'",
     [](EventFilter& filter) {
       filter.statuses = {Status::failed};
       filter.event_type = "RARE";
     }},
    {"publish_status = 3 AND topic = 'old'",
     [](EventFilter& filter) {
       filter.statuses = {Status::failed};
       filter.topic = "old";
     }},
    {"topic = 'old'", [](EventFilter& filter) { filter.topic = "old"; }},
    {"topic = 'new' AND aggregate_type = 'REFUND'",
     [](EventFilter& filter) {
       filter.topic = "new";
       filter.aggregate_type = "REFUND";
     }},
    {"aggregate_type = 'ORDER' AND aggregate_id = '77'",
     [](EventFilter& filter) {
       filter.aggregate_type = "ORDER";
       filter.aggregate_id = "77";
     }},
    {"aggregate_id = '77'", [](EventFilter& filter) { filter.aggregate_id = "77"; }},
    {"aggregate_type = 'NONE'", [](EventFilter& filter) { filter.aggregate_type = "NONE"; }},
    {"trace_id = '2999'", [](EventFilter& filter) { filter.trace_id = "2999"; }},
    {"publish_channel = 'RARE'", [](EventFilter& filter) { filter.publish_channel = "RARE"; }},
    {"create_time < '2026-01-01 00:16:40'", [](EventFilter& filter) { filter.created_until = kBegin + 1000s; }},
    {"create_time < '2026-01-01 03:20:00'", [](EventFilter& filter) { filter.created_until = kBegin + 12'000s; }},
    {"create_time >= '2026-01-01 03:20:00'", [](EventFilter& filter) { filter.created_from = kBegin + 12'000s; }},
    {"create_time >= '2026-01-01 00:33:20' AND create_time < '2026-01-01 05:33:20' AND publish_channel = 'RARE'",
     [](EventFilter& filter) {
       filter.created_from = kBegin + 2000s;
       filter.created_until = kBegin + 20'000s;
       filter.publish_channel = "RARE";
     }},
    {"create_time < '2026-01-01 03:20:00' AND publish_status = 4",
     [](EventFilter& filter) {
       filter.created_until = kBegin + 12'000s;
       filter.statuses = {Status::cancelled};
     }},
    {"create_time >= '2026-03-01'", [](EventFilter& filter) { filter.created_from = kBegin + 59 * 24h; }},
};

class ManyEvents : protected OnSharedServers {
 protected:
  /// The first dozen, page by page.
  static std::string listed(IEventRepository& store, const Question& question, bool newest_first) {
    EventFilter filter;
    question.ask(filter);
    std::string numbers;
    Page page{4, newest_first, std::nullopt};
    for (int pages = 0; pages < 3; ++pages)
      for (const Event& event : store.query(filter, page)) {
        numbers += (numbers.empty() ? "" : ",") + event.event_no;
        page.after_id = event.id;
      }
    return numbers;
  }

  static std::string right(MysqlDatabase& where, const Question& question, bool newest_first) {
    const std::string order = newest_first ? " ORDER BY id DESC" : " ORDER BY id";
    return where.value("SELECT GROUP_CONCAT(event_no" + order + ") FROM (SELECT id, event_no FROM biz_outbox_event " +
                       "WHERE deleted = 0 AND " + question.condition + order + " LIMIT 12) AS page");
  }
};

TEST_CASE_METHOD(ManyEvents, "a list is what its conditions say, in id order, with all indexes and with few",
                 "[query]") {
  for (const bool full_indexes : {true, false}) {
    MysqlDatabase many(server(), full_indexes);
    many.run(kRows);
    const auto store = open_mysql(many.options());
    for (const Question& question : kQuestions)
      for (const bool newest_first : {false, true}) {
        INFO(question.condition << (newest_first ? ", newest first" : "") << (full_indexes ? "" : ", few indexes"));
        CHECK(listed(*store, question, newest_first) == right(many, question, newest_first));
      }
  }
}

TEST_CASE_METHOD(ManyEvents, "deleted events are not counted, whatever their status", "[stats]") {
  database.run(kRows);
  const Stats stats = open()->stats({});
  for (const Status status : kAllStatuses) {
    const std::string number = std::to_string(static_cast<int>(status));
    INFO(to_string(status));
    CHECK(std::to_string(stats.of(status)) ==
          database.value("SELECT COUNT(*) FROM biz_outbox_event WHERE deleted = 0 AND publish_status = " + number));
    CHECK(database.value("SELECT COUNT(*) > 0 FROM biz_outbox_event WHERE deleted = 1 AND publish_status = 2") == "1");
  }
}

TEST_CASE_METHOD(ManyEvents, "an answer has each event once, whatever becomes of it meanwhile", "[query][stats]") {
  constexpr int kEvents = 600;
  const auto store = open();
  REQUIRE(store->append(make_events("e", kEvents)).size() == kEvents);
  auto relay = std::async(std::launch::async, [other = open()] {
    ClaimRequest request = claim_request();
    request.limit = 5;
    for (auto events = other->claim(request).events; !events.empty(); events = other->claim(request).events)
      for (const Event& event : events) (void)settle(*other, settlement_of(event, Command::succeed));
  });
  EventFilter filter;
  filter.statuses.assign(kAllStatuses.begin(), kAllStatuses.end());
  int answers = 0;
  for (; relay.wait_for(0s) != std::future_status::ready; ++answers) {
    const Stats stats = store->stats({});
    REQUIRE(std::accumulate(stats.by_status.begin(), stats.by_status.end(), std::uint64_t{0}) == kEvents);
    const Numbers listed = numbers_of(store->query(filter, {2 * kEvents, false, std::nullopt}));
    REQUIRE(listed.size() == kEvents);
    REQUIRE(std::set(listed.begin(), listed.end()).size() == kEvents);
  }
  relay.get();
  CHECK(answers > 0);
}

}  // namespace
}  // namespace waybill::test
