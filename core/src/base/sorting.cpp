#include "core/internal/sorting.hpp"

#include <algorithm>
#include <numeric>

namespace waybill::detail {

std::vector<std::size_t> sorted_places(std::size_t count, const void* comparison, ComparePlaces compare) {
  std::vector<std::size_t> places(count);
  std::iota(places.begin(), places.end(), std::size_t{0});
  const auto before = [&](std::size_t a, std::size_t b) { return compare(comparison, a, b); };
  if (!std::is_sorted(places.begin(), places.end(), before)) std::stable_sort(places.begin(), places.end(), before);
  return places;
}

}  // namespace waybill::detail
