// Other programs get the write lock beside a waybill that has no end of work.

#include <sqlite3.h>

#include <algorithm>
#include <array>
#include <random>

#include "../../../backends/src/sqlite/sqlite_pace.hpp"
#include "backends/sqlite_fixture.hpp"
#include "backends/statement_trace.hpp"
#include "support/seed.hpp"

namespace waybill::test {
namespace {

/// A program with SQLite's own busy handler, in simulated time.
struct PatientWriter {
  static constexpr std::array kNaps{1ms, 2ms, 5ms, 10ms, 15ms, 20ms, 25ms, 25ms, 25ms, 50ms, 50ms, 100ms};
  Duration period;  ///< from one commit to its next try
  Duration began;
  Duration next{began};
  Duration longest_wait{0};
  std::size_t naps{0};
  std::uint32_t commits{0};

  void run(Duration until, bool locked) {
    while (next < until) {
      longest_wait = std::max(longest_wait, next - began);
      if (locked) {
        next += kNaps[std::min(naps++, kNaps.size() - 1)] + 200us;
      } else {
        ++commits;
        naps = 0;
        began = next += period;
      }
    }
  }
};

TEST_CASE("a busy store leaves another writer a third of its commits, and blocks it for under half a second") {
  const std::uint64_t seed = test_seed();
  std::mt19937_64 chance(seed);
  const auto up_to = [&](Duration most) {
    return Duration{std::uniform_int_distribution<Duration::rep>(1, most.count())(chance)};
  };
  for (const Duration longest_hold : {1ms, 5ms, 30ms, 200ms})
    for (const Duration period : {1ms, 5ms, 30ms, 100ms, 400ms, 2000ms}) {
      INFO("seed " << seed << ", holds of " << longest_hold.count() << " us, a commit each " << period.count());
      sqlite::Pace pace;
      const Duration start = 1h + up_to(1s);
      PatientWriter writer{period, start};
      std::uint32_t own = 0;
      Duration worked{0};
      for (Duration now = 1h; now < start + 30s;) {
        const Duration rest = pace.on_lock_taken(now, own + writer.commits, [&] { return now >= writer.began; });
        const bool works = rest == 0us;
        const Duration held = works ? up_to(longest_hold) : 0us;
        writer.run(now += held, true);
        pace.on_lock_released(now, works ? 1 : 0);
        writer.run(now += rest, false);
        own += works ? 1 : 0;
        worked += held;
      }
      CHECK(writer.commits * period >= 10s);
      CHECK(writer.longest_wait < 500ms);
      CHECK(worked >= 9s);
    }
}

TEST_CASE("a store does not pause between writes when it is alone on the file or mostly idle") {
  const bool alone = GENERATE(true, false);
  sqlite::Pace pace;
  std::uint32_t commits = 0;
  for (Duration now = 1h; now < 1h + 2s; now += alone ? 1ms : 4ms) {
    REQUIRE(pace.on_lock_taken(now, commits += alone ? 1 : 2, [&] { return !alone; }) == 0us);
    pace.on_lock_released(now + 1ms, 1);
  }
  CHECK(pace.supersedes({}, 2h));
  CHECK_FALSE(pace.supersedes({}, 1min));  // after a boot
}

TEST_CASE("another program that has the file open is detected before its first commit") {
  StoreFile file;
  const auto store = file.create();
  const std::string path = fs::canonical(file.path());
  CHECK_FALSE(sqlite::is_open_elsewhere(path, 1));
  SQLite::Database program = file.other_program();
  CHECK(sqlite::is_open_elsewhere(path, 1));
  program.exec("BEGIN IMMEDIATE");
  CHECK_FALSE(sqlite::is_open_elsewhere(path, 2));
  const Process waiting(helper({"insert", path, "1", "1"}));
  REQUIRE(eventually([&] { return sqlite::is_open_elsewhere(path, 2); }));
}

/// Makes each transaction of a store long: it is asked within them.
struct LingeringClock final : IClock {
  [[nodiscard]] Timestamp now() const override {
    sqlite3_sleep(60);
    return SystemClock{}.now();
  }
};

TEST_CASE("a busy store yields the write lock only when another program has the file open") {
  const bool alone = GENERATE(true, false);
  StatementTrace trace;
  StoreFile file;
  file.options.clock = std::make_shared<LingeringClock>();
  const auto store = file.create();
  std::optional<SQLite::Database> program;
  if (!alone) program.emplace(file.other_program());
  trace.clear();
  const auto has_let_go = [&] { return trace.texts().contains("ROLLBACK"); };
  for (int n = 0; n < (alone ? 6 : 100) && !has_let_go(); ++n) append(*store, make_event("E" + std::to_string(n)));
  CHECK(has_let_go() != alone);
}

TEST_CASE("cancel, archive and purge skip a row that another program has changed since they selected it") {
  StatementTrace trace;
  StoreFile file;
  const auto store = file.create();
  SQLite::Database program = file.other_program();
  (void)store->append(std::vector{make_event("changed"), make_event("same")});
  const auto change_one = [&] {
    program.exec("UPDATE biz_outbox_event SET publish_status = 0, event_type = 'OTHER' WHERE event_no = 'changed'");
  };
  SECTION("cancel") {
    EventFilter filter;
    filter.event_type = make_event("same").event_type;
    trace.before_next_write(change_one);
    CHECK(store->cancel(filter, "not wanted", 10) == 1);
  }
  SECTION("archive and purge") {
    const bool archive = GENERATE(true, false);
    deliver_all(*store);
    trace.before_next_write(change_one);
    const Timestamp later = store->now() + 1h;
    CHECK((archive ? store->archive(later, 10) : store->purge(later, 10)) == 1);
  }
  CHECK(store->backlog().pending == 1);
}

TEST_CASE("the daily counts are correct when events come for their days in any order") {
  StoreFile file;
  const auto store = file.create();
  SQLite::Database program = file.other_program();
  for (int n = 0; n < 40; ++n) {
    NewEvent event = make_event("E" + std::to_string(n));
    event.create_time = store->now() - 24h * (n * n % 7);
    append(*store, event);
    if (n % 11 == 0) deliver_all(*store);
    if (n % 3 != 0) continue;
    while (store->rollup(1).more) continue;
    REQUIRE(rows_of(program, "SELECT stat_date || publish_status || event_count FROM biz_event_stat ORDER BY 1") ==
            rows_of(program,
                    "SELECT day || count(*) FROM (SELECT date(create_time / 1000000, 'unixepoch') || publish_status AS "
                    "day FROM biz_outbox_event) GROUP BY day ORDER BY 1"));
  }
}

}  // namespace
}  // namespace waybill::test
