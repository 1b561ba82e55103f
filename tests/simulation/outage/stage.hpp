#pragma once
// What all actors of a history with an outage share.

#include "simulation/chance.hpp"
#include "simulation/history.hpp"
#include "simulation/outage/referee.hpp"
#include "simulation/stores.hpp"

namespace waybill::simulation::outage {

struct Stage {
  Stage(const Setting& given, const StoreKind& kind, History::Reader reader)
      : setting(given),
        chance(~given.seed),
        history(std::move(reader)),
        open_store(kind.make(std::make_shared<StoreClock>(timeline), Scenario{})),
        store(open_store()),
        referee(setting, timeline, *store) {}

  template <class Text>
  void tell(std::string_view who, const Text& text) {
    history.tell(timeline.now(), who, [&] { return setting.when(timeline.now()) + "  " + text(); });
  }

  const Setting setting;
  Chance chance;
  Timeline timeline;
  History history;
  OpenStore open_store;
  std::unique_ptr<IEventRepository> store;  ///< The producer and the referee use it.
  Referee referee;
  std::function<void()> announce_commits{};  ///< It wakes the relays if the store has changed.
};

}  // namespace waybill::simulation::outage
