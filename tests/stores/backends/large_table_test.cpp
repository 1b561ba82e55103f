// Background maintenance of a table that is large enough for notes: what it removes and counts, and what it reads.

#include <sqlite3.h>

#include "backends/fault_vfs.hpp"
#include "backends/sqlite_fixture.hpp"
#include "core/internal/hash.hpp"
#include "core/internal/notes.hpp"
#include "core/internal/store_services.hpp"
#include "support/subscribers.hpp"
#include "support/text.hpp"

namespace waybill::test::large_table {
namespace {

/// Watches the statements by which maintenance reads pages of rows, on the connections that are opened in its lifetime.
class PageReads {
 public:
  PageReads() {
    current = this;
    sqlite3_auto_extension(entry_point());
  }
  ~PageReads() { sqlite3_cancel_auto_extension(entry_point()); }
  PageReads(const PageReads&) = delete;
  PageReads& operator=(const PageReads&) = delete;

  /// Returns how many rows the call has read.
  template <class Call>
  int during(Call&& call) {
    rows_ = 0;
    (void)call();
    return rows_;
  }

  std::function<void(sqlite3*)> at_next_row;  ///< It is called once.
  std::function<void()> at_page_end{[] {}};

 private:
  static int on_row(unsigned kind, void* /*context*/, void* pointer, void* /*more*/) {
    auto* statement = static_cast<sqlite3_stmt*>(pointer);
    const char* sql = sqlite3_sql(statement);
    if (sql == nullptr || !(contains(sql, "THEN update_time END") || contains(sql, "AS moved"))) return 0;
    if (kind == SQLITE_TRACE_PROFILE) {
      current->at_page_end();
      return 0;
    }
    ++current->rows_;
    if (current->at_next_row) std::exchange(current->at_next_row, nullptr)(sqlite3_db_handle(statement));
    return 0;
  }
  static int on_open(sqlite3* db, const char** /*error*/, const sqlite3_api_routines* /*routines*/) {
    return sqlite3_trace_v2(db, SQLITE_TRACE_ROW | SQLITE_TRACE_PROFILE, &on_row, nullptr);
  }
  // SQLite declares its hook without arguments and calls it with three.
  using EntryPoint = void (*)();
  static EntryPoint entry_point() { return reinterpret_cast<EntryPoint>(&on_open); }

  static inline PageReads* current{nullptr};
  int rows_{0};
};

/// Use with TEST_CASE_METHOD. Events are kept for ten days.
class LargeTable {
 protected:
  static constexpr Duration kKept = 240h;
  static constexpr int kRows = 8000;

  LargeTable() { store->services().work_in_background(); }

  [[nodiscard]] std::string ago(Duration age) const {
    return std::to_string((file.clock->now() - age).time_since_epoch().count());
  }
  /// Adds events that have been delivered just now.
  void add_rows(int count = kRows) {
    sql.exec("WITH RECURSIVE n(i) AS (SELECT " + std::to_string(added_ + 1) +
             " UNION ALL SELECT i + 1 FROM n WHERE i < " + std::to_string(added_ + count) +
             ") INSERT INTO biz_outbox_event (event_no, aggregate_type, aggregate_id, event_type, event_source, "
             "publish_channel, event_payload, publish_status, create_time, update_time) "
             "SELECT i, 'ORDER', i, 'PAID', 'shop', 'MQ', '{}', 2, " +
             ago(0s) + ", " + ago(0s) + " FROM n");
    added_ += count;
  }
  void change(const std::string& assignments, const std::string& rows) {
    sql.exec("UPDATE biz_outbox_event SET " + assignments + " WHERE " + rows);
  }
  void make_old(const std::string& rows, Duration overdue = 1h) {
    change("update_time = " + ago(kKept + overdue), rows);
  }
  [[nodiscard]] Timestamp limit() const { return file.clock->now() - kKept; }
  std::size_t purge() {
    std::size_t total = 0;
    for (std::size_t step = 1; step != 0; total += step) step = store->purge(limit(), 1000);
    return total;
  }
  int rows_of_purge() {
    return reads.during([this] { return purge(); });
  }
  std::size_t overdue(Removal removal) { return store->services().sample_overdue(removal, limit(), 100); }
  /// Updates the daily counts, and returns their sum.
  std::uint64_t counted() {
    while (store->rollup(100).more) continue;
    std::uint64_t sum = 0;
    for (const DailyCount& day : store->daily_stats({})) sum += day.count;
    return sum;
  }
  int rows_of_count() {
    return reads.during([this] { return counted(); });
  }

  const std::string purge_note{notes::named(notes::kDueRanges, "purge")};
  FaultVfs disk;
  PageReads reads;
  StoreFile file;
  std::unique_ptr<IEventRepository> store{file.create()};
  SQLite::Database sql{file.other_program()};

