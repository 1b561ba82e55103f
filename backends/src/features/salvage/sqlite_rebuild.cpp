// One step in the repair of a damaged SQLite file: it inserts the readable rows of the damaged tables into the new file
// (the "draft"), records what was lost, and adds the views and triggers.
//
// A "tree" is the b-tree of a table or an index, and a "definition" is a row of sqlite_schema. An "orphan" is an intact
// page that no tree reaches, because its parent is lost. The "pointer map" of a file with auto-vacuum names the parent
// of each page. `marked_id` is the highest event id according to the file `PATH-mark` beside the store, or 0.

#include "features/salvage/sqlite_rebuild.hpp"

#include <sqlite3.h>

#include <algorithm>
#include <map>

#include "core/internal/quoting.hpp"
#include "features/backup/backups.hpp"
#include "sql/schema/drift.hpp"
#include "sqlite/recovery/sqlite_damage.hpp"
#include "sqlite/schema/sqlite_schema.hpp"
#include "waybill_sql_sqlite.hpp"

namespace waybill::sqlite::salvage {
namespace {

namespace texts = sql::sqlite;
using RecordMatch = TableOrIndex::RecordMatch;

constexpr std::string_view kSequenceTable = "sqlite_sequence";
// The versions are recorded anew if they are lost.
constexpr std::string_view kSchemaVersionTable = "waybill_schema";

/// Rebuilds tables from the records of a damaged file.
///
/// Each table's b-tree is read first, which leaves "holes" where pages are lost. Intact pages below a lost page are
/// then found by scanning the file. Their rows are inserted only if a single table can own the page and the page is
/// proven to be in use, because a free page may hold rows that were deleted. Otherwise they go to a lost-and-found
/// table. Finally the intact indexes tell which rows are missing.
class TableRebuilder {
 public:
  TableRebuilder(const RawFile& damaged, BtreeReader& reader, const SalvagePlan& plan, DraftDatabase& draft,
                 LostRows& lost)
      : file_(damaged), reader_(reader), plan_(plan), draft_(draft), lost_rows_(lost) {}

  // The order matters. A page counts as an orphan only once the trees that may own it have been walked. Orphans with
  // rowids are recovered before the indexes are compared, or their rows would be reported as lost. Those without rowids
  // come afterwards, since until then they can't be told from the pages of indexes.
  void run(std::int64_t marked_id) {
    lost_rows_.may_lack_definitions = !plan_.definitions.is_complete;
    create_trees();
    skip_trees_of(plan_.tables_to_copy);
    for (TableOrIndex& tree : trees_)
      if (!tree.is_index()) copy_table(tree);
    skip_trees_of(plan_.unrepairable_tables);
    recover_orphan_pages(true);
    remove_zeroed_events();
    lost_rows_.begin();
    for (TableOrIndex& tree : trees_)
      if (tree.is_index()) compare_with_index(tree);
    recover_orphan_pages(false);
    prevent_id_reuse(marked_id);
    record_remaining_definitions();
  }

 private:
  [[nodiscard]] bool needs_rebuild(const std::string& table) const {
    return !plan_.tables_to_copy.contains(table) && !plan_.unrepairable_tables.contains(table);
  }

  /// Marks the pages of tables that are not rebuilt as used, so that they are not taken for orphans.
  void skip_trees_of(const TableNames& tables) {
    for (const SchemaEntry& tree : plan_.definitions.all)
      if (tree.root_page != 0 && tables.contains(tree.table)) knows_all_trees_ &= reader_.skip_tree(tree.root_page);
  }

  void record_lost_definition(const SchemaEntry& definition) {
    lost_rows_.may_lack_definitions = true;
    lost_rows_.lost_definitions.push_back(definition.type + " " + definition.name);
  }

  /// The plan has checked the indexes of known tables only. An index whose table has lost its definition is created
  /// only if that table is one of Waybill's that has been created again, and the index needs no function of the
  /// application's.
  bool may_create(const SchemaEntry& index) {
    if (plan_.definitions.table_and_indexes_of(index.table).front().type == "table") return true;
    const auto table = first_text(draft_.statements().get(texts::definition_of).add(index.table));
    return table && can_rebuild({{"table", index.table, index.table, 0, *table}, index}, plan_.waybill_tables);
  }

  void create(const SchemaEntry& definition) {
    // SQLite creates these two tables only as a side effect.
    if (definition.name == "sqlite_stat1") draft_.try_run("ANALYZE sqlite_schema");
    if (definition.name == kSequenceTable &&
        draft_.try_run("CREATE TABLE waybill_former (id INTEGER PRIMARY KEY AUTOINCREMENT)"))
      draft_.try_run("DROP TABLE waybill_former");
    if (definition.name.starts_with("sqlite_")) return;
    if ((definition.type == "index" && !may_create(definition)) || !draft_.try_run(definition.sql))
      record_lost_definition(definition);
  }

