#pragma once

#include <string_view>

#include "waybill/detail/cxx20.hpp"

namespace waybill::detail {

/// This ends the reason of a handler's failure that has cost no attempt. Nothing else tells such an event from one
/// that an operator has sent again, for which the late success of an earlier run must not stand.
inline constexpr std::string_view kUncounted = " (no attempt counted)";

}  // namespace waybill::detail
