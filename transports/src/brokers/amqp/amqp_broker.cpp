// The RabbitMQ producer, and the description of that broker. It speaks AMQP 0-9-1 with publisher confirms: the broker
// answers each message with an ack or a nack, and those become the receipts.
//
// The kinds of receipt (see broker_client.hpp) come about as follows:
// - An ack is `confirmed`.
// - A nack, or a message that is returned because no queue is bound to take it, is `no_topic`: the event waits.
// - A closed channel fails all its unconfirmed messages. handle_channel_close() works out which of them is to blame.

#include <algorithm>
#include <array>
#include <deque>
#include <map>

#include "brokers/amqp/amqp_connection.hpp"
#include "brokers/client_support.hpp"
#include "brokers/socket_watchdog.hpp"
#include "components.hpp"
#include "core/internal/quoting.hpp"

namespace waybill::brokers {
namespace {

constexpr OptionSpec kAmqpSaslOption{"sasl", OptionType::choice, "plain",
                                     "log in with the URL's user, or with the client's certificate", "plain|external"};
constexpr std::array<OptionSpec, 4> kAmqpProducerOptions{{
    {"exchange", OptionType::text, "{topic}",
     "the exchange to publish to; empty: the default exchange, where the routing key names a queue"},
    {"routing_key", OptionType::text, "{routing_key}", "the message's routing key"},
    {"no_subscriber", OptionType::choice, "wait",
     "when no queue takes a message: count it as delivered, or keep the event waiting until a queue does",
     "deliver|wait"},
    kAmqpSaslOption,
}};
constexpr std::array<OptionSpec, 3> kAmqpConsumerOptions{{
    {"queue", OptionType::text, "", "the queue to consume; it must exist"},
    {"from", OptionType::choice, "earliest", "where to start in a RabbitMQ stream that this store has not read before",
     "earliest|latest"},
    kAmqpSaslOption,
}};
constexpr std::size_t kAmqpMaxShortStringBytes = 255;
/// How long a `connection.blocked` notice (a memory or disk alarm) is trusted. There must be a limit, because without
/// heartbeats a server that dies during an alarm looks as if the alarm went on.
constexpr std::chrono::minutes kBlockedNoticeLifetime{2};

/// RabbitMQ writes these into a message, and its clients and plugins act on them. Those that a publisher is meant to
/// set, such as `x-delay`, are not among them.
bool is_reserved_by_rabbitmq(std::string_view name, std::string_view /*value*/) {
  constexpr std::array<std::string_view, 6> kNames{"x-death",         "x-delivery-count", "x-acquired-count",
                                                   "x-stream-offset", "x-received-from",  "x-shovelled"};
  return std::find(kNames.begin(), kNames.end(), name) != kNames.end() || name.starts_with("x-first-death-") ||
         name.starts_with("x-last-death-");
}

/// Returns why AMQP can't carry the message, or "" if it can. The library would fail after writing half of it.
std::string amqp_limit_violation(const Message& message, std::size_t frame_bytes) {
  std::size_t longest =
      std::max({message.topic.size(), message.routing_key.size(), message.id.size(), message.content_type.size()});
  // All properties must fit into one frame. This estimates their size: a generous allowance for the fixed ones, and for
  // each header 6 bytes for the two lengths and the type.
  std::size_t bytes = 4 * kAmqpMaxShortStringBytes;
  for (const auto& [name, value] : message.headers) {
    longest = std::max(longest, name.size());
    bytes += 6 + name.size() + value.size();
  }
  if (longest > kAmqpMaxShortStringBytes)
    return "exchange, routing key, number, content type and headers' names take 255 bytes each";
  return bytes > frame_bytes ? "its headers are too large for a frame; mode=structured can carry them" : "";
}

// The producer uses no heartbeats, because nobody would answer them while it is idle.
class AmqpProducer final : public IProducer {
 public:
  AmqpProducer(const Settings& settings, const Host& host)
      : connection_(settings, host, 0),
        watchdog_(api_.amqp_get_sockfd(connection_.state()), settings.timeout),
        publishes_mandatory_(settings.options.text("no_subscriber") == "wait") {
    // A request may wait behind a long upload, so the watchdog limits it in the library's place.
    connection_.throw_on_error(api_.amqp_set_rpc_timeout(connection_.state(), nullptr));
  }

