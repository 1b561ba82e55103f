#pragma once
// What all actors of a history share.

#include <array>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "simulation/auditor.hpp"
#include "simulation/history.hpp"
#include "simulation/stores.hpp"
#include "waybill/gate.hpp"
#include "waybill/write_once.hpp"

namespace waybill::simulation {

class RelayProcess;

/// One life of a program whose relays write once.
struct Program {
  std::string name;
  WriteOnce write_once;
  std::vector<RelayProcess*> workers{};  ///< The list is empty once the program has ended.
  bool stalled{false};                   ///< A worker waits for the store and holds the lock that all others need.
};

struct World {
  World(const Scenario& given, const StoreKind& store, History::Reader reader)
      : scenario(given),
        faults(given.faults),
        exchanges_at_once(store.exchanges_at_once),
        chance(~given.seed),
        clock(std::make_shared<StoreClock>(timeline)),
        history(std::move(reader)),
        auditor(scenario, *clock),
        open_store(store.make(clock, scenario)) {}

  template <class Text>
  void tell(std::string_view who, const Text& text) {
    history.tell(timeline.now(), who, text);
  }

  const Scenario scenario;
  Faults faults;  ///< those that still happen
  bool has_faults{true};
  const bool exchanges_at_once;
  Chance chance;
  Timeline timeline;
  std::shared_ptr<StoreClock> clock;
  History history;
  Auditor auditor;
  OpenStore open_store;
  int lives{0};
  Timestamp store_away_until{};
  std::array<Timestamp, 2> destination_down_until{};
  std::array<std::shared_ptr<Gate>, 2> gates{};  ///< to the destinations, when relays share them
  std::shared_ptr<Program> program{};            ///< The program that started last.
};

/// Whoever calls the store, and what has befallen him.
struct Process {
  Caller caller;
  Duration skew{0};          ///< his clock's
  Timestamp asleep_until{};  ///< stopped (SIGSTOP): no step, no heartbeat
  bool killed{false};        ///< dies before he does anything else
  std::shared_ptr<Program> program{};

  [[nodiscard]] bool is_stalled() const { return program && program->stalled; }
};

}  // namespace waybill::simulation
