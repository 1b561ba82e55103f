#pragma once
// Tracks which events in a shared in-memory store belong to one source that reads a database's log.
//
// When a source loses its log to another relay, it must remove its undelivered events from its store in memory. It
// can't simply empty the store, because other sources may share it.

#include <vector>

#include "waybill/event_repository.hpp"

namespace waybill::input {

/// Tracks the ids of the events that one source has put into a store in memory. Thread-confined. Throws the store's
/// errors.
class BufferedEvents {
 public:
  /// Begins with the events that an earlier run of the source has left with save_for_next_run().
  BufferedEvents(IEventRepository& store, const std::string& source);

  /// Notes a new event. Each id must be higher than the previous one.
  void add(std::int64_t id);
  /// Returns whether one of this source's events is still in the store. Like the next two, it reads the whole store.
  [[nodiscard]] bool has_own_events();
  /// Returns whether the store has an event that does not come from this source.
  [[nodiscard]] bool has_events_of_others();
  /// Cancels and purges this source's events, so that they can be appended again. Returns false while some are left
  /// because their deliveries are under way.
  [[nodiscard]] bool discard_own_events();
  /// Leaves the events to the source's next run on this store, as after a reload.
  void save_for_next_run();
  /// Forgets the ids of purged events once there are many, so that this object's memory stays proportional to the
  /// store's.
  void compact();

 private:
  struct EventIdRange {
    std::int64_t first;
    std::int64_t last;
  };
  struct StoreContents {
    std::vector<std::int64_t> own_event_ids;
    bool has_events_of_others{false};
  };

  /// Reads all events of the store, and forgets the ids of those that have left it.
  StoreContents scan_store();

  IEventRepository& store_;
  const std::string metadata_name_;
  std::vector<EventIdRange> own_id_ranges_;
  std::size_t range_count_at_last_scan_{0};
};

}  // namespace waybill::input
