// Parses a message from a broker into events, and validates them against the store's limits. If a part of the message
// gives no event, the result says why.
//
// A message is tried as a CloudEvent in binary mode, with its attributes in headers, and then its body is read like an
// imported file, which may hold several events. If the URL asks for an event from every message (accepts_any_message(),
// as with `accept=any`), the body is searched only for CloudEvents, and any other message becomes one event by
// MessageMapping.

#include "source/message_reader.hpp"

#include <utility>

#include "waybill/origin.hpp"
#include "waybill/transports/broker.hpp"
#include "waybill/transports/detail/compression.hpp"
#include "waybill/transports/detail/event_reader.hpp"

namespace waybill::input {
namespace {

/// Validates the item's event against the limits, and sets `checked` or `refusal`.
void check_item(Item& item, const Limits& limits) {
  try {
    if (!item.checked)
      item.checked.emplace(std::move(item.event), limits);
    else if (auto violation = item.checked->violation(limits))
      item.refusal = std::move(violation->message);
  } catch (const InvalidEvent& error) {
    item.refusal = error.what();
  }
}

/// Adds the item's event to the content, or else its refusal if that is the first. `path_dependent_fields` names the
/// fields that come from the way the message has travelled, and so may differ when the same event arrives again.
void add_item_to_content(Item item, const brokers::Message& message, const Limits& limits, MessageContent& content,
                         PathDependentFields path_dependent_fields = PathDependentFields::none) {
  if (item.is_cloudevent) {
    if (brokers::add_address(item.event, message)) path_dependent_fields = PathDependentFields::address;
    mark_received(item.event, {});
  }
  if (item.refusal.empty()) check_item(item, limits);
  if (item.refusal.empty())
    content.events.push_back({*std::move(item.checked), path_dependent_fields});
  else if (content.refusal_reason.empty())
    content.refusal_reason = std::move(item.refusal);
}

void add_body_events_to_content(const brokers::Message& message, Format format, const Limits& limits,
                                MessageContent& content) {
  std::string_view body = message.body;
  std::optional<std::string> unpacked;
  if (body.starts_with(kGzipMark)) {  // The reader would unpack it without a bound.
    unpacked = inflated(body, Wrapper::gzip, brokers::kMostReceived);
    if (!unpacked || unpacked->starts_with(kGzipMark)) throw FormError("compressed twice, or too long when unpacked");
    body = *unpacked;
  }
  MemorySource source{body};
  EventReader reader{source, {.format = format, .max_record = 4 * body.size() + 1, .keeps_proof = true}};
  while (auto item = reader.next()) add_item_to_content(std::move(*item), message, limits, content);
  if (content.events.empty() && content.refusal_reason.empty()) content.refusal_reason = "the message is empty";
}

}  // namespace

MessageContent MessageReader::read(const brokers::Message& message, std::string_view spare_number,
                                   const Limits& limits) const {
  MessageContent content = read_events(message, limits);
  if (!accepts_any_message() || (content.refusal_reason.empty() && !content.events.empty())) return content;
  // A faulty CloudEvent is a message like any other, and keeps its attributes among the headers or in the payload.
  content = {};
  try {
    add_item_to_content({.event = mapping_.event_of(message, spare_number)}, message, limits, content,
                        PathDependentFields::headers);
  } catch (const InvalidEvent& error) {
    content.refusal_reason = error.what();
  }
  return content;
}

MessageContent MessageReader::read_events(const brokers::Message& message, const Limits& limits) const {
  try {
    MessageContent content;
    if (auto event = brokers::binary_event(binding_, message))
      add_item_to_content({.event = std::move(*event), .is_cloudevent = true}, message, limits, content);
    else if (!accepts_any_message())
      add_body_events_to_content(message, Format::any, limits, content);
    else if (message.body.starts_with(kGzipMark) || message.body.find(R"("specversion")") != std::string::npos)
      add_body_events_to_content(message, Format::cloudevents, limits, content);
    return content;
  } catch (const InvalidEvent& error) {
    return {{}, error.what()};
  } catch (const FormError& error) {
    return {{}, error.what()};
  }
}

}  // namespace waybill::input
