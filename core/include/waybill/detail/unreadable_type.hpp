#pragma once
// A source keeps a message that gives no event inside a dead event of this type. That wrapper goes only to a
// subscription that names the type.

#include <string_view>

#include "waybill/detail/cxx20.hpp"

namespace waybill {

inline constexpr std::string_view kUnreadableType = "waybill.unreadable";

}  // namespace waybill
