#include "mysql/log/binlog_statement.hpp"

#include <algorithm>
#include <cctype>

#include "waybill/detail/text.hpp"

namespace waybill::mysql {
namespace {

/// Cuts off the next name, keyword or sign, behind blanks and comments. A quoted name comes without its quotes.
std::string_view cut_token(std::string_view& sql) {
  const auto skip_past = [&](std::string_view end) {
    const std::size_t at = sql.find(end);
    sql.remove_prefix(at == std::string_view::npos ? sql.size() : at + end.size());
  };
  for (sql = detail::trim(sql); sql.starts_with("/*") || sql.starts_with("-- ") || sql.starts_with('#');
       sql = detail::trim(sql))
    skip_past(sql.starts_with("/*") ? "*/" : "\n");
  if (sql.empty()) return sql;
  if (const char quote = sql.front(); quote == '`' || quote == '"' || quote == '\'') {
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

}  // namespace

bool FollowedTable::is(std::string_view in_database, std::string_view name) const {
  if (!ignores_case) return name == table && in_database == database;
  return detail::folded(name) == detail::folded(table) && detail::folded(in_database) == detail::folded(database);
}

StatementEffect effect_on(const FollowedTable& table, std::string_view database, std::string_view sql) {
  const std::string_view verb = cut_token(sql);
  const bool inserts = is_one_of(verb, " insert replace load ");
  if (!inserts && !is_one_of(verb, " alter create rename truncate drop ")) return StatementEffect::none;
  if (is_one_of(verb, " load "))
    while (!sql.empty() && !is_one_of(cut_token(sql), " into ")) continue;
  bool is_target = true;
  while (!sql.empty()) {
    std::string_view in_database = database;
    std::string_view name = cut_token(sql);
    if (is_one_of(name, " low_priority delayed high_priority ignore into table or replace if not exists ")) continue;
    if (std::string_view rest = sql; cut_token(rest) == ".") {
      in_database = name;
      name = cut_token(rest);
      sql = rest;
    }
    const bool is_ours = table.is(in_database, name);
    if (inserts) return is_ours ? StatementEffect::inserts : StatementEffect::none;
    if (is_ours)
      return is_target && is_one_of(verb, " create truncate ") ? StatementEffect::empties : StatementEffect::alters;
    is_target = false;
  }
  return StatementEffect::none;
}

}  // namespace waybill::mysql
