#pragma once
// The configuration and health of routes, as relays record them in the store. Routes are defined in a relay's flags or
// file, so this record is how other processes, such as `waybill stats`, `check` and the dashboard, learn of them.

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "waybill/outage.hpp"
#include "waybill/routing.hpp"

namespace waybill {

/// Describes the pause of a route or a subscription: an operator's, or one that Waybill has made for `pause_after`.
struct Pause : PauseReason {
  std::optional<Timestamp> down_since{};  ///< The time is set when the pause is Waybill's own.
  bool operator==(const Pause&) const = default;
};

/// The route with this URL sends nothing. It only finishes events, and leaves their delivery to the subscriptions.
inline constexpr std::string_view kHandoverUrl = "subscriptions:";

/// The configuration and health of a route, as a relay has recorded them in the store.
struct RouteState {
  RoutePattern pattern;
  std::string name;
  DestinationState destination{};
  Duration longest_pause{0};  ///< The longest wait of its breaker; 0 when the relay has ended.
  std::optional<Pause> paused{};
  // Relays of earlier releases do not record these three.
  Ordering ordering{Ordering::none};
  DeadHead dead_head{DeadHead::block};
  std::string rate{};
  std::uint64_t expired{0};            ///< So many events have expired by its max_age.
  bool is_subscriptions_route{false};  ///< Its URL is kHandoverUrl, which a label would hide.
  bool replays{false};         ///< Subscribers get its delivered events from the store, in the order of their delivery.
  Duration every{0};           ///< It rests for so long between its rounds.
  std::uint16_t path_hash{0};  ///< See hash_of_path(). It is 0 for a route with a label.

  /// Returns the route's label, or else name_of_url().
  [[nodiscard]] std::string target() const;
  /// Returns whether the text is its pattern, its label, its URL or its whole name.
  [[nodiscard]] bool goes_by(const std::string& text) const;
  bool operator==(const RouteState&) const = default;
};

}  // namespace waybill