  // Creates the tables that are rebuilt and then their indexes, and fills `trees_`. If definitions are lost, those of
  // Waybill's own tables are taken from its schema. Indexes come before the rows, since sorting a whole table would
  // need memory or temporary files.
  void create_trees() {
    for (const bool indexes : {false, true}) {
      for (const SchemaEntry& definition : plan_.definitions.all)
        if (definition.root_page != 0 && (definition.type == "index") == indexes && needs_rebuild(definition.table))
          create(definition);
      if (!lost_rows_.may_lack_definitions) continue;
      for (const backends::MissingPart& part : missing_own_parts(draft_.statements()))
        if (part.index.empty() != indexes && (!indexes || part.table != backends::kJobsName) &&
            needs_rebuild(part.table))
          draft_.try_run(part.create_sql);
    }
    trees_ = draft_.trees([&](const std::string& table) { return needs_rebuild(table); });
    for (const SchemaEntry& definition : plan_.definitions.all) {
      if (definition.root_page == 0 || !needs_rebuild(definition.table)) continue;
      if (TableOrIndex* tree = find(definition.name))
        tree->root_page = definition.root_page;
      else if (definition.type == "index" || definition.name.starts_with("sqlite_"))
        knows_all_trees_ &= reader_.skip_tree(definition.root_page);
    }
  }

  TableOrIndex* find(std::string_view name) {
    const auto found =
        std::find_if(trees_.begin(), trees_.end(), [&](const TableOrIndex& tree) { return tree.name == name; });
    return found == trees_.end() ? nullptr : &*found;
  }

  // Remembers a row of sqlite_sequence (a table's name and its last id), and returns false if it is none. The draft
  // keeps its own sequences while it is filled, so prevent_id_reuse() applies the old ones last.
  bool remember_sequence(const Record& record) {
    if (record.fields.size() != 2 || record.fields[1].type != SQLITE_INTEGER) return false;
    const std::string table = draft_.text_of(record.fields[0]);
    const bool is_there = !needs_rebuild(table) || find(table) != nullptr;
    if (is_there) last_id_by_table_[table] = record.fields[1].integer;
    return is_there;
  }

  void insert_or_quarantine(const TableOrIndex* table, const Record& record) {
    if (table != nullptr && (table->name == kSequenceTable ? remember_sequence(record) : draft_.insert(*table, record)))
      return;
    ++lost_rows_.lost_and_found_counts[draft_.add_to_lost_and_found(record)];
  }

  /// Inserts the rows that can be reached from the table's root, and records its holes. A stale pointer may lead to a
  /// page of another table, so a leaf is accepted only if it is empty or at least one of its records fits the columns.
  void copy_table(TableOrIndex& table) {
    const auto belongs_to_tree = [&](PageNumber number, const BtreePage& page) {
      if (page.has_rowids != table.has_rowids) return false;
      bool fits = !page.has_records() || page.cells.empty();
      if (!fits)
        reader_.read_records(number, page,
                             [&](const Record& one) { fits = fits || table.match_record(one) != RecordMatch::no; });
      return fits || !page.is_leaf;
    };
    table.unreadable_parts = reader_.walk(table.root_page, belongs_to_tree,
                                          [&](const Record& record) { insert_or_quarantine(&table, record); });
  }

  // Returns whether an orphan belongs to an index, whose entries need not be saved. Types alone can't tell an index
  // from a table WITHOUT ROWID whose definition is lost, so one of the entries must match a row that has been rebuilt.
  bool belongs_to_index(PageNumber number, const BtreePage& page) {
    bool is_found = false;
    for (const TableOrIndex& index : trees_) {
      const TableOrIndex* table =
          index.is_index() && !index.unreadable_parts.pages.empty() ? find(index.table) : nullptr;
      if (table == nullptr || page.has_rowids) continue;
      reader_.read_records(number, page, [&](const Record& entry) {
        is_found = is_found || (index.match_record(entry) == RecordMatch::exactly &&
                                draft_.has_row_for_index_entry(*table, index, entry));
      });
    }
    return is_found;
  }

  /// Returns the tree that has lost the page's ancestor, as far as the pointer map leads.
  const TableOrIndex* owner_by_pointer_map(PageNumber number) const {
    for (int depth = 0; depth < kMaxTreeDepth && (number = file_.parent_of(number)) != 0; ++depth)
      for (const TableOrIndex& tree : trees_)
        if (tree.unreadable_parts.pages.contains(number)) return &tree;
    return nullptr;
  }

