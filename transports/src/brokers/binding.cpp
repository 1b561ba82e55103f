// Converts events to broker messages, in each format that the URL option `mode` offers, and reads a CloudEvent back
// from a message in binary mode. A "binding" is CloudEvents' term for the way a protocol carries an event.
//
// The formats are:
// - `binary`: the payload is the body, and each CloudEvents attribute is a header with the binding's prefix.
// - `structured`: the body is the whole CloudEvent as JSON.
// - `minimal`: the payload and one header `id`, to save bytes.
// - `debezium` and `debezium-json`: what Debezium's outbox router writes with StringConverter or JsonConverter.
//
// A store's origin is its id, by which receivers tell the events of different senders apart.

#include "brokers/binding.hpp"

#include <algorithm>
#include <array>
#include <utility>

#include "brokers/message_template.hpp"
#include "common/http_text.hpp"
#include "common/json_text.hpp"
#include "core/internal/table_mapping.hpp"
#include "transports/internal/attribute_header.hpp"
#include "waybill/binary_body.hpp"
#include "waybill/codec.hpp"
#include "waybill/json.hpp"
#include "waybill/transports/broker.hpp"
#include "waybill/transports/message_mapping.hpp"

namespace waybill::brokers {
namespace {

constexpr std::size_t kMaxEventHeaders = 64;
constexpr std::size_t kMaxEventHeaderNameBytes = 128;
/// It holds the event's headers as one JSON object, if any of them would otherwise be missing from the message.
constexpr std::string_view kAllHeadersName = "waybillheaders";

/// Returns whether the attribute comes from the event's headers, and so can travel in kAllHeadersName instead.
bool is_attribute_from_headers(std::string_view name) {
  constexpr std::array<std::string_view, 13> kFromColumns{
      "specversion", "id",           "source",      "type",  "subject",    "time",   "aggregatetype",
      "aggregateid", "eventversion", "eventsource", "topic", "routingkey", "traceid"};
  return !name.starts_with("waybill") && std::ranges::find(kFromColumns, name) == kFromColumns.end();
}

/// Valid JSON has control characters only as white space.
std::string all_headers_on_one_line(const Event& event) {
  std::string json = event.event_headers.value_or("{}");
  std::ranges::replace_if(json, is_json_blank, ' ');
  return json;
}

bool has_header_prefix(std::string_view text, std::string_view front) {
  return same_header_name(text.substr(0, front.size()), front);
}

auto header_named(std::vector<Attribute>& headers, std::string_view name) {
  return std::find_if(headers.begin(), headers.end(), [&](const Attribute& one) { return one.first == name; });
}

/// Returns the attribute that a header stands for, or an empty string.
std::string attribute_named_by(const Binding& binding, std::string_view header) {
  const auto is_plain = [](char c) { return (c >= 'a' && c <= 'z') || (c >= '0' && c <= '9'); };
  if (binding.prefix.empty()) return std::string{std::all_of(header.begin(), header.end(), is_plain) ? header : ""};
  // AMQP's binding has two spellings, and Spring writes HTTP's or Kafka's on any broker.
  for (const std::string_view prefix : std::array<std::string_view, 4>{binding.prefix, "cloudEvents:", "ce-", "ce_"}) {
    if (!has_header_prefix(header, prefix)) continue;
    std::string name{header.substr(prefix.size())};
    for (char& c : name) c = c >= 'A' && c <= 'Z' ? static_cast<char>(c - 'A' + 'a') : c;
    return name;
  }
  return {};
}

/// Recognizes headers with which a producer could steer the broker, or change how its event is read.
bool is_reserved_header(std::string_view name) {
  return has_header_prefix(name, "nats-") || same_header_name(name, "content-type") || name == "CC" || name == "BCC";
}

std::string_view mode_of(const Broker& broker, const Settings& settings) {
  const std::string_view mode = settings.options.text("mode");
  return mode == "binary" && broker.lacks_headers != nullptr && broker.lacks_headers(settings) ? "structured" : mode;
}

std::string_view template_in_option(const Settings& settings, std::string_view option) {
  return option.empty() ? std::string_view{} : settings.options.text(option);
}

std::string key_template_of(const Broker& broker, const Settings& settings) {
  std::string text{template_in_option(settings, broker.key_option)};
  if (!text.empty() && !settings.options.given(broker.key_option)) text += broker.default_key_suffix;
  return text;
}

/// Values are not escaped, since the broker decides what a name may hold.
void append_to_topic(const transports::Placeholder& placeholder, std::string_view value, std::string& topic) {
  if (value.empty()) throw InvalidEvent("", "its address names " + std::string{placeholder.name} + ", which is empty");
  topic += value;
}

/// Returns the payload as it stood in the table's column, which is what Debezium sends. A text that was not JSON has
/// been quoted to make it a payload, and this undoes that. A string whose content is JSON can't have come about that
/// way, so it was in the column with its quotes.
std::string original_column_text(const std::string& payload) {
  if (!payload.starts_with('"') || !payload.ends_with('"') || json_fault(payload)) return payload;
  std::string text = json_unquote(payload);
  return json_fault(text) ? text : payload;
}

/// Returns whether the aggregate_id came from a numeric column. A text like `7` can't tell that, so the mapping of the
/// table notes it among the event's headers.
bool has_numeric_key(const Event& event) {
  if (!event.event_headers || json_fault(event.aggregate_id)) return false;
  const std::string name{detail::kKeyTypeHeader};
  return detail::json_at(*event.event_headers, {{.name = name}}) == R"("number")";
}

}  // namespace

MessageWriter::Mode MessageWriter::mode_named(std::string_view name) {
  if (name == "structured") return Mode::structured;
  if (name == "minimal") return Mode::minimal;
  if (name == "debezium") return Mode::debezium;
  return name == "debezium-json" ? Mode::debezium_json : Mode::binary;
}

MessageWriter::MessageWriter(const Broker& broker, const Settings& settings)
    : binding_(broker.binding),
      excludes_header_(broker.excludes_header),
      mode_(mode_named(mode_of(broker, settings))),
      is_topic_from_url_path_(broker.topic_option.empty()),
      topic_template_(is_topic_from_url_path_ ? settings.path : template_in_option(settings, broker.topic_option)),
      routing_key_template_(template_in_option(settings, broker.routing_key_option)),
      key_template_(key_template_of(broker, settings)),
      id_template_(broker.id_option.empty() ? "{event_no}" : template_in_option(settings, broker.id_option)) {}

// Returns which fields of an event choose its topic and routing key. Events that agree in those share an endpoint,
// which the relay can pause by itself.
EndpointFields MessageWriter::endpoint_fields() const {
  return topic_template_.endpoint_fields(routing_key_template_.endpoint_fields());
}

bool MessageWriter::fields_determine_address() const {
  return !topic_template_.varies_within_endpoint() && !routing_key_template_.varies_within_endpoint();
}

Message MessageWriter::write(const Event& event, const transports::StoreIdentity& store) const {
  Message message{.topic = topic_template_.fill(event, store, is_topic_from_url_path_ ? append_to_topic : nullptr),
                  .routing_key = routing_key_template_.fill(event, store),
                  .key = key_template_.fill(event, store),
                  .id = id_template_.fill(event, store),
                  .type = event.event_type};
  if (message.topic.find('\0') != std::string::npos) throw InvalidEvent("topic", "its address holds a NUL character");
  if (mode_ == Mode::minimal) {
    put_minimal(event, store.origin, message);
    return message;
  }
  if (mode_ == Mode::binary || mode_ == Mode::structured)
    put_cloudevent(event, store.origin, message);
  else
    put_as_debezium(event, message);
  if (event.event_headers) put_event_headers(event, message);
  if (event.trace_id && header_named(message.headers, "traceparent") == message.headers.end())
    if (std::string parent = traceparent_of(event); !parent.empty())
      message.headers.emplace_back("traceparent", std::move(parent));
  return message;
}

void MessageWriter::put_cloudevent(const Event& event, std::string_view origin, Message& message) const {
  message.headers = cloudevent_attributes(event);
  const bool adds_origin = !origin.empty() && header_named(message.headers, "waybillorigin") == message.headers.end();
  if (mode_ == Mode::structured) {
    message.headers.clear();
    message.body = to_cloudevent(event);
    if (adds_origin) message.body.insert(message.body.size() - 1, R"(,"waybillorigin":")" + std::string{origin} + '"');
    put_content_type("application/cloudevents+json", message);
  } else {
    message.body = body_of(event.event_payload);
    if (adds_origin) message.headers.emplace_back("waybillorigin", origin);
    attributes_to_binding_headers(event, message);
  }
}

/// Writes only the payload and an id. The id includes the store's origin, because two senders may use the same event
/// number. A separate header for the origin would cost ten bytes more in MQTT.
void MessageWriter::put_minimal(const Event& event, std::string_view origin, Message& message) const {
  require_json_payload(event);
  message.headers.emplace_back("id", event.event_no + kOriginSeparator + std::string{origin});
  std::optional<BinaryBody> binary = binary_body(event.event_payload);
  message.body = binary ? std::move(binary->bytes) : event.event_payload;
  if (binary) put_content_type(std::move(binary->content_type), message);
}

/// Writes the payload, with the event number in the header `id`. To Debezium, key and payload are strings, so its
/// JsonConverter quotes both, even a payload that is JSON. Only a key from an integer column stays a number.
void MessageWriter::put_as_debezium(const Event& event, Message& message) const {
  message.headers.emplace_back("id", event.event_no);
  std::optional<BinaryBody> binary = binary_body(event.event_payload);
  message.body = binary ? std::move(binary->bytes) : original_column_text(event.event_payload);
  if (mode_ != Mode::debezium_json) return;
  if (binary || message.body != "null")
    message.body = transports::json_literal(binary ? base64_encode(message.body) : message.body);
  const bool is_number = message.key == event.aggregate_id && has_numeric_key(event);
  if (!message.key.empty() && !is_number) message.key = transports::json_literal(message.key);
}

void MessageWriter::put_content_type(std::string type, Message& message) const {
  if (binding_.content_type.empty())
    message.content_type = std::move(type);
  else
    message.headers.emplace_back(binding_.content_type, std::move(type));
}

/// Takes a message whose headers are bare CloudEvents attributes, and gives them the binding's prefix and encoding.
/// `datacontenttype` becomes the protocol's own content type.
void MessageWriter::attributes_to_binding_headers(const Event& event, Message& message) const {
  const auto found = header_named(message.headers, "datacontenttype");
  std::string type = std::move(found->second);
  message.headers.erase(found);
  for (Attribute& one : message.headers) one.first.insert(0, binding_.prefix);
  // RocketMQ's content type header has the prefix too, so an extension named `contenttype` would collide with it.
  const auto cannot_travel = [&](const Attribute& one) {
    return (one.first == binding_.content_type || is_excluded(one.first, one.second)) &&
           is_attribute_from_headers(std::string_view{one.first}.substr(binding_.prefix.size()));
  };
  if (std::erase_if(message.headers, cannot_travel) > 0) {
    std::string name = std::string{binding_.prefix}.append(kAllHeadersName);
    if (header_named(message.headers, name) == message.headers.end())
      message.headers.emplace_back(std::move(name), all_headers_on_one_line(event));
  }
  const auto is_plain = [](char c) { return transports::kInHeader.has(c); };
  for (auto& [name, value] : message.headers)
    if (binding_.percent_encoded && !std::all_of(value.begin(), value.end(), is_plain))
      percent_encode(std::exchange(value, {}), transports::kInHeader, value);
  put_content_type(std::move(type), message);
}

bool MessageWriter::can_send_as_plain_header(const std::string& name, const std::string& value) const {
  if (name.size() > kMaxEventHeaderNameBytes || !transports::is_header_name(name) || is_reserved_header(name) ||
      same_header_name(name, binding_.content_type) || is_excluded(name, value) || printable_line(value) != value)
    return false;
  if (mode_ == Mode::binary) return attribute_named_by(binding_, name).empty();
  // In Debezium's formats, the header `id` holds the event number.
  return mode_ == Mode::structured || (name != "id" && name != kAllHeadersName);
}

/// Adds the event's headers for consumers that don't know CloudEvents. Those left out are still among the attributes.
/// Debezium's formats have no attributes, so there they get kAllHeadersName.
void MessageWriter::put_event_headers(const Event& event, Message& message) const {
  JsonFields members = json_fields(*event.event_headers, kMaxEventHeaders + 1);
  bool is_any_left_out = members.size() > kMaxEventHeaders;
  if (is_any_left_out) members.pop_back();
  for (auto& [name, json] : members) {
    if (json == "null" || name.starts_with("waybill:")) continue;  // The latter are Waybill's own remarks.
    std::string value = json.starts_with('"') ? json_unquote(json) : std::string{json};
    if (can_send_as_plain_header(name, value))
      message.headers.emplace_back(std::move(name), std::move(value));
    else
      is_any_left_out = true;
  }
  if (is_any_left_out && mode_ != Mode::binary && mode_ != Mode::structured)
    message.headers.emplace_back(kAllHeadersName, all_headers_on_one_line(event));
}

std::vector<Message> messages_of(const Broker& broker, const Url& url, std::span<const Event> events) {
  const MessageWriter writer(broker, settings_of(broker, Role::producer, url));
  std::vector<Message> messages;
  messages.reserve(events.size());
  for (const Event& event : events) messages.push_back(writer.write(event, {}));
  return messages;
}

// Returns nullopt unless the message is a CloudEvent in binary mode: it has a `specversion` header, and its content
// type is not that of structured mode.
std::optional<NewEvent> binary_event(const Binding& binding, const Message& message) {
  const std::string_view type = content_type_of(binding, message);
  std::vector<Attribute> attributes;
  for (const auto& [header, value] : message.headers) {
    if (same_header_name(header, binding.content_type)) continue;
    if (std::string name = attribute_named_by(binding, header); !name.empty())
      attributes.emplace_back(std::move(name), binding.percent_encoded ? detail::attribute_of_header(value) : value);
  }
  if (has_header_prefix(type, "application/cloudevents") || header_named(attributes, "specversion") == attributes.end())
    return std::nullopt;
  if (!type.empty() && header_named(attributes, "datacontenttype") == attributes.end())
    attributes.emplace_back("datacontenttype", type);
  return parse_cloudevent(attributes, message.body);
}

}  // namespace waybill::brokers
