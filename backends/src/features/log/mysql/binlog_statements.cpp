// Works out what an SQL statement in a MySQL binary log means for the followed tables, such as a rename or a change of
// columns. The log has all DDL as text. This code only scans for keywords and names, and does not parse the statement
// in full. The `database` parameters are the default database of the statement's session.

#include "features/log/mysql/binlog_statements.hpp"

#include <algorithm>
#include <array>
#include <cctype>

#include "core/internal/text.hpp"
#include "features/log/byte_reader.hpp"
#include "waybill/routing.hpp"

namespace waybill::mysql {
namespace {

bool is_quote(char c) { return c == '`' || c == '"' || c == '\''; }

/// Skips blanks and comments. The server runs what stands in `/*!50100 ... */`, so of such a comment only the
/// delimiters and the version are skipped.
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
std::string_view consume_token(std::string_view& sql) {
  skip_comments(sql);
  if (sql.empty()) return sql;
  if (is_quote(sql.front())) {
    const char quote = sql.front();
    sql.remove_prefix(1);
    std::size_t end = 0;
    while (end < sql.size() && sql[end] != quote) end += sql[end] == '\\' && quote != '`' ? 2U : 1U;
    const std::string_view text = sql.substr(0, end);
    sql.remove_prefix(std::min(end + 1, sql.size()));
    return text;
  }
  const auto is_in_name = [](unsigned char c) { return c >= 0x80 || c == '_' || c == '$' || std::isalnum(c) != 0; };
  const auto length = static_cast<std::size_t>(std::find_if_not(sql.begin(), sql.end(), is_in_name) - sql.begin());
  const std::string_view token = sql.substr(0, std::max<std::size_t>(length, 1));
  sql.remove_prefix(token.size());
  return token;
}

/// `words` is a list in lower case with a blank before and after each word, such as " drop rename ".
bool is_one_of(std::string_view token, std::string_view words) {
  return !token.empty() && words.find(' ' + detail::folded(token) + ' ') != std::string_view::npos;
}

/// The words and names in a statement that decide its effect.
struct StatementFacts {
  std::vector<std::string> tables{};
  bool is_table_statement{false};          ///< It is about tables, and not about an index, a trigger or a view.
  bool names_followed_table_first{false};  ///< A followed table is the first that it names.
  bool has_if_exists_clause{false};
  bool has_rename_keyword{false};
  bool reorders_columns{false};
  bool has_select_keyword{false};
};

/// Returns whether this word of an ALTER TABLE may move, rename or drop a column. FIRST, AFTER and CHANGE always count.
/// DROP and RENAME count unless the next word in `rest` shows that they are about something else, such as an index.
bool is_column_reorder_clause(std::string_view word, std::string_view rest) {
  constexpr std::string_view kNoColumns = " index key primary foreign constraint check default partition ";
  if (!is_one_of(word, " drop rename ")) return is_one_of(word, " first after change ");
  skip_comments(rest);
  return rest.empty() || is_quote(rest.front()) || !is_one_of(consume_token(rest), kNoColumns);
}

/// Scans a statement behind its verb. Any word counts as a followed table if it has such a table's name. `is_first`
/// holds until the first name, so it passes over modifiers such as IF NOT EXISTS. With `stops` the scan ends after that
/// name, which is the target of an INSERT.
StatementFacts scan_statement(const FollowedTable& table, std::string_view database, std::string_view sql, bool stops) {
  StatementFacts facts;
  bool is_first = true;
  for (skip_comments(sql); !sql.empty() && (is_first || !stops); skip_comments(sql)) {
    std::string_view in_database = database;
    const bool is_quoted = is_quote(sql.front());
    std::string_view name = consume_token(sql);
    if (!is_quoted) {
      facts.is_table_statement = facts.is_table_statement || (is_first && is_one_of(name, " table tables "));
      facts.has_if_exists_clause = facts.has_if_exists_clause || (is_first && is_one_of(name, " exists "));
      facts.has_rename_keyword = facts.has_rename_keyword || is_one_of(name, " rename ");
      facts.has_select_keyword = facts.has_select_keyword || is_one_of(name, " select ");
      facts.reorders_columns = facts.reorders_columns || (!is_first && is_column_reorder_clause(name, sql));
      if (is_one_of(name, " low_priority delayed high_priority online ignore into table or replace if not exists "))
        continue;
    }
    if (std::string_view rest = sql; consume_token(rest) == ".") {
      in_database = name;
      name = consume_token(rest);
      sql = rest;
    }
    if (table.matches(in_database, name)) {
      facts.tables.push_back(table.qualified_table_name(in_database, name));
      facts.names_followed_table_first = facts.names_followed_table_first || is_first;
    }
    is_first = false;
  }
  return facts;
}

// MySQL logs CREATE TABLE IF NOT EXISTS even if it does nothing, so it does not count as replacing the table. If it did
// create the table, an earlier DROP or RENAME has already had that effect.
StatementEffect effect_of_ddl(std::string_view verb, const StatementFacts& facts) {
  using enum StatementEffect;
  if (is_one_of(verb, " truncate ")) return facts.names_followed_table_first ? truncates : none;
  if (is_one_of(verb, " rename ")) return reorders_columns;
  if (is_one_of(verb, " drop ")) return facts.is_table_statement ? replaces : alters;
  if (is_one_of(verb, " create ") && facts.is_table_statement && facts.names_followed_table_first &&
      facts.has_select_keyword)
    return inserts;
  if (is_one_of(verb, " create "))
    return facts.is_table_statement && facts.names_followed_table_first && !facts.has_if_exists_clause ? replaces
                                                                                                       : alters;
  return facts.is_table_statement &&
                 (facts.names_followed_table_first ? facts.reorders_columns : facts.has_rename_keyword)
             ? reorders_columns
             : alters;
}

/// Cuts off the statement's verb, and returns it. MariaDB also logs a `SET STATEMENT … FOR` or an `ANALYZE` that stood
/// before the verb, so these are skipped.
std::string_view consume_verb(std::string_view& sql) {
  std::string_view verb = consume_token(sql);
  while (is_one_of(verb, " set ") && is_one_of(consume_token(sql), " statement ")) {
    while (!sql.empty() && !is_one_of(consume_token(sql), " for ")) continue;
    verb = consume_token(sql);
  }
  while (is_one_of(verb, " analyze format = json ")) verb = consume_token(sql);
  return verb;
}

/// Cuts off the next token if it is one of these keywords or signs.
bool skip_one_of(std::string_view& sql, std::string_view words) {
  skip_comments(sql);
  std::string_view rest = sql;
  if (sql.empty() || is_quote(sql.front()) || !is_one_of(consume_token(rest), words)) return false;
  sql = rest;
  return true;
}

/// Cuts off everything up to and including the first of these keywords. Returns false if there is none.
bool skip_past_one_of(std::string_view& sql, std::string_view words) {
  for (; !sql.empty(); consume_token(sql))
    if (skip_one_of(sql, words)) return true;
  return false;
}

struct ObjectName {
  std::string_view database{};
  std::string_view name{};
};

ObjectName consume_object_name(std::string_view& sql, std::string_view database) {
  const std::string_view first = consume_token(sql);
  return skip_one_of(sql, " . ") ? ObjectName{first, consume_token(sql)} : ObjectName{database, first};
}

/// Returns each table's name before and after, in order. A new table has none before, and a dropped one none after.
std::vector<std::pair<ObjectName, ObjectName>> name_changes(std::string_view database, std::string_view sql) {
  const std::string verb = detail::folded(consume_verb(sql));
  while (skip_one_of(sql, " or replace online ignore ")) continue;
  if (!is_one_of(verb, " alter create drop rename ") || !skip_one_of(sql, " table tables ")) return {};
  while (skip_one_of(sql, " if not exists ")) continue;
  std::vector<std::pair<ObjectName, ObjectName>> changes;
  do {
    const ObjectName table = consume_object_name(sql, database);
    if (verb == "create") return {{ObjectName{}, table}};
    if (verb == "drop") changes.emplace_back(table, ObjectName{});
    if (verb == "rename" && skip_past_one_of(sql, " to "))
      changes.emplace_back(table, consume_object_name(sql, database));
    while (verb == "alter" && skip_past_one_of(sql, " rename ")) {
      if (skip_one_of(sql, " column index key ")) continue;
      skip_one_of(sql, " to as = ");
      changes = {{table, consume_object_name(sql, database)}};
    }
  } while (skip_one_of(sql, " , "));
  return changes;
}

/// Returns the partition that an ALTER TABLE fills with the rows of another table, or an empty text. That is done by
/// EXCHANGE PARTITION p WITH TABLE t, and on MariaDB also by CONVERT TABLE t TO PARTITION p.
std::string_view partition_filled_by(std::string_view sql) {
  while (skip_past_one_of(sql, " exchange convert ")) {
    std::string_view rest = sql;
    if (skip_one_of(rest, " table ") && skip_past_one_of(rest, " to ") && skip_one_of(rest, " partition "))
      return consume_token(rest);
    if (rest = sql; !skip_one_of(rest, " partition ")) continue;
    if (const std::string_view name = consume_token(rest); skip_one_of(rest, " with ")) return name;
  }
  return {};
}

bool is_followed_name(const FollowedTable& table, ObjectName object) {
  const auto fits = [&](const std::string& wanted, std::string_view given) {
    if (!table.ignores_case) return table.is_pattern ? glob_match(wanted, given) : wanted == given;
    const std::string lower = detail::folded(wanted);
    return table.is_pattern ? glob_match(lower, detail::folded(given)) : lower == detail::folded(given);
  };
  const auto is_left_out = [&](const std::string& other) {
    return table.is_pattern && fits(other, std::string(object.database) + '.' + std::string(object.name));
  };
  return !object.name.empty() && (fits(table.table, object.name) || fits(table.former_table, object.name)) &&
         fits(table.database, object.database) && object.name != "waybill_log_position" &&
         std::ranges::none_of(table.excluded_patterns, is_left_out);
}

/// In Big5, GBK, GB18030 and Shift JIS, the second byte of a character may look like a backslash or a backtick.
bool is_multibyte_lead_byte(std::uint64_t collation, unsigned char byte) {
  constexpr auto kChinese = std::to_array<std::uint64_t>({1, 84, 28, 87, 248, 249, 250});
  constexpr auto kJapanese = std::to_array<std::uint64_t>({13, 88, 95, 96});
  constexpr std::uint64_t kNoPad = 1024;  // MariaDB adds this for the variant of a collation that counts blanks.
  if (byte <= 0x80 || collation >= 2 * kNoPad) return false;
  if (std::ranges::count(kChinese, collation % kNoPad) != 0) return true;
  return std::ranges::count(kJapanese, collation % kNoPad) != 0 && (byte < 0xA0 || byte >= 0xE0);
}

}  // namespace

// A query event's status variables are the settings of its session. Each is a code and a value whose length only the
// code tells, so an unknown one can't be skipped. Both servers write the five below before any other.
SessionQuoting SessionQuoting::from_status_variables(std::string_view variables) {
  enum StatusVariableCode : std::uint8_t { flags = 0, sql_mode = 1, auto_increment = 3, charset = 4, catalog = 6 };
  constexpr std::uint64_t kAnsiQuotes = 1U << 2U;
  constexpr std::uint64_t kNoBackslashEscapes = 1U << 20U;
  SessionQuoting quoting;
  for (logs::ByteReader rest(variables); !rest.empty();) {
    const std::uint8_t code = rest.byte();
    if (code == sql_mode) {
      const std::uint64_t mode = rest.little_endian(8);
      quoting = {(mode & kNoBackslashEscapes) != 0, (mode & kAnsiQuotes) != 0};
    } else if (code == flags || code == auto_increment || code == catalog) {
      rest.bytes(code == catalog ? rest.byte() : 4);
    } else {
      if (code == charset) quoting.collation = rest.little_endian(2);
      break;
    }
  }
  return quoting;
}

SessionQuoting SessionQuoting::from_sql_mode(std::string_view names) {
  const auto has = [&](std::string_view name) { return names.find(name) != std::string_view::npos; };
  return {has("NO_BACKSLASH_ESCAPES"), has("ANSI_QUOTES")};
}

// Rewrites a statement so that consume_token() finds the end of each quoted part, whatever the session's settings were.
// A backslash that was no escape is doubled. A second byte of a character that looks like a backslash or a backtick
// becomes `_`.
std::string with_default_quoting(std::string_view sql, const SessionQuoting& quoting) {
  std::string plain;
  plain.reserve(sql.size());
  const auto copy = [&](std::size_t count) {
    plain += sql.substr(0, count);
    sql.remove_prefix(std::min(count, sql.size()));
  };
  for (char quote = 0; !sql.empty();) {
    if (quote == 0) {
      std::string_view behind = sql;
      skip_comments(behind);  // A quote within a comment opens nothing.
      if (behind.empty()) return plain.append(sql);
      copy(static_cast<std::size_t>(behind.data() - sql.data()));
    }
    const char next = sql.front();
    if (sql.size() > 1 && is_multibyte_lead_byte(quoting.collation, static_cast<unsigned char>(next))) {
      copy(2);
      if (plain.back() == '\\' || plain.back() == '`') plain.back() = '_';
    } else if (next == '\\' && quote != 0 && quote != '`') {
      const bool escapes = !quoting.has_no_escapes && !(quote == '"' && quoting.has_ansi_quotes);
      copy(escapes ? 2 : 1);
      if (!escapes) plain += '\\';
    } else {
      if (is_quote(next) && (quote == 0 || quote == next)) quote = quote == 0 ? next : '\0';
      copy(1);
    }
  }
  return plain;
}

bool FollowedTable::matches(std::string_view in_database, std::string_view name) const {
  return is_followed_name(*this, {in_database, name}) ||
         (!is_pattern && !former_names_by_current.empty() &&
          former_names_by_current.contains(qualified_table_name(in_database, name)));
}

std::string FollowedTable::qualified_table_name(std::string_view in_database, std::string_view name) const {
  const std::string whole = std::string(in_database) + '.' + std::string(name);
  return ignores_case ? detail::folded(whole) : whole;
}

// Tracks tables through CREATE, RENAME and DROP. `former_names_by_current` maps the current name of each table that has
// left a followed name to that name, which is called `vacant` below. `stray_shards` lists, by their vacant names, those
// of them that have got rows outside the pattern. There are three cases:
// - A table gets a followed name. That ends the tracking of any other table that has left this name.
// - A table is dropped.
// - A table that has or had a followed name gets another that is not followed, and is tracked from then on.
std::vector<FollowedTable::NameChange> FollowedTable::follow_renames(std::string_view in_database,
                                                                     std::string_view sql) {
  std::vector<NameChange> changes;
  for (const auto& [from, to] : name_changes(in_database, sql)) {
    const std::string before = qualified_table_name(from.database, from.name);
    const std::string after = qualified_table_name(to.database, to.name);
    const auto known = former_names_by_current.extract(before);
    const std::string vacant = known ? known.mapped() : is_followed_name(*this, from) ? before : "";
    if (is_followed_name(*this, to)) {
      if (!from.name.empty()) changes.push_back({vacant, after, stray_shards.erase(vacant) != 0});
      std::erase_if(former_names_by_current, [&](const auto& one) { return !is_pattern || one.second == after; });
      stray_shards.erase(after);
    } else if (to.name.empty()) {
      if (!vacant.empty()) changes.push_back({vacant, {}, false});
      stray_shards.erase(vacant);
    } else if (!vacant.empty()) {
      former_names_by_current[after] = vacant;
    }
  }
  return changes;
}

// Finds each table that is written to, and takes any other name before a `(` for the call of a routine. ON DUPLICATE
// KEY UPDATE counts as an update of the last table, and REPLACE as both an insert and a delete.
std::set<WriteOrCall> writes_and_calls_in(std::string_view database, std::string_view sql) {
  std::set<WriteOrCall> actions;
  const auto add = [&](const std::string& verb, ObjectName object) {
    actions.insert({verb, std::string(object.database), std::string(object.name)});
  };
  ObjectName target;
  while (!sql.empty()) {
    std::string_view start = sql;
    if (skip_one_of(sql, " key ")) {
      if (skip_one_of(sql, " update ")) add("update", target);
    } else if (skip_one_of(sql, " insert replace load update delete call ")) {
      const std::string verb = detail::folded(consume_token(start));
      if (verb == "load") skip_past_one_of(sql, " into ");
      while (skip_one_of(sql, " low_priority delayed high_priority quick ignore into table from ")) continue;
      if (skip_one_of(sql, " ( ) ; ")) continue;  // It was a function of texts, or FOR UPDATE.
      target = consume_object_name(sql, database);
      add(is_one_of(verb, " replace load ") ? "insert" : verb, target);
      if (verb == "replace") add("delete", target);
    } else if (!skip_one_of(sql, " , ( = values ")) {
      if (const ObjectName object = consume_object_name(sql, database); skip_one_of(sql, " ( ")) add("call", object);
    }
  }
  return actions;
}

WriteOrCall write_to_base_table(const WriteOrCall& on_view, std::string_view definition) {
  skip_past_one_of(definition, " from ");
  while (skip_one_of(definition, " ( ")) continue;
  const ObjectName table = consume_object_name(definition, on_view.database);
  return {on_view.verb, std::string(table.database), std::string(table.name)};
}

EffectOnTables effect_on(const FollowedTable& table, std::string_view database, std::string_view sql) {
  const std::string_view verb = consume_verb(sql);
  const bool inserts = is_one_of(verb, " insert replace load ");
  if (!inserts && !is_one_of(verb, " alter create rename truncate drop "))
    return {.is_opaque_write = is_one_of(verb, " update delete select do with ")};
  if (is_one_of(verb, " load "))
    while (!sql.empty() && !is_one_of(consume_token(sql), " into ")) continue;
  StatementFacts facts = scan_statement(table, database, sql, inserts);
  if (facts.tables.empty()) return {.is_opaque_write = inserts};
  const StatementEffect kind = inserts ? StatementEffect::inserts : effect_of_ddl(verb, facts);
  // In CREATE TABLE a LIKE b, only the first table is affected.
  if (is_one_of(verb, " create ") && facts.names_followed_table_first) facts.tables.resize(1);
  const bool alters_it = is_one_of(verb, " alter ") && facts.is_table_statement && facts.names_followed_table_first;
  return {kind, std::move(facts.tables), false, std::string(alters_it ? partition_filled_by(sql) : "")};
}

}  // namespace waybill::mysql
