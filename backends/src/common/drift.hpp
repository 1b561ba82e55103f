#pragma once
// How waybill's own tables differ from those that `init` makes. `init` mends what this comparison finds; a relay's
// start, `doctor` and `check` tell of it. What is wider, or has other defaults that do no harm, is no difference.

#include <optional>

#include "common/statements.hpp"
#include "common/table_shape.hpp"
#include "waybill/finding.hpp"

namespace waybill::backends {

inline constexpr const char* kOutboxName = "biz_outbox_event";
inline constexpr const char* kJobsName = "biz_message_event";

/// What a dialect brings to the comparison.
struct ShapeRules {
  std::string script;  ///< all migrations
  bool escapes;        ///< see shape_in()
  /// The table as it is, with its `last_id`, and the collation of each text column filled in.
  TableShape (*read)(Statements& statements, const std::string& table);
  /// The type that holds all values of both, `real` itself where that will do. Empty: there is none.
  std::string (*type_for)(const ColumnShape& real, const ColumnShape& wanted);
  /// The collation that the column should have, its own where that will do.
  std::string (*collation_for)(const ColumnShape& real, const ColumnShape& wanted);
  std::string_view cause;  ///< which tools alter tables of this database
};

/// So many rows, and the number of one of them.
struct SomeRows {
  std::int64_t count{0};
  std::string example;
};

struct ColumnDrift {
  std::optional<ColumnShape> real;    ///< none: it is missing
  ColumnShape mended;                 ///< as it should be, and no narrower than it is
  std::vector<std::string> problems;  ///< each goes on from the column's name
  SomeRows nulls;                     ///< where there must be none
  bool vital{false};                  ///< events are lost or held up by it
  bool by_hand{false};                ///< `init` would have to guess
};

struct KeyDrift {
  KeyShape wanted;
  bool missing{false};  ///< else one of its name is there, and is something else
  SomeRows repeated;    ///< numbers that keep a unique key from being made
  bool vital{false};
  bool by_hand{false};
};

struct TableDrift {
  TableShape real;
  std::vector<ColumnDrift> columns;
  std::vector<KeyDrift> keys;
  std::int64_t archived_id{0};  ///< the archive's highest, where the table would give it again; else 0
};

/// Of kOutboxName or kJobsName, and of its archive. A table that is not there, that this user may not see, or that
/// `init` did not make is left out. It reads rows only where a difference calls for it.
[[nodiscard]] std::vector<TableDrift> drift_of(Statements& statements, const ShapeRules& rules,
                                               const std::string& table);

/// Whether `init` made this biz_message_event. One that its user made stays as it is.
[[nodiscard]] bool is_made_by_init(Statements& statements, const ShapeRules& rules, const TableShape& jobs);
/// Notes it if so, since a tool may wipe out what tells it now.
void note_maker(Statements& statements, const ShapeRules& rules);

/// drift_of() in words.
[[nodiscard]] std::vector<Finding> drift_findings(Statements& statements, const ShapeRules& rules,
                                                  const std::string& table);
/// The same, and what the newest rows show of their writers: Table::writer_findings(). `statements` are about the
/// table.
[[nodiscard]] std::vector<Finding> own_writer_findings(Statements& statements, const ShapeRules& rules);
/// For `doctor`: ids of the writers' own making that run against the order in which the newest events were written.
[[nodiscard]] Finding id_order_finding(Statements& statements);

/// `1 row`, `2 rows`.
[[nodiscard]] std::string rows_text(std::int64_t count);
/// Why the key can't be made, and what to do.
[[nodiscard]] std::string repeated_text(const std::string& table, const KeyDrift& key);

}  // namespace waybill::backends
