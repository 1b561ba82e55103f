// Serializes the messages that the relay sends to a service with handlers: `call`, `trim` and `cancel`.
// docs/contributing/handlers.md describes the protocol.
//
// Each message is one line of JSON. In a `call`, each event is an array, which is quicker to read than an object:
//
//   [no, type, source, aggregate_type, aggregate_id, topic, content_type, attempt, traceparent,
//    attributes_bytes, body_bytes]
//
// The line is followed by raw bytes: for each event its CloudEvents attributes as a JSON object, and then its body. The
// last two items are their lengths. `trim` asks the service to begin no further event of a call, and `cancel` also
// interrupts the running handler.

#include "local/handler_pipe/call_message.hpp"

#include <algorithm>
#include <nlohmann/json.hpp>

#include "core/internal/fitted.hpp"
#include "waybill/binary_body.hpp"
#include "waybill/codec.hpp"

namespace waybill::transports {
namespace {

/// Appends a JSON string and the character `after`. Nearly all texts need no escapes, and skip the slow JSON library.
void append_json_text(std::string& out, std::string_view text, char after) {
  const auto is_plain = [](char c) { return c >= ' ' && c <= '~' && c != '"' && c != '\\'; };
  if (std::all_of(text.begin(), text.end(), is_plain))
    ((out += '"') += text) += '"';
  else
    out += nlohmann::json(text).dump(-1, ' ', false, nlohmann::json::error_handler_t::replace);
  out += after;
}

}  // namespace

void CallMessage::add(const Event& event) {
  const std::vector<Attribute> attributes = cloudevent_attributes(event);
  const std::optional<BinaryBody> binary = binary_body(event.event_payload);
  const auto attribute = [&](std::string_view name, std::string_view otherwise = {}) -> std::string_view {
    for (const Attribute& one : attributes)
      if (one.first == name) return one.second;
    return otherwise;
  };

  const std::size_t begin = attributes_and_bodies_.size();
  attributes_and_bodies_ += '{';
  for (const auto& [name, value] : attributes) {
    if (name == std::string_view{"datacontenttype"}) continue;
    append_json_text(attributes_and_bodies_, name, ':');
    append_json_text(attributes_and_bodies_, value, ',');
  }
  attributes_and_bodies_.back() = '}';
  const std::size_t attributes_bytes = attributes_and_bodies_.size() - begin;
  const std::string& body = binary ? binary->bytes : event.event_payload;
  attributes_and_bodies_ += body;

  const auto text = [&](std::string_view value) { append_json_text(events_json_, value, ','); };
  const auto null = [&] { events_json_ += "null,"; };
  const auto number = [&](auto value) { (events_json_ += std::to_string(value)) += ','; };
  events_json_ += events_json_.empty() ? "[" : ",[";
  text(fitted(event.event_no));  // It has to fit into the inbox.
  text(event.event_type);
  text(attribute("eventsource", attribute("source")));
  text(event.aggregate_type);
  text(event.aggregate_id);
  event.topic ? text(*event.topic) : null();
  text(attribute("datacontenttype"));
  number(std::int64_t{event.retry_count} + 1);
  const std::string by_trace_id = traceparent_of(event);
  const std::string_view traceparent = attribute("traceparent", by_trace_id);
  traceparent.empty() ? null() : text(traceparent);
  number(attributes_bytes);
  number(body.size());
  events_json_.back() = ']';
}

std::string CallMessage::text(std::uint64_t call) const {
  std::string message = R"({"kind":"call","call":)" + std::to_string(call) + R"(,"slice_ms":)" +
                        std::to_string(kCallTimeSlice.count()) + R"(,"bytes":)" +
                        std::to_string(attributes_and_bodies_.size());
  message.reserve(2 * message.size() + size());
  message.append(R"(,"events":[)").append(events_json_).append("]}\n").append(attributes_and_bodies_);
  return message;
}

std::string trim_message(std::uint64_t call) { return R"({"kind":"trim","call":)" + std::to_string(call) + "}\n"; }

std::string cancel_message(std::uint64_t call) { return R"({"kind":"cancel","call":)" + std::to_string(call) + "}\n"; }

}  // namespace waybill::transports
