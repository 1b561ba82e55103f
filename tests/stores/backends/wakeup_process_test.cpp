// wait_for_work across processes. A wait that misses its news outlasts the test; how soon a sound one ends is
// measured by `waybill bench`.

#include <sqlite3.h>

#include <atomic>
#include <condition_variable>
#include <fstream>
#include <future>
#include <thread>

#include "backends/fault_vfs.hpp"
#include "backends/sqlite_fixture.hpp"

namespace waybill::test {
namespace {

class WakeUps {
 protected:
  WakeUps() {
    file.options.clock = nullptr;  // the rows of other processes carry the machine's time
    store = file.create();
  }

  /// The store has seen all there is, and its next wait would be a long one.
  void look() {
    deliver_all(*store);
    for (int i = 0; i < 100; ++i) {
      if (!store->wait_for_work(0ms)) return;
      REQUIRE(store->claim(claim_request()).events.empty());
    }
    FAIL("the store never comes to rest");
  }
  Process insert(int n) { return Process(helper({"insert", file.options.path, std::to_string(n), std::to_string(n)})); }
  void require_woken_by_commits(int count) {
    for (int n = 1; n <= count; ++n) {
      look();
      const Process other = insert(n);
      Numbers delivered;
      REQUIRE(eventually([&] {
        REQUIRE(store->wait_for_work(kForever));
        delivered = deliver_all(*store);
        return !delivered.empty();
      }));
      REQUIRE(delivered == Numbers{"plain" + std::to_string(n)});
    }
  }

