#pragma once
// An A/B benchmark of waybill against the hand-written loop. Both files are open at once, and both sides get the same
// events in short turns, so that a disk that slows down is slow for both.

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
  std::function<void(OutboxLoop&, std::span<const NewEvent>)> run_turn{};
};

/// Runs all rounds. A side's time includes its last settlement and the checkpoint at closing, so no work is left out.
[[nodiscard]] std::vector<RoundResult> run_rounds(Context& context, const Comparison& comparison);

/// Returns the report's line: the median rates, the ratio of each round, and a note with CPU time and bytes.
[[nodiscard]] Measurement measurement_of_rounds(const Comparison& comparison, const std::vector<RoundResult>& rounds);

}  // namespace waybill::bench
