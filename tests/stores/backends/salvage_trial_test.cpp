// Seeded damages to a store of 10,000 events, each met by recover=salvage: 1,000 with WAYBILL_TEST_PERCENT=100.

#include <algorithm>
#include <iostream>

#include "backends/salvage_fixture.hpp"
#include "crash/chance.hpp"
#include "support/rounds.hpp"

namespace waybill::test {
namespace {

using Layout = SharedFile::Layout;
using Ids = std::set<std::int64_t>;

std::vector<std::int64_t> without(const Ids& all, const Ids& some) {
  std::vector<std::int64_t> rest;
  std::set_difference(all.begin(), all.end(), some.begin(), some.end(), std::back_inserter(rest));
  return rest;
}

class Trial {
 public:
  Trial(Chance& chance, Layout layout, int events)
      : chance_(chance),
        file_(layout, events),
        events_(events),
        has_pointer_map_(layout != Layout::application),
        pages_(file_.pages()),
        ids_(file_.ids()),
        bytes_(read_file(file_.path())),
        mark_(read_file(file_.mark())) {
    SQLite::Database database = file_.other_program();
    for (const char* table : {"calibration", "setting", "reading"}) rows_[table] = rows_in(database, table);
  }

  [[nodiscard]] const std::vector<PageUse>& pages() const { return pages_; }

  /// Any page is as likely as another in half of the rounds. The others take one of the few that hold a file together.
  void round() {
    if (chance_.percent(20)) return cut(chance_.between(0, static_cast<int>(bytes_.size()) - 1));
    const bool takes_any = chance_.percent(50);
    for (;;) {
      const PageUse& page = pages_[static_cast<std::size_t>(chance_.between(0, static_cast<int>(pages_.size()) - 1))];
      if (takes_any || page.number < 64 || page.type == "internal" || page.tree.starts_with("sqlite_"))
        return spoil(page, chance_.percent(50));
    }
  }

  void spoil(const PageUse& page, bool with_noise) {
    INFO((with_noise ? "noise in page " : "zeros in page ") << page.number << ", " << page.type << " of " << page.tree);
    reset(bytes_);
    std::string noise(with_noise ? static_cast<std::size_t>(file_.page_size) : 0, '\0');
    for (char& byte : noise) byte = static_cast<char>(chance_.between(0, 255));
    file_.fill_page(page.number, noise);
    const Outcome outcome = come_back();
    const std::int64_t page_rows = page.type == "overflow" ? 1 : page.cells;
    REQUIRE(outcome.lost <= (page.tree == "biz_outbox_event" && page.type != "internal" ? page_rows : 0));
    REQUIRE(outcome.counted == outcome.lost);
    REQUIRE(outcome.revived == 0);
    require_application_rows(page, page_rows);
  }

  void cut(int length) {
    INFO("cut to " << length << " bytes");
    reset(bytes_.substr(0, static_cast<std::size_t>(length)));
    const Outcome outcome = come_back();
    if (has_pointer_map_) REQUIRE(outcome.revived == 0);
  }

  int salvaged{0};

 private:
  struct Outcome {
    std::int64_t lost{0};
    std::int64_t counted{0};
    std::int64_t revived{0};  ///< Events that had been purged.
  };

  void reset(const std::string& bytes) {
    for (const auto& entry : fs::directory_iterator(file_.folder())) fs::remove(entry);
    write_file(file_.path(), bytes);
    write_file(file_.mark(), mark_);
  }

  static std::set<std::string> rows_in(SQLite::Database& database, const std::string& table) {
    std::set<std::string> rows;
    if (!database.tableExists(table)) return rows;
    for (SQLite::Statement row(database, "SELECT * FROM " + table); row.executeStep();) {
      std::string text;
      for (int i = 0; i < row.getColumnCount(); ++i) text += row.getColumn(i).getString() + '|';
      rows.insert(text);
    }
    return rows;
  }

