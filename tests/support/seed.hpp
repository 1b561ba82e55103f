#pragma once

#include <cstdint>
#include <cstdlib>
#include <random>

namespace waybill::test {

/// WAYBILL_TEST_SEED, which CI sets, else a fresh one. A test names it when it fails.
[[nodiscard]] inline std::uint64_t test_seed() {
  const char* given = std::getenv("WAYBILL_TEST_SEED");
  return given != nullptr ? std::strtoull(given, nullptr, 10) : std::random_device{}();
}

}  // namespace waybill::test
