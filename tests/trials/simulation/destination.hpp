#pragma once
// A route or a subscription as its judges see it: between the relays' windows and the receiver.

#include <list>

#include "simulation/flow_judge.hpp"
#include "simulation/window_judge.hpp"

namespace waybill::simulation {

/// The transports call it. It asks the receiver, and tells the judges. None of its public methods throws, except
/// check_times(), ready() and no_longer_ready(), which are for other judges.
class Destination {
 public:
  Destination(World& world, std::size_t number);

  /// A worker has opened a transport. The link lasts as long as the history.
  [[nodiscard]] Link& connect();
  void disconnect(Link& link);
  /// The process was killed.
  void forget(const Process& process);
  [[nodiscard]] bool is_busy(const Process& process) const;

  void begin(Link& link, const Event& event, Duration budget);
  [[nodiscard]] Answer request(Link& link, const Event& event, Duration timeout);
  void end(Link& link, const Event& event, const Outcome& outcome);

  void ready(Owed& one);
  void no_longer_ready(Owed& one);
  /// Call it before any change, and now and then.
  void check_times();
  /// The receiver takes everything from now on, and time is judged no longer.
  void mend();

  [[nodiscard]] const DestinationPlan& plan() const { return plan_; }
  [[nodiscard]] WindowJudge& window_judge() { return window_judge_; }
  [[nodiscard]] FlowJudge& flow_judge() { return flow_judge_; }

 private:
  [[nodiscard]] Owed& owed(const Event& event);

  World& world_;
  const std::size_t number_;
  const DestinationPlan& plan_;
  Receiver receiver_;
  std::list<Link> links_;
  WindowJudge window_judge_;
  FlowJudge flow_judge_;
};

}  // namespace waybill::simulation
