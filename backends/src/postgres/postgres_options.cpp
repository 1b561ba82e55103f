// Reads `postgres://user[:password]@host[:port][,host[:port]]/database?options`.

#include <algorithm>
#include <array>

#include "common/text_lists.hpp"
#include "components.hpp"
#include "core/internal/password_file.hpp"
#include "sql/remote/remote_options.hpp"
#include "sql/sql_template.hpp"
#include "waybill/backends/postgres.hpp"

namespace waybill {
namespace {

constexpr std::array<OptionSpec, 14> kOwnOptions{{
    backends::kPresetOption,
    {"schema", OptionType::text, "", "schema of the tables; by default the role's search_path decides"},
    {"password_file", OptionType::text, "",
     "file whose first line is the password; without it, PGPASSWORD or .pgpass is read"},
    detail::kPasswordCommandOption,
    {"cleartext", OptionType::choice, "auto",
     "whether the server may ask for the password itself, as for IAM, PAM and LDAP. auto: only with "
     "sslmode=verify-full "
     "or verify-ca, or a socket",
     "auto|yes"},
    {"timeout", OptionType::duration, "30s", "how long to wait for the answer to a statement", "1s..1h"},
    backends::kTableOption,
    backends::kLayoutOption,
    remote::kConvertOption,
    backends::kMaxPayloadOption,
    {"indexes", OptionType::choice, "lean",
     "init: lean creates the indexes that delivery needs; full adds indexes for searching big tables", "full|lean"},
    remote::kAttemptsOption,
    backends::kExistingOption,
    {"time_zone", OptionType::text, "",
     "time zone of the `timestamp` columns of an existing table, such as Asia/Shanghai or +08:00"},
}};

/// These are passed on to libpq, which checks their values.
// clang-format off
constexpr std::array<std::string_view, 37> kLibpqOptions{
    "host", "hostaddr", "port", "user", "dbname", "passfile", "service", "options", "application_name",
    "connect_timeout", "target_session_attrs", "load_balance_hosts", "sslmode", "sslrootcert", "sslcert", "sslkey",
    "sslcrl", "sslsni", "sslnegotiation", "channel_binding", "require_auth", "gssencmode", "krbsrvname", "keepalives",
    "keepalives_idle", "keepalives_interval", "keepalives_count", "tcp_user_timeout", "sslpassword", "sslcrldir",
    "sslcertmode", "ssl_min_protocol_version", "ssl_max_protocol_version", "requirepeer", "gsslib", "gssdelegation",
    "fallback_application_name"};
// clang-format on

constexpr auto kPostgresOptions = [] {
  std::array<OptionSpec, kOwnOptions.size() + kLibpqOptions.size()> all{};
  auto* next = std::copy(kOwnOptions.begin(), kOwnOptions.end(), all.begin());
  for (const std::string_view name : kLibpqOptions)
    *next++ = {name, OptionType::text, "", "passed on to libpq, PostgreSQL's client library"};
  return all;
}();

void add_parameter(std::string& connection, std::string_view key, std::string value) {
  if (value.empty()) return;
  for (const std::string mark : {"\\", "'"}) value = backends::replaced_everywhere(std::move(value), mark, "\\" + mark);
  connection.append(key).append("='").append(value).append("' ");
}

/// libpq takes several servers as one list of hosts and one of ports.
void add_hosts(std::string& connection, const Url& url) {
  if (url.host.find(',') == std::string::npos) {
    add_parameter(connection, "host", percent_decode(url.host).value_or(url.host));
    return add_parameter(connection, "port", url.port ? std::to_string(*url.port) : "");
  }
  std::vector<std::string> hosts;
  std::vector<std::string> ports;
  for (const std::string& one : backends::split_at(url.host, ",")) {
    const Url server = Url::parse("postgres://" + one);
    hosts.push_back(percent_decode(server.host).value_or(server.host));
    ports.push_back(std::to_string(server.port.value_or(5432)));
  }
  add_parameter(connection, "host", backends::list_of(hosts, ","));
  add_parameter(connection, "port", backends::list_of(ports, ","));
}

}  // namespace

std::span<const OptionSpec> postgres_option_specs() noexcept { return kPostgresOptions; }

PostgresOptions postgres_options(const Url& url, const OpenContext& context) {
  const Options given(url, kPostgresOptions);
  PostgresOptions options;
  add_hosts(options.connection, url);
  add_parameter(options.connection, "user", url.user);
  add_parameter(options.connection, "password", detail::password_in(url, given).value_or(""));
  add_parameter(options.connection, "dbname", url.path.substr(url.path.starts_with('/') ? 1 : 0));
  for (const std::string_view name : kLibpqOptions) add_parameter(options.connection, name, given.text(name));
  options.schema = given.text("schema");
  options.timeout = given.duration("timeout");
  options.password_file = given.text("password_file");
  options.password_command = given.text("password_command");
  options.cleartext = given.text("cleartext") == "yes";
  options.convert = given.boolean("convert");
  backends::read_shared_options(url, given, context, options);
  return options;
}

extern "C" void waybill_component_postgres(backends::Components& components) {
  for (const char* scheme : {"postgres", "postgresql"})
    components.registry.add(
        scheme,
        {[](const Url& url, const OpenContext& context) { return open_postgres(postgres_options(url, context)); },
         std::string(scheme) + "://USER@HOST[:PORT]/DATABASE", "PostgreSQL", postgres_option_specs()});
}

}  // namespace waybill
