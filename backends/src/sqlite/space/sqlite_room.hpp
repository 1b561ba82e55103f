#pragma once
// Works out how much more a bounded store's file may hold, given `max_bytes` and the free space on its disk. The
// application's own tables may share the file, so their size is measured and taken into account.

#include "sqlite/space/sqlite_reserve.hpp"

namespace waybill::sqlite {

/// The bytes that one insert may need in addition to its own, because index pages split.
inline constexpr std::int64_t kPageSlack = std::int64_t{16} * 4096;

/// The part of max_bytes that the WAL may take; the file has the rest.
[[nodiscard]] constexpr std::uint64_t wal_share(std::uint64_t max_bytes) noexcept { return max_bytes / 4; }

/// The file as the running transaction sees it.
struct FileBytes {
  std::int64_t size{0};
  std::int64_t unused{0};
  [[nodiscard]] std::int64_t used() const noexcept { return size - unused; }
  /// Returns its free pages, and what it may grow by until it has the size `largest`.
  [[nodiscard]] std::int64_t room(std::int64_t largest) const noexcept { return std::max(largest, size) - used(); }
};

[[nodiscard]] FileBytes file_bytes(Statements& statements);

/// The largest sizes that the file may have during one transaction. Thread-confined. Sizes are in bytes.
class FileSizeBudget {
 public:
  /// Takes the size of the application's tables from the last save_measurement(), if recent. `max_bytes` may be 0.
  FileSizeBudget(Statements& statements, sqlite3* db, std::uint64_t max_bytes);

  /// Finds the true size of the application's tables. That reads their pages or Waybill's, whichever are fewer.
  void measure();
  /// Within a write transaction, after measure(): saves the result for later transactions.
  void save_measurement();
  /// Leaves the disk so much more for the WAL of this transaction.
  void set_expected_wal_bytes(std::int64_t bytes) noexcept { expected_wal_bytes_ = bytes; }

  /// Returns the largest size that `max_bytes` allows. The application's tables count for at most half of the file's
  /// share. If they are larger, the limit grows with them, since removing events would not help.
  [[nodiscard]] std::int64_t max_size_by_limit() const noexcept;
  [[nodiscard]] std::int64_t max_size_by_disk() const noexcept {
    return disk_budget_.largest_file() - expected_wal_bytes_;
  }
  /// Returns how many more bytes the file can take under both `max_bytes` and the disk's limit.
  [[nodiscard]] std::int64_t bytes_left() const;
  [[nodiscard]] std::int64_t application_table_bytes() const noexcept { return application_bytes_; }
  [[nodiscard]] const DiskShare& disk() const noexcept { return disk_budget_; }
  /// Returns how much more than is needed should be freed after measure(). The next removal needs a new measurement,
  /// and this keeps their cost in proportion to what is written.
  [[nodiscard]] std::int64_t extra_bytes_to_free() const noexcept;

 private:
  Statements& statements_;
  sqlite3* db_;
  std::int64_t max_bytes_;
  std::int64_t file_share_bytes_;  ///< The part of max_bytes that is for the file.
  DiskShare disk_budget_;
  std::int64_t expected_wal_bytes_{0};
  std::int64_t application_bytes_{0};
  std::int64_t last_measurement_bytes_read_{0};  ///< What measure() has cost.
};

}  // namespace waybill::sqlite
