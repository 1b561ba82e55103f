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
  future,        ///< Half of them are scheduled, and half wait for a retry.
  followers,     ///< Pending events of the aggregates `blocked-N`.
  blocking_dead  ///< One dead event for each aggregate `blocked-N`.
};

struct FixtureRows {
  RowKind kind{RowKind::finished};
  std::uint64_t first{1};  ///< The number of the first row.
  std::uint64_t count{0};
  std::uint64_t blocked{1};  ///< The number of aggregates, for followers and heads.
  std::chrono::days age{0};
};

/// Adds the rows without a journal, so a failure ruins the file, and syncs it. Throws Interrupted after a signal.
void fill(const std::filesystem::path& file, const FixtureRows& rows);

/// Returns the files with Sizes::finished rows. With `has_unfinished_rows` they also have pending, dead and future
/// ones.
[[nodiscard]] const ComparedStoreFiles& stores_with_history(Context& context, bool has_unfinished_rows);

}  // namespace waybill::bench
