#pragma once
// Destinations that take nothing, for `doctor`, `check` and the API: which, why, and what to do.

#include <string>
#include <string_view>
#include <vector>

#include "routes.hpp"

namespace waybill::cli {

/// What mends a destination that has failed with this reason.
[[nodiscard]] std::string_view cure_for(std::string_view error);

struct RouteTrouble {
  std::string route;
  bool paused{false};  ///< by an operator; else it is down, or some of its endpoints are
  Duration lasts{0};
  std::string detail{};  ///< names the route and the cause
  std::string advice{};
};

/// As the relays have noted them.
[[nodiscard]] std::vector<RouteTrouble> route_troubles(IEventRepository& store, const Session& session);

}  // namespace waybill::cli
