#pragma once
// Reads and writes the note in which all relays of a store record outages and runs of failures, and
// appends the events that announce a destination's pause and resumption.
//
// Each pause must give exactly one event, with any number of relays and after a crash, although the entry and the event
// are not written in one transaction. So a change is first written to the entry, by compare-and-swap, and the event and
// its number are derived from the entry alone. Any process can then append the event, and the store rejects a second
// append as a duplicate.

#include <functional>

#include "waybill/outage.hpp"

namespace waybill {

/// The run of failures of one endpoint, or of a whole destination: the series of failures since its last delivery.
struct EndpointFailureRun {
  FailureUnit unit{};
  FailureRun run{};
  bool operator==(const EndpointFailureRun&) const = default;
};
using EndpointFailureRuns = std::vector<EndpointFailureRun>;
/// This limit for each destination keeps the note small. Each relay finds out about further endpoints by
/// itself.
inline constexpr std::size_t kMaxStoredFailureRuns = 20;

/// One line of the note.
struct StoredOutage : Outage {
  bool is_pause_announced{false};       ///< The event that announces the pause has been appended.
  std::optional<Timestamp> ended_at{};  ///< An ended entry stays only until its event is appended.
  std::string ended_by{};               ///< The text is empty if a delivery ended the outage.
  /// If it is set, the entry is no outage but a run of failures. Its key has a prefix, so that relays of earlier
  /// releases take it for that of another destination.
  std::optional<EndpointFailureRun> failures{};

  [[nodiscard]] bool needs_announcement() const noexcept { return paused && (!is_pause_announced || ended_at); }
  bool operator==(const StoredOutage&) const = default;
};

/// The oldest outage comes first. For each key, at most one has not ended.
using StoredOutages = std::vector<StoredOutage>;

/// Applies `edit`, again if another process was faster. Writes only if something changed, and returns the new content.
StoredOutages edit_outages(IEventRepository& store, const std::function<void(StoredOutages&)>& edit);

/// Returns nullptr if the destination has no outage now.
[[nodiscard]] StoredOutage* current_outage(StoredOutages& outages, const std::string& key);
/// Ends the destination's current outage, if it has one. Returns whether the destination was paused.
bool end_outage(StoredOutages& outages, const std::string& key, Timestamp now, std::string_view by);

[[nodiscard]] EndpointFailureRuns stored_failure_runs(const StoredOutages& outages, const std::string& key);
void set_stored_failure_runs(StoredOutages& outages, const std::string& key, const EndpointFailureRuns& runs);

/// Returns whether the route may still have a failed event for `unit`, which is one endpoint or the whole destination.
/// Dead events count only with `counts_dead`. It reads only a sample of the events, and returns true if the sample is
/// too small to tell. It implements OutageWatch::Destination::has_failed_events.
[[nodiscard]] bool has_failed_events(IEventRepository& store, const RoutePattern& route, const FailureUnit& unit,
                                     bool counts_dead);

/// Appends the events that `outages` has not announced yet, and records that it did. An event that the table can never
/// take is logged and given up. After a StorageError, the remaining events are left for the next call.
void announce_outages(IEventRepository& store, StoredOutages& outages, const LogSink& log);

}  // namespace waybill
