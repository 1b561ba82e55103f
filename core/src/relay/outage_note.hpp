#pragma once
// All relays of a store agree on outages in one note, and make the events about outages from it.
//
// A change is first written to the note by compare-and-swap, and then announced by an event. The entry alone gives that
// event and its number, so any process can append it after a crash, and a second append is a duplicate.

#include <functional>

#include "waybill/outage.hpp"

namespace waybill {

struct UnitRun {
  FailureUnit unit{};
  FailureRun run{};
  bool operator==(const UnitRun&) const = default;
};
using UnitRuns = std::vector<UnitRun>;

struct NotedOutage : Outage {
  bool is_pause_told{false};
  std::optional<Timestamp> ended{};  ///< An ended entry stays only until its event is appended.
  std::string ended_by{};            ///< The text is empty if a delivery ended the outage.
  /// If it is set, the entry is no outage but a run of failures. Its key has a prefix, so that relays of earlier
  /// releases take it for that of another destination.
  std::optional<UnitRun> failures{};

  [[nodiscard]] bool owes_event() const noexcept { return paused && (!is_pause_told || ended); }
  bool operator==(const NotedOutage&) const = default;
};

/// The oldest outage comes first. For each key, at most one has not ended.
using NotedOutages = std::vector<NotedOutage>;

/// Applies `edit`, again if another process was faster. Writes only if something changed, and returns the new content.
NotedOutages edit_outages(IEventQueries& store, const std::function<void(NotedOutages&)>& edit);

/// Returns nullptr if the destination has no outage now.
[[nodiscard]] NotedOutage* current_outage(NotedOutages& outages, const std::string& key);
/// Returns whether the destination was paused.
bool end_outage(NotedOutages& outages, const std::string& key, Timestamp now, std::string_view by);

[[nodiscard]] UnitRuns noted_runs(const NotedOutages& outages, const std::string& key);
void set_noted_runs(NotedOutages& outages, const std::string& key, const UnitRuns& runs);

/// Serves as OutageWatch::Destination::has_failed_events for a route. In doubt it says yes.
[[nodiscard]] bool has_failed_events(IEventQueries& store, const RoutePattern& route, const FailureUnit& unit,
                                     bool counts_dead);

/// Appends the events that `outages` owes, and notes that. One that the table can never take is logged and given up.
/// After a StorageError the rest stays owed.
void tell_outages(IEventRepository& store, NotedOutages& outages, const LogSink& log);

}  // namespace waybill
