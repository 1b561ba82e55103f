#pragma once
// What the database says of a table.

#include <cstddef>
#include <string>
#include <string_view>
#include <vector>

#include "common/statements.hpp"

namespace waybill::backends {

struct TableFacts {
  struct Column {
    std::string name;
    std::string type;          ///< as declared, in small letters
    std::string collation;     ///< " COLLATE …" or nothing
    std::size_t max_chars{0};  ///< 0: no bound
    bool nullable{true};
    bool auto_increment{false};  ///< MySQL only
    bool auto_updated{false};    ///< MySQL: the server sets it at each UPDATE
  };
  struct Index {
    std::string name;
    std::vector<std::string> columns;
    bool unique{false};
  };
  std::string name;                      ///< as the database spells it
  std::vector<Column> columns;           ///< none: there is no such table
  std::vector<std::string> primary_key;  ///< its columns, in order
  std::vector<Index> indexes;            ///< SQLite: without a primary key that is the row's own number

  /// In any letter case, as the databases take it. nullptr: it has none of that name.
  [[nodiscard]] const Column* column(std::string_view wanted) const;
};

/// Of the table with that name, or else with that name in another letter case. Throws StorageError `denied` where the
/// table only seems to be missing.
[[nodiscard]] TableFacts read_facts(Statements& statements, const std::string& table);

}  // namespace waybill::backends
