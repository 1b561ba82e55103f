#include "backends/salvage_fixture.hpp"

#include <fstream>

namespace waybill::test {
namespace {

constexpr const char* kApplicationTables = R"(
  PRAGMA user_version = 7;
  CREATE TABLE calibration (gain);
  CREATE TABLE setting (name TEXT PRIMARY KEY, value REAL NOT NULL) WITHOUT ROWID;
  CREATE TABLE reading (id INTEGER PRIMARY KEY, sensor TEXT NOT NULL, value REAL, raw BLOB);
  CREATE INDEX reading_by_sensor ON reading (sensor);
  INSERT INTO calibration VALUES (1.5);)";

void add_application_rows(SQLite::Database& database, int readings) {
  database.exec(
      "PRAGMA secure_delete = OFF; BEGIN; "
      "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < " +
      std::to_string(2 * readings) +
      ") INSERT INTO reading SELECT i, 's' || (i % 7), i / 4.0, CAST(printf('%020d', i) AS BLOB) FROM n; "
      "INSERT INTO setting SELECT 'name-' || id, id FROM reading WHERE id % 4 = 0; "
      "DELETE FROM reading WHERE id > " +
      std::to_string(readings) + "; COMMIT");
}

}  // namespace

std::string SharedFile::payload_of(std::int64_t id) {
  const auto length = static_cast<std::size_t>(id % 50 == 0 ? 500 + id * 37 % 9000 : id % 40);
  return R"({"n":)" + std::to_string(id) + R"(,"text":")" + std::string(length, static_cast<char>('a' + id % 26)) +
         "\"}";
}

SharedFile::SharedFile(Layout layout, int events) {
  if (layout != Layout::standard) options.profile = SqliteProfile::device;
  if (layout == Layout::application)
    SQLite::Database(options.path, SQLite::OPEN_READWRITE | SQLite::OPEN_CREATE).exec(kApplicationTables);
  const auto store = create();
  std::vector<NewEvent> all = make_events("E", events);
  for (std::size_t i = 0; i < all.size(); ++i) all[i].event_payload = payload_of(static_cast<std::int64_t>(i) + 1);
  for (std::size_t first = 0; first < all.size(); first += 500)
    (void)store->append(std::span(all).subspan(first, std::min<std::size_t>(500, all.size() - first)));
  const auto tenth = static_cast<std::size_t>(events / 10);
  for (const Event& event : store->claim(claim_request(tenth)).events)
    (void)settle(*store, settlement_of(event, Command::succeed));
  clock->advance(1h);
  (void)store->purge(clock->now(), tenth / 2);
  SQLite::Database database = other_program();
  if (layout != Layout::application) database.exec(kApplicationTables);
  add_application_rows(database, events / 2);
  page_size = number_of(database, "PRAGMA page_size");
  options.salvage = true;
}

std::vector<PageUse> SharedFile::pages() const {
  SQLite::Database database = other_program();
  std::vector<PageUse> all(static_cast<std::size_t>(number_of(database, "PRAGMA page_count")));
  for (std::size_t i = 0; i < all.size(); ++i) all[i].number = static_cast<std::int64_t>(i) + 1;
  for (SQLite::Statement row(database, "SELECT pageno, name, pagetype, ncell FROM dbstat"); row.executeStep();)
    all.at(row.getColumn(0).getUInt() - 1) = {row.getColumn(0).getInt64(), row.getColumn(1).getString(),
                                              row.getColumn(2).getString(), row.getColumn(3).getInt64()};
  return all;
}

PageUse SharedFile::page_of(std::string_view tree, std::string_view type) const {
  std::vector<PageUse> all = pages();
  std::erase_if(all, [&](const PageUse& page) { return page.tree != tree || page.type != type; });
  return all.at(all.size() / 2);
}

void SharedFile::fill_page(std::int64_t number, const std::string& bytes) const {
  std::fstream file(path(), std::ios::in | std::ios::out | std::ios::binary);
  file.seekp((number - 1) * page_size);
  file << (bytes.empty() ? std::string(static_cast<std::size_t>(page_size), '\0') : bytes);
  REQUIRE(file.flush());
}

std::set<std::int64_t> SharedFile::ids() const {
  SQLite::Database database = other_program();
  std::set<std::int64_t> all;
  for (SQLite::Statement row(database, "SELECT id FROM biz_outbox_event NOT INDEXED"); row.executeStep();)
    all.insert(all.end(), row.getColumn(0).getInt64());
  return all;
}

std::string SharedFile::report() const {
  return open(OpenMode::read_only)->stats({}).salvages.value_or(Salvages{}).report;
}

std::set<std::int64_t> SharedFile::claim_all() const {
  const auto store = open();
  std::set<std::int64_t> claimed;
  for (ClaimResult result; !(result = store->claim(claim_request(1000))).events.empty();)
    for (const Event& event : result.events) {
      if (event.event_no != "E" + std::to_string(event.id) || event.event_payload != payload_of(event.id))
        FAIL("event " << event.id << " was not appended as " << event.event_no << ": " << event.event_payload);
      claimed.insert(event.id);
    }
  return claimed;
}

}  // namespace waybill::test
