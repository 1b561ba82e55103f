#pragma once
// Read before every source of a device build: shorter code for what is done with strings in thousands of places.
// Nothing here changes a result.

#include <string>
#include <string_view>
#include <utility>

#if defined(_GLIBCXX_RELEASE) && _GLIBCXX_RELEASE == 12 && !defined(__clang__)
// When it optimises for size, GCC calls a function to measure each literal.
template <>
[[gnu::always_inline, gnu::nonnull]] constexpr std::string_view::basic_string_view(const char* text) noexcept
    : basic_string_view(text, __builtin_strlen(text)) {}
#endif

#ifdef __clang__
#define WAYBILL_RETURNED [[clang::lifetimebound]]
#else
#define WAYBILL_RETURNED
#endif

namespace waybill {

// The standard library makes a new string for each + of a chain, and its caller needs code to destroy every one. These
// go on with the temporary that they are given. So a reference must not be bound to a sum: its life is not extended.
// clang warns of that, and tests/device/program_test.py asks it.
[[gnu::noinline]] inline std::string&& operator+(std::string&& left WAYBILL_RETURNED, const char* right) noexcept {
  return std::move(left += right);
}
[[gnu::noinline]] inline std::string&& operator+(std::string&& left WAYBILL_RETURNED, char right) noexcept {
  return std::move(left += right);
}
[[gnu::noinline]] inline std::string&& operator+(std::string&& left WAYBILL_RETURNED,
                                                 const std::string& right) noexcept {
  return std::move(left += right);
}
inline std::string&& operator+(std::string&& left WAYBILL_RETURNED, std::string&& right) noexcept {
  return std::move(left) + std::as_const(right);
}
[[gnu::noinline]] inline std::string&& operator+(const char* left, std::string&& right WAYBILL_RETURNED) noexcept {
  return std::move(right.insert(0, left));
}
[[gnu::noinline]] inline std::string&& operator+(const std::string& left,
                                                 std::string&& right WAYBILL_RETURNED) noexcept {
  return std::move(right.insert(0, left));
}

}  // namespace waybill

#undef WAYBILL_RETURNED
