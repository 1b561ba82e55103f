// The salvage reads SQLite's file format by itself. Here SQLite writes the files, and is the judge of what they held.

#include <sqlite3.h>

#include <algorithm>
#include <random>

#include "backends/sqlite_fixture.hpp"
#include "support/seed.hpp"

namespace waybill::test {
namespace {

/// An application's file, in which a test makes tables. It then becomes a store, is damaged, and is salvaged.
class FormatFile : public StoreFile {
 public:
  explicit FormatFile(std::int64_t page_size, int auto_vacuum = 0, int reserved = 0) : page_size_(page_size) {
    database_.emplace(options.path, SQLite::OPEN_READWRITE | SQLite::OPEN_CREATE);
    run("PRAGMA synchronous = OFF; PRAGMA secure_delete = OFF; PRAGMA page_size = " + std::to_string(page_size));
    sqlite3_file_control(database_->getHandle(), "main", SQLITE_FCNTL_RESERVE_BYTES, &reserved);
    run("PRAGMA auto_vacuum = " + std::to_string(auto_vacuum) + "; CREATE TABLE spoiled (v)");
  }

  [[nodiscard]] SQLite::Database& database() { return database_ ? *database_ : database_.emplace(other_program()); }
  void run(const std::string& sql) { database().exec(sql); }
  [[nodiscard]] Numbers rows(const std::string& sql) { return rows_of(database(), sql); }
  [[nodiscard]] std::int64_t number(const std::string& sql) { return number_of(database(), sql); }
  /// Adds rows with the ids 1 to `count` to a new table `item`. No other table has as many columns.
  void add_items(int count, int length = 100) {
    run("CREATE TABLE item (id INTEGER PRIMARY KEY, body TEXT NOT NULL, " + spare_columns(40) +
        "); WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < " + std::to_string(count) +
        ") INSERT INTO item (id, body) SELECT i, printf('%0" + std::to_string(length) + "d', i) FROM n");
  }
  [[nodiscard]] Numbers items() { return rows("SELECT id || ' ' || body FROM item ORDER BY id"); }
  /// Checks that `item` has no other rows than these, and that those which it lacks were put aside.
  void check_kept(const Numbers& before) {
    std::int64_t aside = 0;
    for (const std::string& table : rows("SELECT name FROM sqlite_schema WHERE name LIKE '%lost_and_found%'"))
      aside += number("SELECT count(*) FROM " + table);
    const Numbers after = items();
    CHECK(std::ssize(after) + aside == std::ssize(before));
    for (const std::string& row : after) REQUIRE(std::count(before.begin(), before.end(), row) == 1);
  }
  [[nodiscard]] static std::string spare_columns(int count) {
    std::string names = "c1";
    for (int at = 2; at <= count; ++at) names += ", c" + std::to_string(at);
    return names;
  }

  /// Returns the first page that SQLite's dbstat lists for a condition.
  [[nodiscard]] std::int64_t page_where(const std::string& condition) {
    return number("SELECT pageno FROM dbstat WHERE " + condition);
  }
  void make_store() {
    database_.reset();
    (void)create();
  }
  void close() { database_.reset(); }
  void overwrite(std::int64_t page, std::size_t at, const std::string& bytes) {
    close();
    at += static_cast<std::size_t>((page - 1) * page_size_);
    write_file(path(), read_file(path()).replace(at, bytes.size(), bytes));
  }
  void clear_page(std::int64_t page) { overwrite(page, 0, std::string(static_cast<std::size_t>(page_size_), '\0')); }
  void salvage() {
    options.salvage = true;
    (void)create();
    REQUIRE(fs::exists(options.path + ".corrupt-1"));
  }
  /// The damage is in a table without rows, so all rows must come through.
  void salvage_after_harmless_damage() {
    make_store();
    clear_page(page_where("name = 'spoiled'"));
    salvage();
  }

