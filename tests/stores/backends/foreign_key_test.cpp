// The application's foreign keys to its events hold for every way in which Waybill removes an event.

#include "backends/sqlite_fixture.hpp"
#include "core/internal/store_services.hpp"
#include "core/internal/write_once_table.hpp"
#include "waybill/table_model.hpp"

namespace waybill::test {
namespace {

/// A store with the waiting events E1 to E4, whose ids are 1 to 4.
struct ReferredEvents {
  ReferredEvents() {
    for (const char* number : {"E1", "E2", "E3", "E4"}) append(*store, make_event(number, number));
  }
  [[nodiscard]] Timestamp later() const { return file.clock->now() + 1h; }
  [[nodiscard]] Numbers left() { return rows_of(application, "SELECT event_no FROM biz_outbox_event ORDER BY id"); }
  [[nodiscard]] bool has_orphans() { return !rows_of(application, "PRAGMA foreign_key_check").empty(); }
  /// Purges one event at a time, so that one which stays is at the head of each batch.
  void purge_all() {
    while (store->purge(later(), 1) != 0) continue;
  }

  StoreFile file;
  std::unique_ptr<IEventRepository> store = file.create();
  SQLite::Database application = file.other_program();
};

constexpr const char* kReceipts =
    "CREATE TABLE receipt (event REFERENCES biz_outbox_event); INSERT INTO receipt VALUES (1), (NULL);"
    "CREATE TABLE scan (event REFERENCES biz_outbox_event ON DELETE CASCADE); INSERT INTO scan VALUES (1), (2), (3);"
    "CREATE TABLE hint (event REFERENCES biz_outbox_event ON DELETE SET NULL); INSERT INTO hint VALUES (2)";

TEST_CASE_METHOD(ReferredEvents,
                 "purging and archiving run a foreign key's action, and pass the rows that it protects") {
  (void)deliver_all(*store);
  REQUIRE(store->purge(file.clock->now() - 1h, 10) == 0);  // The keys come after the statements were prepared.
  application.exec(kReceipts);
  SECTION("purge") { purge_all(); }
  SECTION("archive") {
    while (store->archive(later(), 1) != 0) continue;
  }
  CHECK(left() == Numbers{"E1"});
  CHECK(rows_of(application, "SELECT event FROM scan") == Numbers{"1"});
  CHECK_FALSE(has_orphans());
  application.exec("DROP TABLE receipt");
  purge_all();
  CHECK(left().empty());
}

TEST_CASE_METHOD(ReferredEvents, "every kind of foreign key that would refuse a delete keeps only its own event") {
  const std::string tables = GENERATE(
      "CREATE TABLE t (e REFERENCES BIZ_OUTBOX_EVENT (id) ON DELETE RESTRICT); INSERT INTO t VALUES (1)",
      "CREATE TABLE t (e REFERENCES biz_outbox_event DEFERRABLE INITIALLY DEFERRED); INSERT INTO t VALUES (1)",
      "CREATE TABLE t (e NOT NULL REFERENCES biz_outbox_event ON DELETE SET NULL); INSERT INTO t VALUES (1)",
      "CREATE TABLE `a \"b` (`c d` references biz_outbox_event (event_no)); INSERT INTO `a \"b` VALUES ('E1')",
      "CREATE UNIQUE INDEX pair ON biz_outbox_event (id, event_no); CREATE TABLE t (no, e, FOREIGN KEY (e, no) "
      "REFERENCES biz_outbox_event (id, event_no)); INSERT INTO t VALUES ('E1', 1), (NULL, 2)",
      "CREATE TABLE t (id INTEGER PRIMARY KEY, e REFERENCES biz_outbox_event ON DELETE CASCADE, up REFERENCES t ON "
      "DELETE CASCADE); INSERT INTO t VALUES (7, 1, NULL), (8, 2, NULL), (9, 3, 8); CREATE TABLE u (t REFERENCES t); "
      "INSERT INTO u VALUES (7)");
  INFO(tables);
  application.exec(tables);
  (void)deliver_all(*store);
  purge_all();
  CHECK(left() == Numbers{"E1"});
  CHECK_FALSE(has_orphans());
}

TEST_CASE_METHOD(ReferredEvents, "a purge does not cascade to an event that is not delivered") {
  (void)deliver_all(*store);
  append(*store, make_event("E5"));
  application.exec(
      "ALTER TABLE biz_outbox_event ADD cause REFERENCES biz_outbox_event ON DELETE CASCADE;"
      "UPDATE biz_outbox_event SET cause = 1 WHERE id = 5");
  purge_all();
  CHECK(left() == Numbers{"E1", "E5"});
  (void)deliver_all(*store);
  purge_all();
  CHECK(left().empty());
}

TEST_CASE_METHOD(ReferredEvents, "an event that is to be deleted on delivery is marked if a foreign key protects it") {
  application.exec(kReceipts);
  const std::vector<Completion> events{{1, fingerprint_of_number("E1"), store->now(), store->now()}};
  CHECK(store->services().write_once_table()->complete(events, true) == std::vector{SettleStatus::applied});
  CHECK(status_of(*store, "E1") == Status::succeeded);
}

TEST_CASE_METHOD(ReferredEvents, "an archived event stays while a foreign key protects it") {
  (void)deliver_all(*store);
  REQUIRE(store->archive(later(), 10) == 4);
  application.exec("CREATE TABLE t (e REFERENCES biz_outbox_event_archive); INSERT INTO t VALUES (1)");
  purge_all();
  CHECK(rows_of(application, "SELECT event_no FROM biz_outbox_event_archive") == Numbers{"E1"});
}

TEST_CASE_METHOD(ReferredEvents, "a full buffer drops the oldest event that no foreign key protects") {
  application.exec(kReceipts);
  file.options.max_events = 4;
  file.options.on_full = OnFull::drop_oldest;
  if (GENERATE(false, true)) file.options.drop_order = {{}, RoutePattern::parse("alarm")};
  store = file.create();
  append(*store, make_event("E5"));
  CHECK(left() == Numbers{"E1", "E3", "E4", "E5"});
  CHECK_FALSE(has_orphans());
}

TEST_CASE_METHOD(ReferredEvents, "a foreign key that SQLite can't enforce does not stop a purge") {
  application.exec("CREATE TABLE t (type REFERENCES biz_outbox_event (event_type))");
  store = file.open();
  (void)deliver_all(*store);
  purge_all();
  CHECK(left().empty());
}

TEST_CASE("a purge of an existing table obeys the foreign keys to it") {
  StoreFile file;
  SQLite::Database application = file.other_program();
  application.exec(
      "CREATE TABLE task (id INTEGER PRIMARY KEY, body TEXT, state TEXT DEFAULT 'NEW', changed INTEGER DEFAULT 1);"
      "CREATE TABLE receipt (task REFERENCES task); CREATE TABLE scan (task REFERENCES task ON DELETE CASCADE)");
  TableModel& model = file.options.table.emplace();
  model.table = "task";
  model.columns = {{"event_payload", "body"}};
  if (GENERATE(false, true)) {  // Without a status, Waybill works on copies of the rows.
    model.columns.insert({{"publish_status", "state"}, {"update_time", "changed"}});
    model.status.pending = {"NEW"};
    model.status.succeeded = {"DONE"};
    model.status.text = true;
  }
  const auto store = file.create();
  application.exec(
      "INSERT INTO task (body) VALUES ('{}'), ('{}'), ('{}'); INSERT INTO receipt VALUES (1);"
      "INSERT INTO scan VALUES (1), (2)");
  REQUIRE(deliver_all(*store).size() == 3);
  while (store->purge(file.clock->now() + 1h, 1) != 0) continue;
  CHECK(rows_of(application, "SELECT id FROM task") == Numbers{"1"});
  CHECK(rows_of(application, "SELECT task FROM scan") == Numbers{"1"});
}

}  // namespace
}  // namespace waybill::test
