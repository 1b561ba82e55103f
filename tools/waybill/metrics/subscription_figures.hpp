#pragma once
// Writes the Prometheus metrics of a store's subscriptions.

#include <vector>

#include "metrics/prometheus.hpp"
#include "waybill/subscription.hpp"

namespace waybill::server {

/// Writes nothing when there are none. `time` is when they were counted.
void write_subscription_metrics(const std::vector<SubscriptionStats>& all, Timestamp time, MetricsPage& page);

}  // namespace waybill::server
