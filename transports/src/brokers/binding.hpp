#pragma once
// Converts events to the messages of a broker, in the format that the URL option `mode` selects.

#include <string_view>

#include "common/name_template.hpp"
#include "waybill/endpoint.hpp"
#include "waybill/transports/broker_client.hpp"

namespace waybill::brokers {

/// In `mode=minimal`, the header `id` is the event number, this character, and the origin, which can't contain it.
inline constexpr char kOriginSeparator = '~';

/// Turns events into a broker's messages by the protocol bindings of CloudEvents. Immutable and thread-safe.
class MessageWriter {
 public:
  /// Throws ConfigError.
  MessageWriter(const Broker& broker, const Settings& settings);

  /// The store's origin may be empty. Throws InvalidEvent.
  [[nodiscard]] Message write(const Event& event, const transports::StoreIdentity& store) const;
  /// Returns the fields of an event that choose its topic and routing key.
  [[nodiscard]] EndpointFields endpoint_fields() const;
  /// Returns false if other fields take part too, so that events of one endpoint may go to different topics.
  [[nodiscard]] bool fields_determine_address() const;

 private:
  /// The last two are Debezium's outbox router with Kafka Connect's StringConverter and its JsonConverter.
  enum class Mode { binary, structured, minimal, debezium, debezium_json };

  [[nodiscard]] static Mode mode_named(std::string_view name);
  void put_cloudevent(const Event& event, std::string_view origin, Message& message) const;
  void put_minimal(const Event& event, std::string_view origin, Message& message) const;
  void put_as_debezium(const Event& event, Message& message) const;
  void put_content_type(std::string type, Message& message) const;
  void attributes_to_binding_headers(const Event& event, Message& message) const;
  void put_event_headers(const Event& event, Message& message) const;
  [[nodiscard]] bool can_send_as_plain_header(const std::string& name, const std::string& value) const;
  [[nodiscard]] bool is_excluded(std::string_view name, std::string_view value) const {
    return excludes_header_ != nullptr && excludes_header_(name, value);
  }

  Binding binding_;
  decltype(Broker::excludes_header) excludes_header_;
  Mode mode_;
  bool is_topic_from_url_path_;
  transports::NameTemplate topic_template_;
  transports::NameTemplate routing_key_template_;
  transports::NameTemplate key_template_;
  transports::NameTemplate id_template_;
};

}  // namespace waybill::brokers
