#pragma once
// Pause, resume and try now: an operator's orders, kept in the store by the route's pattern, and how relays follow
// them.

#include <chrono>
#include <cstdint>
#include <memory>
#include <mutex>
#include <nlohmann/json_fwd.hpp>
#include <string>
#include <string_view>
#include <vector>

#include "routes.hpp"
#include "waybill/gate.hpp"
#include "waybill/outage.hpp"

namespace waybill::cli {

struct RouteOrder {
  enum class Kind { pause, resume, try_now };
  Kind kind{Kind::pause};
  std::vector<std::string> routes{};  ///< each a pattern, a route's name, or its URL
  bool all{false};
  std::string by{};
  std::string reason{};
};
[[nodiscard]] std::string_view verb_of(RouteOrder::Kind kind);

struct OrderedRoute {
  RouteState route;     ///< afterwards
  bool changed{false};  ///< false: it was so before; try: an operator has paused it
};

/// For all its routes or none. Once a pause has returned, no relay begins another step for them. Throws ConfigError
/// for a route that is neither among `known` nor paused.
[[nodiscard]] std::vector<OrderedRoute> give_order(IEventRepository& store, std::vector<RouteState> known,
                                                   const RouteOrder& order);
[[nodiscard]] nlohmann::ordered_json to_json(const std::vector<OrderedRoute>& routes);

/// How the pause of a destination that stays down is shown.
[[nodiscard]] RoutePause pause_of(const Outage& outage);
/// Sets RouteState::paused. An operator's pause hides Waybill's own.
void add_pauses(IEventQueries& store, std::vector<RouteState>& routes);
[[nodiscard]] nlohmann::ordered_json pause_json(const std::optional<RoutePause>& pause);
/// `paused by alice since 2026-11-30 17:38:00: maintenance`
[[nodiscard]] std::string pause_text(const RoutePause& pause);

/// Sets a relay's gates as the store's orders say. Thread-safe.
class Steering {
 public:
  /// `gates` are those of the routes, in their order.
  Steering(std::vector<RouteState> routes, std::vector<std::shared_ptr<Gate>> gates, LogSink log);

  /// As RunnerOptions::steer. Asks the store five times a second at most.
  [[nodiscard]] bool follow(IEventRepository& store);
  /// When a destination was last tried on an order.
  [[nodiscard]] Timestamp last_try() const;

 private:
  [[nodiscard]] bool apply(std::size_t at, const nlohmann::json& order, Timestamp now);

  const std::vector<RouteState> routes_;
  const std::vector<std::shared_ptr<Gate>> gates_;
  const LogSink log_;
  mutable std::mutex mutex_;
  std::chrono::steady_clock::time_point fresh_until_{};
  std::vector<std::uint64_t> tries_;  ///< by route: how many were ever ordered
  Timestamp last_try_{};
};

}  // namespace waybill::cli
