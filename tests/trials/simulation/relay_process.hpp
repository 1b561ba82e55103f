#pragma once
// A relay as a service manager runs it: the product's RelayService with all its threads, started again when it ends.

#include <list>
#include <thread>

#include "simulation/world.hpp"
#include "waybill/relay_service.hpp"

namespace waybill::simulation {

class RelayProcess {
 public:
  /// Starts it.
  RelayProcess(World& world, int number);
  /// The world must have ended.
  ~RelayProcess();
  RelayProcess(const RelayProcess&) = delete;
  RelayProcess& operator=(const RelayProcess&) = delete;

  /// As SIGTERM does. It starts again, unless this is `for_good`.
  void stop(bool for_good = false);
  /// Returns its present life, or the last one.
  [[nodiscard]] Process& process() { return lives_.back().process; }
  [[nodiscard]] bool is_running() const { return !lives_.back().process.has_ended && !lives_.back().process.is_killed; }
  /// Returns what it shows of its routes, as in its metrics. It must not be frozen.
  [[nodiscard]] std::vector<RouteStatus> routes() const;

 private:
  struct Life {
    Process& process;
    RelayService* service{nullptr};
    bool must_stop{false};
    std::thread thread{};
  };

  void start();
  void supervise();
  void live(Life& life);
  void serve(Life& life);
  [[nodiscard]] ServiceOptions options(Process& process) const;
  void log(LogLevel level, std::string_view line) const;

  World& world_;
  const int number_;
  bool stays_down_{false};
  std::list<Life> lives_;
  std::thread supervisor_;
};

}  // namespace waybill::simulation
