// Joined writes and reading ahead. The tests of power cuts and of failing disks go through both as well.

#include <sqlite3.h>

#include "backends/fault_vfs.hpp"
#include "backends/sqlite_fixture.hpp"

namespace waybill::test {
namespace {

TEST_CASE("batched io: the store's writes are merged into few calls, and the application's writes are not") {
  StoreFile file;
  file.options.profile = SqliteProfile::device;
  file.options.checkpoint_pages = 5;
  FaultVfs disk;
  const sqlite3_vfs* usual = sqlite3_vfs_find(nullptr);
  const sqlite3_vfs* second = usual->pNext;
  int changes = 0;
  int moved = 0;
  const auto store = file.create();
  disk.on_change([&] { ++changes; });
  disk.on_database_write([&] { ++moved; });
  append_many(*store, "E", 500);
  CHECK(moved > 0);
  CHECK(changes < 40);
  CHECK(sqlite3_vfs_find(nullptr) == usual);
  CHECK(usual->pNext == second);
  changes = 0;
  file.other_program().exec("UPDATE biz_outbox_event SET version = 1");
  CHECK(changes > 200);
}

TEST_CASE("batched io: no failed write of a commit or of a checkpoint goes unnoticed") {
  const bool has_reader = GENERATE(false, true);  // It keeps a checkpoint from moving all frames.
  const bool fails_once = GENERATE(false, true);
  for (int nth = 1;; ++nth) {
    CAPTURE(has_reader, fails_once, nth);
    StoreFile file;
    FaultVfs disk;
    const auto first = file.create();
    append_many(*first, "A", 50);
    SQLite::Database other = file.other_program();
    if (has_reader) other.exec("BEGIN; SELECT count(*) FROM biz_outbox_event");
    file.options.checkpoint_pages = 5;
    const auto store = file.open();
    bool has_failed = false;
    disk.on_database_write([&] {
      has_failed = has_failed || disk.has_failed();
      if (fails_once && has_failed) disk.heal();
    });
    disk.fail(FaultVfs::Call::write, nth, SQLITE_FULL);
    std::int64_t stored = 50;
    try {
      append_many(*store, "B", 500);
      stored += 500;
    } catch (const StorageError& error) {
      REQUIRE(error.code() == ErrorCode::full);
    }
    has_failed = has_failed || disk.has_failed();
    disk.on_database_write({});
    disk.heal();
    if (has_reader) other.exec("COMMIT");
    other.exec("PRAGMA wal_checkpoint(TRUNCATE)");
    REQUIRE(is_sound(other));
    REQUIRE(number_of(other, "SELECT count(*) FROM biz_outbox_event") == stored);
    if (!has_failed) break;
  }
}

TEST_CASE("batched io: a transaction that outgrows the cache can be recovered from its WAL") {
  StoreFile file;
  file.options.profile = SqliteProfile::device;
  file.options.checkpoint_pages = 100'000;
  const auto store = file.create();
  std::vector<NewEvent> events;  // Their numbers are scattered, so pages that have spilled are changed again.
  for (int n = 0; n < 8000; ++n) events.push_back(make_event(std::to_string(n * 7919 % 8000) + std::string(55, 'x')));
  (void)store->append(events);
  StoreFile copy;
  fs::copy_file(file.path(), copy.path());
  fs::copy_file(file.wal(), copy.wal());
  SQLite::Database other = copy.other_program();
  CHECK(is_sound(other));
  CHECK(number_of(other, "SELECT count(*) FROM biz_outbox_event") == 8000);
}

TEST_CASE("batched io: pages that were read ahead are not reused after another connection has changed them") {
  StoreFile file;
  file.options.profile = SqliteProfile::device;
  const auto store = file.create();
  append_many(*store, "E", 500);
  SQLite::Database other = file.other_program();
  for (int version = 2; version < 6; ++version) {
    other.exec("UPDATE biz_outbox_event SET version = " + std::to_string(version) + "; PRAGMA wal_checkpoint(RESTART)");
    for (const Event& event : store->query({}, {60, false, {}})) REQUIRE(event.version == version);
  }
}

}  // namespace
}  // namespace waybill::test
