// Tables whose status, key or names are unusual, and tables that have no status at all.

#include "adopted/command.hpp"
#include "core/internal/store_services.hpp"

namespace waybill::test {
namespace {

using Catch::Matchers::Contains;
using test::model_of;  // The one below would hide it from the later files of a unity build.

TableModel model_of(const std::string& table, std::map<std::string, std::string> columns, StatusValues status = {}) {
  TableModel model;
  model.table = table;
  model.columns = std::move(columns);
  model.status = std::move(status);
  return model;
}

const StatusValues kNewAndSent{{"NEW"}, {}, {}, {"SENT"}, {}, {}, true};

TEST_CASE_METHOD(InShops, "a timestamp column works as the status: NULL means pending, and a delivery sets it") {
  shop->run("CREATE TABLE pub (id INTEGER PRIMARY KEY, body TEXT, word VARCHAR(9), done DATETIME NULL)");
  shop->run("CREATE INDEX pub_done ON pub (done)");
  shop->run(
      "INSERT INTO pub VALUES (1, '1', NULL, '2020-01-01 00:00:00'), (2, '2', NULL, NULL), (3, '3', 'OPEN', NULL)");
  TableModel model = model_of("pub", {{"event_payload", "body"}, {"published_time", "done"}});
  const bool with_word = GENERATE(false, true);
  if (with_word) {
    model.columns["publish_status"] = "word";
    model.status = {{}, {}, {}, {"DONE"}, {}, {}, true};
  }
  const auto store = shop->adopt(model);
  const std::vector<Event> events = claim_soon(*store);
  REQUIRE(numbers_of(events) == Numbers{"pub:2", "pub:3"});
  succeed(*store, events[0]);
  settle(*store, settlement_of(events[1], Command::reject));
  CHECK(shop->rows("SELECT done IS NULL, word FROM pub ORDER BY id") ==
        Rows{"0|NULL", with_word ? "0|DONE" : "0|NULL", "1|OPEN"});
  CHECK(deliver_all(*store).empty());
  CHECK(store->stats({}).by_status == std::array<std::uint64_t, 5>{0, 0, 2, 1, 0});
  for (const Finding& finding : store->diagnose())
    if (finding.name == "claim-index" || finding.name == "rows") CHECK(finding.level == Finding::Level::ok);
}

TEST_CASE_METHOD(InShops, "a table with a boolean status and quoted names in any letter case is delivered") {
  shop->run("CREATE TABLE `Shop.Out Box` (`key` INTEGER PRIMARY KEY, `the body` TEXT, `is-sent` BOOLEAN DEFAULT 0)",
            "CREATE TABLE `Shop.Out Box` (`key` INTEGER PRIMARY KEY, `the body` TEXT, `is-sent` BIT(1) DEFAULT 0)");
  shop->run("INSERT INTO `Shop.Out Box` (`key`, `the body`) VALUES (7, '{}')");
  ShopCommand command(*shop);
  command.configure(
      "[table]\nname = 'shop.out box'\ncolumns = { event_payload = 'THE BODY', publish_status = 'is-sent' }\n"
      "status = { pending = false, succeeded = true }\n");
  (void)command.ok({"init"});
  CHECK_THAT(command.ok({"relay", "--drain", "--to", "stdout:"}), Contains("shop.out box:7"));
  CHECK(shop->value("SELECT `is-sent` + 0 FROM `Shop.Out Box`") == "1");
  CHECK_THAT(command.ok({"show", "shop.out box:7"}), Contains("succeeded"));
}

TEST_CASE_METHOD(InShops, "rows of a table with a composite primary key are delivered, found and purged") {
  shop->run(
      "CREATE TABLE step (flow VARCHAR(9) NOT NULL, seq INT NOT NULL, body TEXT, state VARCHAR(9) DEFAULT 'NEW', "
      "sent DATETIME NULL, PRIMARY KEY (flow, seq))");
  shop->run("INSERT INTO step (flow, seq, body) VALUES ('a', 2, '2'), ('a', 1, '1'), ('b:c', 1, '3')");
  const auto store = shop->adopt(model_of(
      "step",
      {{"aggregate_id", "flow"}, {"event_payload", "body"}, {"publish_status", "state"}, {"published_time", "sent"}},
      kNewAndSent));
  const std::vector<Event> events = claim_soon(*store);
  REQUIRE(numbers_of(events) == Numbers{"step:a:1", "step:a:2", "step:b%3Ac:1"});
  CHECK(events[1].event_payload == "2");
  succeed(*store, events[0]);
  CHECK(store->find("step:a:1").value().publish_status == Status::succeeded);
  CHECK(store->purge(store->now() + 1min, 10) == 1);
  CHECK(shop->rows("SELECT body, state FROM step ORDER BY body") == Rows{"2|NEW", "3|NEW"});
}

TEST_CASE_METHOD(OnServers, "a table that is partitioned by date uses its AUTO_INCREMENT column as the key") {
  shop->run(
      "CREATE TABLE daily (id BIGINT AUTO_INCREMENT, day DATE NOT NULL, body TEXT, state VARCHAR(9) DEFAULT 'NEW', "
      "PRIMARY KEY (id, day)) PARTITION BY RANGE (YEAR(day)) (PARTITION old VALUES LESS THAN (2021), "
      "PARTITION rest VALUES LESS THAN MAXVALUE)");
  shop->run("INSERT INTO daily (day, body) VALUES ('2022-01-01', '1'), ('2020-01-01', '2')");
  const auto store =
      shop->adopt(model_of("daily", {{"event_payload", "body"}, {"publish_status", "state"}}, kNewAndSent));
  CHECK(deliver_all(*store) == Numbers{"daily:1", "daily:2"});
  CHECK(store->query({}, {}).size() == 2);
}

TEST_CASE_METHOD(InShops,
                 "payload and headers can come from JSON paths in one column, and a constant can include a column") {
  shop->run(
      "CREATE TABLE mail (id INTEGER PRIMARY KEY, kind VARCHAR(9), content TEXT, state VARCHAR(9) DEFAULT 'NEW')");
  shop->run(
      R"(INSERT INTO mail (id, kind, content) VALUES (1, 'a', '{"Headers":{"h":"1"},"Value":"v"}'), (2, 'b', 'text'))");
  TableModel model = model_of(
      "mail",
      {{"event_type", "kind"}, {"event_payload", "content"}, {"event_headers", "content"}, {"publish_status", "state"}},
      kNewAndSent);
  model.paths = {{"event_payload", "$.Value"}, {"event_headers", "$.Headers"}};
  model.constants = {{"topic", "mail.{event_type}.out"}};
  const std::vector<Event> events = claim_soon(*shop->adopt(model));
  REQUIRE(events.size() == 2);
  CHECK(events[0].event_payload == R"("v")");
  CHECK(Json::parse(events[0].event_headers.value()) == Json{{"h", "1"}});
  CHECK(events[0].topic == "mail.a.out");
  CHECK(events[1].event_payload == "null");
  CHECK_FALSE(events[1].event_headers.has_value());
}

class WithoutStatus : public InShops {
 protected:
  WithoutStatus() {
    shop->run("CREATE TABLE news (id VARCHAR(9) PRIMARY KEY, body TEXT, kind VARCHAR(9) DEFAULT 'ours')");
    write("old");
  }
  void write(const std::string& key) { shop->run("INSERT INTO news (id, body) VALUES ('" + key + "', '{}')"); }
  void drop_trigger() {
    shop->run("DROP TRIGGER " +
              shop->value(shop->is_sqlite()
                              ? "SELECT name FROM sqlite_schema WHERE tbl_name = 'news' AND type = 'trigger'"
                              : "SELECT trigger_name FROM information_schema.triggers WHERE event_object_schema = "
                                "DATABASE() AND event_object_table = 'news'"));
  }

