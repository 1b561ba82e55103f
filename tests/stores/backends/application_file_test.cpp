// What Waybill can't understand in an application's file is no damage, and is not rebuilt.

#include "backends/application_file.hpp"

#include <sqlite3.h>

#include "waybill/backends/backup.hpp"
#include "waybill/writer_findings.hpp"

namespace waybill::test {
namespace {

using Catch::Matchers::Contains;

constexpr std::size_t kAllEvents = ApplicationFile::kEvents;

/// Tables whose rows only the application can insert properly.
std::string any_table_with_own_functions() {
  return std::string(GENERATE("CREATE TABLE t (name); CREATE INDEX i ON t (lower(name))",
                              "CREATE TABLE t (name); CREATE INDEX i ON t (mirror(name))",
                              "CREATE TABLE t (name); CREATE INDEX i ON t (name COLLATE NOCASE)",
                              "CREATE TABLE t (name COLLATE backwards UNIQUE)",
                              "CREATE TABLE t (name COLLATE NOCASE PRIMARY KEY) WITHOUT ROWID",
                              "CREATE TABLE t (name); CREATE INDEX i ON t (name) WHERE lower(name) LIKE 'x%'",
                              "CREATE TABLE t (name COLLATE NOCASE, n); CREATE INDEX i ON t (n) WHERE name < 'Name 5'",
                              "CREATE TABLE t (name, low AS (lower(name)) STORED)",
                              "CREATE TABLE t (name, low AS (lower(name))); CREATE INDEX i ON t (low)",
                              "CREATE TABLE t (name CHECK (mirror(name) <> ''))")) +
         kFillTable;
}

TEST_CASE("a healthy file that uses the application's own SQL functions is not reported as damaged") {
  const std::string script = any_table_with_own_functions();
  INFO(script);
  ApplicationFile file(script);
  const std::string before = file.content();
  for (const bool salvages : {true, false}) {
    file.options.salvage = salvages;
    file.options.quarantine = file.options.verify = true;
    CHECK(finding_named(file.create()->diagnose(), "integrity")->level == Finding::Level::ok);
  }
  CHECK(deliver_all(*file.open()).size() == kAllEvents);
  CHECK(back_up(file.options, {file.options.path + ".backup"}).events == kAllEvents);
  CHECK(file.log.lines() == std::vector<std::string>{"changed the store's rule recover: salvage -> verify"});
  CHECK((file.content() == before));
  CHECK(file.is_sound_for_application());
}

TEST_CASE("salvaging a damaged outbox page leaves the contents of the application's tables unchanged") {
  const std::string script = any_table_with_own_functions();
  INFO(script);
  const ApplicationFile file(script);
  const std::string before = file.content();
  const auto lost = static_cast<std::size_t>(file.zero_leaf_of("biz_outbox_event"));
  CHECK(deliver_all(*file.open()).size() == kAllEvents - lost);
  CHECK(file.was_replaced());
  CHECK((file.content() == before));
  CHECK(file.is_sound_for_application());
}

TEST_CASE("a salvage keeps the page size, the reserved bytes, auto-vacuum and the sequences", "[slow]") {
  const std::string settings = std::string("PRAGMA page_size = ") + GENERATE("512", "65536") +
                               "; PRAGMA auto_vacuum = " + GENERATE("none", "full", "incremental");
  INFO(settings);
  const ApplicationFile file(settings + "; CREATE TABLE t (id INTEGER PRIMARY KEY AUTOINCREMENT, name)" + kFillTable +
                                 "; DELETE FROM t WHERE id > 450; CREATE INDEX i ON t (lower(name) DESC); ANALYZE",
                             GENERATE(0, 12));
  const std::string before = file.content();
  (void)file.zero_leaf_of("uk_event_no");
  CHECK(deliver_all(*file.open()).size() == kAllEvents);
  CHECK(file.was_replaced());
  CHECK((file.content() == before));
  file.application().exec("CREATE TABLE later (a); DELETE FROM t WHERE id % 2; PRAGMA incremental_vacuum");
  CHECK(file.is_sound_for_application());
}

TEST_CASE("a damaged table that only the application can rebuild is left alone, and delivery continues") {
  const std::string script = "PRAGMA auto_vacuum = incremental; " + any_table_with_own_functions();
  INFO(script);
  const ApplicationFile file(script);
  (void)file.zero_leaf_of("t");
  const auto store = file.create();
  CHECK(file.log.has({"stays as it is", "table t,", "delivery goes on"}));
  CHECK(deliver_all(*store).size() == kAllEvents);
  CHECK(store->purge(file.clock->now() + 1h, 1000) == kAllEvents);
  CHECK_THAT(finding_named(writer_findings(*store), "damage").value().detail, Contains("table t,"));
  CHECK_THAT(finding_named(store->diagnose(), "integrity").value().advice, !Contains("recover=salvage"));
  CHECK_FALSE(file.was_replaced());
}

TEST_CASE("the damage warning is cleared when init finds the file healthy again") {
  const ApplicationFile file(std::string("CREATE TABLE t (name COLLATE NOCASE UNIQUE)") + kFillTable);
  const std::string whole = read_file(file.path());
  (void)file.zero_leaf_of("t");
  REQUIRE(finding_named(writer_findings(*file.create()), "damage"));
  write_file(file.path(), whole);
  CHECK_FALSE(finding_named(writer_findings(*file.create()), "damage"));
}

TEST_CASE("Waybill's tables are salvaged next to a damaged application table, which keeps its readable rows") {
  const ApplicationFile file(std::string("PRAGMA auto_vacuum = ") + GENERATE("none", "incremental") +
                             "; CREATE TABLE t (name); CREATE INDEX i ON t (lower(name))" + kFillTable);
  const std::int64_t rows_lost = file.zero_leaf_of("t");
  const auto lost = static_cast<std::size_t>(file.zero_leaf_of("biz_outbox_event"));
  CHECK(deliver_all(*file.open()).size() == kAllEvents - lost);
  CHECK(file.log.has({"is still damaged", "table t,"}));
  (void)file.create();
  CHECK_FALSE(fs::exists(file.options.path + ".corrupt-2"));
  SQLite::Database database = file.application();
  std::int64_t readable = 0;
  for (int id = 1; id <= 500; ++id)
    if (database.tryExec("SELECT length(name) FROM t WHERE rowid = " + std::to_string(id)) == SQLITE_OK) ++readable;
  CHECK(readable == 500 - rows_lost);
  CHECK(number_of(database, "SELECT count(*) FROM t INDEXED BY i WHERE lower(name) > ''") == 500);
}

TEST_CASE("a damaged application table without custom functions is rebuilt by init, but not at a normal open") {
  const ApplicationFile file(
      std::string(GENERATE("CREATE TABLE t (name UNIQUE CHECK (length(name) > 0), made DEFAULT (random()))",
                           "CREATE TABLE t (name, other COLLATE NOCASE); CREATE INDEX i ON t (name DESC)",
                           "CREATE TABLE t (name); CREATE INDEX i ON t (name) WHERE name < 'Name 5'")) +
      kFillTable);
  const std::int64_t lost = file.zero_leaf_of("t");
  CHECK(deliver_all(*file.open()).size() == kAllEvents);
  CHECK_FALSE(file.was_replaced());
  (void)file.create();
  CHECK(file.application().execAndGet("SELECT count(*) FROM t").getInt64() == 500 - lost);
  CHECK(file.is_sound_for_application());
}

TEST_CASE("a file is not salvaged while the outbox has an application index that calls SQL functions") {
  const ApplicationFile file("CREATE TABLE t (name)");
  file.application().exec("CREATE INDEX by_number ON biz_outbox_event (lower(event_no))");
  (void)file.create();
  CHECK(file.log.lines().empty());
  (void)file.zero_leaf_of("biz_outbox_event");
  CHECK_THAT(storage_error_of([&] { deliver_all(*file.open()); }).what(), Contains("stays as it is"));
  CHECK_FALSE(file.was_replaced());
  file.application().exec("DROP INDEX by_number");
  CHECK(deliver_all(*file.open()).size() > kAllEvents / 2);
}

TEST_CASE("a schema that this SQLite version can't load is a schema error, and the file is left alone") {
  ApplicationFile file(std::string("CREATE TABLE t (name)") + kFillTable);
  const std::string name = GENERATE("t", "waybill_t");
  const std::string rest = GENERATE("(name CHECK (json_valid(name, 1, 2)))", "(name) OF THE FUTURE",
                                    "(name DEFAULT 'K\xf6ln \x01\xff') OF THE FUTURE");
  {
    SQLite::Database database = file.application();
    database.exec("PRAGMA writable_schema = ON");
    SQLite::Statement update(database, "UPDATE sqlite_schema SET name = ?1, tbl_name = ?1, sql = ?2 WHERE name = 't'");
    update.bind(1, name);
    update.bind(2, "CREATE TABLE " + name + " " + rest);
    update.exec();
  }
  const std::string before = read_file(file.path());
  file.options.salvage = GENERATE(true, false);
  file.options.quarantine = true;
  for (const OpenMode mode : {OpenMode::create, OpenMode::read_write}) {
    const StorageError error = storage_error_of([&] { (void)file.open(mode); });
    CHECK(error.code() == ErrorCode::schema);
    CHECK_THAT(error.what(), Contains("a newer one may have written"));
  }
  CHECK((read_file(file.path()) == before));
}

TEST_CASE("a file in a newer SQLite format is a schema error, and is left alone") {
  const ApplicationFile file("CREATE TABLE t (name)");
  const std::string bytes = read_file(file.path()).replace(18, 2, "\3\3");
  write_file(file.path(), bytes);
  CHECK(code_of([&] { (void)file.create(); }) == ErrorCode::schema);
  CHECK((read_file(file.path()) == bytes));
}

TEST_CASE("a salvage rebuilds a full-text index only if the index is damaged and uses the default tokenizer") {
  const bool names_tokenizer = GENERATE(false, true);
  const ApplicationFile file(std::string("CREATE TABLE other (a); INSERT INTO other VALUES (1); ") +
                             "CREATE VIRTUAL TABLE t USING fts5 (name" +
                             (names_tokenizer ? ", tokenize = porter)" : ")") + kFillTable +
                             "; UPDATE t_content SET c0 = 'not what was indexed' WHERE id = 1");
  const auto finds = [&] { return file.application().execAndGet("SELECT count(*) FROM t('indexed')").getInt(); };
  (void)file.create();
  CHECK(file.log.lines().empty());
  (void)file.zero_leaf_of("other");
  (void)file.create();
  CHECK(finds() == 0);
  (void)file.zero_leaf_of("t_docsize");
  (void)file.create();
  CHECK(finds() == (names_tokenizer ? 0 : 1));
  CHECK(file.log.has({names_tokenizer ? "t has to be checked by your application" : "t was rebuilt"}));
}

TEST_CASE("a payload that ends with a NUL byte is not mistaken for file damage") {
  const ApplicationFile file("CREATE TABLE t (name)");
  file.application().exec("UPDATE biz_outbox_event SET update_time = 0, event_payload = '{}' || char(0) WHERE id = 1");
  CHECK(file.create()->find("E1").has_value());
  CHECK_FALSE(file.was_replaced());
}

TEST_CASE("init keeps the application's auto_vacuum setting, and refuses a file with a clashing table name") {
  const ApplicationFile file("PRAGMA auto_vacuum = full; CREATE TABLE t (name)");
  CHECK(file.application().execAndGet("PRAGMA auto_vacuum").getInt() == 1);
  const StoreFile taken;
  SQLite::Database(taken.options.path, SQLite::OPEN_READWRITE | SQLite::OPEN_CREATE)
      .exec("CREATE TABLE waybill_attempt (event_id, courier)");
  const std::string before = read_file(taken.path());
  CHECK_THAT(storage_error_of([&] { (void)taken.create(); }).what(), Contains("waybill_attempt that is there"));
  CHECK((read_file(taken.path()) == before));
}

TEST_CASE("Waybill writes no status that violates a CHECK constraint of the application's outbox") {
  const std::string check = GENERATE("status IN ('PENDING', 'SENT')", "mirror(status) <> ''");
  ApplicationFile file(
      "CREATE TABLE outbox (id INTEGER PRIMARY KEY AUTOINCREMENT, business_id, message_type, payload, "
      "status TEXT DEFAULT 'PENDING' CHECK (" +
      check +
      "), retry_count INT DEFAULT 0, create_time DATETIME DEFAULT CURRENT_TIMESTAMP, "
      "update_time DATETIME DEFAULT CURRENT_TIMESTAMP);"
      "INSERT INTO outbox (business_id, message_type, payload) VALUES ('a', 'T', '{}'), ('b', 'T', '{}')");
  file.options.table = *known_table("outbox");
  const auto store = file.create();
  CHECK(store->cancel({}, "the status FAILED stands for this", 1) == 1);
  CHECK(deliver_all(*store) == Numbers{"outbox:2"});
  CHECK(file.is_sound_for_application());
}

TEST_CASE("init does not drop an application's trigger whose name resembles Waybill's") {
  ApplicationFile file("CREATE TABLE outboxevent (id TEXT PRIMARY KEY, aggregatetype, aggregateid, type, payload)");
  file.options.table = sqlite_options(Url::parse(file.url("layout=debezium")), {}).table;
  (void)file.create();
  SQLite::Database database = file.application();
  const std::string triggers = "SELECT name FROM sqlite_schema WHERE type = 'trigger' ORDER BY rowid";
  const std::string own = rows_of(database, triggers).at(0);
  const std::string theirs = own.substr(0, own.size() - 8) + "20240131";
  database.exec("CREATE TRIGGER " + theirs + " AFTER INSERT ON outboxevent BEGIN SELECT 1; END");
  (void)file.create();
  CHECK(rows_of(database, triggers) == Numbers{own, theirs});
}

TEST_CASE("a restore replaces a file only if forced and not in use, and keeps the old file") {
  const ApplicationFile file("CREATE TABLE t (name)");
  const std::string backup = file.options.path + ".backup";
  (void)back_up(file.options, {backup});
  file.application().exec("INSERT INTO t VALUES ('later')");
  CHECK(code_of([&] { (void)restore(file.options, {backup}); }) == ErrorCode::invalid);
  {
    SQLite::Database open = file.application();
    REQUIRE(number_of(open, "SELECT count(*) FROM t") == 1);
    CHECK(code_of([&] { (void)restore(file.options, {backup, true}); }) == ErrorCode::busy);
  }
  SQLite::Database kept(restore(file.options, {backup, true}).set_aside, SQLite::OPEN_READWRITE);
  CHECK(rows_of(kept, "SELECT name FROM t") == Numbers{"later"});
}

TEST_CASE("SqliteOutbox::configure() leaves an attached database's journal mode and checkpoints unchanged") {
  const StoreFile file;
  (void)file.create();
  SQLite::Database database = file.other_program();
  const int frames = GENERATE(0, 20);
  const std::string history = file.options.path + ".history";
  database.exec("PRAGMA wal_autocheckpoint = " + std::to_string(frames));
  write_file(history, "");
  database.exec("ATTACH '" + history + "' AS history; CREATE TABLE history.latest AS SELECT 1 AS value");
  for (int i = 0; i < 2; ++i) SqliteOutbox::configure(database.getHandle());
  CHECK(rows_of(database, "PRAGMA history.journal_mode") == Numbers{"delete"});
  database.exec("PRAGMA history.journal_mode = WAL; PRAGMA history.synchronous = OFF");
  for (int i = 0; i < 100; ++i) database.exec("UPDATE latest SET value = random()");
  CHECK((fs::file_size(history + "-wal") < 30 * 4096) == (frames != 0));
}

}  // namespace
}  // namespace waybill::test
