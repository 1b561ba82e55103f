// Finds the broken pages of a SQLite file by the rules of the file format alone. SQLite's own checks also run the
// application's functions and collations, and report those that are missing here as damage.

#include "sqlite/salvage/sqlite_page_check.hpp"

#include <algorithm>

#include "waybill/quoting.hpp"

namespace waybill::sqlite::salvage {
namespace {

/// Follows each pointer once. Its checks return the first broken page, or nothing.
class PageCheck {
 public:
  using Broken = std::optional<PageNumber>;

  explicit PageCheck(const RawFile& file)
      : file_(file), is_seen_(std::size_t{file.is_cut() ? file.pages() : last_page(file)} + 1) {}

  Broken check_tree(PageNumber root) {
    Walk walk;
    return descend(walk, root, {MapEntry::root, 0}, 0);
  }

  Broken check_free_list() {
    const std::string first = file_.read(1);
    std::int64_t missing = page_number_at(first, 36);
    for (PageNumber trunk = page_number_at(first, 32); trunk != 0;) {
      const std::string bytes = take(trunk, {MapEntry::free, 0}) ? file_.read(trunk) : std::string{};
      if (bytes.empty() || page_number_at(bytes, 4) > bytes.size() / 4 - 2) return trunk;
      const std::size_t leaves = page_number_at(bytes, 4);
      for (std::size_t i = 0; i < leaves; ++i)
        if (!take(page_number_at(bytes, 8 + 4 * i), {MapEntry::free, 0})) return trunk;
      missing -= 1 + static_cast<std::int64_t>(leaves);
      trunk = page_number_at(bytes, 0);
    }
    return missing == 0 ? Broken{} : page_number_at(first, 32);
  }

  /// Call it last, and only if all trees were whole.
  [[nodiscard]] Broken unused_page() const {
    for (PageNumber number = 1; number < is_seen_.size(); ++number)
      if (!is_seen_[number] && !file_.is_reserved(number)) return number;
    return {};
  }

  /// Of two trees that point to one page, either may be wrong. This makes both fail.
  void mark_pages_as_contested(const std::set<PageNumber>& pages) {
    for (const PageNumber number : pages) is_seen_[number] = true;
  }

  std::set<PageNumber> seen_twice;
  Broken broken_map_page;
  std::int64_t pages_seen{0};

 private:
  struct Walk {
    std::optional<bool> has_rowids;
    std::optional<int> leaf_depth;
    std::optional<std::int64_t> last_rowid;
  };

  /// Free pages at the end may not have been written yet, but a header can't be trusted with any number.
  static PageNumber last_page(const RawFile& file) {
    constexpr PageNumber kMostUnwritten = 1U << 26U;
    const PageNumber pages = file.header().pages;
    return pages != 0 && (pages <= file.pages() || pages - file.pages() < kMostUnwritten) ? pages : file.pages();
  }

  bool take(PageNumber number, MapEntry entry) {
    if (number == 0 || number >= is_seen_.size() || file_.is_reserved(number)) return false;
    if (is_seen_[number]) {
      seen_twice.insert(number);
      return false;
    }
    is_seen_[number] = true;
    ++pages_seen;
    const PageNumber map = file_.map_page_of(number);
    if (map != 0 && !broken_map_page && file_.pointer_map_entry(number) != entry) broken_map_page = map;
    return true;
  }

  Broken check_overflow(PageNumber owner, const Cell& cell, std::size_t usable) {
    MapEntry entry{MapEntry::first_overflow, owner};
    PageNumber next = cell.overflow;
    for (std::uint64_t left = overflow_pages(cell, usable); left != 0; --left) {
      if (!take(next, entry)) return entry.parent;
      const std::string bytes = file_.read(next);
      if (bytes.empty()) return next;
      entry = {MapEntry::later_overflow, next};
      next = page_number_at(bytes, 0);
    }
    return next == 0 ? Broken{} : entry.parent;
  }

