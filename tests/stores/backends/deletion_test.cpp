// A store at its limit deletes only what it must, by the rules of now, and nothing for an append that it refuses.

#include <sqlite3.h>

#include "backends/sqlite_fixture.hpp"
#include "backends/statement_trace.hpp"
#include "backends/without_dbstat.hpp"
#include "core/internal/store_services.hpp"
#include "waybill/rules.hpp"

namespace waybill::test {
namespace {

using Catch::Matchers::Contains;

NewEvent event_of_size(const std::string& number, std::size_t bytes) {
  NewEvent event = make_event(number);
  event.event_payload = '"' + std::string(bytes, 'x') + '"';
  return event;
}

class LimitedFile : public StoreFile {
 protected:
  std::unique_ptr<IEventRepository> open_with(const std::string& query = {}, OpenMode mode = OpenMode::read_write) {
    return open_sqlite(sqlite_options(Url::parse(url(query + "synchronous=normal")),
                                      {.mode = mode, .clock = clock, .log = log.sink()}));
  }
  void fill(const std::string& limits, int events) {
    append_many(*open_with("preset=device&" + limits + "&", OpenMode::create), "E", events);
  }
  std::int64_t stored() { return other_program().execAndGet("SELECT count(*) FROM biz_outbox_event").getInt64(); }
};

TEST_CASE_METHOD(LimitedFile, "an append that a full store refuses keeps the outbox and the caller's writes intact") {
  const std::string limits = GENERATE("max_bytes=2MiB", "max_events=100&on_full=reject");
  fill(limits, 100);
  SQLite::Database database = other_program();
  database.exec("BEGIN IMMEDIATE; CREATE TABLE pictures AS SELECT 1");
  const std::string before = content_of(database);
  SqliteOutbox outbox(database.getHandle());
  CHECK(code_of([&] { (void)outbox.append(event_of_size("large", 900'000)); }) == ErrorCode::full);
  database.exec("COMMIT");
  CHECK((content_of(database) == before));
}

TEST_CASE_METHOD(LimitedFile, "a batch that fails at its last event leaves none of them") {
  append(*create(), make_event("E1"));
  SQLite::Database database = other_program();
  std::vector<NewEvent> events = make_events("N", 3);
  events.back().id = 1;
  database.exec("BEGIN IMMEDIATE");
  CHECK_THROWS_AS(SqliteOutbox(database.getHandle()).append(events), StorageError);
  database.exec("COMMIT");
  CHECK(stored() == 1);
}

TEST_CASE_METHOD(LimitedFile, "append works during an open INSERT RETURNING, but a refusal then demands a rollback") {
  fill("max_events=2&on_full=reject", 1);
  SQLite::Database database = other_program();
  database.exec("BEGIN IMMEDIATE; CREATE TABLE orders (id)");
  SQLite::Statement insert(database, "INSERT INTO orders VALUES (1), (2) RETURNING id");
  REQUIRE(insert.executeStep());
  SqliteOutbox outbox(database.getHandle());
  CHECK(outbox.append(make_event("N1")).status == AppendStatus::inserted);
  CHECK_THAT(storage_error_of([&] { (void)outbox.append(make_event("N2")); }).what(),
             Contains("roll the transaction back") && !Contains("nothing was written"));
}

TEST_CASE_METHOD(LimitedFile, "a full store drops no event to make room for a duplicate") {
  fill("max_bytes=1MiB", 0);
  const auto store = open_with();
  const NewEvent large = event_of_size("large", 40'000);
  for (int i = 0; store->stats({}).dropped == 0; ++i) append(*store, event_of_size("E" + std::to_string(i), 2000));
  append(*store, large);
  const std::uint64_t dropped = store->stats({}).dropped;
  CHECK(append(*store, large).status == AppendStatus::duplicate);
  CHECK(store->stats({}).dropped == dropped);
}

TEST_CASE_METHOD(LimitedFile, "an open connection stops dropping events once the rule that allowed it is removed") {
  fill("max_events=10", 10);
  const auto store = open_with();
  SQLite::Database database = other_program();
  SqliteOutbox outbox(database.getHandle());
  const bool by_outbox = GENERATE(false, true);
  const auto add = [&](const char* number) {
    if (!by_outbox) return (void)append(*store, make_event(number));
    database.exec("BEGIN IMMEDIATE");
    (void)outbox.append(make_event(number));
    database.exec("COMMIT");
  };
  add("N1");
  REQUIRE(stored() == 10);
  const bool refuses = GENERATE(false, true);
  (void)change_rules(*open_with(), refuses ? RuleValues{{"on_full", "reject"}} : RuleValues{{"max_events", ""}},
                     "test");
  if (refuses) CHECK(code_of([&] { add("N2"); }) == ErrorCode::full);
  if (!refuses) add("N2");
  CHECK(store->stats({}).dropped == 1);
}

TEST_CASE_METHOD(LimitedFile, "an open connection keeps enforcing max_events after the stored rules are deleted") {
  fill("max_events=10", 10);
  const auto store = open_with();
  SQLite::Database database = other_program();
  SqliteOutbox outbox(database.getHandle());
  REQUIRE(database.exec("DELETE FROM waybill_note WHERE name = 'rules'") == 1);
  (void)append(*store, make_event("N1"));
  CHECK(stored() == 10);
  database.exec("BEGIN IMMEDIATE");
  (void)outbox.append(make_event("N2"));
  database.exec("COMMIT");
  CHECK(stored() == 10);
}

TEST_CASE_METHOD(LimitedFile, "the application's tables never count as events, whatever their names") {
  const std::string table = GENERATE("photos", "waybill_photos", "biz_event_log", "waybill_subscription_mark");
  std::optional<WithoutDbstat> without_dbstat;
  if (GENERATE(false, true)) without_dbstat.emplace();
  INFO(table << (without_dbstat ? " without dbstat" : ""));
  SQLite::Database(options.path, SQLite::OPEN_READWRITE | SQLite::OPEN_CREATE)
      .exec("CREATE TABLE " + table + " AS SELECT zeroblob(3000000) AS photo");
  fill("max_bytes=2MiB", 20);
  const auto store = open_with();
  append(*store, make_event("N"));
  CHECK(store->stats({}).dropped == 0);
  for (int i = 0; i < 200; ++i) append(*store, event_of_size("L" + std::to_string(i), 10'000));
  CHECK(stored() > 30);
  CHECK(fs::file_size(path()) < 3'000'000 + (1U << 20U));
}

TEST_CASE_METHOD(LimitedFile, "setting drop_order does not remove an application's index that has the same name") {
  SQLite::Database(options.path, SQLite::OPEN_READWRITE | SQLite::OPEN_CREATE)
      .exec("CREATE TABLE parcels (place); CREATE INDEX idx_outbox_drop ON parcels (place)");
  CHECK_THROWS_WITH(fill("max_events=5&drop_order=*,alarm.*", 1), Contains("idx_outbox_drop already exists"));
  SQLite::Database database = other_program();
  CHECK(rows_of(database, "SELECT tbl_name FROM sqlite_schema WHERE name = 'idx_outbox_drop'") == Numbers{"parcels"});
}

TEST_CASE_METHOD(LimitedFile, "a configured connection keeps file and WAL within max_bytes without a relay") {
  fill("max_bytes=2MiB", 0);
  SQLite::Database database = other_program();
  SqliteOutbox::configure(database.getHandle());
  database.exec("PRAGMA synchronous = OFF");
  SqliteOutbox outbox(database.getHandle());
  for (int i = 0; i < 1000; ++i) {
    database.exec("BEGIN IMMEDIATE");
    (void)outbox.append(event_of_size("E" + std::to_string(i), 2000));
    database.exec("COMMIT");
  }
  CHECK(bytes_on_disk() <= 2U << 20U);
}

}  // namespace
}  // namespace waybill::test
