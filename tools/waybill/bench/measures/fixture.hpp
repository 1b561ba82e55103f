#pragma once
// Fills a table with many rows by SQL.

#include <chrono>
#include <cstdint>
#include <filesystem>

namespace waybill::bench {

enum class RowKind { finished, pending };

struct FixtureRows {
  RowKind kind{RowKind::finished};
  std::uint64_t first_row_number{1};  ///< The number of the first row.
  std::uint64_t count{0};
  std::chrono::days age{0};
};

/// Adds the rows without a journal, so a failure ruins the file, and syncs it. Throws Interrupted after a signal.
void fill(const std::filesystem::path& file, const FixtureRows& rows);

}  // namespace waybill::bench
