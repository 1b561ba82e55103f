// Describes RocketMQ as a broker: its URL options, and the checks that run at startup.

#include <array>

#include "brokers/rocketmq/remoting.hpp"
#include "components.hpp"

namespace waybill::brokers {
namespace {

constexpr std::array<OptionSpec, 3> kRocketmqProducerOptions{{
    {"tag", OptionType::text, "{routing_key}", "the message's tag; empty: none"},
    {"key", OptionType::text, "{aggregate_id}", "the key that chooses the queue; empty: each queue in turn"},
    {"group", OptionType::text, "waybill", "the producer group"},
}};

constexpr std::array<OptionSpec, 1> kRocketmqConsumerOptions{{
    {"group", OptionType::text, "",
     "the consumer group, whose offsets the brokers keep; by default it is named after the store and the topic"},
}};

void check_rocketmq(const Settings& settings) {
  if (settings.options.given("group") && settings.options.text("group").empty())
    throw ConfigError("rocketmq: group can't be empty; name one, or leave the option out");
  if (settings.options.given("password_command"))
    throw ConfigError("RocketMQ has no login at which a password_command could run again; use password_file");
  if (settings.user.empty() != settings.password.empty())
    throw ConfigError("a login to RocketMQ needs both keys: rocketmq://ACCESS_KEY@NAMESRV/TOPIC?password_file=FILE");
}

}  // namespace

const Broker& rocketmq_broker() {
  constexpr std::string_view kForm = "[ACCESS_KEY@]NAMESRV[:PORT][,NAMESRV...]/TOPIC";
  static const Broker broker{.name = "RocketMQ",
                             .scheme = "rocketmq",
                             .port = 9876,
                             .tls_port = 9876,
                             .binding = {"CE_", "CE_contenttype"},  // as CloudEvents' Java SDK
                             .routing_key_option = "tag",
                             .key_option = "key",
                             .producer = {kForm, kRocketmqProducerOptions, rocketmq::connect_producer, check_rocketmq},
                             .consumer = {kForm, kRocketmqConsumerOptions, rocketmq::connect_consumer, check_rocketmq},
                             .excludes_header = rocketmq::cannot_be_property,
                             .reader_option = kGroupOption,
                             .group_reads_one_path = true};
  return broker;
}

extern "C" void waybill_component_rocketmq(transports::Components& components) {
  components.brokers.push_back(&rocketmq_broker());
}

}  // namespace waybill::brokers
