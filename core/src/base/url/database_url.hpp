#pragma once
// The forms in which drivers and ORMs write the address of a database, so that a user can paste the application's.

#include <string>
#include <string_view>

#include "core/internal/choice.hpp"

namespace waybill {

[[nodiscard]] inline bool matches_any_choice(std::string_view text, std::string_view choices) {
  return !detail::find_choice(text, choices).empty();
}

/// Returns true for postgres, postgresql, mysql and mariadb.
[[nodiscard]] bool is_database_scheme(std::string_view scheme);

/// Whose URL it is, where that changes the meaning of an option.
enum class UrlDialect { common, jdbc, go };

struct StandardUrl {
  std::string text{};
  UrlDialect dialect{UrlDialect::common};
  std::string_view objection{};  ///< If it is not empty, Waybill can't reach the database, and this says why.
};

/// Gives a driver's address, such as `jdbc:p6spy:mysql://db/shop` or `app@tcp(db)/shop`, Waybill's scheme and syntax.
/// Its options stay as they are, and so does any other text.
[[nodiscard]] StandardUrl in_standard_form(std::string_view text);

/// Returns true for a list of `KEY=VALUE`, as libpq, ADO.NET, ODBC and PDO take it.
[[nodiscard]] bool is_connection_string(std::string_view text);

/// Returns such a list from its password to its end, since each driver quotes differently. Otherwise it is empty.
[[nodiscard]] std::string_view connection_string_from_password_on(std::string_view text);

}  // namespace waybill
