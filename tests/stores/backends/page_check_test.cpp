// Waybill's check of a file's pages, beside SQLite's own; and what a salvage keeps on the disk.

#include <sqlite3.h>

#include <atomic>
#include <thread>

#include "backends/application_file.hpp"
#include "backends/mounts.hpp"
#include "backends/salvage_fixture.hpp"
#include "crash/chance.hpp"
#include "support/rounds.hpp"
#include "support/skip.hpp"

namespace waybill::test {
namespace {

using Catch::Matchers::Contains;

bool doctor_finds_damage(const StoreFile& file) try {
  return finding_named(file.open(OpenMode::read_only)->diagnose(), "integrity")->level != Finding::Level::ok;
} catch (const StorageError&) {
  return true;  // The store does not even open.
}

std::string script_of_random_tables(Chance& chance) {
  return "PRAGMA page_size = " + std::to_string(512 << chance.between(0, 4)) +
         "; PRAGMA auto_vacuum = " + std::to_string(chance.between(0, 2)) +
         "; CREATE TABLE a (k INTEGER PRIMARY KEY, v); CREATE INDEX by_v ON a (v);"
         "CREATE TABLE b (k PRIMARY KEY, v) WITHOUT ROWID; CREATE TABLE c (k INTEGER PRIMARY KEY, v AS (k))";
}

/// Splits, shrinks and frees pages, and leaves free blocks and fragments in them.
void change_some_rows(Chance& chance, SQLite::Database& database) {
  const auto number = [&](int low, int high) { return std::to_string(chance.between(low, high)); };
  const std::string table = std::array{"a", "b", "c"}[static_cast<std::size_t>(chance.between(0, 2))];
  const std::string value = "printf('%.*c', i * " + number(1, 999) + " % " + number(1, chance.percent(20) ? 9000 : 40) +
                            ", char(97 + i % 26))";
  if (chance.percent(35))
    database.exec("DELETE FROM " + table + " WHERE k % " + number(1, 5) + " = 0 AND k > " + number(-300, 300));
  else
    database.exec("WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < " + number(1, 200) +
                  ") REPLACE INTO " + table + " SELECT i * " + number(-9, 9) + (table == "c" ? "" : ", " + value) +
                  " FROM n");
}

TEST_CASE("doctor reports no damage in a healthy file or WAL after random changes") {
  Chance chance("healthy pages");
  for (int round = 0; round < test_rounds(30); ++round) {
    const ApplicationFile file(script_of_random_tables(chance), chance.between(0, 1) * 32);
    SQLite::Database database = file.application();
    database.exec("PRAGMA synchronous = OFF; PRAGMA wal_autocheckpoint = " + std::to_string(chance.between(0, 50)));
    for (int step = 0; step < 30; ++step) {
      change_some_rows(chance, database);
      if (step % 10 == 9) REQUIRE_FALSE(doctor_finds_damage(file));
    }
  }
}

TEST_CASE("commits and checkpoints during the integrity check are not reported as damage") {
  Chance chance("pages in motion");
  const ApplicationFile file(script_of_random_tables(chance));
  const auto store = file.open(OpenMode::read_only);
  std::atomic<bool> is_done{false};
  const std::jthread writer([&] {
    SQLite::Database database = file.application();
    database.exec("PRAGMA synchronous = OFF; PRAGMA wal_autocheckpoint = 10");
    for (int step = 0; step < test_rounds(1500); ++step) change_some_rows(chance, database);
    is_done = true;
  });
  while (!is_done) REQUIRE_THAT(finding_named(store->diagnose(), "integrity")->detail, Contains("no broken page"));
}

bool sqlite_finds_bad_pages(const ApplicationFile& file) try {
  SQLite::Database database = file.application();
  return rows_of(database, "PRAGMA quick_check(1)").at(0).starts_with("*** in database");
} catch (const SQLite::Exception&) {
  return true;
}

TEST_CASE("doctor detects every flipped bit that SQLite's own check reports as a bad page", "[slow]") {
  Chance chance("changed bytes");
  ApplicationFile file(script_of_random_tables(chance));
  file.options.salvage = false;
  std::vector<std::string> tree_pages;
  std::vector<std::string> all_pages;
  std::size_t size = 0;
  {
    SQLite::Database database = file.application();
    for (int step = 0; step < 30; ++step) change_some_rows(chance, database);
    size = static_cast<std::size_t>(number_of(database, "PRAGMA page_size"));
    tree_pages =
        rows_of(database, "SELECT pageno FROM dbstat WHERE name <> 'sqlite_schema' AND pagetype <> 'overflow'");
    all_pages =
        rows_of(database,
                "WITH RECURSIVE n(i) AS (SELECT 2 UNION ALL SELECT i + 1 FROM n, pragma_page_count "
                "WHERE i < page_count) SELECT i FROM n EXCEPT SELECT pageno FROM dbstat WHERE name = 'sqlite_schema'");
  }
  const std::string whole = read_file(file.path());
  int found = 0;
  for (int round = 0; round < test_rounds(1500); ++round) {
    const std::vector<std::string>& pages = chance.percent(70) ? tree_pages : all_pages;
    const std::size_t page = std::stoul(pages[static_cast<std::size_t>(chance.between(0, int(pages.size()) - 1))]);
    const auto at = static_cast<std::size_t>(chance.between(0, chance.percent(70) ? 15 : static_cast<int>(size) - 1));
    std::string bytes = whole;
    bytes[(page - 1) * size + at] ^= static_cast<char>(1 << chance.between(0, 7));
    write_file(file.path(), bytes);
    if (!sqlite_finds_bad_pages(file)) continue;
    INFO("byte " << at << " of page " << page << " of " << size);
    REQUIRE(doctor_finds_damage(file));
    ++found;
  }
  CHECK(found > 0);
}

TEST_CASE("stale WAL frames are not reported as damage, but commits lost behind a corrupt frame are") {
  const ApplicationFile file("CREATE TABLE t (name); INSERT INTO t VALUES (0)");
  std::string store;
  std::string wal;
  {
    SQLite::Database database = file.application();
    const auto commit = [&](int times) {
      while (times-- > 0) database.exec("UPDATE t SET name = name + 1");
    };
    commit(20);
    database.exec("PRAGMA wal_checkpoint(RESTART)");
    commit(5);
    store = read_file(file.path());
    wal = read_file(file.wal());
  }
  constexpr std::size_t kFrame = 24 + 4096;
  std::string lost;
  SECTION("no damage") {}
  SECTION("the last commit is torn") { wal[32 + 4 * kFrame + 100] ^= 1; }
  SECTION("a page is bad") {
    wal[32 + kFrame + 100] ^= 1;
    lost = "last 4 commits";
  }
  SECTION("a frame's header is gone, and with it the start of the next frame's checksum") {
    wal.replace(32 + 2 * kFrame, 24, 24, '\0');
    lost = "last 2 commits";
  }
  const bool has_bad_frame = !lost.empty();
  write_file(file.path(), store);
  write_file(file.wal(), wal);
  (void)file.open();
  CHECK(file.log.has({"the WAL was damaged", lost}) == has_bad_frame);
  CHECK(fs::exists(file.wal().string() + ".corrupt-1") == has_bad_frame);
}

void salvage_once_more(const SharedFile& file) {
  file.fill_page(file.page_of("biz_outbox_event", "leaf").number);
  (void)file.create();
}

TEST_CASE("repeated salvages keep only the last three copies of the damaged file, and delete no other file") {
  const SharedFile file(SharedFile::Layout::standard, 600);
  write_file(file.kept(1), "set aside by a quarantine");
  salvage_once_more(file);
  write_file(file.kept(2), "the user's own file in place of that copy");
  for (int i = 0; i < 5; ++i) salvage_once_more(file);
  for (int number = 1; number <= 7; ++number) CHECK(fs::exists(file.kept(number)) == (number != 3 && number != 4));
}

TEST_CASE("a salvage deletes old copies of damaged files only if that frees enough disk space") {
  const auto disk = SmallDisk::make("40m");
  if (disk == nullptr) return skip("mounting is not allowed here: copies on a small disk were not tested");
  SharedFile file(SharedFile::Layout::standard, 4000);
  const std::string whole = read_file(file.path());
  file.options.path = disk->path() / "store.db";
  file.options.reserve = 0;
  write_file(file.path(), whole);
  for (int i = 0; i < 2; ++i) salvage_once_more(file);
  const auto resize = [&](std::size_t tenths) { return disk->resize(std::to_string(whole.size() * tenths / 10)); };
  REQUIRE(resize(36));
  file.fill_page(file.page_of("biz_outbox_event", "leaf").number);
  CHECK(code_of([&] { (void)file.create(); }) == ErrorCode::full);
  CHECK(fs::exists(file.kept(1)));
  REQUIRE(resize(57));
  (void)file.create();
  for (int number = 1; number <= 3; ++number) CHECK(fs::exists(file.kept(number)) == (number != 1));
}

}  // namespace
}  // namespace waybill::test
