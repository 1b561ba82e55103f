#pragma once
// Notices writers whose times are in another zone than the one in which they are read (docs/time-zones.md).

#include <chrono>
#include <functional>
#include <string>

#include "common/open_store.hpp"
#include "common/store_times.hpp"

namespace waybill::backends {

/// It reads a few events by their ids, so it is quick at any size. Thread-confined; no transaction may be open.
class ZoneWatch {
 public:
  /// A `clock` other than the system's is a simulation, with which no writer agrees: then nothing is looked for.
  ZoneWatch(OpenStore& store, IEventRepository& front, StoreTimes& times, const IClock* clock, LogSink log);

  [[nodiscard]] std::vector<Finding> findings();
  /// For a relay to call at will. Every few seconds it looks at new events, and logs each finding once.
  void patrol();
  /// When an event that says `created` was created, as far as its writer's offset can be told.
  [[nodiscard]] std::optional<Timestamp> true_time(std::optional<Timestamp> created);

 private:
  /// By how much the writers' times are ahead of what they would be in the assumed zone.
  struct Shift {
    Duration size{};
    std::optional<Duration> zone;  ///< the offset that explains it; none: a clock is wrong
    bool due_times_only{false};
  };
  /// What one look sees.
  struct Sample {
    std::vector<Event> newest;  ///< the last one first
    Timestamp now{};
    StoreTimes::Offsets offsets{};
    bool counts_only{false};
  };

  [[nodiscard]] Sample look();
  /// `waiting`: the create_time of a further event, which is unfinished.
  [[nodiscard]] static std::optional<Shift> shift_in(const Sample& sample, std::optional<Timestamp> waiting);
  [[nodiscard]] std::optional<Shift> shift_of_arrivals(const Sample& sample) const;
  [[nodiscard]] static Finding finding_of(const Shift& shift, const Sample& sample);
  /// True the first time in this process: the workers of a relay each have a store, and one more is asked at its start.
  [[nodiscard]] bool is_first_report(const Shift& shift) const;

  OpenStore& store_;
  IEventRepository& front_;
  StoreTimes& times_;
  bool real_time_;
  LogSink log_;
  std::chrono::steady_clock::time_point next_patrol_{};
  // As of the last patrol:
  std::optional<Timestamp> patrolled_;
  std::vector<std::int64_t> seen_;
};

}  // namespace waybill::backends