  ~AmqpProducer() override {
    const linger discard{1, 0};  // Drop unsent bytes, which must not arrive after the message is resent.
    if (std::all_of(channels_.begin(), channels_.end(), [](const Channel& one) { return one.unconfirmed.empty(); }))
      connection_.close_gracefully();
    else
      ::setsockopt(api_.amqp_get_sockfd(connection_.state()), SOL_SOCKET, SO_LINGER, &discard, sizeof discard);
  }

  // A failure is left to collect(), which first reads what the broker has said.
  void send(std::size_t tag, const Message& message) override {
    if (!connection_error_.empty()) return;
    const auto frame_bytes = static_cast<std::size_t>(api_.amqp_get_frame_max(connection_.state()));
    if (std::string why = amqp_limit_violation(message, frame_bytes); !why.empty())
      return ready_receipts_.push_back({tag, Receipt::Kind::rejected, std::move(why)});
    try {
      const SocketWatchdog::Watch watch(watchdog_);
      Channel& channel = channel_for(message.topic);
      channel.unconfirmed[++channel.last_delivery_tag] = {tag, &message};
      publish(channel.number, message);
    } catch (const TransportError& error) {
      connection_error_ = error.what();
    }
  }

  void collect(Duration wait, std::vector<Receipt>& receipts) override {
    try {
      if (!ready_receipts_.empty() || !connection_error_.empty()) wait = {};
      while (const auto frame = connection_.next_frame(std::exchange(wait, {}))) handle_frame(*frame);
    } catch (const TransportError& error) {
      connection_error_ = error.what();
    }
    receipts.insert(receipts.end(), ready_receipts_.begin(), ready_receipts_.end());
    ready_receipts_.clear();
    if (connection_error_.empty()) return;
    if (blocked_reason_.empty()) throw ConnectionLost(connection_error_);
    throw TransportError(blocked_reason_);
  }

  [[nodiscard]] detail::SendQueue send_queue() const override {
    return detail::SendQueue{}.add(api_.amqp_get_sockfd(connection_.state()));
  }
  [[nodiscard]] std::string trouble() const override { return blocked_reason_; }
  [[nodiscard]] Hold hold() const override {
    return blocked_reason_.empty() || blocked_notice_expiry_.has_expired() ? Hold::none : Hold::stall;
  }

 private:
  /// Each exchange has its own channel, as a missing or forbidden one closes it with all its messages unconfirmed.
  struct Channel {
    amqp_channel_t number{0};
    std::string exchange{};
    bool open{false};
    std::uint64_t last_delivery_tag{0};
    std::map<std::uint64_t, UnconfirmedMessage> unconfirmed{};  ///< by delivery tag
  };

  /// Returns an open channel in confirm mode for the exchange: the one that it has, or else one without unconfirmed
  /// messages, or else a new one. Channel number N is `channels_[N - 1]`.
  Channel& channel_for(const std::string& exchange) {
    auto found =
        std::find_if(channels_.begin(), channels_.end(), [&](const Channel& one) { return one.exchange == exchange; });
    if (found == channels_.end())
      found =
          std::find_if(channels_.begin(), channels_.end(), [](const Channel& one) { return one.unconfirmed.empty(); });
    if (found == channels_.end() && std::ssize(channels_) < api_.amqp_get_channel_max(connection_.state()))
      found = channels_.insert(found, Channel{static_cast<amqp_channel_t>(channels_.size() + 1)});
    Channel& channel = found == channels_.end() ? channels_.back() : *found;  // The last is shared if all are taken.
    channel.exchange = exchange;
    if (!std::exchange(channel.open, true)) {
      connection_.require_rpc_reply(api_.amqp_channel_open(connection_.state(), channel.number));
      connection_.require_rpc_reply(api_.amqp_confirm_select(connection_.state(), channel.number));
    }
    return channel;
  }

