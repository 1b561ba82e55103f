#pragma once
// When a source can't turn a message into an event, it keeps the message inside a dead event of this type. Such an
// event goes only to a subscription that names the type explicitly.

#include <string_view>

#include "waybill/detail/cxx20.hpp"

namespace waybill {

inline constexpr std::string_view kUnreadableType = "waybill.unreadable";

}  // namespace waybill
