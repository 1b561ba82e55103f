// Parses a broker's URL into Settings, and defines the options that all brokers share: format, timeouts, login and TLS.

#include <arpa/inet.h>

#include <algorithm>
#include <array>
#include <map>
#include <mutex>

#include "core/internal/password_file.hpp"
#include "core/internal/text.hpp"
#include "core/internal/text_file.hpp"
#include "waybill/transports/broker.hpp"

namespace waybill::brokers {
namespace {

constexpr std::array<OptionSpec, 2> kCommonProducerOptions{{
    {"mode", OptionType::choice, "binary",
     "the message's format. binary: CloudEvents attributes as headers; structured: one JSON object; minimal: only "
     "payload and id; debezium, debezium-json: as Debezium's outbox router with StringConverter or JsonConverter",
     "binary|structured|minimal|debezium|debezium-json"},
    {"in_flight", OptionType::integer, "1000",
     "how many messages a worker may have sent that the broker has not yet confirmed; only one for each aggregate, "
     "except with Kafka, unless pipeline=no",
     "1..10000"},
}};
constexpr std::array<OptionSpec, 6> kCommonConsumerOptions{{
    {"accept", OptionType::choice, "events",
     "what becomes of a raw message (one not in an event format). events: a dead event; any: a normal event; minimal, "
     "debezium: it is read as the format of that name, see mode= of the destination",
     "events|any|minimal|debezium"},
    {"number", OptionType::text, "",
     "the event number for a raw message, such as {header.id}; empty: its topic and position in the broker, or a "
     "random number if the broker has no positions"},
    {"type", OptionType::text, "",
     "the event type for a raw message, such as {body.kind}; empty: its routing key or tag, or else its topic"},
    {"aggregate_type", OptionType::text, "", "the aggregate type for a raw message; empty: the topic"},
    {"aggregate_id", OptionType::text, "",
     "the aggregate id for a raw message; empty: its key, or else its routing key, or else its topic"},
    {"in_flight", OptionType::integer, "500", "the most messages that are stored in one transaction", "1..10000"},
}};
constexpr std::array<OptionSpec, 4> kConnectionOptions{{
    {"timeout", OptionType::duration, "4s",
     "how long to wait for an answer from the broker before it counts as unavailable", "10ms..1h"},
    {"connect_timeout", OptionType::duration, "3s", "how long to try to connect and log in", "10ms..10m"},
    {"password_file", OptionType::text, "", "file whose first line is the password"},
    detail::kPasswordCommandOption,
}};
constexpr std::array<OptionSpec, 5> kBrokerTlsOptions{{
    {"tls", OptionType::boolean, "no",
     "use TLS; the schemes amqps:, mqtts: and rediss: always use TLS. A password leaves the machine without it only if "
     "the URL says tls=no"},
    {"ca_file", OptionType::text, "", "PEM file of the authorities to trust instead of the system's"},
    {"client_cert_file", OptionType::text, "", "PEM file of the certificate for mutual TLS"},
    {"client_key_file", OptionType::text, "", "PEM file of the client certificate's private key"},
    {"verify", OptionType::boolean, "yes", "check the broker's certificate"},
}};

std::string checked_pem_file_path(const Options& given, const std::string& option) {
  const std::string& path = given.text(option);
  if (!path.empty() && read_text_file(path, option).find("-----BEGIN ") == std::string::npos)
    throw ConfigError(option + ": '" + path + "' is not a PEM file");
  return path;
}

Tls read_tls(const Options& given, bool by_scheme) {
  if (by_scheme && given.given("tls") && !given.boolean("tls")) throw ConfigError("tls=no contradicts the scheme");
  Tls tls{by_scheme || given.boolean("tls"), given.boolean("verify"), checked_pem_file_path(given, "ca_file"),
          checked_pem_file_path(given, "client_cert_file"), checked_pem_file_path(given, "client_key_file")};
  if (tls.cert_file.empty() != tls.key_file.empty())
    throw ConfigError("client_cert_file and client_key_file need each other");
  // A user who names a certificate expects the password to travel encrypted.
  if (!tls.on && (given.given("verify") || !tls.ca_file.empty() || !tls.cert_file.empty()))
    throw ConfigError("ca_file, client_cert_file and verify need TLS; add tls=yes");
  return tls;
}

std::vector<Host> read_host_list(const Url& url, std::uint16_t port) {
  if (url.host.find(',') == std::string::npos) return {{url.host, url.port.value_or(port)}};
  std::vector<Host> hosts;
  for (std::string_view rest = url.host; !rest.empty();) {
    const Url one = Url::parse("tcp://" + std::string{detail::cut_word(rest, ',')});
    hosts.push_back({one.host, one.port.value_or(port)});
  }
  return hosts;
}

bool is_loopback(const Host& host) {
  in_addr address{};
  if (::inet_pton(AF_INET, host.name.c_str(), &address) == 1) return ntohl(address.s_addr) >> 24U == IN_LOOPBACKNET;
  return host.name == "localhost" || host.name == "::1";
}

/// A broker without the option `tls` only signs with its secret, and so does SCRAM.
void require_protected_password(const Broker& broker, const Url& url, const Settings& settings) {
  if (broker.tls_port == 0 || settings.tls.on || settings.options.given("tls")) return;
  const std::string* sasl = url.option("sasl");
  const std::string mechanism = sasl == nullptr ? "" : settings.options.text("sasl");
  const bool is_token = !settings.user.empty() && (url.scheme == "nats" || url.scheme == "redis");
  const bool sends_secret = !settings.password.empty() || settings.options.given("password_command") || is_token ||
                            mechanism == "oauthbearer";
  if (sends_secret && !mechanism.starts_with("scram") && !std::ranges::all_of(settings.hosts, is_loopback))
    throw ConfigError("'" + url.redacted() +
                      "' would send its password over the network in clear text; add tls=yes, or tls=no to allow that");
}

/// A broker's check asks only whether there is a password, so a command need not run for it.
Settings with_placeholder_password(Settings settings) {
  if (settings.options.given("password_command")) settings.password = "from the command";
  return settings;
}

}  // namespace

std::span<const OptionSpec> options_of(const Broker& broker, Role role) {
  // Options and registries keep views of a table, so it must live as long as the program.
  static std::mutex mutex;
  static auto& tables = *new std::map<std::pair<const Broker*, Role>, std::vector<OptionSpec>>;
  const std::lock_guard lock(mutex);
  std::vector<OptionSpec>& table = tables[{&broker, role}];
  if (!table.empty()) return table;
  const auto add = [&](std::span<const OptionSpec> more) { table.insert(table.end(), more.begin(), more.end()); };
  add(role == Role::producer ? broker.producer.options : broker.consumer.options);
  role == Role::producer ? add(kCommonProducerOptions) : add(kCommonConsumerOptions);
  add(kConnectionOptions);
  if (broker.tls_port != 0) add(kBrokerTlsOptions);
  for (OptionSpec& spec : table)
    if (broker.tls_by_default && spec.name == "tls") spec = {"tls", OptionType::boolean, "yes", "use TLS"};
  return table;
}

Settings settings_of(const Broker& broker, Role role, const Url& url) {
  const bool sends = role == Role::producer;
  if (!sends && broker.consumer.connect == nullptr)
    throw ConfigError(std::string{broker.name} + " is only a destination; Waybill can't consume from it");
  const auto lacking = [&](const std::string& what) {
    std::string_view usage = sends ? broker.producer.usage : broker.consumer.usage;
    if (const std::size_t login = usage.find("@]"); login != std::string_view::npos)
      usage.remove_prefix(login + 2);  // Leave out `[USER@]`, which would be redacted like a real login.
    return ConfigError("'" + url.redacted() + "' names no " + what + "; write " + url.scheme + "://" +
                       std::string{usage});
  };
  Settings settings{Options(url, options_of(broker, role))};
  const Options& given = settings.options;
  if (broker.tls_port != 0) settings.tls = read_tls(given, url.scheme == broker.tls_scheme);
  settings.hosts = read_host_list(url, settings.tls.on ? broker.tls_port : broker.port);
  for (const Host& host : settings.hosts)
    if (host.name.empty() || host.name.find('*') != std::string::npos || host.port == 0) throw lacking("host");
  settings.path = url.path.substr(url.path.empty() ? 0 : 1);
  if (settings.path.empty() && broker.topic_option.empty()) throw lacking("topic");
  if (!sends && settings.path.find("{topic}") != std::string::npos) throw lacking("topic but a placeholder");
  settings.user = url.user;
  settings.password = detail::password_in(url, given).value_or("");
  settings.connect_timeout = given.duration("connect_timeout");
  settings.timeout = given.duration("timeout");
  settings.in_flight = static_cast<std::size_t>(given.integer("in_flight"));
  if (const auto check = sends ? broker.producer.check : broker.consumer.check)
    check(with_placeholder_password(settings));
  require_protected_password(broker, url, settings);
  return settings;
}

void run_password_command(Settings& settings) try {
  if (const std::string& command = settings.options.text("password_command"); !command.empty())
    settings.password = detail::password_from_command(command, settings.connect_timeout);
} catch (const ConfigError& error) {
  throw TransportError(error.what());
}

}  // namespace waybill::brokers
