#include "message_reader.hpp"

#include <utility>

#include "compression.hpp"
#include "event_reader.hpp"
#include "waybill/fitted.hpp"
#include "waybill/new_event.hpp"
#include "waybill/origin.hpp"
#include "waybill/quoting.hpp"
#include "waybill/transports/broker.hpp"

namespace waybill::input {
namespace {

void take_item(Item item, const Limits& limits, MessageContent& content) {
  if (item.refusal.empty()) {
    if (item.is_cloudevent) mark_received(item.event, {});
    if (auto violation = find_violation(item.event, limits)) item.refusal = std::move(violation->message);
  }
  if (item.refusal.empty())
    content.events.push_back(std::move(item.event));
  else if (content.refusal.empty())
    content.refusal = std::move(item.refusal);
}

void take_body(std::string_view body, const Limits& limits, MessageContent& content) {
  std::optional<std::string> unpacked;
  if (body.starts_with(kGzipMark)) {  // the reader would unpack it without a bound
    unpacked = inflated(body, Wrapper::gzip, brokers::kMostReceived);
    if (!unpacked || unpacked->starts_with(kGzipMark)) throw FormError("compressed twice, or too long when unpacked");
    body = *unpacked;
  }
  MemorySource source{body};
  EventReader reader{source, {.max_record = 4 * body.size() + 1}};
  while (auto item = reader.next()) take_item(std::move(*item), limits, content);
  if (content.events.empty() && content.refusal.empty()) content.refusal = "the message is empty";
}

/// With at most `most` bytes of the body and of each header.
std::string message_as_json(const brokers::Message& message, std::size_t most) {
  std::string headers = "{}";
  for (const auto& [name, value] : message.headers)
    if (headers.size() < most) add_member(headers, name.substr(0, most), json_string(value.substr(0, most)));
  std::string object = "{}";
  add_member(object, "topic", json_string(message.topic));
  add_member(object, "routing_key", json_string(message.routing_key));
  add_member(object, "id", json_string(message.id));
  add_member(object, "content_type", json_string(message.content_type));
  add_member(object, "headers", headers);
  add_member(object, "bytes", std::to_string(message.body.size()));
  const std::string_view body = std::string_view{message.body}.substr(0, most);
  if (utf8_length(message.body)) {
    add_member(object, "body", json_string(body));
  } else {
    std::string escaped;
    percent_encode(body, PlainCharacters(" ,:[]{}"), escaped);
    add_member(object, "body_percent_encoded", json_string(escaped));
  }
  return object;
}

}  // namespace

MessageContent read_message(const brokers::Binding& binding, const brokers::Message& message, const Limits& limits) {
  try {
    MessageContent content;
    if (auto event = brokers::binary_event(binding, message))
      take_item({.event = std::move(*event), .is_cloudevent = true}, limits, content);
    else
      take_body(message.body, limits, content);
    return content;
  } catch (const InvalidEvent& error) {
    return {{}, error.what()};
  } catch (const FormError& error) {
    return {{}, error.what()};
  }
}

NewEvent unreadable_event(const brokers::Message& message, const Limits& limits) {
  std::size_t most = limits.max_payload_bytes;
  std::string payload = message_as_json(message, most);
  const std::string digested = fitted(payload);
  const std::string number = "unreadable" + digested.substr(digested.rfind('~'));
  while (payload.size() > limits.max_payload_bytes) payload = (most /= 2) == 0 ? "0" : message_as_json(message, most);
  // An aggregate of its own, so that it holds nobody up.
  NewEvent event = new_event(number, {"waybill.message", number}, "waybill.unreadable", std::move(payload));
  event.max_retry_count = 0;
  return event;
}

}  // namespace waybill::input
