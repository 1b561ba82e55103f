#pragma once
// These functions count a store's subscriptions and write their metrics.

#include <vector>

#include "metrics/prometheus.hpp"
#include "waybill/subscription.hpp"

namespace waybill::server {

/// Returns whether the store has subscriptions that the account may read. It may have been granted the events alone.
[[nodiscard]] bool shows_subscriptions(IEventRepository& store);
/// In a store without subscriptions, this reads only one note.
[[nodiscard]] std::vector<SubscriptionStats> count_subscriptions(IEventRepository& store);

/// Writes nothing when there are none. `time` is when they were counted.
void write_subscriptions(const std::vector<SubscriptionStats>& all, Timestamp time, MetricsPage& page);

}  // namespace waybill::server
