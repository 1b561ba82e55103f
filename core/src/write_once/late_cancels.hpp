#pragma once
// The row of an event that is delivered without a claim says pending, so it can be cancelled. Whoever finds that this
// has happened adds the event to a note, from which `cancel` and `show` learn that the cancel came too late.
//
// The note has a word `ID:FINGERPRINT` for each event, the latest last. The fingerprint is that of the number alone.

#include <set>

#include "relay/running.hpp"
#include "waybill/detail/write_once_table.hpp"

namespace waybill::write_once {

/// So long after it has read an event, a relay has given it back, claimed it, or settled it. An outcome may wait a
/// second for its commit.
inline constexpr Duration kCancelNoticedWithin = kLongestWait + std::chrono::milliseconds{1250};

/// Returns those of the events with these ids that are cancelled, without their payloads.
[[nodiscard]] std::vector<Event> cancelled_among(IEventQueries& store, std::span<const std::int64_t> ids);
/// Notes those of the events whose rows are cancelled. Their deliveries have begun.
void note_late_cancels(IEventQueries& store, std::span<const Completion> events);
void add_late_cancels(IEventQueries& store, std::span<const Event> cancelled);
void forget_late_cancels(IEventQueries& store, std::span<const std::int64_t> ids);

/// The note as it was when this was made.
class LateCancels {
 public:
  explicit LateCancels(IEventQueries& store);

  [[nodiscard]] bool has(const Event& event) const;
  [[nodiscard]] bool has_id(std::int64_t id) const;

 private:
  std::set<std::pair<std::int64_t, std::uint32_t>> events_;
};

}  // namespace waybill::write_once
