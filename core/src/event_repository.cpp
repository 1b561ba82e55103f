#include "waybill/event_repository.hpp"

#include <algorithm>

#include "queries.hpp"
#include "waybill/consuming_store.hpp"

namespace waybill {

std::vector<AppendResult> IDeliveryStore::append_if_room(std::span<const NewEvent> events) { return append(events); }

ExchangeResult IDeliveryStore::exchange(std::span<const Settlement> settlements, const ClaimRequest& request) {
  ExchangeResult result;
  result.settled = settle(settlements);
  result.claimed = claim(request);
  return result;
}

void IEventQueries::scan(const EventFilter& filter, Page page, const SummaryVisitor& visit) {
  scan_by_pages(page, visit, [&](const Page& part) { return query(filter, part); });
}

bool IEventQueries::replace_note(std::string_view name, std::string_view expected, std::string_view value) {
  if (note(name).value_or("") != expected) return false;
  set_note(name, value);
  return true;
}

EventCounts IEventQueries::count_all() { return {stats({}), backlog(), backlog_by_channel()}; }

std::vector<Event> IEventQueries::sample_backlog(std::size_t limit) {
  return query(unfinished_events(), {limit, false, std::nullopt, false});
}

std::size_t IEventUpkeep::make_due(const EventFilter& /*filter*/, std::size_t /*limit*/) {
  throw StorageError(ErrorCode::invalid, "this store can't make events due by hand");
}

std::size_t IEventUpkeep::set_due_time(const EventFilter& /*filter*/, Timestamp /*due*/, std::size_t /*limit*/) {
  throw StorageError(ErrorCode::invalid, "this store can't change the due time of events");
}

IConsumingStore* IEventUpkeep::consuming() { return dynamic_cast<IConsumingStore*>(this); }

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
