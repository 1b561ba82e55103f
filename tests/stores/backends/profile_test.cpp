// profile=device: what it leaves unwritten or unsynced, and what it never does.

#include <sqlite3.h>

#include "backends/fault_vfs.hpp"
#include "backends/sqlite_fixture.hpp"
#include "crash/chance.hpp"

namespace waybill::test {
namespace {

class OnFlash {
 protected:
  OnFlash() {
    file.options.profile = SqliteProfile::device;
    file.options.durability = Durability::full;
    disk.tell(&cache);
    disk.on_wal_sync([this] { ++syncs; });
    store = file.create();
  }

  Event probe() {
    ClaimRequest request = claim_request(1);
    request.probe = true;
    return store->claim(request).events.at(0);
  }
  void deliver_one() { succeed(*store, store->claim(claim_request(1)).events.at(0)); }
  Stats after_power_cut() {
    disk.tell(nullptr);
    StoreFile after;
    for (const auto& [path, content] : cache.after_power_cut(chance))
      write_file(after.folder() / fs::path(path).filename(), content);
    const Stats stats = after.open()->stats({});
    disk.tell(&cache);
    return stats;
  }

  Chance chance{"profile"};
  StoreFile file;
  WriteCache cache;
  FaultVfs disk;
  int syncs{0};
  std::unique_ptr<IEventRepository> store;
};

TEST_CASE_METHOD(OnFlash, "device: a single event costs one fsync, or three once replays are in use") {
  const bool replays = GENERATE(false, true);
  if (replays) (void)store->published({});
  append(*store, make_event("first"));
  deliver_one();
  syncs = 0;
  for (const NewEvent& event : make_events("E", 10)) {
    append(*store, event);
    deliver_one();
  }
  CHECK(syncs == (replays ? 30 : 10));
}

TEST_CASE_METHOD(OnFlash, "device: a power cut repeats one delivered event at most") {
  std::uint64_t delivered = 0;
  for (int round = 0; round < 6; ++round) {
    const int count = chance.between(1, 5);
    append_many(*store, std::to_string(round) + "-", count);
    for (int one = 0; one < count; ++one) {
      deliver_one();
      CHECK(after_power_cut().of(Status::succeeded) + 1 >= ++delivered);
    }
  }
}

// Linux takes what it could not sync for written. A hole in the WAL would cut off all that is behind it.
TEST_CASE_METHOD(OnFlash, "device: an fsync that fails after an unsynced claim loses no event that is appended later") {
  const auto other = file.open();  // keeps the WAL
  append_many(*store, "E", 40);
  REQUIRE(store->claim(claim_request()).events.size() == 40);
  disk.fail(FaultVfs::Call::sync, 1, SQLITE_IOERR_FSYNC);
  CHECK_THROWS_AS(append(*store, make_event("late")), StorageError);
  disk.heal();
  append(*store, make_event("late"));
  for (int cut = 0; cut < 5; ++cut) CHECK(after_power_cut().of(Status::pending) == 1);
}

TEST_CASE_METHOD(OnFlash, "device: probing a destination that stays down writes nothing to the disk") {
  append(*store, make_event("E1"));
  const std::uintmax_t wal = file.wal_bytes();
  for (int tries = 0; tries < 3; ++tries)
    CHECK(settle(*store, settlement_of(probe(), Command::release)) == SettleStatus::applied);
  const Event event = probe();
  CHECK(file.wal_bytes() == wal);
  SECTION("it gets through") {
    CHECK(succeed(*store, event) == SettleStatus::applied);
    CHECK(status_of(*store, "E1") == Status::succeeded);
    CHECK(store->find("E1")->last_publish_time == event.last_publish_time);
    CHECK(succeed(*store, event) == SettleStatus::fenced);
  }
  SECTION("it is refused") {
    CHECK(settle(*store, settlement_of(event, Command::reject)) == SettleStatus::applied);
    CHECK(store->stats({}).dead == 1);
  }
  SECTION("another relay takes it meanwhile") {
    REQUIRE(file.open()->claim(claim_request(1, "relay-b")).events.size() == 1);
    CHECK(succeed(*store, event) == SettleStatus::fenced);
    CHECK(store->find("E1")->locked_by == "relay-b");
  }
  SECTION("it is cancelled meanwhile") {
    REQUIRE(store->cancel({}, "not wanted", 1) == 1);
    CHECK(succeed(*store, event) == SettleStatus::fenced);
    CHECK(status_of(*store, "E1") == Status::cancelled);
  }
  SECTION("the next claim has the same token, and is a real one") {
    settle(*store, settlement_of(event, Command::release));
    settle(*store, settlement_of(store->claim(claim_request()).events.at(0), Command::release));
    CHECK(status_of(*store, "E1") == Status::pending);
  }
}

TEST_CASE("a file created with profile=device works with profile=standard, and vice versa") {
  const bool device = GENERATE(false, true);
  StoreFile file;
  file.options.profile = device ? SqliteProfile::device : SqliteProfile::standard;
  const auto maker = file.create();
  append_many(*maker, "E", 20);
  file.options.profile = device ? SqliteProfile::standard : SqliteProfile::device;
  CHECK(deliver_all(*file.create()).size() == 20);
  require_works(*maker, "after");
  SQLite::Database other = file.other_program();
  CHECK(number_of(other, "PRAGMA page_size") == (device ? 512 : 4096));
  CHECK(is_sound(other));
}

TEST_CASE("a store reports itself idle only without leases and pending retries, and then writes nothing") {
  StoreFile file;
  const auto store = file.create();
  const auto rests = [&] { return store->claim(claim_request()).at_rest; };
  append(*store, make_event("E1"));
  Settlement failure = settlement_of(store->claim(claim_request(1, "relay-b")).events.at(0), Command::fail);
  CHECK_FALSE(rests());
  failure.next_retry_time = file.clock->now() + 1h;
  settle(*store, failure);
  CHECK_FALSE(rests());
  REQUIRE(store->cancel({}, "not wanted", 1) == 1);
  const std::uintmax_t wal = file.wal_bytes();
  CHECK(rests());
  CHECK(file.wal_bytes() == wal);
}

}  // namespace
}  // namespace waybill::test
