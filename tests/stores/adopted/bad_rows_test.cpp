// Rows that can't be events as they are: each is dead with its reason, and the others go on.

#include <random>

#include "adopted/command.hpp"
#include "support/seed.hpp"

namespace waybill::test {
namespace {

const std::string kUuidLiteral = "X'FF112233445566778899AABBCCDDEEFF'";
const std::string kUuidText = "ff112233-4455-6677-8899-aabbccddeeff";

struct OddValue {
  std::string column;
  std::string value;
  std::string reason{};  ///< empty: the event is claimed all the same
};

/// A table whose types forbid next to nothing.
class LaxTable : public InShops {
 protected:
  void create(const std::string& key, const std::string& text = "VARBINARY(400)") {
    std::string columns;
    model.table = "lax";
    model.status = {{"0"}, {}, {}, {"1"}, {"2"}, {}, false};
    const auto add = [&](std::initializer_list<std::string> names, const std::string& type) {
      for (const std::string& name : names) {
        model.columns[name] = name;
        columns.append(", ").append(name).append(" ").append(type);
      }
    };
    add({"event_no", "aggregate_type", "aggregate_id", "event_type", "event_source", "publish_channel", "topic",
         "routing_key", "trace_id", "remark", "event_payload", "event_version"},
        (shop->is_sqlite() ? "TEXT" : text) + " DEFAULT '1'");
    add({"event_headers"}, "BLOB");
    add({"publish_status", "retry_count"}, "TINYINT DEFAULT 0");
    add({"version", "max_retry_count"}, "BIGINT");
    add({"next_retry_time", "create_time", "update_time"}, "DATETIME");
    add({"fail_reason"}, "VARCHAR(100) NOT NULL DEFAULT ''");
    shop->run("CREATE TABLE lax (id " + key + " PRIMARY KEY" + columns + ")");
    shop->run("CREATE INDEX idx_lax ON lax (publish_status)");
    if (!shop->is_sqlite()) shop->run("SET sql_mode = ''");
  }
  void insert(const std::string& key, const std::string& number) {
    shop->run("INSERT INTO lax (id, event_no) VALUES (" + key + ", " + number + ")");
  }
  [[nodiscard]] std::vector<OddValue> odd_values(bool bytes) const {
    const std::string long_text = "'" + std::string(300, 'x') + "'";
    std::vector<OddValue> all{{"event_version", "'v2'", "whole number"},
                              {"event_version", "1.5", "whole number"},
                              {"event_version", "4294967297", "whole number"},
                              {"event_version", "'2.0'"},
                              {"event_version", "NULL"},
                              {"event_payload", "X'7B7D'"},
                              {"event_payload", "''"},
                              {"event_payload", "NULL"},
                              {"event_headers", "X'7B7D'"},
                              {"event_headers", "X'FF'", "bytes"},
                              {"retry_count", "'many'"},
                              {"version", "2147483647"},
                              {"version", "1.5"},
                              {"version", "99999999999"},
                              {"max_retry_count", "99999999999"},
                              {"remark", long_text},
                              {"trace_id", "X'FF'"}};
    if (bytes) all.push_back({"event_payload", "X'22FF22'"});
    const auto is_unreadable = [&](std::string_view time, std::string_view value) {
      return shop->is_sqlite() && time == "next_retry_time" && value == "'2020-00-00'";
    };
    for (const char* time : {"next_retry_time", "create_time", "update_time"})
      for (const char* value :
           {"'0000-00-00'", "'0001-01-01'", "'2020-00-00'", "-9223372036854775808", "1600000000000000000"})
        all.push_back({time, value, is_unreadable(time, value) ? "no time" : ""});
    for (const std::string text : {"event_no", "aggregate_type", "aggregate_id", "event_type", "event_source",
                                   "publish_channel", "topic", "routing_key"}) {
      const bool needed = text != "aggregate_id" && text != "topic" && text != "routing_key";
      all.insert(all.end(), {{text, "NULL", needed ? "is NULL" : ""},
                             {text, "''"},
                             {text, long_text, shop->is_sqlite() || text == "event_type" ? "" : "longer than 255"}});
      if (bytes) all.insert(all.end(), {{text, "X'C328'", "bytes"}, {text, kUuidLiteral}, {text, "X'C3A4'"}});
    }
    return all;
  }
  [[nodiscard]] static std::string told_by_doctor(IEventRepository& store) {
    for (const Finding& finding : store.diagnose())
      if (finding.name == "rows" && finding.level != Finding::Level::ok) return finding.detail;
    return {};
  }
  /// Claims and settles until a claim brings nothing; how many. In order, what follows a scheduled event takes two.
  static std::size_t deliver_at_once(IEventRepository& store, const ClaimRequest& request) {
    for (std::size_t count = 0;;) {
      std::vector<Settlement> settlements;
      for (const Event& event : store.claim(request).events)
        settlements.push_back(settlement_of(event, Command::succeed));
      if (settlements.empty()) return count;
      for (const SettleStatus status : store.settle(settlements)) REQUIRE(status == SettleStatus::applied);
      count += settlements.size();
    }
  }

