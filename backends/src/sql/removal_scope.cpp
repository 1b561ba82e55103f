// Builds the SQL conditions that narrow a purge or an archive to a range of primary keys, so that its queries read only
// the part of the table that has old events.

#include "sql/removal_scope.hpp"

#include <cstdlib>

#include "sql/deletion.hpp"
#include "sql/dialect.hpp"
#include "sql/owed_events.hpp"
#include "sql/referenced_rows.hpp"

namespace waybill::backends {
namespace {

void add_key_bound(const Table& table, Statement& statement, const KeyValue& key) {
  if (key.type == Statement::Type::integer)
    table.add_key(statement, std::strtoll(key.text.c_str(), nullptr, 10));
  else if (key.type == Statement::Type::bytes)
    statement.add_bytes(key.text);
  else
    statement.add(key.text);
}

/// Builds the conditions for `keys.after < key <= keys.last`, in the form for which the database reads only that range
/// of the index: a comparison of row values if it can seek those, and otherwise one of single columns. values() lists
/// the parameters in order. If `is_numbered` is set, they are written ?3, ?4 and so on, after the query's own two.
class RangeConditions {
 public:
  RangeConditions(const KeyRangeQuery& search, const KeyBounds& keys, bool is_numbered)
      : key_columns_(search.key_columns), uses_numbered_parameters_(is_numbered) {
    const bool by_rows = search.statements.driver().dialect->traits().seeks_row_values;
    // PostgreSQL may end a scan only by the first column of a row value, so columns that are equal stand apart.
    const std::size_t columns = by_rows ? std::min(keys.after.size(), keys.last.size()) : 0;
    for (; equal_column_count_ + 1 < columns && keys.after[equal_column_count_] == keys.last[equal_column_count_];
         ++equal_column_count_)
      add_comparison(" AND ", equal_column_count_, " = ", keys.last);
    for (const KeyBound* bound : {&keys.after, &keys.last})
      if (!bound->empty())
        by_rows ? add_row_value_bound(*bound, bound == &keys.last) : add_expanded_bound(*bound, bound == &keys.last);
    for (const KeyValue& key : keys.among) {
      text_ += &key == keys.among.data() ? " AND " + key_columns_.front() + " IN (" : ", ";
      add_placeholder(key);
    }
    if (!keys.among.empty()) text_ += ')';
  }

  [[nodiscard]] const std::string& text() const { return text_; }
  [[nodiscard]] const std::vector<const KeyValue*>& values() const { return values_; }
  [[nodiscard]] std::size_t equal_column_count() const { return equal_column_count_; }

 private:
  void add_placeholder(const KeyValue& value) {
    text_ += '?';
    if (uses_numbered_parameters_) text_ += std::to_string(3 + values_.size());
    values_.push_back(&value);
  }
  void add_comparison(const char* before, std::size_t column, const char* comparison, const KeyBound& bound) {
    text_.append(before).append(key_columns_[column]).append(comparison);
    add_placeholder(bound[column]);
  }
  /// Adds `(a, b) > (?, ?)`.
  void add_row_value_bound(const KeyBound& bound, bool is_last) {
    for (std::size_t at = equal_column_count_; at < key_columns_.size(); ++at)
      text_.append(at == equal_column_count_ ? " AND (" : ", ").append(key_columns_[at]);
    text_ += is_last ? ") <= (" : ") > (";
    for (std::size_t at = equal_column_count_; at < key_columns_.size(); ++at) {
      add_placeholder(bound[at]);
      text_ += at + 1 < key_columns_.size() ? ", " : ")";
    }
  }
  /// Adds `(a > ? OR a = ? AND (b > ?))`.
  void add_expanded_bound(const KeyBound& bound, bool is_last) {
    const std::size_t innermost = key_columns_.size() - 1;
    for (std::size_t at = 0; at < innermost; ++at) {
      add_comparison(" AND (", at, is_last ? " < " : " > ", bound);
      add_comparison(" OR ", at, " = ", bound);
    }
    add_comparison(" AND (", innermost, is_last ? " <= " : " > ", bound);
    text_.append(key_columns_.size(), ')');
  }

  const std::vector<std::string>& key_columns_;
  bool uses_numbered_parameters_;
  std::size_t equal_column_count_{0};
  std::string text_;
  std::vector<const KeyValue*> values_;
};

}  // namespace

Statement& bind_key_range_query(const Table& table, const KeyRangeQuery& search, const KeyBounds& keys,
                                std::optional<Timestamp> before, std::size_t limit) {
  // Where the query numbers its own two parameters, the bounds come after them.
  const bool is_numbered = before && search.statements.driver().dialect->traits().numbered_parameters;
  const RangeConditions range(search, keys, is_numbered);
  std::string conditions = range.text();
  if (!search.not_needed_condition.empty()) conditions.append(" AND ").append(search.not_needed_condition);
  // Statements caches by the query's text before replacements, so `form` must differ for each shape of the conditions.
  // They go into the placeholder {unowed}, at the end of the WHERE clause.
  const std::size_t form =
      form_of(search.not_needed_condition) ^ (keys.among.size() << 8U) ^
      ((keys.after.empty() ? 0U : 1U) | (keys.last.empty() ? 0U : 2U) | (range.equal_column_count() << 2U));
  Statement& query =
      search.statements.get(search.sql, kMainTable, {{"unowed", conditions}, {"table", kMainTable}}, form);
  if (before) query.add(*before);
  if (is_numbered) query.add(limit);
  for (const KeyValue* value : range.values()) add_key_bound(table, query, *value);
  return is_numbered ? query : query.add(limit);
}

Statement& finished_within(Table& table, std::string_view name, const KeyBounds& keys, Timestamp before,
                           std::size_t limit) {
  const std::string may_go = and_unreferenced(not_needed_condition(table), table.upkeep(), kMainTable);
  return bind_key_range_query(table, {table.upkeep(), table.upkeep().text(name), may_go}, keys, before, limit);
}

Statement& archived_within(Table& table, const KeyBounds& keys, std::size_t limit) {
  const std::string may_go = and_unreferenced({}, table.upkeep(), kArchiveTable);
  static constexpr std::string_view kSql = "SELECT id, 0 FROM biz_outbox_event_archive WHERE 1 = 1{unowed} LIMIT ?";
  return bind_key_range_query(table, {table.upkeep(), kSql, may_go}, keys, {}, limit);
}

}  // namespace waybill::backends
