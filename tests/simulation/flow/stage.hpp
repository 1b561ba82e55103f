#pragma once
// What all actors of a history that is judged by time share.

#include <functional>
#include <memory>

#include "simulation/chance.hpp"
#include "simulation/flow/referee.hpp"
#include "simulation/history.hpp"
#include "simulation/stores.hpp"

namespace waybill::simulation::flow {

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
    history.tell(timeline.now(), who, text);
  }

  const Setting setting;
  Chance chance;
  Timeline timeline;
  History history;
  OpenStore open_store;
  std::unique_ptr<IEventRepository> store;  ///< The producer and the referee use it.
  Referee referee;
  std::set<std::int64_t> tried{};     ///< The receiver has seen these events.
  std::function<void()> on_commit{};  ///< It lets the relays that wait for the store look at it.
};

}  // namespace waybill::simulation::flow
