#pragma once
// The one rule by which a route or a subscription is stalled. They differ only in where the facts come from: a route's
// from the rows at the front of its backlog, and a subscription's from its counters.

#include <optional>

#include "waybill/time.hpp"

namespace waybill::admin {

/// What is known of the events that a destination is expected to get.
struct Movement {
  std::optional<Timestamp> waiting_since{};  ///< It is empty if nothing waits.
  std::optional<Timestamp> last_move{};
  Duration every{0};  ///< The destination rests for so long between its rounds.

  /// Returns whether events have waited for a minute beyond that rest, and none has moved meanwhile. A receiver or a
  /// relay that restarts is usually back by then.
  [[nodiscard]] bool is_stalled_at(Timestamp now) const {
    const Timestamp recently = now - std::chrono::minutes{1} - every;
    return waiting_since && *waiting_since <= recently && last_move <= recently;
  }
};

}  // namespace waybill::admin
