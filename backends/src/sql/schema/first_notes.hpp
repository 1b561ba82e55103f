#pragma once
// The notes with which a table of events begins: its rules, and since when 40 is its default number of attempts.

#include "sql/schema/drift.hpp"
#include "waybill/store_traits.hpp"
#include "waybill/table_model.hpp"

namespace waybill::backends {

/// The rules that a call records for the tables of events that it creates, as texts of notes. It records none for a
/// table that was there, because they delete history and let old dead events block. An empty text records nothing.
struct FirstRules {
  std::string preset{};  ///< Its name, for a dry run.
  std::string of_outbox{};
  std::string of_jobs{};
  std::string of_users_table{};  ///< They are recorded with its first delivery table, unless it has failed rows.
  std::string of_users_table_with_failures{};  ///< What such a table gets instead: only what the options ask for.

  /// `table` is kOutboxName or kJobsName.
  [[nodiscard]] const std::string& of(std::string_view table) const {
    return table == kOutboxName ? of_outbox : of_jobs;
  }
};

/// Returns the name under which `note` is stored for a table. `scope` is kOutboxName, or the table's TableTraits::name.
[[nodiscard]] std::string note_name_for(const Driver& driver, const std::string& scope, std::string_view note);
/// Returns the highest id of one of Waybill's tables of events, or nullopt if it has no rows.
[[nodiscard]] std::optional<std::int64_t> highest_event_id(Statements& statements, const std::string& table);

/// Returns what `max_retry_count` had as its default in kOutboxName or kJobsName before that became 40.
[[nodiscard]] inline std::string former_default_attempts_of(std::string_view table) {
  return table == kOutboxName ? "5" : "3";
}
/// Returns the text of notes::kFormerAttempts for a table with this highest id.
[[nodiscard]] std::string former_attempts_note(std::optional<std::int64_t> highest_id);
/// Returns an INSERT of that note, which finds the highest id when it runs: a script may run long after it was printed.
[[nodiscard]] std::string former_attempts_note_sql(const std::string& name, const std::string& table);
/// Interprets that note for a table, or for the outbox without a model. Without a note, it covers all rows.
[[nodiscard]] FormerDefaultAttempts former_default_attempts(const std::optional<TableModel>& model,
                                                            const std::optional<std::string>& note);

/// Returns an INSERT of a note for `init --print-sql`, which does nothing if the note `unless_note` exists or one of
/// the FROM clauses `unless_rows_in` finds rows. A client may go on after an error, so the script can't count on
/// failing where the tables exist.
[[nodiscard]] std::string first_note_sql(const Dialect& dialect, const std::string& name, const std::string& value,
                                         const std::string& unless_note,
                                         const std::vector<std::string>& unless_rows_in);

}  // namespace waybill::backends
