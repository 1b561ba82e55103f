#pragma once
// Routes and relays as `--json` and the HTTP API show them.

#include <nlohmann/json_fwd.hpp>
#include <optional>
#include <vector>

#include "core/internal/relay_list.hpp"
#include "output/json_text.hpp"
#include "waybill/admin.hpp"

namespace waybill::cli {

[[nodiscard]] nlohmann::ordered_json time_or_null(std::optional<Timestamp> time);
[[nodiscard]] nlohmann::ordered_json relays_json(const RelayList& list);
[[nodiscard]] nlohmann::ordered_json command_result_json(const CommandResult& result);
[[nodiscard]] nlohmann::ordered_json failure_group_json(const FailureGroup& group);
/// Gives an event's JSON object the members `dead_for` and `handover`, as far as the search has found them.
void add_found_deliveries(const FoundEvents& found, const Event& event, std::string& event_json);
/// Gives an event's JSON object the member `handover`.
void add_handover(const Event& event, const waybill::Handover& handover, std::string& event_json);
[[nodiscard]] nlohmann::ordered_json pause_json(const std::optional<Pause>& pause);

}  // namespace waybill::cli
