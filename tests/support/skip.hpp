#pragma once

#include <iostream>
#include <string_view>

namespace waybill::test {

/// Says that the running test can't be done on this machine; the test then returns. ctest finds the line and reports
/// the test as skipped, which fails in CI.
inline void skip(std::string_view why) { std::cout << "TEST SKIPPED: " << why << std::endl; }

}  // namespace waybill::test
