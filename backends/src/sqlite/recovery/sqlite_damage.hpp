#pragma once
// Checks a SQLite file for damage. The check reads the pages itself (features/salvage/sqlite_page_check.hpp), and runs
// none of the application's functions or collations, which this process may not have. "Definitions" are the rows of
// sqlite_schema.

#include "sqlite/schema/sqlite_own_tables.hpp"

namespace waybill::sqlite {

inline constexpr std::int64_t kMaxFileBytesToCheck = 512 << 20;  ///< A full check of a bigger file would take too long.

/// How much of the file to check. Each level includes the one before.
enum class Check {
  definitions,  ///< The header, the file's length and the definitions.
  own_tables,   ///< Waybill's own tables and the free pages, unless the file is above kMaxFileBytesToCheck.
  all_tables,   ///< The pages of the application's tables, with the same limit.
  thorough,     ///< A file of any size. Waybill's own indexes are also compared with their tables.
};

struct Damage {
  std::string description;           ///< The first damage that was found.
  TableNames broken_tables{};        ///< The tables that are known to be damaged.
  bool is_repairable{true};          ///< A salvage would repair at least some of the damage.
  TableNames unrepairable_tables{};  ///< A salvage would not mend these.
};

/// Reads the connection's main file, in a transaction of its own unless one is open. It takes no write lock.
[[nodiscard]] std::optional<Damage> find_damage(sqlite3* db, Check check);

/// Returns own_tables(), or the standard ones if the record can't be read.
[[nodiscard]] TableNames own_or_standard_tables(sqlite3* db);
/// Returns the ids of the events that end in a page of zeros, which SQLite takes for part of the row.
[[nodiscard]] std::vector<std::int64_t> find_zeroed_event_ids(Statements& statements, std::string_view table);

}  // namespace waybill::sqlite
