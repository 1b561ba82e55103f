#pragma once
// A route as a program or a configuration file defines it. See docs/concepts/delivery.md.

#include <optional>
#include <set>
#include <string>

#include "waybill/delivery_policy.hpp"
#include "waybill/routing.hpp"

namespace waybill {

/// Where the events that match a pattern go. An event takes the first route that matches; one without a pattern is
/// tried last.
struct RouteOptions {
  RoutePattern pattern{};
  std::string url{};
  DeliveryPolicy policy{};
  std::optional<unsigned> workers{};  ///< By default ServiceOptions::workers.
  /// The label is shown in place of the URL, and commands take it. It has 1 to 64 letters, digits, `.`, `_` and `-`.
  std::string label{};
  /// Unless it is empty, the route takes only events of these types, and leaves the others to other relays.
  std::set<std::string> event_types{};
  std::optional<Duration> max_age{};  ///< See Route::max_age. By default ServiceOptions::max_age.

  /// Returns the pattern with the label, or else with the URL without its secrets: the route's name in logs, metrics
  /// and all views.
  [[nodiscard]] std::string name() const;
};

}  // namespace waybill