  void publish(amqp_channel_t channel, const Message& message) {
    headers_.clear();
    for (const auto& [name, value] : message.headers)
      headers_.push_back({amqp_bytes_view(name), {AMQP_FIELD_KIND_UTF8, {.bytes = amqp_bytes_view(value)}}});
    amqp_basic_properties_t properties{};
    properties._flags = AMQP_BASIC_CONTENT_TYPE_FLAG | AMQP_BASIC_HEADERS_FLAG | AMQP_BASIC_DELIVERY_MODE_FLAG |
                        AMQP_BASIC_MESSAGE_ID_FLAG | AMQP_BASIC_TYPE_FLAG;
    properties.content_type = amqp_bytes_view(message.content_type);
    properties.headers = {static_cast<int>(headers_.size()), headers_.data()};
    properties.delivery_mode = AMQP_DELIVERY_PERSISTENT;
    properties.message_id = amqp_bytes_view(message.id);
    // A long type is still whole among the attributes.
    properties.type =
        amqp_bytes_view(whole_characters(std::string_view{message.type}.substr(0, kAmqpMaxShortStringBytes)));
    connection_.throw_on_error(api_.amqp_basic_publish(connection_.state(), channel, amqp_bytes_view(message.topic),
                                                       amqp_bytes_view(message.routing_key),
                                                       publishes_mandatory_ ? 1 : 0,
                                                       /*immediate=*/0, &properties, amqp_bytes_view(message.body)));
  }

  void handle_frame(const amqp_frame_t& frame) {
    const amqp_method_t method = frame.frame_type == AMQP_FRAME_METHOD ? frame.payload.method : amqp_method_t{};
    if (method.id == AMQP_CONNECTION_BLOCKED_METHOD) {
      blocked_reason_ =
          "publishers are blocked: " + amqp_text(amqp_decoded_method<amqp_connection_blocked_t>(method).reason);
      blocked_notice_expiry_ = Countdown{kBlockedNoticeLifetime};
    }
    if (method.id == AMQP_CONNECTION_UNBLOCKED_METHOD) blocked_reason_.clear();
    if (frame.channel == 0 || frame.channel > channels_.size()) return;
    Channel& channel = channels_[frame.channel - 1U];
    // A producer gets a content header only as a part of basic.return. The method and body frames of that are ignored.
    if (frame.frame_type == AMQP_FRAME_HEADER && frame.payload.properties.class_id == AMQP_BASIC_CLASS)
      handle_return(channel, *static_cast<const amqp_basic_properties_t*>(frame.payload.properties.decoded));
    else if (method.id == AMQP_BASIC_ACK_METHOD)
      handle_confirm(channel, amqp_decoded_method<amqp_basic_ack_t>(method), true);
    else if (method.id == AMQP_BASIC_NACK_METHOD)
      handle_confirm(channel, amqp_decoded_method<amqp_basic_nack_t>(method), false);
    else if (method.id == AMQP_CHANNEL_CLOSE_METHOD)
      handle_channel_close(channel, amqp_decoded_method<amqp_channel_close_t>(method));
  }

  static Receipt no_topic_receipt(const UnconfirmedMessage& sent, const std::string& why) {
    return {sent.tag, Receipt::Kind::no_topic,
            "exchange '" + sent.message->topic + "', routing key '" + sent.message->routing_key + "': " + why};
  }

  /// Handles a message that came back because no queue takes it. It has no delivery tag, so it is found by its id. The
  /// broker still sends an ack for it afterwards, which must no longer find it among the pending ones.
  void handle_return(Channel& channel, const amqp_basic_properties_t& properties) {
    const std::string id =
        (properties._flags & AMQP_BASIC_MESSAGE_ID_FLAG) != 0 ? amqp_text(properties.message_id) : "";
    const auto returned = std::erase_if(channel.unconfirmed, [&](const auto& one) {
      if (one.second.message->id != id) return false;
      ready_receipts_.push_back(no_topic_receipt(
          one.second, "no queue is bound to take it (NO_ROUTE); no_subscriber=deliver would count it as delivered"));
      return true;
    });
    if (returned == 0) throw TransportError("it returned a message without saying which");
  }

  /// Handles an ack (`taken`) or a nack. With `multiple`, it covers all delivery tags up to its own.
  template <class Confirm>
  void handle_confirm(Channel& channel, const Confirm& confirm, bool taken) {
    const auto last = channel.unconfirmed.upper_bound(confirm.delivery_tag);
    auto one =
        confirm.multiple != 0 ? channel.unconfirmed.begin() : channel.unconfirmed.lower_bound(confirm.delivery_tag);
    for (; one != last; one = channel.unconfirmed.erase(one))
      ready_receipts_.push_back(taken ? Receipt{one->second.tag}
                                      : no_topic_receipt(one->second, "a queue is full or down (nack)"));
  }

