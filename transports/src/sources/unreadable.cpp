// Wraps a message that gave no valid event in one or more dead events, and restores the message from them. An operator
// can thus have the message read again later.
//
// The payload is a JSON object with the message's source, kStoredMessageFields, `headers`, the body's size in `bytes`,
// and the body as `body`, `body_percent_encoded` or `body_base64`. If that object exceeds the store's limit on
// payloads, its text is cut into parts like {"part":2,"parts":3,"text_base64":"..."}. The first event has the number
// `unreadable~HASH`, and the later ones `unreadable~HASH/2` and so on. Placeholders are `unreadable~HASH#2` and so on.

#include "sources/unreadable.hpp"

#include <algorithm>
#include <array>
#include <utility>

#include "core/internal/fitted.hpp"
#include "core/internal/quoting.hpp"
#include "transports/internal/spelling.hpp"
#include "waybill/binary_body.hpp"
#include "waybill/json.hpp"
#include "waybill/new_event.hpp"
#include "waybill/transports/message_mapping.hpp"
#include "waybill/url.hpp"

namespace waybill::input {
namespace {

constexpr std::size_t kPartOverheadBytes = 64;

constexpr std::array<std::pair<std::string_view, std::string brokers::Message::*>, 6> kStoredMessageFields{{
    {"topic", &brokers::Message::topic},
    {"routing_key", &brokers::Message::routing_key},
    {"key", &brokers::Message::key},
    {"id", &brokers::Message::id},
    {"position", &brokers::Message::position},
    {"content_type", &brokers::Message::content_type},
}};

std::string with_member(std::string object, std::string_view key, std::string_view text) {
  add_member(object, key, json_string(text));
  return object;
}

/// The body is written so that people can read it, unless that makes the object longer than `most`.
std::string message_as_json(const brokers::Message& message, std::string_view source, std::size_t most) {
  std::string object = with_member("{}", "source", source);
  for (const auto& [name, member] : kStoredMessageFields)
    add_member(object, name, json_string(brokers::as_text(message.*member)));
  std::string headers = "{}";
  for (const auto& [name, value] : message.headers)
    add_member(headers, brokers::as_text(name), json_string(brokers::as_text(value)));
  add_member(object, "headers", headers);
  add_member(object, "bytes", std::to_string(message.body.size()));
  const bool is_text = utf8_length(message.body).has_value();
  std::string escaped;
  if (!is_text) percent_encode(message.body, PlainCharacters(" ,:[]{}"), escaped);
  std::string readable =
      is_text ? with_member(object, "body", message.body) : with_member(object, "body_percent_encoded", escaped);
  if (readable.size() <= most) return readable;
  return with_member(std::move(object), "body_base64", base64_encode(message.body));
}

std::string event_number_of_part(const std::string& first, std::size_t part) {
  return part == 1 ? first : first + '/' + std::to_string(part);
}

/// Returns the characters of a member that is a string, or else its JSON. It is empty for a missing member.
std::string member_text(const JsonFields& fields, std::string_view name) {
  for (const auto& [key, value] : fields)
    if (key == name) return value.starts_with('"') ? json_unquote(value) : std::string{value};
  return {};
}

JsonFields all_fields(std::string_view object) { return json_fields(object, SIZE_MAX); }

/// Returns the whole text, or "" when a part is missing.
std::string reassembled_message_json(const Event& first, IEventRepository& store) {
  const std::string parts = member_text(all_fields(first.event_payload), "parts");
  std::string whole;
  for (std::size_t part = 1;; ++part) {
    const std::optional<Event> event = store.find(event_number_of_part(first.event_no, part));
    if (!event) return {};
    whole += base64_decode(member_text(all_fields(event->event_payload), "text_base64")).value_or("");
    if (std::to_string(part) == parts) return whole;
  }
}

}  // namespace

std::string dead_message_number(std::string_view source, std::string_view identity) {
  // fitted() ends a text of over 64 characters with `~` and a hash of the whole. The padding makes it always do so.
  const std::string digested = fitted(std::string(64, ' ').append(source).append(" ").append(identity));
  return "unreadable" + digested.substr(digested.rfind('~'));
}

NewEvent placeholder_for_record(const std::string& message_number, std::size_t record) {
  NewEvent event = new_event(message_number + '#' + std::to_string(record + 1),
                             {kDeadMessageAggregateType, message_number}, std::string{kUnreadableType}, "0");
  event.max_retry_count = 0;
  return event;
}

std::vector<NewEvent> dead_events_holding_message(const brokers::Message& message, std::string_view source,
                                                  const std::string& number, const Limits& limits) {
  std::vector<NewEvent> events;
  const auto add = [&](std::string payload) {
    events.push_back(new_event(event_number_of_part(number, events.size() + 1), {kDeadMessageAggregateType, number},
                               std::string{kUnreadableType}, std::move(payload)));
    events.back().max_retry_count = 0;
  };
  const std::size_t most = limits.max_payload_bytes;
  std::string whole = message_as_json(message, source, most);
  if (whole.size() <= most) {
    add(std::move(whole));
  } else if (most < 2 * kPartOverheadBytes) {
    add("0");  // No part has room in such a store.
  } else {
    const std::size_t step = (most - kPartOverheadBytes) / 4 * 3;
    const std::string parts = std::to_string((whole.size() + step - 1) / step);
    for (std::size_t at = 0; at < whole.size(); at += step)
      add(with_member(R"({"part":)" + std::to_string(events.size() + 1) + R"(,"parts":)" + parts + '}', "text_base64",
                      base64_encode(std::string_view{whole}.substr(at, step))));
  }
  return events;
}

std::optional<RestoredMessage> restore_dead_message(const Event& event, IEventRepository& store) {
  const std::string part = member_text(all_fields(event.event_payload), "part");
  if (!part.empty() && part != "1") return std::nullopt;
  const std::string whole = part.empty() ? event.event_payload : reassembled_message_json(event, store);
  const JsonFields fields = all_fields(whole);
  RestoredMessage kept{.source = member_text(fields, "source")};
  for (const auto& [name, member] : kStoredMessageFields) kept.message.*member = member_text(fields, name);
  const std::string headers = member_text(fields, "headers");
  for (const auto& [name, value] : all_fields(headers))
    if (value.starts_with('"')) kept.message.headers.emplace_back(name, json_unquote(value));
  kept.message.body = member_text(fields, "body") +
                      percent_decode(member_text(fields, "body_percent_encoded")).value_or("") +
                      base64_decode(member_text(fields, "body_base64")).value_or("");
  if (member_text(fields, "bytes") != std::to_string(kept.message.body.size())) return std::nullopt;
  return kept;
}

}  // namespace waybill::input
