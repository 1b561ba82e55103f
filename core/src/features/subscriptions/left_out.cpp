// Takes the place of this folder in a build without subscriptions. To the other features and to the service, every
// store then looks like one that has none, so the linker drops what they would do about them. Only what a subscription
// is, and which events it wants, is still built.

#include "core/internal/notes.hpp"
#include "core/internal/owed_events.hpp"
#include "core/internal/subscription_commands.hpp"
#include "deliveries.hpp"
#include "history.hpp"
#include "inspection.hpp"
#include "subscription_deliveries.hpp"
#include "subscription_service.hpp"
#include "waybill/subscriptions.hpp"

namespace waybill {
namespace {

[[noreturn]] void refuse_subscriptions() { throw ConfigError("this build has no subscriptions"); }

}  // namespace

// The exception: another process may serve the store's subscriptions, and this one can't tell what they still need.
std::set<std::int64_t> owed_to_subscriptions(IEventRepository& store, std::span<const Event> events) {
  std::set<std::int64_t> owed;
  if (events.empty() || notes::kSubscriptions.read(store).empty()) return owed;
  for (const Event& event : events) owed.insert(event.id);
  return owed;
}

bool has_readable_subscriptions(IEventRepository&) { return false; }
bool Subscriptions::any() { return false; }
std::vector<std::string> subscription_names(IEventRepository&) { return {}; }
std::vector<RouteOptions> route_for_subscriptions(const Store&, bool) { return {}; }
void renew_subscriptions(IEventRepository&, StoreCounts&) {}
void Subscriptions::forget_history(Timestamp) {}
void admin::SubscriptionDeliveries::fan_out_new_events() {}
std::map<std::int64_t, std::string> subscribed::leased_deliveries(IEventRepository&, std::string_view) { return {}; }

// The rest is called only about a subscription that exists, or that a user has named.

Subscription require_subscription(IEventRepository&, const std::string&) { refuse_subscriptions(); }
CommandedDestination command_subscription(IEventRepository&, const std::string&, const DestinationCommand&) {
  refuse_subscriptions();
}
std::size_t replay_events(IEventRepository&, const Subscription&, const ChangeRequest&) { refuse_subscriptions(); }
std::unique_ptr<SubscriptionService> serve_subscriptions(SubscriptionServiceOptions, ITelemetry&) {
  refuse_subscriptions();
}

bool Subscriptions::add(const Subscription&, SubscriptionStart) { refuse_subscriptions(); }
std::vector<Subscription> Subscriptions::all() { refuse_subscriptions(); }
std::vector<SubscriptionStats> Subscriptions::stats() { refuse_subscriptions(); }
std::vector<Delivery> Subscriptions::deliveries_of(const Event&) { refuse_subscriptions(); }
std::size_t Subscriptions::requeue(std::string_view, const EventFilter&) { refuse_subscriptions(); }
std::size_t Subscriptions::cancel(std::string_view, const EventFilter&, std::string_view) { refuse_subscriptions(); }
void Subscriptions::update() { refuse_subscriptions(); }

namespace admin {

using EventIds = std::span<const std::int64_t>;

std::vector<Event> SubscriptionDeliveries::query(std::string_view, const EventFilter&, const Page&) {
  refuse_subscriptions();
}
auto SubscriptionDeliveries::deliveries_of(std::span<const Event>)
    -> std::map<std::int64_t, std::vector<DeliverySummary>> {
  refuse_subscriptions();
}
std::size_t SubscriptionDeliveries::requeue(std::string_view, EventIds) { refuse_subscriptions(); }
std::size_t SubscriptionDeliveries::cancel(std::string_view, EventIds, std::string_view) { refuse_subscriptions(); }
std::vector<std::int64_t> SubscriptionDeliveries::replay(std::string_view, EventIds, bool) { refuse_subscriptions(); }

}  // namespace admin

namespace subscribed {

std::vector<SubscriptionHealth> inspect_subscriptions(IEventRepository&, const Event*) { refuse_subscriptions(); }
std::vector<BatchLease> leases_of_subscriptions(IEventRepository&) { refuse_subscriptions(); }
std::vector<std::string> names_with_held_deliveries(IEventRepository&) { refuse_subscriptions(); }
std::vector<AttemptWithId> attempts_in_history(IEventRepository&, std::string_view) { refuse_subscriptions(); }
std::map<Id, Timestamp> delivery_times(IEventRepository&, std::string_view) { refuse_subscriptions(); }
void forget_answers(IEventRepository&, std::span<const Event>) { refuse_subscriptions(); }
void overlay_delivery_state(Event&, const Delivery&, const Subscription&) { refuse_subscriptions(); }
EventFilter without_state_conditions(EventFilter) { refuse_subscriptions(); }

}  // namespace subscribed

}  // namespace waybill
