#include "kafka/kafka_client.hpp"

#include <algorithm>
#include <array>

#include "broker/client_support.hpp"

namespace waybill::brokers {
namespace {

using KafkaErrorText = std::array<char, 512>;

/// Earlier versions repeat their nonce in the last step.
constexpr int kFirstWithSoundScram = 0x02060100;

std::string sasl_mechanism(std::string name) {
  for (char& c : name) c = c >= 'a' && c <= 'z' ? static_cast<char>(c - 'a' + 'A') : c;
  return name;
}

}  // namespace

KafkaClient::~KafkaClient() {
  if (handle_ != nullptr) api_.rd_kafka_destroy_flags(handle_, RD_KAFKA_DESTROY_F_NO_CONSUMER_CLOSE);
}

/// An empty value leaves the library's default.
void KafkaClient::set(rd_kafka_conf_t* conf, Properties properties) const {
  KafkaErrorText error{};
  for (const auto& [name, value] : properties)
    if (!value.empty() &&
        api_.rd_kafka_conf_set(conf, name, value.c_str(), error.data(), error.size()) != RD_KAFKA_CONF_OK)
      throw TransportError(error.data());
}

KafkaOwned<rd_kafka_conf_t> KafkaClient::configuration(Properties own) {
  KafkaOwned<rd_kafka_conf_t> conf{api_.rd_kafka_conf_new(), api_.rd_kafka_conf_destroy};
  std::string hosts;
  for (const Host& host : settings_.hosts) hosts += (hosts.empty() ? "" : ",") + host.text();
  const Tls& tls = settings_.tls;
  const bool logs_in = !settings_.user.empty();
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
  if (logs_in)
    set(conf.get(), {{"sasl.mechanism", sasl_mechanism(settings_.options.text("sasl"))},
                     {"sasl.username", settings_.user},
                     {"sasl.password", settings_.password}});
  set(conf.get(), own);
  api_.rd_kafka_conf_set_opaque(conf.get(), this);
  api_.rd_kafka_conf_set_error_cb(conf.get(), on_error);
  api_.rd_kafka_conf_set_log_cb(conf.get(), nullptr);  // it would write to standard error
  return conf;
}

void KafkaClient::connect(rd_kafka_type_t type, KafkaOwned<rd_kafka_conf_t> conf) {
  const Countdown time{settings_.connect_timeout};
  KafkaErrorText error{};
  rd_kafka_conf_t* given = conf.release();
  handle_ = api_.rd_kafka_new(type, given, error.data(), error.size());
  if (handle_ == nullptr) {
    conf.reset(given);  // it is taken only on success
    throw TransportError(error.data());
  }
  // "All brokers are down" is no reason to give up: it is said before a host's second address is tried.
  while (!time.over() && !(refused_ && all_down_)) {
    if (char* cluster = api_.rd_kafka_clusterid(handle_, std::min(50, whole_milliseconds(time.left()))))
      return api_.rd_kafka_mem_free(handle_, cluster);
    api_.rd_kafka_poll(handle_, 0);
  }
  throw TransportError(trouble_.empty() ? "no answer within " + format_duration(settings_.connect_timeout) : trouble_);
}

void KafkaClient::refresh_metadata(rd_kafka_topic_t* topic) {
  const rd_kafka_metadata_t* metadata = nullptr;
  if (const auto code = api_.rd_kafka_metadata(handle_, 0, topic, &metadata, whole_milliseconds(settings_.timeout)))
    throw TransportError(trouble_.empty() ? api_.rd_kafka_err2str(code) : trouble_);
  api_.rd_kafka_metadata_destroy(metadata);
}

void KafkaClient::require_alive() const {
  KafkaErrorText error{};
  if (api_.rd_kafka_fatal_error(handle_, error.data(), error.size()) != RD_KAFKA_RESP_ERR_NO_ERROR)
    throw TransportError(error.data());
}

void KafkaClient::on_error(rd_kafka_t* /*handle*/, int code, const char* reason, void* opaque) {
  auto& self = *static_cast<KafkaClient*>(opaque);
  if (code == RD_KAFKA_RESP_ERR__ALL_BROKERS_DOWN) {
    self.all_down_ = true;
    return;
  }
  self.refused_ = code == RD_KAFKA_RESP_ERR__AUTHENTICATION || code == RD_KAFKA_RESP_ERR__SSL;
  // Without "(after 3ms in state CONNECT)" the same trouble has the same text.
  const std::string_view text{reason};
  self.trouble_ = text.substr(0, text.rfind(" (after "));
  if (text.find("mechanism SCRAM") != std::string_view::npos && self.api_.rd_kafka_version() < kFirstWithSoundScram)
    self.trouble_ += " (Kafka 4 also refuses the right password if librdkafka is older than 2.6.1, as this one is)";
}

}  // namespace waybill::brokers
