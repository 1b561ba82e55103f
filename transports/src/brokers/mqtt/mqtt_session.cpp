// Drives a libmosquitto connection without a thread. The library acknowledges a message as soon as it arrives, which
// would lose it in a crash. So its writes are held back until the store has the message.
//
// In "threaded" mode the library only queues what it would write, and this file decides when the queue is flushed:
// never while `holds_back_pubacks` is set, as it is by each message that arrives. Packets that must go out meanwhile
// (PINGREQ, DISCONNECT, and the PUBACKs for a part of a batch) are encoded here and written straight to the socket. The
// library's callbacks only collect what has arrived in `received_`.

#include "brokers/mqtt/mqtt_session.hpp"

#include <fcntl.h>
#include <poll.h>
#include <sys/socket.h>

#include <array>
#include <cerrno>
#include <cstdlib>

#include "brokers/client_support.hpp"

namespace waybill::brokers {
namespace {

// These are seconds. A producer sends no pings, so the broker hangs up on an idle one. The next event connects again.
constexpr std::uint16_t kProducerKeepAliveSeconds = 1200;
constexpr std::uint16_t kConsumerKeepAliveSeconds = 30;
constexpr Duration kMqttCloseTimeout = std::chrono::milliseconds{300};

MqttSession::ReceivedState& state_from_user_data(void* data) { return *static_cast<MqttSession::ReceivedState*>(data); }

/// Copies and frees a text that the library has allocated. An empty one may be null.
std::string copy_and_free_c_string(char*& text) {
  const std::unique_ptr<char, void (*)(void*)> owned{std::exchange(text, nullptr), std::free};
  return owned ? owned.get() : "";
}

std::string correlation_data_of(const mosquitto_property* list) {
  void* bytes = nullptr;
  std::uint16_t size = 0;
  libmosquitto().mosquitto_property_read_binary(list, MQTT_PROP_CORRELATION_DATA, &bytes, &size, false);
  const std::unique_ptr<void, void (*)(void*)> owned{bytes, std::free};
  return owned ? std::string{static_cast<const char*>(bytes), size} : std::string{};
}

void on_message(mosquitto* /*handle*/, void* data, const mosquitto_message* packet, const mosquitto_property* list) {
  const MosquittoApi& api = libmosquitto();
  MqttSession::ReceivedState& received = state_from_user_data(data);
  if (received.skips_resent_retained && received.suback_code && packet->retain)
    return;  // 3.1.1 sends them at each subscription.
  Message& message = received.messages.emplace_back();
  message.topic = packet->topic;
  // A retained message may be much older than the subscription, so its number says nothing.
  received.stamps.push_back(packet->retain ? "" : correlation_data_of(list));
  if (packet->payloadlen > 0)
    message.body.assign(static_cast<const char*>(packet->payload), static_cast<std::size_t>(packet->payloadlen));
  char* name = nullptr;
  char* value = nullptr;
  api.mosquitto_property_read_string(list, MQTT_PROP_CONTENT_TYPE, &value, false);
  message.content_type = copy_and_free_c_string(value);
  while ((list = api.mosquitto_property_read_string_pair(list, MQTT_PROP_USER_PROPERTY, &name, &value,
                                                         !message.headers.empty())) != nullptr)
    message.headers.emplace_back(copy_and_free_c_string(name), copy_and_free_c_string(value));
  received.packet_ids.push_back(packet->qos == 1 ? packet->mid : 0);
  received.body_bytes += message.body.size();
  received.holds_back_pubacks = true;
}

const char* null_if_empty(const std::string& text) { return text.empty() ? nullptr : text.c_str(); }

}  // namespace

const MosquittoApi& libmosquitto() {
  static const auto& api = *new MosquittoApi;
  return api;
}

MqttSession::MqttSession(const Settings& settings, const Host& host, Role role, const std::string& client_id)
    : is_producer_(role == Role::producer), is_mqtt_3_(speaks_mqtt_3(settings)) {
  handle_.reset(api_.mosquitto_new(null_if_empty(client_id), is_producer_, &received_));
  if (!handle_) throw TransportError("client_id is not a name that MQTT accepts");
  register_callbacks();
  throw_on_error(api_.mosquitto_int_option(handle(), MOSQ_OPT_PROTOCOL_VERSION,
                                           is_mqtt_3_ ? MQTT_PROTOCOL_V311 : MQTT_PROTOCOL_V5));
  throw_on_error(api_.mosquitto_int_option(handle(), MOSQ_OPT_TCP_NODELAY, 1));
  throw_on_error(api_.mosquitto_int_option(handle(), is_producer_ ? MOSQ_OPT_SEND_MAXIMUM : MOSQ_OPT_RECEIVE_MAXIMUM,
                                           static_cast<int>(settings.in_flight)));
  throw_on_error(
      api_.mosquitto_username_pw_set(handle(), null_if_empty(settings.user), null_if_empty(settings.password)));
  if (settings.tls.on) configure_tls(settings.tls);
  // The library acknowledges a message before it hands it over. "Threaded", it only queues what it would write.
  throw_on_error(api_.mosquitto_threaded_set(handle(), true));
  MqttProperties properties;
  if (!is_producer_ && !is_mqtt_3_)
    throw_on_error(api_.mosquitto_property_add_int32(&properties.list, MQTT_PROP_SESSION_EXPIRY_INTERVAL, UINT32_MAX));
  received_.keep_alive_seconds = is_producer_ ? kProducerKeepAliveSeconds : kConsumerKeepAliveSeconds;
  throw_on_error(api_.mosquitto_connect_bind_v5(handle(), host.name.c_str(), host.port, received_.keep_alive_seconds,
                                                nullptr, properties.list));
  ::fcntl(api_.mosquitto_socket(handle()), F_SETFD, FD_CLOEXEC);
  for (const Countdown time{settings.connect_timeout}; !received_.connack_code; poll_once(time.left()))
    if (time.has_expired())
      throw TransportError("no answer in MQTT " + settings.options.text("version") + " within " +
                           format_duration(settings.connect_timeout));
  api_.mosquitto_log_callback_set(handle(), nullptr);  // or it formats a line for each packet
}

void MqttSession::register_callbacks() {
  api_.mosquitto_log_callback_set(handle(), [](mosquitto*, void* data, int level, const char* line) {
    if (level == MOSQ_LOG_ERR && state_from_user_data(data).first_error.empty())
      state_from_user_data(data).first_error = line;
  });
  api_.mosquitto_connect_v5_callback_set(
      handle(), [](mosquitto*, void* data, int code, int flags, const mosquitto_property* list) {
        state_from_user_data(data).connack_code = code;
        state_from_user_data(data).session_present = (static_cast<unsigned>(flags) & 1U) != 0;
        libmosquitto().mosquitto_property_read_int16(list, MQTT_PROP_SERVER_KEEP_ALIVE,
                                                     &state_from_user_data(data).keep_alive_seconds, false);
        libmosquitto().mosquitto_property_read_int32(list, MQTT_PROP_MAXIMUM_PACKET_SIZE,
                                                     &state_from_user_data(data).max_packet_size, false);
        libmosquitto().mosquitto_property_read_int16(list, MQTT_PROP_TOPIC_ALIAS_MAXIMUM,
                                                     &state_from_user_data(data).topic_alias_maximum, false);
      });
  api_.mosquitto_disconnect_callback_set(handle(), [](mosquitto*, void* data, int code) {
    if (code >= MQTT_RC_UNSPECIFIED)
      state_from_user_data(data).disconnect_reason_code = code;  // smaller ones are the library's own
  });
  api_.mosquitto_publish_v5_callback_set(handle(),
                                         [](mosquitto*, void* data, int id, int code, const mosquitto_property*) {
                                           state_from_user_data(data).pubacks.emplace_back(id, code);
                                         });
  api_.mosquitto_subscribe_callback_set(handle(), [](mosquitto*, void* data, int, int count, const int* codes) {
    if (count > 0) state_from_user_data(data).suback_code = *codes;
  });
  api_.mosquitto_message_v5_callback_set(handle(), on_message);
}

void MqttSession::configure_tls(const Tls& tls) {
  // libmosquitto takes a client's certificate only beside some authorities' file or folder.
  const char* folder = tls.ca_file.empty() ? "/etc/ssl/certs" : nullptr;
  if (tls.ca_file.empty()) throw_on_error(api_.mosquitto_int_option(handle(), MOSQ_OPT_TLS_USE_OS_CERTS, 1));
  throw_on_error(api_.mosquitto_tls_set(handle(), null_if_empty(tls.ca_file), folder, null_if_empty(tls.cert_file),
                                        null_if_empty(tls.key_file), [](char*, int, int, void*) { return 0; }));
  throw_on_error(api_.mosquitto_tls_opts_set(handle(), tls.verify ? 1 : 0, nullptr, nullptr));
  throw_on_error(api_.mosquitto_tls_insecure_set(handle(), !tls.verify));
}

bool MqttSession::poll_once(Duration wait) {
  // A producer's ping would wait behind a long upload, and the library would then give the connection up.
  if (!is_producer_) throw_on_error(api_.mosquitto_loop_misc(handle()));
  pollfd watched{api_.mosquitto_socket(handle()), POLLIN, 0};
  if (watched.fd < 0) throw_on_error(MOSQ_ERR_CONN_LOST);
  if (!received_.holds_back_pubacks && api_.mosquitto_want_write(handle())) watched.events |= POLLOUT;
  if (::poll(&watched, 1, ceil_milliseconds(wait)) <= 0) return false;
  errno = 0;  // it stops reading at an EAGAIN, also an old one
  if (watched.revents != POLLOUT || !received_.connack_code) throw_on_error(api_.mosquitto_loop_read(handle(), 1));
  // libmosquitto takes a reset within the TLS handshake for "not yet".
  if (!received_.connack_code && (watched.revents & POLLHUP) != 0) throw_on_error(MOSQ_ERR_CONN_LOST);
  flush();
  return true;
}

void MqttSession::flush() {
  if (!received_.holds_back_pubacks && api_.mosquitto_want_write(handle()))
    throw_on_error(api_.mosquitto_loop_write(handle(), 1));
}

/// Writes packets straight to the socket. The library can only flush its whole queue, whose PUBACKs must not go yet.
bool MqttSession::write_directly_to_socket(std::string_view packets) const {
  const int socket = api_.mosquitto_socket(handle());
  void* tls = api_.mosquitto_ssl_get(handle());
  for (const Countdown time{kMqttCloseTimeout}; !packets.empty();) {
    pollfd watched{socket, POLLOUT, 0};
    if (socket < 0 || ::poll(&watched, 1, ceil_milliseconds(time.left())) <= 0) return false;
    const ssize_t written = tls == nullptr ? ::send(socket, packets.data(), packets.size(), MSG_NOSIGNAL)
                                           : api_.ssl_write(tls, packets.data(), static_cast<int>(packets.size()));
    if (written <= 0) return false;
    packets.remove_prefix(static_cast<std::size_t>(written));
  }
  return true;
}

void MqttSession::ping() {
  if (!write_directly_to_socket({"\xC0\x00", 2})) throw_on_error(MOSQ_ERR_CONN_LOST);
}

void MqttSession::acknowledge_only(std::span<const int> packet_ids) {
  std::string packets;
  for (const int id : packet_ids)
    if (id != 0)
      packets += {static_cast<char>(CMD_PUBACK), 2, static_cast<char>(id / 256), static_cast<char>(id % 256)};
  if (!write_directly_to_socket(packets)) throw_on_error(MOSQ_ERR_CONN_LOST);
}

void MqttSession::send_disconnect(bool forget) noexcept {
  constexpr std::string_view kDisconnect{"\xE0\x00", 2};
  // An MQTT 5 DISCONNECT with a Session Expiry Interval (property 0x11) of 0, which makes the broker
  // delete the session.
  constexpr std::string_view kWithExpiryOfZero{"\xE0\x07\x00\x05\x11\x00\x00\x00\x00", 9};
  if (write_directly_to_socket(forget ? kWithExpiryOfZero : kDisconnect) && !is_producer_) await_close();
}

/// A socket that is closed with unread messages is reset, and the broker may then miss the last acknowledgements.
void MqttSession::await_close() const {
  std::array<char, 16384> unread{};
  pollfd watched{api_.mosquitto_socket(handle()), POLLIN, 0};
  for (const Countdown time{kMqttCloseTimeout}; !time.has_expired();)
    if (::poll(&watched, 1, ceil_milliseconds(time.left())) <= 0 ||
        ::recv(watched.fd, unread.data(), unread.size(), 0) <= 0)
      return;
}

void MqttSession::throw_on_error(int status) const {
  if (status == MOSQ_ERR_SUCCESS) return;
  std::string why = status == MOSQ_ERR_EAI ? "the host name is not found" : api_.mosquitto_strerror(status);
  if (why.ends_with('.')) why.pop_back();
  const int code = received_.connack_code.value_or(0);
  const std::string other_version = is_mqtt_3_ ? "version=5" : "version=3.1.1";
  if (code == MQTT_RC_UNSUPPORTED_PROTOCOL_VERSION || code == CONNACK_REFUSED_PROTOCOL_VERSION)
    throw TransportError("it refuses this version of MQTT; write " + other_version);
  if (code != 0) {
    why = "the login is refused: ";
    why += code < MQTT_RC_UNSPECIFIED ? api_.mosquitto_connack_string(code) : api_.mosquitto_reason_string(code);
    if (code == MQTT_RC_CLIENTID_NOT_VALID || code == MQTT_RC_NOT_AUTHORIZED) throw MqttLoginRefused(why);
    throw TransportError(why);
  }
  if (received_.disconnect_reason_code != 0)
    throw TransportError(std::string{"it closed the connection: "} +
                         api_.mosquitto_reason_string(received_.disconnect_reason_code));
  if (!received_.first_error.empty()) why += ": " + received_.first_error;
  const bool is_unreadable = status == MOSQ_ERR_PROTOCOL || status == MOSQ_ERR_MALFORMED_PACKET;
  if (!received_.connack_code && !is_mqtt_3_ && (status == MOSQ_ERR_CONN_LOST || is_unreadable))
    why += "; a broker that does not speak MQTT 5 needs " + other_version;
  throw TransportError(received_.connack_code ? why : "can't connect: " + why);
}

}  // namespace waybill::brokers
