#include "waybill/event_repository.hpp"

#include <algorithm>

#include "queries.hpp"
#include "waybill/backlog_age.hpp"

namespace waybill {

std::vector<AppendResult> IDeliveryStore::append_if_room(std::span<const NewEvent> events) { return append(events); }

ExchangeResult IDeliveryStore::exchange(std::span<const Settlement> settlements, const ClaimRequest& request) {
  ExchangeResult result;
  result.settled = settle(settlements);
  result.claimed = claim(request);
  return result;
}

void IEventQueries::scan(const EventFilter& filter, Page page, const GlanceVisitor& visit) {
  scan_by_pages(page, visit, [&](const Page& part) { return query(filter, part); });
}

bool IEventQueries::replace_note(std::string_view name, std::string_view expected, std::string_view value) {
  if (note(name).value_or("") != expected) return false;
  set_note(name, value);
  return true;
}

Backlog aged_backlog(IEventQueries& store) {
  constexpr std::size_t kLookedAt = 1000;
  Backlog backlog = store.backlog();
  if (backlog.depth() < 2) return backlog;
  const std::vector<Event> events = store.query(unfinished_events(), {kLookedAt, false, std::nullopt, false});
  // A store that finds its writers west of the zone in which it reads them has moved the first event's time by that.
  Duration moved{};
  if (!events.empty() && backlog.oldest > events.front().create_time && events.front().create_time > Timestamp{})
    moved = *backlog.oldest - events.front().create_time;
  if (moved % std::chrono::minutes{15} != Duration{0}) moved = {};
  for (const Event& event : events) {
    const Timestamp created =
        event.create_time < Timestamp::max() - moved ? event.create_time + moved : event.create_time;
    backlog.oldest = std::min(created, backlog.oldest.value_or(created));
  }
  return backlog;
}

ClaimShares claim_shares(std::size_t limit, unsigned retry_percent, std::uint64_t turn) noexcept {
  if (limit < 3) {
    switch (turn % 3) {
      case 0:
        return {limit, 0};
      case 1:
        return {0, limit};
      default:
        return {0, 0};
    }
  }
  const std::size_t share = std::max<std::size_t>(1, limit * std::min(retry_percent, 33U) / 100);
  return {share, share};
}

}  // namespace waybill
