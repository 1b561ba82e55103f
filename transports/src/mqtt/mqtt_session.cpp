#include "mqtt/mqtt_session.hpp"

#include <fcntl.h>
#include <poll.h>

#include <cerrno>
#include <cstdlib>

#include "broker/client_support.hpp"

namespace waybill::brokers {
namespace {

// Seconds. An idle producer sends no pings: the broker hangs up in the end, and the next event connects again.
constexpr int kProducerKeepAlive = 1200;
constexpr int kConsumerKeepAlive = 30;

MqttSession::Heard& heard_at(void* data) { return *static_cast<MqttSession::Heard*>(data); }

/// Of a text that the library has allocated; an empty one may be null.
std::string adopt_text(char*& text) {
  const std::unique_ptr<char, void (*)(void*)> owned{std::exchange(text, nullptr), std::free};
  return owned ? owned.get() : "";
}

void hear_message(mosquitto* /*handle*/, void* data, const mosquitto_message* packet, const mosquitto_property* list) {
  const MosquittoApi& api = libmosquitto();
  MqttSession::Heard& heard = heard_at(data);
  Message& message = heard.messages.emplace_back();
  message.topic = packet->topic;
  if (packet->payloadlen > 0)
    message.body.assign(static_cast<const char*>(packet->payload), static_cast<std::size_t>(packet->payloadlen));
  char* name = nullptr;
  char* value = nullptr;
  api.mosquitto_property_read_string(list, MQTT_PROP_CONTENT_TYPE, &value, false);
  message.content_type = adopt_text(value);
  while ((list = api.mosquitto_property_read_string_pair(list, MQTT_PROP_USER_PROPERTY, &name, &value,
                                                         !message.headers.empty())) != nullptr)
    message.headers.emplace_back(adopt_text(name), adopt_text(value));
  heard.bytes += message.body.size();
  heard.unacknowledged = true;
}

const char* null_if_empty(const std::string& text) { return text.empty() ? nullptr : text.c_str(); }

}  // namespace

const MosquittoApi& libmosquitto() {
  static const MosquittoApi api;
  return api;
}

MqttSession::MqttSession(const Settings& settings, const Host& host, Role role) {
  const bool sends = role == Role::producer;
  handle_.reset(api_.mosquitto_new(null_if_empty(settings.options.text("client_id")), sends, &heard_));
  if (!handle_) throw TransportError("client_id is no name that MQTT takes");
  listen();
  require(api_.mosquitto_int_option(handle(), MOSQ_OPT_PROTOCOL_VERSION, MQTT_PROTOCOL_V5));
  require(api_.mosquitto_int_option(handle(), MOSQ_OPT_TCP_NODELAY, 1));
  require(api_.mosquitto_int_option(handle(), sends ? MOSQ_OPT_SEND_MAXIMUM : MOSQ_OPT_RECEIVE_MAXIMUM,
                                    static_cast<int>(settings.in_flight)));
  require(api_.mosquitto_username_pw_set(handle(), null_if_empty(settings.user), null_if_empty(settings.password)));
  if (settings.tls.on) secure(settings.tls);
  // The library acknowledges a message before it hands it over. "Threaded", it only queues what it would write.
  require(api_.mosquitto_threaded_set(handle(), true));
  MqttProperties properties;
  if (!sends)
    require(api_.mosquitto_property_add_int32(&properties.list, MQTT_PROP_SESSION_EXPIRY_INTERVAL, UINT32_MAX));
  require(api_.mosquitto_connect_bind_v5(handle(), host.name.c_str(), host.port,
                                         sends ? kProducerKeepAlive : kConsumerKeepAlive, nullptr, properties.list));
  ::fcntl(api_.mosquitto_socket(handle()), F_SETFD, FD_CLOEXEC);
  for (const Countdown time{settings.connect_timeout}; !heard_.connack; turn(time.left()))
    if (time.over()) throw TransportError("no answer in MQTT 5 within " + format_duration(settings.connect_timeout));
  api_.mosquitto_log_callback_set(handle(), nullptr);  // or it formats a line for each packet
}

void MqttSession::listen() {
  api_.mosquitto_log_callback_set(handle(), [](mosquitto*, void* data, int level, const char* line) {
    if (level == MOSQ_LOG_ERR && heard_at(data).complaint.empty()) heard_at(data).complaint = line;
  });
  api_.mosquitto_connect_v5_callback_set(
      handle(), [](mosquitto*, void* data, int code, int, const mosquitto_property* list) {
        heard_at(data).connack = code;
        libmosquitto().mosquitto_property_read_int32(list, MQTT_PROP_MAXIMUM_PACKET_SIZE,
                                                     &heard_at(data).largest_packet, false);
      });
  api_.mosquitto_disconnect_callback_set(handle(), [](mosquitto*, void* data, int code) {
    if (code >= MQTT_RC_UNSPECIFIED) heard_at(data).disconnect = code;  // smaller ones are the library's own
  });
  api_.mosquitto_publish_v5_callback_set(handle(),
                                         [](mosquitto*, void* data, int id, int code, const mosquitto_property*) {
                                           heard_at(data).pubacks.emplace_back(id, code);
                                         });
  api_.mosquitto_subscribe_callback_set(handle(), [](mosquitto*, void* data, int, int count, const int* codes) {
    if (count > 0) heard_at(data).suback = *codes;
  });
  api_.mosquitto_message_v5_callback_set(handle(), hear_message);
}

void MqttSession::secure(const Tls& tls) {
  // It takes a client's certificate only beside some authorities' file or folder.
  const char* folder = tls.ca_file.empty() ? "/etc/ssl/certs" : nullptr;
  if (tls.ca_file.empty()) require(api_.mosquitto_int_option(handle(), MOSQ_OPT_TLS_USE_OS_CERTS, 1));
  require(api_.mosquitto_tls_set(handle(), null_if_empty(tls.ca_file), folder, null_if_empty(tls.cert_file),
                                 null_if_empty(tls.key_file), [](char*, int, int, void*) { return 0; }));
  require(api_.mosquitto_tls_opts_set(handle(), tls.verify ? 1 : 0, nullptr, nullptr));
  require(api_.mosquitto_tls_insecure_set(handle(), !tls.verify));
}

bool MqttSession::turn(Duration wait) {
  require(api_.mosquitto_loop_misc(handle()));
  pollfd watched{api_.mosquitto_socket(handle()), POLLIN, 0};
  if (watched.fd < 0) require(MOSQ_ERR_CONN_LOST);
  if (!heard_.unacknowledged && api_.mosquitto_want_write(handle())) watched.events |= POLLOUT;
  if (::poll(&watched, 1, whole_milliseconds(wait)) <= 0) return false;
  errno = 0;  // it stops reading at an EAGAIN, also an old one
  if (watched.revents != POLLOUT || !heard_.connack) require(api_.mosquitto_loop_read(handle(), 1));
  // It takes a reset within the TLS handshake for "not yet".
  if (!heard_.connack && (watched.revents & POLLHUP) != 0) require(MOSQ_ERR_CONN_LOST);
  flush();
  return true;
}

void MqttSession::flush() {
  if (!heard_.unacknowledged && api_.mosquitto_want_write(handle())) require(api_.mosquitto_loop_write(handle(), 1));
}

void MqttSession::leave() noexcept {
  if (!heard_.unacknowledged && api_.mosquitto_disconnect(handle()) == MOSQ_ERR_SUCCESS)
    api_.mosquitto_loop_write(handle(), 1);
}

void MqttSession::require(int status) const {
  if (status == MOSQ_ERR_SUCCESS) return;
  std::string why = status == MOSQ_ERR_EAI ? "the host name is not found" : api_.mosquitto_strerror(status);
  if (why.ends_with('.')) why.pop_back();
  if (const int code = heard_.connack.value_or(0); code != 0)
    throw TransportError(std::string{"the login is refused: "} + api_.mosquitto_reason_string(code));
  if (heard_.disconnect != 0)
    throw TransportError(std::string{"it closed the connection: "} + api_.mosquitto_reason_string(heard_.disconnect));
  if (!heard_.complaint.empty()) why += ": " + heard_.complaint;
  throw TransportError(heard_.connack ? why : "can't connect: " + why);
}

}  // namespace waybill::brokers
