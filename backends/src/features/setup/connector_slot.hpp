#pragma once
// Finds the PostgreSQL replication slot and publication through which a connector, such as Debezium's, reads the
// outbox, so that Waybill can take them over and continue where the connector stopped.

#include <algorithm>

#include "common/text_lists.hpp"
#include "features/setup/surveyed.hpp"

namespace waybill::survey {

/// Returns the slot that `wanted` names, or else the connector's. Throws ConfigError if the user has to tell which that
/// is: a wrong slot would be taken from its reader, and one that is passed over may hold events that no table has.
[[nodiscard]] inline std::optional<ForeignSlot> connector_slot(const ForeignReplication& others,
                                                               const std::string* wanted) {
  const std::vector<ForeignSlot>& slots = others.slots;
  if (wanted != nullptr) {
    auto found = std::ranges::find(slots, *wanted, &ForeignSlot::name);
    if (found == slots.end()) found = std::ranges::find(slots, true, &ForeignSlot::belongs_to_debezium);
    return found == slots.end() ? std::nullopt : std::optional(*found);
  }
  if (slots.empty()) return std::nullopt;
  if (slots.size() == 1 && slots.front().belongs_to_debezium) return slots.front();
  std::vector<std::string> choices;
  choices.reserve(slots.size());
  for (const ForeignSlot& slot : slots) choices.push_back("slot=" + slot.name);
  throw ConfigError("a replication slot may hold unsent events of the outbox. To replace its connector, add " +
                    backends::list_of(choices, " or ") +
                    " to the store's URL, as the connector's slot.name says; to leave it alone, add a new name, such "
                    "as slot=waybill_outbox (docs/recipes/replace-debezium.md)");
}

/// The server does not record with which publication a slot is read. Throws ConfigError if there are several.
[[nodiscard]] inline std::string connector_publication(const ForeignReplication& others) {
  if (others.publications.size() == 1) return others.publications.front();
  throw ConfigError("several publications have the outbox; add publication=" +
                    backends::list_of(others.publications, " or publication=") +
                    " to the store's URL, as the connector's publication.name says (docs/recipes/replace-debezium.md)");
}

}  // namespace waybill::survey
