// Copies the b-trees of tables and their indexes, page by page, from a damaged SQLite file to the new file (the
// "draft") that will replace it. No row is interpreted, so the application's data stays exactly as it is.

#include "sqlite/salvage/sqlite_tree_copy.hpp"

#include <sqlite3.h>

#include "sqlite/sqlite_errors.hpp"
#include "sqlite/sqlite_wal.hpp"
#include "waybill_sql_sqlite.hpp"

namespace waybill::sqlite::salvage {
namespace {

void put_number(std::string& bytes, std::size_t at, std::uint32_t value) {
  for (std::size_t i = 0; i < 4; ++i) bytes[at + i] = static_cast<char>(value >> (24 - 8 * i));
}

/// Copies b-trees by appending their pages directly to the draft's file, bypassing SQLite, and renumbers their
/// pointers.
class TreeCopy {
 public:
  TreeCopy(const RawFile& from, sqlite3_file* to, PageNumber pages)
      : from_(from), to_(to), last_(pages), is_copied_(std::size_t{from.pages()} + 1) {}

  void copy_page(PageNumber number, PageNumber target, int depth = 0) {
    const std::string old = depth <= kDeepestTree ? read_once(number) : std::string{};
    const std::optional<TreePage> page = parse_tree_page(old, false);
    // Its pointers can't be found, and with the old numbers they would lead into other tables.
    if (!page) return write_page(target, {});
    std::string bytes = old;
    const auto copy_child = [&](PageNumber child, std::size_t pointer) {
      const PageNumber place = append({MapEntry::child, target});
      put_number(bytes, pointer, place);
      copy_page(child, place, depth + 1);
    };
    for (const Cell& cell : page->cells) {
      if (!cell.is_intact) continue;
      if (!page->is_leaf) copy_child(cell.child, cell.begin);
      if (const std::uint64_t pages = overflow_pages(cell, old.size()); pages != 0)
        put_number(bytes, cell.end - 4, copy_overflow(cell.overflow, pages, target));
    }
    if (!page->is_leaf) copy_child(page->last_child, 8);
    write_page(target, std::move(bytes));
  }

  /// A new change counter makes SQLite read the file again.
  void finish() {
    std::string header(kFileHeaderSize, '\0');
    require(to_->pMethods->xRead(to_, header.data(), kFileHeaderSize, 0));
    const std::uint32_t changes = page_number_at(header, 24) + 1;
    put_number(header, 24, changes);
    put_number(header, 28, last_);
    put_number(header, 44, from_.header().schema_format);
    put_number(header, 92, changes);
    write(1, 0, header);
  }

 private:
  static void require(int code) {
    if (code != SQLITE_OK) throw_error(code, "rebuild", sqlite3_errstr(code));
  }

  std::string read_once(PageNumber number) {
    if (number < 2 || number >= is_copied_.size() || is_copied_[number]) return {};
    is_copied_[number] = true;
    return from_.read(number);
  }

  void write(PageNumber number, std::size_t at, const std::string& bytes) {
    const std::int64_t offset = (std::int64_t{number} - 1) * from_.page_size() + static_cast<std::int64_t>(at);
    require(to_->pMethods->xWrite(to_, bytes.data(), static_cast<int>(bytes.size()), offset));
  }

  void write_page(PageNumber number, std::string bytes) {
    bytes.resize(from_.page_size());
    write(number, 0, bytes);
  }

  /// Both files have their pointer maps in the same places.
  PageNumber append(MapEntry entry) {
    while (from_.is_reserved(++last_)) write_page(last_, {});
    if (const PageNumber map = from_.map_page_of(last_); map != 0) {
      std::string bytes(kMapEntrySize, static_cast<char>(entry.type));
      put_number(bytes, 1, entry.parent);
      write(map, std::size_t{last_ - map - 1} * kMapEntrySize, bytes);
    }
    return last_;
  }

  /// Returns the first page of the new chain, which ends where the old one can't be read.
  PageNumber copy_overflow(PageNumber number, std::uint64_t pages, PageNumber owner) {
    std::string bytes = read_once(number);
    const PageNumber first = bytes.empty() ? 0 : append({MapEntry::first_overflow, owner});
    for (PageNumber place = first; place != 0;) {
      std::string following = --pages != 0 ? read_once(page_number_at(bytes, 0)) : std::string{};
      const PageNumber next = following.empty() ? 0 : append({MapEntry::later_overflow, place});
      if (pages != 0) put_number(bytes, 0, next);
      write_page(std::exchange(place, next), std::exchange(bytes, std::move(following)));
    }
    return first;
  }

  const RawFile& from_;
  sqlite3_file* to_;
  PageNumber last_;
  std::vector<bool> is_copied_;
};

/// Each table comes before its indexes.
std::vector<Definition> trees_to_copy(const Definitions& definitions, const TableNames& tables) {
  std::vector<Definition> trees;
  for (const Definition& table : definitions.all)
    if (table.type == "table" && tables.contains(table.name))
      for (Definition& tree : definitions.trees_of(table.name)) trees.push_back(std::move(tree));
  return trees;
}

}  // namespace

// SQLite allocates the roots, since with auto-vacuum they must all lie at the start of the file.
void define_copies(sqlite3* draft, const Definitions& definitions, const TableNames& tables) {
  const std::vector<Definition> trees = trees_to_copy(definitions, tables);
  Statements statements(driver_of(draft));
  const auto run = [&](const std::string& sql) { statements.driver().execute(sql, "rebuild"); };
  // No table of the application can have such a name, since SQLite reserves them.
  const auto name_of = [](std::size_t at) { return "sqlite_root_" + std::to_string(at); };
  run("BEGIN; PRAGMA writable_schema = ON");
  for (std::size_t at = 0; at < trees.size(); ++at) run("CREATE TABLE " + name_of(at) + " (a)");
  for (std::size_t at = 0; at < trees.size(); ++at) {
    const Definition& tree = trees[at];
    statements.get(sql::sqlite::redefine_root).add(name_of(at), tree.type, tree.name, tree.table, tree.sql).run();
  }
  run("COMMIT; PRAGMA writable_schema = RESET");
}

void copy_trees(const RawFile& damaged, sqlite3* draft, const Definitions& definitions, const TableNames& tables) {
  if (tables.empty()) return;
  Statements statements(driver_of(draft));
  std::vector<std::pair<PageNumber, PageNumber>> roots;
  for (const Definition& tree : trees_to_copy(definitions, tables))
    roots.emplace_back(tree.root, first_integer(statements.get(sql::sqlite::root_of).add(tree.name)).value());
  TreeCopy copy(damaged, open_file_of(draft, SQLITE_FCNTL_FILE_POINTER),
                static_cast<PageNumber>(statements.integer("PRAGMA page_count")));
  for (const auto& [from, to] : roots) copy.copy_page(from, to);
  copy.finish();
  statements.driver().execute("PRAGMA writable_schema = RESET", "rebuild");
}

}  // namespace waybill::sqlite::salvage
