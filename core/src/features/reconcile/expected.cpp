// Reads the store's side of a reconciliation, which compares a store with what a receiver has got. The "expected"
// events are those that the store counts as delivered, and that the receiver should therefore have.

#include "features/reconcile/expected.hpp"

#include <algorithm>
#include <array>
#include <cstring>

#include "core/internal/fitted.hpp"
#include "core/internal/notes.hpp"
#include "core/internal/store_services.hpp"
#include "core/internal/subscription_commands.hpp"
#include "features/admin/search.hpp"
#include "features/subscriptions/deliveries.hpp"
#include "features/subscriptions/history.hpp"

namespace waybill::reconciling {
namespace {

using SerializedIntegerFields = std::array<std::int64_t, 10>;

void walk_events(IEventRepository& store, const EventFilter& filter, const std::function<void(Event&)>& visit) {
  const auto visit_some = [&](std::span<Event> events) {
    for (Event& event : events) visit(event);
  };
  store.services().walk(filter, visit_some, false);
}

/// Returns when the event was delivered, or for an undelivered one when it became due. The request's grace period, in
/// which an absent event is not yet missing, runs from then. It is 0 for an existing table without times.
Timestamp sent_time(const Event& event) {
  if (event.publish_status != Status::succeeded)
    return std::max(event.create_time, event.next_retry_time.value_or(event.create_time));
  return event.published_time.value_or(
      event.last_publish_time.value_or(std::max(event.create_time, event.update_time)));
}

// Reads the events that a request selects, of the routes or of one subscription, and adds those that should have
// arrived to an external sort.
class ExpectedEventReader {
 public:
  ExpectedEventReader(IEventRepository& store, const ReconcileRequest& request, DeliveryPaths& paths,
                      detail::ExternalSort& by_number)
      : store_(store), request_(request), paths_(paths), sorted_by_event_number_(by_number) {}

  std::uint64_t read_events_of_routes() {
    walk_events(store_, request_.search.filter, [&](Event& event) { add_if_expected(event); });
    return undelivered_count_;
  }

  /// Collects the events' ids first, and then reads them again in batches with the state of their delivery to the
  /// subscription. The archive has no such state, so an archived event is expected if the subscription's filter fits
  /// it. Like read_events_of_routes(), it returns how many events were left out as undelivered.
  std::uint64_t read_events_of_subscription() {
    Search search{request_.search.filter, {}, request_.search.subscription};
    const Subscription subscription = require_subscription(store_, search.subscription);
    detail::ExternalSort ids;
    walk_events(store_, subscribed::without_state_conditions(search.filter), [&](Event& event) {
      if (!event.archived)
        ids.add(std::to_string(event.id));
      else if (subscription.wants.wants_kind(event))
        add_if_expected(event);
    });
    const auto times = subscribed::delivery_times(store_, search.subscription);
    for (auto id = ids.next(); id;) {
      std::vector<std::int64_t>& part = search.filter.ids.emplace();
      for (; id && part.size() < kMaxEventsPerStatement; id = ids.next()) part.push_back(std::stoll(id->first));
      admin::SubscriptionDeliveries access(store_);
      for (Event& event : admin::query_by_search_filter(access, search, {part.size(), false, {}, false})) {
        if (const auto time = times.find(event.id); time != times.end()) event.published_time = time->second;
        add_if_expected(event);
      }
    }
    return undelivered_count_;
  }

 private:
  void add_if_expected(const Event& event) {
    if (event.publish_status == Status::cancelled || !request_.search.passes(glance_at(event))) return;
    if (event.publish_status != Status::succeeded && !request_.include_undelivered) {
      ++undelivered_count_;
      return;
    }
    const Timestamp sent = sent_time(event);
    // The second member is the earliest possible arrival. That is the create_time, unless a producer in a time zone
    // east of the store's has written one that lies after the delivery.
    const ExpectedEvent one{{event.id, event.event_no, event.event_type, sent, event.archived},
                            std::min(event.create_time, sent),
                            paths_.path_of(event),
                            event.topic.value_or("")};
    sorted_by_event_number_.add(fitted(event.event_no), one.serialized());
  }

  IEventRepository& store_;
  const ReconcileRequest& request_;
  DeliveryPaths& paths_;
  detail::ExternalSort& sorted_by_event_number_;
  std::uint64_t undelivered_count_{0};
};

}  // namespace

// The format is ten integers, followed by the event's number, topic and type. The first integer makes the archived copy
// of an event sort before its live one.
std::string ExpectedEvent::serialized() const {
  const SerializedIntegerFields numbers{event.archived ? 0 : 1,
                                        event.id,
                                        event.time.value_or(Timestamp{}).time_since_epoch().count(),
                                        earliest_arrival.time_since_epoch().count(),
                                        std::ssize(event.event_no),
                                        std::ssize(topic),
                                        static_cast<std::int64_t>(path.event_kind_hash),
                                        path.route_index,
                                        static_cast<std::int64_t>(path.reach),
                                        path.has_route_and_subscription ? 1 : 0};
  std::string bytes(sizeof numbers, '\0');
  std::memcpy(bytes.data(), numbers.data(), sizeof numbers);
  return bytes.append(event.event_no).append(topic).append(event.event_type);
}

ExpectedEvent ExpectedEvent::deserialized(std::string_view bytes) {
  SerializedIntegerFields numbers{};
  std::memcpy(numbers.data(), bytes.data(), sizeof numbers);
  bytes.remove_prefix(sizeof numbers);
  const auto [is_live, id, sent, first, number_size, topic_size, kind, route, reach, has_route_and_subscription] =
      numbers;
  const auto cut = [&bytes](std::int64_t size) {
    std::string text{bytes.substr(0, static_cast<std::size_t>(size))};
    bytes.remove_prefix(text.size());
    return text;
  };
  ExpectedEvent one{{.id = id, .event_no = cut(number_size), .archived = is_live == 0},
                    Timestamp{Duration{first}},
                    {static_cast<std::uint64_t>(kind), static_cast<std::uint32_t>(route), static_cast<Reach>(reach),
                     has_route_and_subscription != 0},
                    cut(topic_size)};
  one.event.event_type = bytes;
  if (sent > 0) one.event.time = Timestamp{Duration{sent}};
  return one;
}

std::uint64_t read_expected_events(IEventRepository& store, const ReconcileRequest& request, DeliveryPaths& paths,
                                   detail::ExternalSort& by_number) {
  ExpectedEventReader reader(store, request, paths, by_number);
  return request.search.subscription.empty() ? reader.read_events_of_routes() : reader.read_events_of_subscription();
}

// Returns a time after which no purged event was delivered. The note kGone has the last delivery among the
// events that were purged or archived, so it may be later than necessary. A purge removes archived events by age, so it
// has not got past the oldest event in the archive either.
std::optional<Timestamp> purged_until(IEventRepository& store) {
  const std::optional<Timestamp> archived = store.services().oldest_archived();
  const std::optional<Position> gone = notes::kGone.read(store);
  if (!gone) return archived;
  return std::min(gone->time, archived.value_or(gone->time));
}

}  // namespace waybill::reconciling
