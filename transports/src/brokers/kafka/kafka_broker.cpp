// Describes Kafka as a broker: its URL options, and the checks that run at startup.

#include <algorithm>
#include <array>

#include "brokers/kafka/bearer_token.hpp"
#include "brokers/kafka/kafka_client.hpp"
#include "components.hpp"

namespace waybill::brokers {
namespace {

constexpr std::array<OptionSpec, 9> kKafkaClientOptions{{
    {"sasl", OptionType::choice, "plain", "how to log in", "plain|scram-sha-256|scram-sha-512|oauthbearer"},
    {"token_file", OptionType::text, "", "oauthbearer: file that holds the token"},
    {"token_command", OptionType::text, "", "oauthbearer: program, with its arguments, that prints the token"},
    {"token_url", OptionType::text, "",
     "oauthbearer: token endpoint; the Kafka URL's user and password are the client id and secret"},
    {"token_ca_file", OptionType::text, "", "PEM file of the authorities to trust for token_url"},
    {"scope", OptionType::text, "", "the OAuth scope to request from token_url"},
    {"sasl_extensions", OptionType::text, "", "oauthbearer: NAME=VALUE,NAME=VALUE, sent with the token"},
    {"librdkafka", OptionType::text, "", "further settings of the client library: NAME=VALUE;NAME=VALUE"},
    {"librdkafka_file", OptionType::text, "", "file with settings of the client library, one NAME=VALUE on each line"},
}};

template <std::size_t Count>
constexpr auto with_client_options(const std::array<OptionSpec, Count>& own) {
  std::array<OptionSpec, Count + kKafkaClientOptions.size()> all{};
  std::copy(kKafkaClientOptions.begin(), kKafkaClientOptions.end(), std::copy(own.begin(), own.end(), all.begin()));
  return all;
}

constexpr auto kKafkaProducerOptions = with_client_options<4>({{
    {"key", OptionType::text, "{aggregate_id}", "the record's key, which chooses the partition; empty: none"},
    {"compression", OptionType::choice, "none", "how record batches are compressed", "none|gzip|snappy|lz4|zstd"},
    {"tombstones", OptionType::boolean, "no", "send an event whose payload is null as a record without a value"},
    {"pipeline", OptionType::boolean, "yes",
     "send a key's next records before Kafka has confirmed the previous one; their order is kept"},
}});

constexpr auto kKafkaConsumerOptions = with_client_options<2>({{
    {"group", OptionType::text, "", "the consumer group; by default it is named after the store"},
    {"from", OptionType::choice, "earliest", "where the consumer group starts in a topic that it has not read before",
     "earliest|latest"},
}});

void check_kafka(const Settings& settings) {
  check_token_options(settings);
  const bool logs_in = settings.options.given("sasl") || !settings.user.empty() || !settings.password.empty();
  if (logs_in && settings.options.text("sasl") != "oauthbearer" && (settings.user.empty() || settings.password.empty()))
    throw ConfigError("a login to Kafka needs a user and a password: kafka://USER@HOST/TOPIC?password_file=FILE");
  rdkafka();
}

void check_kafka_producer(const Settings& settings) {
  const Options& options = settings.options;
  if (options.boolean("tombstones") && (options.text("mode") == "structured" || options.text("key").empty()))
    throw ConfigError("tombstones=yes needs a key, and another mode than structured");
  check_kafka(settings);
  KafkaClient::validate_settings(RD_KAFKA_PRODUCER, settings, kafka_producer_properties(settings));
}

void check_kafka_consumer(const Settings& settings) {
  if (settings.options.given("group") && settings.options.text("group").empty())
    throw ConfigError("kafka: group can't be empty; name one, or leave the option out");
  check_kafka(settings);
  KafkaClient::validate_settings(RD_KAFKA_CONSUMER, settings, kafka_consumer_properties(settings));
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
                                          connect_kafka_consumer, check_kafka_consumer},
                             .reader_option = kGroupOption};
  return broker;
}

extern "C" void waybill_component_kafka(transports::Components& components) {
  components.brokers.push_back(&kafka_broker());
}

}  // namespace waybill::brokers
