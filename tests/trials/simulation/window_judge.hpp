#pragma once
// Judges a route's windows: no event waits beside a free slot, no outcome waits long for its record, and a relay takes
// little ahead. README.md gives the reasons for the bounds.

#include <list>
#include <map>
#include <set>
#include <span>

#include "simulation/link.hpp"
#include "simulation/world.hpp"

namespace waybill::simulation {

/// These bounds are tight, so they hold only while the relay has no reason to spare its receiver. From the first sign
/// of such a reason on, waits are left to the FlowJudge.
class WindowJudge {
 public:
  WindowJudge(World& world, std::size_t destination, const std::list<Link>& links);

  void ready(Owed& one);
  void no_longer_ready(Owed& one);
  void begun(const Event& event);
  void ended(const Event& event, const Outcome& outcome);
  /// The store has leased the event's row to this owner.
  void claimed(const Event& event);
  /// The store has answered a relay that records this outcome.
  void recorded(const Settlement& settlement);
  void check_waits();
  void stop() { is_judging_ = false; }

  /// Returns whether it has judged all waits so far.
  [[nodiscard]] bool has_seen_no_trouble() const { return is_judging_ && !may_hold_back_; }

 private:
  [[nodiscard]] Duration free_since() const;

  World& world_;
  const std::size_t destination_;
  const DestinationPlan& plan_;
  const std::list<Link>& links_;
  const Duration record_bound_;
  const Duration begin_bound_;
  const std::size_t ahead_bound_;
  bool is_judging_;
  bool may_hold_back_;
  bool has_had_failures_{false};
  int failures_in_a_row_{0};
  std::set<std::pair<Duration, std::int64_t>> ready_;            ///< Only events that have never begun.
  std::set<std::int64_t> under_way_;                             ///< Write-once may claim their rows late.
  std::map<std::int64_t, Duration> unrecorded_;                  ///< When each has ended.
  std::map<std::string, std::set<std::int64_t>> claimed_ahead_;  ///< By owner.
};

}  // namespace waybill::simulation
