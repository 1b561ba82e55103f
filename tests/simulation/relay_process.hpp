#pragma once
// A relay as a process: the real Relay, and around it what RelayRunner does with threads, here as planned actions.

#include <memory>
#include <string>

#include "simulation/faulty_store.hpp"
#include "simulation/world.hpp"
#include "waybill/relay.hpp"

namespace waybill::simulation {

class RelayProcess {
 public:
  RelayProcess(World& world, int number) : world_(world), number_(number) {}

  void start();
  /// Faults are over: wakes up, or starts anew, at once.
  void recover();
  /// Ends in good order.
  void shut_down();
  /// His clock goes apart from the others'.
  void skew(Duration by);

 private:
  [[nodiscard]] std::vector<Route> make_routes();
  void deliver_in(Duration wait);
  void deliver();
  void heed_window();
  void plan_turn(Duration wait);
  void turn();
  /// Returns whether the relay has ended.
  bool try_to_end();
  [[nodiscard]] Duration step();
  void beat(int life);
  void misbehave();
  void join_program();
  void leave_program();
  [[nodiscard]] std::unique_ptr<IEventRepository> connect(bool can_wait);
  /// Marks it as killed, and ends the other workers of its program.
  void kill();
  void die();

  World& world_;
  int number_;
  Process process_;
  std::unique_ptr<IEventRepository> store_;
  std::unique_ptr<IEventRepository> keeper_;  ///< the heartbeat's connection
  std::unique_ptr<Relay> relay_;              ///< empty: not running
  NoTelemetry telemetry_;
  std::uint64_t turn_{0};   ///< the only one planned that counts
  bool stepping_{false};    ///< within a step, so within a delivery: others act now
  bool has_work_{false};    ///< The second thread calls Relay::deliver(), from `on_work` until that returns false.
  bool delivering_{false};  ///< It is within such a call.
  bool stopping_{false};
  bool has_ended_{false};  ///< The history is over, so it takes no further turn.
  Timestamp next_turn_{};
  int empty_turns_{0};  ///< So many steps in a row have done nothing, and were followed by another at once.
  Duration backoff_{};
};

}  // namespace waybill::simulation
