#pragma once
// The services of all SQL stores for sources. A consumer of a broker uses them to store an unusable message as a dead
// event, and to record in the inbox which messages it has handled.

#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "sql/open_store.hpp"

namespace waybill::backends {

/// Appends and claims the events in one transaction. Returns the settlements that reject the newly inserted ones.
[[nodiscard]] std::vector<Settlement> append_claimed(OpenStore& store, std::span<const NewEvent> events,
                                                     std::span<const std::string> reasons, Timestamp now,
                                                     const Table::ListEvents& ask);
/// Implements StoreServices::replace_dead().
void replace_dead_events(OpenStore& store, std::span<const NewEvent> events, Timestamp now);
[[nodiscard]] bool is_in_inbox(OpenStore& store, std::string_view consumer, std::string_view event_no);
void add_to_inbox(OpenStore& store, std::string_view consumer, std::span<const std::string> numbers);

}  // namespace waybill::backends
