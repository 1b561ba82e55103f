#pragma once
// Who uses the store beside the relays. Each is a process with one thread, which ends with the world at the latest.

#include <string>
#include <thread>
#include <vector>

#include "simulation/faulty_store.hpp"

namespace waybill::simulation {

/// Appends the planned events, and repeats what was not answered. An untidy one also appends some again, or with other
/// content.
class Producer {
 public:
  Producer(World& world, int number, std::vector<PlannedEvent> planned);
  ~Producer() { thread_.join(); }
  Producer(const Producer&) = delete;
  Producer& operator=(const Producer&) = delete;

  [[nodiscard]] bool is_done() const noexcept { return is_done_; }
  /// One more batch, in the caller's thread. Nobody repeats it if it fails.
  void append_last();

 private:
  void run();
  void append(FaultyStore& store, std::span<const PlannedEvent> planned);
  [[nodiscard]] NewEvent make_event(const PlannedEvent& planned);

  World& world_;
  Process& process_;
  const int number_;
  const std::vector<PlannedEvent> planned_;
  int made_{0};
  std::vector<NewEvent> sent_;
  bool is_done_{false};
  std::thread thread_{[this] { run(); }};
};

/// Cancels and reschedules the producers' delayed events, mostly within moments of their due times.
class TimeoutChanger {
 public:
  explicit TimeoutChanger(World& world) : world_(world), process_(world.new_process("application")) {}
  ~TimeoutChanger() { thread_.join(); }
  TimeoutChanger(const TimeoutChanger&) = delete;
  TimeoutChanger& operator=(const TimeoutChanger&) = delete;

  void rest() { is_resting_ = true; }

 private:
  void run();

  World& world_;
  Process& process_;
  bool is_resting_{false};
  std::thread thread_{[this] { run(); }};
};

/// Retries, cancels, archives and purges.
class Operator {
 public:
  explicit Operator(World& world);
  ~Operator() { thread_.join(); }
  Operator(const Operator&) = delete;
  Operator& operator=(const Operator&) = delete;

  void rest() { is_resting_ = true; }
  /// Gives all failed events and deliveries a fresh start, or only the dead ones, in the caller's thread. Returns how
  /// many.
  std::size_t retry(bool only_dead);

 private:
  void run();
  void act(FaultyStore& store);

  World& world_;
  Process& process_;
  bool is_resting_;
  std::thread thread_{[this] { run(); }};
};

}  // namespace waybill::simulation
