// Implements Statements, which prepares and caches the SQL statements of one connection, and the helpers that read a
// query's rows.

#include "sql/statements.hpp"

#include <cstdio>
#include <cstdlib>

namespace waybill::backends {
namespace {

std::string repeated_list(std::string_view item, std::size_t count) {
  std::string text;
  for (std::size_t at = 0; at < count; ++at) text.append(at == 0 ? "" : ", ").append(item);
  return text;
}

/// A run of at least this many consecutive ids is worth a statement of its own.
constexpr std::size_t kMinIdsPerRange = 64;

/// Ids are signed in some tables and unsigned in others, so a run ends where either kind wraps around.
std::size_t count_consecutive_ids(std::span<const std::int64_t> ids) {
  const auto is_gap = [](std::int64_t id, std::int64_t next) { return id == INT64_MAX || id == -1 || id + 1 != next; };
  const auto last = std::adjacent_find(ids.begin(), ids.end(), is_gap);
  return std::min(static_cast<std::size_t>(last - ids.begin()) + 1, ids.size());
}

}  // namespace

// Each part is either one long run of consecutive ids, or a list that collects short runs until a long one begins or
// the list is full.
std::vector<IdPart> id_parts(std::span<const std::int64_t> ids, bool with_ranges) {
  std::vector<IdPart> parts;
  for (; !ids.empty(); ids = ids.subspan(parts.back().ids.size())) {
    std::size_t count = with_ranges ? count_consecutive_ids(ids) : std::min(ids.size(), kMaxListPlaceholders);
    const bool is_range = with_ranges && count >= kMinIdsPerRange;
    while (!is_range && count < std::min(ids.size(), kMaxListPlaceholders)) {
      const std::size_t next = count_consecutive_ids(ids.subspan(count));
      if (next >= kMinIdsPerRange) break;
      count = std::min(count + next, kMaxListPlaceholders);
    }
    parts.push_back({ids.first(count), is_range});
  }
  return parts;
}

std::vector<std::int64_t> integers(Statement& statement) {
  return rows_of(statement, [](const Statement& row) { return row.integer(0); });
}

std::vector<std::string> texts_of(Statement& statement) {
  return rows_of(statement, [](const Statement& row) { return std::string(row.text(0)); });
}

std::optional<std::int64_t> first_integer(Statement& statement) {
  const Query row(statement);
  return row->next() && !row->is_null(0) ? std::optional(row->integer(0)) : std::nullopt;
}

std::optional<std::string> first_text(Statement& statement) {
  const Query row(statement);
  return row->next() ? row->optional_text(0) : std::nullopt;
}

std::optional<Timestamp> first_time(Statement& statement) {
  const Query row(statement);
  return row->next() ? row->optional_time(0) : std::nullopt;
}

std::string_view Statements::text(std::string_view name) const {
  if (const std::string_view found = driver_.text(name); !found.empty()) return found;
  std::fprintf(stderr, "waybill: no SQL text is named %.*s\n", static_cast<int>(name.size()), name.data());
  std::abort();
}

std::unique_ptr<Statement> Statements::prepare(std::string_view text, Replacements replacements) const {
  std::vector<Substitution> names(replacements);
  names.insert(names.end(), driver_.names.begin(), driver_.names.end());
  return prepare_rendered(texts_.render(text, std::move(names)));
}

std::unique_ptr<Statement> Statements::prepare_rendered(std::string sql) const {
  // An adopted table's other queries convert its times themselves, and its delivery table is in UTC.
  const bool in_zone = driver_.prepare_in_zone && (texts_.is_outbox() || texts_.table == "biz_message_event") &&
                       sql.find(texts_.table) != std::string::npos;
  return in_zone ? driver_.prepare_in_zone(std::move(sql)) : driver_.prepare(sql);
}

template <class Prepare>
Statement& Statements::get_or_prepare(const Key& key, Prepare make) {
  std::unique_ptr<Statement>& kept = cache_[key];
  if (kept == nullptr) kept = make();
  kept->added_ = 0;
  return *kept;
}

Statement& Statements::get(std::string_view text, const char* variant, Replacements replacements, std::size_t form) {
  return get_or_prepare({text.data(), variant, form}, [&] { return prepare(text, replacements); });
}

Statement& Statements::get_list(std::string_view text, std::size_t count, const char* table) {
  const std::size_t places = driver_.list_places ? Statement::padded(count) : 0;
  return get_or_prepare({text.data(), table, places}, [&] {
    return prepare(text, {{"list", repeated_list("?", places)}, {"table", table == nullptr ? "" : table}});
  });
}

// For a range of ids, the text's last `IN (…)` becomes `BETWEEN ? AND ?`. That is `IN ({list})` on a server, and on
// SQLite a subquery of json_each(), which ends in two brackets.
Statement& Statements::get_for(const IdPart& part, std::string_view text, const char* table) {
  if (!part.is_range) return get_list(text, part.ids.size(), table);
  return get_or_prepare({text.data(), table, SIZE_MAX}, [&] {
    const std::size_t list = text.rfind("IN (");
    const std::string_view closing = driver_.list_places ? ")" : "))";
    const std::size_t end = text.find(closing, list) + closing.size();
    return prepare(std::string(text).replace(list, end - list, "BETWEEN ? AND ?"),
                   {{"table", table == nullptr ? "" : table}});
  });
}

Statement& Statements::get_rows(std::string_view text, std::size_t count, std::string_view row) {
  return get_or_prepare({text.data(), nullptr, count}, [&] {
    return prepare(text, {{"rows", repeated_list(row, count)}});
  });
}

// Builds `(SELECT 0, …) UNION ALL (SELECT 1, …)` from `count` copies of the SELECT.
Statement& Statements::get_union(std::string_view select, std::size_t count) {
  return get_or_prepare({select.data(), "union", count}, [&] {
    const std::string_view rest = select.substr(std::string_view("SELECT").size());
    std::string text;
    for (std::size_t at = 0; at < count; ++at) {
      const std::string one = "SELECT " + std::to_string(at) + "," + std::string(rest);
      text += count == 1 ? one : (at == 0 ? "(" : " UNION ALL (") + one + ")";
    }
    return prepare(text);
  });
}

}  // namespace waybill::backends
