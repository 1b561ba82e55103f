// Implements `waybill relay --check`, which opens stores and destinations as a start would, but changes nothing.
//
// The same trial run also validates the settings before a relay with several stores starts. Each store has a Session of
// its own, in which `common.served_as` is the store's name if it is one of the configuration's [[store]] sections.

#include "relay/relay_check.hpp"

#include "config/route_arguments.hpp"
#include "core/internal/background_maintenance.hpp"
#include "daemon/listen_check.hpp"
#include "store/store_setup.hpp"
#include "transports/internal/trial.hpp"
#include "waybill/detail/unknown_scheme.hpp"
#include "waybill/writer_findings.hpp"

#ifdef WAYBILL_WITH_SERVE
#include "relay/relay_dashboard.hpp"
#endif

namespace waybill::cli {
namespace {

/// Calls `check` with each store, and adds the store's name to what it finds wrong.
void check_each_store(std::span<const Session> stores, const std::function<void(const Session&)>& check) {
  for (const Session& store : stores) {
    try {
      check(store);
    } catch (const ConfigError& error) {
      std::rethrow_exception(detail::with_message_prefix(store.common.log_prefix, error));
    }
  }
}

// Builds the RelayService that a start would build, and lets it open every destination. It uses trial transports, which
// read the same files and throw the same errors as the real ones, but only tell `would_listen` where they would listen.
//
// The workers get a store in memory, because beside a running relay the database may have no room for all their
// connections. So do the transports, unless `is_read` says that they may read the real store.
void dry_run_open_destinations(const RelayArguments& arguments, std::span<const Session> stores,
                               const WouldListen& would_listen, const std::function<bool(const Session&)>& is_read,
                               const LogSink& log) {
  const Store stand_in{[&] { return stores.front().stores.open("memory:"); }};
  ServiceOptions options = service_options(arguments, stores, [&](const Session& store) {
    return is_read(store) ? store.connector(OpenMode::read_only) : stand_in;
  });
  for (std::size_t at = 0; at < stores.size(); ++at)
    if (const auto table = adopted_table_of(stores[at]); table && stores[at].store_url().scheme != "memory")
      options.stores[at].fixed_fields = fixed_fields(*table);
  options.log = log;
  TransportRegistry transports{"transport"};
  register_trial_transports(transports, would_listen);
  RelayService{std::move(options), service_connectors(arguments, transports)}.check(stand_in);
}

}  // namespace

void check_relay(const Session& session, const RelayArguments& arguments, std::span<const Session> stores) {
  ListenCheck places{arguments.verb, session.log()};
  if (!arguments.listen.empty()) places.check_address(server::ListenAddress::parse(arguments.listen));
#ifdef WAYBILL_WITH_SERVE
  (void)access_to_dashboard(arguments);
#endif
  validate_relay_settings(arguments, stores);
  std::vector<const Session*> with_tables;
  std::size_t away = 0;
  check_each_store(stores, [&](const Session& store) {
    check_retention(arguments.service.maintenance.retention, store.connector(OpenMode::read_only));
    try {
      if (!check_store(store, arguments.create_tables)) return;
      const auto connection = store.open(OpenMode::read_only);
      log_writer_findings(*connection, store.log());
      const ServiceOptions& own = arguments.service;
      check_retention(retention_by(read_rules(*connection), own.maintenance.retention, own.named, store.log()),
                      *connection);
      if (arguments.sources)  // A source connects to its broker only when it runs.
        for (const Source& open : arguments.sources(store))
          (void)open({store.connector(OpenMode::read_only), store.log()});
      with_tables.push_back(&store);
    } catch (const StorageError& error) {
      // A relay starts even if some of its [[store]]s are unreachable, so that is only a warning here. It becomes an
      // error below if it is true of all of them, or with --drain.
      if (store.common.served_as.empty()) throw;
      store.log()(LogLevel::warning, error.what());
      ++away;
    }
  });
  const auto has_tables = [&](const Session& store) {
    return std::find(with_tables.begin(), with_tables.end(), &store) != with_tables.end();
  };
  dry_run_open_destinations(
      arguments, stores, [&](const std::string& endpoint) { places.check_zmq_endpoint(endpoint); }, has_tables,
      session.log());
  const std::string but = std::to_string(away) + " of " + std::to_string(stores.size()) + " stores can't be opened";
  if (away == stores.size() || (away > 0 && arguments.drain)) throw StorageError(ErrorCode::unavailable, but);
  session.pass_check("the options and routes are valid" + (away == 0 ? "" : "; " + but));
}

void validate_relay_settings(const RelayArguments& arguments, std::span<const Session> stores) {
  check_each_store(stores, [](const Session& store) {
    if (!store.common.served_as.empty()) store.stores.check(store.common.store);
  });
  // Only the store can tell whether a relay without routes has subscriptions to serve.
  const auto has_no_routes = [&](const Session& store) { return effective_routes(arguments.to_flags, store).empty(); };
  dry_run_open_destinations(arguments, stores, [](const std::string&) {}, has_no_routes, {});
}

}  // namespace waybill::cli
