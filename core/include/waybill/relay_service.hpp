#pragma once
// A whole relay: stores with their routes, subscriptions, retention and sources. `waybill relay`, `work`, `consume` and
// HandlerRelay all run on it, so operators can pause and watch any of them alike. See docs/start/embedding.md.

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "waybill/janitor.hpp"
#include "waybill/registry.hpp"
#include "waybill/relay_runner.hpp"
#include "waybill/route_options.hpp"
#include "waybill/rules.hpp"
#include "waybill/service_status.hpp"
#include "waybill/source.hpp"
#include "waybill/store.hpp"
#include "waybill/subscription.hpp"

namespace waybill {

/// Subscriptions that the program defines, each with where it begins when the store does not know it yet.
using ConfiguredSubscriptions = std::vector<std::pair<Subscription, SubscriptionStart>>;

/// One store, and what a service does with it.
struct ServedStore {
  Store store;
  /// Events without a route stay in the store. A store that has subscriptions and no routes gets the route
  /// `subscriptions:`, which finishes each event once the subscriptions have it.
  std::vector<RouteOptions> routes{};
  ConfiguredSubscriptions subscriptions{};  ///< They are served beside those that the store keeps.
  std::vector<Source> sources{};
  /// Each of several stores needs a name, which begins its lines in the log. A store with a name is opened in the
  /// background and tried again while it is away. Without a name, the service fails to open if its store does.
  std::string name{};
  std::shared_ptr<ITelemetry> telemetry{};  ///< The pointer may be empty.
  std::string advice{};                     ///< What an operator can do about dead events; warnings end with it.
  /// The fields that are the same for all of the store's events. RelayService::check() opens no store, so it checks the
  /// routes' addresses against these. A real run gets them from the store.
  FixedFields fixed_fields{};
};

/// The defaults are those of `waybill relay`, whose flags have the same names (docs/concepts/delivery.md). A store's
/// rules (rules.hpp) replace the defaults, and some of them any value.
struct ServiceOptions {
  std::vector<ServedStore> stores{};
  MaintenanceOptions maintenance{};

  unsigned workers{1};                         ///< The threads that claim and deliver, for each route of each store.
  std::size_t batch{100};                      ///< The events that a worker claims at a time; see `named`.
  Duration lease{std::chrono::seconds{30}};    ///< How long a crashed relay holds its events.
  Duration poll{std::chrono::seconds{1}};      ///< The longest wait between two looks for work.
  Duration recovery{std::chrono::seconds{1}};  ///< How often expired leases are looked for.
  Duration shutdown_deadline{std::chrono::seconds{10}};  ///< How long stop() lets deliveries go on.
  std::optional<Ordering> ordering{};                    ///< By default as the store's rule says, or else by aggregate.
  std::optional<DeadHead> dead_head{};                   ///< By default as the store's rule says.
  RetryPolicy retry{};                                   ///< For the destinations whose policy names none.
  std::vector<std::string> cancel_dead{};  ///< Dead events whose type matches one of these globs are cancelled.
  std::vector<std::string> critical{};     ///< Events whose type matches one of these never are.
  bool overlap{false};                     ///< See RunnerOptions::overlap.
  bool partitions{false};                  ///< Shares the aggregates with other relays that have the same routes.
  std::string owner{};                     ///< The name in leases and in `waybill who`; by default a unique one.
  bool warn_of_unroutable{true};           ///< Turn it off where other relays have the other routes.
  /// Writes each event's row once, after its delivery, instead of claiming it first. See write_once.hpp.
  bool write_once{false};

  // All of these may be empty, and must be thread-safe.
  LogSink log{};
  std::function<void(std::string_view)> debug{};  ///< Gets a line for each delivery.
  WrapStore wrap_store{};                         ///< Is applied to the connections that claim or append.
  /// Is applied to each transport, with the name of its route or subscription.
  std::function<std::unique_ptr<ITransport>(const std::string&, std::unique_ptr<ITransport>)> wrap_transport{};
  std::function<bool()> on_stuck{};  ///< See RunnerOptions::on_stuck.

