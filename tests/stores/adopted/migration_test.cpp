// The application migrates an adopted table, most often one without a status, whose rows a trigger copies.

#include "adopted/shop.hpp"
#include "core/internal/store_services.hpp"

namespace waybill::test {
namespace {

using Catch::Matchers::Contains;

template <class Shops>
class WithMigrations : public Shops {
 protected:
  void adopt(const std::string& key = "VARCHAR(9)") {
    this->shop->run("CREATE TABLE letter (id " + key + " PRIMARY KEY, who INTEGER, body VARCHAR(20), kind VARCHAR(9))");
    model.table = "letter";
    if (model.columns.empty()) model.columns = {{"event_no", "id"}, {"aggregate_id", "who"}, {"event_payload", "body"}};
    (void)this->shop->adopt(model);
  }
  void write(const std::string& id, const std::string& who = "1", const std::string& body = "{}") {
    this->shop->run("INSERT INTO letter VALUES ('" + id + "', '" + who + "', '" + body + "', 'ours')");
  }
  /// Only the copy is left of such a row.
  void write_and_delete(const std::string& id, const std::string& who = "1", const std::string& body = "{}") {
    write(id, who, body);
    this->shop->run("DELETE FROM letter WHERE id = '" + id + "'");
  }
  /// From another connection, as a migration tool does: the writer's connection keeps what it has prepared.
  void retype(const std::string& table, const std::string& column, const std::string& type) {
    const std::string change =
        this->shop->is_postgres() ? " ALTER " + column + " TYPE " + type + " USING CAST(" + column + " AS " + type + ")"
                                  : " MODIFY " + column + " " + type;
    this->shop->connect()->run("ALTER TABLE " + table + change);
  }
  /// Returns `number aggregate payload` of each event that is delivered.
  Rows delivered() {
    const auto store = this->shop->open(model);
    Rows rows;
    for (const Event& event : claim_soon(*store)) {
      rows.push_back(event.event_no + " " + event.aggregate_id + " " + event.event_payload);
      succeed(*store, event);
    }
    return rows;
  }
  std::string warnings() {
    std::string all;
    for (const Finding& one : this->shop->open(model)->services().writer_findings())
      all += one.detail + "; " + one.advice;
    return all;
  }

