#pragma once
// The unique name under which a process holds leases. This header is internal to Waybill and not meant for users.

#include <string>

#include "waybill/detail/cxx20.hpp"

namespace waybill {

/// Returns `host:pid:random` for ClaimRequest::owner, so a restarted relay is another owner even with the same pid.
[[nodiscard]] std::string unique_owner();

}  // namespace waybill