  TableModel model = model_of("news", {{"event_payload", "body"}});
};

TEST_CASE_METHOD(WithoutStatus,
                 "without a status, rows go out once and as they were inserted, even if deleted at once") {
  model.skip_existing = GENERATE(false, true);
  const auto store = shop->adopt(model);
  CHECK_THAT(shop->log, Contains("the new trigger"));
  for (const char* key : {"z", "gone", "a"}) write(key);
  shop->run("DELETE FROM news WHERE id = 'gone'");
  Numbers expected{"news:old", "news:z", "news:gone", "news:a"};
  if (model.skip_existing) expected.erase(expected.begin());
  CHECK(deliver_all(*store) == expected);
  CHECK(deliver_all(*shop->adopt(model)).empty());
  CHECK(store->find("news:gone").value().publish_status == Status::succeeded);

  write("gone");
  CHECK(store->purge(store->now() + 1min, 10) == 4);
  CHECK(shop->rows("SELECT id FROM news") == Rows{"gone"});
  CHECK(deliver_all(*shop->adopt(model)) == Numbers{"news:gone"});
}

TEST_CASE_METHOD(WithoutStatus,
                 "events are still delivered after the trigger was dropped, and init creates the trigger again") {
  (void)shop->adopt(model);
  drop_trigger();
  write("a");
  const auto store = shop->open(model);
  CHECK_THAT(store->services().writer_findings().at(0).detail, Contains("has no trigger"));
  CHECK(deliver_all(*store) == Numbers{"news:old", "news:a"});
  write("b");
  model.skip_existing = true;  // which holds for the first init only
  const auto mended = shop->adopt(model);
  CHECK(mended->services().writer_findings().empty());
  CHECK(deliver_all(*mended) == Numbers{"news:b"});
}

TEST_CASE_METHOD(WithoutStatus, "rows outside the mapping's filter are skipped, and a changed mapping needs init") {
  model.filter = "t.kind = 'ours'";
  (void)shop->adopt(model);
  shop->run("INSERT INTO news VALUES ('theirs', '{}', 'theirs')");
  CHECK(deliver_all(*shop->open(model)) == Numbers{"news:old"});
  model.columns["event_type"] = "kind";
  CHECK_THAT(refusal(ErrorCode::schema, [&] { (void)shop->open(model); }), Contains("renew it with `waybill init`"));
  const auto store = shop->adopt(model);
  write("a");
  const std::vector<Event> events = claim_soon(*store);
  REQUIRE(events.size() == 1);
  CHECK(events[0].event_type == "ours");
}

TEST_CASE_METHOD(InAllShops, "in a table without a status, a reused integer key gets a new event number") {
  shop->run("CREATE TABLE news (id INTEGER PRIMARY KEY, body TEXT)");
  const auto store = shop->adopt(model_of("news", {{"event_payload", "body"}}));
  for (const char* statement :
       {"INSERT INTO news VALUES (1, '1')", "DELETE FROM news", "INSERT INTO news VALUES (1, '2')"})
    shop->run(statement);
  CHECK(deliver_all(*store) == Numbers{"news:1", "news:1@2"});
  CHECK(store->find("news:1").value().event_payload == "1");
  CHECK(store->find("news:1@2").value().event_payload == "2");
}

TEST_CASE_METHOD(WithoutStatus, "a restore delivers the backup's pending rows once, and discards newer rows") {
  ShopCommand command(*shop);
  command.configure(model);
  (void)command.ok({"init"});
  (void)command.ok({"relay", "--drain", "--to", "stdout:"});
  write("a");
  (void)command.ok({"backup", "copy"});
  write("b");
  shop->disconnect();
  (void)command.ok({"restore", "--force", "copy"});
  CHECK(deliver_all(*shop->open(model)) == Numbers{"news:a"});
}

TEST_CASE_METHOD(WithoutStatus, "a restore also rolls back the state of a second mapping with another filter") {
  TableModel theirs = model;
  model.filter = "t.kind = 'ours'";
  theirs.filter = "t.kind = 'theirs'";
  ShopCommand command(*shop);
  command.configure(model);
  (void)command.ok({"init"});
  (void)shop->adopt(theirs);
  shop->run("INSERT INTO news VALUES ('kept', '{}', 'theirs')");
  (void)command.ok({"backup", "copy"});
  shop->run("INSERT INTO news VALUES ('undone', '{}', 'theirs')");
  CHECK(deliver_all(*shop->open(theirs)).size() == 2);
  shop->disconnect();
  (void)command.ok({"restore", "--force", "copy"});
  CHECK(deliver_all(*shop->open(theirs)) == Numbers{"news:kept"});
}

TEST_CASE_METHOD(WithoutStatus, "a purge leaves a row that the application has locked, and does not wait for it",
                 "[mariadb]") {
  if (shop->is_sqlite()) return;
  const auto store = shop->adopt(model);
  write("a");
  CHECK(deliver_all(*store).size() == 2);
  const auto application = shop->connect();
  application->run("BEGIN");
  application->run("SELECT id FROM news WHERE id = 'a' FOR UPDATE");
  CHECK(store->purge(store->now() + 1min, 10) == 1);
  application->run("COMMIT");
  CHECK(store->purge(store->now() + 1min, 10) == 1);
  CHECK(shop->rows("SELECT id FROM news").empty());
}

TEST_CASE_METHOD(InShops, "after a restore, a new row does not get an event number that was used since the backup") {
  create_local_message_table(*shop);
  const ShopCommand command(*shop);
  const std::string table = "table=outbox";
  const auto deliver = [&](const std::string& order) {
    (void)place_order(*shop, order);
    return Json::parse(command.ok({"relay", "--drain", "--to", "stdout:"}, table)).at("id").get<std::string>();
  };
  (void)command.ok({"init"}, table);
  CHECK(deliver("17") == "outbox:1");
  (void)command.ok({"backup", "copy"}, table);
  CHECK(deliver("18") == "outbox:2");
  if (!shop->is_sqlite()) shop->run("TRUNCATE TABLE outbox");  // as on a new server
  shop->disconnect();
  (void)command.ok({"restore", "--force", "copy"}, table);
  CHECK_THAT(deliver("19"), Catch::Matchers::StartsWith("outbox:2@"));
  CHECK_THAT(command.ok({"show", "--json", "outbox:1"}, table), Contains(R"("outbox:1")"));
}

TEST_CASE_METHOD(InShops, "after a restore, the newest row of the backup is delivered with its original event number") {
  create_local_message_table(*shop);
  const ShopCommand command(*shop);
  const std::string table = "table=outbox";
  (void)command.ok({"init"}, table);
  const std::string number = place_order(*shop);
  (void)command.ok({"backup", "copy"}, table);
  shop->disconnect();
  (void)command.ok({"restore", "--force", "copy"}, table);
  CHECK(deliver_all(*shop->open(model_of("outbox"))) == Numbers{number});
}

}  // namespace
}  // namespace waybill::test
