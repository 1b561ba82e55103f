#pragma once
// Parses the b-tree pages and records of a SQLite file that may be damaged, so any byte may be wrong. The format is
// described at sqlite.org/fileformat.html.

#include <functional>
#include <set>
#include <string_view>

#include "features/salvage/sqlite_raw_file.hpp"

namespace waybill::sqlite::salvage {

inline constexpr std::size_t kFileHeaderSize = 100;
inline constexpr int kMaxTreeDepth = 20;  ///< SQLite's own limit.

/// Reads an unsigned big-endian number of `size` bytes at the offset `at`, which must be within `bytes`.
[[nodiscard]] std::uint64_t big_endian(std::string_view bytes, std::size_t at, std::size_t size);
[[nodiscard]] inline PageNumber page_number_at(std::string_view bytes, std::size_t at) {
  return static_cast<PageNumber>(big_endian(bytes, at, 4));
}

/// One entry of a b-tree page.
struct BtreeCell {
  bool is_intact{false};
  PageNumber child_page{0};
  std::int64_t rowid{0};
  std::uint64_t payload_size{0};     ///< The size of the whole record.
  std::string_view local_payload{};  ///< The part of the record that is on this page.
  PageNumber first_overflow_page{0};
  std::size_t begin{0};  ///< Where it lies on its page; 0 if its pointer is wrong.
  std::size_t end{0};
};

/// A parsed b-tree page. Its cells point into the bytes that it was parsed from.
struct BtreePage {
  bool is_leaf{false};
  bool has_rowids{false};  ///< Otherwise the page belongs to an index or to a table WITHOUT ROWID.
  PageNumber rightmost_child{0};
  std::vector<BtreeCell> cells;

  [[nodiscard]] bool has_records() const noexcept { return is_leaf || !has_rowids; }
};

[[nodiscard]] std::optional<BtreePage> parse_tree_page(std::string_view bytes, bool is_first_page);
/// Returns whether each cell's record has the length that its fields need, and each byte of the page's content belongs
/// to just one cell or free block, or is counted as a fragment.
[[nodiscard]] bool is_consistent(const BtreePage& page, std::string_view bytes, bool is_first_page);
/// Returns how many overflow pages hold the rest of the cell's record.
[[nodiscard]] inline std::uint64_t overflow_pages(const BtreeCell& cell, std::size_t usable) {
  return (cell.payload_size - cell.local_payload.size() + usable - 5) / (usable - 4);
}

struct Field {
  int type{0};              ///< SQLITE_INTEGER, SQLITE_FLOAT, SQLITE_TEXT, SQLITE_BLOB or SQLITE_NULL.
  std::int64_t integer{0};  ///< For SQLITE_FLOAT, the bits of the number.
  std::string_view bytes{};
};

struct Record {
  PageNumber page{0};
  std::optional<std::int64_t> rowid;
  std::vector<Field> fields;  ///< Valid during the call that gets the record.
};
using RecordVisitor = std::function<void(const Record&)>;

/// The rowids above `after`, up to and including `last`.
struct RowidRange {
  std::int64_t after{INT64_MIN};
  std::int64_t last{INT64_MAX};
};

/// What could not be read of a tree. These parts are also called its "holes".
struct UnreadableParts {
  std::vector<RowidRange> ranges;  ///< In a tree without rowids, any range means that something is missing.
  std::set<PageNumber> pages;      ///< Each of these lost pages may have been the parent of pages that are intact.

  void add(RowidRange range);
  [[nodiscard]] bool contains_rowid(std::int64_t rowid) const;
};

/// Reads the records of b-trees, and afterwards the "orphans": pages that no tree has led to, because their parent is
/// lost. It keeps one record and about a byte for each page in memory.
class BtreeReader {
 public:
  using PagePredicate = std::function<bool(PageNumber, const BtreePage&)>;

  explicit BtreeReader(const RawFile& file) : file_(file), is_page_used_(std::size_t{file.page_count()} + 1) {}

  /// Visits all records that can be reached from `root`. A page that fails `belongs_to_tree` counts as lost, and stays
  /// free for the tree whose page it is: a disk that has dropped a write leaves pointers to pages that were used again.
  UnreadableParts walk(PageNumber root, const PagePredicate& belongs_to_tree, const RecordVisitor& visit);
  /// Marks the tree's pages as used without reading its records. Returns true if none of them is lost.
  bool skip_tree(PageNumber root);
  /// Calls `take` for each page with records that is neither free nor in a tree so far. If that returns true, the page
  /// counts as used.
  void visit_orphan_pages(const PagePredicate& take);
  /// Returns whether an orphan is proven not to be a free page. Call it from within visit_orphan_pages().
  [[nodiscard]] bool is_in_use(PageNumber number) const { return page_uses_[number] == PageUse::in_use; }
  /// Visits the page's records that are whole, and returns whether all are.
  bool read_records(PageNumber number, const BtreePage& page, const RecordVisitor& visit) const;

 private:
  struct Walk;
  void descend(Walk& walk, PageNumber number, RowidRange range, int depth);
  [[nodiscard]] std::set<std::size_t> bad_sectors(const BtreePage& page) const;
  [[nodiscard]] bool read_record(const BtreeCell& cell, std::string& bytes, Record& record) const;

  const RawFile& file_;
  std::vector<bool> is_page_used_;
  std::vector<PageUse> page_uses_;  ///< Empty until orphans are asked for.
};

}  // namespace waybill::sqlite::salvage
