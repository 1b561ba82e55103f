#pragma once
// Fills a table with many rows by SQL. The tables of both sides have the same columns.

#include <chrono>
#include <cstdint>
#include <filesystem>

#include "context.hpp"

namespace waybill::bench {

enum class RowKind {
  finished,
  pending,
  dead,
  not_yet_due,       ///< Half of them are scheduled, and half wait for a retry.
  behind_dead_head,  ///< Pending events of the aggregates `blocked-N`.
  dead_head          ///< One dead event for each aggregate `blocked-N`.
};

struct FixtureRows {
  RowKind kind{RowKind::finished};
  std::uint64_t first_row_number{1};  ///< The number of the first row.
  std::uint64_t count{0};
  std::uint64_t blocked_aggregates{1};  ///< The number of aggregates, for followers and heads.
  std::chrono::days age{0};
};

/// Adds the rows without a journal, so a failure ruins the file, and syncs it. Throws Interrupted after a signal.
void fill(const std::filesystem::path& file, const FixtureRows& rows);

/// Returns the files with WorkloadSizes::finished_rows finished rows. With `has_unfinished_rows` they also have rows
/// that are pending, dead or not yet due.
[[nodiscard]] const ComparedStoreFiles& stores_with_history(Context& context, bool has_unfinished_rows);

}  // namespace waybill::bench
