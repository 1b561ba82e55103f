#pragma once
// What a consumer's inbox knows an event by. See docs/concepts/receiving.md.

#include <concepts>
#include <string_view>

#include "waybill/detail/cxx20.hpp"

namespace waybill {

/// A number names one event only within its store, so the store's origin belongs to it. Both texts are borrowed.
struct EventIdentity {
  EventIdentity(std::string_view number, std::string_view store_origin) : event_no(number), origin(store_origin) {}
  /// A number alone stands for the events of all stores that have it.
  template <std::convertible_to<std::string_view> Text>
  EventIdentity(const Text& number) : event_no(number) {}  // NOLINT(google-explicit-constructor)

  std::string_view event_no;
  std::string_view origin;  ///< It is empty if the store is unknown.
};

}  // namespace waybill
