#include "backends/application_file.hpp"

#include <sqlite3.h>

#include <fstream>

namespace waybill::test {
namespace {

void mirror_text(sqlite3_context* call, int /*count*/, sqlite3_value** values) {
  const auto* text = reinterpret_cast<const char*>(sqlite3_value_text(values[0]));
  if (text == nullptr) return;
  std::string mirrored(text);
  std::reverse(mirrored.begin(), mirrored.end());
  sqlite3_result_text(call, mirrored.c_str(), -1, SQLITE_TRANSIENT);
}

int compare_backwards(void* /*unused*/, int size, const void* one, int other_size, const void* other) {
  const auto view = [](const void* bytes, int length) {
    return std::string_view(static_cast<const char*>(bytes), static_cast<std::size_t>(length));
  };
  return view(other, other_size).compare(view(one, size));
}

}  // namespace

ApplicationFile::ApplicationFile(const std::string& script, int reserved_bytes) {
  {
    SQLite::Database database = application();
    if (reserved_bytes != 0)
      sqlite3_file_control(database.getHandle(), "main", SQLITE_FCNTL_RESERVE_BYTES, &reserved_bytes);
    database.exec(script);
    objects_ = rows_of(database, "SELECT name FROM sqlite_schema WHERE name <> 'sqlite_sequence' ORDER BY name");
  }
  options.salvage = true;
  append_many(*create(), "E", kEvents);
}

SQLite::Database ApplicationFile::application() const {
  SQLite::Database database(options.path, SQLite::OPEN_READWRITE | SQLite::OPEN_CREATE, 5000);
  for (const char* name : {"lower", "mirror"}) database.createFunction(name, 1, true, nullptr, &mirror_text);
  for (const char* name : {"NOCASE", "backwards"})
    sqlite3_create_collation(database.getHandle(), name, SQLITE_UTF8, nullptr, &compare_backwards);
  return database;
}

std::string ApplicationFile::content() const {
  SQLite::Database database = application();
  std::string all;
  const auto add = [&](const std::string& query) {
    for (SQLite::Statement row(database, query); row.executeStep(); all += '\n')
      for (int i = 0; i < row.getColumnCount(); ++i) {
        all += std::to_string(row.getColumn(i).getType());
        all += row.getColumn(i).getString() + '|';
      }
  };
  for (const std::string& name : objects_) {
    const std::string row = " FROM sqlite_schema WHERE name = '" + name + "'";
    add("SELECT type, tbl_name, sql" + row);
    if (number_of(database, "SELECT count(*)" + row + " AND type = 'table' AND rootpage > 0") != 0)
      add("SELECT * FROM '" + name + "' NOT INDEXED");
  }
  add("SELECT * FROM sqlite_sequence WHERE name = 't'");
  for (const std::string pragma : {"auto_vacuum", "page_size", "encoding", "user_version", "application_id"})
    add("PRAGMA " + pragma);
  return all;
}

bool ApplicationFile::is_sound_for_application() const {
  SQLite::Database database = application();
  return is_sound(database);
}

std::int64_t ApplicationFile::zero_leaf_of(const std::string& tree) const {
  std::optional<SQLite::Database> database = application();
  const std::string leaves = " FROM dbstat WHERE name = '" + tree + "' AND pagetype = 'leaf'";
  const std::string middle = leaves + " LIMIT 1 OFFSET (SELECT count(*) / 2" + leaves + ")";
  const std::int64_t page = number_of(*database, "SELECT pageno" + middle);
  const std::int64_t cells = number_of(*database, "SELECT ncell" + middle);
  database.reset();
  zero_page(page);
  return cells;
}

void ApplicationFile::zero_page(std::int64_t number) const {
  const std::int64_t size = application().execAndGet("PRAGMA page_size").getInt64();
  std::fstream file(path(), std::ios::in | std::ios::out | std::ios::binary);
  file.seekp((number - 1) * size);
  REQUIRE((file << std::string(static_cast<std::size_t>(size), '\0')).flush());
}

std::optional<Finding> finding_named(const std::vector<Finding>& findings, std::string_view name) {
  for (const Finding& finding : findings)
    if (finding.name == name) return finding;
  return std::nullopt;
}

}  // namespace waybill::test
