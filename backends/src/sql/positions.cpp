// Keeps the order of a replay stable when the clock is set back. A delivered event's position in a replay is the time
// of its claim, so a claim whose time would lie before the last position gets a time just after it.

#include "sql/positions.hpp"

#include <algorithm>

#include "core/internal/notes.hpp"
#include "sql/event_row.hpp"

namespace waybill::backends {

void mark_replayed(OpenStore& store) {
  // The replay works without the note.
  tolerating({ErrorCode::full, ErrorCode::denied}, [&] {
    if (!notes::kReplayed.exists(store)) notes::kReplayed.write(store, "yes");
  });
}

Position last_removed_position(Statements& statements) { return notes::kGone.read(statements).value_or(Position{}); }

std::optional<Timestamp> last_position_time(Statements& statements) {
  if (!statements.texts().is_outbox() || !notes::kReplayed.exists(statements)) return std::nullopt;
  const Timestamp gone = last_removed_position(statements).time;
  return std::max(first_time(statements.named("last_published")).value_or(Timestamp{}), gone);
}

void MonotonicClaimTimes::move_after_last_position(std::vector<Event>& claimed) {
  if (claimed.empty()) return;
  const auto earlier = [](const Event& a, const Event& b) { return a.last_publish_time < b.last_publish_time; };
  const auto [first, last] = std::minmax_element(claimed.begin(), claimed.end(), earlier);
  const Timestamp time = position_of(*first).time;
  const std::optional<Timestamp> stored =
      !last_claim_time_ || time < *last_claim_time_ ? last_position_time(statements_) : std::nullopt;
  const Timestamp reached = stored ? std::max(*stored, last_claim_time_.value_or(*stored)) : time;
  was_claim_time_advanced_ = time < reached;
  last_claim_time_ = was_claim_time_advanced_ ? reached + Duration{1} : position_of(*last).time;
  if (!was_claim_time_advanced_) return;
  for (Event& event : claimed) event.last_publish_time = last_claim_time_;
  statements_.run_for_ids(statements_.text("set_claim_time"), ids_of(claimed), last_claim_time_);
}

void MonotonicClaimTimes::reset_unsent_claim_times(std::span<const Settlement> settlements,
                                                   std::span<const SettleStatus> statuses) {
  if (!was_claim_time_advanced_) return;
  std::vector<std::int64_t> ids;
  for (std::size_t at = 0; at < settlements.size(); ++at)
    if (settlements[at].command != Command::succeed && statuses[at] == SettleStatus::applied)
      ids.push_back(settlements[at].token.id);
  statements_.run_for_ids(statements_.text("set_claim_time"), ids, nullptr);
}

}  // namespace waybill::backends
