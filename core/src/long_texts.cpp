#include "waybill/detail/long_texts.hpp"

#include <algorithm>
#include <array>

#include "codec/json_object.hpp"
#include "waybill/fitted.hpp"
#include "waybill/json.hpp"
#include "waybill/limits.hpp"

namespace waybill::detail {
namespace {

constexpr std::string_view kLongPrefix = "waybill:long:";
constexpr std::size_t kColumnWidth = 64;
constexpr std::array<std::pair<std::string_view, std::string EventContent::*>, 5> kLongFields{{
    {"waybill:long:event_no", &EventContent::event_no},
    {"waybill:long:aggregate_type", &EventContent::aggregate_type},
    {"waybill:long:aggregate_id", &EventContent::aggregate_id},
    {"waybill:long:event_type", &EventContent::event_type},
    {"waybill:long:event_source", &EventContent::event_source},
}};

bool has_long_text(const Event& event) {
  return event.event_headers && event.event_headers->find(kLongPrefix) != std::string::npos;
}

/// A header counts only if it is what the stored text was made of, so no producer gets past a filter with one.
void restore_long_texts(Event& event) {
  auto members = stored_members(*event.event_headers);
  if (!members) return;
  std::erase_if(*members, [&](const JsonMember& one) {
    for (const auto& [header, field] : kLongFields) {
      if (one.key != header || !one.raw.starts_with('"')) continue;
      std::string whole = json_unquote(one.raw);
      if (fitted(whole) != event.*field) return false;
      event.*field = std::move(whole);
      return true;
    }
    return false;
  });
  event.event_headers = members->empty() ? std::nullopt : std::optional{object_of(*members)};
}

}  // namespace

void shorten_long_texts(EventContent& event) {
  for (const auto& [header, field] : kLongFields) {
    std::string& text = event.*field;
    if (text.size() <= kColumnWidth || utf8_length(text).value_or(0) <= kColumnWidth) continue;
    const std::string headers = event.event_headers.value_or("{}");
    const auto members = stored_members(headers);
    if (!members) return;  // The event is invalid anyway.
    JsonLine line{JsonLine::OnBadUtf8::strict, headers.size() + text.size()};
    for (const JsonMember& one : *members) line.json(one.raw_key, one.raw);
    line.text(header, text);
    event.event_headers = std::move(line).finish();
    text = fitted(std::move(text));
  }
}

std::optional<std::vector<Event>> with_long_texts(std::span<const Event> events) {
  if (std::none_of(events.begin(), events.end(), has_long_text)) return std::nullopt;
  std::vector<Event> whole(events.begin(), events.end());
  for (Event& event : whole)
    if (has_long_text(event)) restore_long_texts(event);
  return whole;
}

}  // namespace waybill::detail
