// Opens a librabbitmq connection (TCP or TLS, then the login), and turns the library's errors into TransportError.

#include "brokers/amqp/amqp_connection.hpp"

#include <sys/time.h>

#include <array>
#include <new>

#include "brokers/client_support.hpp"

namespace waybill::brokers {
namespace {

timeval as_timeval(Duration length) {
  return {static_cast<time_t>(length.count() / 1'000'000), static_cast<suseconds_t>(length.count() % 1'000'000)};
}

amqp_table_entry_t amqp_capability(std::string_view name) {
  return {amqp_bytes_view(name), {AMQP_FIELD_KIND_BOOLEAN, {.boolean = 1}}};
}

}  // namespace

const RabbitApi& librabbitmq() {
  static const auto& api = *new RabbitApi;
  return api;
}

AmqpConnection::AmqpConnection(const Settings& settings, const Host& host, int heartbeat) {
  if (!state_) throw std::bad_alloc{};
  amqp_socket_t* socket = settings.tls.on ? new_tls_socket(settings.tls, host) : api_.amqp_tcp_socket_new(state());
  if (socket == nullptr) throw std::bad_alloc{};
  const timeval connecting = as_timeval(settings.connect_timeout);
  const timeval asking = as_timeval(settings.timeout);
  const int status = api_.amqp_socket_open_noblock(socket, host.name.c_str(), host.port, &connecting);
  if (status == AMQP_STATUS_SOCKET_ERROR) throw TransportError("can't connect: connection refused or host unreachable");
  throw_on_error(status, "can't connect");
  throw_on_error(api_.amqp_set_handshake_timeout(state(), &connecting));
  throw_on_error(api_.amqp_set_rpc_timeout(state(), &asking));
  log_in(settings, heartbeat);
}

amqp_socket_t* AmqpConnection::new_tls_socket(const Tls& tls, const Host& host) const {
  amqp_socket_t* socket = api_.amqp_ssl_socket_new(state());
  if (socket == nullptr) return socket;
  // librabbitmq can neither trust the system's certificate authorities nor match a certificate against an IP address.
  // The OpenSSL that it links can, so its functions are looked up through librabbitmq's handle. If the host is an IP
  // address, OpenSSL checks it, and librabbitmq's own check of the host name is turned off.
  const detail::SharedLibrary& ssl = api_.library;
  void* context = api_.amqp_ssl_socket_get_context(socket);
  void* checks = ssl.function<void* (*)(void*)>("SSL_CTX_get0_param")(context);
  const bool is_address =
      ssl.function<int (*)(void*, const char*)>("X509_VERIFY_PARAM_set1_ip_asc")(checks, host.name.c_str()) == 1;
  api_.amqp_ssl_socket_set_verify_peer(socket, tls.verify ? 1 : 0);
  api_.amqp_ssl_socket_set_verify_hostname(socket, tls.verify && !is_address ? 1 : 0);
  if (tls.ca_file.empty())
    ssl.function<int (*)(void*)>("SSL_CTX_set_default_verify_paths")(context);
  else
    throw_on_error(api_.amqp_ssl_socket_set_cacert(socket, tls.ca_file.c_str()), "ca_file");
  if (!tls.cert_file.empty())
    throw_on_error(api_.amqp_ssl_socket_set_key(socket, tls.cert_file.c_str(), tls.key_file.c_str()),
                   "client_cert_file and client_key_file");
  return socket;
}

void AmqpConnection::log_in(const Settings& settings, int heartbeat) {
  // Without these capabilities RabbitMQ says nothing when it blocks a publisher or deletes a consumer's queue.
  std::array capabilities{amqp_capability("connection.blocked"), amqp_capability("consumer_cancel_notify")};
  std::array<amqp_table_entry_t, 2> entries{{
      {amqp_bytes_view("capabilities"),
       {AMQP_FIELD_KIND_TABLE, {.table = {static_cast<int>(capabilities.size()), capabilities.data()}}}},
      {amqp_bytes_view("connection_name"), {AMQP_FIELD_KIND_UTF8, {.bytes = amqp_bytes_view("waybill")}}},
  }};
  const amqp_table_t properties{static_cast<int>(entries.size()), entries.data()};
  const bool as_guest = settings.user.empty() && settings.password.empty();
  const bool by_certificate = settings.options.text("sasl") == "external";
  // For EXTERNAL the library sends the user alone, which must not be empty. RabbitMQ takes no notice of it.
  const amqp_rpc_reply_t reply = api_.amqp_login_with_properties(
      state(), settings.path.empty() ? "/" : settings.path.c_str(), AMQP_DEFAULT_MAX_CHANNELS, AMQP_DEFAULT_FRAME_SIZE,
      heartbeat, &properties, by_certificate ? AMQP_SASL_METHOD_EXTERNAL : AMQP_SASL_METHOD_PLAIN,
      as_guest ? "guest" : settings.user.c_str(), as_guest ? "guest" : settings.password.c_str());
  if (reply.library_error == AMQP_STATUS_BROKER_UNSUPPORTED_SASL_METHOD)
    throw TransportError(by_certificate
                             ? "it takes no login by certificate: it needs EXTERNAL among its auth_mechanisms, "
                               "the plugin rabbitmq_auth_mechanism_ssl, and verify_peer"
                             : "it takes no login by password; sasl=external logs in by certificate");
  throw_on_error(reply, "can't log in");
}

std::optional<amqp_frame_t> AmqpConnection::next_frame(Duration wait) {
  api_.amqp_maybe_release_buffers(state());
  const timeval limit = as_timeval(wait);
  amqp_frame_t frame{};
  const int status = api_.amqp_simple_wait_frame_noblock(state(), &frame, &limit);
  if (status == AMQP_STATUS_TIMEOUT) return std::nullopt;
  throw_on_error(status);
  if (frame.frame_type == AMQP_FRAME_METHOD && frame.payload.method.id == AMQP_CONNECTION_CLOSE_METHOD)
    throw TransportError(amqp_text(amqp_decoded_method<amqp_connection_close_t>(frame.payload.method).reply_text));
  return frame;
}

void AmqpConnection::close_channel(amqp_channel_t channel) {
  throw_on_error(api_.amqp_channel_close(state(), channel, AMQP_REPLY_SUCCESS), "no answer");
}

void AmqpConnection::close_gracefully() noexcept {
  const timeval moment = as_timeval(std::chrono::milliseconds{300});
  api_.amqp_set_rpc_timeout(state(), &moment);
  api_.amqp_connection_close(state(), AMQP_REPLY_SUCCESS);
}

void AmqpConnection::throw_on_error(int status, const char* doing) const {
  if (status != AMQP_STATUS_OK) throw TransportError(std::string{doing} + ": " + api_.amqp_error_string2(status));
}

void AmqpConnection::require_rpc_reply(const void* answer) const {
  if (answer == nullptr) throw_on_error(api_.amqp_get_rpc_reply(state()), "no answer");
}

void AmqpConnection::throw_on_error(const amqp_rpc_reply_t& reply, const char* doing) const {
  if (reply.reply_type == AMQP_RESPONSE_NORMAL) return;
  if (reply.reply_type == AMQP_RESPONSE_LIBRARY_EXCEPTION) throw_on_error(reply.library_error, doing);
  if (reply.reply.id == AMQP_CONNECTION_CLOSE_METHOD)
    throw TransportError(amqp_text(amqp_decoded_method<amqp_connection_close_t>(reply.reply).reply_text));
  if (reply.reply.id == AMQP_CHANNEL_CLOSE_METHOD)
    throw TransportError(amqp_text(amqp_decoded_method<amqp_channel_close_t>(reply.reply).reply_text));
  throw TransportError(doing);
}

}  // namespace waybill::brokers
