#pragma once
// A source keeps a message that gives no event inside a dead event of this type. That wrapper is never to be sent.

#include <string_view>

#include "waybill/detail/cxx20.hpp"

namespace waybill {

inline constexpr std::string_view kUnreadableType = "waybill.unreadable";

}  // namespace waybill
