// Implements RawFile, which reads the header and the pages of a SQLite file and its WAL without SQLite's help, since
// they may be damaged. The format is described at sqlite.org/fileformat.html.

#include "features/salvage/sqlite_raw_file.hpp"

#include <sqlite3.h>

#include <algorithm>
#include <bit>

#include "features/salvage/sqlite_btree.hpp"
#include "sqlite/sqlite_connection.hpp"

namespace waybill::sqlite::salvage {
namespace {

constexpr std::string_view kMagic{"SQLite format 3\0", 16};
constexpr std::uint32_t kMinPageBytes = 512;
constexpr std::uint32_t kMaxPageBytes = 65536;
constexpr std::uint32_t kMinUsablePageBytes = 480;
constexpr std::int64_t kPageSizeProbeBytes = 4 << 20;  // So much of a file tells its page size.
// SQLite takes its file locks at this offset, and never uses the page that contains it.
constexpr std::uint32_t kLockByteOffset = 1U << 30;

std::string bytes_at(sqlite3_file* file, std::int64_t offset, std::size_t size) {
  std::string bytes(size, '\0');
  if (file->pMethods->xRead(file, bytes.data(), static_cast<int>(size), offset) != SQLITE_OK) bytes.clear();
  return bytes;
}

bool is_page_size(std::uint32_t size) {
  return std::has_single_bit(size) && size >= kMinPageBytes && size <= kMaxPageBytes;
}

/// Returns the page size from the file's header, or 0 unless `page` begins with one. The size is at the offset 16,
/// where 1 stands for 65,536. The three bytes at 21 are the same in every database.
std::uint32_t page_size_in(std::string_view page) {
  if (page.size() < kFileHeaderSize || !page.starts_with(kMagic) || page.substr(21, 3) != "\x40\x20\x20") return 0;
  const auto size = static_cast<std::uint32_t>(big_endian(page, 16, 2));
  return size == 1 ? kMaxPageBytes : is_page_size(size) ? size : 0;
}

/// Returns where the first byte lies that erased flash does not have, rounded down to the largest page. Returns the
/// file's size if there is none.
std::int64_t start_of_data(sqlite3_file* file) {
  const std::int64_t end = size_of(file);
  for (std::int64_t at = 0; at < end; at += kMaxPageBytes) {
    const std::string bytes =
        bytes_at(file, at, static_cast<std::size_t>(std::min<std::int64_t>(end - at, kMaxPageBytes)));
    if (bytes.empty() || bytes.find_first_not_of(std::string_view{"\0\xff", 2}) != std::string::npos) return at;
  }
  return end;
}

// Guesses the page size of a file without a header: it is the one with which most pages parse as b-tree pages, or 0 if
// none does. With too small a size no page has room for its cells, and with too large a size most pages are skipped.
std::uint32_t likeliest_page_size(sqlite3_file* file) {
  const std::int64_t start = start_of_data(file);
  const std::int64_t end = std::min(size_of(file), start + kPageSizeProbeBytes);
  std::uint32_t best = 0;
  int most = 0;
  for (std::uint32_t size = kMinPageBytes; size <= kMaxPageBytes; size *= 2) {
    int found = 0;
    for (std::int64_t at = start; at < end; at += size) {
      const std::string bytes = bytes_at(file, at, size);
      const std::optional<BtreePage> page = parse_tree_page(bytes, at == 0);
      if (page && std::all_of(page->cells.begin(), page->cells.end(), std::mem_fn(&BtreeCell::is_intact))) ++found;
    }
    if (found > most) best = size;
    most = std::max(most, found);
  }
  return best;
}

/// Parses the header on the first page. If that is lost, only auto-vacuum is guessed, from the second page. The
/// offsets:
///   20  reserved bytes of each page      56  text encoding
///   24  change counter                   60  user_version
///   28  number of pages                  64  not 0 if auto-vacuum is incremental
///   44  schema format                    68  application_id
///   52  not 0 with auto-vacuum           92  the change counter for which the number of pages is valid
FileHeader header_of(std::string_view first, std::string_view second) {
  FileHeader header;
  const auto word = [&](std::size_t at) { return page_number_at(first, at); };
  if (first.empty() || page_size_in(first) != first.size() ||
      first.size() - big_endian(first, 20, 1) < kMinUsablePageBytes) {
    // With auto-vacuum the second page is a pointer map, whose first entry says that the third is a root.
    header.auto_vacuum = second.empty() || second.starts_with(std::string_view{"\1\0\0\0\0", 5}) ? 2 : 0;
    return header;
  }
  header.is_intact = true;
  header.reserved_bytes_per_page = static_cast<std::uint32_t>(big_endian(first, 20, 1));
  if (word(24) == word(92)) header.page_count = word(28);
  if (word(52) != 0) header.auto_vacuum = word(64) != 0 ? 2 : 1;
  if (word(56) == SQLITE_UTF16LE || word(56) == SQLITE_UTF16BE) header.encoding = static_cast<int>(word(56));
  header.user_version = static_cast<std::int32_t>(word(60));
  header.application_id = static_cast<std::int32_t>(word(68));
  if (word(44) >= 1 && word(44) <= 4) header.schema_format = word(44);
  return header;
}

}  // namespace

std::uint32_t page_size_of(sqlite3_file* file, const std::string& wal_path) {
  if (const std::uint32_t size = wal_page_size(wal_path); is_page_size(size)) return size;
  if (const std::uint32_t size = page_size_in(bytes_at(file, 0, kFileHeaderSize)); size != 0) return size;
  return likeliest_page_size(file);
}

// Byte 19 is the format version that a reader must know: 1 with a rollback journal, and 2 with a WAL.
bool has_later_format(sqlite3_file* file) {
  const std::string header = bytes_at(file, 0, kFileHeaderSize);
  return page_size_in(header) != 0 && big_endian(header, 19, 1) > 2;
}

bool resembles_a_database(sqlite3_file* file) {
  const std::int64_t size = size_of(file);
  const std::string head = bytes_at(file, 0, static_cast<std::size_t>(std::min<std::int64_t>(size, kFileHeaderSize)));
  // A header alone proves nothing for a longer file, since SQLCipher can leave it unencrypted.
  const bool ends_in_first_page = size < std::int64_t{kFileHeaderSize}
                                      ? kMagic.starts_with(head.substr(0, kMagic.size()))
                                      : size < page_size_in(head);
  return ends_in_first_page || start_of_data(file) == size || likeliest_page_size(file) != 0;
}

// Lists the WAL's committed frames by their pages. The page numbers come from the WAL's index in shared memory, because
// a frame's own header may be damaged, and an older version of the page must never be read in its place. Like SQLite,
// it skips the frames that a checkpoint has copied to the file, since a writer may be overwriting those.
RawFile::RawFile(sqlite3_file* file, std::uint32_t page_size, sqlite3_file* wal)
    : file_(file), wal_(wal), page_size_(page_size) {
  const WalIndex index = wal != nullptr ? consistent_wal_index_of(file) : WalIndex{};
  has_commits_in_wal_ = index.frames != 0;
  for (const PageNumber page : pages_of_frames(file, index.moved, index.frames))
    wal_frames_by_page_.emplace_back(page, index.moved + wal_frames_by_page_.size());
  std::sort(wal_frames_by_page_.begin(), wal_frames_by_page_.end());
  page_count_ = static_cast<PageNumber>(size_of(file) / page_size);
  if (!wal_frames_by_page_.empty())
    page_count_ = std::max(page_count_, std::min(wal_frames_by_page_.back().first, index.page_count));
  header_ = header_of(read(1), read(2));
}

std::optional<RawFile> RawFile::of(sqlite3* db) {
  const std::string path = sqlite3_db_filename(db, "main");
  sqlite3_file* file = open_file_of(db, SQLITE_FCNTL_FILE_POINTER);
  if (path.empty() || file == nullptr) return std::nullopt;
  Statements statements(driver_of(db));
  sqlite3_file* wal = length_of(path + "-wal") != 0 ? open_file_of(db, SQLITE_FCNTL_JOURNAL_POINTER) : nullptr;
  if (wal != nullptr && (has_exclusive_locking(statements) || !wal_index_of(file).is_known)) return std::nullopt;
  return RawFile(file, static_cast<std::uint32_t>(statements.integer("PRAGMA main.page_size")), wal);
}

std::string RawFile::read(PageNumber number) const {
  if (number == 0 || number > page_count_) return {};
  const auto behind =
      std::upper_bound(wal_frames_by_page_.begin(), wal_frames_by_page_.end(), std::pair{number, UINT32_MAX});
  std::string page =
      behind != wal_frames_by_page_.begin() && behind[-1].first == number
          ? bytes_at(wal_, wal_frame_offset(behind[-1].second, page_size_) + kWalFrameHeaderBytes, page_size_)
          : bytes_at(file_, (std::int64_t{number} - 1) * page_size_, page_size_);
  if (!page.empty()) page.resize(page_size_ - header_.reserved_bytes_per_page);
  return page;
}

// Follows the list of free pages, whose first "trunk" page is at the header's offset 32, and whose length is at 36. If
// that accounts for all free pages (`missing` is 0), all others are in use. Otherwise the pointer map decides. A file
// without one has each page tried as a trunk, to find at least some of the free pages.
std::vector<PageUse> RawFile::page_uses() const {
  std::vector<PageUse> uses(std::size_t{page_count_} + 1, PageUse::in_use);
  const std::string first = header_.is_intact ? read(1) : std::string{};
  std::int64_t missing = first.empty() ? -1 : std::int64_t{page_number_at(first, 36)};
  for (PageNumber trunk = first.empty() ? 0 : page_number_at(first, 32); trunk != 0 && missing > 0;) {
    const std::optional<PageNumber> leaves = mark_freelist_leaves(trunk, uses);
    if (!leaves) break;
    missing -= 1 + std::int64_t{*leaves};
    trunk = page_number_at(read(trunk), 0);
  }
  // Without the whole free list, only a pointer map proves that a page is in use.
  for (PageNumber page = 2; missing != 0 && page <= page_count_; ++page) {
    const int type = pointer_map_entry(page).type;
    uses[page] = type == PointerMapEntry::root || type == PointerMapEntry::child ? PageUse::in_use
                 : type == PointerMapEntry::free                                 ? PageUse::free
                                                                                 : PageUse::unknown;
  }
  for (PageNumber page = 2; missing != 0 && header_.auto_vacuum == 0 && page <= page_count_; ++page)
    mark_freelist_leaves(page, uses);
  // A file that has shrunk keeps its old end until the next checkpoint.
  for (PageNumber page = page_count_; header_.page_count != 0 && page > header_.page_count; --page)
    uses[page] = PageUse::free;
  return uses;
}

// A trunk has the next trunk at the offset 0, the number of its leaves at 4, and their page numbers from 8 on.
std::optional<PageNumber> RawFile::mark_freelist_leaves(PageNumber trunk, std::vector<PageUse>& uses) const {
  const PageNumber last = std::max(page_count_, header_.page_count);
  const std::string page = read(trunk);
  if (page.empty() || page_number_at(page, 0) > last || page_number_at(page, 4) > page.size() / 4 - 2) return {};
  std::vector<PageNumber> leaves(page_number_at(page, 4));
  for (std::size_t i = 0; i < leaves.size(); ++i) leaves[i] = page_number_at(page, 8 + 4 * i);
  if (std::any_of(leaves.begin(), leaves.end(), [&](PageNumber leaf) { return leaf < 2 || leaf > last; })) return {};
  for (const PageNumber leaf : leaves)
    if (leaf <= page_count_) uses[leaf] = PageUse::free;
  return leaves.size();
}

// With auto-vacuum, the pages from 2 on form groups: one page of the pointer map, and then the pages that it describes.
// Each entry has a byte for the page's type, and four for its parent.
PageNumber RawFile::pointer_map_page_of(PageNumber number) const {
  if (header_.auto_vacuum == 0 || number < 2) return 0;
  const PageNumber group = (page_size_ - header_.reserved_bytes_per_page) / kPointerMapEntryBytes + 1;
  const PageNumber map = (number - 2) / group * group + 2;
  return map == kLockByteOffset / page_size_ + 1 ? map + 1 : map;
}

bool RawFile::is_reserved(PageNumber number) const {
  return number == kLockByteOffset / page_size_ + 1 || number == pointer_map_page_of(number);
}

PointerMapEntry RawFile::pointer_map_entry(PageNumber number) const {
  const PageNumber map = pointer_map_page_of(number);
  if (map == 0 || number <= map) return {};
  if (cached_pointer_map_page_.first != map) cached_pointer_map_page_ = {map, read(map)};
  const std::string& bytes = cached_pointer_map_page_.second;
  if (bytes.empty()) return {};
  const std::size_t at = std::size_t{number - map - 1} * kPointerMapEntryBytes;
  const PageNumber parent = page_number_at(bytes, at + 1);
  return parent <= std::max(page_count_, header_.page_count) ? PointerMapEntry{bytes[at], parent} : PointerMapEntry{};
}

PageNumber RawFile::parent_of(PageNumber number) const {
  const auto [type, parent] = pointer_map_entry(number);
  return type == PointerMapEntry::child ? parent : 0;
}

}  // namespace waybill::sqlite::salvage
