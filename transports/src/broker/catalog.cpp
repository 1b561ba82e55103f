
#include <string>
#include <vector>

#include "waybill/transports/broker.hpp"

namespace waybill::brokers {

std::span<const Broker* const> builtin_brokers() {
  static const auto& kBuilt = *new std::vector<const Broker*>{
#ifdef WAYBILL_WITH_AMQP
      &amqp_broker(),
#endif
#ifdef WAYBILL_WITH_KAFKA
      &kafka_broker(),
#endif
#ifdef WAYBILL_WITH_MQTT
      &mqtt_broker(),
#endif
#ifdef WAYBILL_WITH_NATS
      &nats_broker(),
#endif
#ifdef WAYBILL_WITH_REDIS
      &redis_broker(),
#endif
#ifdef WAYBILL_WITH_ROCKETMQ
      &rocketmq_broker(),
#endif
#ifdef WAYBILL_WITH_AWS
      &sns_broker(),      &sqs_broker(),
#endif
  };
  return kBuilt;
}

const Broker* find_broker(std::string_view scheme) {
  for (const Broker* broker : builtin_brokers())
    if (!scheme.empty() && (scheme == broker->scheme || scheme == broker->tls_scheme)) return broker;
  return nullptr;
}

const Broker& broker_of(const Url& url) {
  if (const Broker* broker = find_broker(url.scheme)) return *broker;
  std::string known;
  for (const Broker* broker : builtin_brokers()) known.append(known.empty() ? "" : ", ").append(broker->scheme);
  throw ConfigError("'" + redacted_with_unknown(url, {}) +
                    "' names no broker; this build knows: " + (known.empty() ? "none" : known));
}

}  // namespace waybill::brokers
