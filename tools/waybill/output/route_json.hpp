#pragma once
// Routes and relays as `--json` and the HTTP API show them.

#include <nlohmann/json_fwd.hpp>
#include <optional>
#include <vector>

#include "waybill/detail/relay_list.hpp"
#include "waybill/detail/route_commands.hpp"

namespace waybill::cli {

[[nodiscard]] nlohmann::ordered_json time_or_null(std::optional<Timestamp> time);
[[nodiscard]] nlohmann::ordered_json relays_json(const RelayList& list);
[[nodiscard]] nlohmann::ordered_json commanded_json(const std::vector<CommandedRoute>& routes);
[[nodiscard]] nlohmann::ordered_json pause_json(const std::optional<RoutePause>& pause);

}  // namespace waybill::cli
