// The MQTT producer, and the description of that broker. It speaks MQTT 5 or 3.1.1 and publishes at QoS 1, so each
// message is answered by a PUBACK, which becomes its receipt.

#include <algorithm>
#include <array>
#include <optional>
#include <unordered_map>
#include <utility>

#include "brokers/client_support.hpp"
#include "brokers/mqtt/mqtt_numbering.hpp"
#include "brokers/mqtt/mqtt_session.hpp"
#include "components.hpp"

namespace waybill::brokers {
namespace {

constexpr OptionSpec kMqttVersionOption{"version", OptionType::choice, "5",
                                        "the MQTT version; 3.1.1 has no headers and no reason codes", "5|3.1.1"};
constexpr std::array<OptionSpec, 5> kMqttProducerOptions{{
    {"client_id", OptionType::text, "",
     "the MQTT client id; empty: the broker assigns an id. A route with a fixed id can have only one worker"},
    {"retain", OptionType::boolean, "no", "the broker keeps a topic's last message for later subscribers"},
    {"no_subscriber", OptionType::choice, "wait",
     "when a message's topic has no subscriber: count it as delivered, or keep the event waiting for one. With "
     "retain=yes or version=3.1.1, the default is deliver",
     "deliver|wait"},
    {"max_packet", OptionType::bytes, "0",
     "the largest packet that the broker accepts; a larger event is dead at once. 0: the limit that an MQTT 5 broker "
     "announces"},
    kMqttVersionOption,
}};
constexpr std::array<OptionSpec, 2> kMqttConsumerOptions{{
    {"client_id", OptionType::text, "",
     "the client id, which names the session that the broker keeps; by default it is derived from the store, the "
     "inbox and the topic filter"},
    kMqttVersionOption,
}};

/// Returns whether the broker objects to the message itself, so that sending it again can't help.
bool reason_code_blames_packet(int code) {
  return code == MQTT_RC_PACKET_TOO_LARGE || code == MQTT_RC_TOPIC_NAME_INVALID ||
         code == MQTT_RC_PAYLOAD_FORMAT_INVALID || code == MQTT_RC_MALFORMED_PACKET;
}

/// A retained message is kept for later subscribers, so by default it needs none now.
bool needs_mqtt_subscriber(const Options& options) {
  return options.text("no_subscriber") == "wait" && (options.given("no_subscriber") || !options.boolean("retain"));
}

/// `mode=minimal` has no bytes to spare, and a topic for each event would never show a gap.
bool numbers_mqtt_messages(const Settings& settings) {
  return !speaks_mqtt_3(settings) && settings.options.text("mode") != "minimal" &&
         settings.path.find("{event_no}") == std::string::npos;
}

/// A broker may hang up at a control character or a noncharacter, and the library does not check a property's value.
bool is_mqtt_text(std::string_view text) {
  return text.empty() ||
         (text.size() <= UINT16_MAX &&
          libmosquitto().mosquitto_validate_utf8(text.data(), static_cast<int>(text.size())) == MOSQ_ERR_SUCCESS);
}

/// Returns an upper bound, because the library's own check is a few bytes short and then drops the packet silently.
std::size_t mqtt_packet_bytes(const Message& message, bool with_properties) {
  std::size_t bytes = 16 + message.topic.size() + message.body.size();
  if (!with_properties) return bytes;
  bytes += message.content_type.size();
  for (const auto& [name, value] : message.headers) bytes += 5 + name.size() + value.size();
  return bytes;
}

/// Assigns MQTT 5 topic aliases, which are numbers that stand for a topic while the connection lasts. They go to the
/// first topics that are used, until none is left. A message carries both topic and alias until the broker has accepted
/// one such message, and only the alias from then on.
class TopicAliases {
 public:
  struct Alias {
    std::uint16_t number{0};   ///< 0: the topic has none.
    bool is_confirmed{false};  ///< A broker need not remember the alias of a message that it has refused.
  };
  static constexpr std::size_t kAliasPropertyBytes = 3;  ///< in a packet

  explicit TopicAliases(std::uint16_t most) : max_aliases_(std::min<std::size_t>(most, kMaxAliases)) {}

  [[nodiscard]] Alias find_or_assign(const std::string& topic) {
    if (const auto found = aliases_.find(topic); found != aliases_.end()) return found->second;
    if (aliases_.size() == max_aliases_ || topic.size() <= kAliasPropertyBytes) return {};
    const Alias alias{static_cast<std::uint16_t>(aliases_.size() + 1)};
    aliases_.emplace(topic, alias);
    return alias;
  }
  void confirm(const std::string& topic) {
    if (const auto found = aliases_.find(topic); found != aliases_.end()) found->second.is_confirmed = true;
  }

 private:
  static constexpr std::size_t kMaxAliases = 256;

