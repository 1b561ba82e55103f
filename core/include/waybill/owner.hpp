#pragma once
// A relay's name in its leases.

#include <string>

namespace waybill {

/// `host:pid:random`, for ClaimRequest::owner: a restarted relay is another owner, even with the same pid.
[[nodiscard]] std::string unique_owner();

}  // namespace waybill
