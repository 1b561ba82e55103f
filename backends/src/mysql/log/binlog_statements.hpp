#pragma once
// What a statement in a binary log means for the followed tables. The log has DDL as text, and so it has the inserts of
// a session that has left the row format.

#include <string>
#include <string_view>
#include <vector>

namespace waybill::mysql {

struct FollowedTable {
  std::string database{};
  std::string table{};
  bool ignores_case{false};  ///< The server's lower_case_table_names is set.
  bool is_pattern{false};    ///< The two names are globs.
  std::string former{};      ///< The table has had this name too.

  [[nodiscard]] bool is(std::string_view in_database, std::string_view name) const;
};

enum class StatementEffect {
  none,
  alters,    ///< Columns may have changed their types, or have been added at the end.
  moves,     ///< They may have changed their order or their names too.
  empties,   ///< The table is truncated, so keys may come again.
  replaces,  ///< It is dropped or made anew.
  inserts,   ///< Rows are inserted that the log does not show.
};

struct Effect {
  StatementEffect kind{StatementEffect::none};
  std::vector<std::string> tables{};  ///< The followed tables that the statement names, as DATABASE.TABLE.
  bool is_opaque_write{false};        ///< It may insert through a trigger, a stored function or a view.

  [[nodiscard]] bool may_move_columns() const noexcept {
    return kind == StatementEffect::moves || kind == StatementEffect::replaces;
  }
};

/// `database` is the default one of the statement's session.
[[nodiscard]] Effect effect_on(const FollowedTable& table, std::string_view database, std::string_view sql);

}  // namespace waybill::mysql
