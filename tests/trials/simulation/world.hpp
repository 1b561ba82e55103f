#pragma once
// What all actors of a history share. Only one thread runs at a time, so nothing here needs a lock.

#include <condition_variable>
#include <deque>
#include <memory>
#include <mutex>
#include <vector>

#include "simulation/auditor.hpp"
#include "simulation/deliveries.hpp"
#include "simulation/history.hpp"
#include "simulation/stores.hpp"

namespace waybill::simulation {

class Destination;

/// A bound of time or of effort that was missed. Unlike a Violation it does not end the history.
struct Finding {
  std::string check;
  std::string what;
  std::size_t destination{0};
};

class World {
 public:
  World(const Scenario& given, const StoreKind& kind, History::Reader reader);
  ~World();
  World(const World&) = delete;
  World& operator=(const World&) = delete;

  /// Runs checks, and keeps the first Violation. It must not pass through the engine, whose threads would not survive
  /// it. Once the history is over, nothing is checked.
  template <class Checks>
  void judge(const Checks& checks) {
    try {
      if (!is_over_) checks();
    } catch (const Violation& broken) {
      violation = broken;
      end();
    }
  }
  /// Keeps the first finding of each check and destination. `text` is only made for that one.
  template <class Text>
  void expect(bool is_met, const char* check, std::size_t destination, const Text& text) {
    if (is_met || has_found(check, destination)) return;
    findings.push_back({check, scenario.destinations[destination].name + ": " + text(), destination});
    history.tell("FOUND", [&] { return findings.back().check + ": " + findings.back().what; });
  }
  [[nodiscard]] bool has_found(std::string_view check, std::size_t destination) const;

  /// Tells a line in the name of the calling process.
  template <class Text>
  void tell(const Text& text) {
    history.tell(Process::current() != nullptr ? Process::current()->caller.name : "all", text);
  }

  [[nodiscard]] Process& new_process(std::string name, int relay = Process::kNoRelay);
  /// Notes a fault that lasts so long, and may cost a lease. No time is judged until its effects must be over.
  void disturb(Process* victim, Duration length = 0s);
  /// No time is judged for so long.
  void excuse(Duration length);
  /// As SIGSTOP does. If the caller is one of its threads, the call returns that much later.
  void freeze(Process& process, Duration length);
  /// Its threads never run again while the history lasts, which is all that others can see of SIGKILL.
  void kill(Process& process);

  [[nodiscard]] bool has_requests_under_way(const Process& process) const;
  /// A runner of the process has ended a step. One that steps on and on while no event moves is a Violation.
  void stepped(Process& process);
  /// An event was appended, or a delivery has begun or ended.
  void note_movement() { moved_at_ = elapsed(); }

  /// Sleeps until `is_done` holds after a notify(), or for so long. Returns false if the history is over.
  bool wait(Duration length, const std::function<bool()>& is_done = {});
  void notify() { changed_.notify_all(); }
  /// Ends all faults, checks and waits, and lets the threads of killed processes go on, so that they can be joined.
  void end();

  const Scenario scenario;
  Faults faults;  ///< those that still happen
  const bool exchanges_at_once;
  Chance chance;
  std::shared_ptr<StoreClock> clock;
  History history;
  Auditor auditor;
  OpenStore open_store;
  std::unique_ptr<IEventRepository> rows;  ///< The judges' own connection, which meets no fault.
  Deliveries deliveries;
  std::vector<std::unique_ptr<Destination>> destinations;
  std::deque<Process> processes;  ///< The first is the life 1.

  std::size_t commits{0};  ///< Those of relays that have written something, apart from subscriptions.
  std::size_t requests{0};
  Duration store_away_until{0};
  Duration calm_from{0};              ///< Time is judged from then on.
  Duration disturbed_until{-kNever};  ///< The last fault has ended then.
  std::optional<Violation> violation;
  std::vector<Finding> findings;

 private:
  std::mutex mutex_;
  std::condition_variable changed_;
  bool is_over_{false};
  Duration moved_at_{0};
};

}  // namespace waybill::simulation
