#pragma once
// The interfaces that a client for one kind of message broker implements: IProducer to send, IConsumer to receive, and
// a Broker that describes both. A client only speaks its protocol. Ordering, the window of messages in flight, time
// limits, outcomes, CloudEvents and reconnecting are handled by code that all brokers share.

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "waybill/detail/silence_timer.hpp"
#include "waybill/error.hpp"
#include "waybill/options.hpp"
#include "waybill/time.hpp"

namespace waybill::brokers {

/// A message that is sent or received. A client leaves out the members that its protocol has no place for.
struct Message {
  std::string topic{};        ///< Kafka, MQTT, RocketMQ: the topic; NATS: the subject; RabbitMQ: the exchange
  std::string routing_key{};  ///< RabbitMQ: the routing key; RocketMQ: the tag
  std::string key{};          ///< Chooses the partition or queue. If it is empty, any will do.
  /// When sending, the event number. When receiving, an id that is unique in `topic` and the same at each redelivery,
  /// or empty.
  std::string id{};
  std::string type{};          ///< When sending, the event type.
  std::string content_type{};  ///< It is used only where Binding::content_type is empty.
  std::vector<std::pair<std::string, std::string>> headers{};  ///< Names and values may hold any bytes.
  std::string body{};
  /// When receiving, where the broker keeps the message. It is the same at each redelivery, and no other message of
  /// `topic` has it, even after the topic was recreated. It is empty if the broker has no positions.
  std::string position{};
};

/// Messages that a consumer has not had and can no longer get, as when retention removed them.
struct Loss {
  std::optional<std::uint64_t> count{};  ///< Unset if the broker does not tell how many; there may be none.
  std::string reason{};                  ///< A sentence that names the topic.
};

/// The broker's answer to one message that was sent.
struct Receipt {
  enum class Kind {
    confirmed,
    rejected,  ///< The broker will never take this message.
    /// The broker refuses one of the messages in flight, without saying which. Each is sent again alone, and is
    /// rejected if it gets this answer again.
    suspect,
    no_topic,      ///< The topic, exchange or queue is missing, forbidden or full. Others may work.
    no_broker,     ///< The broker takes nothing now. This has the effect of a TransportError.
    again,         ///< The message was lost because of another one, whose receipt says why. It is sent again.
    no_partition,  ///< The partition that the key chooses takes nothing now, but others do.
  };
  std::size_t tag{0};  ///< The tag with which the message was given to IProducer::send().
  Kind kind{Kind::confirmed};
  std::string reason{};  ///< It must hold no payload or secret. The broker's address is put in front.
};

/// Why a broker that is known to be alive holds receipts back.
enum class Hold {
  none,   ///< It does not, or has not said so.
  quota,  ///< It has announced a pause, which is not over. That is no outage.
  stall,  ///< It waits for something, such as a replica. IProducer::trouble() says for what.
};

/// One connection that sends. Thread-compatible. The caller destroys it after a TransportError, and when receipts stay
/// away although hold() is Hold::none. The destructor must be quick, and must send nothing more. No method is called
/// while there is nothing to send, so an idle client can't answer heartbeats.
class IProducer {
 public:
  virtual ~IProducer() = default;
  /// Begins to send, without waiting for the broker. Exactly one receipt with this tag follows. Until then the caller
  /// keeps the message alive at the same address, so it need not be copied. Blocks only while bytes leave, and
  /// for Settings::timeout beyond that.
  virtual void send(std::size_t tag, const Message& message) = 0;
  /// Sends what is buffered, waits up to `wait` for a receipt and appends all that have come. It may return early with
  /// none. If it throws, the caller still uses the receipts that it has appended.
  virtual void collect(Duration wait, std::vector<Receipt>& receipts) = 0;
  /// Returns what the client knows about why receipts don't come, or an empty text.
  [[nodiscard]] virtual std::string trouble() const { return {}; }
  /// Asked right after send(), with the same message. Returns true if further messages with its topic and key may be
  /// sent before its receipt, because the broker will store none of them unless it has stored all before it. By
  /// default they wait, since a broker that refuses one message may well take the next.
  [[nodiscard]] virtual bool keeps_order_behind(const Message& /*sent*/) const { return false; }
  /// Asked right after send(). Returns true if the client no longer reads that message's headers, so they may be freed.
  [[nodiscard]] virtual bool has_copied_headers() const { return false; }
  /// During a hold the connection stays, nothing more is sent, and what is in flight is not sent again. So a hold must
  /// end by itself if the broker dies.
  [[nodiscard]] virtual Hold hold() const { return Hold::none; }
  /// Returns the sum over its sockets. While the broker takes the bytes that wait there, no receipt is overdue.
  [[nodiscard]] virtual detail::SendQueue send_queue() const { return {}; }
  /// Returns one line that the next producer finds in Settings::checkpoint. See Broker::producer_has_checkpoint.
  [[nodiscard]] virtual std::string checkpoint() const { return {}; }
};

/// One connection that receives. Thread-compatible. The caller destroys it after a TransportError, and the messages
/// that were not acknowledged then go to the next connection, in order. The destructor runs on another thread, for
/// which the caller waits no longer than Settings::timeout plus five times Settings::connect_timeout.
class IConsumer {
 public:
  virtual ~IConsumer() = default;
  /// Waits up to `wait` for a message and returns those that have come: about Settings::in_flight, and kMostReceived
  /// bytes, at most.
  [[nodiscard]] virtual std::vector<Message> receive(Duration wait) = 0;
  /// Tells the broker that all which receive() has returned is stored. It is called after each receive() with messages.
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
  /// Returns the losses that were found since the last call.
  [[nodiscard]] virtual std::vector<Loss> take_losses() { return {}; }
  /// Returns the part of the consumer's position that the broker does not remember, as UTF-8 text. The caller stores it
  /// whenever it has changed, and the next consumer finds it in Settings::checkpoint. If it is empty, the stored one
  /// stays.
  [[nodiscard]] virtual std::string checkpoint() const { return {}; }
};

/// The approximate limit on the bytes that one IConsumer::receive() returns.
inline constexpr std::size_t kMostReceived = std::size_t{8} << 20U;

struct Host {
  std::string name{};  ///< IPv6 without brackets
  std::uint16_t port{0};

