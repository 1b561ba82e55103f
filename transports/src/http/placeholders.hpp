#pragma once
// Placeholders are names in braces that stand for fields of an event, in an address and in headers.

#include <array>
#include <optional>
#include <string>
#include <string_view>

#include "waybill/endpoint.hpp"
#include "waybill/event.hpp"

namespace waybill::transports {

struct HttpPlaceholder {
  std::string_view name;  ///< The name includes the braces.
  std::string_view (*value)(const Event& event);
  /// The field is nullptr if only headers may use the placeholder: each address has a breaker, so it must not differ
  /// for every event.
  bool EndpointFields::*in_address{nullptr};

  template <auto kMember>
  static std::string_view event_field(const Event& event) {
    return text_of(event.*kMember);
  }
  static std::string_view text_of(const std::string& text) { return text; }
  static std::string_view text_of(const std::optional<std::string>& text) { return text ? *text : std::string_view{}; }
};

inline constexpr auto kHttpPlaceholders = std::to_array<HttpPlaceholder>({
    {"{topic}", HttpPlaceholder::event_field<&Event::topic>, &EndpointFields::topic},
    {"{event_type}", HttpPlaceholder::event_field<&Event::event_type>, &EndpointFields::event_type},
    {"{routing_key}", HttpPlaceholder::event_field<&Event::routing_key>, &EndpointFields::routing_key},
    {"{aggregate_type}", HttpPlaceholder::event_field<&Event::aggregate_type>},
    {"{aggregate_id}", HttpPlaceholder::event_field<&Event::aggregate_id>},
    {"{event_no}", HttpPlaceholder::event_field<&Event::event_no>},
});

/// Returns the placeholder with which the text begins, or nullptr.
[[nodiscard]] inline const HttpPlaceholder* placeholder_at(std::string_view text) {
  for (const HttpPlaceholder& one : kHttpPlaceholders)
    if (text.starts_with(one.name)) return &one;
  return nullptr;
}

}  // namespace waybill::transports