  /// Returns the trees that an orphan may come from, where nullptr stands for any tree that is not known. A tree is
  /// ruled out only if it has lost no page, if the records don't fit its columns, or if their rowids are outside of its
  /// holes. Waybill's event tables have so many columns that an exact fit rules out the loose fits and the unknown
  /// trees.
  std::vector<const TableOrIndex*> possible_owners(PageNumber number, const BtreePage& page) {
    if (const TableOrIndex* owner = owner_by_pointer_map(number)) return {owner};
    std::vector<const TableOrIndex*> possible;
    std::vector<const TableOrIndex*> exact;
    for (const TableOrIndex& tree : trees_) {
      if (tree.unreadable_parts.pages.empty() || tree.has_rowids != page.has_rowids) continue;
      RecordMatch worst = RecordMatch::exactly;
      reader_.read_records(number, page, [&](const Record& record) {
        worst = std::min(worst, record.rowid && !tree.unreadable_parts.contains_rowid(*record.rowid)
                                    ? RecordMatch::no
                                    : tree.match_record(record));
      });
      if (worst != RecordMatch::no) possible.push_back(&tree);
      if (worst == RecordMatch::exactly) exact.push_back(&tree);
    }
    const auto holds_events = [](const TableOrIndex* tree) {
      return std::count(backends::kEventTableNames.begin(), backends::kEventTableNames.end(), tree->name) != 0;
    };
    if (std::any_of(exact.begin(), exact.end(), holds_events)) return exact;
    if (lost_rows_.may_lack_definitions || !knows_all_trees_)
      possible.push_back(nullptr);  // It stands for unknown trees.
    return possible;
  }

  // Inserts the rows of the orphans of one kind into their table, or else into a lost-and-found table. Nothing is done
  // if no table can have lost a page: an orphan has then merely leaked, and its rows had been deleted.
  void recover_orphan_pages(bool with_rowids) {
    const auto may_own = [&](const TableOrIndex& tree) {
      return !tree.is_index() && tree.has_rowids == with_rowids && !tree.unreadable_parts.pages.empty();
    };
    if (!lost_rows_.may_lack_definitions && plan_.unrepairable_tables.empty() &&
        std::none_of(trees_.begin(), trees_.end(), may_own))
      return;
    reader_.visit_orphan_pages([&](PageNumber number, const BtreePage& page) {
      if (page.has_rowids != with_rowids) return false;
      if (belongs_to_index(number, page)) return true;
      const std::vector<const TableOrIndex*> owners = possible_owners(number, page);
      const auto is_index = [](const TableOrIndex* tree) { return tree != nullptr && tree->is_index(); };
      if (std::all_of(owners.begin(), owners.end(), is_index)) return true;
      const TableOrIndex* owner = owners.size() == 1 && reader_.is_in_use(number) ? owners.front() : nullptr;
      reader_.read_records(number, page, [&](const Record& one) { insert_or_quarantine(owner, one); });
      return true;
    });
  }

  /// Deletes the events whose last overflow page was zeroed, and adds their ids to the table's holes.
  void remove_zeroed_events() {
    for (TableOrIndex& table : trees_) {
      if (!plan_.waybill_tables.contains(table.name)) continue;
      for (const std::int64_t id : find_zeroed_event_ids(draft_.statements(), table.name)) {
        draft_.try_run("DELETE FROM " + table.name + " WHERE rowid = " + std::to_string(id));
        if (id != INT64_MIN) table.unreadable_parts.add({id - 1, id});
      }
    }
  }

  // Records as lost each rowid that the index has and the rebuilt table lacks. An index that is whole knows exactly
  // which rows its table had, whereas holes only tell where rows may have been.
  void compare_with_index(TableOrIndex& index) {
    TableOrIndex* table = find(index.table);
    const bool compares = table != nullptr && !table->rowid_name.empty() && index.indexes_every_row &&
                          !lost_rows_.has_exact_losses(table->name);
    const auto compare = [&](const Record& entry) {
      const Field& id = entry.fields.back();
      if (!compares || id.type != SQLITE_INTEGER || draft_.has_row(*table, id.integer)) return;
      lost_rows_.add_row(table->name, id.integer, draft_.text_of(entry.fields.front()));
    };
    index.unreadable_parts = reader_.walk(
        index.root_page, [](PageNumber, const BtreePage& page) { return !page.has_rowids; }, compare);
    if (compares) lost_rows_.finish_index_comparison(table->name, index.unreadable_parts.ranges.empty());
  }

