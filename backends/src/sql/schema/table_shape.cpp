// A small parser of CREATE TABLE, CREATE INDEX and ALTER TABLE statements. It gives a table's columns and keys (its
// "shape"), so that the migration scripts can be compared with the tables that a database has.
//
// The parser has no grammar. A whole bracket is one token, so a statement can be split at its semicolons and commas,
// and the bracket's content is tokenised again when it is needed. A column's definition is split into clauses at known
// keywords. All tokens are views of the script, so source_text_of() gives back the text that a run of them covers.

#include "sql/schema/table_shape.hpp"

#include <algorithm>
#include <span>

namespace waybill::backends {
namespace {

/// The tokens of one text. A quoted name or string, a comment and a whole bracket are one token each.
using SqlTokens = std::span<const std::string_view>;

/// Returns the end of the quoted text or comment that begins at `at`, or `at` itself if none begins there.
std::size_t end_of_quoted(std::string_view sql, std::size_t at, bool has_backslash_escapes) {
  const auto behind = [&](std::string_view end) { return std::min(sql.find(end, at + 1), sql.size() - end.size()); };
  if (sql.substr(at, 2) == "--") return behind("\n") + 1;
  if (sql.substr(at, 2) == "/*") return behind("*/") + 2;
  if (sql[at] == '[') return behind("]") + 1;
  const char quote = sql[at];
  if (quote != '\'' && quote != '"' && quote != '`') return at;
  for (++at; at < sql.size(); ++at) {
    if (sql[at] == quote && (at + 1 == sql.size() || sql[at + 1] != quote)) return at + 1;
    if (sql[at] == quote || (has_backslash_escapes && quote == '\'' && sql[at] == '\\')) ++at;
  }
  return sql.size();
}

std::size_t end_of_token(std::string_view sql, std::size_t at, bool has_backslash_escapes) {
  if (const std::size_t end = end_of_quoted(sql, at, has_backslash_escapes); end != at) return end;
  if (sql[at] == ',' || sql[at] == ';') return at + 1;
  if (sql[at] != '(') return std::min(sql.find_first_of(" \t\r\n(,;'\"`[-/", at + 1), sql.size());
  for (int depth = 0; at < sql.size();) {
    depth += (sql[at] == '(' ? 1 : 0) - (sql[at] == ')' ? 1 : 0);
    at = std::max(at + 1, end_of_quoted(sql, at, has_backslash_escapes));
    if (depth == 0) break;
  }
  return at;
}

/// Drops all comments except the executable ones of MySQL and MariaDB.
std::vector<std::string_view> tokenize_sql(std::string_view sql, bool has_backslash_escapes) {
  std::vector<std::string_view> words;
  for (std::size_t at = 0; (at = sql.find_first_not_of(" \t\r\n", at)) != std::string_view::npos;) {
    const std::string_view word = sql.substr(at, end_of_token(sql, at, has_backslash_escapes) - at);
    const bool is_read = word.starts_with("/*!") || word.starts_with("/*M!");
    if (is_read || !(word.starts_with("--") || word.starts_with("/*"))) words.push_back(word);
    at += word.size();
  }
  return words;
}

std::vector<SqlTokens> split_tokens(SqlTokens words, std::string_view separator) {
  std::vector<SqlTokens> parts;
  while (!words.empty()) {
    const auto count = static_cast<std::size_t>(std::find(words.begin(), words.end(), separator) - words.begin());
    if (count != 0) parts.push_back(words.first(count));
    words = words.subspan(std::min(count + 1, words.size()));
  }
  return parts;
}

std::string source_text_of(SqlTokens words) {
  return words.empty() ? std::string{} : std::string(words.front().data(), words.back().data() + words.back().size());
}

/// Returns whether the token at `at` exists and is one of the `choices`, in any letter case. Those must be in lower
/// case, with a blank on both sides of each, as in " primary unique ".
bool is_one_of(SqlTokens words, std::size_t at, std::string_view choices) {
  return at < words.size() && choices.find(" " + to_lower_ascii(words[at]) + " ") != std::string_view::npos;
}

std::string bare_name(std::string_view word) {
  const bool is_quoted = word.size() > 1 && word.find_first_of("`\"'[") == 0;
  return to_lower_ascii(is_quoted ? word.substr(1, word.size() - 2) : word);
}

std::size_t first_bracket_index(SqlTokens words) {
  const auto opens = [](std::string_view word) { return word.starts_with('('); };
  return static_cast<std::size_t>(std::find_if(words.begin(), words.end(), opens) - words.begin());
}

/// Returns the tokens within the first bracket.
std::vector<std::string_view> tokens_in_first_bracket(SqlTokens words, bool has_backslash_escapes) {
  const std::size_t at = first_bracket_index(words);
  if (at == words.size() || words[at].size() < 2) return {};
  return tokenize_sql(words[at].substr(1, words[at].size() - 2), has_backslash_escapes);
}

KeyShape parse_key_shape(SqlTokens words, std::string_view name, bool unique) {
  KeyShape key{bare_name(name), {}, unique, source_text_of(words)};
  const std::vector<std::string_view> inner = tokens_in_first_bracket(words, false);
  for (const SqlTokens column : split_tokens(inner, ",")) key.columns.push_back(bare_name(column.front()));
  return key;
}

/// Returns whether a clause of a column's definition begins at `at`. The previous clause began at `open`.
bool begins_clause(SqlTokens words, std::size_t at, std::size_t open) {
  // After these words a keyword continues the clause, as in NOT NULL, DEFAULT NULL, SET NULL, ALWAYS AS and BY DEFAULT.
  if (is_one_of(words, at - 1, " not default set always by ") && at > 1) return false;
  if (is_one_of(words, at, " on "))
    return is_one_of(words, at + 1, " update ") && !is_one_of(words, open, " references ");
  if (is_one_of(words, at, " not ")) return is_one_of(words, at + 1, " null ");
  if (is_one_of(words, at, " character ")) return is_one_of(words, at + 1, " set ");
  return words[at].starts_with("/*") ||
         is_one_of(words, at,
                   " constraint primary null unique check default collate references generated as auto_increment "
                   "comment invisible ");
}

void parse_column_clause(SqlTokens clause, ColumnShape& column, TableShape& table) {
  if (is_one_of(clause, 0, " not ")) {
    column.not_null = true;
  } else if (is_one_of(clause, 0, " default ")) {
    if (bare_name(clause.back()) != "null" && to_lower_ascii(clause.back()) != "(null)")
      column.default_value = source_text_of(clause.subspan(1));
  } else if (is_one_of(clause, 0, " collate character ")) {
    column.collation = bare_name(clause.back());
  } else if (is_one_of(clause, 0, " on ")) {
    column.on_update = source_text_of(clause);
  } else if (is_one_of(clause, 0, " primary auto_increment ")) {
    if (is_one_of(clause, 0, " primary ")) table.primary_key = {column.name};
    if (is_one_of(clause, clause.size() - 1, " auto_increment autoincrement ")) column.auto_increment = true;
  } else if (is_one_of(clause, 0, " generated ") && is_one_of(clause, clause.size() - 1, " identity ")) {
    column.auto_increment = true;
  } else if (!is_one_of(clause, 0, " null ")) {
    column.ignored_clauses += " " + source_text_of(clause);
    if (is_one_of(clause, 0, " unique ")) table.keys.push_back({{}, {column.name}, true, {}});
  }
}

void parse_column_definition(SqlTokens words, TableShape& table) {
  ColumnShape column;
  column.name = bare_name(words.front());
  column.definition = source_text_of(words);
  std::size_t open = 0;  // The position stays 0 while the type is being read.
  for (std::size_t at = 1; at <= words.size(); ++at) {
    if (at < words.size() && !begins_clause(words, at, open)) continue;
    if (open == 0)
      column.type = to_lower_ascii(source_text_of(words.subspan(1, at - 1)));
    else
      parse_column_clause(words.subspan(open, at - open), column, table);
    open = at;
  }
  table.columns.push_back(std::move(column));
}

/// Parses one element of a CREATE TABLE's list, or what follows ALTER TABLE … ADD: a primary key, an index, another
/// constraint or a column. `has_keys` says whether `[UNIQUE] KEY name (…)` is an index.
void parse_table_element(SqlTokens words, bool has_keys, TableShape& table) {
  const std::size_t first = is_one_of(words, 0, " constraint ") ? 2 : 0;
  const bool unique = is_one_of(words, 0, " unique ");
  const std::size_t name = unique ? 2 : 1;
  if (is_one_of(words, first, " primary ")) {
    table.primary_key = parse_key_shape(words, {}, true).columns;
    if (to_lower_ascii(words.back()).find("autoincrement") == std::string::npos) return;
    for (ColumnShape& column : table.columns) column.auto_increment = table.primary_key == std::vector{column.name};
  } else if (has_keys && is_one_of(words, name - 1, " key ") && name < words.size()) {
    table.keys.push_back(parse_key_shape(words, words[name], unique));
  } else if (is_one_of(words, 0, " constraint unique check foreign ")) {
    table.constraints.push_back(source_text_of(words));
    if (is_one_of(words, first, " unique ")) table.keys.push_back(parse_key_shape(words, {}, true));
  } else {
    parse_column_definition(words, table);
  }
}

/// Adds to `table` what one statement says about it. Words are found by their position in these forms:
/// - ALTER TABLE table ADD element, where the element has a bracket
/// - CREATE TABLE … table (elements) options
/// - CREATE [UNIQUE] INDEX … name ON table (columns)
void parse_schema_statement(SqlTokens words, bool has_backslash_escapes, TableShape& table) {
  const std::size_t bracket = first_bracket_index(words);
  if (bracket < 3 || bracket == words.size()) return;
  const bool unique = is_one_of(words, 1, " unique ");
  if (is_one_of(words, 0, " alter ")) {
    if (bare_name(words[2]) == table.name && bracket > 4) parse_table_element(words.subspan(4), true, table);
  } else if (bare_name(words[bracket - 1]) != table.name) {
    return;
  } else if (is_one_of(words, 1, " table ")) {
    const std::vector<std::string_view> inner = tokens_in_first_bracket(words, has_backslash_escapes);
    // Only MySQL, the dialect with backslash escapes, declares indexes within a table. Elsewhere `key` names a column.
    for (const SqlTokens definition : split_tokens(inner, ","))
      parse_table_element(definition, has_backslash_escapes, table);
    table.options = to_lower_ascii(source_text_of(words.subspan(bracket + 1)));
  } else if (is_one_of(words, unique ? 2 : 1, " index ")) {
    table.keys.push_back(parse_key_shape(words, words[bracket - 3], unique));
  }
}

TableShape table_shape_from_tokens(SqlTokens words, const std::string& table, bool has_backslash_escapes) {
  TableShape shape;
  shape.name = table;
  for (const SqlTokens statement : split_tokens(words, ";"))
    parse_schema_statement(statement, has_backslash_escapes, shape);
  return shape;
}

}  // namespace

std::string to_lower_ascii(std::string_view text) {
  std::string small(text);
  for (char& c : small)
    if (c >= 'A' && c <= 'Z') c = static_cast<char>(c - 'A' + 'a');
  return small;
}

const ColumnShape* TableShape::column(std::string_view wanted) const {
  for (const ColumnShape& one : columns)
    if (one.name == wanted) return &one;
  return nullptr;
}

const KeyShape* TableShape::key(std::string_view wanted) const {
  for (const KeyShape& one : keys)
    if (one.name == wanted) return &one;
  return nullptr;
}

TableShape parse_table_shape(std::string_view script, const std::string& table, bool has_backslash_escapes) {
  const std::vector<std::string_view> words = tokenize_sql(script, has_backslash_escapes);
  TableShape shape = table_shape_from_tokens(words, table, has_backslash_escapes);
  if (shape.columns.empty() || !shape.columns.front().definition.starts_with("LIKE ")) return shape;
  // `LIKE other` was parsed as a column named LIKE whose type is the other table. It stands for that table's columns,
  // without their defaults.
  std::vector<ColumnShape> columns =
      table_shape_from_tokens(words, shape.columns.front().type, has_backslash_escapes).columns;
  for (ColumnShape& column : columns) {
    column.default_value.clear();
    column.auto_increment = false;
  }
  columns.insert(columns.end(), shape.columns.begin() + 1, shape.columns.end());
  shape.columns = std::move(columns);
  return shape;
}

}  // namespace waybill::backends
