// Keeps disk space in reserve, in a file named `PATH-reserve`, and gives it back when needed, so that a SQLite store
// can still deliver and purge events on a full disk. Without free space SQLite can't checkpoint its WAL, and so can't
// even delete rows.
//
// The calculations use these terms:
// - "File growth" is what the database file must grow by at the next checkpoint, for pages that are only in the WAL.
// - "Working space" is enough for a few small transactions.
// - "Delivery space" is the working space plus an estimate of how much the rows grow when all pending events are
//   delivered.
// - "Headroom" is what the file of a store with size limits must leave to its WAL and its reserve.
// - The disk is "low" when less than four times the largest reserve is free. Only then is each transaction checked.

#include "sqlite/space/sqlite_reserve.hpp"

#include <fcntl.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <random>
#include <thread>
#include <utility>

#include "sqlite/recovery/sqlite_mark.hpp"
#include "sqlite/space/sqlite_buffer.hpp"
#include "waybill_sql_sqlite.hpp"

namespace waybill::sqlite {
namespace {

constexpr const char* kReserveSuffix = "-reserve";
constexpr std::int64_t kKiB = 1024;
constexpr std::int64_t kBlockBytes = 4 * kKiB;
constexpr std::int64_t kWorkingSpaceBytes = 384 * kKiB;
constexpr std::int64_t kMaxHeadroomBytes = 1024 * kKiB;
constexpr std::int64_t kMinWalBytesToCheckpoint = 96 * kKiB;  // A smaller WAL is not worth a checkpoint.
constexpr std::int64_t kMinReserveBytes = 1024 * kKiB;
constexpr std::uint64_t kMaxReserveBytes = std::uint64_t{1} << 40;
constexpr std::uint64_t kTransactionsPerReserveCheck = 256;  // Counted in transactions, on a disk with room.

/// The defaults describe a disk that does not report its size, which is assumed to have room.
struct DiskSpace {
  std::int64_t total_bytes{std::int64_t{1} << 60};
  std::int64_t free_bytes{total_bytes};
  std::int64_t root_only_free_bytes{0};  ///< Free blocks that ordinary users can't use. Not even root can use them all.
  bool is_out_of_inodes{false};
  [[nodiscard]] std::int64_t working_space_bytes() const noexcept {
    return std::min(kWorkingSpaceBytes, total_bytes / 5);
  }
};

DiskSpace disk_space_of(const std::string& path) {
  struct statvfs info {};
  if (::statvfs(path.c_str(), &info) != 0 || info.f_blocks == 0) return {};
  const auto bytes = [&](std::uint64_t blocks) {
    return static_cast<std::int64_t>(std::min<std::uint64_t>(blocks * info.f_frsize, DiskSpace{}.total_bytes));
  };
  return {bytes(info.f_blocks), bytes(info.f_bavail), bytes(info.f_bfree) - bytes(info.f_bavail),
          info.f_files != 0 && info.f_favail == 0};
}

/// Lengthens the file to `bytes` by writing. The bytes are random, because UBIFS and ZFS would compress others to
/// nothing, and they are synced, because only then is it certain how much space they take. They are appended, so that
/// no hole is left if another process shortens the file meanwhile.
bool append_noise(int file, std::int64_t bytes) {
  if (::fcntl(file, F_SETFL, O_APPEND) != 0) return false;
  std::mt19937_64 noise(static_cast<std::uint64_t>(std::chrono::steady_clock::now().time_since_epoch().count()));
  std::array<std::uint64_t, 2048> block{};
  for (std::int64_t missing = 0; (missing = bytes - ::lseek(file, 0, SEEK_END)) > 0;) {
    std::generate(block.begin(), block.end(), std::ref(noise));
    const auto size = static_cast<std::size_t>(std::min<std::int64_t>(missing, sizeof block));
    if (::write(file, block.data(), size) <= 0) return false;
  }
  return ::fdatasync(file) == 0;
}

/// Makes the open reserve of `store` occupy `bytes` instead of `held`. Without fallocate that takes writes, which are
/// not begun if they can't succeed.
bool occupy(int file, const std::string& store, std::int64_t held, std::int64_t bytes) {
  if (::fallocate(file, 0, 0, bytes) == 0) return true;
  if (errno != EOPNOTSUPP && errno != ENOSYS) return false;
  const DiskSpace disk = disk_space_of(store);
  return disk.free_bytes + (::geteuid() == 0 ? disk.root_only_free_bytes : 0) >= bytes - held &&
         append_noise(file, bytes);
}

/// Returns false, and changes nothing, if the disk lacks the space. Without the permission to reserve any, it returns
/// whether that much is free.
bool resize_reserve(const std::string& store, std::int64_t bytes) {
  const std::int64_t held = length_of(store + kReserveSuffix);
  if (bytes == held) return true;
  const int file = open_sidecar_file(store, kReserveSuffix);
  const bool done = file >= 0 && (bytes < held ? ::ftruncate(file, bytes) == 0 : occupy(file, store, held, bytes));
  if (file >= 0) {
    [[maybe_unused]] const int undone = done ? 0 : ::ftruncate(file, held);
    ::close(file);
  }
  return done || disk_space_of(store).free_bytes >= bytes - held;
}

/// Grows as close to `bytes` as possible, since a file system needs some of its free space for itself.
void grow_reserve(const std::string& store, std::int64_t bytes) {
  const auto held = [&] { return length_of(store + kReserveSuffix); };
  for (std::int64_t step = bytes - held(); step >= kKiB && held() < bytes; step /= 2)
    resize_reserve(store, std::min(bytes, held() + step));
}

/// Unlike a file's length, its blocks also tell the truth while another process is resizing it.
std::int64_t allocated_bytes_of(const std::string& path) {
  struct stat info {};
  return ::stat(path.c_str(), &info) == 0 ? std::int64_t{info.st_blocks} * 512 : 0;
}

std::int64_t max_reserve_bytes(const SqliteOptions& options) {
  if (options.mode == OpenMode::read_only) return 0;
  const std::uint64_t bound = options.max_bytes != 0 ? wal_share(options.max_bytes) : kMaxReserveBytes;
  return static_cast<std::int64_t>(std::min({options.reserve, bound, kMaxReserveBytes}));
}

}  // namespace

std::int64_t free_bytes_including_reserve(const std::string& store) {
  return disk_space_of(store).free_bytes + length_of(store + kReserveSuffix);
}

void release_reserve(const std::string& store, std::int64_t wanted) {
  const std::int64_t missing = wanted - disk_space_of(store).free_bytes;
  if (missing > 0)
    resize_reserve(store, std::max<std::int64_t>(0, length_of(store + kReserveSuffix) - missing - 8 * kKiB));
}

// Even a reader needs the WAL's index (`PATH-shm`), which takes 8 bytes for each frame and grows in blocks of 32 KiB.
void make_room_to_open(const std::string& store) {
  const std::string wal = store + "-wal";
  const std::int64_t frames = length_of(wal) / std::max<std::uint32_t>(wal_page_size(wal), 512);
  release_reserve(store, 32 * kKiB + 8 * frames - length_of(store + "-shm"));
}

std::optional<Finding> full_disk_finding(Connection& connection) {
  const std::string path = connection.real_path();
  const DiskSpace disk = disk_space_of(path);
  const std::int64_t least = disk.working_space_bytes() / 4;
  if (disk.free_bytes >= least && !disk.is_out_of_inodes) return std::nullopt;
  const std::int64_t growth = std::max<std::int64_t>(0, file_bytes(connection.statements()).size - length_of(path));
  const std::int64_t for_delivery = free_bytes_including_reserve(path) + length_of(path + "-wal") - growth;
  const bool can_deliver = growth <= free_bytes_including_reserve(path) && for_delivery >= least;
  return Finding{can_deliver ? Finding::Level::warning : Finding::Level::error, "disk-full",
                 std::string("the store's disk is full") + (disk.is_out_of_inodes ? " (no inode is free)" : "") +
                     (can_deliver ? ", so new events may be refused"
                                  : " and the reserve is used up, so events may be neither written nor delivered"),
                 "stop the program that fills the disk, and free some space or run `waybill purge`"};
}

DiskShare::DiskShare(std::string store)
    : store_path_(std::move(store)), file_bytes_(length_of(store_path_)), wal_bytes_(length_of(store_path_ + "-wal")) {
  // Others resize the reserve without a lock. Space that moves between it and the disk meanwhile must not be missed.
  const std::string reserve = store_path_ + kReserveSuffix;
  const std::int64_t reserved = allocated_bytes_of(reserve);
  const DiskSpace disk = disk_space_of(store_path_);
  free_bytes_ = disk.free_bytes;
  total_bytes_ = file_bytes_ + wal_bytes_ + free_bytes_ + std::max(reserved, allocated_bytes_of(reserve));
  working_space_bytes_ = disk.working_space_bytes();
}

std::int64_t DiskShare::headroom() const noexcept {
  return std::clamp(total_bytes_ / 4, working_space_bytes_, kMaxHeadroomBytes);
}

std::int64_t DiskShare::longest_wal() const noexcept {
  return std::max(4 * kKiB, std::min((total_bytes_ - file_bytes_) / 6, (free_bytes_ + wal_bytes_) / 2));
}

void DiskShare::release_for_wal(std::int64_t size) {
  const std::int64_t spare = total_bytes_ - size;
  const std::int64_t file_growth_bytes = std::max<std::int64_t>(0, size - file_bytes_);
  const std::int64_t wanted = file_growth_bytes + std::min(spare / 3, spare - working_space_bytes_) - wal_bytes_;
  if (wanted <= free_bytes_) return;
  release_reserve(store_path_, wanted);
  free_bytes_ = disk_space_of(store_path_).free_bytes;
}

DiskReserve::DiskReserve(Connection& connection, const SqliteOptions& options)
    : connection_(connection),
      options_(options),
      statements_(connection.statements()),
      path_(connection.real_path()),
      max_reserve_bytes_(max_reserve_bytes(options)) {}

std::int64_t DiskReserve::reserved_bytes() const { return length_of(path_ + kReserveSuffix); }

bool DiskReserve::is_low() {
  return is_disk_low_ = max_reserve_bytes_ != 0 && disk_space_of(path_).free_bytes < 4 * max_reserve_bytes_;
}

void DiskReserve::measure_disk(SpaceUsage& sizes, std::int64_t file_bytes) const {
  const DiskSpace disk = disk_space_of(path_);
  sizes.file_bytes = file_bytes;
  sizes.file_growth_bytes = std::max<std::int64_t>(0, file_bytes - length_of(path_));
  sizes.wal_bytes = length_of(path_ + "-wal");
  sizes.usable_bytes = disk.free_bytes + reserved_bytes();
  sizes.working_space_bytes = disk.working_space_bytes();
}

DiskReserve::SpaceUsage DiskReserve::measure() {
  SpaceUsage sizes;
  sizes.page_bytes = statements_.integer("PRAGMA page_size");
  measure_disk(sizes, statements_.integer("PRAGMA page_count") * sizes.page_bytes);
  sizes.delivery_space_bytes = sizes.working_space_bytes;
  // A bounded store must be able to reach its bound; its delivered events are meant to make room.
  if (options_.max_bytes != 0 || (options_.max_events != 0 && !options_.table)) return sizes;
  const std::int64_t rows = std::min(statements_.integer(sql::sqlite::room_to_deliver), 3 * sizes.file_bytes);
  const std::int64_t unused = statements_.integer("PRAGMA freelist_count") * sizes.page_bytes;
  sizes.delivery_space_bytes +=
      std::clamp<std::int64_t>(rows + sizes.file_bytes / 8 - unused, 0, max_reserve_bytes_);  // 1/8 is for page splits.
  return sizes;
}

// The reserve gives up only what a write lacks, at the moment of that write. Whatever is free for longer may be taken
// by another file, and where there is no fallocate, all that is given up has to be written again.
BatchedIo::FreeRoom DiskReserve::draw_down_to(std::int64_t kept_bytes) const {
  return [this, kept_bytes](std::int64_t bytes) {
    const std::int64_t held = reserved_bytes();
    if (held <= kept_bytes) return false;
    resize_reserve(path_, std::max(kept_bytes, held - bytes - kBlockBytes));
    return reserved_bytes() < held;
  };
}

// With `draw`, the transaction may use the reserve. That keeps only the file growth of the next checkpoint, and not
// even that if the checkpoint no longer fits anyway.
void DiskReserve::begin(bool draw) {
  if (is_low()) sizes_at_begin_ = measure();
  draws_ = draw && is_disk_low_;
  connection_.allow_zeroing(!draws_);
  if (!draws_) return;
  connection_.before_write_unlock(refill_under_lock(sizes_at_begin_));
  connection_.io().on_disk_full(draw_down_to(sizes_at_begin_.wal_fits() ? sizes_at_begin_.file_growth_bytes : 0));
}

// Whoever has released the reserve brings it back to its proper size before the write lock is free again. Otherwise
// another program could fill that space with commits for whose checkpoint nothing is left, and then nothing could be
// delivered or deleted any more. No query can run at that moment, so the delivery space is taken from `earlier`.
Connection::TakeRoom DiskReserve::refill_under_lock(const SpaceUsage& earlier) const {
  return [this, sizes = earlier](std::int64_t file_bytes) mutable {
    measure_disk(sizes, file_bytes);
    refill(sizes);
  };
}

// Shortens a failure reason when space is scarce, so that recording it does not use up what delivery needs.
std::string DiskReserve::reason_to_keep(std::string_view reason, std::string_view owner) const {
  constexpr std::size_t kBrief = 40;  // bytes
  std::string kept = clip_reason(reason);
  // A reason no longer than the owner's name, which it replaces, does not lengthen the row.
  std::size_t end =
      sizes_at_begin_.usable_after_checkpoint() < sizes_at_begin_.working_space_bytes ? owner.size() : kBrief;
  if (kept.size() <= end || !may_lack_room_to_deliver()) return kept;
  while (end > 0 && (kept[end] & 0xc0) == 0x80) --end;  // Do not cut within a character.
  return kept.substr(0, end);
}

// Throws `full` if the transaction has grown the database, and the reserve can't hold the file growth plus a margin.
// The margin is largest for an append and 0 for a removal. So on a disk that fills up, appends fail first, then claims
// and other changes, and then settlements.
void DiskReserve::check_space_before_commit(Purpose purpose) {
  if (!is_disk_low_) return;
  const SpaceUsage sizes = measure();
  // Once the WAL no longer fits, there is nothing to protect, and delivery goes as far as it gets.
  if (sizes.file_bytes <= sizes_at_begin_.file_bytes || (purpose != Purpose::append && !sizes_at_begin_.wal_fits()))
    return;
  std::int64_t needed = sizes.file_growth_bytes;
  if (purpose == Purpose::append) needed += sizes.delivery_space_bytes;
  if (purpose == Purpose::change) needed += sizes.working_space_bytes / 2;
  if (purpose == Purpose::settle) needed += sizes.working_space_bytes / 3;
  if (draws_) connection_.io().on_disk_full(draw_down_to(needed));  // The commit has yet to write most of its pages.
  if (reserved_bytes() >= needed || resize_reserve(path_, needed)) return;
  throw StorageError(ErrorCode::full,
                     "no room on the disk: what is left is kept for delivery and purge; nothing was written");
}

void DiskReserve::maintain() noexcept {
  const bool outgrown = connection_.wal_pages() > wal_pages_reserved_for_;
  if (max_reserve_bytes_ == 0 ||
      (maintain_call_count_++ % kTransactionsPerReserveCheck != 0 && !is_disk_low_ && !outgrown))
    return;
  if (outgrown) wal_pages_reserved_for_ = 2 * connection_.wal_pages();
  try {
    // Other programs on the file may run no checkpoint, and the disk may be full before ours is due.
    if (is_low() && length_of(path_ + "-wal") > std::max(kMinWalBytesToCheckpoint, disk_space_of(path_).free_bytes))
      try_truncate_wal(std::min<Duration>(options_.busy_timeout, std::chrono::milliseconds{20}));
    refill(measure());
  } catch (const std::exception&) {
    maintain_call_count_ = 0;  // The commit stands, and the next write meets the error.
  }
}

// Brings the reserve to its proper size. On a disk with room, that grows with the file and the WAL. On a low disk it is
// about half of the remaining room, plus the file growth. Apart from that growth, it is at least the delivery space and
// at most `max_reserve_bytes_`. It shrinks only to that limit or for lack of free space: following a WAL that comes and
// goes would wear out a disk on which the reserve has to be written.
void DiskReserve::refill(SpaceUsage sizes) const {
  if (::geteuid() == 0)
    sizes.usable_bytes += disk_space_of(path_).root_only_free_bytes;  // The other writers may be root as well.
  const std::int64_t share = is_disk_low_ ? sizes.usable_after_checkpoint() / 2 + kMinWalBytesToCheckpoint
                                          : kMinReserveBytes + sizes.file_bytes / 2 + 2 * sizes.wal_bytes;
  const std::int64_t wanted =
      (is_disk_low_ && sizes.wal_fits() ? sizes.file_growth_bytes : 0) +
      std::min(max_reserve_bytes_ - max_reserve_bytes_ / 32, std::max(share, sizes.delivery_space_bytes));
  const std::int64_t now = reserved_bytes();
  const std::int64_t ample = wanted + wanted / 32;  // The margin saves a resize in each transaction.
  if (now < wanted) grow_reserve(path_, std::min(ample, sizes.usable_bytes));
  const bool is_in_the_way = sizes.usable_bytes - now < 2 * now || now > max_reserve_bytes_ + sizes.file_growth_bytes;
  if (now > wanted + wanted / 16 && is_in_the_way) resize_reserve(path_, ample);
}

bool DiskReserve::try_truncate_wal(Duration wait_for_lock) {
  bool emptied = false;
  connection_.empty_wal(wait_for_lock, draw_down_to(0),
                        [&, refill_reserve = refill_under_lock(measure())](std::int64_t file_bytes) {
                          refill_reserve(file_bytes);
                          emptied = length_of(path_ + "-wal") < kKiB;
                        });
  return emptied;
}

bool DiskReserve::truncate_wal() {
  constexpr int kTries = 8;  // A short read is over by then.
  try {
    for (int tried = 1; !try_truncate_wal(options_.busy_timeout / kTries); ++tried) {
      if (tried == kTries) return false;
      std::this_thread::sleep_for(std::chrono::milliseconds{tried});
    }
    return true;
  } catch (const StorageError& error) {
    if (error.code() != ErrorCode::full) throw;
    throw StorageError(ErrorCode::full, "no room on the disk to move the WAL into the file: free " +
                                            std::to_string((measure().file_growth_bytes + kWorkingSpaceBytes) / kKiB) +
                                            " KiB and try again; do not remove the WAL, it holds events");
  }
}

}  // namespace waybill::sqlite
