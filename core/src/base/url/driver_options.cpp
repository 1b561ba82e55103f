// Translates the options that other database drivers put into a URL, such as JDBC's `sslMode`, into Waybill's own
// options. Options that only tune a driver are dropped, and unknown ones are kept so that they are refused later.

#include "base/url/driver_options.hpp"

#include <algorithm>
#include <array>
#include <span>
#include <string>
#include <utility>

#include "base/ascii.hpp"
#include "base/url/driver_tuning.hpp"

namespace waybill {
namespace {

/// An option with one of the `from_names` and `from_values`, in any letter case, becomes `to_name=to_value`. The first
/// two are lists separated by `|`. The first row of a table that fits is used.
struct OptionTranslation {
  std::string_view from_names;
  std::string_view from_values;  ///< If it is empty, any value fits.
  std::string_view to_name;      ///< If it is empty, the option is dropped.
  std::string_view to_value;     ///< If it is empty, the value stays.
};

// A build without them refuses a server's URL anyway, and a device's program is spared the tables below.
#ifdef WAYBILL_WITHOUT_SERVER_STORES
constexpr bool kHasServerStores = false;
#else
constexpr bool kHasServerStores = true;
#endif

constexpr std::string_view kTrueSpellings = "true|1|yes";
constexpr std::string_view kFalseSpellings = "false|0|no";
constexpr std::string_view kMysqlTlsModeOptions = "sslMode|ssl-mode|ssl_mode";
constexpr std::string_view kMysqlCertificateCheckOptions =
    "verifyServerCertificate|ssl_verify_cert|ssl_verify_identity";
constexpr std::string_view kNonValidatingSslFactory = "org.postgresql.ssl.NonValidatingFactory";

constexpr std::array<OptionTranslation, 18> kPostgresTranslations{{
    {"ssl", kFalseSpellings, "sslmode", "disable"},
    {"ssl", kTrueSpellings, "sslmode", "require"},
    {"ssl", "disable|allow|prefer|require|verify-ca|verify-full", "sslmode", ""},
    {"sslmode", "no-verify", "sslmode", "require"},
    {"sslaccept", "strict", "sslmode", "verify-full"},
    {"sslaccept", "accept_invalid_certs", "", ""},
    {"ApplicationName", "", "application_name", ""},
    {"targetServerType", "primary|master|preferPrimary|any", "", ""},
    {"readOnly|useSSL", kFalseSpellings, "", ""},
    {"allowPublicKeyRetrieval", "", "", ""},
    {"sslfactory", kNonValidatingSslFactory, "", ""},
    {"sslfactory", "org.postgresql.ssl.LibPQFactory", "", ""},
    {"sslMode", "", "sslmode", ""},
    {"sslNegotiation", "", "sslnegotiation", ""},
    {"channelBinding", "", "channel_binding", ""},
    {"gssEncMode", "allow", "gssencmode", "prefer"},
    {"gssEncMode", "", "gssencmode", ""},
    {"kerberosServerName", "", "krbsrvname", ""},
}};

constexpr std::array<OptionTranslation, 21> kMysqlTranslations{{
    {kMysqlTlsModeOptions, "disabled|disable", "tls", "off"},
    {kMysqlTlsModeOptions, "preferred", "tls", "preferred"},
    {kMysqlTlsModeOptions, "required|require|trust", "tls", "required"},
    {kMysqlTlsModeOptions, "verify_ca|verify_identity|verify-ca|verify-full", "tls", "verify"},
    {"useSSL|ssl|tls", kFalseSpellings, "tls", "off"},
    {"useSSL|requireSSL", kTrueSpellings, "tls", "required"},
    {"ssl|tls", R"(true|1|{"rejectUnauthorized":true})", "tls", "verify"},
    {"tls", "skip-verify", "tls", "required"},
    {kMysqlCertificateCheckOptions, kTrueSpellings, "tls", "verify"},
    {"requireSSL|verifyServerCertificate|ssl_verify_cert|ssl_verify_identity", kFalseSpellings, "", ""},
    {"sslaccept", "strict", "tls", "verify"},
    {"sslaccept", "accept_invalid_certs", "tls", "required"},
    {"ssl_ca|ssl-ca|sslca|sslcert|serverSslCert", "", "tls_ca", ""},
    {"ssl_cert|ssl-cert", "", "client_cert_file", ""},
    {"allowCleartextPasswords|enable_cleartext_plugin", kTrueSpellings, "cleartext", "yes"},
    {"allowCleartextPasswords|enable_cleartext_plugin", kFalseSpellings, "cleartext", "no"},
    {"unix_socket|socketPath|localSocket", "", "socket", ""},
    // These permit something, so it is safe to drop them.
    {"allowPublicKeyRetrieval|allowNativePasswords|allowOldPasswords", kTrueSpellings, "", ""},
    {"trustServerCertificate|disableSslHostnameVerification|allowFallbackToPlaintext", "", "", ""},
    {"permitMysqlScheme", "", "", ""},
    {"useConfigs", "maxPerformance", "", ""},
}};

/// The values of `sslmode` and of `tls`, each from the weakest to the strictest.
constexpr std::array<std::string_view, 10> kTlsModes{"disable",     "allow", "prefer",    "require",  "verify-ca",
                                                     "verify-full", "off",   "preferred", "required", "verify"};

/// An unknown mode ranks highest, so that it stays and is refused.
auto tls_mode_strictness(std::string_view mode) {
  return std::find(kTlsModes.begin(), kTlsModes.end(), in_lower_case(mode));
}

/// Of several modes of TLS the strictest counts. Of other options that mean the same, the last does.
void set_option(Url& url, std::string_view name, std::string_view value) {
  const auto found =
      std::find_if(url.query.begin(), url.query.end(), [&](const auto& one) { return one.first == name; });
  if (found == url.query.end())
    url.query.emplace_back(name, value);
  else if ((name != "sslmode" && name != "tls") || tls_mode_strictness(value) > tls_mode_strictness(found->second))
    found->second = value;
}

void translate(Url& url, std::span<const OptionTranslation> table, std::string_view name, std::string_view value) {
  const auto row = std::find_if(table.begin(), table.end(), [&](const OptionTranslation& one) {
    return matches_any_choice(name, one.from_names) &&
           (one.from_values.empty() || matches_any_choice(value, one.from_values));
  });
  if (row == table.end())
    set_option(url, name, value);
  else if (!row->to_name.empty())
    set_option(url, row->to_name, row->to_value.empty() ? value : row->to_value);
}

bool has_option(const Url& url, std::string_view names, std::string_view values = {}) {
  return std::any_of(url.query.begin(), url.query.end(), [&](const auto& one) {
    return matches_any_choice(one.first, names) && (values.empty() || matches_any_choice(one.second, values));
  });
}

bool is_tuning_option(std::string_view name, std::string_view patterns) {
  while (!patterns.empty()) {
    std::string_view pattern = detail::cut_word(patterns, '|');
    const bool is_prefix = pattern.ends_with('*');
    if (is_prefix) pattern.remove_suffix(1);
    if (matches_any_choice(is_prefix ? name.substr(0, pattern.size()) : name, pattern)) return true;
  }
  return false;
}

/// Translates a search path. A single plain name becomes Waybill's option `schema`, which takes it literally. A list,
/// or a name that must be case-folded or unquoted, is passed to the server as `-csearch_path=` in libpq's `options`.
void set_search_path(Url& url, std::string_view path) {
  if (std::all_of(path.begin(), path.end(), [](char c) { return is_lower(c) || is_digit(c) || c == '_'; }))
    return set_option(url, "schema", path);
  const std::string* others = url.option("options");
  std::string options = (others != nullptr ? *others + " " : "") + "-csearch_path=";
  for (const char c : path) options.append(c == ' ' || c == '\\' ? "\\" : "").push_back(c);
  set_option(url, "options", options);
}

void translate_for_postgres(const Url& given, UrlDialect dialect, Url& url) {
  // With ssl=true, pgJDBC checks the certificate, and libpq does not.
  const bool ssl_verifies = dialect == UrlDialect::jdbc && given.option("sslmode") == nullptr &&
                            !has_option(given, "sslfactory", kNonValidatingSslFactory);
  for (const auto& [name, value] : given.query) {
    if (ssl_verifies && name == "ssl" && !matches_any_choice(value, kFalseSpellings))
      set_option(url, "sslmode", "verify-full");
    else if (matches_any_choice(name, "currentSchema|search_path"))
      set_search_path(url, value);
    else if (const std::string* earlier = url.option("options"); earlier != nullptr && name == "options")
      set_option(url, name, value + " " + *earlier);
    else
      translate(url, kPostgresTranslations, name, value);
  }
}

void translate_for_mysql(const Url& given, UrlDialect dialect, Url& url) {
  for (const auto& [name, value] : given.query) {
    // These have the names of Waybill's options, but limit the time to connect and set a variable of the session.
    if (dialect == UrlDialect::go && (name == "timeout" || (name == "time_zone" && value.starts_with('\'')))) continue;
    if (name == "user")
      url.user = value;
    else if (matches_any_choice(name, "sslcert") && has_option(given, "sslkey|sslca"))
      set_option(url, "client_cert_file", value);  // So Rails means it. Alone, it is Prisma's name for the authority.
    else if (matches_any_choice(name, "ssl_key|ssl-key|sslkey") && has_option(given, "ssl_cert|ssl-cert|sslcert"))
      set_option(url, "client_key_file", value);  // Alone, it may be the key itself, and must stay hidden in messages.
    else if (name == "connect_timeout" && is_digits(value))
      set_option(url, name, value + "s");
    else
      translate(url, kMysqlTranslations, name, value);
  }
  // With useSsl=true, MariaDB's driver checks the certificate, and MySQL's does not.
  const bool is_of_mariadb =
      dialect == UrlDialect::jdbc && (url.scheme == "mariadb" || has_option(given, "permitMysqlScheme|serverSslCert"));
  if (is_of_mariadb && has_option(given, "useSsl", kTrueSpellings) &&
      !has_option(given, "trustServerCertificate", kTrueSpellings))
    set_option(url, "tls", "verify");
  // A driver that is given an authority checks the server against it.
  if (given.option("tls_ca") == nullptr && url.option("tls_ca") != nullptr && url.option("tls") == nullptr)
    set_option(url, "tls", "verify");
  // allowPublicKeyRetrieval=false has survived the table above. With TLS the client library never asks for the server's
  // key, so it can be dropped. Without TLS the library can't be kept from asking, so the option stays and is refused.
  if (has_option(url, "tls", "required|verify"))
    std::erase_if(url.query, [](const auto& one) { return matches_any_choice(one.first, "allowPublicKeyRetrieval"); });
}

/// Returns whether an option of a SQLite driver can be dropped. Those that affect access or locking can only if they
/// have a harmless value.
bool is_sqlite_tuning_option(std::string_view name, std::string_view value) {
  // Waybill has these two options as well, with other values.
  if (name == "busy_timeout") return is_digits(value);
  if (name == "synchronous") return is_digits(value) || matches_any_choice(value, "off|extra");
  if (name == "_pragma") {  // NAME(VALUE) or NAME=VALUE
    name = value.substr(0, value.find_first_of("(= "));
    value.remove_prefix(std::min(value.find_first_not_of("(= ", name.size()), value.size()));
    value = value.substr(0, value.find(')'));
  }
  if (name.starts_with('_')) name.remove_prefix(1);
  if (name == "mode") return matches_any_choice(value, "rw|rwc");
  if (matches_any_choice(name, "locking|locking_mode")) return matches_any_choice(value, "normal");
  if (matches_any_choice(name, "secure_delete|query_only|immutable|nolock"))
    return matches_any_choice(value, "false|0|no|off");
  return is_tuning_option(name, kIgnoredSqliteDriverOptions);
}

}  // namespace

void translate_driver_options(Url& url, UrlDialect dialect) {
  if (url.scheme == "sqlite" && dialect == UrlDialect::jdbc)
    std::erase_if(url.query, [](const auto& one) { return is_sqlite_tuning_option(one.first, one.second); });
  if (!kHasServerStores || !url.has_authority || !is_database_scheme(url.scheme)) return;
  // A value with an @ and then a slash may be the end of an unescaped password, as in `mysql://u:a?b=c@host/db`. The
  // options then stay as they are, because messages can hide that password only while the @ is still there.
  const auto ends_login = [&](const auto& one) {
    if (dialect == UrlDialect::jdbc && one.first == "password") return false;
    return one.second.find('/', one.second.find('@')) != std::string_view::npos;
  };
  if (std::any_of(url.query.begin(), url.query.end(), ends_login)) return;
  Url given;
  for (auto& option : std::exchange(url.query, {})) {
    if (option.first == "password")
      url.password = option.second;
    else if (!is_tuning_option(option.first, kIgnoredServerDriverOptions))
      given.query.push_back(std::move(option));
  }
  if (url.scheme.starts_with("postgres")) return translate_for_postgres(given, dialect, url);
  translate_for_mysql(given, dialect, url);
}

}  // namespace waybill
