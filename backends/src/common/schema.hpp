#pragma once
// Versions of waybill's tables, and what a database lacks of them.

#include "common/statements.hpp"
#include "waybill/table_model.hpp"
#include "waybill/telemetry.hpp"

namespace waybill::backends {

/// `init` makes it, `doctor` names it.
struct MissingPart {
  std::string table;
  std::string index;  ///< empty: it is the table itself
  std::string text;   ///< the statement that makes it

  [[nodiscard]] std::string name() const {
    return index.empty() ? "table " + table : "index " + index + " of " + table;
  }
};

[[nodiscard]] bool has_table(Statements& statements, std::string_view name);
/// Migrations that have run here; 0 when there is no table of ours.
[[nodiscard]] std::size_t schema_version(Statements& statements);
/// The same, but throws StorageError `schema` for a version of the future. `where` names the database.
[[nodiscard]] std::size_t known_version(Statements& statements, const std::string& where);
/// Throws StorageError `schema`, with what to do, unless the tables are there and those of this build.
void require_current(Statements& statements, const std::string& where);
/// `log`, if there is one, hears of each.
void make_parts(Statements& statements, const std::vector<MissingPart>& parts, const LogSink& log);

// The delivery tables: that of biz_message_event, and that of `chosen`. In adopted_schema.cpp.

/// What of a script of the dialect is not there.
using MissingOf = std::function<std::vector<MissingPart>(const std::string& script)>;
/// `log` hears what an old one had lost. `at_once` runs the work for one of them. Throws StorageError `schema` when
/// `chosen` does not fit its table, or its delivery table serves another.
void create_delivery_tables(Statements& statements, const std::optional<TableModel>& chosen, const LogSink& log,
                            const MissingOf& missing_of,
                            const std::function<void(const std::function<void()>&)>& at_once);
/// For `init --print-sql`: each with its note, which ends with `if_there`. `connect` is called when a
/// table has to be looked at.
[[nodiscard]] std::string delivery_tables_sql(const Driver& dialect, std::string_view if_there,
                                              const std::optional<TableModel>& chosen,
                                              const std::function<Statements&()>& connect);

}  // namespace waybill::backends
