#pragma once
// The figures of a store's subscriptions, and their metrics.

#include <vector>

#include "metrics/prometheus.hpp"
#include "waybill/subscription.hpp"

namespace waybill::server {

/// Whether it has any that its user may read: one for monitoring may have been granted the events alone.
[[nodiscard]] bool shows_subscriptions(IEventRepository& store);
/// Costs one note in a store that shows none.
[[nodiscard]] std::vector<SubscriptionStats> count_subscriptions(IEventRepository& store);

/// Writes nothing when there are none. `time`: of the count.
void write_subscriptions(const std::vector<SubscriptionStats>& all, Timestamp time, MetricsPage& page);

}  // namespace waybill::server
