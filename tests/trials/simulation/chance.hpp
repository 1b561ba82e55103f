#pragma once
// Chance that a seed repeats to the bit with any compiler and library; the distributions of <random> differ.

#include <cstddef>
#include <cstdint>
#include <initializer_list>

#include "waybill/time.hpp"

namespace waybill::simulation {

/// SplitMix64. Draw once per statement: the order of evaluation within one is the compiler's.
class Chance {
 public:
  explicit Chance(std::uint64_t seed) : state_(seed) {}

  [[nodiscard]] std::uint64_t next() {
    state_ += 0x9e3779b97f4a7c15ULL;
    std::uint64_t mixed = state_;
    mixed = (mixed ^ (mixed >> 30)) * 0xbf58476d1ce4e5b9ULL;
    mixed = (mixed ^ (mixed >> 27)) * 0x94d049bb133111ebULL;
    return mixed ^ (mixed >> 31);
  }
  /// From `low` to `high`, both included.
  [[nodiscard]] int between(int low, int high) {
    return low + static_cast<int>(next() % (static_cast<std::uint64_t>(high - low) + 1));
  }
  [[nodiscard]] Duration between(Duration low, Duration high) {
    const auto span = static_cast<std::uint64_t>((high - low).count()) + 1;
    return low + Duration{static_cast<Duration::rep>(next() % span)};
  }
  /// True `share` times in a thousand.
  [[nodiscard]] bool permille(int share) { return between(0, 999) < share; }
  template <class T>
  [[nodiscard]] T one_of(std::initializer_list<T> choices) {
    return choices.begin()[next() % choices.size()];
  }

 private:
  std::uint64_t state_;
};

}  // namespace waybill::simulation
