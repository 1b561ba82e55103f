// recover=salvage: what it keeps and says, and how it meets the application, a power cut and a full disk.

#include <sqlite3.h>

#include <random>
#include <thread>

#include "backends/application_file.hpp"
#include "backends/fault_vfs.hpp"
#include "backends/mounts.hpp"
#include "backends/salvage_fixture.hpp"
#include "support/skip.hpp"
#include "waybill/backends/open.hpp"

namespace waybill::test {
namespace {

using Catch::Matchers::Contains;
using Layout = SharedFile::Layout;

constexpr int kAppended = 400;

/// Returns how many events the page had.
std::int64_t spoil_events(const SharedFile& file) {
  const PageUse page = file.page_of("biz_outbox_event", "leaf");
  file.fill_page(page.number);
  return page.cells;
}

std::optional<Finding> finding_of(const StoreFile& file, std::string_view name) {
  return finding_named(file.open(OpenMode::read_only)->diagnose(), name);
}

std::string dump_of(SQLite::Database& database, const std::vector<std::string>& queries) {
  std::string dump;
  for (const std::string& query : queries)
    for (const std::string& row : rows_of(database, query)) dump += row + '\n';
  return dump;
}

TEST_CASE("salvage: the log, stats, doctor and waybill_salvage_loss list the events lost with a damaged page") {
  const SharedFile file(Layout::device, kAppended);
  const std::set<std::int64_t> before = file.ids();
  const std::int64_t lost = spoil_events(file);
  REQUIRE(lost > 1);
  CHECK_THAT(finding_of(file, "integrity")->advice, Contains("waybill init --store") && Contains("recover=salvage"));
  CHECK_FALSE(fs::exists(file.kept()));

  (void)file.create();
  const std::set<std::int64_t> after = file.ids();
  const std::int64_t first = *std::mismatch(before.begin(), before.end(), after.begin()).first;
  const std::string words = std::to_string(lost) + " events are lost; biz_outbox_event lacks the ids " +
                            std::to_string(first) + " to " + std::to_string(first + lost - 1) +
                            "; the damaged file is kept as 'store.db.corrupt-1'";
  CHECK(file.log.has({"is salvaged", words}));
  CHECK_THAT(file.report(), Contains(words));
  CHECK_THAT(finding_of(file, "salvage")->detail, Contains(words));
  CHECK(finding_of(file, "integrity")->level == Finding::Level::ok);
  SQLite::Database database = file.other_program();
  CHECK(number_of(database, "SELECT count(*) FROM waybill_salvage_loss WHERE key = 'E' || first_id") == lost);
  CHECK(fs::status(file.kept()).permissions() == fs::status(file.path()).permissions());
}

TEST_CASE("salvage: the first init_store() skips the integrity check of a cleanly closed file, and a second does not") {
  SharedFile file(Layout::standard, kAppended);
  const std::string url = file.url("preset=device&synchronous=normal&reserve=0");
  file.options.preset = "device";
  (void)file.create();
  file.fill_page(file.page_of("reading", "leaf").number);
  std::optional<SQLite::Database> application;
  if (GENERATE(false, true)) application.emplace(file.other_program()).exec("PRAGMA user_version = 7");
  (void)init_store(url);
  CHECK(fs::exists(file.kept()) == application.has_value());
  (void)init_store(url);
  CHECK(fs::exists(file.kept()));
}

TEST_CASE("salvage: each damaged file is kept, and the losses add up") {
  const SharedFile file(Layout::standard, kAppended);
  std::int64_t lost = 0;
  for (int number = 1; number <= 3; ++number) {
    const std::int64_t now_lost = spoil_events(file);
    lost += now_lost;
    CHECK(file.create()->stats({}).salvages->lost == static_cast<std::uint64_t>(lost));
    CHECK_THAT(file.report(), Catch::Matchers::StartsWith(std::to_string(now_lost) + " events are lost"));
    CHECK(fs::exists(file.kept(number)));
  }
}

TEST_CASE("salvage: a table definition that is not UTF-8 is preserved") {
  const SharedFile file(Layout::standard, kAppended);
  file.other_program().exec(
      "CREATE TABLE place (name TEXT DEFAULT 'K\xf6ln'); INSERT INTO place DEFAULT VALUES;"
      "CREATE INDEX by_name ON place (name) WHERE name <> '\x01'");
  spoil_events(file);
  (void)file.create();
  SQLite::Database database = file.other_program();
  CHECK(number_of(database, "SELECT count(*) FROM place") == 1);
  CHECK(number_of(database, "SELECT count(*) FROM sqlite_schema WHERE name = 'by_name'") == 1);
}

TEST_CASE("salvage: a wrong name or root page in a table's row of sqlite_schema loses no event") {
  const SharedFile file(Layout::standard, kAppended);
  const std::string table = GENERATE("biz_outbox_event", "waybill_schema", "reading");
  const std::size_t column = GENERATE(0U, 1U, 2U);  // name, tbl_name, rootpage
  CAPTURE(table, column);
  std::string bytes = read_file(file.path());
  const std::size_t row = bytes.find("table" + table + table);
  REQUIRE(row != std::string::npos);
  bytes[row + std::string_view("table").size() + column * table.size()] = '\0';
  write_file(file.path(), bytes);
  (void)file.create();
  CHECK(file.claim_all().size() == kAppended * 9 / 10);
  CHECK_THAT(file.report(), Contains("definitions of your own tables"));
}

TEST_CASE("salvage: a replay says that events may be missing") {
  const SharedFile file(Layout::standard, kAppended);
  PublishedRequest request;
  request.after = file.open()->published({}).seen;
  REQUIRE(file.open()->published(request).complete);
  spoil_events(file);
  (void)file.claim_all();
  CHECK_FALSE(file.open()->published(request).complete);
}

TEST_CASE("salvage: a healthy file is left alone, and an append does not check the whole file") {
  const SharedFile file(Layout::device, kAppended);
  SECTION("sound") {
    (void)file.create();
    CHECK(file.claim_all().size() == kAppended * 9 / 10);
  }
  SECTION("damaged where an append does not look") {
    (void)spoil_events(file);
    append(*file.open(), make_event("late"));
  }
  CHECK_FALSE(fs::exists(file.kept()));
}

TEST_CASE("salvage: an event whose last page is zeros is lost, and not delivered") {
  const SharedFile file(Layout::device, kAppended);
  SQLite::Database database = file.other_program();
  const std::int64_t page =
      number_of(database, "SELECT max(pageno) FROM dbstat WHERE name = 'biz_outbox_event' AND pagetype = 'overflow'");
  database = SQLite::Database(":memory:");
  file.fill_page(page);
  CHECK(file.claim_all().size() == kAppended * 9 / 10 - 1);
  CHECK_THAT(file.report(), Contains("1 event is lost"));
}

TEST_CASE("salvage: the application's tables, views, triggers and indexes are preserved in every text encoding") {
  StoreFile file;
  const std::string encoding = GENERATE("UTF-8", "UTF-16le", "UTF-16be");
  const std::vector<std::string> queries{
      "SELECT type || name || coalesce(sql, '') FROM sqlite_schema WHERE name <> 'waybill_salvage_loss' ORDER BY name",
      "SELECT rowid || quote(v) || typeof(v) FROM `odd ``name`",
      "SELECT a || b || c || d || e FROM computed",
      "SELECT a || b || c FROM keyed",
      "SELECT _rowid_ || rowid || added FROM grown",
      "SELECT name || seq FROM sqlite_sequence ORDER BY name",
      "SELECT rowid FROM words WHERE words MATCH 'pump'",
      "SELECT count(*) FROM logged",
      "SELECT tbl || stat FROM sqlite_stat1 ORDER BY 1",
      "PRAGMA encoding",
      "PRAGMA application_id"};
  SQLite::Database(file.options.path, SQLite::OPEN_READWRITE | SQLite::OPEN_CREATE)
      .exec("PRAGMA encoding = '" + encoding + "'; " + R"(PRAGMA application_id = -5;
    CREATE TABLE spoiled (v); INSERT INTO spoiled VALUES (1);
    CREATE TABLE `odd ``name` (v);
    INSERT INTO `odd ``name` (rowid, v) VALUES (-9223372036854775808, NULL), (-1, 0), (0, 1), (3, -129), (4, 8388608),
      (5, -140737488355328), (6, 9223372036854775807), (7, 2.0), (8, ''), (9, x''),
      (10, 'Größe 泵'), (11, zeroblob(9000));
    CREATE TABLE computed (a INTEGER PRIMARY KEY DESC, b AS (d * 2), c AS (d + 1) STORED,
      d REAL UNIQUE, e CHECK (e > 0));
    INSERT INTO computed (a, d, e) VALUES (9, 4, 1);
    CREATE TABLE keyed (a TEXT, b INTEGER, c TEXT, PRIMARY KEY (c DESC, b)) WITHOUT ROWID, STRICT;
    INSERT INTO keyed VALUES (hex(zeroblob(3000)), 2, 'c');
    CREATE TABLE grown (rowid); INSERT INTO grown (_rowid_, rowid) VALUES (5, 'own');
    ALTER TABLE grown ADD COLUMN added NOT NULL DEFAULT 'later';
    CREATE TABLE log (id INTEGER PRIMARY KEY AUTOINCREMENT, v REFERENCES spoiled (v));
    CREATE TRIGGER logs AFTER INSERT ON keyed BEGIN INSERT INTO log (v) VALUES (1); END;
    CREATE VIEW logged AS SELECT * FROM log;
    INSERT INTO keyed VALUES ('a', 3, 'c'), ('a', 4, 'c'); DELETE FROM log WHERE id = 2;
    CREATE INDEX partial ON keyed (lower(a)) WHERE b > 2;
    CREATE VIRTUAL TABLE words USING fts5 (text); INSERT INTO words VALUES ('the pump runs');
    ANALYZE)");
  append(*file.create(), make_event("E1"));
  std::optional<SQLite::Database> database = file.other_program();
  const std::string before = dump_of(*database, queries);
  const auto root = number_of(*database, "SELECT rootpage FROM sqlite_schema WHERE name = 'spoiled'");
  database.reset();
  write_file(file.path(), read_file(file.path()).replace(static_cast<std::size_t>(root - 1) * 4096, 4096, 4096, '\0'));

  file.options.salvage = true;
  CHECK(deliver_all(*file.create()) == Numbers{"E1"});
  CHECK_THAT(file.log.lines().at(0), Contains("no event is lost; spoiled may lack rows; the damaged"));
  database = file.other_program();
  CHECK(dump_of(*database, queries) == before);
  // SQLite 3.40 finds a NULL in `keyed` that is not there, which must not pass for damage either.
  database->exec("DROP TABLE keyed");
  CHECK(is_sound(*database));
}

TEST_CASE("salvage: an index with the application's own collation survives the loss of the file header") {
  const ApplicationFile file(std::string("CREATE TABLE t (name COLLATE backwards UNIQUE)") + kFillTable +
                             "; PRAGMA page_size = 512; PRAGMA auto_vacuum = incremental; VACUUM");
  const std::string before = file.content();
  file.zero_page(1);
  CHECK(deliver_all(*file.open()).size() == ApplicationFile::kEvents);
  CHECK((file.content() == before));
  CHECK(file.is_sound_for_application());
}

TEST_CASE("salvage: an application that has the file open loses no commit, before or after") {
  const SharedFile file(Layout::device, kAppended);
  const std::int64_t lost = spoil_events(file);
  SQLite::Database application = file.other_program();
  SqliteOutbox::configure(application.getHandle());
  application.exec("PRAGMA schema_version = 1");  // As in a file that was restored from a backup.
  SQLite::Statement insert(application, "INSERT INTO calibration VALUES (2)");
  std::atomic<bool> is_done{false};
  int commits = 0;
  std::jthread writer([&](const std::stop_token& stop) {
    for (int after = 0; after < 20 && !stop.stop_requested(); after += is_done ? 1 : 0, ++commits) {
      insert.exec();
      insert.reset();
      std::this_thread::sleep_for(1ms);
    }
  });
  const std::size_t claimed = file.claim_all().size();
  is_done = true;
  writer.join();
  CHECK(claimed == static_cast<std::size_t>(kAppended * 9 / 10 - lost));
  SQLite::Database other = file.other_program();
  CHECK(number_of(other, "SELECT count(*) FROM calibration") == 1 + commits);
  CHECK(is_sound(other));
  CHECK(is_sound(application));
  CHECK(number_of(other, "PRAGMA schema_version") == 2);  // Raised by the salvage's own commit, and not after it.
}

TEST_CASE("salvage: commits that are only in the WAL are kept, whatever page of the file is bad") {
  SharedFile file(Layout::device, kAppended);
  const std::int64_t page = GENERATE(true, false) ? 1 : file.page_of("biz_outbox_event", "leaf").number;
  std::string store;
  std::string wal;
  {
    SQLite::Database application = file.other_program();
    application.exec("PRAGMA wal_autocheckpoint = 0; UPDATE calibration SET gain = 9");
    store = read_file(file.path());
    wal = read_file(file.wal());
  }
  write_file(file.path(), store);
  write_file(file.wal(), wal);
  file.fill_page(page);
  CHECK(file.claim_all().size() > kAppended * 8 / 10);
  CHECK(fs::exists(file.kept()));
  SQLite::Database other = file.other_program();
  CHECK(number_of(other, "SELECT gain FROM calibration") == 9);
}

TEST_CASE("salvage: when four processes open a damaged file together, one salvages it and all can append") {
  const SharedFile file(Layout::device, kAppended);
  file.fill_page(1);
  std::vector<std::thread> threads;
  std::array<int, 4> statuses{};
  for (std::size_t i = 0; i < statuses.size(); ++i)
    threads.emplace_back([&, i] {
      const TempDir scratch;
      const auto words = helper({"append", file.url("recover=salvage"), "P" + std::to_string(i) + "-", "5"});
      statuses[i] = run_process(words, "", scratch.path()).exit_code;
    });
  for (std::thread& thread : threads) thread.join();
  CHECK(statuses == std::array<int, 4>{});
  CHECK(file.open()->stats({}).of(Status::pending) == kAppended * 9 / 10 + 20);
  CHECK_FALSE(fs::exists(file.kept(2)));
}

TEST_CASE("salvage: a power cut during a salvage loses no further event, and leaves one copy of the damaged file",
          "[slow]") {
  const SharedFile file(Layout::standard, kAppended);
  const bool loses_header = GENERATE(false, true);
  const std::int64_t lost = loses_header ? (file.fill_page(1), 0) : spoil_events(file);
  const std::string damaged = read_file(file.path());
  Chance chance("salvage with power cuts");
  std::vector<WriteCache::Files> cuts;
  {
    FaultVfs disk;
    WriteCache cache;
    disk.tell(&cache);
    disk.on_change([&] {
      if (!chance.percent(8)) return;
      WriteCache::Files& files = cuts.emplace_back(cache.after_power_cut(chance));
      // The copy is not written through SQLite, and is synced before the store changes.
      for (const fs::path& path : {file.mark(), file.kept(), fs::path(file.kept().string() + "-draft")})
        if (fs::exists(path)) files.try_emplace(path, read_file(path));
    });
    StoreFile durable;
    durable.options = file.options;
    durable.options.durability = Durability::full;
    (void)durable.create();
  }
  REQUIRE(cuts.size() > 5);
  for (const WriteCache::Files& files : cuts) {
    for (const auto& entry : fs::directory_iterator(file.folder())) fs::remove(entry);
    for (const auto& [path, content] : files) write_file(path, content);
    REQUIRE(file.claim_all().size() == static_cast<std::size_t>(kAppended * 9 / 10 - lost));
    REQUIRE(file.open()->stats({}).salvages.value().lost == static_cast<std::uint64_t>(lost));
    REQUIRE((read_file(file.kept()) == damaged));
    for (const auto& entry : fs::directory_iterator(file.folder()))
      REQUIRE_THAT(entry.path().string(), !Contains("corrupt-2") && !Contains("draft"));
  }
}

TEST_CASE("salvage: an unreadable disk block loses only its own rows, and the file is healthy afterwards") {
  const SharedFile file(Layout::standard, kAppended);
  const PageUse page = file.page_of("biz_outbox_event", "leaf");
  FaultVfs disk;
  disk.spoil_block(file.path(), (page.number - 1) * file.page_size);
  CHECK(file.claim_all().size() == static_cast<std::size_t>(kAppended * 9 / 10 - page.cells));
  SQLite::Database other = file.other_program();
  CHECK(is_sound(other));
}

TEST_CASE("salvage: on a full disk the file stays unchanged, and the error names enough space to succeed", "[slow]") {
  const auto disk = SmallDisk::make("6m");
  if (disk == nullptr) return skip("mounting is not allowed here: a salvage without room was not tested");
  SharedFile file(GENERATE(Layout::device, Layout::standard), 8000);
  const bool loses_header = GENERATE(false, true);
  if (loses_header) file.fill_page(1);
  if (!loses_header) (void)spoil_events(file);
  const std::string damaged = read_file(file.path());
  file.options.path = disk->path() / "store.db";
  file.options.reserve = 0;
  write_file(file.path(), damaged);

  const StorageError error = storage_error_of([&] { (void)file.claim_all(); });
  const std::string words = error.what();
  CHECK(error.code() == ErrorCode::full);
  REQUIRE_THAT(words, Contains("stays as it is") && Contains("that needs "));
  CHECK((read_file(file.path()) == damaged));
  CHECK_FALSE(fs::exists(file.kept()));

  const std::size_t needed = std::stoul(words.substr(words.find("that needs ") + 11));
  REQUIRE(disk->resize(std::to_string(needed + damaged.size() / 1024 + 16) + "k"));
  CHECK(file.claim_all().size() > 7000);
}

TEST_CASE("salvage: a file in which no page is recognised is never replaced, even where a store was") {
  StoreFile file;
  append_many(*file.create(), "E", 50);
  file.options.salvage = GENERATE(false, true);
  file.options.quarantine = true;
  const std::string plain = read_file(file.path());
  std::mt19937 key;
  std::string encrypted = plain;
  for (char& byte : encrypted) byte = static_cast<char>(key());
  for (const std::string& bytes : {std::string("not a database\n"), encrypted, std::string(70'000, '\0') + encrypted,
                                   plain.substr(0, 32) + encrypted.substr(32)}) {
    write_file(file.path(), bytes);
    for (const OpenMode mode : {OpenMode::create, OpenMode::read_write})
      CHECK_THAT(storage_error_of([&] { (void)file.open(mode); }).what(), Contains("encrypted"));
    CHECK((read_file(file.path()) == bytes));
    CHECK_FALSE(fs::exists(file.options.path + ".corrupt-1"));
  }
  fs::remove(file.path());
  require_works(*file.create(), "E1");
}

TEST_CASE("salvage: a file that is erased throughout has nothing to lose, and is replaced") {
  StoreFile file;
  append_many(*file.create(), "E", 50);
  file.options.salvage = true;
  write_file(file.path(), std::string(fs::file_size(file.path()), GENERATE('\0', '\xff')));
  require_works(*file.open(), "E1");
}

TEST_CASE("salvage: a job queue keeps working, and its lost rows are counted as lost events") {
  StoreFile file;
  file.options.table = *known_table("biz_message_event");
  std::vector<NewEvent> jobs = make_events("J", kAppended);
  for (NewEvent& job : jobs) job.topic.reset();
  (void)file.create()->append(jobs);
  std::optional<SQLite::Database> database = file.other_program();
  const std::string page = "FROM dbstat WHERE name = 'biz_message_event' AND pagetype = 'leaf' LIMIT 1";
  const auto number = static_cast<std::size_t>(number_of(*database, "SELECT pageno " + page));
  const auto lost = static_cast<std::size_t>(number_of(*database, "SELECT ncell " + page));
  database.reset();
  write_file(file.path(), read_file(file.path()).replace((number - 1) * 4096, 4096, 4096, '\0'));
  file.options.salvage = true;
  const auto store = file.open();
  CHECK(deliver_all(*store).size() == kAppended - lost);
  CHECK(store->stats({}).salvages.value().lost == lost);
}

}  // namespace
}  // namespace waybill::test
