// Copies the b-trees of tables and their indexes, page by page, from a damaged SQLite file to the new file (the
// "draft") that will replace it. No row is interpreted, so the application's data stays exactly as it is.
//
// In a file with auto-vacuum, the "pointer map" records the kind and the parent of each page, so it is written too.

#include "features/salvage/sqlite_tree_copy.hpp"

#include <sqlite3.h>

#include "sqlite/sqlite_errors.hpp"
#include "sqlite/sqlite_wal.hpp"
#include "waybill_sql_sqlite.hpp"

namespace waybill::sqlite::salvage {
namespace {

void write_big_endian_u32(std::string& bytes, std::size_t at, std::uint32_t value) {
  for (std::size_t i = 0; i < 4; ++i) bytes[at + i] = static_cast<char>(value >> (24 - 8 * i));
}

/// Copies b-trees by appending their pages directly to the draft's file, bypassing SQLite, and renumbers their
/// pointers.
class BtreeCopier {
 public:
  BtreeCopier(const RawFile& from, sqlite3_file* to, PageNumber pages)
      : damaged_file_(from),
        draft_file_(to),
        last_draft_page_(pages),
        is_page_copied_(std::size_t{from.page_count()} + 1) {}

  /// Copies the page `number` and all below it to the draft's page `target`. An interior cell begins with its child's
  /// number, a cell that overflows ends with that of its first overflow page, and the rightmost child is at the offset
  /// 8.
  void copy_page(PageNumber number, PageNumber target, int depth = 0) {
    const std::string old = depth <= kMaxTreeDepth ? read_page_unless_copied(number) : std::string{};
    const std::optional<BtreePage> page = parse_tree_page(old, false);
    // A broken page becomes zeros. Its pointers can't be renumbered, and the old ones would lead into other tables.
    if (!page) return write_page(target, {});
    std::string bytes = old;
    const auto copy_child = [&](PageNumber child, std::size_t pointer) {
      const PageNumber place = allocate_page({PointerMapEntry::child, target});
      write_big_endian_u32(bytes, pointer, place);
      copy_page(child, place, depth + 1);
    };
    for (const BtreeCell& cell : page->cells) {
      if (!cell.is_intact) continue;
      if (!page->is_leaf) copy_child(cell.child_page, cell.begin);
      if (const std::uint64_t pages = overflow_pages(cell, old.size()); pages != 0)
        write_big_endian_u32(bytes, cell.end - 4, copy_overflow(cell.first_overflow_page, pages, target));
    }
    if (!page->is_leaf) copy_child(page->rightmost_child, 8);
    write_page(target, std::move(bytes));
  }

  /// Updates the draft's header: the change counter (at 24, and again at 92), so that SQLite drops its cached pages,
  /// the number of pages (28), and the schema format (44) in which the copied trees were written.
  void finish() {
    std::string header(kFileHeaderSize, '\0');
    throw_unless_ok(draft_file_->pMethods->xRead(draft_file_, header.data(), kFileHeaderSize, 0));
    const std::uint32_t changes = page_number_at(header, 24) + 1;
    write_big_endian_u32(header, 24, changes);
    write_big_endian_u32(header, 28, last_draft_page_);
    write_big_endian_u32(header, 44, damaged_file_.header().schema_format);
    write_big_endian_u32(header, 92, changes);
    write(1, 0, header);
  }

 private:
  static void throw_unless_ok(int code) {
    if (code != SQLITE_OK) throw_error(code, "rebuild", sqlite3_errstr(code));
  }

  std::string read_page_unless_copied(PageNumber number) {
    if (number < 2 || number >= is_page_copied_.size() || is_page_copied_[number]) return {};
    is_page_copied_[number] = true;
    return damaged_file_.read(number);
  }

  void write(PageNumber number, std::size_t at, const std::string& bytes) {
    const std::int64_t offset = (std::int64_t{number} - 1) * damaged_file_.page_size() + static_cast<std::int64_t>(at);
    throw_unless_ok(draft_file_->pMethods->xWrite(draft_file_, bytes.data(), static_cast<int>(bytes.size()), offset));
  }

  void write_page(PageNumber number, std::string bytes) {
    bytes.resize(damaged_file_.page_size());
    write(number, 0, bytes);
  }

