#pragma once
// What the client of one kind of broker implements. Order, the window, time limits, outcomes, CloudEvents and
// reconnecting are not its business: they are the same for all.

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "waybill/error.hpp"
#include "waybill/options.hpp"
#include "waybill/time.hpp"

namespace waybill::brokers {

/// A message on its way out or in. A client leaves out what its protocol has no place for.
struct Message {
  std::string topic{};         ///< Kafka, MQTT, RocketMQ: the topic; NATS: the subject; RabbitMQ: the exchange
  std::string routing_key{};   ///< RabbitMQ: the routing key; RocketMQ: the tag
  std::string key{};           ///< chooses the partition or queue; empty: any
  std::string id{};            ///< out: the event number. In: the same at each redelivery, unique in `topic`; or empty
  std::string type{};          ///< out: the event type
  std::string content_type{};  ///< only where Binding::content_type is empty
  std::vector<std::pair<std::string, std::string>> headers{};  ///< any bytes
  std::string body{};
  /// In: where the broker keeps it. It is the same at each redelivery, and no other message of `topic` has it, also
  /// after the topic was made anew. Empty: the broker has no positions.
  std::string position{};
};

/// Messages that a consumer has not had and can no longer get, as when retention removed them.
struct Loss {
  std::optional<std::uint64_t> count{};  ///< nullopt: the broker does not tell how many; there may be none
  std::string reason{};                  ///< a sentence that names the topic
};

/// The broker's word on one message.
struct Receipt {
  enum class Kind {
    confirmed,
    rejected,   ///< it will never take this message
    suspect,    ///< it will never take one of those in flight: each is sent again alone, and rejected if that fails so
    no_topic,   ///< topic, exchange or queue is missing, forbidden or full; others may work
    no_broker,  ///< it takes nothing now: as if TransportError were thrown
    again,      ///< lost with another message, which has a receipt that says why: is sent again
    no_partition,  ///< the part of the topic that its key chooses takes nothing now, but other parts do
  };
  std::size_t tag{0};
  Kind kind{Kind::confirmed};
  std::string reason{};  ///< no payload, no secret; the broker's address is put in front
};

/// Why a broker that is known to be alive holds receipts back.
enum class Hold {
  none,   ///< It does not, or has not said so.
  quota,  ///< It has announced a pause, which is not over. That is no outage.
  stall,  ///< It waits for something, such as a replica. IProducer::trouble() says for what.
};

/// One connection that sends. Thread-compatible. After a TransportError, and when the broker is silent without a Hold,
/// it is destroyed: that must be quick, and send nothing more. Nobody calls it while there is nothing to send.
class IProducer {
 public:
  virtual ~IProducer() = default;
  /// Begins to send, without waiting for the broker. Exactly one receipt with this tag follows; until then the message
  /// stays where it is. Blocks for Settings::timeout at most.
  virtual void send(std::size_t tag, const Message& message) = 0;
  /// Sends what is buffered, waits up to `wait` for a receipt and appends all that have come; may return early with
  /// none. Those appended before it throws count.
  virtual void collect(Duration wait, std::vector<Receipt>& receipts) = 0;
  /// What it knows of why receipts don't come; may be empty.
  [[nodiscard]] virtual std::string trouble() const { return {}; }
  /// Asked right after send(), with the same message. Returns true if further messages with its topic and key may be
  /// sent before its receipt, because the broker will store none of them unless it has stored all before it. By
  /// default they wait, since a broker that refuses one message may well take the next.
  [[nodiscard]] virtual bool keeps_order_behind(const Message& /*sent*/) const { return false; }
  /// During a hold the connection stays, nothing more is sent, and what is in flight is not sent again. So a hold must
  /// end by itself if the broker dies.
  [[nodiscard]] virtual Hold hold() const { return Hold::none; }
};

/// One connection that receives. Thread-compatible; destroyed after a TransportError. What was not acknowledged goes
/// to the next one, in order. The destructor runs on another thread, and is waited for during Settings::timeout and
/// five times Settings::connect_timeout.
class IConsumer {
 public:
  virtual ~IConsumer() = default;
  /// Waits up to `wait` for a message and returns those that have come: about Settings::in_flight, and kMostReceived
  /// bytes, at most.
  [[nodiscard]] virtual std::vector<Message> receive(Duration wait) = 0;
  /// All that receive() has returned is stored. Called after each receive() that returned something.
  virtual void acknowledge() = 0;
  /// False while an empty receive() doesn't yet mean that there is nothing, as when a group is being joined.
  [[nodiscard]] virtual bool ready() const { return true; }

