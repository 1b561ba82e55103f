#pragma once
// These functions write the metrics of relays, routes and sources, whether they run in this process or in another.

#include "metrics/prometheus.hpp"
#include "metrics/store_figures.hpp"
#include "waybill/relay_service.hpp"

namespace waybill::server {

/// Writes the routes and sources of `own`, which is this process's service. Where that has none, it writes those that
/// the store knows of, so that a service without metrics of its own is watched too. `figures` may be null.
void write_service_metrics(const StoreStatus& own, const Figures* figures, MetricsPage& page);

}  // namespace waybill::server
