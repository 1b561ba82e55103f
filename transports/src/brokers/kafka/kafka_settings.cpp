// Vets the librdkafka settings that a URL passes on (`librdkafka` and `librdkafka_file`). It refuses those that could
// lose or reorder events, and those for which the URL has an option of its own.

#include <algorithm>
#include <array>

#include "brokers/kafka/kafka_api.hpp"
#include "core/internal/text.hpp"
#include "core/internal/text_file.hpp"
#include "waybill/routing.hpp"

namespace waybill::brokers {
namespace {

struct GuardedProperty {
  std::string_view name_globs;           ///< globs, aliases included
  std::string_view allowed_value_globs;  ///< globs of the values that do no harm
  std::string_view refusal_reason;
};

constexpr std::array<GuardedProperty, 25> kGuardedProperties{{
    {"acks request.required.acks", "all -1", "an event is delivered only when all replicas in sync have it"},
    {"enable.idempotence", "true", "without it the library's own retries repeat and reorder records"},
    {"transactional.id", "", "records would wait for a transaction that nobody commits"},
    {"retries message.send.max.retries message.timeout.ms delivery.timeout.ms", "",
     "a record that is given up alone leaves a gap in its partition; use the option timeout"},
    {"delivery.report.only.error", "false", "no event would ever be confirmed"},
    {"queuing.strategy", "fifo", "records would change their order"},
    {"partitioner", "murmur2 murmur2_random consistent consistent_random fnv1a fnv1a_random",
     "the events of an aggregate keep their order only if their key chooses the partition"},
    {"queue.buffering.max.messages queue.buffering.max.kbytes", "",
     "a full queue would stop the route; use the option in_flight"},
    {"topic.metadata.propagation.max.ms topic.blacklist", "", "one topic would hold up the others in silence"},
    {"topic.metadata.refresh.interval.ms", "1* 2* 3* 4* 5* 6* 7* 8* 9*", "new partitions would never be found"},
    {"api.version.request", "true", "the old protocol has neither headers nor idempotence"},
    {"enable.auto.commit auto.commit.enable", "false", "messages would be acknowledged before they are stored"},
    {"auto.offset.reset", "", "messages would be skipped in silence; use the option from"},
    {"offset.store.method", "broker", "the group would not know its place"},
    {"enable.partition.eof", "true", "the end of a partition would not be noticed"},
    {"partition.assignment.strategy", "range roundrobin range,roundrobin roundrobin,range",
     "Waybill takes over its partitions all at once, as range and roundrobin hand them out"},
    {"group.protocol group.protocol.type", "", "Waybill is a consumer of the classic group protocol"},
    {"group.id", "", "use the option group"},
    {"bootstrap.servers metadata.broker.list", "", "the URL names the brokers"},
    {"compression.type compression.codec", "", "use the option compression"},
    {"security.protocol enable.ssl.certificate.verification ssl.endpoint.identification.algorithm ssl.ca.location "
     "ssl.certificate.location ssl.key.location",
     "", "use the options tls, verify, ca_file, client_cert_file and client_key_file"},
    {"sasl.* enable.sasl.*", "", "use the URL's user, and the options sasl, password_file and token_*"},
    {"plugin.library.paths", "", "a plugin can change any setting and any record"},
    {"enabled_events internal.termination.signal", "", "Waybill would not get the library's reports"},
    {"debug log.queue", "", "the library's log is not written, because it may hold secrets"},
}};

bool matches_any_glob(std::string_view word, std::string_view globs) {
  while (!globs.empty())
    if (glob_match(detail::cut_word(globs), word)) return true;
  return false;
}

/// Returns why the setting is refused, or "" if it may be passed on.
std::string_view property_refusal_reason(std::string_view name, std::string_view value, const Settings& settings) {
  // The library takes a topic's setting with this prefix too.
  const std::string_view bare = name.starts_with("topic.") ? name.substr(6) : name;
  for (const GuardedProperty& guarded : kGuardedProperties)
    if (matches_any_glob(name, guarded.name_globs) || matches_any_glob(bare, guarded.name_globs))
      return matches_any_glob(value, guarded.allowed_value_globs) ? "" : guarded.refusal_reason;
  if (name == "ssl.ca.pem" && !settings.tls.ca_file.empty()) return "it would be trusted beside ca_file";
  return name.starts_with("ssl.") && !settings.tls.on ? "it needs TLS; add tls=yes" : "";
}

void read_properties(const std::string& text, bool of_file, const Settings& settings, KafkaProperties& properties) {
  const std::string option = of_file ? "librdkafka_file" : "librdkafka";
  std::size_t number = 0;
  for (const std::string_view line : detail::split_at(of_file ? '\n' : ';', text)) {
    ++number;
    std::string_view entry = detail::trim(line, " \t");
    if (entry.empty() || entry.starts_with('#')) continue;
    const std::string name{detail::trim(detail::cut_word(entry, '='), " \t")};
    const std::string_view value = detail::trim(entry, " \t");
    // The pair is not shown, since it may be the rest of a secret.
    if (name.empty() || value.empty() ||
        name.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789._") != std::string::npos)
      throw ConfigError(option + (of_file ? ": line " : ": setting ") + std::to_string(number) + " is not NAME=VALUE");
    std::string_view objection = property_refusal_reason(name, value, settings);
    if (objection.empty() && !of_file && matches_any_glob(name, "*password* *secret* ssl.key.pem"))
      objection = "the URL is shown in logs; put it into a librdkafka_file";
    if (!objection.empty()) throw ConfigError(option + ": " + name + " is refused: " + std::string{objection});
    properties.emplace_back(name, value);
  }
}

}  // namespace

KafkaProperties user_librdkafka_properties(const Settings& settings) {
  KafkaProperties properties;
  if (const std::string& file = settings.options.text("librdkafka_file"); !file.empty())
    read_properties(read_text_file(file, "librdkafka_file"), true, settings, properties);
  read_properties(settings.options.text("librdkafka"), false, settings, properties);
  return properties;
}

}  // namespace waybill::brokers
