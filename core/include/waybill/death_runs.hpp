#pragma once
// Warns when several events in a row become dead letters, because the receiver is then probably at fault.

#include <cstddef>
#include <map>
#include <string>

#include "waybill/transport.hpp"

namespace waybill {

/// Counts dead letters with no delivery in between, for one route and for each of its endpoints. Thread-compatible.
class ConsecutiveDeadLetters {
 public:
  void delivered(const Event& event);
  /// Counts a dead letter. Returns a warning for the 5th, 50th, 500th and so on in a row, and otherwise an empty
  /// string.
  [[nodiscard]] std::string died(const Event& event, const Outcome& outcome);

 private:
  std::size_t route_dead_streak_{0};
  EndpointFields fields_;
  std::map<Endpoint, std::size_t> dead_streak_by_endpoint_;
};

}  // namespace waybill
