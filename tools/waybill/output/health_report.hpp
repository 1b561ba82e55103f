#pragma once
// A store's health as the command and the API show it.

#include <nlohmann/json_fwd.hpp>
#include <string>
#include <vector>

#include "waybill/detail/source_notes.hpp"
#include "waybill/health.hpp"

namespace waybill::cli {

class Session;

/// Returns what to do about a problem, with commands that can be pasted.
[[nodiscard]] std::string advice_for(const Problem& problem, const Session& session);

/// Counts the backlog among the events that `stats` describes, which may be a part of the store.
[[nodiscard]] std::uint64_t backlog_of(const StoreCounts& counts);

/// Returns the answer of `waybill stats --json` and of /api/v1/stats.
[[nodiscard]] nlohmann::ordered_json stats_json(const StoreCounts& counts, const StoreHealth& health,
                                                const std::vector<SourceLosses>& losses);

}  // namespace waybill::cli
