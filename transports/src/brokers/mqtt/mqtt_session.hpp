#pragma once
// The MQTT connection that the producer and the consumer both use, and the functions of libmosquitto, which is loaded
// at run time. The connection has no thread: the caller polls it, and the library's callbacks collect what has
// arrived. That lets a consumer hold its acknowledgements (PUBACK) back until the store has the messages.

#include <mosquitto.h>
#include <mqtt_protocol.h>

#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "core/internal/shared_library.hpp"
#include "waybill/transports/broker.hpp"

namespace waybill::brokers {

struct MosquittoApi {
  detail::SharedLibrary library{"libmosquitto.so.1", "libmosquitto1"};
  WAYBILL_IMPORT(mosquitto_connack_string);
  WAYBILL_IMPORT(mosquitto_connect_bind_v5);
  WAYBILL_IMPORT(mosquitto_connect_v5_callback_set);
  WAYBILL_IMPORT(mosquitto_destroy);
  WAYBILL_IMPORT(mosquitto_disconnect_callback_set);
  WAYBILL_IMPORT(mosquitto_int_option);
  WAYBILL_IMPORT(mosquitto_lib_init);
  WAYBILL_IMPORT(mosquitto_log_callback_set);
  WAYBILL_IMPORT(mosquitto_loop_misc);
  WAYBILL_IMPORT(mosquitto_loop_read);
  WAYBILL_IMPORT(mosquitto_loop_write);
  WAYBILL_IMPORT(mosquitto_message_v5_callback_set);
  WAYBILL_IMPORT(mosquitto_new);
  WAYBILL_IMPORT(mosquitto_property_add_binary);
  WAYBILL_IMPORT(mosquitto_property_add_int16);
  WAYBILL_IMPORT(mosquitto_property_add_int32);
  WAYBILL_IMPORT(mosquitto_property_add_string);
  WAYBILL_IMPORT(mosquitto_property_add_string_pair);
  WAYBILL_IMPORT(mosquitto_property_free_all);
  WAYBILL_IMPORT(mosquitto_property_read_binary);
  WAYBILL_IMPORT(mosquitto_property_read_int16);
  WAYBILL_IMPORT(mosquitto_property_read_int32);
  WAYBILL_IMPORT(mosquitto_property_read_string);
  WAYBILL_IMPORT(mosquitto_property_read_string_pair);
  WAYBILL_IMPORT(mosquitto_publish_v5);
  WAYBILL_IMPORT(mosquitto_publish_v5_callback_set);
  WAYBILL_IMPORT(mosquitto_reason_string);
  WAYBILL_IMPORT(mosquitto_socket);
  WAYBILL_IMPORT(mosquitto_ssl_get);
  WAYBILL_IMPORT(mosquitto_strerror);
  WAYBILL_IMPORT(mosquitto_sub_topic_check);
  WAYBILL_IMPORT(mosquitto_subscribe_callback_set);
  WAYBILL_IMPORT(mosquitto_subscribe_v5);
  WAYBILL_IMPORT(mosquitto_threaded_set);
  WAYBILL_IMPORT(mosquitto_tls_insecure_set);
  WAYBILL_IMPORT(mosquitto_tls_opts_set);
  WAYBILL_IMPORT(mosquitto_tls_set);
  WAYBILL_IMPORT(mosquitto_topic_matches_sub);
  WAYBILL_IMPORT(mosquitto_username_pw_set);
  WAYBILL_IMPORT(mosquitto_validate_utf8);
  WAYBILL_IMPORT(mosquitto_want_write);
  /// The function comes from the OpenSSL that the library is linked with.
  int (*ssl_write)(void*, const void*, int) = library.function<decltype(ssl_write)>("SSL_write");
  int initialised = mosquitto_lib_init();
};

/// Loads the library at the first call. Throws ConfigError if it is missing.
[[nodiscard]] const MosquittoApi& libmosquitto();

[[nodiscard]] inline bool speaks_mqtt_3(const Settings& settings) { return settings.options.text("version") != "5"; }

/// The broker answered, but does not let this client in.
class MqttLoginRefused : public TransportError {
 public:
  using TransportError::TransportError;
};

/// Owns a list of properties.
struct MqttProperties {
  MqttProperties() = default;
  MqttProperties(const MqttProperties&) = delete;
  MqttProperties& operator=(const MqttProperties&) = delete;
  ~MqttProperties() { libmosquitto().mosquitto_property_free_all(&list); }

  mosquitto_property* list{nullptr};
};

/// Thread-compatible. Its methods throw TransportError.
class MqttSession {
 public:
  /// Collects what the broker has sent. The numbers are MQTT's reason codes.
  struct ReceivedState {
    std::optional<int> connack_code{};
    std::optional<int> suback_code{};
    int disconnect_reason_code{0};
    bool session_present{false};
    bool skips_resent_retained{false};    ///< The caller sets it if retained messages after the SUBACK are repeats.
    std::uint16_t keep_alive_seconds{0};  ///< The interval is in seconds, and the broker may have changed it.
    std::uint32_t max_packet_size{MQTT_MAX_PAYLOAD};
    std::uint16_t topic_alias_maximum{0};        ///< The broker remembers so many topics by number.
    std::vector<std::pair<int, int>> pubacks{};  ///< Each is a packet identifier and a reason code.
    std::vector<Message> messages{};
    std::vector<std::string> stamps{};  ///< The messages' correlation data (mqtt_numbering.hpp), or empty texts.
    std::vector<int> packet_ids{};      ///< These are the messages' packet identifiers, with 0 for QoS 0.
    std::size_t body_bytes{0};          ///< The size of the messages' bodies.
    bool holds_back_pubacks{false};     ///< While it is set nothing is written, and so no PUBACK.
    std::string first_error{};          ///< The first error that the library has logged while connecting.
  };

  MqttSession(const Settings& settings, const Host& host, Role role, const std::string& client_id);

  [[nodiscard]] mosquitto* handle() const noexcept { return handle_.get(); }
  [[nodiscard]] ReceivedState& received() noexcept { return received_; }
  /// Waits up to `wait` for the socket, and then reads and writes. Returns false if it did not become ready.
  bool poll_once(Duration wait);
  /// Writes what is queued, as far as that goes without waiting.
  void flush();
  /// Makes the broker send something, and acknowledges nothing.
  void ping();
  /// Acknowledges these packets, and none of the others that have come. Nothing but send_disconnect() may follow.
  void acknowledge_only(std::span<const int> packet_ids);
  /// Disconnects without acknowledging anything. With `forget`, the broker deletes the session; that needs MQTT 5.
  void send_disconnect(bool forget = false) noexcept;
  /// Throws unless the library's status is success.
  void throw_on_error(int status) const;

 private:
  void register_callbacks();
  void configure_tls(const Tls& tls);
  [[nodiscard]] bool write_directly_to_socket(std::string_view packets) const;
  void await_close() const;

  const MosquittoApi& api_{libmosquitto()};
  bool is_producer_;
  bool is_mqtt_3_;
  ReceivedState received_;
  std::unique_ptr<mosquitto, void (*)(mosquitto*)> handle_{nullptr, api_.mosquitto_destroy};
};

/// Connects a subscriber whose session the broker keeps. Throws TransportError.
[[nodiscard]] std::unique_ptr<IConsumer> connect_mqtt_consumer(const Settings& settings);

}  // namespace waybill::brokers