  /// Called instead of acknowledge() when only the first `count` messages of the last receive() are stored. The
  /// consumer is destroyed next. Without it, those messages come again.
  virtual void acknowledge_first(std::size_t /*count*/) {}
  /// The caller has room for `count` further messages, beside those that it was given. Called before each receive()
  /// and each acknowledgement. A broker that counts deliveries against a limit is asked for no more than that; while
  /// messages stay there because `count` is 0, trouble() says so.
  virtual void set_room(std::size_t /*count*/) {}
  /// Called about once a second while the caller waits for its store, so that the connection and the messages that
  /// are not acknowledged stay with this consumer.
  virtual void keep_alive() {}
  /// Why it gets nothing from the source or from a part of it, such as one missing topic. Empty: nothing is wrong.
  /// A part that is in trouble does not keep it from being ready().
  [[nodiscard]] virtual std::string trouble() const { return {}; }
  /// Returns how many messages still wait for it behind those that it has returned, or nullopt when that is not known.
  /// It must not wait for the broker.
  [[nodiscard]] virtual std::optional<std::uint64_t> lag() const { return std::nullopt; }
  /// Those that were found since the last call.
  [[nodiscard]] virtual std::vector<Loss> take_losses() { return {}; }
  /// What the broker does not remember of how far it has acknowledged, as UTF-8 text. The caller stores it whenever it
  /// has changed, and the next consumer finds it in Settings::checkpoint. Empty: the stored one stays.
  [[nodiscard]] virtual std::string checkpoint() const { return {}; }
};

inline constexpr std::size_t kMostReceived = std::size_t{8} << 20U;

struct Host {
  std::string name{};  ///< IPv6 without brackets
  std::uint16_t port{0};

  /// `name:port`, `[::1]:port`.
  [[nodiscard]] std::string text() const {
    return (name.find(':') == std::string::npos ? name : '[' + name + ']') + ':' + std::to_string(port);
  }
};

struct Tls {
  bool on{false};
  bool verify{true};
  std::string ca_file{};  ///< empty: the system's
  std::string cert_file{};
  std::string key_file{};
};

/// A broker's URL, read.
struct Settings {
  Options options;            ///< also those of Broker::Side::options
  std::vector<Host> hosts{};  ///< one or more
  std::string path{};         ///< without the first slash; placeholders are not filled in
  std::string user{};
  std::string password{};
  Tls tls{};
  Duration connect_timeout{};
  Duration timeout{};  ///< for any answer
  std::size_t in_flight{1};
  std::string reader{};      ///< consumers: the lasting name of the store that takes the messages; may be empty
  std::string checkpoint{};  ///< consumers: the last IConsumer::checkpoint() of this source and reader; may be empty
};

/// How a protocol carries CloudEvents in binary mode.
struct Binding {
  std::string_view prefix{};        ///< of the headers that are attributes
  std::string_view content_type{};  ///< the header that says it; empty: Message::content_type
  bool percent_encoded{false};      ///< values are written as in HTTP
};

/// One kind of broker.
struct Broker {
  template <class Client>
  struct Side {
    std::string_view usage{};               ///< the URL behind `scheme://`
    std::span<const OptionSpec> options{};  ///< beside the common ones
    /// Connects, within Settings::connect_timeout. Throws TransportError. The settings outlive the client.
    std::unique_ptr<Client> (*connect)(const Settings&){nullptr};
    /// At the start, without the network: loads the library, throws ConfigError for what can never work. May be null.
    void (*check)(const Settings&){nullptr};
  };

  std::string_view name{};  ///< for people: `Kafka`
  std::string_view scheme{};
  std::uint16_t port{0};
  std::string_view tls_scheme{};  ///< means `tls=yes`; may be empty
  std::uint16_t tls_port{0};      ///< 0: no TLS, and none of its options
  Binding binding{};
  /// The options, with placeholders, from which these fields of a Message are made. Empty: the topic is the URL's path,
  /// and the others stay empty.
  std::string_view topic_option{};
  std::string_view routing_key_option{};
  std::string_view key_option{};
  Side<IProducer> producer{};
  Side<IConsumer> consumer{};
  /// Whether messages have no headers with these settings, so that binary mode gives way to structured. May be null.
  bool (*lacks_headers)(const Settings&){nullptr};
  /// With placeholders: follows the default of `key_option`, but not a value that the URL gives.
  std::string_view default_key_suffix{};
  /// The option, with placeholders, from which Message::id is made. Empty: it is the event number.
  std::string_view id_option{};
  bool tls_by_default{false};  ///< TLS is used unless the URL says `tls=no`.
};

/// Each is defined if its switch is on.
[[nodiscard]] const Broker& amqp_broker();
[[nodiscard]] const Broker& kafka_broker();
[[nodiscard]] const Broker& mqtt_broker();
[[nodiscard]] const Broker& nats_broker();
[[nodiscard]] const Broker& redis_broker();
[[nodiscard]] const Broker& rocketmq_broker();
[[nodiscard]] const Broker& sns_broker();
[[nodiscard]] const Broker& sqs_broker();

}  // namespace waybill::brokers
