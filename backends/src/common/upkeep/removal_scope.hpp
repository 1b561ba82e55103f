#pragma once
// Narrows the searches of a purge or an archive to a range of keys.

#include "common/table.hpp"

namespace waybill::backends {

/// A value of a key's column, with its type: SQLite finds no bytes by a text.
struct KeyValue {
  Statement::Type type{Statement::Type::null};
  std::string text{};

  [[nodiscard]] bool is_null() const { return type == Statement::Type::null; }
  bool operator==(const KeyValue&) const = default;
};

/// A value for each column of the key. An empty one is no bound.
using KeyBound = std::vector<KeyValue>;

/// The keys behind `after`, up to and including `last`. By default these are all.
struct KeyBounds {
  KeyBound after{};
  KeyBound last{};
};

/// Where one call looks for finished events. By default that is everywhere.
struct RemovalScope {
  std::optional<KeyBounds> keys{KeyBounds{}};  ///< The part of the table of events, if any.
  bool rest{true};                             ///< A purge also takes from the archive, and forgets old attempts.
};

/// A query whose WHERE ends in {unowed}. Its parameters are `before` if that is given, and then a limit.
struct KeySearch {
  Statements& statements;
  std::string_view text;
  std::string unowed{};                ///< See unless_owed().
  std::vector<std::string> key{"id"};  ///< The key's columns, as the query must name them.
};

/// Returns the query for the rows of `keys`, with all its parameters. `keys` must outlive the reading of its rows.
[[nodiscard]] Statement& search_within(const Table& table, const KeySearch& search, const KeyBounds& keys,
                                       std::optional<Timestamp> before, std::size_t limit);
/// Returns the same for the query `finished` or `count_finished`, on a table that has an archive.
[[nodiscard]] Statement& finished_within(Table& table, std::string_view name, const KeyBounds& keys, Timestamp before,
                                         std::size_t limit);

}  // namespace waybill::backends
