#pragma once
// Limits how often maintenance reads rows that have not changed, where nothing but reading them can tell.

#include <algorithm>
#include <cstdint>

#include "waybill/time.hpp"

namespace waybill::backends {

/// Spaces out a search of maintenance that has to read many unchanged rows to find the few that matter.
///
/// Running such a search in every pass would load the database in proportion to the table's size. After a search, the
/// throttle pauses it for one second per 2,000 unchanged rows beyond the first 20,000. The pause depends on the number
/// of rows and not on the search's duration, so that a wait for a lock does not lengthen it.
class RereadThrottle {
 public:
  /// Starts the pause after a search that has read `unchanged_rows`. The pause lasts at most `longest`.
  void start_pause(Timestamp now, std::int64_t unchanged_rows, Duration longest) {
    paused_since_ = now;
    paused_until_ =
        now + std::min(kPausePerRow * std::max<std::int64_t>(unchanged_rows - kRowsWithoutPause, 0), longest);
  }
  /// The pause also ends if the clock is set back to before its start.
  [[nodiscard]] bool is_paused_at(Timestamp now) const { return paused_since_ <= now && now < paused_until_; }

 private:
  static constexpr std::int64_t kRowsWithoutPause = 20'000;
  static constexpr Duration kPausePerRow = std::chrono::microseconds{500};

  Timestamp paused_since_{};
  Timestamp paused_until_{};
};

}  // namespace waybill::backends
