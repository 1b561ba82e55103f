#include "server/eviction.hpp"

#include "support/catch.hpp"

namespace waybill::test {
namespace {

using namespace std::chrono_literals;
using server::ConnectionPhase;
using server::ConnectionSlot;

class FullServer {
 protected:
  /// The first of them.
  ConnectionSlot& come(int count, ConnectionPhase phase, const std::string& address = "proxy") {
    for (int number = 0; number < count; ++number) {
      now += 1us;
      slots.emplace_back(-1, address, now, now).enter_phase(phase, now);
    }
    return *std::prev(slots.end(), count);
  }
  const ConnectionSlot* goes_after(std::chrono::milliseconds time) { return server::next_to_evict(slots, now += time); }

  std::list<ConnectionSlot> slots;
  server::SteadyTime now{};
};

TEST_CASE_METHOD(FullServer, "an overloaded server closes the oldest silent connection first, after a grace period") {
  come(60, ConnectionPhase::idle);
  come(1, ConnectionPhase::reading_body);
  now += 20s;
  const ConnectionSlot& silent = come(39, ConnectionPhase::reading_headers);
  REQUIRE(goes_after(100ms) == nullptr);
  REQUIRE(goes_after(200ms) == &silent);
}

TEST_CASE_METHOD(FullServer,
                 "an overloaded server closes a connection of the address that has the most, not the oldest") {
  const ConnectionPhase phase =
      GENERATE(ConnectionPhase::reading_headers, ConnectionPhase::discarding_body, ConnectionPhase::reading_body,
               ConnectionPhase::sending_response, ConnectionPhase::idle);
  come(5, phase, "device");
  const ConnectionSlot& first = come(95, phase, "crowd");
  REQUIRE(goes_after(1s) == &first);
}

TEST_CASE_METHOD(FullServer,
                 "an overloaded server closes trickling and stalled transfers before a slow but steady one") {
  const ConnectionPhase phase = GENERATE(ConnectionPhase::reading_body, ConnectionPhase::sending_response);
  ConnectionSlot& device = come(1, phase);
  ConnectionSlot& trickle = come(1, phase);
  for (int second = 0; second < 5; ++second) {
    device.credit_transferred_bytes(50, now += 1s);
    trickle.credit_transferred_bytes(1, now);
  }
  now += 1s;
  ConnectionSlot& burst = come(1, phase);
  burst.credit_transferred_bytes(1'000'000, now);
  REQUIRE(goes_after(1s) == &trickle);
  trickle.enter_phase(ConnectionPhase::closing, now);
  REQUIRE(goes_after(0s) == &burst);
}

TEST_CASE_METHOD(FullServer,
                 "no connection is closed to make room while the server's own handlers are the bottleneck") {
  come(95, ConnectionPhase::awaiting_handler);
  come(5, ConnectionPhase::reading_body);
  REQUIRE(goes_after(1min) == nullptr);
}

}  // namespace
}  // namespace waybill::test