  /// Allocates the draft's next page, writes its entry in the pointer map, and returns its number. Both files have
  /// their pointer maps in the same places, so the damaged file can tell which pages to skip.
  PageNumber allocate_page(PointerMapEntry entry) {
    while (damaged_file_.is_reserved(++last_draft_page_)) write_page(last_draft_page_, {});
    if (const PageNumber map = damaged_file_.pointer_map_page_of(last_draft_page_); map != 0) {
      std::string bytes(kPointerMapEntryBytes, static_cast<char>(entry.type));
      write_big_endian_u32(bytes, 1, entry.parent);
      write(map, std::size_t{last_draft_page_ - map - 1} * kPointerMapEntryBytes, bytes);
    }
    return last_draft_page_;
  }

  /// Returns the first page of the new chain, which ends where the old one can't be read.
  PageNumber copy_overflow(PageNumber number, std::uint64_t pages, PageNumber owner) {
    std::string bytes = read_page_unless_copied(number);
    const PageNumber first = bytes.empty() ? 0 : allocate_page({PointerMapEntry::first_overflow, owner});
    for (PageNumber place = first; place != 0;) {
      std::string following = --pages != 0 ? read_page_unless_copied(page_number_at(bytes, 0)) : std::string{};
      const PageNumber next = following.empty() ? 0 : allocate_page({PointerMapEntry::later_overflow, place});
      if (pages != 0) write_big_endian_u32(bytes, 0, next);
      write_page(std::exchange(place, next), std::exchange(bytes, std::move(following)));
    }
    return first;
  }

  const RawFile& damaged_file_;
  sqlite3_file* draft_file_;
  PageNumber last_draft_page_;
  std::vector<bool> is_page_copied_;
};

/// Each table comes before its indexes.
std::vector<SchemaEntry> trees_to_copy(const SchemaEntries& definitions, const TableNames& tables) {
  std::vector<SchemaEntry> trees;
  for (const SchemaEntry& table : definitions.all)
    if (table.type == "table" && tables.contains(table.name))
      for (SchemaEntry& tree : definitions.table_and_indexes_of(table.name)) trees.push_back(std::move(tree));
  return trees;
}

}  // namespace

// Gives each tree that will be copied a root page and its definition. SQLite has to allocate the roots, since with
// auto-vacuum they must all lie at the start of the file. The real definitions may need the application's functions, so
// dummy tables are created, and their rows in sqlite_schema are then overwritten (`redefine_root`).
void create_empty_trees_for_copy(sqlite3* draft, const SchemaEntries& definitions, const TableNames& tables) {
  const std::vector<SchemaEntry> trees = trees_to_copy(definitions, tables);
  Statements statements(driver_of(draft));
  const auto run = [&](const std::string& sql) { statements.driver().execute(sql, "rebuild"); };
  // No table of the application can have such a name, since SQLite reserves them.
  const auto name_of = [](std::size_t at) { return "sqlite_root_" + std::to_string(at); };
  run("BEGIN; PRAGMA writable_schema = ON");
  for (std::size_t at = 0; at < trees.size(); ++at) run("CREATE TABLE " + name_of(at) + " (a)");
  for (std::size_t at = 0; at < trees.size(); ++at) {
    const SchemaEntry& tree = trees[at];
    statements.get(sql::sqlite::redefine_root).add(name_of(at), tree.type, tree.name, tree.table, tree.sql).run();
  }
  run("COMMIT; PRAGMA writable_schema = RESET");
}

void copy_trees(const RawFile& damaged, sqlite3* draft, const SchemaEntries& definitions, const TableNames& tables) {
  if (tables.empty()) return;
  Statements statements(driver_of(draft));
  std::vector<std::pair<PageNumber, PageNumber>> roots;
  for (const SchemaEntry& tree : trees_to_copy(definitions, tables))
    roots.emplace_back(tree.root_page, first_integer(statements.get(sql::sqlite::root_of).add(tree.name)).value());
  BtreeCopier copy(damaged, open_file_of(draft, SQLITE_FCNTL_FILE_POINTER),
                   static_cast<PageNumber>(statements.integer("PRAGMA page_count")));
  for (const auto& [from, to] : roots) copy.copy_page(from, to);
  copy.finish();
  statements.driver().execute("PRAGMA writable_schema = RESET", "rebuild");
}

}  // namespace waybill::sqlite::salvage
