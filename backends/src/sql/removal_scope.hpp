#pragma once
// Narrows the queries of a purge or an archive to a range of primary keys, so that they read only the part of the table
// in which RemovableRowFinder (removable_row_finder.hpp) has found old events.

#include "sql/table.hpp"

namespace waybill::backends {

/// The value of one column of a key. The type is kept because in SQLite a text never equals a blob.
struct KeyValue {
  Statement::Type type{Statement::Type::null};
  std::string text{};

  [[nodiscard]] bool is_null() const { return type == Statement::Type::null; }
  bool operator==(const KeyValue&) const = default;
};

/// One end of a range of keys, with a value for each column of the key. An empty vector leaves that end open.
using KeyBound = std::vector<KeyValue>;

/// The keys greater than `after`, up to and including `last`. The default covers all keys.
struct KeyBounds {
  KeyBound after{};
  KeyBound last{};
  std::vector<KeyValue> among{};  ///< Unless it is empty, only these keys count. The key must have one column.
};

/// Where one call looks for finished events. By default that is everywhere.
struct RemovalScope {
  std::optional<KeyBounds> keys{KeyBounds{}};  ///< The range of the event table to search; nullopt skips that table.
  bool rest{true};  ///< Whether a purge also deletes from the archive and from the history of attempts.
  std::optional<KeyBounds> archived{};  ///< Without `rest`, a purge still deletes these rows of the archive.
};

/// A query whose WHERE clause ends in the placeholder {unowed}, where bind_key_range_query() puts the conditions for
/// the range. Its parameters are the time `before`, if one is given, and then a limit.
struct KeyRangeQuery {
  Statements& statements;
  std::string_view sql;
  /// The condition that neither a subscription nor a foreign key still needs the event, or empty.
  std::string not_needed_condition{};
  std::vector<std::string> key_columns{"id"};  ///< The key's columns, as the query must name them.
};

/// Returns the query for the rows of `keys`, with all its parameters. `keys` must outlive the reading of its rows.
[[nodiscard]] Statement& bind_key_range_query(const Table& table, const KeyRangeQuery& search, const KeyBounds& keys,
                                              std::optional<Timestamp> before, std::size_t limit);
/// Returns the same for the query `finished` or `count_finished`, on a table that has an archive.
[[nodiscard]] Statement& finished_within(Table& table, std::string_view name, const KeyBounds& keys, Timestamp before,
                                         std::size_t limit);
/// Returns the query for the ids of the archive's rows within `keys`, each with a size of 0.
[[nodiscard]] Statement& archived_within(Table& table, const KeyBounds& keys, std::size_t limit);

}  // namespace waybill::backends
