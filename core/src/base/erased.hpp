#pragma once
// The text that an erasure leaves in place of a reason.

namespace waybill {

inline constexpr const char* kErasedReason = "erased";

}  // namespace waybill
