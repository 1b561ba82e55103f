// Configures and connects a librdkafka instance: addresses, TLS, login, and the settings that the URL passes on.

#include "brokers/kafka/kafka_client.hpp"

#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <utility>

#include "brokers/client_support.hpp"
#include "core/internal/password_file.hpp"

namespace waybill::brokers {
namespace {

using KafkaErrorText = std::array<char, 512>;

/// Earlier versions repeat their nonce in the last step of SCRAM, which Kafka 4 refuses.
constexpr int kFirstVersionWithScramFix = 0x02060100;

std::string sasl_mechanism(std::string name) {
  for (char& c : name) c = c >= 'a' && c <= 'z' ? static_cast<char>(c - 'a' + 'A') : c;
  return name;
}

std::string string_from_bytes(const void* data, std::size_t size) {
  return data == nullptr ? std::string{} : std::string{static_cast<const char*>(data), size};
}

}  // namespace

KafkaClient::~KafkaClient() {
  if (handle_ != nullptr) api_.rd_kafka_destroy_flags(handle_, RD_KAFKA_DESTROY_F_NO_CONSUMER_CLOSE);
}

/// An empty value leaves the library's default.
void KafkaClient::set(rd_kafka_conf_t* conf, const KafkaProperties& properties) {
  KafkaErrorText error{};
  for (const auto& [name, value] : properties)
    if (!value.empty() &&
        rdkafka().rd_kafka_conf_set(conf, name.c_str(), value.c_str(), error.data(), error.size()) != RD_KAFKA_CONF_OK)
      throw TransportError(error.data());
}

void KafkaClient::validate_settings(rd_kafka_type_t type, const Settings& settings, const KafkaProperties& own) try {
  const KafkaProperties passed = user_librdkafka_properties(settings);
  if (passed.empty()) return;
  KafkaClient client{settings};
  KafkaOwned<rd_kafka_conf_t> conf{client.api_.rd_kafka_conf_new(), client.api_.rd_kafka_conf_destroy};
  client.api_.rd_kafka_conf_set_log_cb(conf.get(), nullptr);
  set(conf.get(), own);
  set(conf.get(), passed);
  client.create(type, std::move(conf));  // only now does the library compare its settings with each other
} catch (const TransportError& error) {
  throw ConfigError(std::string{"librdkafka refuses a setting: "} + error.what());
}

KafkaOwned<rd_kafka_conf_t> KafkaClient::make_configuration(const KafkaProperties& own) {
  KafkaOwned<rd_kafka_conf_t> conf{api_.rd_kafka_conf_new(), api_.rd_kafka_conf_destroy};
  std::string hosts;
  for (const Host& host : settings_.hosts) hosts += (hosts.empty() ? "" : ",") + host.text();
  const Tls& tls = settings_.tls;
  const bool logs_in = !settings_.user.empty() || settings_.options.given("sasl");
  set(conf.get(), {{"bootstrap.servers", hosts},
                   {"client.id", "waybill"},
                   {"security.protocol", std::string{logs_in ? "sasl_" : ""} + (tls.on ? "ssl" : "plaintext")},
                   {"socket.nagle.disable", "true"},
                   {"socket.keepalive.enable", "true"},
                   {"reconnect.backoff.max.ms", "1000"}});
  if (tls.on)
    set(conf.get(), {{"enable.ssl.certificate.verification", tls.verify ? "true" : "false"},
                     {"ssl.endpoint.identification.algorithm", tls.verify ? "https" : "none"},
                     {"ssl.ca.location", tls.ca_file},
                     {"ssl.certificate.location", tls.cert_file},
                     {"ssl.key.location", tls.key_file}});
  if (logs_in) configure_sasl(conf.get());
  set(conf.get(), own);
  set(conf.get(), user_librdkafka_properties(settings_));
  api_.rd_kafka_conf_set_opaque(conf.get(), this);
  api_.rd_kafka_conf_set_error_cb(conf.get(), on_error);
  api_.rd_kafka_conf_set_log_cb(conf.get(), nullptr);  // it would write to standard error
  return conf;
}

void KafkaClient::track_sockets(rd_kafka_conf_t* conf) const {
  api_.rd_kafka_conf_set_socket_cb(conf, [](int domain, int type, int protocol, void* opaque) {
    auto& self = *static_cast<KafkaClient*>(opaque);
    const std::lock_guard lock(self.sockets_mutex_);
    const int socket = ::socket(domain, type | SOCK_CLOEXEC, protocol);
    if (socket >= 0) self.sockets_.push_back(socket);
    return socket;
  });
  api_.rd_kafka_conf_set_closesocket_cb(conf, [](int socket, void* opaque) {
    auto& self = *static_cast<KafkaClient*>(opaque);
    const std::lock_guard lock(self.sockets_mutex_);
    std::erase(self.sockets_, socket);
    if (detail::SendQueue{}.add(socket).waiting > 1) self.has_cut_off_upload_ = true;  // A SYN or FIN counts as 1.
    return ::close(socket);
  });
}

detail::SendQueue KafkaClient::send_queue_of_tracked_sockets() const {
  const std::lock_guard lock(sockets_mutex_);
  detail::SendQueue queue;
  if (has_cut_off_upload_) return queue;
  for (const int socket : sockets_) queue.add(socket);
  return queue;
}

void KafkaClient::configure_sasl(rd_kafka_conf_t* conf) {
  const std::string& mechanism = settings_.options.text("sasl");
  set(conf, {{"sasl.mechanism", sasl_mechanism(mechanism)}});
  if (mechanism != "oauthbearer")
    return set(conf, {{"sasl.username", settings_.user}, {"sasl.password", settings_.password}});
  prefetched_token_ = fetch_token(settings_);  // Fetched here, so that a failure is reported at once.
  api_.rd_kafka_conf_enable_sasl_queue(conf, 1);
  api_.rd_kafka_conf_set_oauthbearer_token_refresh_cb(conf, on_token_refresh);
}

/// The library calls when four fifths of a token's life are over, and ten seconds after a failure.
void KafkaClient::on_token_refresh(rd_kafka_t* handle, const char* /*config*/, void* opaque) {
  auto& self = *static_cast<KafkaClient*>(opaque);
  try {
    const std::optional<BearerToken> first = std::exchange(self.prefetched_token_, std::nullopt);
    const BearerToken token = first ? *first : fetch_token(self.settings_);
    const std::vector<std::string> extensions = sasl_extensions(self.settings_);
    std::vector<const char*> words;
    words.reserve(extensions.size());
    for (const std::string& word : extensions) words.push_back(word.c_str());
    KafkaErrorText error{};
    if (self.api_.rd_kafka_oauthbearer_set_token(
            handle, token.value.c_str(), token.expires.time_since_epoch() / std::chrono::milliseconds{1}, "waybill",
            words.data(), words.size(), error.data(), error.size()) != RD_KAFKA_RESP_ERR_NO_ERROR)
      throw TransportError(error.data());
  } catch (const std::exception& error) {
    self.api_.rd_kafka_oauthbearer_set_token_failure(handle, error.what());
  }
}

std::string KafkaClient::property(const rd_kafka_conf_t* conf, const char* name) const {
  std::array<char, 128> value{};
  std::size_t size = value.size() - 1;
  api_.rd_kafka_conf_get(conf, name, value.data(), &size);
  return value.data();
}

void KafkaClient::create(rd_kafka_type_t type, KafkaOwned<rd_kafka_conf_t> conf) {
  KafkaErrorText error{};
  rd_kafka_conf_t* given = conf.release();
  handle_ = api_.rd_kafka_new(type, given, error.data(), error.size());
  if (handle_ == nullptr) {
    conf.reset(given);  // it is taken only on success
    throw TransportError(error.data());
  }
}

/// Creates the instance, and waits until a broker answers, which asking for the cluster's id shows. It gives up before
/// `connect_timeout` only if a login or TLS handshake was refused and all brokers are down.
void KafkaClient::connect(rd_kafka_type_t type, KafkaOwned<rd_kafka_conf_t> conf) {
  const Countdown time{settings_.connect_timeout};
  create(type, std::move(conf));
  if (prefetched_token_)
    if (const KafkaOwned<rd_kafka_error_t> failed{api_.rd_kafka_sasl_background_callbacks_enable(handle_),
                                                  api_.rd_kafka_error_destroy})
      throw TransportError("librdkafka can't start its thread for tokens");
  // "All brokers are down" alone is no reason to give up: it is said before a host's second address is tried.
  while (!time.has_expired() && !(is_login_or_tls_refused_ && were_all_brokers_down_)) {
    if (char* cluster = api_.rd_kafka_clusterid(handle_, std::min(50, ceil_milliseconds(time.left()))))
      return api_.rd_kafka_mem_free(handle_, cluster);
    api_.rd_kafka_poll(handle_, 0);
  }
  throw TransportError(last_connection_error_.empty() ? "no answer within " + format_duration(settings_.connect_timeout)
                                                      : last_connection_error_);
}

KafkaClient::Metadata KafkaClient::metadata(rd_kafka_topic_t* topic) {
  for (const Countdown time{settings_.timeout};;) {
    const rd_kafka_metadata_t* answer = nullptr;
    const auto code = api_.rd_kafka_metadata(handle_, 0, topic, &answer, ceil_milliseconds(time.left()));
    if (code == RD_KAFKA_RESP_ERR_NO_ERROR) return {answer, api_.rd_kafka_metadata_destroy};
    // A broker closes a connection whose token has expired, and the next one works.
    if (code != RD_KAFKA_RESP_ERR__TRANSPORT || time.has_expired())
      throw TransportError(last_connection_error_.empty() ? api_.rd_kafka_err2str(code) : last_connection_error_);
  }
}

KafkaOwned<rd_kafka_topic_t> KafkaClient::topic_named(const std::string& name) const {
  return {api_.rd_kafka_topic_new(handle_, name.c_str(), nullptr), api_.rd_kafka_topic_destroy};
}

std::string KafkaClient::cluster_setting(rd_kafka_ResourceType_t type, const std::string& owner,
                                         std::string_view name) const {
  const KafkaOwned<rd_kafka_queue_t> queue{api_.rd_kafka_queue_new(handle_), api_.rd_kafka_queue_destroy};
  const KafkaOwned<rd_kafka_ConfigResource_t> resource{api_.rd_kafka_ConfigResource_new(type, owner.c_str()),
                                                       api_.rd_kafka_ConfigResource_destroy};
  rd_kafka_ConfigResource_t* asked = resource.get();
  if (asked == nullptr) return {};
  api_.rd_kafka_DescribeConfigs(handle_, &asked, 1, nullptr, queue.get());
  const KafkaOwned<rd_kafka_event_t> answer{
      api_.rd_kafka_queue_poll(queue.get(), ceil_milliseconds(settings_.timeout / 4)), api_.rd_kafka_event_destroy};
  if (!answer || api_.rd_kafka_event_error(answer.get()) != RD_KAFKA_RESP_ERR_NO_ERROR) return {};
  std::size_t count = 0;
  const auto** resources =
      api_.rd_kafka_DescribeConfigs_result_resources(api_.rd_kafka_event_DescribeConfigs_result(answer.get()), &count);
  if (count == 0) return {};
  const auto** entries = api_.rd_kafka_ConfigResource_configs(resources[0], &count);
  for (const auto* entry : std::span{entries, count})
    if (const char* value = api_.rd_kafka_ConfigEntry_value(entry);
        value != nullptr && api_.rd_kafka_ConfigEntry_name(entry) == name)
      return value;
  return {};
}

Message KafkaClient::message_from_record(const rd_kafka_message_t& record) const {
  Message message{.topic = api_.rd_kafka_topic_name(record.rkt),
                  .key = string_from_bytes(record.key, record.key_len),
                  .body = string_from_bytes(record.payload, record.len)};
  rd_kafka_headers_t* headers = nullptr;
  if (api_.rd_kafka_message_headers(&record, &headers) != RD_KAFKA_RESP_ERR_NO_ERROR) return message;
  const char* name = nullptr;
  const void* value = nullptr;
  std::size_t size = 0;
  while (api_.rd_kafka_header_get_all(headers, message.headers.size(), &name, &value, &size) ==
         RD_KAFKA_RESP_ERR_NO_ERROR)
    message.headers.emplace_back(name, string_from_bytes(value, size));
  return message;
}

void KafkaClient::throw_if_fatally_failed() const {
  // The library reconnects by itself, but with the password that it was created with. If the password may have changed,
  // throwing makes the caller create a new instance.
  if (is_login_or_tls_refused_ && settings_.options.given("password_command"))
    throw TransportError(last_connection_error_);
  if (is_login_or_tls_refused_ &&
      detail::current_password(settings_.options.text("password_file"), settings_.password) != settings_.password)
    throw TransportError("a login was refused, and password_file has changed");
  KafkaErrorText error{};
  if (api_.rd_kafka_fatal_error(handle_, error.data(), error.size()) != RD_KAFKA_RESP_ERR_NO_ERROR)
    throw TransportError(error.data());
}

void KafkaClient::on_error(rd_kafka_t* /*handle*/, int code, const char* reason, void* opaque) {
  auto& self = *static_cast<KafkaClient*>(opaque);
  if (code == RD_KAFKA_RESP_ERR__ALL_BROKERS_DOWN) {
    self.were_all_brokers_down_ = true;
    return;
  }
  self.is_login_or_tls_refused_ = code == RD_KAFKA_RESP_ERR__AUTHENTICATION || code == RD_KAFKA_RESP_ERR__SSL;
  // Without "(after 3ms in state CONNECT)" the same trouble has the same text.
  const std::string_view text{reason};
  self.last_connection_error_ = text.substr(0, text.rfind(" (after "));
  if (text.find("mechanism SCRAM") != std::string_view::npos &&
      self.api_.rd_kafka_version() < kFirstVersionWithScramFix)
    self.last_connection_error_ +=
        " (Kafka 4 also refuses the right password if librdkafka is older than 2.6.1, as this one is)";
}

}  // namespace waybill::brokers
