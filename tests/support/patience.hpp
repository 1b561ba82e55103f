#pragma once
// How long tests wait. No limit here says how fast the product is, so that a busy machine fails no test.

#include <algorithm>
#include <chrono>
#include <cstdlib>
#include <thread>

namespace waybill::test {

/// The wait that a faulty product would choose. A test that offers it asserts only that the call returns.
inline constexpr std::chrono::hours kForever{1};

/// Returns `usual` times the factor in WAYBILL_TEST_PATIENCE, rounded up.
[[nodiscard]] inline std::chrono::seconds scaled(std::chrono::seconds usual) {
  const char* given = std::getenv("WAYBILL_TEST_PATIENCE");
  const double factor = given == nullptr ? 1 : std::strtod(given, nullptr);
  return factor > 0 ? std::chrono::ceil<std::chrono::seconds>(usual * factor) : usual;
}

/// The deadline that only means "do not hang". A test that passes never waits for it.
[[nodiscard]] inline std::chrono::seconds patience() { return scaled(std::chrono::minutes{3}); }

/// The same for C interfaces.
[[nodiscard]] inline int patience_in_ms() { return static_cast<int>(std::chrono::milliseconds{patience()}.count()); }

/// For a time-out or lease that a test has to sit out, and within which a few quick steps have to succeed as well.
[[nodiscard]] inline std::chrono::seconds brief_patience() { return scaled(std::chrono::seconds{3}); }

/// The rest between two looks of eventually() and Process::wait(). It grows with what a look takes: one that starts a
/// program or reads a big file would else take the processor from what it waits for.
inline void short_rest(std::chrono::nanoseconds look = {}) {
  using std::chrono::milliseconds;
  std::this_thread::sleep_for(std::clamp<std::chrono::nanoseconds>(3 * look, milliseconds{1}, milliseconds{300}));
}

/// Looks until the condition holds, or the deadline has passed; says whether it held.
template <class Condition>
[[nodiscard]] bool eventually(Condition&& condition, std::chrono::seconds deadline = patience()) {
  const auto begun = std::chrono::steady_clock::now();
  for (;;) {
    const auto before = std::chrono::steady_clock::now();
    if (condition()) return true;
    const auto after = std::chrono::steady_clock::now();
    if (after - begun >= deadline) return false;
    // In virtual time a look takes none, and a wait of minutes would need a look for each millisecond.
    short_rest(std::max<std::chrono::nanoseconds>(after - before, (after - begun) / 300));
  }
}

/// Returns how long the call took.
template <class Call>
[[nodiscard]] std::chrono::nanoseconds time_of(Call&& call) {
  const auto begun = std::chrono::steady_clock::now();
  call();
  return std::chrono::steady_clock::now() - begun;
}

/// Repeats the call until it has once ended within `wrong_wait`, which is a constant of the product that no test can
/// make kForever. A product that waits so long does it every time, whereas a busy machine delays only some tries.
template <class Call>
[[nodiscard]] bool can_end_within(std::chrono::nanoseconds wrong_wait, Call&& call) {
  return eventually([&] { return time_of(call) < wrong_wait; });
}

}  // namespace waybill::test