  TableModel model;
};

TEST_CASE_METHOD(LaxTable, "adopted: one bad row among good ones is dead with its reason, and delivered once mended") {
  const std::uint64_t seed = test_seed();
  std::mt19937_64 random(seed);
  const bool bytes = GENERATE(true, false);
  create("INTEGER", bytes ? "VARBINARY(400)" : "VARCHAR(400)");
  if (random() % 2 == 0) model.status.failed.clear();
  const auto store = shop->adopt(model);
  EventFilter dead;
  dead.dead = true;
  std::uint64_t key = 0;
  for (const OddValue& odd : odd_values(bytes)) {
    if (!bytes && odd.reason.empty()) continue;
    CAPTURE(seed, bytes, odd.column, odd.value);
    const ClaimRequest request = random() % 2 == 0 ? claim_request() : ordered_request(DeadHead::skip);
    const std::size_t count = 2 + random() % 3;
    const std::string where = " WHERE id = " + std::to_string(key + 1 + random() % count);
    shop->run("BEGIN");
    for (const std::uint64_t last = key + count; key < last; ++key)
      insert(std::to_string(key + 1), std::to_string(key));
    shop->run("UPDATE lax SET " + odd.column + " = " + odd.value + where);
    shop->run("COMMIT");
    REQUIRE(deliver_at_once(*store, request) == count - (odd.reason.empty() ? 0 : 1));
    if (odd.reason.empty()) continue;
    const std::vector<Event> listed = store->query(dead, {});
    REQUIRE(listed.size() == 1);
    CHECK_THAT(listed[0].fail_reason.value_or(""), Catch::Contains(odd.column) && Catch::Contains(odd.reason));
    CHECK(shop->value("SELECT fail_reason FROM lax" + where) == listed[0].fail_reason);
    CHECK(store->find(listed[0].event_no) == listed[0]);
    CHECK(store->requeue(dead, 10) == 0);
    shop->run("UPDATE lax SET " + odd.column + " = '7777'" + where);
    REQUIRE(store->requeue(dead, 10) == 1);
    const Event mended = store->claim(request).events.at(0);
    EventFilter held;
    held.statuses = {Status::in_progress};
    CHECK(static_cast<const EventContent&>(mended) == store->query(held, {}).at(0));
    REQUIRE(succeed(*store, mended) == SettleStatus::applied);
  }
  CHECK(store->stats({}).of(Status::succeeded) == key);
}

TEST_CASE_METHOD(LaxTable, "adopted: a malformed row blocks its own aggregate, but not the retry of another row") {
  create("INTEGER");
  for (const char* key : {"1", "2"}) insert(key, "NULL");
  insert("3", "'c'");
  const auto store = shop->adopt(model);
  const ClaimResult result = store->claim(ordered_request());
  CHECK(result.events.empty());
  CHECK(numbers_of(result.dead) == Numbers{"lax:1", "lax:2"});
  CHECK(store->stats({}).dead == 2);
  shop->run("UPDATE lax SET event_no = 'b' WHERE id = 2");
  CHECK(store->requeue({}, 1) == 1);
  EventFilter first;
  first.event_no = "lax:1";
  CHECK(store->cancel(first, "beyond repair", 10) == 1);
  CHECK(deliver_all(*store, ordered_request()) == Numbers{"b", "c"});
  CHECK(told_by_doctor(*store).empty());
}

TEST_CASE_METHOD(LaxTable, "adopted: a BINARY(16) UUID key is shown as text, and works for find, retry and purge") {
  create("BINARY(16)");
  const bool is_number = GENERATE(true, false);
  model.columns.erase("aggregate_id");
  model.columns.erase("event_no");
  if (is_number) model.columns["event_no"] = "id";
  const std::string front = is_number ? "" : "lax:";
  for (const std::string& key :
       Rows{kUuidLiteral, "X'00000000000000000000000000000001'", "X'30313233343536373839616263646566'"})
    insert(key, "NULL");
  const auto store = shop->adopt(model);
  const std::vector<Event> events = store->claim(claim_request()).events;
  REQUIRE(numbers_of(events) ==
          Numbers{front + "00000000-0000-0000-0000-000000000001", front + "0123456789abcdef", front + kUuidText});
  CHECK(events[2].aggregate_id == kUuidText);
  for (const Event& event : events) {
    CHECK(settle(*store, settlement_of(event, Command::reject)) == SettleStatus::applied);
    CHECK(store->find(event.event_no).has_value());
    EventFilter one;
    one.event_no = event.event_no;
    CHECK(store->requeue(one, 10) == 1);
  }
  CHECK(deliver_at_once(*store, claim_request()) == 3);
  CHECK(store->purge(store->now() + 24h, 10) == 3);
  CHECK(shop->value("SELECT COUNT(*) FROM lax") == "0");
}

TEST_CASE_METHOD(LaxTable, "adopted: any integer works as a key, and retry_count does not overflow its column") {
  const bool with_sign = GENERATE(true, false) || shop->is_sqlite();
  create(with_sign ? "BIGINT" : "BIGINT UNSIGNED");
  model.columns.erase("event_no");
  const auto store = shop->adopt(model);
  for (const std::string key : {"0", "1", "9223372036854775807", with_sign ? "-5" : "14411518807585587201",
                                with_sign ? "-4" : "18446744073709551615"}) {
    CAPTURE(key);
    shop->run("INSERT INTO lax (id, retry_count) VALUES (" + key + ", 127)");
    const std::vector<Event> events = claim_soon(*store);
    REQUIRE(numbers_of(events) == Numbers{"lax:" + key});
    CHECK(store->backlog().oldest.has_value());
    CHECK(fail(*store, events[0], 0s) == SettleStatus::applied);
    CHECK(store->find("lax:" + key).value().id == events[0].id);
    CHECK(store->requeue({}, 10) == 1);
    CHECK(deliver_at_once(*store, ordered_request()) == 1);
  }
  CHECK(shop->value("SELECT COUNT(*) FROM lax WHERE publish_status = 1") == "5");
  CHECK(store->purge(store->now() + 24h, 10) == 5);
  CHECK(shop->value("SELECT COUNT(*) FROM lax") == "0");
}

TEST_CASE_METHOD(LaxTable, "adopted: doctor reports rows that no relay can deliver") {
  create("BIGINT");
  insert("1", "'good'");
  shop->run("INSERT INTO lax (id, publish_status) VALUES (2, NULL)");
  if (shop->is_sqlite())
    for (const char* key : {"NULL", "'abc'", "1.5"}) insert(key, "'bad'");
  const auto store = shop->adopt(model);
  CHECK(deliver_all(*store) == Numbers{"good"});
  CHECK_THAT(told_by_doctor(*store), Catch::Contains("column publish_status is NULL in the row with key 2"));
  if (shop->is_sqlite()) {
    CHECK_THAT(told_by_doctor(*store), Catch::Contains("column id (the key) is not a whole number in 3 rows"));
    CHECK(store->stats({}).dead == 3);
  }
  shop->run("UPDATE lax SET publish_status = 9 WHERE id = 2");
  CHECK_THAT(told_by_doctor(*store), Catch::Contains("status '9'"));
}

TEST_CASE_METHOD(LaxTable, "adopted: init, relay, doctor, list and show report malformed rows instead of failing") {
  create("INTEGER");
  shop->run(
      "INSERT INTO lax (id, event_no, event_type, event_headers) VALUES (1, 'null', NULL, NULL), "
      "(2, 'empty', '', NULL), (3, 'bytes', 'T', X'FF'), (4, 'good', 'T', NULL)");
  shop->run("UPDATE lax SET aggregate_id = event_no");
  ShopCommand command(*shop);
  command.configure(model);
  const auto reason = Catch::Contains("column event_type is NULL");
  const auto drain = [&](int status) {
    const ProcessResult result = command.run({"relay", "--to", "stdout:", "--drain"});
    CHECK(result.exit_code == status);
    return Json::parse(result.out);
  };
  CHECK_THAT(command.run({"init"}).err, reason);
  CHECK(drain(3).at("id") == "good");
  CHECK_THAT(command.run({"doctor"}).out, reason);
  CHECK_THAT(command.ok({"list", "--json"}), reason && Catch::Contains("is empty"));
  CHECK_THAT(command.ok({"show", "bytes"}), Catch::Contains("not UTF-8"));
  shop->run("UPDATE lax SET event_type = 'MENDED' WHERE id = 2");
  command.ok({"retry", "--status", "dead"});
  CHECK(drain(0).at("type") == "MENDED");
  CHECK(Json::parse(command.ok({"stats", "--json"})).at("dead") == 2);
}

}  // namespace
}  // namespace waybill::test
