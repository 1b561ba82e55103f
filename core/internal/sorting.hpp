#pragma once
// One stable sort for all types. std::sort is compiled anew for each type and comparison, at 1 to 3 KB each on a
// device, and moves a large item such as an Event many times. This sorts their places, and then moves each item once.

#include <cstddef>
#include <utility>
#include <vector>

namespace waybill {
namespace detail {

using ComparePlaces = bool (*)(const void* comparison, std::size_t a, std::size_t b);
[[nodiscard]] std::vector<std::size_t> sorted_places(std::size_t count, const void* comparison, ComparePlaces compare);

}  // namespace detail

/// Returns the numbers below `count`, so ordered that `before(a, b)` holds only if a comes first. Equal ones keep their
/// order. If they are in order already, it takes one pass.
template <class Before>
[[nodiscard]] std::vector<std::size_t> sorted_places(std::size_t count, const Before& before) {
  return detail::sorted_places(count, &before, [](const void* comparison, std::size_t a, std::size_t b) -> bool {
    return (*static_cast<const Before*>(comparison))(a, b);
  });
}

/// Gives each place the item from `places[place]`, by following the cycles of that permutation.
template <class Item>
void rearrange(std::vector<Item>& items, std::vector<std::size_t> places) {
  for (std::size_t start = 0; start < places.size(); ++start) {
    if (places[start] == start) continue;
    Item first = std::move(items[start]);
    std::size_t at = start;
    for (; places[at] != start; at = std::exchange(places[at], at)) items[at] = std::move(items[places[at]]);
    items[at] = std::move(first);
    places[at] = at;
  }
}

/// Works like std::stable_sort().
template <class Item, class Before>
void sort_items(std::vector<Item>& items, const Before& before) {
  rearrange(items,
            sorted_places(items.size(), [&](std::size_t a, std::size_t b) { return before(items[a], items[b]); }));
}

}  // namespace waybill
