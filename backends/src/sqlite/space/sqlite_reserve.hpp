#pragma once
// Reserves disk space, so that events can still be delivered and purged when the disk is full.
//
// A WAL frees its space only after a checkpoint has copied all of it into the database file, which has to grow for
// that. If the disk fills up first, nothing in the store can be changed or even deleted. So a file named `PATH-reserve`
// occupies space that Waybill gives back when it needs it. On a disk that is low, it holds what the next checkpoint
// needs and half of the remaining space, so that a WAL that another program writes into the other half still fits.

#include <cstdint>
#include <limits>
#include <optional>
#include <string>

#include "sqlite/sqlite_connection.hpp"
#include "waybill/event_repository.hpp"

namespace waybill::sqlite {

/// The purpose of a write transaction. On a nearly full disk, each kind must leave room for those after it in this
/// list. So appends fail first, while events can still be claimed (`change`), settled and removed.
enum class Purpose { append, change, settle, remove, make_room };

/// Returns the free bytes of the store's disk, plus its reserve.
[[nodiscard]] std::int64_t free_bytes_including_reserve(const std::string& store);
/// Shrinks the reserve until the disk has `wanted` bytes free, or the reserve is used up.
void release_reserve(const std::string& store, std::int64_t wanted);
/// Frees space on a full disk for the WAL index, which even a reader needs. Call it with the real path before opening.
void make_room_to_open(const std::string& store);

/// Returns a finding if the disk is too full for new events, as an error if the reserve can't make up for that in
/// delivery either. It only looks at the disk, since a relay that can't write can't leave word in the store.
[[nodiscard]] std::optional<Finding> full_disk_finding(Connection& connection);

/// Divides the disk space that a bounded store can have between its file, its WAL and its reserve. Sizes are in bytes.
class DiskShare {
 public:
  /// Looks at the disk of the store with this real path.
  explicit DiskShare(std::string store);

  /// Returns what the file must leave to the WAL and the reserve.
  [[nodiscard]] std::int64_t headroom() const noexcept;
  [[nodiscard]] std::int64_t largest_file() const noexcept { return total_bytes_ - headroom(); }
  /// Returns the length at which a checkpoint is due, so that the WAL and the file's growth both fit beside the
  /// reserve.
  [[nodiscard]] std::int64_t longest_wal() const noexcept;
  /// Shrinks the reserve so that an application's connection, which can't draw on it, may write and checkpoint such a
  /// WAL. `size` is the file's size after a checkpoint. What delivery needs stays reserved.
  void release_for_wal(std::int64_t size);

 private:
  std::string store_path_;
  std::int64_t file_bytes_;
  std::int64_t wal_bytes_;
  std::int64_t free_bytes_{0};
  std::int64_t total_bytes_{0};  ///< The file, the WAL, the reserve and the free space together.
  std::int64_t working_space_bytes_{0};
};

/// Manages `PATH-reserve` around the write transactions of one connection: call begin(), then
/// check_space_before_commit(), and maintain() after the commit. Thread-confined. The reserve's state is on the disk,
/// so any number of processes may have one of these. Sizes are in bytes.
class DiskReserve {
 public:
  DiskReserve(Connection& connection, const SqliteOptions& options);

  /// Checks the disk, and returns whether it has so little space that each write must be checked against it.
  [[nodiscard]] bool is_low();
  /// Starts accounting for a write transaction. With `draw`, the transaction may use the reserve.
  void begin(bool draw);
  /// Call it before the commit. Throws `full` unless the next checkpoint fits beside what `purpose` must leave free.
  void check_space_before_commit(Purpose purpose);
  /// Brings the reserve to its proper size, if it can. Call it outside of transactions.
  void maintain() noexcept;
  /// Checkpoints and truncates the WAL, using the reserve. Returns false if readers or writers prevent that. Throws
  /// `full`, with the missing amount, if the reserve is not enough.
  bool truncate_wal();

  /// Returns whether, at begin(), there may have been too little space to deliver all pending events.
  [[nodiscard]] bool may_lack_room_to_deliver() const noexcept {
    return is_disk_low_ && sizes_at_begin_.usable_after_checkpoint() < sizes_at_begin_.delivery_space_bytes;
  }
  /// Truncates a reason to the space there was at begin(). In its row, the reason takes the place of `owner`.
  [[nodiscard]] std::string reason_to_keep(std::string_view reason, std::string_view owner = {}) const;
  /// Announces that the transaction will lengthen so many rows, each of which may split its page.
  void expect_rows(std::size_t rows) noexcept {
    sizes_at_begin_.delivery_space_bytes += static_cast<std::int64_t>(rows) * sizes_at_begin_.page_bytes;
  }
  /// Returns how many pages the transaction may spend on work that can wait.
  [[nodiscard]] std::int64_t spare_pages() const noexcept {
    return is_disk_low_ ? sizes_at_begin_.usable_after_checkpoint() / sizes_at_begin_.page_bytes / 8
                        : std::numeric_limits<std::int64_t>::max();
  }
  /// Returns the present size of the reserve.
  [[nodiscard]] std::int64_t reserved_bytes() const;

 private:
  struct SpaceUsage {
    std::int64_t page_bytes{0};         ///< The page size.
    std::int64_t file_bytes{0};         ///< The file's size after a checkpoint.
    std::int64_t file_growth_bytes{0};  ///< The part of that size that the disk has yet to provide.
    std::int64_t wal_bytes{0};
    std::int64_t usable_bytes{0};          ///< The free space plus the reserve.
    std::int64_t working_space_bytes{0};   ///< Enough for a few small transactions.
    std::int64_t delivery_space_bytes{0};  ///< That, plus the growth of the rows when all are delivered.
    /// Returns whether the disk has the space to checkpoint the WAL into the file.
    [[nodiscard]] bool wal_fits() const noexcept { return file_growth_bytes <= usable_bytes; }
    /// Returns the usable space after such a checkpoint has emptied the WAL, or that of now if it does not fit.
    [[nodiscard]] std::int64_t usable_after_checkpoint() const noexcept {
      return wal_fits() ? usable_bytes + wal_bytes - file_growth_bytes : usable_bytes;
    }
  };
  [[nodiscard]] SpaceUsage measure();
  /// Sets the sizes that need no query.
  void measure_disk(SpaceUsage& sizes, std::int64_t file_bytes) const;
  bool try_truncate_wal(Duration wait_for_lock);
  [[nodiscard]] BatchedIo::FreeRoom draw_down_to(std::int64_t kept_bytes) const;
  void refill(SpaceUsage sizes) const;
  [[nodiscard]] Connection::TakeRoom refill_under_lock(const SpaceUsage& earlier) const;

  Connection& connection_;
  const SqliteOptions& options_;
  Statements& statements_;
  std::string path_;
  std::int64_t max_reserve_bytes_;  ///< The limit beyond what the checkpoint needs, or 0 if there is no reserve.
  bool is_disk_low_{false};
  bool draws_{false};          ///< The running transaction may use the reserve.
  SpaceUsage sizes_at_begin_;  ///< The sizes at begin(). They are measured only on a disk that is low.
  std::uint64_t maintain_call_count_{0};
  int wal_pages_reserved_for_{128};  ///< A longer WAL needs a larger reserve.
};

}  // namespace waybill::sqlite
