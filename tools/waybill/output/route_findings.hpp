#pragma once
// Destinations that take nothing, for `doctor`, `check` and the API: which, why, and what to do.

#include <string>
#include <string_view>
#include <vector>

#include "waybill/detail/route_state.hpp"

namespace waybill::cli {

/// What mends a destination that has failed with this reason.
[[nodiscard]] std::string_view cure_for(std::string_view error);

struct RouteTrouble {
  std::string route;
  bool paused{false};  ///< by an operator; else it is down, paused for that or not, or some of its endpoints are
  Duration lasts{0};
  std::string detail{};  ///< names the route and the cause
  std::string advice{};
};

/// Of a route or subscription that is paused; `resume` is the command that lifts that. One that is paused for being
/// down counts as down, so that `pause_after` silences no check.
[[nodiscard]] RouteTrouble trouble_of_pause(const std::string& name, const RoutePause& pause, Timestamp now,
                                            const std::string& resume);

/// As the relays have noted them.
[[nodiscard]] std::vector<RouteTrouble> route_troubles(IEventRepository& store, const Session& session);

}  // namespace waybill::cli
