#pragma once
// Until a delayed event is due, the application may cancel or delete its row, or change its due time. This carries
// such changes from the table into the store.

#include "waybill/change_log.hpp"
#include "waybill/event_repository.hpp"
#include "waybill/telemetry.hpp"

namespace waybill::input {

/// Costs nothing until the source has had a delayed event. Thread-confined. Throws the StorageError of the store.
class DelayedEvents {
 public:
  static constexpr Duration kLookEvery = std::chrono::milliseconds{400};
  using LookUp = std::function<std::vector<std::optional<RowState>>(std::span<const std::string>)>;

  DelayedEvents(IEventRepository& store, const std::string& source);

  [[nodiscard]] bool is_in_use() const noexcept { return is_in_use_; }
  /// Learns whether another relay has stored delayed events meanwhile.
  void refresh();
  /// Call it before the rows are stored.
  void notice(std::span<const LogEvent> rows);
  /// Compares the events that are due next with their rows, and some of the others, if it is time for that.
  void follow(const LookUp& look_up);
  /// Compares the events of LogBatch::deleted with their rows at once.
  void follow_deleted(std::span<const LogEvent> rows, const LookUp& look_up);
  /// Keeps events from going out while nobody can look at their rows. A later follow() gives them their time again.
  void hold();

 private:
  using Events = std::vector<Event>;

  [[nodiscard]] bool is_time();
  /// Returns those of this source that have not been tried, and are due before `until`.
  [[nodiscard]] Events delayed(Events events, Timestamp until) const;
  /// Returns the pending events behind `after`, and moves that on, or back to the start.
  [[nodiscard]] Events next_page(std::optional<std::int64_t>& after);
  void for_all_due_before(Timestamp until, const std::function<void(const Events&)>& work);
  void compare(const Events& events, const LookUp& look_up);
  void change(const std::vector<const Event*>& events, std::optional<Timestamp> due);

  IEventRepository& store_;
  const std::string note_;
  const std::string prefix_;  ///< That of the references of this source's delayed events.
  bool is_in_use_{false};
  bool has_followed_{false};  ///< The last call was one of follow(), so no event is held or has been missed.
  std::optional<std::int64_t> swept_;
  Duration looked_at_{};
};

}  // namespace waybill::input