  // A hole may span a long history of purged events, and so overstate the loss. At most those ids up to `last_id` are
  // lost that are neither in the outbox or its archive, nor counted as purged or dropped (`ids_accounted_for`).
  void cap_loss_estimate(std::int64_t last_id) {
    TableOrIndex* outbox = find(backends::kOutboxName);
    if (outbox == nullptr || outbox->unreadable_parts.ranges.empty() || last_id <= 0) return;
    const std::int64_t most = last_id - draft_.statements().integer(texts::ids_accounted_for);
    if (most == 0) outbox->unreadable_parts = {};
    if (most > 0) lost_rows_.max_lost_by_table[outbox->name] = most;
  }

  // Without AUTOINCREMENT, the next id follows the highest one that is left.
  bool may_reuse_ids(const TableOrIndex& table) {
    const auto is_key = [](const TableOrIndex::Column& column) { return column.is_rowid; };
    return !plan_.waybill_tables.contains(table.name) && !last_id_by_table_.contains(table.name) &&
           table.unreadable_parts.contains_rowid(INT64_MAX) &&
           std::any_of(table.columns.begin(), table.columns.end(), is_key);
  }

  // Records the holes of the tables whose losses are not known exactly, and restores sqlite_sequence. The outbox's
  // sequence is raised above every id that is known to have existed, because receivers and notes may
  // remember the ids of lost events. Ids between the old sequence and `marked_id` belong to commits that are lost
  // altogether.
  void prevent_id_reuse(std::int64_t marked_id) {
    const std::string outbox(backends::kOutboxName);
    const TableOrIndex* sequences = find(kSequenceTable);
    const bool knows_last =
        last_id_by_table_.contains(outbox) || (sequences != nullptr && sequences->unreadable_parts.ranges.empty());
    const std::int64_t committed = knows_last ? last_id_by_table_[outbox] : marked_id;
    if (committed > 0) last_id_by_table_[outbox] = committed;
    if (!lost_rows_.has_exact_losses(outbox)) cap_loss_estimate(std::max(committed, marked_id));
    for (const TableOrIndex& table : trees_) {
      if (table.is_index() || table.unreadable_parts.ranges.empty() || lost_rows_.has_exact_losses(table.name))
        continue;
      if (table.name == kSchemaVersionTable || table.name.starts_with("sqlite_")) continue;
      const auto last = last_id_by_table_.find(table.name);
      lost_rows_.add_unreadable_ranges(table,
                                       last == last_id_by_table_.end() ? std::nullopt : std::optional(last->second));
    }
    for (const TableOrIndex& table : trees_)
      if (may_reuse_ids(table))
        lost_rows_.remarks.push_back("SQLite may give the lost ids of " + printable_line(table.name) + " again");
    if (marked_id > committed) lost_rows_.add_range(outbox, committed + 1, marked_id);
    last_id_by_table_[outbox] = std::max({committed, marked_id, lost_rows_.last_id(outbox)});
    for (const auto& [table, last] : last_id_by_table_)
      if (last > 0 && sequences != nullptr)
        for (const std::string_view text : {texts::add_sequence, texts::raise_sequence})
          draft_.statements().get(text).add(table, last).run();
  }

  // Adds the views, virtual tables and triggers. Triggers come after the rows, which have had their effects already.
  // The definitions are written straight into sqlite_schema: running that of a virtual table would need its module, and
  // would create the tables with its data again.
  void record_remaining_definitions() {
    draft_.try_run("PRAGMA writable_schema = ON");
    for (const bool triggers : {false, true})
      for (const SchemaEntry& one : plan_.definitions.all)
        if (one.root_page == 0 && (one.type == "trigger") == triggers &&
            draft_.statements().get(texts::add_definition).add(one.type, one.name, one.table, one.sql).run() == 0)
          record_lost_definition(one);
    draft_.try_run("PRAGMA writable_schema = OFF");
  }

  const RawFile& file_;
  BtreeReader& reader_;
  const SalvagePlan& plan_;
  DraftDatabase& draft_;
  LostRows& lost_rows_;
  bool knows_all_trees_{true};  ///< No tree has lost pages but those of `trees_`, unless definitions are missing.
  std::vector<TableOrIndex> trees_;
  std::map<std::string, std::int64_t> last_id_by_table_;
};

}  // namespace

void rebuild(const RawFile& damaged, BtreeReader& reader, const SalvagePlan& plan, DraftDatabase& draft,
             std::int64_t marked_id, LostRows& lost) {
  TableRebuilder(damaged, reader, plan, draft, lost).run(marked_id);
}

}  // namespace waybill::sqlite::salvage