  /// RabbitMQ closes a channel when it refuses a message or an exchange, and confirms nothing on it any more. The
  /// messages that the reply blames become `suspect` if the fault lies in a message, and otherwise `no_topic`. The
  /// others get `again`, and are simply resent.
  void handle_channel_close(Channel& channel, const amqp_channel_close_t& close) {
    const std::string why = amqp_text(close.reply_text);
    const bool of_message = close.reply_code == AMQP_PRECONDITION_FAILED || close.reply_code == AMQP_CONTENT_TOO_LARGE;
    // The reply names the size, routing key or exchange at fault. If it names none, any message may be the cause.
    const auto says = [&](const std::string& part) { return why.find(part) != std::string::npos; };
    const auto is_named = [&](const auto& one) {
      const Message& message = *one.second.message;
      if (of_message) return says("message size " + std::to_string(message.body.size()) + " ");
      return says(says("to topic '") ? "topic '" + message.routing_key + "'" : "exchange '" + message.topic + "'");
    };
    const bool names_some = std::any_of(channel.unconfirmed.begin(), channel.unconfirmed.end(), is_named);
    const Receipt::Kind blame = of_message ? Receipt::Kind::suspect : Receipt::Kind::no_topic;
    for (const auto& one : channel.unconfirmed)
      ready_receipts_.push_back({one.second.tag, names_some && !is_named(one) ? Receipt::Kind::again : blame, why});
    channel = Channel{channel.number};
    amqp_channel_close_ok_t answer{};
    const SocketWatchdog::Watch watch(watchdog_);
    connection_.throw_on_error(
        api_.amqp_send_method(connection_.state(), channel.number, AMQP_CHANNEL_CLOSE_OK_METHOD, &answer));
  }

  const RabbitApi& api_{librabbitmq()};
  AmqpConnection connection_;
  SocketWatchdog watchdog_;
  bool publishes_mandatory_;
  std::deque<Channel> channels_;
  std::vector<amqp_table_entry_t> headers_;
  std::vector<Receipt> ready_receipts_;
  std::string blocked_reason_;
  Countdown blocked_notice_expiry_{Duration{0}};
  std::string connection_error_;
};

void check_amqp(const Settings& settings) {
  static_cast<void>(librabbitmq());
  if (settings.path.find('{') != std::string::npos || settings.path.size() > kAmqpMaxShortStringBytes)
    throw ConfigError("amqp: the path names the virtual host; write amqp://HOST/VHOST?exchange={topic}");
  if (settings.options.text("sasl") != "external") return;
  if (settings.tls.cert_file.empty())
    throw ConfigError(
        "amqp: sasl=external logs in by certificate; use amqps: with client_cert_file and client_key_file");
  if (!settings.user.empty() || !settings.password.empty())
    throw ConfigError("amqp: with sasl=external the certificate names the user; leave out user and password");
}

void check_amqp_consumer(const Settings& settings) {
  check_amqp(settings);
  if (const std::string& queue = settings.options.text("queue");
      queue.empty() || queue.size() > kAmqpMaxShortStringBytes)
    throw ConfigError("amqp: name the queue; write amqp://HOST/VHOST?queue=NAME");
}

}  // namespace

const Broker& amqp_broker() {
  static const Broker broker{
      .name = "RabbitMQ",
      .scheme = "amqp",
      .port = 5672,
      .tls_scheme = "amqps",
      .tls_port = 5671,
      .binding = {"cloudEvents_"},
      .topic_option = "exchange",
      .routing_key_option = "routing_key",
      .producer = {"[USER@]HOST:PORT/VHOST", kAmqpProducerOptions, connect_to_any_host<IProducer, AmqpProducer>,
                   check_amqp},
      .consumer = {"[USER@]HOST:PORT/VHOST?queue=NAME", kAmqpConsumerOptions, connect_amqp_consumer,
                   check_amqp_consumer},
      .excludes_header = is_reserved_by_rabbitmq,
  };
  return broker;
}

extern "C" void waybill_component_amqp(transports::Components& components) {
  components.brokers.push_back(&amqp_broker());
}

}  // namespace waybill::brokers
