#pragma once
// Tells to which table a row of PostgreSQL's log belongs.
//
// The log may name a row by its partition or inheritance child, and never says who the parent was. The catalogue tells
// only who it is now. So the position records the children of the followed tables, and keeps a former child until all
// rows that it had as a child are read. The rows of a relation that neither of them accounts for
// wait in the log until the URL says whose they are.

#include <functional>
#include <set>

#include "log/row_lookup.hpp"
#include "postgres/log/pgoutput.hpp"
#include "postgres/log/replication_slot.hpp"

namespace waybill::postgres {

/// Confined to the thread of its connection. Throws StorageError.
class LoggedRelations {
 public:
  /// A relation whose rows are, or may be, those of a followed table.
  struct Followed {
    std::string name;  ///< The table's, as LogTables has it.
    std::vector<logs::Column> columns{};
    std::string flaw{};         ///< Says why its rows can't become events, or is empty.
    std::string relation{};     ///< Its own SCHEMA.TABLE.
    bool is_unplaced{false};    ///< Nothing has told yet whether it was a child of that table, or another table.
    std::uint32_t attached{0};  ///< If it is not 0, the rows of older transactions may be from before it was a child.
  };

  /// What it needs of the log's reader.
  struct Reader {
    const Begin& transaction;            ///< The one that is being read.
    std::function<void()> await_commit;  ///< Returns when that is visible.
    std::function<void(std::string)> warn;
  };

  /// It keeps `table_oid`, `children`, `attached`, `emptied` and `rewritten` of the position up to date.
  LoggedRelations(Statements& statements, const logs::LogOptions& options, logs::LogTables& tables,
                  logs::LogPosition& position, Reader reader);

  /// Takes a Relation message. `single` is SCHEMA.TABLE of the followed table, unless there is a pattern.
  void describe(Relation relation, const std::string& single);
  /// Forgets those messages, for a new stream.
  void clear();
  /// Returns nullptr if the row is known to be another table's. Otherwise its table is bound to the relation's columns.
  [[nodiscard]] const Followed* of_row(std::uint64_t oid);
  /// Returns the followed table whose child the relation is, at any depth.
  [[nodiscard]] std::optional<std::string> parent_of(const Relation& relation);
  [[nodiscard]] bool is_table(std::uint64_t oid) const;
  [[nodiscard]] bool is_child(std::uint64_t oid) const { return children_.contains(oid); }
  /// Returns whether a table of the pattern has been a child of another one until lately.
  [[nodiscard]] bool was_partition(std::uint64_t oid) const {
    return is_child(oid) && children_.at(oid).left_before != 0;
  }
  /// Takes a row of an unplaced relation. Returns whether a partition that was there then would have got such a row.
  [[nodiscard]] bool has_other_place(const Followed& followed, std::span<const logs::Value> values);
  /// Says that an unplaced relation has turned out to be another table.
  void dismiss(std::uint64_t oid) { described_.at(oid).followed.reset(); }
  /// Returns for each missing row whether nothing but a DELETE can have removed it.
  [[nodiscard]] std::vector<bool> were_deleted(std::span<const logs::Sighting> missing);
  /// Records the children that the followed tables have now.
  void look();
  /// Forgets the former children whose rows all lie before the position's horizon.
  void pass_horizon();

 private:
  struct Described {
    Relation relation;
    bool is_judged{false};
    std::optional<Followed> followed{};
  };
  struct Child {
    std::string table;
    std::uint64_t left_before{0};  ///< It was detached or dropped by a transaction with a lower id; 0 if it was not.
  };

  [[nodiscard]] std::optional<Followed> judge(const Relation& relation);
  [[nodiscard]] bool has_other_parent(const Relation& relation);
  [[nodiscard]] bool may_have_been_child(const Relation& relation);
  [[nodiscard]] bool lacks_column(const Relation& relation);
  [[nodiscard]] std::string roots() const;
  [[nodiscard]] Followed follow(const Relation& relation, const std::string& name);
  [[nodiscard]] std::vector<std::string> settled_columns(std::uint64_t oid);
  [[nodiscard]] std::string heading() const;
  void read_record();
  void write_record();

  Statements& statements_;
  const logs::LogOptions& options_;
  logs::LogTables& tables_;
  logs::LogPosition& position_;
  const Reader reader_;
  std::map<std::uint64_t, Described> described_;
  std::map<std::string, std::vector<Relation::Column>> bound_;  ///< The columns that each table is bound to.
  std::set<std::uint64_t> roots_;                               ///< The followed tables at the last look.
  std::map<std::uint64_t, Child> children_;
  bool logs_children_{false};  ///< The unread log may have rows of a followed table under another name.
  bool has_looked_{false};
};

}  // namespace waybill::postgres
