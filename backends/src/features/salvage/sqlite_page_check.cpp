// Finds the broken pages of a SQLite file by the rules of the file format alone. SQLite's own checks also run the
// application's functions and collations, and report those that are missing here as damage.
//
// Each page must be reached exactly once: from a b-tree, from a chain of overflow pages, or from the list of free
// pages. A file with auto-vacuum also has a "pointer map", which records the kind and the parent of each page, and must
// agree. "Definitions" are the rows of sqlite_schema, whose tree has its root on page 1. See
// sqlite.org/fileformat.html.

#include "features/salvage/sqlite_page_check.hpp"

#include <algorithm>

#include "core/internal/quoting.hpp"

namespace waybill::sqlite::salvage {
namespace {

/// Follows each pointer once. Its checks return the first broken page, or nothing.
class PageChecker {
 public:
  using FirstBrokenPage = std::optional<PageNumber>;

  explicit PageChecker(const RawFile& file)
      : file_(file), is_page_visited_(std::size_t{file.is_truncated() ? file.page_count() : last_page(file)} + 1) {}

  FirstBrokenPage check_tree(PageNumber root) {
    Walk walk;
    return descend(walk, root, {PointerMapEntry::root, 0}, 0);
  }

  /// The file's header has the first "trunk" page at the offset 32, and the number of free pages at 36. A trunk has the
  /// next trunk at 0, the number of its leaves at 4, and their page numbers from 8 on.
  FirstBrokenPage check_free_list() {
    const std::string first = file_.read(1);
    std::int64_t missing = page_number_at(first, 36);
    for (PageNumber trunk = page_number_at(first, 32); trunk != 0;) {
      const std::string bytes = visit_page_once(trunk, {PointerMapEntry::free, 0}) ? file_.read(trunk) : std::string{};
      if (bytes.empty() || page_number_at(bytes, 4) > bytes.size() / 4 - 2) return trunk;
      const std::size_t leaves = page_number_at(bytes, 4);
      for (std::size_t i = 0; i < leaves; ++i)
        if (!visit_page_once(page_number_at(bytes, 8 + 4 * i), {PointerMapEntry::free, 0})) return trunk;
      missing -= 1 + static_cast<std::int64_t>(leaves);
      trunk = page_number_at(bytes, 0);
    }
    return missing == 0 ? FirstBrokenPage{} : page_number_at(first, 32);
  }

  /// Returns a page that nothing points to. Call it last, and only if all trees were whole.
  [[nodiscard]] FirstBrokenPage find_unreferenced_page() const {
    for (PageNumber number = 1; number < is_page_visited_.size(); ++number)
      if (!is_page_visited_[number] && !file_.is_reserved(number)) return number;
    return {};
  }

  /// Of two trees that point to one page, either may be wrong, but a single pass blames only the second. Marking such
  /// pages as visited before another pass makes both fail.
  void mark_pages_as_contested(const std::set<PageNumber>& pages) {
    for (const PageNumber number : pages) is_page_visited_[number] = true;
  }

  std::set<PageNumber> pages_referenced_twice;
  FirstBrokenPage broken_map_page;
  std::int64_t visited_page_count{0};

 private:
  /// What the walk of one tree has seen so far. All its pages must be of one kind, all its leaves must be at one depth,
  /// and its rowids must ascend.
  struct Walk {
    std::optional<bool> has_rowids;
    std::optional<int> leaf_depth;
    std::optional<std::int64_t> last_rowid;
  };

  /// Returns the highest valid page number. The header may count more pages than the file has, since free pages at the
  /// end need not have been written yet. An absurdly high count is not believed.
  static PageNumber last_page(const RawFile& file) {
    constexpr PageNumber kMostUnwritten = 1U << 26U;
    const PageNumber pages = file.header().page_count;
    return pages != 0 && (pages <= file.page_count() || pages - file.page_count() < kMostUnwritten) ? pages
                                                                                                    : file.page_count();
  }

  /// Returns false if the number is not that of a usable page, or the page was reached before. `entry` is what the
  /// pointer map should say about the page. A mismatch is the map's fault, and only sets `broken_map_page`.
  bool visit_page_once(PageNumber number, PointerMapEntry entry) {
    if (number == 0 || number >= is_page_visited_.size() || file_.is_reserved(number)) return false;
    if (is_page_visited_[number]) {
      pages_referenced_twice.insert(number);
      return false;
    }
    is_page_visited_[number] = true;
    ++visited_page_count;
    const PageNumber map = file_.pointer_map_page_of(number);
    if (map != 0 && !broken_map_page && file_.pointer_map_entry(number) != entry) broken_map_page = map;
    return true;
  }

