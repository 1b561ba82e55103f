#pragma once
// While an event is delivered without a claim, its row still says pending, so a cancel succeeds although the event may
// arrive. This is a late cancel. Whoever notices one adds the event to a note, from which the commands
// `cancel` and `show` learn that they must warn the user.
//
// The entry has a word `ID:FINGERPRINT` for each event, the latest last. The fingerprint covers only the event number,
// and not the row's version.

#include <set>

#include "core/internal/write_once_table.hpp"
#include "engine/relay/running.hpp"

namespace waybill::write_once {

/// Within this time of reading an event, a relay has released, claimed or settled it, and so has noticed a cancel. The
/// margin is there because an outcome may wait a second for its commit.
inline constexpr Duration kCancelNoticedWithin = kMaxWaitInWindow + std::chrono::milliseconds{1250};

/// Returns those of the events with these ids that are cancelled, without their payloads.
[[nodiscard]] std::vector<Event> read_cancelled_events(IEventRepository& store, std::span<const std::int64_t> ids);
/// Takes events whose deliveries have begun, and lists as late cancels those whose rows are now cancelled.
void note_late_cancels(IEventRepository& store, std::span<const Completion> events);
/// Marks the events' rows as succeeded with IWriteOnceTable::complete(), and lists those that were cancelled meanwhile
/// as late cancels.
[[nodiscard]] std::vector<SettleStatus> mark_rows_succeeded(IEventRepository& store, std::span<const Completion> events,
                                                            bool purge);
void add_late_cancels(IEventRepository& store, std::span<const Event> cancelled);
void forget_late_cancels(IEventRepository& store, std::span<const std::int64_t> ids);

/// A snapshot of the list of late cancels, read from the store at construction.
class LateCancels {
 public:
  explicit LateCancels(IEventRepository& store);

  [[nodiscard]] bool has(const Event& event) const;
  [[nodiscard]] bool has_id(std::int64_t id) const;

 private:
  std::set<std::pair<std::int64_t, std::uint32_t>> ids_and_fingerprints_;
};

}  // namespace waybill::write_once
