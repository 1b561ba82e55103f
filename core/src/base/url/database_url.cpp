// Rewrites a database address in the syntax of another driver (JDBC, R2DBC, SQLAlchemy, Rails or Go's MySQL driver) as
// a Waybill URL, so that users can paste the address that their application already has. For example,
// `jdbc:p6spy:mysql://db/shop` becomes `mysql://db/shop`. The options after the `?` are left to driver_options.cpp.
//
// It also recognizes connection strings such as `host=db password=x`, which are not URLs, and finds the password in
// them so that messages can hide it.

#include "base/url/database_url.hpp"

#include <algorithm>
#include <optional>

#include "base/ascii.hpp"
#include "base/secret.hpp"
#include "core/internal/quoting.hpp"
#include "core/internal/sqlite_in_memory.hpp"
#include "waybill/url.hpp"

namespace waybill {
namespace {

constexpr std::string_view kDatabaseSchemes = "postgres|postgresql|mysql|mariadb";
/// SQLAlchemy's drivers. Any other word behind a + may be a scheme that a program has registered.
constexpr std::string_view kSqlAlchemyDrivers =
    "psycopg|psycopg2|psycopg2cffi|psycopg_async|asyncpg|pg8000|"
    "mysqldb|pymysql|mysqlconnector|mariadbconnector|aiomysql|asyncmy|cymysql";
/// Drivers that log, trace or pool, and hand the rest of the URL to the real driver.
constexpr std::string_view kJavaWrapperDrivers = "p6spy|log4jdbc|otel|tracing|aws-wrapper|pool|proxy";
/// How a driver chooses among several hosts. Waybill always looks for the one that takes writes.
constexpr std::string_view kFailoverModes = "loadbalance|load-balance|replication|sequential|failover|aurora";

/// Removes `WORD:` from the start of `text` if it is one of `words`.
bool strip_scheme_prefix(std::string_view& text, std::string_view words) {
  const std::size_t colon = text.find(':');
  if (colon == std::string_view::npos || !matches_any_choice(text.substr(0, colon), words)) return false;
  text.remove_prefix(colon + 1);
  return true;
}

std::string escaped_for_url(std::string_view text, std::string_view special) {
  std::string escaped;
  percent_encode(text, PlainCharacters::all_but(std::string{special} + '#'), escaped);
  return escaped;
}

/// Knows the name by itself, and behind `sqlite:`, Rails's `sqlite3:` and SQLAlchemy's `sqlite+DRIVER:`.
bool names_sqlite_in_memory(std::string_view text) {
  if (text == ":memory:" || text.starts_with(":memory:?")) return true;
  std::string_view scheme = detail::cut_word(text, ':');
  return matches_any_choice(detail::cut_word(scheme, '+'), "sqlite|sqlite3") &&
         detail::is_sqlite_in_memory(percent_decode(text).value_or(std::string{text}));
}

/// Reads what follows `jdbc:sqlite:`, which is a path without escapes, or SQLite's own `file:` URI.
StandardUrl convert_jdbc_sqlite_url(std::string_view text) {
  const bool is_uri = strip_scheme_prefix(text, "file");
  if (is_uri && text.starts_with("//localhost/")) text.remove_prefix(text.find('/', 2));
  const std::string_view path = text.substr(0, text.find('?'));
  const std::string_view query = text.substr(path.size());
  // The driver copies a `:resource:` to a temporary file.
  if (path.starts_with(':') || detail::is_sqlite_in_memory(text)) return {.objection = detail::kSqliteNeedsFile};
  const std::string front =
      is_uri ? std::string{path} : (path.starts_with("//") ? "//" : "") + escaped_for_url(path, "");
  return {"sqlite:" + front + std::string{query}, UrlDialect::jdbc};
}

/// Turns `address=(host=db)(port=3307)(type=primary)`, as MariaDB's driver reports its URL, into `db:3307`.
/// An address with any other key stays, to be refused.
std::string jdbc_address_to_host_port(std::string_view address) {
  if (!address.starts_with("address=(")) return std::string{address};
  std::string host;
  std::string port;
  for (std::string_view rest = address.substr(address.find('(')); !rest.empty();) {
    std::string_view value = detail::cut_word(rest, ')');
    const std::string_view key = detail::cut_word(value, '=');
    if (key == "(host")
      host = value;
    else if (key == "(port")
      port = ":" + std::string{value};
    else if (key != "(type")
      return std::string{address};
  }
  return (host.find(':') == std::string::npos || host.starts_with('[') ? host : "[" + host + "]") + port;
}

/// Reads what follows `jdbc:mysql://`.
std::string convert_jdbc_host_list(std::string_view text) {
  std::string_view hosts = text.substr(0, text.find_first_of("/?"));
  if (!hosts.starts_with("address=(") && hosts.find(",address=(") == std::string_view::npos) return std::string{text};
  text.remove_prefix(hosts.size());
  std::string plain;
  while (!hosts.empty()) plain += (plain.empty() ? "" : ",") + jdbc_address_to_host_port(detail::cut_word(hosts, ','));
  return plain.append(text);
}

/// Reads `USER:PASSWORD@tcp(HOST:PORT)/DATABASE?OPTIONS`, whose login has no escapes. Returns nullopt if the text is
/// not of that form. Every address is tried here first, so the checks must rule out the URLs of other schemes, whose
/// scheme would pass for the user.
std::optional<std::string> convert_go_mysql_dsn(std::string_view text) {
  const bool has_scheme = text.starts_with("mysql://");  // golang-migrate writes it so, and escapes the login.
  if (has_scheme) text.remove_prefix(text.find('/') + 2);
  const std::size_t at = text.rfind('@');
  if (at == std::string_view::npos) return std::nullopt;
  std::string_view password = text.substr(0, at);
  const std::string_view user = detail::cut_word(password, ':');
  if (password.starts_with("//") || user.find_first_of("/?=+ ") != std::string_view::npos ||
      matches_any_choice(user, "exec|sqlite|memory|file|jdbc|r2dbc"))
    return std::nullopt;

  std::string_view rest = text.substr(at + 1);
  const bool is_socket = rest.starts_with("unix(");
  std::string_view address = "127.0.0.1";
  if (is_socket || rest.starts_with("tcp(")) {
    (void)detail::cut_word(rest, '(');
    address = detail::cut_word(rest, ')');
  } else if (has_scheme || password.find_first_of("/?:") != std::string_view::npos) {
    return std::nullopt;  // Without the network's name, too little tells it from another scheme's URL.
  }
  if (!rest.starts_with('/')) return std::nullopt;

  std::string url = "mysql://";
  url += has_scheme ? std::string{user} : escaped_for_url(user, "@");
  if (!password.empty()) url += ":" + (has_scheme ? std::string{password} : escaped_for_url(password, "@/?;= "));
  if (!is_socket) return url.append(address.starts_with(':') ? "@127.0.0.1" : "@").append(address).append(rest);
  url.append("@").append(rest).append(rest.find('?') == std::string_view::npos ? "?" : "&");
  return url + "socket=" + escaped_for_url(address, "&");
}

}  // namespace

bool is_database_scheme(std::string_view scheme) {
  return !scheme.empty() && detail::find_choice(scheme, kDatabaseSchemes) == scheme;
}

StandardUrl in_standard_form(std::string_view text) {
  if (names_sqlite_in_memory(text)) return {.objection = detail::kSqliteNeedsFile};
  if (auto url = convert_go_mysql_dsn(text)) return {std::move(*url), UrlDialect::go};
  std::string_view rest = text;
  const bool is_jdbc = text.starts_with("jdbc:");
  const bool is_java = strip_scheme_prefix(rest, "jdbc|r2dbc");
  for (bool is_wrapped = is_java; is_wrapped;) is_wrapped = strip_scheme_prefix(rest, kJavaWrapperDrivers);
  if (is_java && strip_scheme_prefix(rest, "tc"))
    return {.objection = "it starts a container and has no address; use the container's getJdbcUrl()"};
  if (is_jdbc && strip_scheme_prefix(rest, "sqlite")) return convert_jdbc_sqlite_url(rest);

  std::string_view driver = detail::cut_word(rest, ':');
  std::string database{detail::cut_word(driver, '+')};
  if (database == "mysql2") database = "mysql";  // Rails names its driver.
  if (!is_database_scheme(database) || !(driver.empty() || matches_any_choice(driver, kSqlAlchemyDrivers)))
    return {std::string{text}};
  if (is_java) (void)strip_scheme_prefix(rest, kFailoverModes);
  // pgJDBC allows `jdbc:postgresql:DATABASE` without a host, which means localhost.
  if (is_jdbc && database == "postgresql" && rest.find_first_of("/:@") >= rest.find('?'))
    return {database + "://localhost/" + std::string{rest}, UrlDialect::jdbc};
  if (!rest.starts_with("//")) return {std::string{text}};
  if (is_jdbc) return {database + "://" + convert_jdbc_host_list(rest.substr(2)), UrlDialect::jdbc};
  return {database + ":" + std::string{rest}};
}

bool is_connection_string(std::string_view text) {
  const std::string_view front = text.substr(0, text.find_first_of(":/?"));
  if (front.find('=') != std::string_view::npos) return true;
  return (matches_any_choice(front, kDatabaseSchemes) || matches_any_choice(front, "pgsql|jdbc")) &&
         !connection_string_from_password_on(text).empty();
}

// Returns all that follows `password=`, `passwd=` or `pwd=` in a connection string, or nothing. It does not look for
// the password's end, so that a caller who hides the result never shows a part of it.
std::string_view connection_string_from_password_on(std::string_view text) {
  const std::string_view scheme = text.substr(0, text.find(':'));
  if (is_web_scheme(scheme) || scheme == "exec") return {};  // These have rules of their own.
  const std::string lower = in_lower_case(text);
  for (std::size_t equals = lower.find('='); equals != std::string_view::npos; equals = lower.find('=', equals + 1)) {
    std::string_view front = std::string_view{lower}.substr(0, equals);
    front = front.substr(0, front.find_last_not_of(" \t") + 1);
    if (!front.ends_with("password") && !front.ends_with("passwd") && !front.ends_with("pwd")) continue;
    const std::size_t mark = front.find_last_of("?&;: \t\n");
    const char before = mark == std::string_view::npos ? ' ' : front[mark];
    // Behind ? or & it is an option of a URL, and behind the : of a URL with // a piece of its login.
    const bool is_of_url =
        before == '?' || before == '&' || (before == ':' && front.find("://") != std::string_view::npos);
    if (!is_of_url) return text.substr(equals + 1);
  }
  return {};
}

}  // namespace waybill
