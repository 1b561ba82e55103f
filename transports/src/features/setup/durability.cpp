// Checks a broker's URL and settings for ways in which a confirmed message can still be lost. `waybill setup` and
// `doctor` report the findings.

#include "brokers/durability.hpp"

#include "core/internal/quoting.hpp"
#include "core/internal/text.hpp"
#include "waybill/transports/broker.hpp"
#include "waybill/transports/survey.hpp"
#ifdef WAYBILL_WITH_SHAPING
#include "features/shaping/shaping.hpp"
#endif

namespace waybill::brokers {
namespace {

// QoS 1, publisher confirms, persistent delivery and acks=all are not looked for: no URL can turn them off.
void check_url_durability(std::string_view scheme, const Options& options, DurabilityReport& report) {
  if (scheme == "redis" && options.integer("maxlen") > 0)
    report.warn("maxlen deletes a stream's oldest entries, read or not", "leave it out, and XTRIM what has been read");
  if (scheme == "nats" && !options.text("message_id").empty() &&
      options.text("message_id").find("{event_no}") == std::string::npos)
    report.warn("message_id lacks {event_no}, so a stream confirms different events as duplicates, and drops them",
                "add {event_no} to it");
  if (scheme == "amqp" && options.text("no_subscriber") == "deliver")
    report.warn("with no_subscriber=deliver, a message that no queue takes is dropped", "leave the option out");
  if (scheme == "amqp") report.note("a message survives a restart only in a durable queue, which AMQP can't ask about");
  if (scheme == "sns") report.note("a topic without subscriptions confirms a message and drops it; that is not asked");
  if (scheme != "mqtt") return;
  if (options.text("version") != "5")
    report.warn("MQTT 3.1.1 can't refuse a message, so a broker may confirm one for a forbidden topic, and drop it",
                "use MQTT 5 if the broker has it");
  else if (options.text("no_subscriber") == "deliver" && !options.boolean("retain"))
    report.warn("with no_subscriber=deliver, a message that nobody subscribes to is dropped", "leave the option out");
  report.note("a message survives a crash only if the broker has saved it, which MQTT can't ask about");
}

using DurabilityCheck = void (*)(const Settings&, DurabilityReport&);

// The list is not part of Broker, so that a program without `setup` does not link these functions.
DurabilityCheck durability_check_for([[maybe_unused]] std::string_view scheme) {
#ifdef WAYBILL_WITH_KAFKA
  if (scheme == "kafka") return check_kafka_durability;
#endif
#ifdef WAYBILL_WITH_NATS
  if (scheme == "nats") return check_nats_durability;
#endif
#ifdef WAYBILL_WITH_REDIS
  if (scheme == "redis") return check_redis_durability;
#endif
#ifdef WAYBILL_WITH_ROCKETMQ
  if (scheme == "rocketmq") return check_rocketmq_durability;
#endif
  return nullptr;
}

void check_broker_durability(const Broker& broker, Url url, DurabilityReport& report) try {
#ifdef WAYBILL_WITH_SHAPING
  transports::check_and_remove_shaping(url);
#endif
  Settings settings = settings_of(broker, Role::producer, url);
  check_url_durability(broker.scheme, settings.options, report);
  const DurabilityCheck examine = durability_check_for(broker.scheme);
  if (examine == nullptr) return;
  run_password_command(settings);
  examine(settings, report);
  if (report.findings.empty()) report.note("no setting was found that loses a confirmed message");
} catch (const TransportError& error) {
  report.note(std::string{"not examined: "} + error.what());
} catch (const ConfigError& error) {  // A file or a library may be only where the relay runs.
  report.note(std::string{"not examined: "} + error.what());
}

}  // namespace

std::string glob_of_address(std::string_view address) {
  std::string glob{address.substr(0, address.find('{'))};
  for (address.remove_prefix(glob.size()); !address.empty();) {
    detail::cut_word(address, '}');
    glob.append("*").append(detail::cut_word(address, '{'));
  }
  return glob;
}

}  // namespace waybill::brokers

namespace waybill {

std::vector<Finding> durability_findings(std::string_view text) {
  const brokers::Broker* broker = brokers::find_broker(text.substr(0, text.find(':')));
  if (broker == nullptr) return {};
  const Url url = Url::parse(text);
  brokers::DurabilityReport report;
  brokers::check_broker_durability(*broker, url, report);
  const std::string where =
      std::string{broker->name} + " at " + url.host + (url.port ? ':' + std::to_string(*url.port) : "");
  for (Finding& finding : report.findings) finding.detail = printable_line(where + ": " + finding.detail);
  return std::move(report.findings);
}

}  // namespace waybill
