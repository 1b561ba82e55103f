// A program that defines this function has the engine check its invariants; see core/src/base/invariant.hpp.

#include <cstdio>
#include <cstdlib>

// It is weak, so that the simulation can name the seed instead.
extern "C" [[gnu::weak, gnu::visibility("default")]] void waybill_broken_invariant(const char* what) noexcept {
  (void)std::fprintf(stderr, "broken invariant: %s\n", what);
  std::abort();
}
