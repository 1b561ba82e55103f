#pragma once
// Schema versions, and the tables and indexes that a database lacks.

#include "sql/schema/first_notes.hpp"
#include "sql/statements.hpp"
#include "waybill/table_model.hpp"
#include "waybill/telemetry.hpp"

namespace waybill::backends {

/// A table or an index that `init` creates and `doctor` reports.
struct MissingPart {
  std::string table;
  std::string index;        ///< Empty if the table itself is missing.
  std::string create_sql;   ///< The statement that creates it.
  std::string_view kind{};  ///< Set it for what is neither, such as `function` or `trigger`.

  [[nodiscard]] std::string name() const {
    const std::string what(!kind.empty() ? kind : index.empty() ? "table" : "index");
    return what + " " + (index.empty() ? table : index + " of " + table);
  }
  /// Returns whether relays work without this part. The indexes only speed up many subscriptions, and an append that
  /// needs the table says so itself. Earlier releases did not create them, and their stores must not count as broken.
  [[nodiscard]] bool is_optional() const {
    return index == "idx_queue_age" || index == "idx_queue_event" || index == "idx_held_age" ||
           index == "idx_held_by_event" || table == "waybill_lock";
  }
};

/// Returns whether more is missing than optional parts, which only `init` makes: others may not alter a table.
[[nodiscard]] inline bool lacks_needed_part(const std::vector<MissingPart>& missing) {
  return !std::all_of(missing.begin(), missing.end(), [](const MissingPart& part) { return part.is_optional(); });
}

[[nodiscard]] bool has_table(Statements& statements, std::string_view name);
/// Returns whether the database has a store, or a table of events that the application has made.
[[nodiscard]] bool has_event_tables(Statements& statements);
/// Returns the number of migrations that have run, or 0 if waybill's tables are missing.
[[nodiscard]] std::size_t schema_version(Statements& statements);
/// Like schema_version(), but throws StorageError `schema` for a newer version. `where` names the database.
[[nodiscard]] std::size_t known_version(Statements& statements, const std::string& where);
/// Throws StorageError `schema`, with advice, unless the tables exist and have this build's version.
void require_current(Statements& statements, const std::string& where);
/// Creates the parts, and logs each one unless `log` is empty.
void make_parts(Statements& statements, const std::vector<MissingPart>& parts, const LogSink& log);

// The rest is about the delivery tables of biz_message_event and of `chosen`, and is in adopted_schema.cpp.

/// Returns the parts of a schema script that the database lacks.
using FindMissingObjects = std::function<std::vector<MissingPart>(const std::string& script)>;
/// Creates the tables, each within one call of `at_once`, by which a dialect can put that work into a transaction. It
/// logs the parts that an existing table had lost. Throws StorageError `schema` if `chosen` does not fit its table, or
/// its delivery table serves another table. If the job queue's delivery table can't be created, that is only a warning,
/// which is left out if `excuses_jobs` returns true. Returns the name of the note with the rules of `chosen`, or
/// without one of the outbox.
std::string create_delivery_tables(Statements& statements, const std::optional<TableModel>& chosen,
                                   const FirstRules& first_rules, const LogSink& log,
                                   const FindMissingObjects& missing_of,
                                   const std::function<void(const std::function<void()>&)>& at_once,
                                   const std::function<bool()>& excuses_jobs = {});
/// Returns their part of the script for a new store. The INSERT of each table's note ends with `if_there`. `connect` is
/// only called if a user's table has to be inspected. `render` fills in the dialect's placeholders.
[[nodiscard]] std::string delivery_tables_sql(const Driver& driver, std::string_view if_there,
                                              const std::optional<TableModel>& chosen, const FirstRules& first_rules,
                                              const std::function<Statements&()>& connect,
                                              const std::function<std::string(const std::string&)>& render);

}  // namespace waybill::backends
