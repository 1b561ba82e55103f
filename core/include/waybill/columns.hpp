#pragma once
// The keys that parse_event() knows, for whoever reads events from other forms than JSON.

#include <span>
#include <string_view>

namespace waybill {

struct EventColumn {
  /// `id`: a text that may be given as a whole number.
  enum class Kind { text, id, number, time, json };

  std::string_view name;
  Kind kind;
  bool required;
};

/// In the table's order.
[[nodiscard]] std::span<const EventColumn> event_columns();

}  // namespace waybill
