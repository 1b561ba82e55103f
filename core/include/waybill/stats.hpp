#pragma once
// The statistics that a store reports through IEventRepository: events by status, and the size and age of the backlog.

#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "waybill/event.hpp"

namespace waybill {

struct StatsRequest {
  std::optional<std::string> event_type;
  std::optional<std::string> topic;
  std::optional<Timestamp> created_from;   ///< This bound is inclusive.
  std::optional<Timestamp> created_until;  ///< This bound is exclusive.
};

/// Counts the events that a full buffer has dropped from one class of its drop order.
struct DroppedClass {
  std::string pattern{};  ///< The pattern `*` stands for the events that match no other.
  std::uint64_t events{0};
  bool operator==(const DroppedClass&) const = default;
};

/// Tells of the times when a damaged file was rebuilt.
struct Salvages {
  std::uint64_t lost{0};  ///< The number of events that all salvages together have lost.
  Timestamp last{};
  std::string report{};  ///< The report says what the last one lost. It is empty if that was not recorded.
};

struct Stats {
  std::array<std::uint64_t, 5> by_status{};  ///< The index is the number of the Status.
  std::uint64_t dead{0};                     ///< Dead events are also counted under the status `failed`.
  std::optional<Timestamp> oldest_pending;   ///< As Backlog::oldest, but only among the pending events.
  std::uint64_t scheduled{0};                ///< As Backlog::scheduled. They are also counted under `pending`.
  // The remaining members describe the whole store, whatever the request selects.
  std::uint64_t archived{0};             ///< The rows in the archive table.
  std::uint64_t purged{0};               ///< The events that a purge has deleted.
  std::uint64_t dropped{0};              ///< The undelivered events that a full buffer has dropped.
  std::optional<Timestamp> last_drop{};  ///< The time is not set for drops by releases that did not record it.
  /// The list is sorted by pattern. It lacks the part of `dropped` that was dropped without a drop order.
  std::vector<DroppedClass> dropped_by_class{};
  std::optional<Salvages> salvages{};  ///< It is not set if the store was never salvaged.

  [[nodiscard]] std::uint64_t of(Status status) const { return by_status[static_cast<std::size_t>(status)]; }
};

/// Counts the events that are owed: those that are pending and not scheduled for later, in progress, or failed with
/// attempts left.
struct Backlog {
  std::uint64_t pending{0};
  std::uint64_t in_progress{0};
  std::uint64_t retryable{0};
  /// The create_time of the event with the smallest id. A time in the future counts only if there is no other.
  std::optional<Timestamp> oldest;
  std::optional<std::uint64_t> dead{};  ///< Dead events are no part of the backlog. A store need not count them here.
  /// So many of `pending` are scheduled for later: nobody has tried them, and their time has not come.
  std::uint64_t scheduled{0};
  [[nodiscard]] std::uint64_t depth() const { return pending - scheduled + in_progress + retryable; }
};

/// The backlog of one combination of channel and topic, which are the fields that choose an event's route.
struct ChannelBacklog {
  std::string publish_channel;
  std::optional<std::string> topic;
  std::uint64_t depth{0};      ///< The events are counted as in Backlog::depth().
  std::uint64_t scheduled{0};  ///< These are no part of `depth`.
};

/// Holds the answers of IEventRepository::stats() for all events, of backlog() and of backlog_by_channel().
struct EventCounts {
  Stats stats{};
  Backlog backlog{};
  std::vector<ChannelBacklog> by_channel{};
};

}  // namespace waybill
