// Erases one aggregate while relays run.
//
// Only finished events can be deleted, so whatever is owed is cancelled first, as an operator would do it. The events
// are deleted last, after the texts that may quote them: a run that is interrupted then finds them again. No list of
// erased aggregates is kept, since that would be personal data itself.
//
// A store's collation may take `ada` for `ADA`. So its filter only narrows the search, and all changes go by id.

#include <algorithm>
#include <nlohmann/json.hpp>
#include <thread>

#include "base/erased.hpp"
#include "core/internal/store_services.hpp"
#include "engine/store/json_note.hpp"
#include "features/subscriptions/history.hpp"
#include "features/subscriptions/subscription_deliveries.hpp"
#include "waybill/admin.hpp"
#include "waybill/health.hpp"

namespace waybill::admin {
namespace {

constexpr std::size_t kEventsAtOnce = 256;
constexpr std::size_t kEventsPerWalk = 50'000;  ///< This bounds the memory. A larger aggregate takes several walks.

class AggregateEraser {
 public:
  AggregateEraser(IEventRepository& store, const AggregatePurge& request) : store_(store), request_(request) {
    filter_.aggregate_type = request.type;
    filter_.aggregate_id = request.id;
  }

  AggregatePurgeResult run() {
    AggregatePurgeResult result{.owed = settle_owed(false)};
    const bool is_refused = result.owed > 0 && !request_.unfinished;
    if (is_refused || request_.dry_run) {
      (is_refused ? result.left : result.purged) = find_events().count;
      return result;
    }
    const Duration deadline = steady_time() + request_.wait;
    while (result.owed > 0 && settle_owed(true) > 0 && steady_time() < deadline)
      std::this_thread::sleep_for(std::chrono::milliseconds{100});
    // A walk that erases nothing is tried once more: a row may have been locked, or on its way to the archive.
    for (int idle_walks = 0; idle_walks < 2;) {
      const FoundEvents found = find_events();
      result.left = found.count;
      const std::size_t purged = erase(found.first);
      result.purged += purged;
      idle_walks = found.count == 0 ? 2 : purged == 0 ? idle_walks + 1 : 0;
    }
    forget_last_errors();
    result.copies = copies_out_of_reach();
    return result;
  }

 private:
  struct FoundEvents {
    std::vector<Event> first{};
    std::size_t count{0};
  };

  [[nodiscard]] bool is_ours(const Event& event) const {
    return event.aggregate_type == request_.type && event.aggregate_id == request_.id;
  }

  FoundEvents find_events() {
    FoundEvents found;
    const auto keep = [&](std::span<Event> events) {
      for (Event& event : events)
        if (is_ours(event) && found.count++ < kEventsPerWalk) found.first.push_back(std::move(event));
    };
    store_.services().walk(filter_, keep, true);
    return found;
  }

  /// Returns how many events are owed to a route or a subscription, and cancels what it can if it `cancels`.
  std::size_t settle_owed(bool cancels) {
    if (!request_.dry_run) {
      // Even a cancel of no event writes the outcomes that write-once relays have put off, and gives new rows their
      // ids.
      EventFilter none;
      none.ids.emplace();
      (void)store_.cancel(none, kErasedReason, 1);
      if (has_subscriptions_) deliveries_.fan_out_new_events();
    }
    std::size_t count = 0;
    for (Page page{.limit = kEventsAtOnce, .after_id = {}, .payloads = false};;) {
      std::vector<Event> events = store_.query(filter_, page);
      if (events.empty()) return count;
      page.after_id = events.back().id;
      std::erase_if(events, [&](const Event& event) { return !is_ours(event); });
      std::set<std::int64_t> owed = settle_deliveries(events, cancels);
      std::erase_if(events, [](const Event& event) { return is_final(event.publish_status); });
      for (const Event& event : events) owed.insert(event.id);
      count += owed.size();
      if (cancels && !events.empty()) cancel(events);
    }
  }

  /// Returns the ids of the events with an unfinished delivery to a subscription.
  std::set<std::int64_t> settle_deliveries(std::span<const Event> events, bool cancels) {
    std::set<std::int64_t> owed;
    if (!has_subscriptions_) return owed;
    using State = Delivery::State;
    std::map<std::string, std::vector<std::int64_t>> by_subscription;
    for (const auto& [id, deliveries] : deliveries_.deliveries_of(events))
      for (const SubscriptionDeliveries::DeliverySummary& one : deliveries) {
        if (one.state == State::delivered || one.state == State::cancelled || one.state == State::expired) continue;
        owed.insert(id);
        if (cancels && !one.subscription.empty()) by_subscription[one.subscription].push_back(id);
      }
    for (const auto& [name, ids] : by_subscription) (void)deliveries_.cancel(name, ids, kErasedReason);
    return owed;
  }

  void cancel(std::span<const Event> events) {
    ChangeRequest request{.reason = kErasedReason};
    request.search.filter.ids.emplace();
    const Timestamp now = store_.now();
    for (const Event& event : events) {
      request.search.filter.ids->push_back(event.id);
      // If the relay has died and no other runs, nobody else would end its lease.
      if (event.publish_status != Status::in_progress || event.lock_until > now) continue;
      const Settlement expiry{token_of(event), Command::expire, now, kErasedReason};
      (void)store_.settle({&expiry, 1});
    }
    (void)cancel_events(store_, request);
  }

  std::size_t erase(std::span<const Event> events) {
    if (events.empty()) return 0;
    if (has_subscriptions_) subscribed::forget_answers(store_, events);
    // The times of an application's own table may be hours ahead, and those of a wrong clock years.
    const Timestamp after_all_changes = store_.now() + std::chrono::days{20 * 365};
    std::size_t purged = 0;
    for (std::size_t at = 0; at < events.size(); at += kEventsAtOnce)
      purged += store_.services().erase(store_, events.subspan(at, std::min(kEventsAtOnce, events.size() - at)),
                                        after_all_changes);
    return purged;
  }

  /// Nobody knows which event a route's last error was about. That of a route which is down says why, and so stays.
  void forget_last_errors() {
    json_note(notes::kRoutes).edit(store_, [](nlohmann::json& routes) {
      for (nlohmann::json& route : routes)
        if (!text_at(route, "error").empty() && !route.contains("down_since")) route["error"] = kErasedReason;
      return routes.is_array();
    });
  }

  std::vector<std::string> copies_out_of_reach() {
    std::vector<std::string> copies{"receivers, brokers, and the tables or files that the events came from",
                                    "backups, logs, and the event numbers in inboxes"};
    if (store_.services().is_on_server())
      copies.emplace_back("the server's binlog or WAL, its replicas and its free space");
    else if (!store_.services().overwrite_deleted())
      copies.emplace_back(
          "the unused space in the store's files, until they are rewritten, as by VACUUM in a program that has all "
          "functions and collations of their tables");
    return copies;
  }

  IEventRepository& store_;
  const AggregatePurge& request_;
  SubscriptionDeliveries deliveries_{store_};
  EventFilter filter_;
  bool has_subscriptions_{has_readable_subscriptions(store_)};
};

}  // namespace
}  // namespace waybill::admin

namespace waybill {

AggregatePurgeResult purge_aggregate(IEventRepository& store, const AggregatePurge& request) {
  if (request.type.empty() || request.id.empty()) throw ConfigError("name the aggregate by its type and its id");
  return admin::AggregateEraser(store, request).run();
}

}  // namespace waybill