  FirstBrokenPage check_overflow(PageNumber owner, const BtreeCell& cell, std::size_t usable) {
    PointerMapEntry entry{PointerMapEntry::first_overflow, owner};
    PageNumber next = cell.first_overflow_page;
    for (std::uint64_t left = overflow_pages(cell, usable); left != 0; --left) {
      if (!visit_page_once(next, entry)) return entry.parent;
      const std::string bytes = file_.read(next);
      if (bytes.empty()) return next;
      entry = {PointerMapEntry::later_overflow, next};
      next = page_number_at(bytes, 0);
    }
    return next == 0 ? FirstBrokenPage{} : entry.parent;
  }

  /// The key of an inner page is at least the last rowid below it.
  static bool is_next_rowid(Walk& walk, const BtreePage& page, std::int64_t rowid) {
    const std::optional<std::int64_t> last = std::exchange(walk.last_rowid, rowid);
    return !last || rowid > *last || (rowid == *last && !page.is_leaf);
  }

  static bool fits_tree(Walk& walk, const BtreePage& page, int depth) {
    if (!walk.has_rowids) walk.has_rowids = page.has_rowids;
    if (page.is_leaf && !walk.leaf_depth) walk.leaf_depth = depth;
    return walk.has_rowids == page.has_rowids && (depth == 0 || !page.cells.empty()) &&
           (page.is_leaf ? walk.leaf_depth == depth : depth < kMaxTreeDepth);
  }

  FirstBrokenPage descend(Walk& walk, PageNumber number, PointerMapEntry entry, int depth) {
    if (!visit_page_once(number, entry)) return depth == 0 ? number : entry.parent;
    const std::string bytes = file_.read(number);
    const std::optional<BtreePage> page = parse_tree_page(bytes, number == 1);
    if (!page || !is_consistent(*page, bytes, number == 1) || !fits_tree(walk, *page, depth)) return number;
    for (const BtreeCell& cell : page->cells) {
      if (!page->is_leaf)
        if (const FirstBrokenPage below = descend(walk, cell.child_page, {PointerMapEntry::child, number}, depth + 1))
          return below;
      if (page->has_rowids && !is_next_rowid(walk, *page, cell.rowid)) return number;
      if (const FirstBrokenPage overflow = check_overflow(number, cell, bytes.size())) return overflow;
    }
    return page->is_leaf ? FirstBrokenPage{}
                         : descend(walk, page->rightmost_child, {PointerMapEntry::child, number}, depth + 1);
  }

  const RawFile& file_;
  std::vector<bool> is_page_visited_;
};

void add_damage(PageCheckResult& found, const std::string& words) {
  if (found.first_damage_description.empty()) found.first_damage_description = words;
}

void add_file_damage(PageCheckResult& found, const std::string& words) {
  add_damage(found, words);
  found.is_file_broken = true;
}

std::string describe_broken_page(PageNumber number, const std::string& of) {
  return "page " + std::to_string(number) + " of " + of + " is broken";
}

void check_trees(PageChecker& check, const TableNames* only, PageCheckResult& found) {
  (void)check.check_tree(1);
  const std::int64_t before = check.visited_page_count;
  for (const SchemaEntry& tree : found.definitions.all) {
    if (tree.root_page == 0 || (only != nullptr && !only->contains(tree.table))) continue;
    const PageChecker::FirstBrokenPage page = check.check_tree(tree.root_page);
    if (!page) continue;
    add_damage(found, describe_broken_page(*page, "the " + tree.type + " " + printable_line(tree.name)));
    found.broken_tables.insert(tree.table);
  }
  found.btree_page_count = check.visited_page_count - before;
}

}  // namespace

PageCheckResult inspect_definitions(const RawFile& file, BtreeReader& reader) {
  PageCheckResult found;
  if (!file.header().is_intact) add_file_damage(found, "the header is broken");
  if (file.is_truncated()) add_file_damage(found, "the end of the file is missing");
  const PageChecker::FirstBrokenPage page = PageChecker(file).check_tree(1);
  if (page) add_file_damage(found, describe_broken_page(*page, "the definitions"));
  found.definitions = read_definitions(file, reader, !page);
  if (!found.definitions.is_complete) add_file_damage(found, "a definition is garbled");
  return found;
}

PageCheckResult inspect_pages(const RawFile& file, BtreeReader& reader, const TableNames* only) {
  PageCheckResult found = inspect_definitions(file, reader);
  PageChecker check(file);
  check_trees(check, only, found);
  if (!check.pages_referenced_twice.empty()) {
    PageChecker again(file);
    again.mark_pages_as_contested(check.pages_referenced_twice);
    check_trees(again, only, found);
  }
  if (found.is_file_broken) return found;
  if (const PageChecker::FirstBrokenPage page = check.check_free_list())
    add_file_damage(found, describe_broken_page(*page, "the list of free pages"));
  if (check.broken_map_page) add_file_damage(found, describe_broken_page(*check.broken_map_page, "the pointer map"));
  if (only == nullptr && found.first_damage_description.empty())
    if (const PageChecker::FirstBrokenPage page = check.find_unreferenced_page())
      add_file_damage(found, "page " + std::to_string(*page) + " is neither free nor part of a table");
  return found;
}

}  // namespace waybill::sqlite::salvage
