// Turns a broker's message that is not a CloudEvent into an event. Templates such as {header.id} fill the event's
// columns, with defaults for plain messages, for Debezium's outbox router and for Waybill's `mode=minimal`.
//
// In a template, {a|b} is the first of those values that is not empty. The URL's option `accept` chooses the defaults,
// and the options `number`, `type`, `aggregate_type` and `aggregate_id` each replace one of them.

#include "waybill/transports/message_mapping.hpp"

#include <algorithm>
#include <array>
#include <map>
#include <optional>

#include "brokers/binding.hpp"
#include "brokers/message_template.hpp"
#include "common/json_text.hpp"
#include "core/internal/fitted.hpp"
#include "core/internal/quoting.hpp"
#include "waybill/binary_body.hpp"
#include "waybill/json.hpp"
#include "waybill/limits.hpp"
#include "waybill/origin.hpp"
#include "waybill/transports/broker.hpp"

namespace waybill::brokers {
namespace {

constexpr std::size_t kMaxTopicCharacters = 128;
constexpr std::string_view kDebeziumTopicPrefix = "outbox.event.";

/// A column of the event, the URL option that gives its template, and its default templates: for any message, for
/// accept=debezium and for accept=minimal.
struct MappedColumn {
  std::string_view option;
  std::string EventContent::*column;
  std::string_view default_template;
  std::string_view debezium_template;
  std::string_view minimal_template{default_template};
};

constexpr std::array<MappedColumn, 4> kMappedColumns{{
    {"number", &EventContent::event_no, "{topic|routing_key}:{position}", "{header.id}", "{header.id}"},
    {"type", &EventContent::event_type, "{routing_key|topic}", "{header.eventType|header.type|body.eventType|topic}"},
    {"aggregate_type", &EventContent::aggregate_type, "{topic|routing_key}", "{header.aggregateType|topic}"},
    {"aggregate_id", &EventContent::aggregate_id, "{key|routing_key|topic}", "{key|topic}"},
}};

std::string_view content_type_header(const Binding& binding) {
  return binding.content_type.empty() ? "content-type" : binding.content_type;
}

bool is_readable_text(std::string_view bytes) {
  const auto is_control = [](char c) { return static_cast<unsigned char>(c) < ' ' && !is_json_blank(c); };
  return utf8_length(bytes).has_value() && std::none_of(bytes.begin(), bytes.end(), is_control);
}

/// Makes the event's JSON payload from a body of this content type. Without a type, the body counts as JSON if it
/// parses, as plain text if it is readable, and otherwise as bytes.
std::string payload_of_body(std::string_view type, std::string_view body) {
  constexpr std::string_view kUtf8ByteOrderMark = "\xEF\xBB\xBF";
  const bool may_be_json = type.empty() || is_json_type(type);
  if (may_be_json && body.empty()) return "null";
  const std::string_view unmarked = body.substr(body.starts_with(kUtf8ByteOrderMark) ? kUtf8ByteOrderMark.size() : 0);
  if (may_be_json && !json_fault(unmarked)) return payload_of(type, unmarked);
  return payload_of(type.empty() && is_readable_text(body) ? "text/plain; charset=utf-8" : type, body);
}

/// Undoes Kafka Connect's JsonConverter, which quotes a text, and with schemas.enable wraps it as
/// {"schema":…,"payload":…}. A body keeps its quotes if the text in them is not JSON, so that it stays a valid payload.
std::string unwrap_json_converter(const std::string& bytes, bool is_body) {
  if (json_fault(bytes)) return bytes;
  std::string_view json = detail::trim(bytes);
  const JsonFields fields = json_fields(json, 3);
  if (fields.size() == 2 && fields[0].first == "schema" && fields[1].first == "payload")
    json = detail::trim(fields[1].second);
  if (!json.starts_with('"')) return std::string{json};
  std::string text = json_unquote(json);
  return is_body && json_fault(text) ? std::string{json} : text;
}

Message without_json_converter_quoting(Message message) {
  message.key = unwrap_json_converter(message.key, false);
  message.body = unwrap_json_converter(message.body, true);
  for (auto& header : message.headers) header.second = unwrap_json_converter(header.second, false);
  return message;
}

/// MQTT 3.1.1 has no headers, so there the id of `mode=minimal` is the topic's last level, as in
/// `readings/17~device-7`. This moves it into the header `id`.
Message with_id_as_header(Message message) {
  const auto is_id = [](const auto& header) { return header.first == "id"; };
  const std::size_t mark = message.topic.rfind(kOriginSeparator);
  const std::size_t slash = mark == std::string::npos ? mark : message.topic.rfind('/', mark);
  if (slash == std::string::npos || std::any_of(message.headers.begin(), message.headers.end(), is_id)) return message;
  message.headers.emplace_back("id", message.topic.substr(slash + 1));
  message.topic.erase(slash);
  return message;
}

/// An id of `mode=minimal` is `EVENT_NO~ORIGIN`, where the origin is the id of the sending store. This cuts the origin
/// off, and records it as the event's sender. It also becomes the event_source, since equal readings of two senders
/// would otherwise count as one event that came by two paths.
void move_origin_from_id_to_event(std::string& id, NewEvent& event) {
  const std::size_t mark = id.rfind(kOriginSeparator);
  if (mark == std::string::npos || mark == 0) return;
  const std::string origin = id.substr(mark + 1);
  if (!origin.empty() && !is_origin(origin)) return;
  id.erase(mark);
  if (!origin.empty()) event.event_source = origin;
  mark_received(event, origin);
}

std::string json_quoted(std::string_view bytes) { return transports::json_literal(as_text(bytes)); }

/// Builds event_headers. A name that occurs several times gets an array.
class HeadersJsonBuilder {
 public:
  void add(std::string_view name, std::string_view value) { values_[json_quoted(name)].push_back(json_quoted(value)); }

