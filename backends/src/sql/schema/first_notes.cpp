#include "sql/schema/first_notes.hpp"

#include "core/internal/text.hpp"
#include "sql/dialect.hpp"
#include "sql/schema/init_script.hpp"

namespace waybill::backends {
namespace {

constexpr std::string_view kNoRows = "none";

}  // namespace

std::string note_name_for(const Driver& driver, const std::string& scope, std::string_view note) {
  return scope == kOutboxName ? std::string(note) : driver.kept_name(std::string(note) + " of " + scope);
}

std::optional<std::int64_t> highest_event_id(Statements& statements, const std::string& table) {
  return first_integer(*statements.driver().prepare("SELECT id FROM " + table + " ORDER BY id DESC LIMIT 1"));
}

// MySQL's unsigned ids above 2^63 read as negative. The note then covers all rows, which errs towards more attempts.
std::string former_attempts_note(std::optional<std::int64_t> highest_id) {
  return !highest_id ? std::string(kNoRows) : std::to_string(*highest_id < 0 ? INT64_MAX : *highest_id);
}

std::string former_attempts_note_sql(const std::string& name, const std::string& table) {
  const std::string literal = enclosed(name, '\'');
  return "INSERT INTO waybill_note (name, value)\nSELECT " + literal + ", COALESCE((SELECT CAST(id AS CHAR(20)) FROM " +
         table + " AS t ORDER BY t.id DESC LIMIT 1), '" + std::string(kNoRows) +
         "')\nFROM (SELECT 1 AS one) AS once\nWHERE NOT EXISTS (SELECT 1 FROM waybill_note WHERE name = " + literal +
         ")";
}

FormerDefaultAttempts former_default_attempts(const std::optional<TableModel>& model,
                                              const std::optional<std::string>& note) {
  if (note == kNoRows || (model && has_own_attempt_limit(*model))) return {};
  // An INSERT into the job queue got 3, and an append 5.
  return {model && model->table == kJobsName ? std::vector{3, 5} : std::vector{5},
          detail::parse_number<std::int64_t>(note.value_or("")).value_or(INT64_MAX)};
}

std::string first_note_sql(const Dialect& dialect, const std::string& name, const std::string& value,
                           const std::string& unless_note, const std::vector<std::string>& unless_rows_in) {
  const auto literal = [](const std::string& text) { return enclosed(text, '\''); };
  const std::string text = text_literal(dialect, value);
  std::string sql = "INSERT INTO waybill_note (name, value)\nSELECT " + literal(name) + ", " + text +
                    "\nFROM (SELECT 1 AS one) AS once\nWHERE NOT EXISTS (SELECT 1 FROM waybill_note WHERE name IN (" +
                    literal(name) + ", " + literal(unless_note) + "))";
  for (const std::string& from : unless_rows_in)
    if (!from.empty()) sql += "\n  AND NOT EXISTS (SELECT 1 FROM " + from + ")";
  return sql + ";\n\n";
}

}  // namespace waybill::backends
