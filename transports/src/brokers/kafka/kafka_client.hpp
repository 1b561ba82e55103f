#pragma once
// The base class of all Kafka clients here: the producer, the consumer, and the readers of `setup` and `reconcile`.

#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "brokers/kafka/bearer_token.hpp"
#include "brokers/kafka/kafka_api.hpp"
#include "waybill/transports/broker_client.hpp"

namespace waybill::brokers {

/// Wraps an instance of librdkafka for the producer and the consumer. Thread-compatible; callbacks run in the caller's
/// polls, with this as `opaque`. Only tokens are fetched on a library thread, since nobody polls an idle producer.
class KafkaClient {
 public:
  KafkaClient(const KafkaClient&) = delete;
  KafkaClient& operator=(const KafkaClient&) = delete;

  /// Throws ConfigError unless the library takes the settings that the URL passes on, beside `own`. Connects nowhere.
  static void validate_settings(rd_kafka_type_t type, const Settings& settings, const KafkaProperties& own);

 protected:
  using Metadata = KafkaOwned<const rd_kafka_metadata_t>;

  explicit KafkaClient(const Settings& settings) : settings_(settings) {}
  ~KafkaClient();

  /// Returns a configuration with the addresses, TLS and login of the settings, and what the URL passes on.
  [[nodiscard]] KafkaOwned<rd_kafka_conf_t> make_configuration(const KafkaProperties& own);
  static void set(rd_kafka_conf_t* conf, const KafkaProperties& properties);
  [[nodiscard]] std::string property(const rd_kafka_conf_t* conf, const char* name) const;
  /// Returns when a broker has answered. Throws TransportError.
  void connect(rd_kafka_type_t type, KafkaOwned<rd_kafka_conf_t> conf);
  /// Asks about a topic, or for nullptr about all that are in use. Throws TransportError if nobody answers.
  [[nodiscard]] Metadata metadata(rd_kafka_topic_t* topic);
  /// Returns nullptr if no topic can have that name.
  [[nodiscard]] KafkaOwned<rd_kafka_topic_t> topic_named(const std::string& name) const;
  /// Returns a setting of a topic or a broker, or "" if the cluster does not tell it soon, or not to this user.
  [[nodiscard]] std::string cluster_setting(rd_kafka_ResourceType_t type, const std::string& owner,
                                            std::string_view name) const;
  /// Returns a record's topic, key, headers and body.
  [[nodiscard]] Message message_from_record(const rd_kafka_message_t& record) const;
  /// Throws TransportError if this instance will never work again.
  void throw_if_fatally_failed() const;
  /// Makes the library open and close its sockets through us, which is the only way to know them.
  void track_sockets(rd_kafka_conf_t* conf) const;
  [[nodiscard]] detail::SendQueue send_queue_of_tracked_sockets() const;

  const KafkaApi& api_{rdkafka()};
  const Settings& settings_;
  rd_kafka_t* handle_{nullptr};
  std::string last_connection_error_;  ///< The last error that a connection had.
  bool were_all_brokers_down_{false};  ///< All brokers were down at some time since it was reset.

 private:
  void create(rd_kafka_type_t type, KafkaOwned<rd_kafka_conf_t> conf);
  void configure_sasl(rd_kafka_conf_t* conf);
  static void on_token_refresh(rd_kafka_t* handle, const char* config, void* opaque);
  static void on_error(rd_kafka_t* handle, int code, const char* reason, void* opaque);

  bool is_login_or_tls_refused_{false};  ///< The login or the TLS handshake was refused.
  std::optional<BearerToken> prefetched_token_;
  mutable std::mutex sockets_mutex_;  ///< The library's threads change the two below.
  std::vector<int> sockets_;
  /// The library has closed a socket in the middle of an upload. It may repeat that for ever, which is no progress.
  bool has_cut_off_upload_{false};
};

/// These return the library settings that the producer and the consumer need.
[[nodiscard]] KafkaProperties kafka_producer_properties(const Settings& settings);
[[nodiscard]] KafkaProperties kafka_consumer_properties(const Settings& settings);

[[nodiscard]] std::unique_ptr<IProducer> connect_kafka_producer(const Settings& settings);
[[nodiscard]] std::unique_ptr<IConsumer> connect_kafka_consumer(const Settings& settings);

}  // namespace waybill::brokers