  /// Returns `name:port`, or for IPv6 `[::1]:port`.
  [[nodiscard]] std::string text() const {
    return (name.find(':') == std::string::npos ? name : '[' + name + ']') + ':' + std::to_string(port);
  }
};

struct Tls {
  bool on{false};
  bool verify{true};
  std::string ca_file{};  ///< If it is empty, the system's certificates are trusted.
  std::string cert_file{};
  std::string key_file{};
};

/// The parsed form of a broker's URL.
struct Settings {
  Options options;            ///< They include those of Broker::Side::options.
  std::vector<Host> hosts{};  ///< There is at least one.
  std::string path{};         ///< It lacks the first slash, and placeholders are not filled in.
  std::string user{};
  std::string password{};
  Tls tls{};
  Duration connect_timeout{};
  Duration timeout{};  ///< How long to wait for any answer.
  std::size_t in_flight{1};
  /// For consumers: a name of the store that takes the messages, which stays the same across restarts. It may be empty.
  std::string reader{};
  /// The last checkpoint() of this source and reader, or of an earlier producer. It may be empty.
  std::string checkpoint{};
  /// For consumers: returns the checkpoint that is stored now, which another process may have written, or "" if it
  /// can't be read. Only receive() may call it. It may be null.
  std::function<std::string()> read_stored_checkpoint{};
};

/// How a protocol carries CloudEvents in binary mode.
struct Binding {
  std::string_view prefix{};        ///< The prefix of the headers that carry attributes.
  std::string_view content_type{};  ///< The header for the content type. If empty, Message::content_type is used.
  bool percent_encoded{false};      ///< Values are percent-encoded as in HTTP.
};

inline constexpr std::string_view kGroupOption = "group";
/// The group of a consumer that has no store, and of a store that began to read before groups were named after it.
inline constexpr std::string_view kSharedGroup = "waybill";

/// Describes one kind of broker: its URL scheme, its options, and the functions that connect to it.
struct Broker {
  /// What a broker offers in one direction. `Client` is IProducer or IConsumer.
  template <class Client>
  struct Side {
    std::string_view usage{};               ///< The syntax of the URL after `scheme://`, for help texts.
    std::span<const OptionSpec> options{};  ///< The options beyond those that all brokers have.
    /// Connects, within Settings::connect_timeout. Throws TransportError. The settings outlive the client.
    std::unique_ptr<Client> (*connect)(const Settings&){nullptr};
    /// Runs at startup, without the network. It loads the client library, and throws ConfigError for settings that can
    /// never work. It may be null.
    void (*check)(const Settings&){nullptr};
  };

  std::string_view name{};  ///< The name for messages, such as `Kafka`.
  std::string_view scheme{};
  std::uint16_t port{0};
  std::string_view tls_scheme{};  ///< A second scheme that implies `tls=yes`. It may be empty.
  std::uint16_t tls_port{0};      ///< It is 0 if the broker has no TLS, and so no TLS options.
  Binding binding{};
  /// The names of the URL options whose templates, such as `{topic}`, give these fields of a Message. Without a
  /// `topic_option`, the topic is the URL's path. Without one of the others, that field stays empty.
  std::string_view topic_option{};
  std::string_view routing_key_option{};
  std::string_view key_option{};
  Side<IProducer> producer{};
  Side<IConsumer> consumer{};
  /// Whether messages have no headers with these settings, so that binary mode gives way to structured. May be null.
  bool (*lacks_headers)(const Settings&){nullptr};
  /// A template that is appended to the default of `key_option`, but not to a value that the URL gives.
  std::string_view default_key_suffix{};
  /// The option, with placeholders, from which Message::id is made. Empty: it is the event number.
  std::string_view id_option{};
  bool tls_by_default{false};  ///< TLS is used unless the URL says `tls=no`.
  /// Whether the broker would act on this header, drop it or refuse it. An event's own header then travels in
  /// `waybillheaders` instead. May be null.
  bool (*excludes_header)(std::string_view name, std::string_view value){nullptr};
  /// Whether the store keeps IProducer::checkpoint() from a relay's stop to its next start. May be null.
  bool (*producer_has_checkpoint)(const Settings&){nullptr};
  /// The consumer's option with the name by which the broker tells its readers apart. If it is kGroupOption and the URL
  /// leaves it out, the caller fills it in.
  std::string_view reader_option{};
  bool group_reads_one_path{false};  ///< A group is tied to the URL's path, so each path needs its own.
};

/// Each of these functions is defined only if the build includes that broker.
[[nodiscard]] const Broker& amqp_broker();
[[nodiscard]] const Broker& kafka_broker();
[[nodiscard]] const Broker& mqtt_broker();
[[nodiscard]] const Broker& nats_broker();
[[nodiscard]] const Broker& redis_broker();
[[nodiscard]] const Broker& rocketmq_broker();
[[nodiscard]] const Broker& sns_broker();
[[nodiscard]] const Broker& sqs_broker();

}  // namespace waybill::brokers
