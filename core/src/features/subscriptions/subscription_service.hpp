#pragma once
// How a service delivers to the subscriptions of a store.

#include <memory>
#include <vector>

#include "waybill/route_options.hpp"
#include "waybill/store.hpp"
#include "waybill/subscription_runner.hpp"

namespace waybill {

/// Delivers to a store's subscriptions, in parallel with its routes. This base class does nothing, and serves a service
/// without subscriptions.
class SubscriptionService {
 public:
  virtual ~SubscriptionService() = default;

  /// Keeps the route `subscriptions:` from finishing events unsent only because they are older than the subscriptions
  /// that want them. Call it before the first claim. Throws StorageError.
  virtual void take_waiting_events(IEventRepository& /*store*/) {}
  /// Is called before the routes run.
  virtual void begin() {}
  /// Starts delivering if the store has got its first subscription. The routes' workers call it with their own
  /// connections, so that a store without subscriptions costs no thread and no connection.
  virtual void start_if_needed(IEventRepository& /*store*/) {}
  /// Is called when the routes have ended. Drains or stops, adds what was done, and returns how many deliveries died.
  virtual std::size_t end(RunSummary& /*summary*/, bool /*drain*/) { return 0; }
  /// Thread-safe.
  virtual void stop(bool /*now*/) {}
  /// See SubscriptionRunner::store_error(). Thread-safe.
  [[nodiscard]] virtual std::string store_error() const { return {}; }
};

struct SubscriptionServiceOptions {
  Store store;
  std::vector<RouteOptions> routes;  ///< These are the routes that run beside the subscriptions.
  SubscriptionRunnerOptions runner;
  LogSink log;
};

/// Opens the configured subscriptions. `telemetry` must outlive the result. Throws as RelayRunner::open().
[[nodiscard]] std::unique_ptr<SubscriptionService> serve_subscriptions(SubscriptionServiceOptions options,
                                                                       ITelemetry& telemetry);

/// Returns the routes for a service that was given none. If the store has subscriptions, or they are `wanted`, that is
/// one route to kHandoverUrl, which finishes all events unsent and leaves their delivery to the subscriptions. Throws
/// ConfigError if relays have had real routes on this store, since those would lose their events.
[[nodiscard]] std::vector<RouteOptions> route_for_subscriptions(const Store& served, bool wanted);

}  // namespace waybill
