// `mysql://user[:password]@host[:port][,host[:port]]/database?options`.

#include <array>
#include <cstdlib>
#include <tuple>

#include "components.hpp"
#include "core/internal/password_file.hpp"
#include "core/internal/text.hpp"
#include "sql/remote/remote_options.hpp"
#include "waybill/backends/mysql.hpp"

namespace waybill {
namespace {

constexpr const char* kPasswordVariable = "WAYBILL_MYSQL_PASSWORD";

constexpr std::array<OptionSpec, 20> kMysqlOptions{{
    backends::kPresetOption,
    {"password_file", OptionType::text, "",
     "file whose first line is the password; without it, the variable WAYBILL_MYSQL_PASSWORD is read"},
    detail::kPasswordCommandOption,
    {"socket", OptionType::text, "", "path of the server's Unix socket, instead of host and port"},
    {"tls", OptionType::choice, "preferred",
     "preferred: use TLS if the server offers it; required: always use TLS; verify: also check the certificate and "
     "host name",
     "off|preferred|required|verify"},
    {"tls_ca", OptionType::text, "",
     "PEM file of the authority that signed the server's certificate; it makes required the default of tls"},
    {"client_cert_file", OptionType::text, "",
     "PEM file of the client certificate; it makes required the default of tls"},
    {"client_key_file", OptionType::text, "", "PEM file of the client certificate's private key"},
    {"cleartext", OptionType::choice, "auto",
     "whether the server may ask for the password itself, as for IAM, PAM and LDAP. auto: only with tls=verify or a "
     "socket",
     "auto|yes|no"},
    {"connect_timeout", OptionType::duration, "5s", "how long to try to connect", "1s..10m"},
    {"timeout", OptionType::duration, "30s", "how long to wait for the answer to a statement", "1s..1h"},
    backends::kTableOption,
    backends::kLayoutOption,
    remote::kConvertOption,
    backends::kMaxPayloadOption,
    {"indexes", OptionType::choice, "lean",
     "init: lean creates the indexes that delivery needs; full adds indexes for searching big tables", "full|lean"},
    remote::kAttemptsOption,
    {"payload", OptionType::choice, "text",
     "init: the payload column's type. With json, MySQL reorders keys and rounds long numbers; text keeps the exact "
     "bytes",
     "json|text"},
    backends::kExistingOption,
    {"time_zone", OptionType::text, "",
     "time zone in which your applications write the outbox's times, such as Asia/Shanghai or +08:00; a store "
     "remembers the zone"},
}};

constexpr std::array<std::pair<std::string_view, MysqlTls>, 4> kTls{{{"off", MysqlTls::off},
                                                                     {"preferred", MysqlTls::preferred},
                                                                     {"required", MysqlTls::required},
                                                                     {"verify", MysqlTls::verify}}};

std::string password_of(const Url& url, const Options& given) {
  if (const auto password = detail::password_in(url, given)) return *password;
  const char* variable = std::getenv(kPasswordVariable);
  return variable == nullptr ? "" : variable;
}

std::string database_of(const Url& url) {
  const std::string name = url.path.substr(url.path.starts_with('/') ? 1 : 0);
  if (name.empty() || name.find('/') != std::string::npos)
    throw ConfigError("'" + url.redacted() + "': name one database; write mysql://user@host/database");
  return name;
}

void read_hosts(const Url& url, MysqlOptions& options) {
  constexpr std::uint16_t kUsualPort = 3306;
  options.host = url.host;
  options.port = url.port.value_or(kUsualPort);
  if (url.host.find(',') == std::string::npos) return;
  if (!options.socket.empty()) throw ConfigError("'" + url.redacted() + "': give several hosts or a socket, not both");
  auto& hosts = options.other_hosts;
  for (const std::string_view one : detail::split_at(',', url.host)) {
    const Url server = Url::parse("mysql://" + std::string(one));
    hosts.emplace_back(server.host, server.port.value_or(kUsualPort));
  }
  std::tie(options.host, options.port) = hosts.front();
  hosts.erase(hosts.begin());
}

void read_tls_options(const Options& given, MysqlOptions& options) {
  for (const auto& [name, tls] : kTls)
    if (given.text("tls") == name) options.tls = tls;
  options.tls_ca = given.text("tls_ca");
  options.client_cert_file = given.text("client_cert_file");
  options.client_key_file = given.text("client_key_file");
  const bool has_certificate = !options.client_cert_file.empty();
  if (has_certificate == options.client_key_file.empty())
    throw ConfigError("client_cert_file and client_key_file need each other");
  // A user who names a certificate expects TLS.
  if (!given.given("tls") && (has_certificate || !options.tls_ca.empty())) options.tls = MysqlTls::required;
  if (!has_certificate) return;
  if (options.tls == MysqlTls::off) throw ConfigError("client_cert_file needs TLS; leave out tls=off");
  (void)read_text_file(options.client_cert_file, "client_cert_file");
  // OpenSSL would ask for the passphrase on the terminal, and wait.
  if (read_text_file(options.client_key_file, "client_key_file").find("ENCRYPTED") != std::string::npos)
    throw ConfigError("client_key_file: the key has a passphrase; `openssl pkey` writes a copy without one");
}

}  // namespace

std::span<const OptionSpec> mysql_option_specs() noexcept { return kMysqlOptions; }

MysqlOptions mysql_options(const Url& url, const OpenContext& context) {
  const Options given(url, kMysqlOptions);
  MysqlOptions options;
  options.socket = given.text("socket");
  if (url.host.empty() && options.socket.empty())
    throw ConfigError("'" + url.redacted() +
                      "': the host is missing; write mysql://user@host/database, or give socket=PATH");
  read_hosts(url, options);
  options.user = url.user;
  options.password = password_of(url, given);
  options.database = database_of(url);
  read_tls_options(given, options);
  if (const std::string& choice = given.text("cleartext"); choice != "auto") options.cleartext = choice == "yes";
  options.connect_timeout = given.duration("connect_timeout");
  options.text_payload = given.text("payload") == "text";
  options.timeout = given.duration("timeout");
  options.password_file = given.text("password_file");
  options.password_command = given.text("password_command");
  options.convert = given.boolean("convert");
  backends::read_shared_options(url, given, context, options);
  return options;
}

extern "C" void waybill_component_mysql(backends::Components& components) {
  for (const char* scheme : {"mysql", "mariadb"})
    components.registry.add(
        scheme, {[](const Url& url, const OpenContext& context) { return open_mysql(mysql_options(url, context)); },
                 std::string(scheme) + "://USER@HOST[:PORT]/DATABASE", "MySQL or MariaDB", mysql_option_specs()});
}

}  // namespace waybill
