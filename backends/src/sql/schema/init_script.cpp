// Implements InitScript, and the form that every printed script has.

#include "sql/schema/init_script.hpp"

#include "common/text_lists.hpp"
#include "sql/dialect.hpp"
#include "sql/schema/schema.hpp"

namespace waybill::backends {
namespace {

std::string script_of(const std::vector<std::string>& statements) {
  std::string text;
  for (const std::string& one : statements) text += one + ";\n\n";
  return text;
}

/// Placeholders are `?`, or on SQLite `?1` and so on, and each occurs once and in its order.
std::string with_literals(const Dialect& dialect, std::string sql, const std::vector<std::string>& values) {
  std::size_t at = 0;
  for (const std::string& value : values) {
    at = sql.find('?', at);
    const std::string literal = text_literal(dialect, value);
    sql.replace(at, dialect.traits().numbered_parameters ? 2 : 1, literal);
    at += literal.size();
  }
  return sql;
}

}  // namespace

void InitScript::add(std::string sql) {
  sql.erase(sql.find_last_not_of("; \n") + 1);
  sql.erase(0, sql.find_first_not_of(" \n"));
  if (!sql.empty()) schema_changes_.push_back(std::move(sql));
}

void InitScript::add_write(const std::string& sql, const std::vector<std::string>& values) {
  const bool adds = sql == real_.text("add_note");
  const bool erases = sql == real_.text("erase_note");
  if (adds || erases || sql == real_.text("set_note")) {
    const std::optional<std::string> before = note(values.front());
    const std::optional<std::string> after = erases ? std::nullopt : std::optional(values.back());
    if (before == after || (adds && before)) return;
    changed_notes_[values.front()] = after;
  }
  writes_.push_back(with_literals(*real_.driver().dialect, sql, values));
}

void InitScript::set_note(const std::string& name, const std::string& value) {
  if (!value.empty()) add_write(std::string(real_.text("set_note")), {name, value});
}

std::optional<std::string> InitScript::note(const std::string& name) {
  if (const auto changed = changed_notes_.find(name); changed != changed_notes_.end()) return changed->second;
  return has_table(real_, "waybill_note") ? real_.note(name) : std::nullopt;
}

std::string InitScript::schema_changes() const { return script_of(schema_changes_); }

std::string InitScript::writes() const { return script_of(writes_); }

std::string text_literal(const Dialect& dialect, const std::string& text) {
  const auto is_plain = [](char c) { return c >= ' ' && c <= '~' && c != '\\'; };
  if (!std::all_of(text.begin(), text.end(), is_plain)) return dialect.text_from_hex(hex_digits_of(text));
  // The retry policy has a semicolon, and many programs split a script at each.
  const std::string escaped = replaced_everywhere(text, ";", "<semicolon>");
  if (escaped == text) return enclosed(text, '\'');
  return "replace(" + enclosed(escaped, '\'') + ", '<semicolon>', " + dialect.text_from_hex("3B") + ")";
}

std::string spaced_out(std::string_view script) {
  std::string text;
  for (std::size_t end = 0; (end = script.find(";\n")) != std::string_view::npos;) {
    text += script.substr(0, end + 2);
    script.remove_prefix(std::min(script.find_first_not_of('\n', end + 1), script.size()));
    // The statements within a trigger are indented, up to its END.
    if (!script.empty() && !script.starts_with(' ') && !script.starts_with("END")) text += '\n';
  }
  return text.append(script);
}

}  // namespace waybill::backends
