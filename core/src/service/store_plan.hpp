#pragma once
// What the options of a service mean for each of its stores, before anything is opened.

#include <memory>
#include <string>
#include <vector>

#include "core/internal/relay_list.hpp"
#include "core/internal/transport_store.hpp"
#include "service/shared_destination.hpp"
#include "waybill/relay_service.hpp"
#include "waybill/write_once.hpp"

namespace waybill {

/// The settings for serving one store: its routes, with their gates and destinations. It is thread-safe, because
/// nothing changes it after plan_stores().
struct StorePlan {
  const ServiceOptions& options;
  const Connectors& connectors;
  ServedStore served;  ///< Its routes are in the order in which they are tried, and its telemetry is never empty.
  LogSink log;         ///< The log names the store if that has a name, and is never empty.
  // For each route:
  std::vector<unsigned> worker_counts{};
  std::vector<std::shared_ptr<SharedDestination>> destinations{};
  /// The destinations' gates, wrapped so that a pause applies to this store alone.
  std::vector<std::shared_ptr<Gate>> gates{};
  std::shared_ptr<void> log_listener{};  ///< The store's own warnings go to the log while this lives.
  StoreRules rules{};                    ///< They are empty until PlanWithStoreRules has read them.
  /// How transports reach the store. Each PlanWithStoreRules has its own, so that a restarted relay reads the store's
  /// origin again.
  detail::TransportStore transport_store{[store = served.store] { return store.connect(); }};

  /// Returns `store NAME: `, or nothing for a store without a name.
  [[nodiscard]] std::string message_prefix() const { return served.name.empty() ? "" : "store " + served.name + ": "; }
  /// Whether an event that this program has no handler for is left to another instance, as in a rolling deployment.
  [[nodiscard]] bool leaves_unhandled_types_to_others() const { return rules.value("preset") != "device"; }
  /// Whether another store has one of its destinations too.
  [[nodiscard]] bool has_shared_destination() const;
  [[nodiscard]] RunnerOptions runner_options() const;
  /// Returns the name under which relays with these routes share partitions, or "" if this one does not.
  [[nodiscard]] std::string partition_group(bool writes_once) const;
  /// Returns what the transports of this store are opened with.
  [[nodiscard]] OpenContext transport_context() const;
  /// Applies ServiceOptions::wrap_transport.
  [[nodiscard]] std::unique_ptr<ITransport> decorate_transport(const std::string& name,
                                                               std::unique_ptr<ITransport> inner) const;
  /// Serves as RelayRunner::OpenRoutes.
  /// Transports that read the store do so through `write_once`, if it is given. With the relay's entry, they can ask
  /// whether it stands by.
  [[nodiscard]] std::vector<Route> open_routes(std::size_t only, const std::optional<WriteOnce>& write_once = {},
                                               const ListedRelay* listed = nullptr) const;
  /// Returns the options for WriteOnce. The caller must still set `owner`.
  [[nodiscard]] WriteOnceOptions write_once_options() const;
};

/// A copy of a StorePlan with the store's present rules applied. Rules can change while a service runs, so each run
/// makes a new one. It can't be copied, since its plan refers to its own options.
class PlanWithStoreRules {
 public:
  /// The given plan must outlive this one. Throws StorageError.
  PlanWithStoreRules(const StorePlan& given, IEventRepository& store);
  PlanWithStoreRules(const PlanWithStoreRules&) = delete;
  PlanWithStoreRules& operator=(const PlanWithStoreRules&) = delete;

  [[nodiscard]] const StorePlan& plan() const noexcept { return plan_; }

 private:
  StoreRules rules_;
  ServiceOptions options_;
  StorePlan plan_;
};

/// Both arguments must outlive the plans. Throws ConfigError.
[[nodiscard]] std::vector<StorePlan> plan_stores(const ServiceOptions& options, const Connectors& connectors);
/// Opens the transports that stores share. Throws what opening them throws.
void open_shared_transports(const std::vector<StorePlan>& plans);

}  // namespace waybill
