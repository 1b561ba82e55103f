#pragma once
// Catch2 v3 with the names of v2, in which the tests are written. Include support/catch.hpp, which chooses.
//
// Not catch_all.hpp: its Contains() looks for an element of a range, and that of v2 for a part of a string.

#if __has_include(<catch2/catch_all.hpp>)  // The linter reads this header also where v2 is installed.

#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators_all.hpp>
#include <catch2/matchers/catch_matchers_string.hpp>
#include <catch2/matchers/catch_matchers_vector.hpp>
#include <string>

namespace Catch {
namespace Matchers {

inline auto Contains(const std::string& part) { return ContainsSubstring(part); }

}  // namespace Matchers

using namespace Matchers;

}  // namespace Catch

#endif
