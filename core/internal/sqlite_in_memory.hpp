#pragma once
// Recognises SQLite databases that are no file. This header is internal to Waybill and not meant for users.

#include <initializer_list>
#include <string_view>

namespace waybill::detail {

/// A store opens several connections, and each would get an empty database of its own.
inline constexpr std::string_view kSqliteNeedsFile =
    "a store can't use an in-memory or temporary SQLite database; keep it in a file, with a path as in "
    "sqlite:events.db. In a test, use the store memory:, or SqliteTestRelay on your own connection";

/// `name` is a path or one of SQLite's `file:` URIs, with its options. SQLite makes a temporary database for an empty
/// path, and SQLAlchemy writes slashes before `:memory:`.
[[nodiscard]] constexpr bool is_sqlite_in_memory(std::string_view name) {
  constexpr auto kNone = std::string_view::npos;
  std::string_view path = name.substr(0, name.find('?'));
  const std::string_view query = name.substr(path.size());
  for (const std::string_view prefix : {"//", "/", "file:", "//", "/"})
    if (path.starts_with(prefix)) path.remove_prefix(prefix.size());
  return path.empty() || path == ":memory:" || query.find("mode=memory") != kNone || query.find("vfs=memdb") != kNone;
}

}  // namespace waybill::detail