 private:
  std::int64_t page_size_;
  std::optional<SQLite::Database> database_;
};

/// Returns the sizes of a record around those at which SQLite divides it anew between its page and overflow pages.
std::vector<std::int64_t> record_sizes(std::int64_t usable, bool has_rowids) {
  const std::int64_t most = has_rowids ? usable - 35 : (usable - 12) * 64 / 255 - 23;
  const std::int64_t least = (usable - 12) * 32 / 255 - 23;
  std::vector<std::int64_t> sizes;
  for (std::int64_t size = 2; usable <= 512 && size < 3 * usable; ++size) sizes.push_back(size);
  for (std::int64_t pages = 0; usable > 512 && pages < 3; ++pages)
    for (const std::int64_t edge : {least, most})
      for (const std::int64_t beside : {-1, 0, 1}) sizes.push_back(edge + pages * (usable - 4) + beside);
  return sizes;
}

/// Returns the length of the blob that fills a record of one column.
std::size_t blob_length_for(std::int64_t record_size) {
  return static_cast<std::size_t>(record_size - (record_size < 60 ? 2 : record_size < 8189 ? 3 : 4));
}

}  // namespace

TEST_CASE("salvage: records of the sizes around each overflow keep their bytes, with any size of page") {
  const auto [page_size, reserved] =
      GENERATE(std::pair{512, 0}, std::pair{512, 32}, std::pair{1024, 0}, std::pair{4096, 12}, std::pair{65536, 0});
  const std::uint64_t seed = test_seed();
  INFO("pages of " << page_size << " bytes, " << reserved << " reserved, WAYBILL_TEST_SEED=" << seed);
  std::mt19937_64 chance(seed);
  std::string noise(3 * static_cast<std::size_t>(page_size), '\0');
  for (char& byte : noise) byte = static_cast<char>(chance());

  FormatFile file(page_size, 0, reserved);
  file.run("CREATE TABLE plain (v BLOB); CREATE TABLE keyed (v BLOB PRIMARY KEY) WITHOUT ROWID; BEGIN");
  for (const std::string table : {"plain", "keyed"}) {
    SQLite::Statement insert(file.database(), "INSERT OR IGNORE INTO " + table + " VALUES (?)");
    for (const std::int64_t size : record_sizes(page_size - reserved, table == "plain")) {
      insert.bind(1, static_cast<const void*>(noise.data()), static_cast<int>(blob_length_for(size)));
      insert.exec();
      insert.reset();
    }
  }
  file.run("COMMIT");
  const auto whole_values = [&](const std::string& table) {
    Numbers lengths;
    for (SQLite::Statement row(file.database(), "SELECT v FROM " + table); row.executeStep();)
      if (const std::string value = row.getColumn(0).getString(); noise.starts_with(value))
        lengths.push_back(std::to_string(value.size()));
    return lengths;
  };
  const Numbers plain = whole_values("plain");
  const Numbers keyed = whole_values("keyed");
  REQUIRE(std::min(plain.size(), keyed.size()) >= 18);
  file.salvage_after_harmless_damage();
  CHECK(whole_values("plain") == plain);
  CHECK(whole_values("keyed") == keyed);
  CHECK(file.number("PRAGMA page_size") == page_size);
}

TEST_CASE("salvage: numbers and rowids of each width keep their values, as do rows of many columns") {
  FormatFile file(1024);
  file.run("CREATE TABLE numbers (v, real); CREATE TABLE wide (" + FormatFile::spare_columns(2000) + ")");
  file.run(R"(
    WITH RECURSIVE bits(n) AS (SELECT 0 UNION ALL SELECT n + 1 FROM bits WHERE n < 63),
      edge(v) AS (SELECT 1 << n FROM bits UNION SELECT ~(-1 << n) FROM bits UNION SELECT -1 << n FROM bits
                  UNION SELECT ~(1 << n) FROM bits)
    INSERT INTO numbers (rowid, v, real) SELECT v, v, v / 3.0 FROM edge;
    INSERT INTO wide (c1, c128, c2000) VALUES ('first', x'00', 1))");
  const std::string all =
      "SELECT rowid || ' ' || quote(v) || ' ' || quote(real) FROM numbers UNION ALL "
      "SELECT quote(c1) || quote(c127) || quote(c128) || quote(c2000) FROM wide";
  const Numbers before = file.rows(all);
  REQUIRE(before.size() > 240);
  file.salvage_after_harmless_damage();
  CHECK(file.rows(all) == before);
}

TEST_CASE("salvage: the settings in the header are kept") {
  const int auto_vacuum = GENERATE(0, 2);
  FormatFile file(2048, auto_vacuum);
  file.run("PRAGMA user_version = -7; PRAGMA application_id = 305419896");
  file.salvage_after_harmless_damage();
  CHECK(file.number("PRAGMA auto_vacuum") == auto_vacuum);
  CHECK(file.number("PRAGMA user_version") == -7);
  CHECK(file.number("PRAGMA application_id") == 305419896);
}

TEST_CASE("salvage: page size and auto-vacuum are inferred from the pages when the header is lost") {
  const auto [page_size, auto_vacuum] = GENERATE(std::pair{512, 0}, std::pair{8192, 2}, std::pair{65536, 0});
  FormatFile file(page_size, auto_vacuum);
  file.add_items(200);
  file.make_store();
  const Numbers before = file.items();
  file.overwrite(1, 0, std::string(100, '\0'));
  file.salvage();
  CHECK(file.items() == before);
  CHECK(file.number("PRAGMA page_size") == page_size);
  CHECK(file.number("PRAGMA auto_vacuum") == auto_vacuum);
}

TEST_CASE("salvage: a damaged page in a table loses only the rows on that page") {
  FormatFile file(512);
  file.add_items(20, 1400);
  file.make_store();
  Numbers expected = file.items();
  // Each row has a leaf of its own and two overflow pages. The paths are those of the fifth.
  REQUIRE(file.number("SELECT max(ncell) FROM dbstat WHERE name = 'item' AND pagetype = 'leaf'") == 1);
  const std::int64_t leaf = file.page_where("name = 'item' AND path = '/004/'");
  const std::int64_t first = file.page_where("name = 'item' AND path = '/004/000+000000'");
  const std::int64_t last = file.page_where("name = 'item' AND path = '/004/000+000001'");
  const std::int64_t spoiled = file.page_where("name = 'spoiled'");
  const std::string page = read_file(file.path()).substr(static_cast<std::size_t>(leaf - 1) * 512, 512);
  // The record follows two bytes for its size and one for its rowid. It begins with its header's size and the types.
  const std::size_t record = 256U * static_cast<unsigned char>(page[8]) + static_cast<unsigned char>(page[9]) + 3;
  SECTION("a leaf") { file.clear_page(leaf); }
  SECTION("the kind of a page") { file.overwrite(leaf, 0, "\x0c"); }
  SECTION("more cells than a page has room for") { file.overwrite(leaf, 3, "\x01"); }
  SECTION("a cell behind its page") { file.overwrite(leaf, 8, std::string("\x02\x00", 2)); }
  SECTION("a cell in its page's header") { file.overwrite(leaf, 8, std::string("\x00\x01", 2)); }
  SECTION("a type that SQLite does not use") { file.overwrite(leaf, record + 4, "\x0a"); }
  SECTION("fields that are longer than their record") { file.overwrite(leaf, record + 4, "\x01"); }
  SECTION("fields that are shorter") { file.overwrite(leaf, record + 2, std::string(1, '\x94')); }
  SECTION("overflow that ends early") { file.overwrite(first, 0, std::string(4, '\0')); }
  SECTION("overflow that leads out of the file") { file.overwrite(first, 0, "\x01"); }
  SECTION("overflow that does not end") { file.overwrite(last, 3, "\x02"); }
  file.clear_page(spoiled);  // SQLite's own check does not look into every field.
  file.salvage();
  expected.erase(expected.begin() + 4);
  CHECK(file.items() == expected);
  CHECK(file.log.has({"item", "the id 5"}));
}

TEST_CASE("salvage: a table that lost its root page gets its rows back, and deleted rows stay deleted") {
  FormatFile file(512, GENERATE(0, 2));
  file.make_store();
  file.add_items(900);
  // Whole pages become free with their rows on them: more than one trunk of the free list or one pointer map names.
  file.run("PRAGMA secure_delete = OFF; DELETE FROM item WHERE id BETWEEN 101 AND 700 OR id > 800");
  REQUIRE(file.number("PRAGMA freelist_count") > 200);
  const Numbers before = file.items();
  file.clear_page(file.page_where("name = 'item' AND path = '/'"));
  file.salvage();
  file.check_kept(before);
}

TEST_CASE("salvage: a lost interior b-tree page loses no row") {
  FormatFile file(512);
  file.add_items(900);
  file.make_store();
  const Numbers before = file.items();
  file.clear_page(file.page_where("name = 'item' AND path = '/001/' AND pagetype = 'internal'"));
  file.salvage();
  file.check_kept(before);
}

TEST_CASE("salvage: a page that points to itself is read once, and its last child is found") {
  FormatFile file(512);
  file.add_items(30);
  file.make_store();
  const Numbers before = file.items();
  const std::int64_t root = file.page_where("name = 'item' AND path = '/'");
  REQUIRE(root < 256);
  file.overwrite(root, 8, std::string(3, '\0') + static_cast<char>(root));
  file.salvage();
  file.check_kept(before);
}

TEST_CASE("salvage: committed WAL frames are applied, even past the file's end, and uncommitted ones are not") {
  FormatFile file(1024);
  file.make_store();
  const std::int64_t spoiled = file.page_where("name = 'spoiled'");
  file.run("PRAGMA wal_autocheckpoint = 0");
  file.add_items(300);
  for (const char* body : {"'second'", "'third'"}) file.run(std::string("UPDATE item SET c1 = 1, body = ") + body);
  file.run("INSERT INTO item (id, body) VALUES (301, hex(zeroblob(100000)))");
  const Numbers committed = file.items();
  const std::uintmax_t committed_bytes = file.wal_bytes();
  file.run("PRAGMA cache_size = 1; BEGIN; UPDATE item SET body = hex(zeroblob(300))");
  REQUIRE(file.wal_bytes() > committed_bytes);
  const std::string store = read_file(file.path());
  const std::string wal = read_file(file.wal());
  file.close();
  write_file(file.path(), store);
  write_file(file.wal(), wal);
  file.clear_page(spoiled);
  (void)file.number("PRAGMA user_version");  // Without an open connection, the WAL is written back before the salvage.
  file.salvage();
  CHECK((file.items() == committed));
}

}  // namespace waybill::test