  std::size_t max_aliases_;
  std::unordered_map<std::string, Alias> aliases_;
};

class MqttProducer final : public IProducer {
 public:
  MqttProducer(const Settings& settings, const Host& host)
      : session_(settings, host, Role::producer, settings.options.text("client_id")),
        is_mqtt_3_(speaks_mqtt_3(settings)),
        retain_(settings.options.boolean("retain")),
        needs_subscriber_(needs_mqtt_subscriber(settings.options)),
        allows_system_topics_(settings.path.starts_with('$')),
        max_packet_bytes_(session_.received().max_packet_size),
        aliases_(settings.options.text("mode") == "minimal" ? session_.received().topic_alias_maximum
                                                            : std::uint16_t{0}) {
    if (const std::uint64_t given = settings.options.bytes("max_packet"); given != 0)
      max_packet_bytes_ = std::min(max_packet_bytes_, given);
    if (numbers_mqtt_messages(settings)) numbering_.emplace(settings.checkpoint);
  }
  ~MqttProducer() override {
    if (pending_.empty()) session_.send_disconnect();
  }

  void send(std::size_t tag, const Message& message) override {
    const auto refuse = [&](std::string why) {
      rejection_receipts_.push_back({tag, Receipt::Kind::rejected, std::move(why)});
    };
    const TopicAliases::Alias alias = aliases_.find_or_assign(message.topic);
    const std::size_t bytes =
        mqtt_packet_bytes(message, !is_mqtt_3_) + (alias.number != 0 ? TopicAliases::kAliasPropertyBytes : 0);
    if (bytes > max_packet_bytes_)
      return refuse("the message is too large: it takes " + std::to_string(max_packet_bytes_) + " bytes at most");
    if (message.topic.starts_with('$') && !allows_system_topics_)
      return refuse("topics that begin with $ are the broker's");
    MqttProperties properties;
    if (!is_mqtt_3_ && !put_properties(message, properties))
      return refuse("an attribute has a control character or 64 KiB; mode=structured can carry it");
    if (alias.number != 0)
      session_.throw_on_error(api_.mosquitto_property_add_int16(&properties.list, MQTT_PROP_TOPIC_ALIAS, alias.number));
    const bool is_numbered = put_stamp(message.topic, max_packet_bytes_ - bytes, properties);
    const char* topic = alias.is_confirmed ? nullptr : message.topic.c_str();
    int id = 0;
    const int status = api_.mosquitto_publish_v5(session_.handle(), &id, topic, static_cast<int>(message.body.size()),
                                                 message.body.data(), 1, retain_, properties.list);
    if (status != MOSQ_ERR_SUCCESS && is_numbered) numbering_->note_answer(message.topic, false);
    if (status == MOSQ_ERR_INVAL || status == MOSQ_ERR_MALFORMED_UTF8)
      return refuse("'" + message.topic + "' is not a topic: it has +, # or a control character");
    session_.throw_on_error(status);
    pending_[id] = {tag, &message, is_numbered};
  }

  void collect(Duration wait, std::vector<Receipt>& receipts) override {
    if (!rejection_receipts_.empty()) {
      receipts.insert(receipts.end(), rejection_receipts_.begin(), rejection_receipts_.end());
      return rejection_receipts_.clear();
    }
    try {
      session_.poll_once(wait);
    } catch (const TransportError& error) {
      pubacks_to_receipts(receipts);
      if (!is_mqtt_3_ || pending_.empty()) throw ConnectionLost(error.what());
      throw ConnectionLost(std::string{error.what()} +
                           "; MQTT 3.1.1 gives no reason, but brokers hang up at a forbidden topic and at a message "
                           "that is too large, which max_packet would set aside");
    }
    pubacks_to_receipts(receipts);
  }

  [[nodiscard]] detail::SendQueue send_queue() const override {
    return detail::SendQueue{}.add(api_.mosquitto_socket(session_.handle()));
  }
  [[nodiscard]] std::string checkpoint() const override { return numbering_ ? numbering_->checkpoint() : ""; }

 private:
  struct Publication {
    std::size_t tag{0};
    const Message* message{nullptr};
    bool is_numbered{false};
  };

  /// Returns false if the message goes without a number, as it does rather than become too large.
  [[nodiscard]] bool put_stamp(const std::string& topic, std::uint64_t spare_bytes, MqttProperties& properties) {
    const std::string stamp =
        numbering_ && spare_bytes > MqttNumbering::kMaxStampBytes ? numbering_->next_stamp(topic) : "";
    if (stamp.empty()) return false;
    session_.throw_on_error(api_.mosquitto_property_add_binary(&properties.list, MQTT_PROP_CORRELATION_DATA,
                                                               stamp.data(), static_cast<std::uint16_t>(stamp.size())));
    return true;
  }

