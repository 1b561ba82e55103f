#include "sqlite/sqlite_statement.hpp"

#include <array>

#include "sql/raw_value.hpp"
#include "sqlite/sqlite_dialect.hpp"
#include "sqlite/sqlite_errors.hpp"
#include "waybill_sql_sqlite.hpp"

#ifdef WAYBILL_PACKED_SQL
#define ZLIB_CONST
#include <zlib.h>

#include <cstdlib>
#endif

namespace waybill::sqlite {
namespace {

#ifdef WAYBILL_PACKED_SQL
// The priority puts this before the constructors of static objects, which may open a store.
[[gnu::constructor(101)]] void unpack_statements() {
  constexpr int kGzipWindow = MAX_WBITS + 16;
  z_stream stream{};
  stream.next_in = sql::sqlite::kPacked;
  stream.avail_in = sizeof sql::sqlite::kPacked;
  stream.next_out = reinterpret_cast<Bytef*>(sql::sqlite::unpacked);
  stream.avail_out = sizeof sql::sqlite::unpacked;
  if (inflateInit2(&stream, kGzipWindow) != Z_OK || inflate(&stream, Z_FINISH) != Z_STREAM_END) std::abort();
  inflateEnd(&stream);
}
#endif

// Days as numbers since 1970, rounded down also before it. A time beyond what date() can tell, by plain SQL only,
// counts for the first or the last day.
constexpr std::array<backends::Substitution, 8> kTimeNames{{
    {"day", "max(-719528, min(2932896, (create_time + 62167219200000000) / 86400000000 - 719528))"},
    {"stat_day", "(CAST(strftime('%s', stat_date) AS INTEGER) / 86400)"},
    {"date", "date(?1 * 86400, 'unixepoch')"},
    {"until", "date(?2 * 86400, 'unixepoch')"},
    // The store's clock is not SQLite's, so a statement with one of these takes the time as its first parameter.
    {"claim_time", "?1"},
    {"horizon", "(?1 + 600000000)"},
    {"shortest_schedule", "5000000"},
    // An application that finishes a row may write seconds or milliseconds, which as microseconds are in 1970. So a
    // row is old only if it is old in each unit. A bound before 2001 is of a clock that was not set, and means 1970.
    {"finished_before",
     "update_time < ?1 AND (?1 < 1000000000000000 OR update_time > 1000000000000000"
     " OR (update_time NOT BETWEEN ?1 / 1000000 AND strftime('%s', 'now') + 86400"
     " AND update_time NOT BETWEEN ?1 / 1000 AND (strftime('%s', 'now') + 86400) * 1000))"},
}};

std::string json_text_list(std::span<const std::string_view> items) {
  std::string list;
  for (const std::string_view item : items) list.append(list.empty() ? "[" : ",").append(backends::json_string(item));
  return list.empty() ? "[]" : list + ']';
}

bool lists_table(Statements& statements, std::string_view name) {
  return first_integer(statements.get(sql::sqlite::has_table).add(name)) == 1;
}

/// Parameters go to ?1, ?2, …; a list is one of them, for json_each().
class Prepared final : public Statement {
 public:
  Prepared(sqlite3* db, const std::string& sql, const IClock* clock) : db_(db), clock_(clock) {
    if (sqlite3_prepare_v3(db, sql.data(), static_cast<int>(sql.size()), SQLITE_PREPARE_PERSISTENT, &handle_,
                           nullptr) != SQLITE_OK)
      throw_last_error(db, "prepare");
  }
  ~Prepared() override { sqlite3_finalize(handle_); }
  Prepared(const Prepared&) = delete;
  Prepared& operator=(const Prepared&) = delete;

  Statement& add_now() override { return add(clock_ != nullptr ? clock_->now() : SystemClock{}.now()); }
  Statement& add_bytes(std::string_view bytes) override {
    check(sqlite3_bind_blob64(handle_, place(), bytes.data(), bytes.size(), SQLITE_STATIC));
    return *this;
  }

  std::size_t run() override {
    while (next()) continue;
    close_rows();
    return static_cast<std::size_t>(sqlite3_changes64(db_));
  }
  std::int64_t inserted_id() const override { return sqlite3_last_insert_rowid(db_); }

  bool next() override {
    const int code = sqlite3_step(handle_);
    if (code == SQLITE_ROW || code == SQLITE_DONE) return code == SQLITE_ROW;
    const int extended = sqlite3_extended_errcode(db_);
    const std::string message = sqlite3_errmsg(db_);
    close_rows();
    throw_error(extended, "sqlite", message);
  }
  int columns() const override { return sqlite3_column_count(handle_); }
  Type type(int column) const override {
    const int code = sqlite3_column_type(handle_, column);
    if (code == SQLITE_NULL) return Type::null;
    if (code == SQLITE_INTEGER) return Type::integer;
    return code == SQLITE_TEXT ? Type::text : code == SQLITE_BLOB ? Type::bytes : Type::other;
  }
  std::int64_t integer(int column) const override { return sqlite3_column_int64(handle_, column); }
  std::string_view text(int column) const override {
    const auto* bytes = reinterpret_cast<const char*>(sqlite3_column_text(handle_, column));
    if (bytes == nullptr) return {};
    return {bytes, static_cast<std::size_t>(sqlite3_column_bytes(handle_, column))};
  }
  Timestamp time(int column) const override { return Timestamp{Duration{integer(column)}}; }

 private:
  int place() { return static_cast<int>(++added_); }
  void check(int code) const {
    if (code != SQLITE_OK) throw_last_error(db_, "bind");
  }
  void put(std::nullptr_t) override { check(sqlite3_bind_null(handle_, place())); }
  void put(std::int64_t value) override { check(sqlite3_bind_int64(handle_, place(), value)); }
  void put(std::string_view value) override {
    const char* bytes = value.data() == nullptr ? "" : value.data();
    check(sqlite3_bind_text64(handle_, place(), bytes, value.size(), SQLITE_STATIC, SQLITE_UTF8));
  }
  void put(Timestamp value) override { put(std::int64_t{value.time_since_epoch().count()}); }
  void put_list(std::span<const std::int64_t> ids) override { put(list_ = json_list(ids)); }
  void put_list(std::span<const std::string_view> items) override { put(list_ = json_text_list(items)); }
  void close_rows() noexcept override { sqlite3_reset(handle_); }

  sqlite3* db_;
  const IClock* clock_;
  sqlite3_stmt* handle_{nullptr};
  std::string list_;
};

}  // namespace

std::string json_list(std::span<const std::int64_t> ids) {
  std::string list;
  for (const std::int64_t id : ids) list += (list.empty() ? '[' : ',') + std::to_string(id);
  return list.empty() ? "[]" : list + ']';
}

backends::Driver driver_of(sqlite3* db, const IClock* clock) {
  const auto execute = [db](const std::string& script, const std::string& doing) {
    if (sqlite3_exec(db, script.c_str(), nullptr, nullptr, nullptr) != SQLITE_OK) throw_last_error(db, doing);
  };
  return {.dialect = &dialect(),
          .prepare = [db, clock](const std::string& text) { return std::make_unique<Prepared>(db, text, clock); },
          .execute = execute,
          .text = [](std::string_view name) { return backends::text_among(sql::sqlite::kQueries, name); },
          .migrations = sql::sqlite::kSchema.size(),
          .names = kTimeNames,
          .list_places = false,
          .id_before = [](std::int64_t a, std::int64_t b) { return a < b; },
          .has_table = lists_table,
          .kept_name = [](std::string name) { return name; }};
}

}  // namespace waybill::sqlite
