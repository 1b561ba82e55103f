#pragma once
// Formats a store's health and its problems for `waybill stats` and the HTTP API.

#include <nlohmann/json_fwd.hpp>
#include <string>
#include <vector>

#include "core/internal/source_notes.hpp"
#include "waybill/health.hpp"

namespace waybill::cli {

class Session;

/// Returns what to do about a problem, with commands that can be pasted.
[[nodiscard]] std::string advice_for(const Problem& problem, const Session& session);

/// These join what several explanations say, and what to do about them, into one line each.
[[nodiscard]] std::string joined_details(const std::vector<Problem>& reasons);
[[nodiscard]] std::string advice_text(const std::vector<Problem>& reasons, const Session& session);

[[nodiscard]] nlohmann::ordered_json limits_json(const std::vector<EndpointLimit>& limits);
[[nodiscard]] nlohmann::ordered_json route_health_json(const DestinationHealth& route);
[[nodiscard]] nlohmann::ordered_json problem_json(const Problem& problem);
[[nodiscard]] nlohmann::ordered_json problems_json(const std::vector<Problem>& problems);
/// Gives an event's JSON object the member `reasons`, if there are any. Its payload stays as it was written.
void add_reasons(const std::vector<Problem>& reasons, std::string& event_json);

/// Counts the backlog among the events that `stats` describes, which may be a part of the store.
[[nodiscard]] std::uint64_t backlog_of(const StoreCounts& counts);

/// Returns the answer of `waybill stats --json` and of /api/v1/stats.
[[nodiscard]] nlohmann::ordered_json stats_json(const StoreCounts& counts, const StoreHealth& health,
                                                const std::vector<SourceLosses>& losses);

}  // namespace waybill::cli
