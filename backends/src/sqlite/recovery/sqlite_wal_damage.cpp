// Detects damage within SQLite's write-ahead log (WAL), and keeps a copy of such a WAL. SQLite treats the first bad
// frame as the end, and would silently drop all later commits.
//
// The WAL's header has a magic number at the offset 0, whose lowest bit gives the byte order of the checksums, the salt
// at 16 and its own checksum at 24. Each frame has a header, followed by one page. That header has the page number at
// 0, the size of the database at 4 (0 unless the frame commits), the salt at 8 and the checksum at 16. The salt changes
// each time that the WAL starts over. page_number_at() is used here to read any big-endian 32-bit word.

#include "sqlite/recovery/sqlite_wal_damage.hpp"

#include <fcntl.h>
#include <unistd.h>

#include <bit>
#include <filesystem>
#include <fstream>

#include "common/file_descriptor.hpp"
#include "features/salvage/sqlite_btree.hpp"
#include "sqlite/recovery/sqlite_kept_copies.hpp"
#include "sqlite/sqlite_connection.hpp"

namespace waybill::sqlite {
namespace {

/// The running checksum of sqlite.org/fileformat.html#walformat. That of each frame continues from the previous
/// frame's.
struct WalChecksum {
  std::uint32_t first{0};
  std::uint32_t second{0};
  bool operator==(const WalChecksum&) const = default;

  static WalChecksum stored_in(std::string_view bytes, std::size_t at) {
    return {salvage::page_number_at(bytes, at), salvage::page_number_at(bytes, at + 4)};
  }
  [[nodiscard]] WalChecksum continued_over(std::string_view bytes, bool is_big_endian) const {
    const auto word = [&](std::size_t at) {
      const std::uint32_t value = salvage::page_number_at(bytes, at);
      return is_big_endian ? value : __builtin_bswap32(value);
    };
    WalChecksum sum = *this;
    for (std::size_t at = 0; at < bytes.size(); at += 8) {
      sum.first += word(at) + sum.second;
      sum.second += word(at + 4) + sum.first;
    }
    return sum;
  }
};

/// Returns how many commits follow the first bad frame.
///
/// Frames from an earlier use of the WAL have another salt, and are ignored. If the header is lost, the first valid
/// frame supplies the salt. A frame's checksum also fails if only the frame before it is bad, so such a commit still
/// counts if the next frame is valid.
std::uint64_t commits_after_damage(const std::string& path, std::size_t page_size) {
  std::ifstream wal(path, std::ios::binary);
  std::string head(kWalHeaderBytes, '\0');
  if (!wal.read(head.data(), kWalHeaderBytes)) return 0;
  const bool has_magic = head.starts_with("\x37\x7f\x06");
  const bool is_big_endian = has_magic ? (head[3] & 1) != 0 : std::endian::native == std::endian::big;
  WalChecksum sum = WalChecksum::stored_in(head, 24);
  bool is_broken = !has_magic || WalChecksum{}.continued_over(head.substr(0, 24), is_big_endian) != sum;
  std::string salt = is_broken ? "" : head.substr(16, 8);
  std::uint64_t commits = 0;
  std::string unverified_commit_salt;  // The previous frame's salt, if that is a commit whose checksum fails.
  std::string bytes(kWalFrameHeaderBytes + page_size, '\0');
  for (std::int64_t at = kWalHeaderBytes; wal.read(bytes.data(), std::ssize(bytes)); at += std::ssize(bytes)) {
    const std::string_view frame = bytes;
    const WalChecksum wanted = sum.continued_over(frame.substr(0, 8), is_big_endian)
                                   .continued_over(frame.substr(kWalFrameHeaderBytes), is_big_endian);
    sum = WalChecksum::stored_in(frame, 16);
    const bool is_valid = sum == wanted && salvage::page_number_at(frame, 0) != 0;
    if (is_valid && salt.empty()) salt = frame.substr(8, 8);
    const bool is_commit = salvage::page_number_at(frame, 4) != 0;
    if (!is_valid || frame.substr(8, 8) != salt)
      is_broken = true;
    else if (is_broken)
      commits += (is_commit ? 1U : 0U) + (unverified_commit_salt == salt ? 1U : 0U);
    // Where a sector ends just before the salt, a power cut can leave an old commit mark beside a new salt.
    const bool may_be_torn = (at + 8) % 512 == 0;
    unverified_commit_salt = is_commit && !is_valid && !may_be_torn ? frame.substr(8, 8) : "";
  }
  return commits;
}

}  // namespace

// The later commits are not replayed: the bad frame's page may be unknown, and its older version would bring deleted
// rows back. A single commit behind a bad frame is what a power cut leaves of a transaction that it has interrupted.
std::string save_copy_of_damaged_wal(const std::string& real_path) {
  const std::string wal = real_path + "-wal";
  if (length_of(wal) == 0 || !is_on_disk(real_path)) return {};
  const BareHandle unread = open_bare(real_path);
  if (is_open_elsewhere(real_path, 1)) return {};
  const std::uint32_t page_size = salvage::page_size_of(open_file_of(unread.get(), SQLITE_FCNTL_FILE_POINTER), wal);
  const std::uint64_t commits = page_size == 0 ? 0 : commits_after_damage(wal, page_size);
  if (commits < 2) return {};
  std::filesystem::path kept;
  for (int number = 1; kept.empty() || is_on_disk(kept); ++number) kept = wal + ".corrupt-" + std::to_string(number);
  std::error_code error;
  if (std::filesystem::copy_file(wal, kept, error)) {
    ::fsync(backends::FileDescriptor(::open(kept.c_str(), O_RDONLY | O_CLOEXEC)).get());
    record_damaged_file_copy(real_path, kept);
  } else {
    ::unlink(kept.c_str());
  }
  return "the WAL was damaged, so its last " + std::to_string(commits) +
         " commits or more are lost, with their events and your own rows; " +
         (error ? "it could not be kept: " + error.message() : "it is kept as '" + kept.filename().string() + "'");
}

}  // namespace waybill::sqlite
