// Kafka's URL.

#include <array>

#include "kafka/kafka_client.hpp"

namespace waybill::brokers {
namespace {

constexpr OptionSpec kKafkaSasl{"sasl", OptionType::choice, "plain", "how the URL's user logs in",
                                "plain|scram-sha-256|scram-sha-512"};

constexpr std::array<OptionSpec, 4> kKafkaProducerOptions{{
    {"key", OptionType::text, "{aggregate_id}", "the record's key, which chooses the partition; empty: none"},
    {"compression", OptionType::choice, "none", "of record batches", "none|gzip|snappy|lz4|zstd"},
    {"tombstones", OptionType::boolean, "no", "the payload null is sent as a record without a value"},
    kKafkaSasl,
}};

constexpr std::array<OptionSpec, 3> kKafkaConsumerOptions{{
    {"group", OptionType::text, "waybill", "the consumer group"},
    {"from", OptionType::choice, "earliest", "where a group without offsets begins", "earliest|latest"},
    kKafkaSasl,
}};

void check_kafka(const Settings& settings) {
  if (settings.user.empty() ? settings.options.given("sasl") : settings.password.empty())
    throw ConfigError("a login to Kafka needs a user and a password: kafka://USER@HOST/TOPIC?password_file=FILE");
  rdkafka();
}

void check_kafka_producer(const Settings& settings) {
  const Options& options = settings.options;
  if (options.boolean("tombstones") && (options.text("mode") == "structured" || options.text("key").empty()))
    throw ConfigError("tombstones=yes needs a key, and another mode than structured");
  check_kafka(settings);
}

void check_kafka_consumer(const Settings& settings) {
  if (settings.path.empty() || settings.options.text("group").empty())
    throw ConfigError("name a topic and a group: kafka://HOST/TOPIC[,TOPIC...]?group=waybill");
  check_kafka(settings);
}

}  // namespace

const Broker& kafka_broker() {
  static const Broker broker{.name = "Kafka",
                             .scheme = "kafka",
                             .port = 9092,
                             .tls_port = 9093,
                             .binding = {"ce_", "content-type"},
                             .key_option = "key",
                             .producer = {"[USER@]HOST[:PORT][,HOST...]/TOPIC", kKafkaProducerOptions,
                                          connect_kafka_producer, check_kafka_producer},
                             .consumer = {"[USER@]HOST[:PORT][,HOST...]/TOPIC[,TOPIC...]", kKafkaConsumerOptions,
                                          connect_kafka_consumer, check_kafka_consumer}};
  return broker;
}

}  // namespace waybill::brokers
