// `mysql://user[:password]@host[:port]/database?options`.

#include <array>
#include <cstdlib>

#include "common/time_zone.hpp"
#include "waybill/backends/mysql.hpp"
#include "waybill/text_file.hpp"

namespace waybill {
namespace {

constexpr const char* kPasswordVariable = "WAYBILL_MYSQL_PASSWORD";

constexpr std::array<OptionSpec, 13> kMysqlOptions{{
    {"password_file", OptionType::text, "", "file whose first line is the password; else WAYBILL_MYSQL_PASSWORD"},
    {"socket", OptionType::text, "", "path of the server's Unix socket, instead of host and port"},
    {"tls", OptionType::choice, "preferred",
     "off; preferred: when the server offers it; required; verify: and check host and certificate",
     "off|preferred|required|verify"},
    {"tls_ca", OptionType::text, "", "PEM file of the authority that signed the server's certificate"},
    {"connect_timeout", OptionType::duration, "5s", "how long to try to connect", "1s..10m"},
    {"timeout", OptionType::duration, "30s", "how long to wait for the answer to a statement", "1s..1h"},
    {"table", OptionType::text, "",
     "deliver from your own table: biz_message_event, domain_event_outbox, outbox, debezium, modulith, cap, "
     "masstransit, or that of [table] in --config"},
    {"max_payload", OptionType::bytes, "1MiB", "largest event_payload", "1..1GiB"},
    {"indexes", OptionType::choice, "full",
     "init: full: also indexes for questions on big tables; lean: what delivery needs", "full|lean"},
    {"attempts", OptionType::integer, "10000", "failed deliveries remembered, for `show`; 0: none", "0..1000000"},
    {"payload", OptionType::choice, "json",
     "init: json (MySQL orders keys anew, rounds long numbers), or text: the payload's bytes are kept", "json|text"},
    {"existing", OptionType::choice, "deliver",
     "first init of your own table without a status: deliver the rows that are there, or skip them", "deliver|skip"},
    {"time_zone", OptionType::text, "",
     "zone in which other programs write times, as Asia/Shanghai or +08:00; the database remembers it"},
}};

constexpr std::array<std::pair<std::string_view, MysqlTls>, 4> kTls{{{"off", MysqlTls::off},
                                                                     {"preferred", MysqlTls::preferred},
                                                                     {"required", MysqlTls::required},
                                                                     {"verify", MysqlTls::verify}}};

std::string first_line_of(const std::string& path) {
  const std::string text = read_text_file(path, "password_file");
  if (text.empty()) throw ConfigError("password_file '" + path + "' is empty");
  return text.substr(0, text.find('\n'));
}

std::string password_of(const Url& url, const Options& given) {
  if (url.password && given.given("password_file"))
    throw ConfigError("'" + url.redacted() + "': a password and a password_file; leave one out");
  if (url.password) return *url.password;
  if (given.given("password_file")) return first_line_of(given.text("password_file"));
  const char* variable = std::getenv(kPasswordVariable);
  return variable == nullptr ? "" : variable;
}

std::string database_of(const Url& url) {
  const std::string name = url.path.substr(url.path.starts_with('/') ? 1 : 0);
  if (name.empty() || name.find('/') != std::string::npos)
    throw ConfigError("'" + url.redacted() + "': name one database; write mysql://user@host/database");
  return name;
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
  options.host = url.host;
  options.port = url.port.value_or(3306);
  options.user = url.user;
  options.password = password_of(url, given);
  options.database = database_of(url);
  for (const auto& [name, tls] : kTls)
    if (given.text("tls") == name) options.tls = tls;
  options.tls_ca = given.text("tls_ca");
  options.connect_timeout = given.duration("connect_timeout");
  options.timeout = given.duration("timeout");
  options.limits.max_payload_bytes = static_cast<std::size_t>(given.bytes("max_payload"));
  options.table = chosen_table(given.text("table"), context.table);
  if (options.table && given.text("existing") == "skip") options.table->skip_existing = true;
  options.full_indexes = given.text("indexes") == "full";
  options.attempts = static_cast<std::uint32_t>(given.integer("attempts"));
  options.text_payload = given.text("payload") == "text";
  options.time_zone = given.text("time_zone");
  (void)backends::TimeZone::named(options.time_zone);
  options.mode = context.mode;
  options.clock = context.clock;
  options.log = context.log;
  return options;
}

}  // namespace waybill
