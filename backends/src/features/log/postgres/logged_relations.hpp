#pragma once
// Decides to which followed table a row in PostgreSQL's log belongs.
//
// Comparing names is not enough. The log may name a row by its partition or inheritance child, and never says who the
// parent was at that time. The catalogue shows only the current parent, and a partition may have been detached or
// dropped before its rows are read. So the position records the children of the followed tables, and keeps a former
// child until all rows that it got as a child have been read.
//
// If neither the position nor the catalogue can tell, the relation has an "unknown parent". Its rows then wait in the
// log until the operator lists it in `own_tables` or `other_tables`.

#include <functional>
#include <set>

#include "features/log/postgres/pgoutput.hpp"
#include "features/log/postgres/replication_slot.hpp"
#include "features/log/row_lookup.hpp"

namespace waybill::postgres {

/// Classifies the relations that the stream describes. Confined to the thread of its connection. Throws StorageError.
class LoggedRelations {
 public:
  /// A relation whose rows are, or may be, those of a followed table.
  struct FollowedRelation {
    std::string name;  ///< The followed table's name in LogTables.
    std::vector<logs::Column> columns{};
    std::string flaw{};              ///< Says why its rows can't become events, or is empty.
    std::string own_name{};          ///< The relation's own name, as SCHEMA.TABLE.
    bool has_unknown_parent{false};  ///< The relation may have been a child of that table, or an unrelated table.
    /// The transaction that attached it, or 0. Older rows may be from before it was a child.
    std::uint32_t attach_xid{0};
  };

  /// What this class needs from the log's reader.
  struct ReaderContext {
    const BeginMessage& transaction;     ///< The transaction that is being read.
    std::function<void()> await_commit;  ///< Returns when that transaction is visible to queries.
    std::function<void(std::string)> warn;
  };

  /// The object keeps these members of the position up to date: `table_oid`, `child_relations`, `attach_xid_by_child`,
  /// `last_bulk_removal` and `rewritten_relation_files`.
  LoggedRelations(Statements& statements, const logs::LogOptions& options, logs::LogTables& tables,
                  logs::LogPosition& position, ReaderContext reader);

  /// Takes a Relation message. `single` is SCHEMA.TABLE of the followed table, unless there is a pattern.
  void handle_relation_message(Relation relation, const std::string& single);
  /// Forgets all Relation messages. Call it when a new stream begins.
  void clear();
  /// Returns the followed table to which a row of this relation belongs, and binds that table to the relation's
  /// columns. Returns nullptr if the row is known to belong to another table.
  [[nodiscard]] const FollowedRelation* followed_relation_of(std::uint64_t oid);
  /// Returns the followed table whose child the relation is, at any depth.
  [[nodiscard]] std::optional<std::string> parent_of(const Relation& relation);
  [[nodiscard]] bool is_followed_table(std::uint64_t oid) const;
  [[nodiscard]] bool is_child(std::uint64_t oid) const { return children_.contains(oid); }
  /// Returns whether the relation was a child of a followed table until recently.
  [[nodiscard]] bool was_partition(std::uint64_t oid) const {
    return is_child(oid) && children_.at(oid).detached_before_xid != 0;
  }
  /// Takes a row of a relation with an unknown parent. Returns whether it fits the bounds of a partition that was
  /// attached at that time, which proves that this relation was no partition of the table.
  [[nodiscard]] bool fits_older_partition(const FollowedRelation& followed, std::span<const logs::Value> values);
  /// Notes that a relation with an unknown parent has turned out to be an unrelated table.
  void mark_unrelated(std::uint64_t oid) { described_relations_.at(oid).followed.reset(); }
  /// Returns for each missing row whether nothing but a DELETE can have removed it.
  [[nodiscard]] std::vector<bool> were_deleted(std::span<const logs::RowLookupResult> missing);
  /// Records the children that the followed tables have now.
  void refresh_children();
  /// Forgets the former children whose rows have all been read, according to LogPosition::transaction_id_horizon.
  void forget_children_before_horizon();

 private:
  struct DescribedRelation {
    Relation relation;
    bool is_classified{false};
    std::optional<FollowedRelation> followed{};
  };
  struct ChildRelation {
    std::string table;
    /// It was detached or dropped by a transaction with a lower id. It is 0 for a current child.
    std::uint64_t detached_before_xid{0};
  };

  [[nodiscard]] std::optional<FollowedRelation> classify(const Relation& relation);
  [[nodiscard]] bool has_other_parent(const Relation& relation);
  [[nodiscard]] bool may_have_been_child(const Relation& relation);
  [[nodiscard]] bool lacks_mapped_column(const Relation& relation);
  [[nodiscard]] std::string followed_table_oid_list() const;
  [[nodiscard]] FollowedRelation make_followed_relation(const Relation& relation, const std::string& name);
  [[nodiscard]] std::vector<std::string> unchanged_columns(std::uint64_t oid);
  [[nodiscard]] std::string saved_children_heading() const;
  void load_saved_children();
  void save_children();

  Statements& statements_;
  const logs::LogOptions& options_;
  logs::LogTables& tables_;
  logs::LogPosition& position_;
  const ReaderContext reader_context_;
  std::map<std::uint64_t, DescribedRelation> described_relations_;
  /// The columns that were last passed to LogTable::bind_columns() for each followed table.
  std::map<std::string, std::vector<Relation::Column>> bound_columns_by_table_;
  std::set<std::uint64_t> followed_table_oids_;  ///< The OIDs of the followed tables at the last refresh_children().
  std::map<std::uint64_t, ChildRelation> children_;
  /// The unread log may have rows of a followed table under the name of one of its children.
  bool may_log_rows_under_other_names_{false};
  bool has_loaded_saved_children_{false};
};

}  // namespace waybill::postgres
