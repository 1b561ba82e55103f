#pragma once
// What a relay's options mean for each of its stores, before anything is opened.

#include <memory>
#include <string>
#include <vector>

#include "destination.hpp"
#include "relay_job.hpp"
#include "waybill/relay_runner.hpp"

namespace waybill::cli {

/// One store with its routes. Thread-safe: nothing changes it after plan_stores().
struct StorePlan {
  const RelayArguments& arguments;
  Session session;
  std::string name{};  ///< empty: it is the relay's only store
  std::vector<RouteArgument> routes{};
  RetryPolicy retry{};
  // By route:
  std::vector<unsigned> workers{};
  std::vector<std::shared_ptr<Destination>> destinations{};
  std::vector<std::shared_ptr<Gate>> gates{};  ///< those of the destinations, but paused for this store alone

  /// Whether another store has one of its destinations too.
  [[nodiscard]] bool shares_a_route() const;
  [[nodiscard]] RunnerOptions runner_options() const;
  /// `context` is for the transports that are this store's alone. The plan and the first two must outlive the result.
  [[nodiscard]] RelayRunner::OpenRoutes route_opener(const TransportRegistry& transports, Observer& observer,
                                                     const OpenContext& context) const;
};
using StorePlans = std::vector<StorePlan>;

/// Of the session's store, or of each one that it lists. Throws ConfigError.
[[nodiscard]] StorePlans plan_stores(const RelayArguments& arguments, const Session& session);
/// Opens the transports that stores share. Throws what their factories throw.
void fill_pools(const StorePlans& plans, const TransportRegistry& transports, const OpenContext& context);
/// As many as these plans take, if the system lets us.
void allow_open_files(const StorePlans& plans);
/// Whether the store is on a device, where a relay that is idle must write nothing.
[[nodiscard]] bool spares_flash(const Url& store);
/// How the dead events of that store are tried again.
[[nodiscard]] std::string revival_advice(const Session& session);

}  // namespace waybill::cli
