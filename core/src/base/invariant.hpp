#pragma once
// Checks of the engine's own bookkeeping, which run only in test programs.

/// Test programs define this function (tests/support/invariants.cpp), and no others do. So the tests can check the very
/// objects that users link, whereas assert() would need a second build, and a user's program neither pays for a check
/// nor is ended by one.
extern "C" [[gnu::weak, gnu::visibility("default")]] void waybill_broken_invariant(const char* what) noexcept;

namespace waybill {

/// Code that takes time to check something asks this first.
[[nodiscard]] inline bool are_invariant_checks_enabled() noexcept { return &waybill_broken_invariant != nullptr; }

/// `what` states what should be true.
inline void invariant(bool holds, const char* what) noexcept {
  if (!holds && are_invariant_checks_enabled()) waybill_broken_invariant(what);
}

}  // namespace waybill
