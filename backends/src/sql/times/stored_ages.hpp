#pragma once
// Applies WrongTimesLog (ages.hpp) to the finished events of an SQL store.

#include "core/internal/ages.hpp"
#include "core/internal/store_services.hpp"
#include "sql/open_store.hpp"
#include "sql/removal_scope.hpp"

namespace waybill::backends {

/// Counts up to `most` finished events that were last changed before `before`. Call it within work on the store.
[[nodiscard]] std::size_t count_finished(Table& table, Removal removal, Timestamp before, std::size_t most,
                                         const RemovalScope& scope = {});

/// Connects WrongTimesLog to an SQL store. The before_ methods run ahead of the writes that finish events, so that a
/// wrong clock is on record before any row gets its time. Thread-confined; no transaction may be open. `doing` goes
/// into error messages.
class EventAgeCorrector {
 public:
  EventAgeCorrector(OpenStore& store, IEventRepository& repository)
      : store_(store), repository_(repository), log_(repository) {}

  /// Learns the latest time in the store, before a claim overwrites it.
  void before_claim(const char* doing);
  void before_settling(const char* doing, std::span<const Settlement> settlements);
  void before_cancel();
  /// Redates events that were finished under a wrong clock. Call it before an archive or a purge.
  void start_ages();
  /// Returns whether events that were finished under a wrong clock may still await start_ages().
  [[nodiscard]] bool has_pending_corrections() { return !log_.ended_ranges(repository_.now()).empty(); }
  /// Like count_finished(), but leaves out the events that start_ages() would make too young to be removed.
  [[nodiscard]] std::size_t count_removable(Removal removal, Timestamp before, std::size_t most);

 private:
  OpenStore& store_;
  IEventRepository& repository_;
  WrongTimesLog log_;
  bool has_read_newest_time_{false};
  bool has_read_delivered_time_{false};
};

}  // namespace waybill::backends
