// Works out how much more a size-limited SQLite store may hold, given `max_bytes`, the free space on its disk, and the
// size of the application's own tables in the same file.
//
// The file's "share" is three quarters of `max_bytes`, and the WAL has the rest. The application's tables count against
// that share only up to half of it. Beyond that the limit grows with them, since removing events would not help.
// Measuring their size is slow, so the result is kept in two counters for later transactions.

#include "sqlite/space/sqlite_room.hpp"

#include <algorithm>
#include <vector>

#include "features/salvage/sqlite_page_check.hpp"
#include "sql/counters.hpp"
#include "waybill_sql_sqlite.hpp"

namespace waybill::sqlite {
namespace {

// These counters hold the size of the application's tables, and that of the file when they were measured.
constexpr std::string_view kApplicationBytesCounter = "application_bytes";
constexpr std::string_view kMeasuredAtSizeCounter = "measured_at_size";

constexpr std::int64_t kNoLimit = std::int64_t{1} << 60;

void set_counter(Statements& statements, std::string_view name, std::int64_t value) {
  if (const std::int64_t change = value - counter(statements, name); change != 0)
    add_to_counter(statements, name, change);
}

/// Small systems build SQLite without dbstat. The file's own pages tell the same, but only of what is committed.
std::optional<std::int64_t> committed_bytes_of(sqlite3* db, const TableNames& tables) {
  const std::optional<salvage::RawFile> file = salvage::RawFile::of(db);
  if (!file) return std::nullopt;
  salvage::BtreeReader reader(*file);
  const salvage::PageCheckResult found = salvage::inspect_pages(*file, reader, &tables);
  if (!found.first_damage_description.empty()) return std::nullopt;
  return found.btree_page_count * file->page_size();
}

}  // namespace

FileBytes file_bytes(Statements& statements) {
  const std::int64_t page = statements.integer("PRAGMA page_size");
  return {statements.integer("PRAGMA page_count") * page, statements.integer("PRAGMA freelist_count") * page};
}

FileSizeBudget::FileSizeBudget(Statements& statements, sqlite3* db, std::uint64_t max_bytes)
    : statements_(statements),
      db_(db),
      max_bytes_(max_bytes == 0 ? kNoLimit : static_cast<std::int64_t>(std::min<std::uint64_t>(max_bytes, kNoLimit))),
      file_share_bytes_(max_bytes_ - static_cast<std::int64_t>(wal_share(static_cast<std::uint64_t>(max_bytes_)))),
      disk_budget_(sqlite3_db_filename(db, "main")) {
  const std::int64_t recorded = counter(statements, kApplicationBytesCounter);
  if (recorded <= file_share_bytes_ / 2) return;
  // The application may have emptied its tables since, so the record lets the file grow only a little further.
  const std::int64_t growth = file_bytes(statements).size - counter(statements, kMeasuredAtSizeCounter);
  if (growth >= 0 && growth <= max_bytes_ / 16) application_bytes_ = recorded;
}

// Counts the pages of whichever is probably smaller, with SQLite's virtual table dbstat: the application's tables, or
// Waybill's, which are then subtracted from the used part of the file. Without dbstat the queries fail with `schema`,
// and Waybill's pages are read directly. If that fails too, the recorded size stays.
void FileSizeBudget::measure() {
  namespace texts = sql::sqlite;
  Statements file(driver_of(db_));
  const TableNames own = own_tables(file.driver());
  const std::vector<std::string_view> names(own.begin(), own.end());
  application_bytes_ = 0;
  if (first_integer(file.get(texts::has_other_tables).add_list(names)) == 0) return;
  const std::int64_t used = file_bytes(file).used();
  const std::int64_t recorded = counter(statements_, kApplicationBytesCounter);
  if (recorded < used / 2) {
    // They may have grown a lot since, so the count ends where Waybill's tables would have been quicker to read.
    const std::int64_t page = file.integer("PRAGMA page_size");
    const std::int64_t most = used / page / 2;
    const auto pages = backends::tolerating({ErrorCode::schema}, [&] {
      return first_integer(file.get(texts::pages_of_other_tables).add_list(names).add(most));
    });
    if (pages && *pages < most) {
      application_bytes_ = last_measurement_bytes_read_ = *pages * page;
      return;
    }
  }
  auto own_bytes = backends::tolerating(
      {ErrorCode::schema}, [&] { return first_integer(file.get(texts::bytes_of_tables).add_list(names)); });
  if (!own_bytes) own_bytes = committed_bytes_of(db_, own);
  last_measurement_bytes_read_ = own_bytes.value_or(0);
  application_bytes_ = own_bytes ? std::max<std::int64_t>(0, used - *own_bytes) : recorded;
}

void FileSizeBudget::save_measurement() {
  set_counter(statements_, kApplicationBytesCounter, application_bytes_);
  if (application_bytes_ > file_share_bytes_ / 2)
    set_counter(statements_, kMeasuredAtSizeCounter, file_bytes(statements_).size);
}

std::int64_t FileSizeBudget::max_size_by_limit() const noexcept {
  return std::max(file_share_bytes_, application_bytes_ + file_share_bytes_ / 2);
}

std::int64_t FileSizeBudget::bytes_left() const {
  return file_bytes(statements_).room(std::min(max_size_by_limit(), max_size_by_disk()));
}

// Returns how much more than is needed to free after a measurement. It grows with what that measurement had to read, so
// that an expensive one is seldom repeated. The removal must also fit into the WAL.
std::int64_t FileSizeBudget::extra_bytes_to_free() const noexcept {
  return std::min({last_measurement_bytes_read_ / 32, max_bytes_ / 64, disk_budget_.longest_wal() / 4});
}

}  // namespace waybill::sqlite
