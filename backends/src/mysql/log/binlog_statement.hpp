#pragma once
// Tells what a statement in the binary log means for one table. The log has DDL as text, and so it has the inserts of a
// session that has left the row format.

#include <string>
#include <string_view>

namespace waybill::mysql {

struct FollowedTable {
  std::string database{};
  std::string table{};
  bool ignores_case{false};  ///< The server's lower_case_table_names is set.

  [[nodiscard]] bool is(std::string_view in_database, std::string_view name) const;
};

enum class StatementEffect {
  none,
  alters,   ///< The columns may have changed.
  empties,  ///< The table is truncated or made anew, so keys may come again.
  inserts,  ///< Rows are inserted that the log does not show.
};

/// `database` is the default one of the statement's session.
[[nodiscard]] StatementEffect effect_on(const FollowedTable& table, std::string_view database, std::string_view sql);

}  // namespace waybill::mysql
