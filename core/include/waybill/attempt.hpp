#pragma once
// What a store remembers of deliveries that failed.

#include <cstdint>
#include <string>

#include "waybill/lifecycle.hpp"
#include "waybill/time.hpp"

namespace waybill {

/// A delivery that failed, or whose relay did. The one that succeeded stands in the event itself.
struct Attempt {
  Timestamp time{};                ///< when it was recorded
  Command outcome{Command::fail};  ///< fail, reject or expire
  std::string route;               ///< empty: not known
  Duration took{0};
  std::string reason;
  bool operator==(const Attempt&) const = default;
};

struct AttemptOfEvent {
  std::int64_t event_id{0};
  Attempt attempt{};
};

}  // namespace waybill