  std::size_t smallest_batch{0};  ///< See RelayOptions::smallest_batch.
  /// The names of the rules, such as `batch`, whose options the caller has set explicitly. Any other option that has
  /// its default yields to the store's rule.
  std::vector<std::string> named{};
  /// See RunnerOptions::idle_poll. The store's rule sets it, unless `poll` or `recovery` is given.
  Duration idle_poll{0};
  // These two are for the routes that have none of their own, and do not apply to subscriptions or their route.
  std::optional<Duration> max_age{};
  std::optional<Duration> every{};  ///< See DeliveryPolicy::every.
};

/// How a service opens destinations. builtin_connectors() (waybill/transports/connectors.hpp) gives the usual ones.
/// The functions must be thread-safe.
struct Connectors {
  /// Throws ConfigError and TransportError.
  std::function<std::unique_ptr<ITransport>(const std::string& url, const OpenContext&)> open_route{};
  /// See SubscriptionOptions::open. When it is empty, the service leaves the subscriptions to other relays.
  std::function<std::unique_ptr<ITransport>(const Subscription&, Timestamp now, const OpenContext&)>
      open_subscription{};
  /// A store without routes is served for the sake of subscriptions even while it has none.
  bool expects_subscriptions{false};
  /// Throws ConfigError for a URL that is wrong, and opens nothing. It may be empty.
  std::function<void(const std::string& url)> check_url{};
  /// Returns Route::timeout for a URL. It may be empty.
  std::function<Duration(std::string_view url)> timeout_of{};
  /// Throws InvalidEvent if the URL gives that event no address, and opens nothing. It may be empty.
  std::function<void(const std::string& url, const Event&)> check_address{};
  /// Returns the event types for which the destination at a URL has handlers. Except with the preset `device`, they
  /// become the route's `event_types`. The function may be empty.
  std::function<std::set<std::string>(const std::string& url)> event_types_of{};
};

/// What a service has done with one store.
struct StoreReport {
  RunSummary summary{};                 ///< The totals of routes and subscriptions together.
  std::optional<std::uint64_t> left{};  ///< The backlog at the end; not set when the store was away or has no routes.
  std::size_t dead_deliveries{0};       ///< How many of the dead in `summary` are deliveries of subscriptions.
  std::vector<SourceStatus> sources{};
};

/// What a service has done, added up over its stores.
struct ServiceReport : StoreReport {
  std::vector<StoreReport> stores{};  ///< In the order of ServiceOptions::stores.
};

/// Delivers at least once, obeys `waybill pause`, and shows itself in `waybill who` and on the dashboard.
///
/// A service runs once: call one of run(), drain() and start(). The other methods may be called from any thread.
class RelayService {
 public:
  enum class Until { stopped, drained };

  /// Checks the options and starts nothing. Throws ConfigError.
  RelayService(ServiceOptions options, Connectors connectors);
  /// Stops, and waits for the end of all deliveries, also of those that hang.
  ~RelayService();
  RelayService(const RelayService&) = delete;
  RelayService& operator=(const RelayService&) = delete;

  /// Opens stores and destinations, so that errors show before run(). Calling it is optional.
  /// Throws ConfigError, StorageError and TransportError.
  void open(Until until = Until::stopped);
  /// Works until stop() is called or a destination is gone for good. Errors of stores and destinations are logged and
  /// waited out. Throws as open(), and what has ended a source.
  ServiceReport run();
  /// As run(), but it ends when nothing is left to do now, or at an error that waiting can't mend. Deliveries go on
  /// until the sources are drained. Retention is applied last.
  ServiceReport drain();
  /// As run(), but on a thread of its own. Throws as open(); a later error ends the service and is logged.
  void start();
  /// After start(): blocks until the service has been stopped or has ended by itself, and returns or throws what run()
  /// would have. Several threads may wait, but none of the service's own: a handler would wait for itself. Throws
  /// ConfigError before start().
  ServiceReport wait();

  /// Begins no further delivery, records the outcomes that come within the shutdown deadline, and releases the claimed
  /// events that were not tried. At the deadline, requests and programs are ended; a handler that still runs keeps its
  /// lease. The call does not wait.
  void stop();
  /// As stop(), but deliveries under way get a moment only.
  void stop_now();

  /// `store` is a position in ServiceOptions::stores.
  [[nodiscard]] StoreStatus status(std::size_t store = 0) const;
  /// Lends `read` a connection that the service has anyway, as for a health check. It must not keep the connection, and
  /// should be quick. Deliveries do not wait for it. Throws StorageError, and what `read` throws.
  void inspect(const std::function<void(IEventRepository&)>& read, std::size_t store = 0) const;
  /// After run(): whether the destructor would wait for a delivery or a store that hangs. A process that wants to end
  /// at once sets ServiceOptions::on_stuck, and calls std::quick_exit instead.
  [[nodiscard]] bool hangs() const;
  /// Instead of a run: opens and closes the destinations, so that it throws what a start would throw for them. The
  /// workers get connections to `stand_in`, which may be a store in memory.
  void check(const Store& stand_in);

 private:
  class Impl;
  std::unique_ptr<Impl> impl_;
};

}  // namespace waybill