 private:
  int added_{0};
};

TEST_CASE_METHOD(LargeTable,
                 "a purge that ran while the clock was years ahead does not make later purges miss events") {
  add_rows();
  change("publish_status = 0", "true");
  file.clock->advance(std::chrono::years{10});
  CHECK(purge() == 0);
  file.clock->advance(-std::chrono::years{10});
  change("publish_status = 2", "id BETWEEN 3001 AND 3010");
  file.clock->advance(kKept + 1h);
  CHECK(purge() == 10);
}

TEST_CASE_METHOD(LargeTable, "a purge reads a table once, and later only its first page and the rows that are due") {
  add_rows();
  make_old("id <= 1000", -2h);
  CHECK(rows_of_purge() == kRows);
  const std::optional<std::string> noted = store->note(purge_note);
  file.clock->advance(1h);
  add_rows(10);
  CHECK(rows_of_purge() == 1010);
  CHECK(store->note(purge_note) == noted);
  file.clock->advance(2h);
  CHECK(rows_of_purge() <= 2010);
  CHECK_FALSE(store->find("1000"));
}

TEST_CASE_METHOD(LargeTable, "old events that a subscription still needs do not make each purge read the whole table") {
  REQUIRE(Subscriptions(*store).add(subscription_named("billing")));
  add_rows();
  make_old("id <= 10");
  CHECK(store->services().count_due(Removal::purge, limit(), 1) == 0);
  file.clock->advance(1min);
  CHECK(rows_of_purge() == 1000);
  CHECK(store->find("1"));
}

TEST_CASE_METHOD(LargeTable, "a purge finds events backdated with SQL if one of them is among the first rows") {
  add_rows();
  CHECK(purge() == 0);
  make_old("id IN (1, 5000)");
  CHECK(purge() == 2);
}

TEST_CASE_METHOD(LargeTable, "a purge that hits a transient error stops, and does not fall back to a full scan") {
  add_rows();
  CHECK(purge() == 0);
  const ErrorCode code = GENERATE(ErrorCode::busy, ErrorCode::unavailable);
  reads.at_next_row = [&](sqlite3* db) {
    if (code == ErrorCode::busy) return sqlite3_interrupt(db);
    sqlite3_db_release_memory(db);
    disk.fail(FaultVfs::Call::read, 1, SQLITE_IOERR_READ);
  };
  reads.at_page_end = [this] { disk.heal(); };
  CHECK(code_of([this] { return purge(); }) == code);
  CHECK(rows_of_purge() == 1000);
}

TEST_CASE_METHOD(LargeTable, "a purge still finds old events when its stored scan summary is damaged") {
  add_rows();
  make_old("id = 5000");
  // A range is the type and the text of its last key, its number of rows, and its oldest time.
  SECTION("its end is cut off") { store->set_note(purge_note, "1 37303030 7000 " + ago(0s)); }
  SECTION("a key is NULL") { store->set_note(purge_note, "0  7000 " + ago(0s) + ' '); }
  CHECK(purge() == 1);
}

TEST_CASE_METHOD(LargeTable, "a purge that had to read the whole table does not scan again for a minute") {
  add_rows(30'000);
  make_old("id % 1000 = 500", -1h);
  CHECK(purge() == 0);
  file.clock->advance(2h);
  CHECK(purge() == 30);
  add_rows(10);
  file.clock->advance(1s);
  for (int pass = 0; pass < 3; ++pass) CHECK(rows_of_purge() == 0);
  file.clock->advance(1min);
  CHECK(rows_of_purge() > 0);
}

TEST_CASE_METHOD(LargeTable, "an event counts as overdue for a purge once scanned, or if among the first rows") {
  add_rows();
  const int id = GENERATE(1, 5001);
  make_old("id = " + std::to_string(id), -1h);
  if (id != 1) CHECK(purge() == 0);
  CHECK(overdue(Removal::purge) == 0);
  file.clock->advance(2h);
  CHECK(overdue(Removal::purge) == 1);
}

TEST_CASE_METHOD(LargeTable, "an old archived event counts as overdue for purging, but not as overdue for archiving") {
  add_rows(1);
  make_old("true");
  REQUIRE(store->archive(limit(), 1) == 1);
  CHECK(overdue(Removal::archive) == 0);
  CHECK(overdue(Removal::purge) == 1);
}

TEST_CASE("maintenance purges an existing table, also one whose keys can't be divided into ranges") {
  const std::string key = GENERATE("INTEGER", "FLOAT");
  StoreFile file;
  SQLite::Database(file.options.path, SQLite::OPEN_READWRITE | SQLite::OPEN_CREATE)
      .exec("CREATE TABLE outbox (id " + key +
            " NOT NULL PRIMARY KEY, business_id TEXT, message_type TEXT, payload TEXT, status TEXT, retry_count INT, "
            "create_time DATETIME, update_time DATETIME);"
            "INSERT INTO outbox VALUES (1, '1', 'PAID', '{}', 'SENT', 0, '2020-01-01 00:00:00', '2020-01-01 00:00:00'),"
            "(2, '2', 'PAID', '{}', 'PENDING', 0, '2020-01-01 00:00:00', '2020-01-01 00:00:00')");
  file.options.table = *known_table("outbox");
  const auto store = file.create();
  store->services().work_in_background();
  const Timestamp limit = file.clock->now() - 1h;
  CHECK(store->services().sample_overdue(Removal::purge, limit, 100) == (key == "FLOAT" ? 0 : 1));
  CHECK(store->services().count_due(Removal::purge, limit, 1) == 1);
  CHECK(store->purge(limit, 10) == 1);
  CHECK(store->purge(limit, 10) == 0);
}

TEST_CASE_METHOD(LargeTable, "the daily counts scan a table once, and afterwards only a small part of it") {
  add_rows();
  CHECK(rows_of_count() == kRows);
  CHECK(rows_of_count() <= 2000);
  add_rows(10);
  CHECK(counted() == kRows + 10);
}

TEST_CASE_METHOD(LargeTable, "a rollup in the foreground finds at once what maintenance leaves to its daily audit") {
  add_rows();
  change("deleted = 1", "id = 3500");
  REQUIRE(counted() == kRows - 1);
  change("deleted = 0", "id = 3500");
  REQUIRE(counted() == kRows - 1);
  const auto command = file.open();
  CHECK(command->rollup(100) == RollupResult{1, false});
  CHECK(counted() == kRows);
  const std::int64_t version = number_of(sql, "PRAGMA data_version");
  CHECK(reads.during([&] { return command->rollup(100); }) == kRows);
  CHECK(number_of(sql, "PRAGMA data_version") == version);
}

TEST_CASE_METHOD(LargeTable, "a rollup in the foreground audits once, however many calls its days take") {
  add_rows();
  REQUIRE(counted() == kRows);
  // Ids that come this late have maintenance audit in each pass.
  sql.exec("UPDATE biz_outbox_event SET id = -id, create_time = id * 86400000000 WHERE id BETWEEN 3501 AND 3502");
  const auto command = file.open();
  RollupResult result;
  CHECK(reads.during([&] { return result = command->rollup(1); }) >= kRows);
  REQUIRE(result.more);
  while (result.more) CHECK(reads.during([&] { return result = command->rollup(1); }) < kRows / 2);
  CHECK(command->daily_stats({}).size() == 3);
}

TEST_CASE_METHOD(LargeTable, "the daily counts leave out rows that are marked as deleted or have an unknown status") {
  add_rows(3);
  sql.exec("PRAGMA ignore_check_constraints = ON");
  change("deleted = 1", "id = 1");
  change("publish_status = 9", "id = 2");
  CHECK(counted() == 1);
  CHECK(number_of(sql, "SELECT count(*) FROM biz_event_stat") == 1);
}

TEST_CASE_METHOD(LargeTable, "one step of the daily counts handles no more days than its limit") {
  for (int day = 0; day < 3; ++day, file.clock->advance(24h)) add_rows(1);
  CHECK(store->rollup(2) == RollupResult{2, true});
  CHECK(store->rollup(2) == RollupResult{1, false});
}

TEST_CASE_METHOD(LargeTable, "the daily counts are right even if their stored scan summary is damaged") {
  add_rows();
  REQUIRE(counted() == kRows);
  const std::string note = store->note(notes::kCountBlocks).value();
  const std::string words = note.substr(0, note.size() - 16);
  const std::string wrong_counts = replaced(words, "50414944 1000 ", "50414944 999 ");  // PAID, and its count
  const auto with_checksum = [](const std::string& text) { return text + detail::hex_digits(detail::fnv1a(text)); };
  const std::string no_end = words.substr(0, words.rfind(std::to_string(INT64_MAX)));
  std::string damaged;
  SECTION("its numbers are changed") { damaged = wrong_counts + note.substr(words.size()); }
  SECTION("its last word is cut") { damaged = with_checksum(wrong_counts.substr(0, wrong_counts.size() - 1)); }
  SECTION("it has no rows") { damaged = with_checksum("0 0 0 0 "); }
  SECTION("it does not reach to the table's end") { damaged = with_checksum(no_end); }
  store->set_note(notes::kCountBlocks, damaged);
  add_rows(10);
  CHECK(counted() == kRows + 10);
}

}  // namespace
}  // namespace waybill::test::large_table
