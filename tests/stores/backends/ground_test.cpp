// File systems that can't hold a store, or stop taking writes. What fails leaves the application's file as it was.

#include <sqlite3.h>
#include <sys/mount.h>

#include "backends/fault_vfs.hpp"
#include "backends/sqlite_fixture.hpp"
#include "core/internal/store_services.hpp"
#include "support/skip.hpp"

namespace waybill::test {
namespace {

using Catch::Matchers::Contains;

std::string create_applications_file(const StoreFile& file, const std::string& tables) {
  SQLite::Database(file.options.path, SQLite::OPEN_READWRITE | SQLite::OPEN_CREATE).exec(tables);
  return read_file(file.path());
}

std::string without_shared_memory(const char* verb, const StoreFile& file) {
  const TempDir scratch;
  return run_process(helper({"--no-shared-memory", verb, file.url()}), "", scratch.path()).out;
}

std::ptrdiff_t files_in(const fs::path& folder) { return std::distance(fs::directory_iterator(folder), {}); }

TEST_CASE("without shared memory: init is refused with the cause, and nothing changes") {
  const StoreFile file;
  const bool is_there = GENERATE(false, true);
  const std::string before = is_there ? create_applications_file(file, "CREATE TABLE setting (value)") : "";
  CHECK_THAT(without_shared_memory("init", file), Contains("can't share memory") && Contains("nothing was changed"));
  CHECK(files_in(file.folder()) == (is_there ? 1 : 0));
  if (is_there) CHECK((read_file(file.path()) == before));
}

TEST_CASE("without shared memory: opening a store in journal_mode=DELETE fails and leaves the file unchanged") {
  const StoreFile file;
  (void)file.create();
  file.other_program().exec("PRAGMA journal_mode = DELETE");
  const std::string before = read_file(file.path());
  CHECK_THAT(without_shared_memory("open", file), Contains("can't share memory"));
  CHECK((read_file(file.path()) == before));
}

TEST_CASE("without shared memory: the error for a file in WAL mode suggests journal_mode=DELETE") {
  const StoreFile file;
  (void)file.create();
  CHECK_THAT(without_shared_memory("open", file), Contains("no shared mmap") && Contains("journal_mode=DELETE"));
}

TEST_CASE("an application's file with an incompatible outbox table is refused and left unchanged") {
  const StoreFile file;
  const std::string before = create_applications_file(file, "CREATE TABLE biz_outbox_event (own)");
  const OpenMode mode = GENERATE(OpenMode::create, OpenMode::read_write);
  CHECK(code_of([&] { (void)file.open(mode); }) == ErrorCode::schema);
  CHECK((read_file(file.path()) == before));
}

TEST_CASE("init switches an application's existing database file to WAL mode") {
  const StoreFile file;
  (void)create_applications_file(file, "CREATE TABLE setting (value)");
  require_works(*file.create(), "E1");
  SQLite::Database database = file.other_program();
  CHECK(rows_of(database, "PRAGMA journal_mode") == std::vector<std::string>{"wal"});
}

// The kernel remounts under open files only after an error, so the test fails the next write itself.
TEST_CASE("a read-only remount causes transient errors, and the store delivers again once it is writable") {
  const StoreFile file;
  FaultVfs disk;
  const auto store = file.create();
  const auto neighbour = GENERATE(false, true) ? file.open() : nullptr;  // SQLite then reuses a writable descriptor.
  append(*store, make_event("E1"));
  const std::string covered = file.folder();
  if (::mount(covered.c_str(), covered.c_str(), nullptr, MS_BIND, nullptr) != 0)
    return skip("mounting is not allowed here: a read-only remount was not tested");
  CHECK(::mount(nullptr, covered.c_str(), nullptr, MS_REMOUNT | MS_BIND | MS_RDONLY, nullptr) == 0);
  disk.fail(FaultVfs::Call::write, 1, SQLITE_IOERR_WRITE);
  for (int i = 0; i < 3; ++i) {
    const StorageError error = storage_error_of([&] { (void)store->claim(claim_request()); });
    CHECK(waiting_helps(error.code()));
    CHECK_THAT(error.what(), Contains("has become read-only"));
    disk.heal();
  }
  CHECK_THAT(storage_error_of([&] { append(*file.open(), make_event("E2")); }).what(), Contains("read-only"));
  CHECK(
      file.open(OpenMode::read_only)->services().writer_findings().empty());  // Others may write through another mount.
  REQUIRE(::umount2(covered.c_str(), MNT_DETACH) == 0);
  CHECK(deliver_all(*store) == Numbers{"E1"});
}

}  // namespace
}  // namespace waybill::test
