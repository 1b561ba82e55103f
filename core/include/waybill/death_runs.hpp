#pragma once
// When events die one after the other, the fault is likely the receiver's and not theirs.

#include <cstddef>
#include <map>
#include <string>

#include "waybill/transport.hpp"

namespace waybill {

/// Counts deaths without a delivery in between, for one route and for each of its endpoints. Thread-compatible.
class DeathRuns {
 public:
  void delivered(const Event& event);
  /// What to warn of at the 5th, 50th, 500th, … of a run; else empty.
  [[nodiscard]] std::string died(const Event& event, const Outcome& outcome);

 private:
  std::size_t of_route_{0};
  EndpointFields fields_;
  std::map<Endpoint, std::size_t> by_endpoint_;
};
using ConsecutiveDeadLetters = DeathRuns;  ///< This is the name to use in new code.

}  // namespace waybill
