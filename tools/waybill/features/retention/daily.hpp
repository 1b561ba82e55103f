#pragma once
// Prints the daily counts, as a table or as JSON.

#include <vector>

#include "session.hpp"
#include "waybill/daily_stats.hpp"

namespace waybill::cli {

/// Prints a row for each day and type, or with --json an object for each day, type and status, in the given order.
void print_daily_counts(const std::vector<DailyCount>& lines, const Session& session);

}  // namespace waybill::cli
