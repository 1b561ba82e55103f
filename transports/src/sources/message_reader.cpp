// Parses a message from a broker into events, and validates them against the store's limits. If a part of the message
// gives no event, the result says why.
//
// A message is tried as a CloudEvent in binary mode, with its attributes in headers, and then its body is read like an
// imported file, which may hold several events. If the URL asks for an event from every message (accepts_any_message(),
// as with `accept=any`), the body is searched only for CloudEvents, and any other message becomes one event by
// MessageMapping.

#include "sources/message_reader.hpp"

#include <utility>

#include "core/internal/fitted.hpp"
#include "core/internal/quoting.hpp"
#include "transports/internal/compression.hpp"
#include "transports/internal/event_reader.hpp"
#include "transports/internal/spelling.hpp"
#include "waybill/origin.hpp"
#include "waybill/transports/broker.hpp"
#include "waybill/url.hpp"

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

/// Adds the item's event to the content, or else its refusal. `path_dependent_fields` names the fields that come from
/// the way the message has travelled, and so may differ when the same event arrives again.
void add_item_to_content(Item item, const brokers::Message& message, const Limits& limits, MessageContent& content,
                         PathDependentFields path_dependent_fields = PathDependentFields::none) {
  if (item.is_cloudevent) {
    if (brokers::add_address(item.event, message)) path_dependent_fields = PathDependentFields::address;
    mark_received(item.event, {});
  }
  if (item.refusal.empty()) check_item(item, limits);
  if (item.refusal.empty())
    content.events.push_back({*std::move(item.checked), path_dependent_fields});
  else
    content.refusals.push_back(
        refusal_of(item.checked ? item.checked->get() : item.event, std::move(item.refusal), content.events.size()));
}

/// Returns the aggregate that the headers of a faulty CloudEvent name. They are given to EventReader as a record, so
/// that the rules for a refused record in a body apply to them too.
NewEvent aggregate_in_headers(const brokers::Binding& binding, const brokers::Message& message) {
  std::string record = "{}";
  for (const auto& [header, value] : message.headers) {
    const std::size_t prefix_end = header.find_last_of("-_:");
    const std::string name = folded(prefix_end == std::string::npos ? header : header.substr(prefix_end + 1));
    const std::string text = binding.percent_encoded ? percent_decode(value).value_or(value) : value;
    for (const char* wanted : {"aggregatetype", "aggregateid", "partitionkey", "subject", "source"})
      if (name == wanted) add_member(record, name, json_string(brokers::as_text(text)));
  }
  MemorySource source{record};
  return EventReader(source, {.format = Format::cloudevents}).next().value_or(Item{}).event;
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
  if (content.events.empty() && content.refusals.empty()) content.refusals.push_back({"the message is empty"});
}

}  // namespace

Refusal refusal_of(const NewEvent& event, std::string reason, std::size_t events_before) {
  const auto storable = [](const std::string& text) { return fitted(brokers::as_text(text)); };
  return {std::move(reason), {storable(event.aggregate_type), storable(event.aggregate_id)}, events_before};
}

MessageContent MessageReader::read(const brokers::Message& message, std::string_view spare_number,
                                   const Limits& limits) const {
  MessageContent content = read_events(message, limits);
  if (!accepts_any_message() || (content.refusals.empty() && !content.events.empty())) return content;
  // A faulty CloudEvent is a message like any other, and keeps its attributes among the headers or in the payload.
  MessageContent plain;
  try {
    add_item_to_content({.event = mapping_.event_of(message, spare_number)}, message, limits, plain,
                        PathDependentFields::headers);
  } catch (const InvalidEvent& error) {
    plain.refusals.push_back(refusal_of(mapping_.partial_event_of(message, spare_number), error.what()));
  }
  // A CloudEvent that is too large in either form will get its own aggregate once it fits.
  if (!plain.refusals.empty() && !content.refusals.empty() && content.refusals.front().has_aggregate())
    plain.refusals.front().aggregate = content.refusals.front().aggregate;
  return plain;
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
    return {{}, {refusal_of(aggregate_in_headers(binding_, message), error.what())}};
  } catch (const FormError& error) {
    return {{}, {{error.what()}}};
  }
}

}  // namespace waybill::input
