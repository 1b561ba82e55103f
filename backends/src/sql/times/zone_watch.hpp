#pragma once
// Detects writers whose times are in a different zone from the one in which they are read
// (docs/concepts/time-zones.md).

#include <chrono>

#include "sql/open_store.hpp"
#include "sql/times/store_times.hpp"

namespace waybill::backends {

/// Warns when an application writes its times in another zone than Waybill assumes, which makes scheduled events hours
/// early or late.
///
/// A stored time does not name its zone, so the zone is inferred from the newest events. A writer to the east is easy
/// to see, because its events were created in the future. The events of a writer to the west merely look old, as in a
/// backlog, so that takes more evidence, such as several events that are all late by the same zone offset.
///
/// It reads a few events by their ids, so it is quick at any size. Thread-confined; no transaction may be open.
class ZoneWatch {
 public:
  /// With a `clock` other than the system's it detects nothing, since no real writer agrees with a simulated clock.
  ZoneWatch(OpenStore& store, IEventRepository& repository, StoreTimeFormat& times, const IClock* clock, LogSink log);

  [[nodiscard]] std::vector<Finding> findings();
  /// Checks new events every few seconds and logs each finding once. A relay may call it as often as it likes.
  void check_new_events();
  /// Corrects a create_time by its writer's offset, as far as that can be inferred.
  [[nodiscard]] std::optional<Timestamp> corrected_create_time(std::optional<Timestamp> created);

 private:
  /// The amount by which the writers' times are ahead of the assumed zone.
  struct WriterTimeShift {
    Duration amount{};
    std::optional<Duration> zone_offset;  ///< The offset that explains it, or empty if a clock is simply wrong.
    bool due_times_only{false};
  };
  struct NewestEventsSample {
    std::vector<Event> events;  ///< The newest comes first.
    Timestamp now{};
    StoreTimeFormat::UtcOffsets offsets{};
    bool has_only_epoch_times{false};
  };

  [[nodiscard]] NewestEventsSample take_sample();
  /// `waiting` is the create_time of one more event, which is unfinished.
  [[nodiscard]] static std::optional<WriterTimeShift> detect_writer_shift(const NewestEventsSample& sample,
                                                                          std::optional<Timestamp> waiting);
  [[nodiscard]] std::optional<WriterTimeShift> shift_since_last_check(const NewestEventsSample& sample) const;
  [[nodiscard]] static Finding finding_of(const WriterTimeShift& shift, const NewestEventsSample& sample);
  /// Returns true once per process and table, because each worker of a relay has a store of its own.
  [[nodiscard]] bool is_first_report(const WriterTimeShift& shift) const;

  OpenStore& store_;
  IEventRepository& repository_;
  StoreTimeFormat& times_;
  bool uses_real_clock_;
  LogSink log_;
  std::chrono::steady_clock::time_point next_check_time_{};
  // The time of the last check_new_events(), and the ids of the events that it saw.
  std::optional<Timestamp> last_check_time_;
  std::vector<std::int64_t> checked_event_ids_;
};

}  // namespace waybill::backends
