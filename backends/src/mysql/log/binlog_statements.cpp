#include "mysql/log/binlog_statements.hpp"

#include <algorithm>
#include <cctype>

#include "waybill/detail/text.hpp"
#include "waybill/routing.hpp"

namespace waybill::mysql {
namespace {

bool is_quote(char c) { return c == '`' || c == '"' || c == '\''; }

/// Skips blanks too. The server runs what stands in `/*!50100 ... */`, so of such a comment only the marks are skipped.
void skip_comments(std::string_view& sql) {
  const auto skip_past = [&](std::string_view end) {
    const std::size_t at = sql.find(end);
    sql.remove_prefix(at == std::string_view::npos ? sql.size() : at + end.size());
  };
  for (sql = detail::trim(sql);; sql = detail::trim(sql)) {
    if (sql.starts_with("/*!") || sql.starts_with("/*M!")) {
      skip_past("!");
      sql.remove_prefix(std::min(sql.find_first_not_of("0123456789"), sql.size()));
    } else if (sql.starts_with("/*") || sql.starts_with("*/")) {
      skip_past("*/");
    } else if (sql.starts_with("-- ") || sql.starts_with('#')) {
      skip_past("\n");
    } else {
      return;
    }
  }
}

/// Cuts off the next name, keyword or sign, behind blanks and comments. A quoted name comes without its quotes.
std::string_view cut_token(std::string_view& sql) {
  skip_comments(sql);
  if (sql.empty()) return sql;
  if (is_quote(sql.front())) {
    const char quote = sql.front();
    sql.remove_prefix(1);
    return detail::cut_word(sql, quote);
  }
  const auto is_in_name = [](unsigned char c) { return c >= 0x80 || c == '_' || c == '$' || std::isalnum(c) != 0; };
  const auto length = static_cast<std::size_t>(std::find_if_not(sql.begin(), sql.end(), is_in_name) - sql.begin());
  const std::string_view token = sql.substr(0, std::max<std::size_t>(length, 1));
  sql.remove_prefix(token.size());
  return token;
}

bool is_one_of(std::string_view token, std::string_view words) {
  return !token.empty() && words.find(' ' + detail::folded(token) + ' ') != std::string_view::npos;
}

/// What decides the effect of a statement.
struct Wording {
  std::vector<std::string> tables{};
  bool is_on_table{false};  ///< It is about tables, and not about an index, a trigger or a view.
  bool is_target{false};    ///< A followed table is the first that it names.
  bool is_conditional{false};
  bool renames{false};
  bool moves{false};
  bool selects{false};
};

bool moves_column(std::string_view word, std::string_view rest) {
  constexpr std::string_view kNoColumns = " index key primary foreign constraint check default partition ";
  if (!is_one_of(word, " drop rename ")) return is_one_of(word, " first after change ");
  skip_comments(rest);
  return rest.empty() || is_quote(rest.front()) || !is_one_of(cut_token(rest), kNoColumns);
}

/// With `stops`, it ends at the first name.
Wording wording_of(const FollowedTable& table, std::string_view database, std::string_view sql, bool stops) {
  Wording wording;
  bool is_first = true;
  for (skip_comments(sql); !sql.empty() && (is_first || !stops); skip_comments(sql)) {
    std::string_view in_database = database;
    const bool is_quoted = is_quote(sql.front());
    std::string_view name = cut_token(sql);
    if (!is_quoted) {
      wording.is_on_table = wording.is_on_table || (is_first && is_one_of(name, " table tables "));
      wording.is_conditional = wording.is_conditional || (is_first && is_one_of(name, " exists "));
      wording.renames = wording.renames || is_one_of(name, " rename ");
      wording.selects = wording.selects || is_one_of(name, " select ");
      wording.moves = wording.moves || (!is_first && moves_column(name, sql));
      if (is_one_of(name, " low_priority delayed high_priority online ignore into table or replace if not exists "))
        continue;
    }
    if (std::string_view rest = sql; cut_token(rest) == ".") {
      in_database = name;
      name = cut_token(rest);
      sql = rest;
    }
    if (table.is(in_database, name)) {
      const std::string whole = std::string(in_database) + '.' + std::string(name);
      wording.tables.push_back(table.ignores_case ? detail::folded(whole) : whole);
      wording.is_target = wording.is_target || is_first;
    }
    is_first = false;
  }
  return wording;
}

// MySQL logs CREATE TABLE IF NOT EXISTS even if it does nothing. Where it does, a DROP or a RENAME has come before.
StatementEffect kind_of(std::string_view verb, const Wording& wording) {
  using enum StatementEffect;
  if (is_one_of(verb, " truncate ")) return wording.is_target ? empties : none;
  if (is_one_of(verb, " rename ")) return moves;
  if (is_one_of(verb, " drop ")) return wording.is_on_table ? replaces : alters;
  if (is_one_of(verb, " create ") && wording.is_on_table && wording.is_target && wording.selects) return inserts;
  if (is_one_of(verb, " create "))
    return wording.is_on_table && wording.is_target && !wording.is_conditional ? replaces : alters;
  return wording.is_on_table && (wording.is_target ? wording.moves : wording.renames) ? moves : alters;
}

/// MariaDB logs a statement with the `SET STATEMENT … FOR` or the `ANALYZE` that stood before it.
std::string_view cut_verb(std::string_view& sql) {
  std::string_view verb = cut_token(sql);
  while (is_one_of(verb, " set ") && is_one_of(cut_token(sql), " statement ")) {
    while (!sql.empty() && !is_one_of(cut_token(sql), " for ")) continue;
    verb = cut_token(sql);
  }
  while (is_one_of(verb, " analyze format = json ")) verb = cut_token(sql);
  return verb;
}

}  // namespace

bool FollowedTable::is(std::string_view in_database, std::string_view name) const {
  const auto fits = [&](const std::string& wanted, std::string_view given) {
    if (!ignores_case) return is_pattern ? glob_match(wanted, given) : wanted == given;
    const std::string lower = detail::folded(wanted);
    return is_pattern ? glob_match(lower, detail::folded(given)) : lower == detail::folded(given);
  };
  return (fits(table, name) || (!former.empty() && fits(former, name))) && fits(database, in_database) &&
         name != "waybill_log_position";
}

Effect effect_on(const FollowedTable& table, std::string_view database, std::string_view sql) {
  const std::string_view verb = cut_verb(sql);
  const bool inserts = is_one_of(verb, " insert replace load ");
  if (!inserts && !is_one_of(verb, " alter create rename truncate drop "))
    return {.is_opaque_write = is_one_of(verb, " update delete select do with ")};
  if (is_one_of(verb, " load "))
    while (!sql.empty() && !is_one_of(cut_token(sql), " into ")) continue;
  Wording wording = wording_of(table, database, sql, inserts);
  if (wording.tables.empty()) return {.is_opaque_write = inserts};
  const StatementEffect kind = inserts ? StatementEffect::inserts : kind_of(verb, wording);
  // The table after LIKE stays as it is.
  if (is_one_of(verb, " create ") && wording.is_target) wording.tables.resize(1);
  return {kind, std::move(wording.tables)};
}

}  // namespace waybill::mysql
