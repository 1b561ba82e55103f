#pragma once
// The note in which all relays of a store agree on outages, and the events that are made from it.
//
// A change is first written into the note, by compare-and-swap, and then told. The event follows from the entry alone,
// number included, so any process can append it after a crash, and a second append is a duplicate.

#include <functional>

#include "waybill/outage.hpp"

namespace waybill {

struct NotedOutage : Outage {
  bool is_pause_told{false};
  std::optional<Timestamp> ended{};  ///< An entry that has ended stays only until that is told.
  std::string ended_by{};            ///< Empty when a delivery has ended it.

  [[nodiscard]] bool owes_event() const noexcept { return paused && (!is_pause_told || ended); }
  bool operator==(const NotedOutage&) const = default;
};

/// The first outage first. Of each key, at most one has not ended.
using NotedOutages = std::vector<NotedOutage>;

/// `edit` runs again when another process was faster. Writes only what has changed, and returns what the note says now.
NotedOutages edit_outages(IEventQueries& store, const std::function<void(NotedOutages&)>& edit);

/// nullptr when the destination has no outage now.
[[nodiscard]] NotedOutage* current_outage(NotedOutages& outages, const std::string& key);
/// Returns whether the destination was paused.
bool end_outage(NotedOutages& outages, const std::string& key, Timestamp now, std::string_view by);

/// Appends the events that `outages` owes, and notes that. One that the table can never take is logged and given up.
/// After a StorageError the rest stays owed.
void tell_outages(IEventRepository& store, NotedOutages& outages, const LogSink& log);

}  // namespace waybill
