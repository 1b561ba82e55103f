#pragma once

#include <algorithm>
#include <cstdlib>

namespace waybill::test {

/// How many rounds a random trial plays: `usual`, or WAYBILL_TEST_PERCENT of it, and at least one.
[[nodiscard]] inline int test_rounds(int usual) {
  const char* percent = std::getenv("WAYBILL_TEST_PERCENT");
  return percent == nullptr ? usual : std::max(1, static_cast<int>(usual * std::strtol(percent, nullptr, 10) / 100));
}

}  // namespace waybill::test