  /// The key of an inner page is at least the last rowid below it.
  static bool is_next_rowid(Walk& walk, const TreePage& page, std::int64_t rowid) {
    const std::optional<std::int64_t> last = std::exchange(walk.last_rowid, rowid);
    return !last || rowid > *last || (rowid == *last && !page.is_leaf);
  }

  static bool fits_tree(Walk& walk, const TreePage& page, int depth) {
    if (!walk.has_rowids) walk.has_rowids = page.has_rowids;
    if (page.is_leaf && !walk.leaf_depth) walk.leaf_depth = depth;
    return walk.has_rowids == page.has_rowids && (depth == 0 || !page.cells.empty()) &&
           (page.is_leaf ? walk.leaf_depth == depth : depth < kDeepestTree);
  }

  Broken descend(Walk& walk, PageNumber number, MapEntry entry, int depth) {
    if (!take(number, entry)) return depth == 0 ? number : entry.parent;
    const std::string bytes = file_.read(number);
    const std::optional<TreePage> page = parse_tree_page(bytes, number == 1);
    if (!page || !is_consistent(*page, bytes, number == 1) || !fits_tree(walk, *page, depth)) return number;
    for (const Cell& cell : page->cells) {
      if (!page->is_leaf)
        if (const Broken below = descend(walk, cell.child, {MapEntry::child, number}, depth + 1)) return below;
      if (page->has_rowids && !is_next_rowid(walk, *page, cell.rowid)) return number;
      if (const Broken overflow = check_overflow(number, cell, bytes.size())) return overflow;
    }
    return page->is_leaf ? Broken{} : descend(walk, page->last_child, {MapEntry::child, number}, depth + 1);
  }

  const RawFile& file_;
  std::vector<bool> is_seen_;
};

void add_damage(Inspection& found, const std::string& words) {
  if (found.first_damage.empty()) found.first_damage = words;
}

void add_file_damage(Inspection& found, const std::string& words) {
  add_damage(found, words);
  found.is_file_broken = true;
}

std::string broken_page(PageNumber number, const std::string& of) {
  return "page " + std::to_string(number) + " of " + of + " is broken";
}

void check_trees(PageCheck& check, const TableNames* only, Inspection& found) {
  (void)check.check_tree(1);
  const std::int64_t before = check.pages_seen;
  for (const Definition& tree : found.definitions.all) {
    if (tree.root == 0 || (only != nullptr && !only->contains(tree.table))) continue;
    const PageCheck::Broken page = check.check_tree(tree.root);
    if (!page) continue;
    add_damage(found, broken_page(*page, "the " + tree.type + " " + printable_line(tree.name)));
    found.broken.insert(tree.table);
  }
  found.tree_pages = check.pages_seen - before;
}

}  // namespace

Inspection inspect_definitions(const RawFile& file, TreeReader& reader) {
  Inspection found;
  if (!file.header().is_intact) add_file_damage(found, "the header is broken");
  if (file.is_cut()) add_file_damage(found, "the end of the file is missing");
  const PageCheck::Broken page = PageCheck(file).check_tree(1);
  if (page) add_file_damage(found, broken_page(*page, "the definitions"));
  found.definitions = read_definitions(file, reader, !page);
  if (!found.definitions.is_whole) add_file_damage(found, "a definition is garbled");
  return found;
}

Inspection inspect(const RawFile& file, TreeReader& reader, const TableNames* only) {
  Inspection found = inspect_definitions(file, reader);
  PageCheck check(file);
  check_trees(check, only, found);
  if (!check.seen_twice.empty()) {
    PageCheck again(file);
    again.mark_pages_as_contested(check.seen_twice);
    check_trees(again, only, found);
  }
  if (found.is_file_broken) return found;
  if (const PageCheck::Broken page = check.check_free_list())
    add_file_damage(found, broken_page(*page, "the list of free pages"));
  if (check.broken_map_page) add_file_damage(found, broken_page(*check.broken_map_page, "the pointer map"));
  if (only == nullptr && found.first_damage.empty())
    if (const PageCheck::Broken page = check.unused_page())
      add_file_damage(found, "page " + std::to_string(*page) + " is neither free nor part of a table");
  return found;
}

}  // namespace waybill::sqlite::salvage