  TableModel model;
};
using Migrations = WithMigrations<InAllShops>;
using MigrationsOnServers = WithMigrations<OnAllServers>;

TEST_CASE_METHOD(MigrationsOnServers, "columns that are widened or retyped fail no INSERT, and need no init",
                 "[postgres]") {
  adopt("INTEGER");
  write("1");
  retype("letter", "id", "VARCHAR(64)");
  retype("letter", "who", "VARCHAR(64)");
  retype("letter", "body", "TEXT");
  const std::string id(64, 'i');
  const std::string body = '"' + std::string(100, 'b') + '"';
  write_and_delete(id, "007", body);
  CHECK(warnings().empty());
  CHECK(delivered() == Rows{"1 1 {}", id + " 007 " + body});
  CHECK(deliver_all(*shop->adopt(model)).empty());
}

TEST_CASE_METHOD(Migrations, "a text that looks like a hex escape is delivered unchanged") {
  adopt();
  const std::string slash = shop->is_sqlite() || shop->is_postgres() ? "\\" : "\\\\";
  write("a", "1", "[\"" + slash + "n" + slash + "u00e9\"]");
  write(slash + "xff");
  CHECK(delivered() == Rows{R"(a 1 ["\n\u00e9"])", R"(\xff 1 {})"});
}

TEST_CASE_METHOD(Migrations, "purge removes the right row among keys that differ in the last of 18 digits") {
  adopt("BIGINT");
  write("900000000000000001");
  REQUIRE(delivered().size() == 1);
  write("900000000000000002");
  const auto store = shop->open(model);
  CHECK(store->purge(store->now() + 1min, 10) == 1);
  CHECK(shop->rows("SELECT id FROM letter") == Rows{"900000000000000002"});
  CHECK(deliver_all(*shop->adopt(model)) == Numbers{"900000000000000002"});
}

TEST_CASE_METHOD(MigrationsOnServers,
                 "init keeps the column types of an earlier release's copy table until the original is widened") {
  adopt();
  if (!shop->is_postgres()) shop->run("ALTER TABLE waybill_delivery_copy DROP KEY idx_key, ADD KEY idx_key (id(9))");
  retype("waybill_delivery_copy", "id", "VARCHAR(9)");
  retype("waybill_delivery_copy", "who", shop->is_postgres() ? "bigint" : "INTEGER");
  write_and_delete("a");
  (void)shop->adopt(model);
  CHECK_THAT(shop->log, !Contains("changed the column"));
  CHECK(warnings().empty());

  retype("letter", "id", "VARCHAR(20)");
  retype("letter", "who", "VARCHAR(20)");
  CHECK_THAT(warnings(), Contains("column id") && Contains("run `waybill init`"));
  CHECK_THROWS_WITH(write("longer than nine", "Ada"), Contains("run waybill init"));
  (void)shop->adopt(model);
  write("longer than nine", "Ada");
  CHECK(warnings().empty());
  CHECK(delivered() == Rows{"a 1 {}", "longer than nine Ada {}"});
}

TEST_CASE_METHOD(MigrationsOnServers,
                 "init converts the copy table's text column to binary when the original column became binary",
                 "[postgres]") {
  adopt();
  write_and_delete("a", "1", "[\"\u00e9\"]");
  retype("letter", "body", shop->is_postgres() ? "bytea" : "BLOB");
  write_and_delete("b", "1", "[\"\u00fc\"]");
  const std::string with_bytes =
      "INSERT INTO letter VALUES ('c', 1, " + std::string(shop->is_postgres() ? "'\\xff00'" : "X'FF00'") + ", 'ours')";
  CHECK_THROWS_WITH(shop->run(with_bytes), Contains("run waybill init"));
  CHECK_THAT(warnings(), Contains("column body"));
  (void)shop->adopt(model);
  CHECK(delivered() == Rows{"a 1 [\"\u00e9\"]", "b 1 [\"\u00fc\"]"});
  CHECK_NOTHROW(shop->run(with_bytes));
}

TEST_CASE_METHOD(Migrations, "pending events keep the values of a column that is renamed") {
  adopt();
  write_and_delete("a", "7", "[1]");
  shop->run("ALTER TABLE letter RENAME COLUMN body TO content");
  if (!shop->is_sqlite())  // SQLite rewrites the trigger.
    CHECK_THROWS_WITH(shop->connect()->run("INSERT INTO letter VALUES ('x', 1, '{}', '')"),
                      Contains("run waybill init"));
  model.columns["event_payload"] = "content";
  (void)shop->adopt(model);
  write_and_delete("b", "8", "[2]");
  CHECK(delivered() == Rows{"a 7 [1]", "b 8 [2]"});
}

TEST_CASE_METHOD(Migrations, "pending events get the values of a column that is newly mapped") {
  adopt();
  write("a");
  model.columns["event_type"] = "kind";
  const std::vector<Event> events = claim_soon(*shop->adopt(model));
  REQUIRE(events.size() == 1);
  CHECK(events[0].event_type == "ours");
}

TEST_CASE_METHOD(Migrations, "after a swap by RENAME both tables take rows, and init gives the new one the trigger",
                 "[mariadb]") {
  model.filter = GENERATE("", "t.KIND = 'ours'");
  adopt();
  shop->run("ALTER TABLE letter RENAME TO letter_old");
  shop->run("INSERT INTO letter_old VALUES ('theirs', 1, '{}', 'theirs')");
  shop->run("DELETE FROM waybill_delivery_copy");
  shop->run("CREATE TABLE letter (id VARCHAR(9) PRIMARY KEY, who INTEGER, body VARCHAR(20), kind VARCHAR(9))");
  CHECK_THAT(warnings(), Contains("has no trigger"));
  (void)shop->adopt(model);
  write_and_delete("a");
  CHECK(warnings().empty());
  CHECK(delivered() == Rows{"a 1 {}"});
}

TEST_CASE_METHOD(Migrations, "a renamed table keeps its delivery state, and init refuses it to any other table") {
  adopt();
  write("a");
  REQUIRE(delivered().size() == 1);
  write_and_delete("b");
  shop->run("ALTER TABLE letter RENAME TO mail");
  shop->run("CREATE TABLE other (id VARCHAR(9) PRIMARY KEY, who INTEGER, body VARCHAR(20))");
  model.table = "other";
  CHECK_THAT(refusal(ErrorCode::schema, [&] { (void)shop->adopt(model); }), Contains("belongs to table 'letter'"));
  model.table = "mail";
  (void)shop->adopt(model);
  shop->run("INSERT INTO mail VALUES ('c', 1, '{}', 'ours')");
  CHECK(delivered() == Rows{"b 1 {}", "c 1 {}"});
  shop->run("ALTER TABLE other RENAME TO letter");
  model.table = "letter";
  CHECK_THAT(refusal(ErrorCode::schema, [&] { (void)shop->adopt(model); }), Contains("belongs to table 'mail'"));
}

TEST_CASE_METHOD(MigrationsOnServers,
                 "init adapts to a widened key column of a table with a status, but a changed key type is refused") {
  model.columns = {{"event_no", "id"}, {"event_payload", "body"}, {"publish_status", "kind"}};
  model.status = {{"ours"}, {}, {}, {"sent"}, {}, {}, true};
  adopt();
  retype("letter", "id", "VARCHAR(20)");
  write("123456789012");
  CHECK_THAT(warnings(), Contains("column id") && Contains("run `waybill init`"));
  CHECK(deliver_all(*shop->adopt(model)) == Numbers{"123456789012"});
  CHECK(warnings().empty());

  retype("letter", "id", "BIGINT");
  CHECK_THAT(refusal(ErrorCode::schema, [&] { (void)shop->open(model); }), Contains("DROP TABLE waybill_delivery"));
  shop->run("DROP TABLE waybill_delivery");
  write("2");
  CHECK(deliver_all(*shop->adopt(model)) == Numbers{"2"});
}

TEST_CASE_METHOD(MigrationsOnServers, "a running relay keeps the bytes of a payload column that has become binary") {
  model.columns = {{"event_no", "id"}, {"event_payload", "body"}, {"publish_status", "kind"}};
  model.status = {{"ours"}, {}, {}, {"sent"}, {}, {}, true};
  model.constants = {{"content_type", "application/x-protobuf"}};
  adopt();
  const auto running = shop->open(model);
  write("a");
  REQUIRE(deliver_all(*running).size() == 1);
  retype("letter", "body", shop->is_postgres() ? "bytea" : "BLOB");
  shop->run("INSERT INTO letter VALUES ('b', 1, " + std::string(shop->is_postgres() ? "'\\xff00'" : "X'FF00'") +
            ", 'ours')");
  const std::vector<Event> events = claim_soon(*running);
  REQUIRE(events.size() == 1);
  CHECK_THAT(events[0].event_payload, Contains("/wA="));
}

TEST_CASE_METHOD(Migrations, "a row that reuses a key while the trigger is missing is delivered and not purged") {
  model.columns = {{"event_no", "who"}, {"event_payload", "body"}};
  adopt();
  write("a", "1");
  REQUIRE(delivered().size() == 1);
  shop->run("DROP TABLE letter");
  shop->run("CREATE TABLE letter (id VARCHAR(9) PRIMARY KEY, who INTEGER, body VARCHAR(20), kind VARCHAR(9))");
  write("a", "2");
  if (GENERATE(false, true)) {
    const auto store = shop->open(model);
    CHECK(store->purge(store->now() + 1min, 10) == 1);
  }
  CHECK(deliver_all(*shop->adopt(model)) == Numbers{"2"});
}

TEST_CASE_METHOD(Migrations,
                 "rows that the trigger did not copy are reported, and doctor finds them behind 1,000 other rows") {
  model.filter = "t.kind = 'ours'";
  adopt("INTEGER");
  shop->run("INSERT INTO letter VALUES (1, 1, '{}', 'theirs')");
  CHECK(warnings().empty());
  shop->run("UPDATE letter SET kind = 'ours'");  // As with replication, the row is there and no trigger has run.
  CHECK_THAT(warnings(), Contains("did not run for them (at least 1)"));

  std::string others = "INSERT INTO letter VALUES (2, 1, '{}', 'theirs')";
  for (int id = 3; id <= 1001; ++id) others += ", (" + std::to_string(id) + ", 1, '{}', 'theirs')";
  shop->run(others);
  CHECK(warnings().empty());
  std::string diagnosis;
  for (const Finding& finding : shop->open(model)->diagnose()) diagnosis += finding.detail;
  CHECK_THAT(diagnosis, Contains("did not run for them"));
  (void)shop->adopt(model);
  CHECK(delivered() == Rows{"1 1 {}"});
}

TEST_CASE_METHOD(Migrations, "existing=skip at a later init warns while events are pending") {
  adopt();
  write("a");
  model.skip_existing = true;
  (void)shop->adopt(model);
  CHECK_THAT(shop->log, Contains("existing=skip holds only at the first `init`"));
  CHECK(delivered().size() == 1);
  shop->log.clear();
  (void)shop->adopt(model);
  CHECK_THAT(shop->log, !Contains("existing=skip"));
}

TEST_CASE_METHOD(
    MigrationsOnServers,
    "on PostgreSQL the copy table does not block DROP TYPE, and its trigger uses no extra transaction ids") {
  if (!shop->is_postgres()) return;
  shop->run("CREATE TYPE word AS ENUM ('a', 'b')");
  adopt("word");
  write("a");
  retype("letter", "id", "text");
  shop->run("DROP TYPE word");
  shop->run("BEGIN; INSERT INTO letter SELECT n, 1, '{}' FROM generate_series(1, 3) AS n; COMMIT");
  CHECK(shop->value("SELECT count(DISTINCT xmin::text) FROM waybill_delivery_copy WHERE id <> 'a'") == "1");
}

}  // namespace
}  // namespace waybill::test
