#pragma once
// One life of a relay, for a route or for a subscription, driven as its runner does it.

#include "simulation/alarm.hpp"
#include "simulation/outage/stage.hpp"

namespace waybill::simulation::outage {

/// It must outlive the actions that it has planned.
class Instance {
 public:
  [[nodiscard]] static std::unique_ptr<Instance> start(Stage& stage, const std::string& name);
  virtual ~Instance() = default;

  /// A relay that its gate holds does not listen for commits, and sees them at its next poll.
  void hear_commit() { step_in(hears_commits_ ? Duration{0} : kPollAndRecovery); }
  /// Stops cleanly, and calls `then` when all outcomes are recorded.
  void stop(std::function<void()> then);

 protected:
  Instance(Stage& stage, std::string name);

  /// Takes a step, and plans the next if the relay wants one before its poll and its `next_due`.
  [[nodiscard]] virtual StepResult step() = 0;
  /// Takes a step of the stop, and returns whether that is complete.
  [[nodiscard]] virtual bool finish() = 0;
  [[nodiscard]] virtual std::string gate_text() const { return {}; }

  void step_in(Duration wait);
  [[nodiscard]] LogSink log();
  [[nodiscard]] std::function<double()> jitter();

  Stage& stage_;
  const std::string name_;
  NoTelemetry telemetry_;

 private:
  void turn();
  [[nodiscard]] Duration shortest_poll() const;
  [[nodiscard]] std::string step_text(const StepResult& result) const;

  Alarm next_step_{stage_.timeline, [this] { turn(); }};
  std::function<void()> after_stop_;
  bool has_stopped_{false};
  bool hears_commits_{true};
};

}  // namespace waybill::simulation::outage
