#pragma once
// One life of a relay with one route: the real Relay, driven as RelayRunner does it, by planned actions for threads.

#include <memory>
#include <optional>

#include "simulation/alarm.hpp"
#include "simulation/flow/stage.hpp"
#include "waybill/relay.hpp"
#include "waybill/write_once.hpp"

namespace waybill::simulation::flow {

/// It must outlive the actions that it has planned.
class Instance {
 public:
  Instance(Stage& stage, int number, int life);

  /// Somebody has committed. The store says whether that wakes the worker.
  void hear_commit();
  void kill();

 private:
  [[nodiscard]] std::unique_ptr<IEventRepository> connect();
  [[nodiscard]] RelayOptions options();
  /// Plans a step, unless an earlier one is planned.
  void step_in(Duration wait);
  void step();
  void heed_window();
  void deliver_in(Duration wait);
  void beat();

  Stage& stage_;
  int number_;
  std::string name_;
  std::shared_ptr<Gate> gate_{std::make_shared<Gate>()};
  std::optional<WriteOnce> write_once_;
  std::unique_ptr<IEventRepository> store_;
  std::unique_ptr<IEventRepository> keeper_;  ///< The heartbeat's connection.
  NoTelemetry telemetry_;
  std::unique_ptr<Relay> relay_;  ///< It is empty after a kill.
  Alarm next_step_{stage_.timeline, [this] { step(); }};
  bool is_stepping_{false};
  bool hears_commits_{false};
  bool is_delivering_{false};  ///< The second thread calls Relay::deliver(), from `on_work` until that returns false.
};

}  // namespace waybill::simulation::flow
