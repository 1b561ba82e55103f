#include "server/eviction.hpp"

#include "support/catch.hpp"

namespace waybill::test {
namespace {

using namespace std::chrono_literals;
using server::Phase;
using server::Slot;

class FullServer {
 protected:
  /// The first of them.
  Slot& come(int count, Phase phase, const std::string& address = "proxy") {
    for (int number = 0; number < count; ++number) {
      now += 1us;
      slots.emplace_back(-1, address, now, now).enter(phase, now);
    }
    return *std::prev(slots.end(), count);
  }
  const Slot* goes_after(std::chrono::milliseconds time) { return server::next_to_evict(slots, now += time); }

  std::list<Slot> slots;
  server::Moment now{};
};

TEST_CASE_METHOD(FullServer, "an overloaded server closes the oldest silent connection first, after a grace period") {
  come(60, Phase::idle);
  come(1, Phase::body);
  now += 20s;
  const Slot& silent = come(39, Phase::head);
  REQUIRE(goes_after(100ms) == nullptr);
  REQUIRE(goes_after(200ms) == &silent);
}

TEST_CASE_METHOD(FullServer,
                 "an overloaded server closes a connection of the address that has the most, not the oldest") {
  const Phase phase = GENERATE(Phase::head, Phase::unwanted, Phase::body, Phase::reader, Phase::idle);
  come(5, phase, "device");
  const Slot& first = come(95, phase, "crowd");
  REQUIRE(goes_after(1s) == &first);
}

TEST_CASE_METHOD(FullServer,
                 "an overloaded server closes trickling and stalled transfers before a slow but steady one") {
  const Phase phase = GENERATE(Phase::body, Phase::reader);
  Slot& device = come(1, phase);
  Slot& trickle = come(1, phase);
  for (int second = 0; second < 5; ++second) {
    device.advance(50, now += 1s);
    trickle.advance(1, now);
  }
  now += 1s;
  Slot& burst = come(1, phase);
  burst.advance(1'000'000, now);
  REQUIRE(goes_after(1s) == &trickle);
  trickle.enter(Phase::closing, now);
  REQUIRE(goes_after(0s) == &burst);
}

TEST_CASE_METHOD(FullServer,
                 "no connection is closed to make room while the server's own handlers are the bottleneck") {
  come(95, Phase::handler);
  come(5, Phase::body);
  REQUIRE(goes_after(1min) == nullptr);
}

}  // namespace
}  // namespace waybill::test
