#include "core/internal/byte_scan.hpp"

#include <algorithm>
#include <string>

#include "support/property.hpp"

namespace waybill::test {
namespace {

bool agrees_with_plain_loops(const std::string& text) {
  const auto has = [&](auto is_it) { return std::any_of(text.begin(), text.end(), is_it); };
  const bool has_control = has([](unsigned char byte) { return byte < 0x20; });
  return detail::is_plain_ascii(text) == !has([](unsigned char byte) { return byte == 0 || byte >= 0x80; }) &&
         detail::has_control_character(text) == has_control &&
         detail::needs_json_escapes(text) == (has_control || text.find_first_of("\"\\") != std::string::npos);
}

}  // namespace

TEST_CASE("the word-at-a-time text scan agrees with a plain loop for every byte at every offset") {
  CHECK(agrees_with_plain_loops(""));
  for (std::size_t size = 1; size <= 25; ++size)
    for (std::size_t at = 0; at < size; ++at)
      for (int byte = 0; byte < 256; ++byte) {
        std::string text(size, 'a');
        text[at] = static_cast<char>(byte);
        if (!agrees_with_plain_loops(text)) FAIL("byte " << byte << " at " << at << " of " << size);
      }
}

TEST_CASE("the word-at-a-time text scan agrees with a plain loop on random mixes of special bytes") {
  check_property(
      "any bytes near the bounds",
      [] {
        const auto near_bounds =
            rc::gen::elementOf(std::string{"\x01\x1f !\"#[\\]\x7f\x80\x81\xa0\xa2\xdc\xff"} + '\0');
        const auto mostly_plain = rc::gen::weightedOneOf<char>({{4, rc::gen::just(' ')}, {1, near_bounds}});
        const std::size_t size = *rc::gen::inRange<std::size_t>(0, 20);
        RC_ASSERT(agrees_with_plain_loops(*rc::gen::container<std::string>(size, mostly_plain)));
      },
      20);
}

}  // namespace waybill::test