  [[nodiscard]] std::optional<std::string> text() const {
    std::string object;
    for (const auto& [name, values] : values_) {
      std::string list;
      for (const std::string& value : values) list.append(list.empty() ? "" : ",").append(value);
      object.append(object.empty() ? "{" : ",").append(name).append(":");
      object += values.size() == 1 ? list : '[' + list + ']';
    }
    return object.empty() ? std::nullopt : std::optional{object + '}'};
  }

 private:
  std::map<std::string, std::vector<std::string>> values_;
};

std::optional<std::string> topic_column_value(std::string_view bytes) {
  if (bytes.empty()) return std::nullopt;
  std::string text = as_text(bytes);
  return utf8_length(text) > kMaxTopicCharacters ? fitted(std::move(text)) : text;
}

/// Returns the message's own headers, plus the parts of it that the columns do not hold in full.
std::optional<std::string> headers_for(const NewEvent& event, const Message& message, const Binding& binding,
                                       bool without_id) {
  HeadersJsonBuilder headers;
  for (const auto& [name, value] : message.headers)
    if (!same_header_name(name, content_type_header(binding)) && !(without_id && name == "id"))
      headers.add(name, value);
  const auto keep = [&](std::string_view name, const std::string& bytes, std::string_view column) {
    const auto is_named = [&](const auto& header) { return header.first == name; };
    if (!bytes.empty() && as_text(bytes) != column &&
        std::none_of(message.headers.begin(), message.headers.end(), is_named))
      headers.add(name, bytes);
  };
  keep("partitionkey", message.key, event.aggregate_id);
  keep("messagetopic", message.topic, event.topic.value_or(""));
  keep("messageroutingkey", message.routing_key, event.routing_key.value_or(""));
  if (const std::string type{content_type_of(binding, message)}; is_json_type(type) || !is_content_type(type))
    keep("datacontenttype", type, "application/json");
  return headers.text();
}

}  // namespace

struct MessageMapping::Rules {
  const Broker& broker;
  bool takes_any{false};
  bool accepts_debezium{false};
  bool accepts_minimal{false};
  std::vector<MessageTemplate> templates{};  ///< They are in the order of kMappedColumns.
  std::vector<bool> is_template_from_url{};  ///< For each template, whether the URL has given it.
};

MessageMapping::MessageMapping(const Broker& broker, const Url& url) {
  const Options options(url, options_of(broker, Role::consumer));
  Rules rules{broker, options.text("accept") != "events", options.text("accept") == "debezium",
              options.text("accept") == "minimal"};
  for (const MappedColumn& mapped : kMappedColumns) {
    const std::string_view text = options.text(mapped.option);
    const std::string_view otherwise = rules.accepts_debezium  ? mapped.debezium_template
                                       : rules.accepts_minimal ? mapped.minimal_template
                                                               : mapped.default_template;
    rules.templates.emplace_back(mapped.option, text.empty() ? otherwise : text);
    rules.is_template_from_url.push_back(!text.empty());
    if (text.empty()) continue;
    if (options.given("accept") && options.text("accept") == "events")
      throw ConfigError(std::string{mapped.option} + " is for messages that are not events; write accept=any");
    if (mapped.column == &EventContent::event_no && text.find('{') == std::string_view::npos)
      throw ConfigError("number would be the same for all messages; write a placeholder, as in number={header.id}");
    rules.takes_any = true;
  }
  rules_ = std::make_unique<const Rules>(std::move(rules));
}

MessageMapping::~MessageMapping() = default;

bool MessageMapping::takes_any() const noexcept { return rules_->takes_any; }

NewEvent MessageMapping::event_of(const Message& message, std::string_view spare_number) const {
  NewEvent event = partial_event_of(message, spare_number);
  for (std::size_t at = 0; at < kMappedColumns.size(); ++at)
    if (const std::string option{kMappedColumns[at].option}; (event.*kMappedColumns[at].column).empty())
      throw InvalidEvent(option, option + "=" + rules_->templates[at].text() + ": the message has no such value");
  return event;
}

NewEvent MessageMapping::partial_event_of(const Message& message, std::string_view spare_number) const {
  const Rules& rules = *rules_;
  std::optional<Message> routed;
  if (rules.accepts_debezium) routed = without_json_converter_quoting(message);
  if (rules.accepts_minimal) routed = with_id_as_header(message);
  const Message& plain = routed ? *routed : message;
  NewEvent event;
  event.event_source = fitted(std::string{rules.broker.scheme});
  event.event_payload = payload_of_body(content_type_of(rules.broker.binding, plain), plain.body);
  event.topic = topic_column_value(plain.topic);
  event.routing_key = topic_column_value(plain.routing_key);
  for (std::size_t at = 0; at < kMappedColumns.size(); ++at) {
    const MappedColumn& mapped = kMappedColumns[at];
    const bool is_number = mapped.column == &EventContent::event_no;
    std::string value = rules.templates[at].fill(plain, event.event_payload);
    // A value that the user asked for must be there, and so must the id in the two formats that have one. Anything else
    // falls back to a stand-in.
    if (value.empty() &&
        (rules.is_template_from_url[at] || ((rules.accepts_debezium || rules.accepts_minimal) && is_number)))
      continue;
    if (value.empty()) value = is_number ? spare_number : "message";
    // Debezium's router names its topics `outbox.event.AGGREGATE_TYPE`, of which only the last part is of use.
    if (rules.accepts_debezium && !rules.is_template_from_url[at] && value == plain.topic &&
        value.starts_with(kDebeziumTopicPrefix) && value.size() > kDebeziumTopicPrefix.size())
      value.erase(0, kDebeziumTopicPrefix.size());
    if (rules.accepts_minimal && is_number) move_origin_from_id_to_event(value, event);
    event.*mapped.column = fitted(std::move(value));
  }
  event.event_headers = headers_for(event, plain, rules.broker.binding, rules.accepts_minimal);
  return event;
}

// Fills in what a CloudEvent lacks from the message that carried it, and returns whether it has changed. An event with
// a remark was sent by Waybill, and what that lacks was left out on purpose.
bool add_address(NewEvent& cloudevent, const Message& message) {
  if (cloudevent.remark) return false;
  const auto address = [&] { return std::tuple{cloudevent.topic, cloudevent.routing_key, cloudevent.aggregate_id}; };
  const auto before = address();
  if (!cloudevent.topic) cloudevent.topic = topic_column_value(message.topic);
  if (!cloudevent.routing_key) cloudevent.routing_key = topic_column_value(message.routing_key);
  // A CloudEvent that names no aggregate was parsed as an aggregate of its own. The message's key is a better one.
  const bool is_own_aggregate =
      cloudevent.aggregate_id == cloudevent.event_no && cloudevent.aggregate_type == cloudevent.event_source;
  if (is_own_aggregate && !message.key.empty()) cloudevent.aggregate_id = fitted(as_text(message.key));
  return address() != before;
}

std::string as_text(std::string_view bytes) {
  if (utf8_length(bytes) && bytes.find('\0') == std::string_view::npos) return std::string{bytes};
  static constexpr PlainCharacters kPlainInKeys(":/");
  std::string text;
  percent_encode(bytes, kPlainInKeys, text);
  return text;
}

std::string_view content_type_of(const Binding& binding, const Message& message) {
  if (!message.content_type.empty()) return message.content_type;
  for (const auto& [name, value] : message.headers)
    if (same_header_name(name, content_type_header(binding))) return value;
  return {};
}

}  // namespace waybill::brokers