  StoreFile file;
  std::unique_ptr<IEventRepository> store;
};

TEST_CASE_METHOD(WakeUps, "a commit of another process ends the wait") { require_woken_by_commits(15); }

/// The files this process watches; every write to one of them costs its writer something.
std::size_t watched_files() {
  std::size_t count = 0;
  for (const auto& descriptor : fs::directory_iterator("/proc/self/fdinfo")) {
    std::ifstream lines(descriptor.path());
    for (std::string line; std::getline(lines, line);)
      if (line.starts_with("inotify wd:")) ++count;
  }
  return count;
}

TEST_CASE_METHOD(WakeUps, "a store watches its file only once it waits") {
  append(*store, make_event("one"));
  deliver_all(*store);
  CHECK(watched_files() == 0);
  (void)store->wait_for_work(0ms);
  CHECK(watched_files() == 1);
}

TEST_CASE_METHOD(WakeUps, "it still does when the WAL was made anew") {
  SECTION("because a crashed program had left one") {
    append(*store, make_event("left"));
    // cp, not this process: closing a handle of ours would drop our locks.
    const std::string command = "cp store.db copy.db && cp store.db-wal copy.db-wal";
    ProcessOptions copy{"sh", {"-c", command}, file.folder(), {}, {}, {}, -1};
    REQUIRE(Process(copy).wait().exit_code == 0);
    file.options.path = (file.folder() / "copy.db").string();
    store = file.create();
  }
  SECTION("because the store was closed in between") {
    store.reset();
    store = file.open();
  }
  SECTION("because a checkpoint started it over") {
    file.options.checkpoint_pages = 100;
    store = file.open();
    append_many(*store, "E", 3000);
  }
  require_woken_by_commits(7);
}

TEST_CASE_METHOD(WakeUps, "a commit of another process between claim and wait is not slept through") {
  for (int n = 1; n <= 5; ++n) {
    look();
    REQUIRE(insert(n).wait().exit_code == 0);
    CHECK(store->wait_for_work(kForever));
    CHECK(store->wait_for_work(kForever));  // nor by the next wait, as long as nobody has looked
    CHECK(numbers_of(store->claim(claim_request()).events) == Numbers{"plain" + std::to_string(n)});
  }
}

TEST_CASE_METHOD(WakeUps, "an idle store sleeps, whatever others read") {
  look();
  const auto reader = file.open();
  CHECK_FALSE(store->wait_for_work(50ms));
  (void)reader->stats({});
  (void)reader->query({}, {});
  CHECK_FALSE(store->wait_for_work(50ms));
}

TEST_CASE_METHOD(WakeUps, "a write that is rolled back wakes nobody for long") {
  look();
  SQLite::Database program = file.other_program();
  program.exec("PRAGMA cache_size = 5");
  program.exec("BEGIN IMMEDIATE");
  // More than its cache holds: SQLite writes into the WAL before any commit.
  program.exec("CREATE TABLE big (text TEXT)");
  for (int i = 0; i < 100; ++i) program.exec("INSERT INTO big VALUES (zeroblob(4096))");
  REQUIRE(file.wal_bytes() > 100'000);
  CHECK_FALSE(store->wait_for_work(20ms));
  program.exec("ROLLBACK");
  CHECK_FALSE(store->wait_for_work(20ms));
}

TEST_CASE_METHOD(WakeUps, "wake ends a wait that others' unfinished writes keep busy") {
  look();
  SQLite::Database program = file.other_program();
  program.exec("PRAGMA cache_size = 5");
  program.exec("BEGIN IMMEDIATE");
  program.exec("CREATE TABLE big (text TEXT)");
  auto waiter = std::async(std::launch::async, [&] { return store->wait_for_work(kForever); });
  std::atomic<bool> done{false};
  std::thread writer([&] {
    for (int i = 0; i < 20'000 && !done; ++i) program.exec("INSERT INTO big VALUES (zeroblob(4096))");
  });
  REQUIRE(waiter.wait_for(30ms) == std::future_status::timeout);
  store->wake();
  CHECK(waiter.get());
  done = true;
  writer.join();
  program.exec("ROLLBACK");
}

/// A writer whose sync takes as long as the test wants.
class SlowSync {
 public:
  void hold() {
    std::unique_lock lock(mutex_);
    if (!armed_) return;
    reached_ = true;
    changed_.notify_all();
    changed_.wait_for(lock, patience(), [&] { return !armed_; });
  }
  void arm() { armed_ = true; }
  void await() {
    std::unique_lock lock(mutex_);
    REQUIRE(changed_.wait_for(lock, patience(), [&] { return reached_; }));
  }
  void release() {
    const std::lock_guard lock(mutex_);
    armed_ = false;
    changed_.notify_all();
  }

 private:
  std::mutex mutex_;
  std::condition_variable changed_;
  bool armed_{false};
  bool reached_{false};
};

TEST_CASE_METHOD(WakeUps, "a commit whose sync is slow is seen when it is through") {
  // The WAL changes, then comes the sync, then the commit becomes visible, and nothing changes the WAL any more.
  FaultVfs disk;
  SlowSync sync;
  disk.on_wal_sync([&] { sync.hold(); });
  store.reset();
  store = file.open();
  append(*store, make_event("first"));  // the WAL has its header, whose sync would come before the event's own write
  SECTION("by a store that has waited before") { look(); }
  SECTION("by one that begins to watch when the write is done") { deliver_all(*store); }
  auto program = std::make_unique<SQLite::Database>(file.other_program());
  program->exec("PRAGMA synchronous = FULL");
  sync.arm();
  std::thread writer([&] {
    program->exec(
        "INSERT INTO biz_outbox_event (event_no, aggregate_type, aggregate_id, event_type, event_source, "
        "publish_channel, event_payload) VALUES ('slow', 'ORDER', '1', 'CREATED', 'plain', 'MQ', '{}')");
  });
  sync.await();
  auto waiter = std::async(std::launch::async, [&] { return store->wait_for_work(kForever); });
  CHECK(waiter.wait_for(60ms) == std::future_status::timeout);  // not visible yet
  sync.release();
  writer.join();
  CHECK(waiter.get());
  CHECK(numbers_of(store->claim(claim_request()).events) == Numbers{"slow"});
  program.reset();
  store.reset();
}

}  // namespace
}  // namespace waybill::test
