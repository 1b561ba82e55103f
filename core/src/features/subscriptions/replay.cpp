// Implements replay_events(), which queues stored events for one subscription.

#include "features/admin/search.hpp"
#include "waybill/admin.hpp"
#include "waybill/subscriptions.hpp"

namespace waybill::admin {
namespace {

std::size_t replay_matching_events(IEventRepository& store, const Subscription& subscription, Search search,
                                   bool dry_run) {
  const EventFilter& filter = search.filter;
  if (!search.subscription.empty() || !filter.statuses.empty() || filter.dead || filter.due || filter.lease_expired ||
      filter.min_retry_count)
    search.set_subscription(store, subscription.name);
  Subscriptions subscriptions{store};
  if (!dry_run && !search.has_tests() && search.subscription.empty())
    return subscriptions.replay(subscription.name, filter);
  Page page{.limit = 200, .after_id = {}, .payloads = !subscription.wants.members.empty(), .max_bytes = 4U << 20U};
  std::size_t count = 0;
  do {
    const FoundEvents found = find_events(store, search, page);
    EventFilter chosen;
    chosen.ids.emplace();
    for (const Event& event : found.events)
      if (subscription.wants.wants(event)) chosen.ids->push_back(event.id);
    count += dry_run || chosen.ids->empty() ? chosen.ids->size() : subscriptions.replay(subscription.name, chosen);
    page.after_id = found.next;
  } while (page.after_id);
  return count;
}

}  // namespace
}  // namespace waybill::admin

namespace waybill {

std::size_t replay_events(IEventRepository& store, const Subscription& subscription, const ChangeRequest& request) {
  if (request.numbers.empty())
    return admin::replay_matching_events(store, subscription, request.search, request.dry_run);
  std::size_t count = 0;
  for (Search search; const std::string& number : request.numbers) {
    search.filter.event_no = number;
    count += admin::replay_matching_events(store, subscription, search, request.dry_run);
    if (request.progress && !request.dry_run) request.progress(count);
  }
  return count;
}

}  // namespace waybill
