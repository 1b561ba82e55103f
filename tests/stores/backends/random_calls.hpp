#pragma once
// Random work for one store whose disk fails.

#include <functional>
#include <string>
#include <vector>

#include "crash/chance.hpp"
#include "support/manual_clock.hpp"
#include "waybill/event_repository.hpp"

namespace waybill::test {

/// What a producer, a relay and an operator do, one call at a time. A call may be made again, on a store with the same
/// content it does the same.
class RandomCalls {
 public:
  struct Call {
    std::string name;
    std::function<void(IEventRepository&)> run;
  };

  RandomCalls(Chance& chance, ManualClock& clock) : chance_(chance), clock_(clock) {}
  /// Moves the clock, too.
  [[nodiscard]] Call next();

 private:
  [[nodiscard]] NewEvent any_event();
  [[nodiscard]] ClaimRequest any_claim();
  [[nodiscard]] std::vector<Settlement> any_settlements();
  using Run = std::function<void(IEventRepository&)>;
  [[nodiscard]] Run append();
  [[nodiscard]] Run claim();
  [[nodiscard]] Run settle();
  [[nodiscard]] Run exchange();
  [[nodiscard]] Run extend();
  [[nodiscard]] Run recover();
  [[nodiscard]] Run by_hand();
  [[nodiscard]] Run archive();
  [[nodiscard]] Run purge();
  [[nodiscard]] Run rollup();

  Chance& chance_;
  ManualClock& clock_;
  std::vector<Event> held_;  ///< by the last claim
  int appended_{0};
};

}  // namespace waybill::test
