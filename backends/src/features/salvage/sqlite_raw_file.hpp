#pragma once
// Reads the header and the pages of a SQLite file and its WAL directly, because SQLite may refuse a file that is
// damaged. The format is described at sqlite.org/fileformat.html.

#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

struct sqlite3;
struct sqlite3_file;

namespace waybill::sqlite::salvage {

using PageNumber = std::uint32_t;  ///< The first page is 1.

/// A free page may still hold rows that were deleted.
enum class PageUse : std::uint8_t { unknown, in_use, free };

/// What a rebuilt file takes over from the first 100 bytes. The defaults stand in for a header that is lost.
struct FileHeader {
  bool is_intact{false};
  std::uint32_t reserved_bytes_per_page{0};  ///< The bytes at the end of each page that are not SQLite's.
  PageNumber page_count{0};                  ///< 0 if it is not known.
  int auto_vacuum{0};                        ///< The number that the pragma takes.
  int encoding{1};                           ///< SQLITE_UTF8, SQLITE_UTF16LE or SQLITE_UTF16BE.
  std::int32_t user_version{0};
  std::int32_t application_id{0};
  std::uint32_t schema_format{4};  ///< Below 4, an index ignores DESC.
};

/// An entry of the pointer map, which a file with auto-vacuum has: what a page is, and which page points to it.
struct PointerMapEntry {
  enum Type { unknown, root, free, first_overflow, later_overflow, child };
  int type{unknown};
  PageNumber parent{0};
  bool operator==(const PointerMapEntry&) const = default;
};
inline constexpr std::uint32_t kPointerMapEntryBytes = 5;

/// Takes the size from the WAL or the header, or else from what the pages look like. Returns 0 if nothing does.
[[nodiscard]] std::uint32_t page_size_of(sqlite3_file* file, const std::string& wal_path);

/// Returns whether the header is intact, but asks for a later version of the file format.
[[nodiscard]] bool has_later_format(sqlite3_file* file);
/// Returns whether a page of a tree is recognised in the file, or the file has nothing to lose: it is erased flash
/// throughout, or ends within a database's first page. An encrypted file, and one of another kind, are none of these.
[[nodiscard]] bool resembles_a_database(sqlite3_file* file);

/// Reads the committed pages of a database from its file and its WAL.
///
/// It reads through SQLite's own file handles, because closing a descriptor of ours would drop all locks that the
/// process has on the file. Their connection must stay in a transaction while this object lives. A read transaction is
/// enough: it keeps others from overwriting the frames and pages of its snapshot, and of all later commits.
class RawFile {
 public:
  /// The committed frames of `wal`, which may be nullptr, take precedence over `file`.
  RawFile(sqlite3_file* file, std::uint32_t page_size, sqlite3_file* wal);
  /// Returns what is committed to the connection's main file. Returns nothing for a database in memory, and where the
  /// index of the WAL can't be read: with locking_mode=EXCLUSIVE, or without the right to write to it.
  [[nodiscard]] static std::optional<RawFile> of(sqlite3* db);

  [[nodiscard]] const FileHeader& header() const noexcept { return header_; }
  [[nodiscard]] std::uint32_t page_size() const noexcept { return page_size_; }
  /// Returns how many pages are on the disk, in the file or its WAL. The header may give another number.
  [[nodiscard]] PageNumber page_count() const noexcept { return page_count_; }
  /// Returns the page without its reserved bytes, or nothing if the file lacks any of it or the disk can't read it.
  [[nodiscard]] std::string read(PageNumber number) const;
  /// Returns what is known of each page, by its number.
  [[nodiscard]] std::vector<PageUse> page_uses() const;
  /// Returns the page that the pointer map names as the parent of a tree's page, or 0.
  [[nodiscard]] PageNumber parent_of(PageNumber number) const;
  /// Returns an unknown type if the file has no pointer map or it can't be read.
  [[nodiscard]] PointerMapEntry pointer_map_entry(PageNumber number) const;
  /// Returns the page of the pointer map that has the entry of this page, or 0 if there is no such map.
  [[nodiscard]] PageNumber pointer_map_page_of(PageNumber number) const;
  /// Returns whether the page is part of the pointer map, or is the one that SQLite leaves empty for its locks.
  [[nodiscard]] bool is_reserved(PageNumber number) const;
  /// Returns whether the file ends before its last page does.
  [[nodiscard]] bool is_truncated() const noexcept { return !has_commits_in_wal_ && page_count_ < header_.page_count; }

 private:
  /// Marks the pages that a trunk of the free list names. Returns how many, or nothing if the page is no trunk.
  std::optional<PageNumber> mark_freelist_leaves(PageNumber trunk, std::vector<PageUse>& uses) const;

  sqlite3_file* file_;
  sqlite3_file* wal_;
  std::uint32_t page_size_;
  PageNumber page_count_{0};
  /// Pairs of a page and a frame of the WAL that holds it. They are sorted, so a page's latest frame comes last.
  std::vector<std::pair<PageNumber, std::uint32_t>> wal_frames_by_page_;
  bool has_commits_in_wal_{false};
  FileHeader header_;
  mutable std::pair<PageNumber, std::string> cached_pointer_map_page_;
};

}  // namespace waybill::sqlite::salvage
