// Commits that are gone without a trace in the file: said once, by whoever opens it first, and kept for `doctor`.

#include "backends/fault_vfs.hpp"
#include "backends/sqlite_fixture.hpp"

namespace waybill::test {
namespace {

using Catch::Matchers::Contains;

/// A store in use, and what a machine that stopped then has left of it.
class Losses {
 protected:
  Losses() {
    file.options.boot_id = after.options.boot_id = "first boot";
    append_many(*file.create(), "E", 5);  // closed: all in the file
    store = file.open();
    append_many(*store, "W", 3);  // in the WAL
  }

  void leave(const std::vector<std::string>& suffixes) {
    for (const std::string& suffix : suffixes)
      write_file(after.path().string() + suffix, read_file(file.path().string() + suffix));
  }
  Finding finding(OpenMode mode = OpenMode::read_write) const {
    for (const Finding& one : after.open(mode)->diagnose())
      if (one.name == "losses") return one;
    throw std::logic_error("doctor does not look for losses");
  }
  /// Told once, remembered, then forgotten.
  void check_told(const std::string& words) {
    CHECK_THAT(finding(OpenMode::read_only).detail, Contains(words));
    CHECK(after.log.lines().empty());  // a reader changes nothing
    (void)after.open();
    CHECK(after.log.has({"store.db", words}));
    const std::size_t lines = after.log.lines().size();
    CHECK(finding().level == Finding::Level::warning);
    CHECK_THAT(finding().detail, Contains(words) && Contains("2026-"));
    CHECK(after.log.lines().size() == lines);
    after.clock->advance(24h * 31);
    CHECK(finding().level == Finding::Level::ok);
    require_works(*after.open(), "after");
  }
  void check_silent() {
    CHECK(finding(OpenMode::read_only).level == Finding::Level::ok);
    CHECK(finding().level == Finding::Level::ok);
    CHECK(after.log.lines().empty());
  }

  StoreFile file;
  StoreFile after;
  std::unique_ptr<IEventRepository> store;
};

TEST_CASE_METHOD(Losses, "losses: a file without its WAL") {
  leave({"", "-mark"});
  check_told("events are missing, those with the ids 6 to 8");
}

TEST_CASE_METHOD(Losses, "losses: a WAL that was cut") {
  leave({"", "-wal", "-mark"});
  fs::resize_file(after.wal(), fs::file_size(after.wal()) - 1);
  check_told("events are missing, those with the ids 6 to 8");
}

TEST_CASE_METHOD(Losses, "losses: an older copy in the place of the file") {
  const std::string copy = read_file(file.path());
  store.reset();
  leave({"", "-mark"});
  write_file(after.path(), copy);
  check_told("events are missing, those with the ids 6 to 8");
}

TEST_CASE_METHOD(Losses, "losses: events of other programs count as soon as a call of ours has seen them") {
  file.other_program().exec(
      "INSERT INTO biz_outbox_event (event_no, aggregate_type, aggregate_id, event_type, event_source, "
      "publish_channel, event_payload) VALUES ('plain', 'ORDER', '1', 'CREATED', 'shop', 'MQ', '{}')");
  (void)store->claim(claim_request());
  leave({"", "-mark"});
  check_told("events are missing, those with the ids 6 to 9");
}

TEST_CASE_METHOD(Losses, "losses: synchronous=normal when the machine stopped") {
  leave({"", "-wal", "-mark"});
  after.options.boot_id = "second boot";
  SECTION("whatever the next program's setting is") {
    after.options.durability = GENERATE(Durability::normal, Durability::full);
    check_told("what was committed last may be missing");
  }
  SECTION("and again when it stops again") {
    const auto next = after.open();
    append(*next, make_event("more"));
    StoreFile later;
    later.options.boot_id = "third boot";
    write_file(later.path(), read_file(after.path()));
    write_file(later.wal(), read_file(after.wal()));
    (void)later.open();
    CHECK(later.log.has({"may be missing"}));
  }
}

TEST_CASE_METHOD(Losses, "losses: none when only the program stopped") {
  leave({"", "-wal", "-mark"});
  check_silent();
}

TEST_CASE_METHOD(Losses, "losses: none when the file was closed before the machine stopped") {
  store.reset();
  leave({"", "-mark"});
  after.options.boot_id = "second boot";
  check_silent();
}

TEST_CASE("losses: none with synchronous=full, also when it was normal once") {
  StoreFile file;
  file.options.boot_id = "first boot";
  file.create().reset();
  file.options.durability = Durability::full;
  for (const char* boot : {"second boot", "third boot"}) {
    file.options.boot_id = boot;
    const auto store = file.open();
    append(*store, make_event(boot));
    StoreFile after;
    after.options.boot_id = "next boot";
    write_file(after.path(), read_file(file.path()));
    write_file(after.wal(), read_file(file.wal()));
    CHECK(after.open()->find(boot).has_value());
    CHECK(after.log.lines().empty());
  }
}

TEST_CASE("losses: a new store at the path of a removed one has lost nothing") {
  StoreFile file;
  append_many(*file.create(), "E", 5);
  fs::remove(file.path());
  file.clock->advance(1s);
  require_works(*file.create(), "E1");
  CHECK(file.log.lines().empty());
}

TEST_CASE("losses: a high-water mark that can't be written, or is damaged, stops nobody") {
  StoreFile file;
  append_many(*file.create(), "E", 5);
  SECTION("a folder has its name") {
    fs::remove(file.mark());
    fs::create_directory(file.mark());
  }
  SECTION("it was cut") { fs::resize_file(file.mark(), 10); }
  SECTION("it has other bytes") { write_file(file.mark(), std::string(24, 'x')); }
  require_works(*file.open(), "after");
  CHECK(file.log.lines().empty());
}

TEST_CASE("losses: to know of them costs a commit no sync") {
  int syncs = 0;
  FaultVfs disk;
  StoreFile file;
  file.options.durability = GENERATE(Durability::full, Durability::normal);
  const auto store = file.create();
  append(*store, make_event("first"));
  disk.on_wal_sync([&] { ++syncs; });
  for (int i = 0; i < 10; ++i) append(*store, make_event("E" + std::to_string(i)));
  CHECK(syncs == (file.options.durability == Durability::full ? 10 : 0));
}

}  // namespace
}  // namespace waybill::test
