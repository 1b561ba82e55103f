#pragma once
// Ours and the hand-written loop taking turns: both files are open beside each other and each side gets the same events
// in short turns, so that a disk that becomes slow is slow for both.

#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "context.hpp"

namespace waybill::bench {

struct Comparison {
  std::string name;
  std::string title;
  std::size_t events_per_turn{2000};
  std::function<void(Loop&, std::span<const NewEvent>)> turn{};
  /// Fills the store before the timing starts, on a connection of its own. It may be empty.
  std::function<void(Loop&)> prepare{};
  /// If set, all rounds work on these files and keep them. Otherwise each round gets new files.
  std::optional<History> files{};
};

/// The time of a side is that of its turns, of settling what is left and of closing the file (with the checkpoint that
/// brings), so that nobody leaves work behind.
[[nodiscard]] std::vector<Round> run_rounds(Context& context, const Comparison& comparison);

/// The line of the table: medians of the rates, the ratio of each round, CPU and bytes below.
[[nodiscard]] Measurement line_of(const Comparison& comparison, const std::vector<Round>& rounds);

}  // namespace waybill::bench
