// Lets an event have labels that are longer than their 64-character columns. The column gets a shortened text, and the
// whole text travels in a header of Waybill's own, from which it is restored before delivery.

#include "core/internal/long_texts.hpp"

#include <algorithm>
#include <array>

#include "core/internal/fitted.hpp"
#include "engine/codec/json_object.hpp"
#include "waybill/json.hpp"
#include "waybill/limits.hpp"

namespace waybill::detail {
namespace {

constexpr std::string_view kWaybillHeaderPrefix = "\"waybill:";
constexpr std::size_t kColumnWidth = 64;
constexpr std::array<std::pair<std::string_view, std::string EventContent::*>, 5> kLongFields{{
    {"waybill:long:event_no", &EventContent::event_no},
    {"waybill:long:aggregate_type", &EventContent::aggregate_type},
    {"waybill:long:aggregate_id", &EventContent::aggregate_id},
    {"waybill:long:event_type", &EventContent::event_type},
    {"waybill:long:event_source", &EventContent::event_source},
}};

bool has_long_text(const Event& event) {
  return event.event_headers && event.event_headers->find(kWaybillHeaderPrefix) != std::string::npos;
}

/// Puts the whole texts back, and removes Waybill's own headers. A header counts only if shortening it gives the stored
/// text, so a producer can't use a forged one to get past a filter.
void restore_long_texts(Event& event) {
  auto members = stored_members(*event.event_headers);
  if (!members) return;
  const std::size_t erased = std::erase_if(*members, [&](const JsonMember& one) {
    if (one.key == kRowHeader) return true;
    for (const auto& [header, field] : kLongFields) {
      if (one.key != header || !one.raw.starts_with('"')) continue;
      std::string whole = json_unquote(one.raw);
      if (fitted(whole) != event.*field) return false;
      event.*field = std::move(whole);
      return true;
    }
    return false;
  });
  if (erased > 0) event.event_headers = members->empty() ? std::nullopt : std::optional{object_of(*members)};
}

/// Returns false if the headers are no object, which makes the event invalid anyway.
bool add_header(EventContent& event, std::string_view name, std::string_view text) {
  const std::string headers = event.event_headers.value_or("{}");
  const auto members = stored_members(headers);
  if (!members) return false;
  JsonObjectWriter line{JsonObjectWriter::OnBadUtf8::strict, headers.size() + text.size()};
  for (const JsonMember& one : *members)
    if (one.key != name) line.json(one.raw_key, one.raw);
  line.text(name, text);
  event.event_headers = std::move(line).finish();
  return true;
}

}  // namespace

void shorten_long_texts(EventContent& event) {
  for (const auto& [header, field] : kLongFields) {
    std::string& text = event.*field;
    if (text.size() <= kColumnWidth || utf8_length(text).value_or(0) <= kColumnWidth) continue;
    if (add_header(event, header, text)) text = fitted(std::move(text));
  }
}

void set_row_header(EventContent& event, std::string_view reference) { add_header(event, kRowHeader, reference); }

std::string row_header(const EventContent& event) {
  if (!event.event_headers || event.event_headers->find(kRowHeader) == std::string::npos) return {};
  for (const JsonMember& one : stored_members(*event.event_headers).value_or(std::vector<JsonMember>{}))
    if (one.key == kRowHeader && one.raw.starts_with('"')) return json_unquote(one.raw);
  return {};
}

std::optional<std::vector<Event>> with_long_texts(std::span<const Event> events) {
  if (std::none_of(events.begin(), events.end(), has_long_text)) return std::nullopt;
  std::vector<Event> whole(events.begin(), events.end());
  for (Event& event : whole)
    if (has_long_text(event)) restore_long_texts(event);
  return whole;
}

}  // namespace waybill::detail
