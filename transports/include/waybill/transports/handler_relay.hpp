#pragma once
// An in-process relay in three lines:
//
//   waybill::HandlerRelay relay(store);
//   relay.on("ORDER_PLACED", [](const waybill::Event& event) { ... });
//   const std::jthread delivering = relay.start();
//
// For several routes, other transports, subscriptions or retention there is RelayService, which this stands on.

#include <chrono>
#include <cstddef>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <thread>

#include "waybill/relay_runner.hpp"
#include "waybill/store.hpp"
#include "waybill/transports/handler.hpp"

namespace waybill {

/// A LogSink that writes warnings and errors to standard error.
void warn_on_stderr(LogLevel level, std::string_view line);

/// The defaults are those of `waybill relay`.
struct HandlerRelayOptions {
  std::string pattern{"*"};             ///< `[CHANNEL:]TOPIC-GLOB`. Other events are left to other relays.
  std::optional<Ordering> ordering{};   ///< By default as the store's rule says, or else by aggregate.
  std::optional<DeadHead> dead_head{};  ///< By default as the store's rule says.
  RetryPolicy retry{};
  unsigned workers{1};     ///< The number of threads that call handlers, from 1.
  std::size_t batch{100};  ///< The events that are claimed at a time, from 1. With 100, the store's rule decides.
  /// How long a crashed relay holds its events. It is extended while handlers run.
  Duration lease{std::chrono::seconds{30}};
  LogSink log{warn_on_stderr};              ///< It may be empty.
  std::shared_ptr<ITelemetry> telemetry{};  ///< It may be empty.
};

/// Delivers a store's events to C++ functions, at least once. Thread-compatible.
///
/// Handlers run on the relay's threads. One that returns has delivered its event; after an exception the event is tried
/// again later; after RejectEvent it is dead. RetryLater and DependencyDown cost no attempt. An event whose
/// type has no handler waits for an instance that has one, except with the preset `device`, where it is dead.
/// Like any relay it obeys `waybill pause`, and shows itself in `waybill who` and on the dashboard.
class HandlerRelay {
 public:
  explicit HandlerRelay(Store store, HandlerRelayOptions options = {});
  HandlerRelay(HandlerRelay&&) = default;
  HandlerRelay& operator=(HandlerRelay&&) = default;

  /// The type "*" takes what no other handler does. Throws ConfigError when the type has a handler already, and
  /// while the relay runs.
  HandlerRelay& on(const std::string& event_type, HandlerMap::Handler handler);
  /// Does the same for a struct of waybill/typed.hpp; see HandlerMap::add().
  template <class T = void, class Function, class Typed = detail::TypedEvent<detail::PayloadOf<T, Function>>>
  HandlerRelay& on(Function handler) {
    return on(Typed::type(), Typed::handler(std::move(handler)));
  }
  /// Does the same for each handler of a map, which a unit test can use too.
  HandlerRelay& on(const HandlerMap& handlers) {
    for (const auto& [event_type, handler] : handlers.all()) on(event_type, handler);
    return *this;
  }

  // These two overloads take a handler that returns a value. They do the same, but cause a compiler warning, because
  // the value is ignored: a handler can report a failure only by throwing.
  template <detail::HasResult<const Event&> Function>
  WAYBILL_DETAIL_IGNORES_RESULT HandlerRelay& on(const std::string& event_type, Function handler) {
    return on(event_type, HandlerMap::Handler(std::move(handler)));
  }
  template <class T = void, class Function, class Typed = detail::TypedEvent<detail::PayloadOf<T, Function>>>
  requires detail::TypedHasResult<Function, detail::PayloadOf<T, Function>, Event>
      WAYBILL_DETAIL_IGNORES_RESULT HandlerRelay& on(Function handler) {
    return on(Typed::type(), Typed::handler(std::move(handler)));
  }

  /// Delivers until nothing is due, and may be called again. Throws ConfigError without a handler or for a wrong
  /// option, StorageError when it can't connect; later errors of the store are dealt with as by RelayRunner::run().
  RunSummary drain() const;

  /// Delivers in the background until the thread is asked to stop or is destroyed. It then begins no further event,
  /// waits for the handlers that run, and records their outcomes. The thread may outlive this object. Throws as
  /// drain().
  [[nodiscard]] std::jthread start() const;

 private:
  Store store_;
  HandlerRelayOptions options_;
  std::shared_ptr<HandlerMap> handlers_{std::make_shared<HandlerMap>()};  ///< Runs under way share it.
};

}  // namespace waybill
