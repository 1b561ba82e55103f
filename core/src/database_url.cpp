#include "database_url.hpp"

#include <algorithm>
#include <array>
#include <span>
#include <string>
#include <utility>

#include "ascii.hpp"
#include "secret.hpp"
#include "waybill/detail/choice.hpp"

namespace waybill {
namespace {

using detail::find_choice;

constexpr std::string_view kDatabases = "postgres|postgresql|mysql|mariadb";
/// SQLAlchemy's drivers. Any other word behind a + may be a scheme that a program has registered.
constexpr std::string_view kDrivers =
    "psycopg|psycopg2|psycopg2cffi|psycopg_async|asyncpg|pg8000|"
    "mysqldb|pymysql|mysqlconnector|mariadbconnector|aiomysql|asyncmy|cymysql";

/// Options for a driver's pool, caches, timeouts or conversions. None decides where or how safely it connects.
constexpr std::string_view kIgnored =
    // Prisma and Supabase
    "connection_limit|pool_timeout|socket_timeout|statement_cache_size|max_connection_lifetime|"
    "max_idle_connection_lifetime|pgbouncer|supa|workaround|"
    // libpq, and the drivers of Python, Go, Ruby, PHP and Node
    "client_encoding|sslcompression|charset|collation|encoding|use_unicode|binary_prefix|autocommit|read_timeout|"
    "write_timeout|prepared_statement_cache_size|async_fallback|pool_max_conns|pool_min_conns|default_query_exec_mode|"
    "parseTime|loc|multiStatements|pool|reconnect|serverVersion|connectionLimit|uselibpqcompat|"
    // JDBC
    "useUnicode|characterEncoding|characterSetResults|connectionCollation|serverTimezone|connectionTimeZone|timezone|"
    "forceConnectionTimeZoneToSession|useLegacyDatetimeCode|useJDBCCompliantTimezoneShift|zeroDateTimeBehavior|"
    "tinyInt1isBit|allowPublicKeyRetrieval|allowMultiQueries|autoReconnect|failOverReadOnly|maxReconnects|"
    "rewriteBatchedStatements|reWriteBatchedInserts|cachePrepStmts|useServerPrepStmts|prepStmtCacheSize|"
    "prepStmtCacheSqlLimit|useCursorFetch|useAffectedRows|nullCatalogMeansCurrent|createDatabaseIfNotExist|"
    "prepareThreshold|preparedStatementCacheQueries|defaultRowFetchSize|stringtype|tcpKeepAlive|connectTimeout|"
    "socketTimeout|loginTimeout";

/// An option with one of the `names` and `values`, in any letter case, becomes `name=value`.
struct Translation {
  std::string_view names;
  std::string_view values;  ///< If it is empty, any value fits.
  std::string_view name;    ///< If it is empty, the option is dropped.
  std::string_view value;   ///< If it is empty, the value stays.
};

constexpr std::string_view kYes = "true|1|yes";
constexpr std::string_view kNo = "false|0|no";
constexpr std::string_view kMysqlModes = "sslMode|ssl-mode|ssl_mode";
constexpr std::string_view kMysqlChecks = "verifyServerCertificate|ssl_verify_cert|ssl_verify_identity";

constexpr std::array<Translation, 8> kPostgres{{
    {"ssl", kNo, "sslmode", "disable"},
    {"ssl", kYes, "sslmode", "require"},
    {"ssl", "disable|allow|prefer|require|verify-ca|verify-full", "sslmode", ""},
    {"sslmode", "no-verify", "sslmode", "require"},
    {"sslaccept", "strict", "sslmode", "verify-full"},
    {"sslaccept", "accept_invalid_certs", "", ""},
    {"ApplicationName", "", "application_name", ""},
    {"targetServerType", "primary|master", "", ""},
}};

constexpr std::array<Translation, 14> kMysql{{
    {kMysqlModes, "disabled|disable", "tls", "off"},
    {kMysqlModes, "preferred", "tls", "preferred"},
    {kMysqlModes, "required|require|trust", "tls", "required"},
    {kMysqlModes, "verify_ca|verify_identity|verify-ca|verify-full", "tls", "verify"},
    {"useSSL|ssl|tls", kNo, "tls", "off"},
    {"useSSL|requireSSL", kYes, "tls", "required"},
    {"ssl|tls", R"(true|{"rejectUnauthorized":true})", "tls", "verify"},
    {"tls", "skip-verify", "tls", "required"},
    {kMysqlChecks, kYes, "tls", "verify"},
    {"requireSSL|verifyServerCertificate|ssl_verify_cert|ssl_verify_identity", kNo, "", ""},
    {"sslaccept", "strict", "tls", "verify"},
    {"sslaccept", "accept_invalid_certs", "tls", "required"},
    {"ssl_ca|ssl-ca|sslcert|serverSslCert", "", "tls_ca", ""},
    {"unix_socket|socketPath|localSocket", "", "socket", ""},
}};

/// The values of `sslmode` and of `tls`, each from the weakest to the strictest.
constexpr std::array<std::string_view, 10> kTlsModes{"disable",     "allow", "prefer",    "require",  "verify-ca",
                                                     "verify-full", "off",   "preferred", "required", "verify"};

bool is_among(std::string_view text, std::string_view choices) { return !find_choice(text, choices).empty(); }

/// An unknown mode ranks highest, so that it stays and is refused.
auto strictness(std::string_view mode) { return std::find(kTlsModes.begin(), kTlsModes.end(), in_lower_case(mode)); }

/// Of several modes of TLS the strictest counts. Of other options that mean the same, the last does.
void set_option(Url& url, std::string_view name, std::string_view value) {
  const auto found =
      std::find_if(url.query.begin(), url.query.end(), [&](const auto& one) { return one.first == name; });
  if (found == url.query.end())
    url.query.emplace_back(name, value);
  else if ((name != "sslmode" && name != "tls") || strictness(value) > strictness(found->second))
    found->second = value;
}

void translate(Url& url, std::span<const Translation> table, std::string_view name, std::string_view value) {
  const auto row = std::find_if(table.begin(), table.end(), [&](const Translation& one) {
    return is_among(name, one.names) && (one.values.empty() || is_among(value, one.values));
  });
  if (row == table.end())
    set_option(url, name, value);
  else if (!row->name.empty())
    set_option(url, row->name, row->value.empty() ? value : row->value);
}

void translate_for_postgres(Url& url, std::string_view name, std::string_view value) {
  // A list of schemas, or a name that the server would fold or unquote, is not what `schema` takes.
  const auto is_plain = [](char c) { return is_lower(c) || is_digit(c) || c == '_'; };
  if (is_among(name, "currentSchema|search_path") && std::all_of(value.begin(), value.end(), is_plain))
    set_option(url, "schema", value);
  else
    translate(url, kPostgres, name, value);
}

void translate_for_mysql(Url& url, std::string_view name, std::string_view value) {
  if (name == "user")
    url.user = value;
  else if (name == "connect_timeout" && is_digits(value))
    set_option(url, name, std::string{value} + "s");
  else
    translate(url, kMysql, name, value);
}

}  // namespace

bool is_database_scheme(std::string_view scheme) {
  return !scheme.empty() && find_choice(scheme, kDatabases) == scheme;
}

std::string_view take_database_scheme(std::string_view& text) {
  std::string_view rest = text;
  std::string_view driver = detail::cut_word(rest, ':');
  if (driver == "jdbc" || driver == "r2dbc") driver = detail::cut_word(rest, ':');
  std::string_view database = detail::cut_word(driver, '+');
  if (database == "mysql2") database = "mysql";  // Rails names its driver.
  if (!rest.starts_with("//") || !is_database_scheme(database) || !(driver.empty() || is_among(driver, kDrivers)))
    return {};
  text = rest;
  return database;
}

void translate_driver_options(Url& url, std::string_view written) {
  if (!url.has_authority || !is_database_scheme(url.scheme)) return;
  // Such an option may be the end of a password that was not escaped, and messages hide that only while it is there.
  const auto ends_login = [](const auto& one) {
    return one.second.find('/', one.second.find('@')) != std::string_view::npos;
  };
  if (std::any_of(url.query.begin(), url.query.end(), ends_login)) return;
  const bool is_postgres = url.scheme.starts_with("postgres");
  const bool names_mode = url.option("sslmode") != nullptr;
  const bool has_own_authority = url.option("tls_ca") != nullptr;
  for (const auto& [name, value] : std::exchange(url.query, {})) {
    if (name == "password")
      url.password = value;
    else if (is_postgres && written.starts_with("jdbc:") && name == "ssl" && !is_among(value, kNo) && !names_mode)
      set_option(url, "sslmode", "verify-full");  // JDBC then checks the certificate, and libpq does not.
    else if (!is_among(name, kIgnored))
      is_postgres ? translate_for_postgres(url, name, value) : translate_for_mysql(url, name, value);
  }
  // A driver that is given an authority checks the server against it.
  if (!has_own_authority && url.option("tls_ca") != nullptr && url.option("tls") == nullptr)
    set_option(url, "tls", "verify");
}

bool is_connection_string(std::string_view text) {
  const std::string_view front = text.substr(0, text.find_first_of(":/?"));
  if (front.find('=') != std::string_view::npos) return true;
  std::string_view rest = text;
  const bool has_scheme =
      is_among(front, kDatabases) || is_among(front, "pgsql|jdbc") || !take_database_scheme(rest).empty();
  return has_scheme && !from_listed_password(text).empty();
}

std::string_view from_listed_password(std::string_view text) {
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
