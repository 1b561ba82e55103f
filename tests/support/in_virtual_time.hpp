#pragma once
// Virtual time for Catch2's cases.

#include <chrono>
#include <thread>

#include "support/catch.hpp"
#include "support/virtual_time.hpp"

namespace waybill::test {

/// Runs a test in virtual time, as its first variable or as the first base or member of its fixture.
///
/// Many tests offer the product a wrong wait, such as kForever or a poll of ten minutes, and assert only that a call
/// returns. In virtual time it would return anyway. So the test fails if it has taken two minutes on that clock.
class InVirtualTime {
 public:
  InVirtualTime() = default;
  ~InVirtualTime() {
    const auto virtual_seconds = std::chrono::duration_cast<std::chrono::seconds>(VirtualTime::elapsed()).count();
    CHECK(virtual_seconds < 120);
  }
  InVirtualTime(const InVirtualTime&) = delete;
  InVirtualTime& operator=(const InVirtualTime&) = delete;

 private:
  VirtualTime time_;
};

/// Lets so much virtual time pass. Afterwards the other threads have done all that was due before its end.
inline void let_pass(std::chrono::nanoseconds length = std::chrono::milliseconds{10}) {
  std::this_thread::sleep_for(length);
}

}  // namespace waybill::test
