#pragma once
// Limits how often maintenance reads rows that have not changed, where nothing but reading them can tell.

#include <algorithm>
#include <cstdint>

#include "waybill/time.hpp"

namespace waybill::backends {

/// The time for which passes leave out a search. It goes by rows, so that a wait for a lock does not lengthen it.
class RereadRest {
 public:
  void begin(Timestamp now, std::int64_t unchanged_rows, Duration longest) {
    since_ = now;
    until_ = now + std::min(kRestPerRow * std::max<std::int64_t>(unchanged_rows - kFreeRows, 0), longest);
  }
  /// A clock that is set back beyond its beginning ends it.
  [[nodiscard]] bool lasts_at(Timestamp now) const { return since_ <= now && now < until_; }

 private:
  static constexpr std::int64_t kFreeRows = 20'000;
  static constexpr Duration kRestPerRow = std::chrono::microseconds{500};

  Timestamp since_{};
  Timestamp until_{};
};

}  // namespace waybill::backends
