#pragma once
// The priority classes of the option `drop_order`, which says which events a full buffer drops first. Each class is a
// pattern. Its rank is its position in the list, and the class of rank 0 is dropped first.

#include <algorithm>
#include <vector>

#include "waybill/routing.hpp"

namespace waybill::backends {

/// Adds the class of all other events, unless there is one. Returns the ranks in the order in which an event tries
/// their patterns: narrower ones before wider ones, and otherwise later before earlier.
[[nodiscard]] inline std::vector<std::size_t> add_default_and_rank_classes(std::vector<RoutePattern>& classes) {
  if (std::none_of(classes.begin(), classes.end(), [](const RoutePattern& one) { return one.covers({}); }))
    classes.emplace_back();
  std::vector<std::size_t> ranks;
  for (std::size_t rank = classes.size(); rank-- > 0;) {
    const auto is_wider = [&](std::size_t other) { return classes[other].covers(classes[rank]); };
    ranks.insert(std::find_if(ranks.begin(), ranks.end(), is_wider), rank);
  }
  return ranks;
}

}  // namespace waybill::backends
