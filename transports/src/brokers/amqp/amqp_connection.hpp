#pragma once
// The connection to RabbitMQ that the producer and the consumer both use, and the functions of librabbitmq, which is
// loaded at run time.

#if __has_include(<rabbitmq-c/amqp.h>)
#include <rabbitmq-c/amqp.h>
#include <rabbitmq-c/ssl_socket.h>
#include <rabbitmq-c/tcp_socket.h>
#else
#include <amqp.h>
#include <amqp_ssl_socket.h>
#include <amqp_tcp_socket.h>
#endif

#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "core/internal/shared_library.hpp"
#include "waybill/transports/broker_client.hpp"

namespace waybill::brokers {

/// The functions of librabbitmq. Each WAYBILL_IMPORT declares a function pointer of that name, loaded from `library`.
struct RabbitApi {
  detail::SharedLibrary library{"librabbitmq.so.4", "librabbitmq4"};
  WAYBILL_IMPORT(amqp_basic_ack);
  WAYBILL_IMPORT(amqp_basic_cancel);
  WAYBILL_IMPORT(amqp_basic_consume);
  WAYBILL_IMPORT(amqp_basic_publish);
  WAYBILL_IMPORT(amqp_basic_qos);
  WAYBILL_IMPORT(amqp_channel_close);
  WAYBILL_IMPORT(amqp_channel_open);
  WAYBILL_IMPORT(amqp_confirm_select);
  WAYBILL_IMPORT(amqp_connection_close);
  WAYBILL_IMPORT(amqp_destroy_connection);
  WAYBILL_IMPORT(amqp_error_string2);
  WAYBILL_IMPORT(amqp_get_channel_max);
  WAYBILL_IMPORT(amqp_get_frame_max);
  WAYBILL_IMPORT(amqp_get_rpc_reply);
  WAYBILL_IMPORT(amqp_get_sockfd);
  WAYBILL_IMPORT(amqp_login_with_properties);
  WAYBILL_IMPORT(amqp_maybe_release_buffers);
  WAYBILL_IMPORT(amqp_new_connection);
  WAYBILL_IMPORT(amqp_queue_declare);
  WAYBILL_IMPORT(amqp_send_frame);
  WAYBILL_IMPORT(amqp_send_method);
  WAYBILL_IMPORT(amqp_set_handshake_timeout);
  WAYBILL_IMPORT(amqp_set_rpc_timeout);
  WAYBILL_IMPORT(amqp_simple_wait_frame_noblock);
  WAYBILL_IMPORT(amqp_socket_open_noblock);
  WAYBILL_IMPORT(amqp_ssl_socket_get_context);
  WAYBILL_IMPORT(amqp_ssl_socket_new);
  WAYBILL_IMPORT(amqp_ssl_socket_set_cacert);
  WAYBILL_IMPORT(amqp_ssl_socket_set_key);
  WAYBILL_IMPORT(amqp_ssl_socket_set_verify_hostname);
  WAYBILL_IMPORT(amqp_ssl_socket_set_verify_peer);
  WAYBILL_IMPORT(amqp_tcp_socket_new);
};

/// Loads the library at the first call. Throws ConfigError if it is missing.
[[nodiscard]] const RabbitApi& librabbitmq();

/// The cast is safe because the library only reads these bytes.
[[nodiscard]] inline amqp_bytes_t amqp_bytes_view(std::string_view text) {
  return {text.size(), const_cast<char*>(text.data())};
}
[[nodiscard]] inline std::string amqp_text(amqp_bytes_t bytes) {
  return bytes.len == 0 ? std::string{} : std::string{static_cast<const char*>(bytes.bytes), bytes.len};
}
template <class Method>
[[nodiscard]] const Method& amqp_decoded_method(const amqp_method_t& method) {
  return *static_cast<const Method*>(method.decoded);
}

/// Wraps a connection of librabbitmq. Thread-compatible. Its methods throw TransportError.
class AmqpConnection {
 public:
  /// Connects and logs in. `heartbeat` is in seconds, and 0 turns heartbeats off.
  AmqpConnection(const Settings& settings, const Host& host, int heartbeat);

  [[nodiscard]] amqp_connection_state_t state() const noexcept { return state_.get(); }
  /// Returns a frame that is valid until the next call, or nullopt after `wait`. Throws if the broker has closed.
  [[nodiscard]] std::optional<amqp_frame_t> next_frame(Duration wait);
  void close_channel(amqp_channel_t channel);
  /// Closes the connection in order, and waits a moment for the answer.
  void close_gracefully() noexcept;

  /// Throws unless the library's status is success.
  void throw_on_error(int status, const char* doing = "the connection is lost") const;
  /// Does the same for the answer to a request, which is null if the request failed.
  void require_rpc_reply(const void* answer) const;

 private:
  [[nodiscard]] amqp_socket_t* new_tls_socket(const Tls& tls, const Host& host) const;
  void log_in(const Settings& settings, int heartbeat);
  void throw_on_error(const amqp_rpc_reply_t& reply, const char* doing) const;

  const RabbitApi& api_{librabbitmq()};
  std::unique_ptr<amqp_connection_state_t_, int (*)(amqp_connection_state_t)> state_{api_.amqp_new_connection(),
                                                                                     api_.amqp_destroy_connection};
};

/// Connects a consumer of a classic queue, a quorum queue or a stream. Throws TransportError.
[[nodiscard]] std::unique_ptr<IConsumer> connect_amqp_consumer(const Settings& settings);

}  // namespace waybill::brokers
