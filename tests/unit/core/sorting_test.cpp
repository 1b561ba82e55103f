#include "core/internal/sorting.hpp"

#include <algorithm>
#include <string>

#include "support/property.hpp"

namespace waybill::test {

TEST_CASE("sort_items gives the order of a stable sort") {
  check_property("it is stable", [](std::vector<std::string> texts) {
    const auto is_shorter = [](const std::string& a, const std::string& b) { return a.size() % 5 < b.size() % 5; };
    std::vector<std::string> expected = texts;
    std::stable_sort(expected.begin(), expected.end(), is_shorter);
    sort_items(texts, is_shorter);
    RC_ASSERT(texts == expected);
  });
}

}  // namespace waybill::test
