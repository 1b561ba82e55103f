#pragma once
// Describes the outbox's columns, which are also the keys that parse_event() accepts. The readers of other input
// formats than JSON use it to learn each column's type. This header is internal and not meant for users.

#include <span>
#include <string_view>

#include "waybill/detail/cxx20.hpp"

namespace waybill {

struct EventColumn {
  /// A column of the kind `id` holds text, which may also be given as a whole number.
  enum class Kind { text, id, number, time, json };

  std::string_view name;
  Kind kind;
  bool required;
};

/// Returns the columns in the order of the table.
[[nodiscard]] std::span<const EventColumn> event_columns();

}  // namespace waybill
