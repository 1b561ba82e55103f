#pragma once
// What time does to deliveries: `max_age`, which is Subscriptions::expire(), and a clock that is set forward.

#include "ledger.hpp"

namespace waybill::subscribed {

/// For a relay that has seen the store's clock jump from `before` to the ledger's time. Leases keep the time that they
/// had left, and the step counts for no delivery's age.
void follow_step_forward(Ledger& ledger, Timestamp before);

}  // namespace waybill::subscribed