  Outcome come_back() {
    std::string damaged = read_file(file_.path());
    const Ids claimed = file_.claim_all();
    if (!fs::exists(file_.kept())) damaged = read_file(file_.path());
    const Ids ids = file_.ids();
    const std::vector<std::int64_t> lost = without(ids_, ids);
    const auto store = file_.create();  // Only `init` reads the application's tables.
    const Salvages salvages = store->stats({}).salvages.value_or(Salvages{});
    INFO(salvages.report);
    for (const std::int64_t id : without(ids, claimed)) REQUIRE(id <= events_ / 10);
    REQUIRE(salvages.lost >= lost.size());
    SQLite::Database database = file_.other_program();
    REQUIRE(is_sound(database));
    if (fs::exists(file_.kept())) {
      ++salvaged;
      REQUIRE((read_file(file_.kept()) == damaged));
      require_named(database, lost);
    }
    REQUIRE(append(*store, make_event("after")).id > events_);
    return {std::ssize(lost), static_cast<std::int64_t>(salvages.lost), std::ssize(without(ids, ids_))};
  }

  static void require_named(SQLite::Database& database, const std::vector<std::int64_t>& lost) {
    Ids unnamed(lost.begin(), lost.end());
    SQLite::Statement range(database,
                            "SELECT first_id, last_id FROM waybill_salvage_loss WHERE table_name = 'biz_outbox_event'");
    while (range.executeStep())
      unnamed.erase(unnamed.lower_bound(range.getColumn(0).getInt64()),
                    unnamed.upper_bound(range.getColumn(1).getInt64()));
    REQUIRE(unnamed == Ids{});
  }

  /// A table whose definition was on the page has its rows in a table for what is lost and found.
  void require_application_rows(const PageUse& page, std::int64_t page_rows) {
    SQLite::Database database = file_.other_program();
    for (const auto& [table, before] : rows_) {
      INFO(table << ": " << file_.report());
      if (!database.tableExists(table)) {
        REQUIRE(page.tree == "sqlite_schema");
        const std::string aside = table == "calibration" ? "1" : table == "setting" ? "2" : "4";
        REQUIRE(number_of(database, "SELECT count(*) FROM waybill_lost_and_found_" + aside) >= std::ssize(before));
        continue;
      }
      const std::set<std::string> after = rows_in(database, table);
      REQUIRE(std::includes(before.begin(), before.end(), after.begin(), after.end()));
      REQUIRE(std::ssize(before) - std::ssize(after) <= (page.tree == table ? page_rows : 0));
      if (after.size() < before.size()) REQUIRE_THAT(file_.report(), Catch::Matchers::Contains(table));
    }
    if (page.number != 1) REQUIRE(number_of(database, "PRAGMA user_version") == 7);
  }

  Chance& chance_;
  SharedFile file_;
  int events_;
  bool has_pointer_map_;
  std::vector<PageUse> pages_;
  Ids ids_;
  std::string bytes_;
  std::string mark_;
  std::map<std::string, std::set<std::string>> rows_;
};

void try_damages(Layout layout, int rounds) {
  Chance chance("salvage");
  Trial trial(chance, layout, 10'000);
  for (int i = 0; i < test_rounds(rounds); ++i) trial.round();
  std::cout << test_rounds(rounds) << " damages, of which " << trial.salvaged << " needed a salvage" << std::endl;
}

TEST_CASE("salvage: a store of a device comes back from any damage, and counts its losses", "[slow]") {
  try_damages(Layout::device, 400);
}

TEST_CASE("salvage: a store of the standard profile comes back from any damage, and counts its losses", "[slow]") {
  try_damages(Layout::standard, 300);
}

TEST_CASE("salvage: a store of events in an application's file recovers from any damage, and counts losses", "[slow]") {
  try_damages(Layout::application, 300);
}

TEST_CASE("salvage: a damaged schema page or root page loses only its own rows", "[slow]") {
  Chance chance("salvage of roots");
  Trial trial(chance, GENERATE(Layout::device, Layout::standard, Layout::application), 200);
  std::set<std::string> seen;
  for (const PageUse& page : trial.pages())
    if (page.tree == "sqlite_schema" || seen.insert(page.tree + page.type).second)
      trial.spoil(page, chance.percent(50));
  CHECK(trial.salvaged > 40);
}

}  // namespace
}  // namespace waybill::test
