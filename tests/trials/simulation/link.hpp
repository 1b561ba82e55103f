#pragma once

#include <map>
#include <string>

#include "simulation/receiver.hpp"

namespace waybill::simulation {

/// What is known of one worker's transport to one destination.
struct Link {
  Process& process;
  std::size_t usable_slots;  ///< The slots that it must use if events wait.
  bool is_open{true};
  std::size_t busy{0};                       ///< So many events have begun and have no outcome yet.
  Duration free_since{elapsed()};            ///< It has had a free slot since then, or has none: kNever.
  std::map<std::int64_t, Answer> answers{};  ///< For those events, by id.
};

}  // namespace waybill::simulation
