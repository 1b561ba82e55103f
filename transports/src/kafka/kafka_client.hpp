#pragma once
// What Kafka's producer and consumer share.

#include <initializer_list>
#include <memory>
#include <string>
#include <utility>

#include "kafka/kafka_api.hpp"
#include "waybill/transports/broker_client.hpp"

namespace waybill::brokers {

/// An instance of librdkafka. Thread-compatible; its callbacks run inside the caller's polls, with this as `opaque`.
class KafkaClient {
 public:
  KafkaClient(const KafkaClient&) = delete;
  KafkaClient& operator=(const KafkaClient&) = delete;

 protected:
  using Properties = std::initializer_list<std::pair<const char*, std::string>>;

  explicit KafkaClient(const Settings& settings) : settings_(settings) {}
  ~KafkaClient();

  /// With the addresses, TLS and login of the settings.
  [[nodiscard]] KafkaOwned<rd_kafka_conf_t> configuration(Properties own);
  /// Returns when a broker has answered. Throws TransportError.
  void connect(rd_kafka_type_t type, KafkaOwned<rd_kafka_conf_t> conf);
  /// Asks the cluster about a topic (nullptr: about those in use). Throws TransportError if nobody answers.
  void refresh_metadata(rd_kafka_topic_t* topic);
  /// Throws TransportError if this instance will never work again.
  void require_alive() const;

  const KafkaApi& api_{rdkafka()};
  const Settings& settings_;
  rd_kafka_t* handle_{nullptr};
  std::string trouble_;   ///< the last that a connection had
  bool all_down_{false};  ///< at some time since it was reset

 private:
  void set(rd_kafka_conf_t* conf, Properties properties) const;
  static void on_error(rd_kafka_t* handle, int code, const char* reason, void* opaque);

  bool refused_{false};  ///< the login or the handshake
};

[[nodiscard]] std::unique_ptr<IProducer> connect_kafka_producer(const Settings& settings);
[[nodiscard]] std::unique_ptr<IConsumer> connect_kafka_consumer(const Settings& settings);

}  // namespace waybill::brokers