  [[nodiscard]] bool put_properties(const Message& message, MqttProperties& properties) const {
    for (const auto& [name, value] : message.headers)
      if (!is_mqtt_text(name) || !is_mqtt_text(value) ||
          api_.mosquitto_property_add_string_pair(&properties.list, MQTT_PROP_USER_PROPERTY, name.c_str(),
                                                  value.c_str()) != 0)
        return false;
    if (message.content_type.empty()) return true;  // libmosquitto would send a null pointer for it.
    return api_.mosquitto_property_add_string(&properties.list, MQTT_PROP_CONTENT_TYPE, message.content_type.c_str()) ==
           0;
  }

  void pubacks_to_receipts(std::vector<Receipt>& receipts) {
    for (const auto& [id, code] : session_.received().pubacks) {
      const auto sent = pending_.extract(id);
      if (sent.empty()) continue;
      Receipt& receipt = receipts.emplace_back(Receipt{sent.mapped().tag});
      if (sent.mapped().is_numbered) numbering_->note_answer(sent.mapped().message->topic, code == MQTT_RC_SUCCESS);
      // Reason codes below MQTT_RC_UNSPECIFIED (0x80) mean success.
      if (code < MQTT_RC_UNSPECIFIED) aliases_.confirm(sent.mapped().message->topic);
      if (code == MQTT_RC_SUCCESS || (code == MQTT_RC_NO_MATCHING_SUBSCRIBERS && !needs_subscriber_)) continue;
      receipt.kind = reason_code_blames_packet(code) ? Receipt::Kind::rejected : Receipt::Kind::no_topic;
      receipt.reason = "topic '" + sent.mapped().message->topic + "': " + api_.mosquitto_reason_string(code);
      if (code == MQTT_RC_NO_MATCHING_SUBSCRIBERS)
        receipt.reason += "; no_subscriber=deliver would count it as delivered";
    }
    session_.received().pubacks.clear();
  }

  const MosquittoApi& api_{libmosquitto()};
  MqttSession session_;
  bool is_mqtt_3_;
  bool retain_;
  bool needs_subscriber_;
  bool allows_system_topics_;
  std::uint64_t max_packet_bytes_;  ///< No packet may be larger.
  TopicAliases aliases_;
  std::optional<MqttNumbering> numbering_;
  std::unordered_map<int, Publication> pending_;  ///< by packet identifier
  std::vector<Receipt> rejection_receipts_;
};

void check_mqtt_producer(const Settings& settings) {
  static_cast<void>(libmosquitto());
  if (settings.path.find_first_of("+#") != std::string::npos)
    throw ConfigError("mqtt: + and # are for subscribers; a topic can't have them");
  if (!speaks_mqtt_3(settings)) return;
  if (settings.options.given("no_subscriber") && settings.options.text("no_subscriber") == "wait")
    throw ConfigError("mqtt: no_subscriber=wait needs MQTT 5; in 3.1.1 a broker does not say that nobody subscribes");
  if (settings.options.given("mode") && settings.options.text("mode") == "binary")
    throw ConfigError(
        "mqtt: mode=binary needs MQTT 5; with 3.1.1 leave it out, or write mode=debezium to send only the payload");
  if (settings.options.text("mode") == "minimal" && settings.path.find("{event_no}") == std::string::npos)
    throw ConfigError("mqtt: 3.1.1 has no header for the id of mode=minimal; end the topic with /{event_no}~{origin}");
}

void check_mqtt_consumer(const Settings& settings) {
  if (libmosquitto().mosquitto_sub_topic_check(settings.path.c_str()) != MOSQ_ERR_SUCCESS)
    throw ConfigError("mqtt: '" + settings.path + "' is not a topic filter; write it like orders/+/paid or orders/%23");
  if (settings.options.given("client_id") && settings.options.text("client_id").empty())
    throw ConfigError("mqtt: a consumer's client_id can't be empty; name one, or leave the option out");
}

}  // namespace

const Broker& mqtt_broker() {
  static const Broker broker{
      .name = "MQTT",
      .scheme = "mqtt",
      .port = 1883,
      .tls_scheme = "mqtts",
      .tls_port = 8883,
      .producer = {"[USER@]HOST:PORT/TOPIC", kMqttProducerOptions, connect_to_any_host<IProducer, MqttProducer>,
                   check_mqtt_producer},
      .consumer = {"[USER@]HOST:PORT/FILTER", kMqttConsumerOptions, connect_mqtt_consumer, check_mqtt_consumer},
      .lacks_headers = speaks_mqtt_3,
      .excludes_header = [](std::string_view, std::string_view value) { return !is_mqtt_text(value); },
      .producer_has_checkpoint = numbers_mqtt_messages,
      .reader_option = "client_id",
  };
  return broker;
}

extern "C" void waybill_component_mqtt(transports::Components& components) {
  components.brokers.push_back(&mqtt_broker());
}

}  // namespace waybill::brokers
