// `mysql://user[:password]@host[:port][,host[:port]]/database?options`.

#include <array>
#include <cstdlib>
#include <tuple>

#include "remote/remote_options.hpp"
#include "waybill/backends/mysql.hpp"
#include "waybill/detail/text.hpp"

namespace waybill {
namespace {

constexpr const char* kPasswordVariable = "WAYBILL_MYSQL_PASSWORD";

constexpr std::array<OptionSpec, 16> kMysqlOptions{{
    backends::kPresetOption,
    {"password_file", OptionType::text, "",
     "file whose first line is the password; without it, the variable WAYBILL_MYSQL_PASSWORD is read"},
    {"socket", OptionType::text, "", "path of the server's Unix socket, instead of host and port"},
    {"tls", OptionType::choice, "preferred",
     "preferred: use TLS if the server offers it; required: always use TLS; verify: also check the certificate and "
     "host name",
     "off|preferred|required|verify"},
    {"tls_ca", OptionType::text, "", "PEM file of the authority that signed the server's certificate"},
    {"connect_timeout", OptionType::duration, "5s", "how long to try to connect", "1s..10m"},
    {"timeout", OptionType::duration, "30s", "how long to wait for the answer to a statement", "1s..1h"},
    backends::kTableOption,
    backends::kLayoutOption,
    remote::kConvertOption,
    backends::kMaxPayloadOption,
    {"indexes", OptionType::choice, "full",
     "init: lean creates the indexes that delivery needs; full adds indexes for searching big tables", "full|lean"},
    remote::kAttemptsOption,
    {"payload", OptionType::choice, "json",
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
  if (const auto password = remote::password_in(url, given)) return *password;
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
  for (const auto& [name, tls] : kTls)
    if (given.text("tls") == name) options.tls = tls;
  options.tls_ca = given.text("tls_ca");
  options.connect_timeout = given.duration("connect_timeout");
  options.text_payload = given.given("payload") ? given.text("payload") == "text" : given.given("preset");
  options.timeout = given.duration("timeout");
  options.password_file = given.text("password_file");
  options.convert = given.boolean("convert");
  backends::read_shared_options(url, given, context, options);
  return options;
}

}  // namespace waybill
