// The rules of a SQLite file hold for every store and outbox that opens it.

#include "waybill/rules.hpp"

#include <fstream>

#include "backends/sqlite_fixture.hpp"
#include "waybill/backends/open.hpp"

namespace waybill::test {
namespace {

class RuledFile : public StoreFile {
 protected:
  std::unique_ptr<IEventRepository> open_with(const std::string& query, OpenMode mode = OpenMode::read_write) {
    return open_sqlite(sqlite_options(Url::parse(url(query)), {.mode = mode, .clock = clock, .log = log.sink()}));
  }
  StoreRules init_with(const std::string& query) { return read_rules(*open_with(query, OpenMode::create)); }
  void init_without_rules() { change_rules(*create(), {{"preset", ""}}); }
  std::uint64_t backlog() { return open_with("")->backlog().depth(); }
};

std::vector<NewEvent> alarm_and_readings(int readings) {
  std::vector<NewEvent> events = make_events("E", 1 + readings);
  events.front().topic = "alarm.fire";
  return events;
}

}  // namespace

TEST_CASE_METHOD(RuledFile, "limits stored by init apply to a store or SqliteOutbox opened without options") {
  const std::string preset = GENERATE("", "preset=device&");
  const bool by_outbox = GENERATE(false, true);
  init_with(preset + "max_events=5&on_full=drop_oldest&drop_order=*,alarm.*");
  init_with("");
  if (by_outbox) {
    SQLite::Database database = other_program();
    SqliteOutbox outbox(database.getHandle());
    database.exec("BEGIN IMMEDIATE");
    (void)outbox.append(alarm_and_readings(20));
    database.exec("COMMIT");
  } else {
    (void)open_with("")->append(alarm_and_readings(20));
  }
  CHECK(backlog() == 5);
  CHECK(open_with("")->find("E1").has_value());
  CHECK_FALSE(log.has({"rule"}));
}

TEST_CASE_METHOD(RuledFile, "a URL with max_events but no drop_order uses the store's drop_order") {
  init_with("max_events=5&on_full=drop_oldest&drop_order=*,alarm.*");
  (void)open_with("max_events=5&on_full=drop_oldest")->append(alarm_and_readings(20));
  CHECK(open_with("")->find("E1").has_value());
}

TEST_CASE_METHOD(RuledFile, "the store's max_events overrides the URL's, with one warning") {
  const std::string own = GENERATE("50", "0");
  init_with("preset=device&max_events=5");
  (void)open_with("max_events=" + own)->append(make_events("E", 20));
  CHECK(backlog() == 5);
  REQUIRE(log.lines().size() == 2);  // The other line is about the drops.
  CHECK(log.has({"asks for max_events=" + own, "the store's rule max_events=5 holds"}));
}

TEST_CASE_METHOD(RuledFile, "in an older store, max_events in a URL overrides the rule, with a warning") {
  init_without_rules();
  init_with("max_events=5&on_full=drop_oldest&drop_order=*,alarm.*");
  const auto store = open_with("max_events=10");
  (void)store->append(make_events("E", 10));
  CHECK_THROWS_AS(store->append(make_events("F", 1)), StorageError);
  CHECK(log.has({"goes by its own max_events=10", "max_events=5"}));
  CHECK(init_with("max_events=0&on_full=reject").find("max_events") == nullptr);
}

TEST_CASE_METHOD(RuledFile, "the device preset drops no event without a limit, or with on_full=reject") {
  init_with("preset=device");
  (void)open_with("")->append(make_events("E", 10));
  CHECK_THROWS_AS(open_with("max_events=10&on_full=reject")->append(make_events("F", 1)), StorageError);
  CHECK(backlog() == 10);
}

TEST_CASE_METHOD(RuledFile,
                 "a second init changes the rules that init has set, but not those that an operator has changed") {
  init_with("max_events=5&max_bytes=2MiB");
  change_rules(*open_with(""), {{"max_events", "7"}});
  const StoreRules rules = init_with("max_events=6&max_bytes=4096KiB");
  CHECK(rules.value("max_events") == "7");
  CHECK(rules.value("max_bytes") == "4MiB");
  CHECK(log.has({"changed the store's rule max_bytes: 2MiB -> 4MiB"}));
}

TEST_CASE_METHOD(RuledFile, "a new limit in the URL of init does not inherit the earlier URL's on_full") {
  init_with("max_events=5&on_full=drop_oldest");
  CHECK(init_with("max_events=6").value("on_full") == "reject");
}

TEST_CASE_METHOD(RuledFile, "init_store() records the preset only in the call that creates the tables") {
  CHECK(read_rules(*init_store(url()).connect()).value("preset") == "production");
  change_rules(*open(), {{"preset", ""}});
  CHECK(read_rules(*init_store(url()).connect()).all().empty());
}

TEST_CASE_METHOD(RuledFile, "init gives an older store no rule for its profile and its recovery") {
  init_without_rules();
  CHECK(init_with("profile=device&recover=salvage").all().empty());
  CHECK_FALSE(fs::exists(options.path + "-rules"));
}

TEST_CASE_METHOD(RuledFile, "an unknown time zone is refused as a rule") {
  CHECK_THROWS_AS(change_rules(*create(), {{"time_zone", "Mars/Olympus"}}), ConfigError);
  CHECK(read_rules(*open()).find("time_zone") == nullptr);
}

TEST_CASE_METHOD(RuledFile, "with preset=device, events and rules survive a lost header or metadata page") {
  const bool loses_header = GENERATE(false, true);
  const StoreRules rules = init_with("preset=device&max_events=500");
  CHECK(open_with("")->store_traits().spares_flash);
  (void)open_with("")->append(make_events("E", 50));
  CHECK(other_program().execAndGet("PRAGMA page_size").getInt() == 512);
  const std::int64_t page =
      loses_header
          ? 1
          : other_program().execAndGet("SELECT rootpage FROM sqlite_schema WHERE name = 'waybill_note'").getInt();
  std::fstream(path(), std::ios::in | std::ios::out | std::ios::binary).seekp((page - 1) * 512)
      << std::string(loses_header ? 16 : 512, '\xff');

  const auto store = open_with("");
  CHECK(store->backlog().depth() == 50);
  CHECK(log.has({"is salvaged"}));
  CHECK(read_rules(*store) == rules);
}

TEST_CASE_METHOD(RuledFile, "an init that salvages or quarantines an older store gives it no preset") {
  const std::string recover = GENERATE("salvage", "quarantine");
  init_without_rules();
  append_many(*open(), "E", 50);
  std::fstream(path(), std::ios::in | std::ios::out | std::ios::binary) << std::string(16, '\xff');
  CHECK(init_with("recover=" + recover).all().empty());
  CHECK(log.has({"was damaged"}));
  CHECK(backlog() == (recover == "salvage" ? 50 : 0));
}

TEST_CASE_METHOD(RuledFile, "a new file does not inherit the rules of the one that was at its path") {
  init_with("preset=device");
  fs::remove(path());
  CHECK(init_with("").value("preset") == "production");
  CHECK_FALSE(fs::exists(options.path + "-rules"));
}

}  // namespace waybill::test
