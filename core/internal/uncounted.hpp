#pragma once
// The marker for a handler's failure that was not counted as an attempt.

#include <string_view>

#include "waybill/detail/cxx20.hpp"

namespace waybill::detail {

/// This suffix is added to the failure reason. It is the only way to tell such an event from one that an operator has
/// sent again, for which a late success of an earlier run must not be accepted. It is stored, and other releases
/// read it, so these words must never change.
inline constexpr std::string_view kUncounted = " (no attempt counted)";

}  // namespace waybill::detail
