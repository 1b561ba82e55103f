// Retries, cancels, sends and replays events that an operator has chosen by number or by a search.

#include <algorithm>

#include "admin/search.hpp"
#include "control/cancel_watch.hpp"
#include "waybill/detail/unreadable_type.hpp"
#include "waybill/wait.hpp"

namespace waybill::admin {
namespace {

constexpr std::size_t kIdsSearchedAtOnce = 100'000;
constexpr const char* kOnlyWrapper =
    "it only keeps a message that gave no event; run `waybill consume URL --reread`, or cancel it";

enum class Change { retry, cancel, send };

class ManualChange {
 public:
  ManualChange(IEventRepository& store, Change change, const ChangeRequest& request)
      : store_(store), change_(change), request_(request), subscription_(request.search.subscription) {
    if (change == Change::cancel && !request.dry_run) watch_.emplace(store, subscription_);
  }

  ChangeResult run() {
    if (request_.batch == 0) throw ConfigError("a batch must have at least one event");
    if (!request_.dry_run && (!subscription_.empty() || !request_.search.tests.empty() || change_ == Change::send)) {
      EventFilter none;
      none.ids.emplace();
      if (!store_.query(none, {1, false, {}, false}).empty())
        throw ConfigError("this store ignores EventFilter::ids, so it can't change events by pattern");
      none.statuses = {Status::failed};
      // Even a change of no event takes in what is new: rows of an existing table may only then get their ids.
      (void)change(none, 1);
    }
    for (const std::string& number : request_.numbers)
      if (std::string why = by_number(number); !why.empty()) result_.refused.emplace_back(number, std::move(why));
    if (request_.numbers.empty()) by_search(request_.search);
    if constexpr (kWithSubscriptions) {
      try {  // Deliveries are cancelled with their events, so that counts are right while no relay runs.
        if (change_ == Change::cancel && subscription_.empty() && !request_.dry_run && result_.changed > 0)
          Subscriptions{store_}.update();
      } catch (const StorageError&) {
        // The events are cancelled, and the next relay does the rest.
      }
    }
    if (watch_) refuse_late();
    return std::move(result_);
  }

 private:
  [[nodiscard]] StatusSet from() const {
    if (change_ != Change::send) return transition(change_ == Change::retry ? Command::requeue : Command::cancel).from;
    if (!request_.again) return {Status::pending, Status::failed};
    return {Status::pending, Status::failed, Status::succeeded, Status::cancelled};
  }

  /// Changes at most `limit` events, or all that match of a subscription, and returns how many.
  std::size_t change(const EventFilter& filter, std::size_t limit) {
    if (change_ == Change::send) return store_.make_due(filter, limit);
    const bool retries = change_ == Change::retry;
    if constexpr (kWithSubscriptions) {
      if (Subscriptions all{store_}; !subscription_.empty())
        return retries ? all.requeue(subscription_, filter) : all.cancel(subscription_, filter, request_.reason);
    }
    return retries ? store_.requeue(filter, limit) : store_.cancel(filter, request_.reason, limit);
  }

  /// Works like change() and counts the result. A dry run assumes that `limit` events match.
  bool apply(const EventFilter& filter, std::size_t limit) {
    const std::size_t count = request_.dry_run ? limit : change(filter, limit);
    result_.changed += count;
    if (count > 0 && request_.progress && !request_.dry_run) request_.progress(result_.changed);
    return count > 0;
  }

  /// Works like apply() for a filter that allows only these ids. Returns false if it has changed nothing that it tried.
  bool apply_to(EventFilter filter, std::vector<std::int64_t> ids) {
    if (watch_) cancel_taken(filter, watch_->before(ids));
    if (ids.empty()) return true;
    if (filter.ids) filter.ids = ids;
    if (!apply(filter, ids.size())) return false;
    if (watch_) watch_->after(ids);
    return true;
  }

  /// Deliveries that a relay has taken are cancelled too, so that those which it gives back or fails to deliver end.
  void cancel_taken([[maybe_unused]] EventFilter filter, const std::vector<std::int64_t>& ids) {
    if (ids.empty()) return;
    if constexpr (kWithSubscriptions) {
      filter.ids = ids;
      Subscriptions{store_}.cancel(subscription_, filter, request_.reason + " (too late: it may have arrived)");
    }
  }

  void refuse_late() {
    for (CancelWatch::Late& late : watch_->finish()) {
      if (late.is_counted && result_.changed > 0) --result_.changed;
      result_.refused.emplace_back(std::move(late.event_no), "too late: " + late.why);
    }
  }

  /// Returns whether the search may cancel events that a relay has taken without a claim.
  [[nodiscard]] bool needs_watch(const EventFilter& filter) const {
    return watch_ && store_.write_once_table() != nullptr && filter.dead != true &&
           std::find(filter.statuses.begin(), filter.statuses.end(), Status::pending) != filter.statuses.end();
  }

  /// Avoids reading the payload, except in the archive, where only find() looks.
  std::optional<Event> state_of(const Search& search) {
    std::vector<Event> found = query_search(store_, search, {.limit = 1, .after_id = {}, .payloads = false});
    if (!found.empty()) return std::move(found.front());
    return subscription_.empty() ? store_.find(*search.filter.event_no) : std::nullopt;
  }

  /// Ends a lease that began in the future, or says why not. Its owner may be alive, so it has to run its length first.
  std::string take_back(const Search& search, Event event) {
    if (!request_.dry_run) {
      (void)store_.expired(1);  // The call starts the lease again.
      event = state_of(search).value_or(event);
    }
    const Timestamp now = store_.now();
    const Duration left = length_if_ahead(event, now).value_or(event.lock_until.value_or(now) - now);
    if (left > Duration{0})
      return "it is in_progress, and the clock was set back: try again in " +
             format_duration(std::chrono::ceil<std::chrono::seconds>(left)) + ", when its lease has run out";
    const Settlement expiry{token_of(event), Command::expire, now, "lease expired"};
    if (!request_.dry_run) (void)store_.settle({&expiry, 1});  // If it is fenced, the change that follows fails.
    return {};
  }

  /// Returns why the event is not changed, or "" if it is.
  std::string by_number(const std::string& number) {
    Search search{.subscription = subscription_};
    search.filter.event_no = number;
    const auto event = state_of(search);
    if (!event)
      return subscription_.empty() ? "there is no such event" : subscription_ + " has no delivery of such an event";
    if (event->archived) return "it is in the archive";
    if (change_ != Change::cancel && event->event_type == kUnreadableType) return kOnlyWrapper;
    if (event->publish_status == Status::in_progress && is_ahead(event->last_publish_time, store_.now())) {
      if (std::string why = take_back(search, *event); !why.empty()) return why;
    } else if (!from().contains(event->publish_status)) {
      return (subscription_.empty() ? "it" : "its delivery for " + subscription_) + " is " +
             std::string{to_string(event->publish_status)} +
             (change_ == Change::send && is_final(event->publish_status) ? "; --again sends it once more" : "");
    }
    // An event that is delivered meanwhile must not go out again.
    if (change_ == Change::send) search.filter.statuses = {event->publish_status};
    if (apply_to(search.filter, {event->id})) return {};
    // A row of an existing table that is still invalid stays dead.
    if (const auto still = state_of(search); still && is_dead(*still) && still->fail_reason)
      return "it stays dead: " + *still->fail_reason;
    return "it changed meanwhile, try again";
  }

  /// A relay may fail a retried event again at once, so repeating until none is left might never end.
  std::size_t upper_bound() {
    const Stats stats = store_.stats({});
    std::size_t bound = 0;
    for (const Status status : kAllStatuses)
      if (from().contains(status)) bound += static_cast<std::size_t>(stats.of(status));
    return bound;
  }

  /// A pending event that is due needs no change, which would only restart its age.
  void leave_out_due(EventFilter& filter) {
    const Timestamp now = store_.now();
    const std::vector<Event> events = store_.query(filter, {filter.ids->size(), false, {}, false});
    filter.ids->clear();
    for (const Event& event : events)
      if (event.publish_status != Status::pending || !is_due(event, now)) filter.ids->push_back(event.id);
  }

  /// Returns the first events that the filter would send although they only keep an unreadable message.
  std::vector<Event> wrappers(EventFilter filter, std::size_t limit) {
    if (change_ == Change::cancel || !subscription_.empty() ||
        (filter.event_type && filter.event_type != kUnreadableType))
      return {};
    filter.event_type = kUnreadableType;
    return store_.query(filter, {limit, false, {}, false});
  }

  void leave_out_wrappers(EventFilter& filter) {
    for (const Event& event : wrappers(filter, filter.ids->size()))
      if (std::erase(*filter.ids, event.id) != 0) result_.refused.emplace_back(event.event_no, kOnlyWrapper);
  }

  void by_search(Search search) {
    search.keep_only(from());
    const bool has_wrappers = !wrappers(search.filter, 1).empty();
    // An event that was sent still matches, so each is visited once by its id.
    const bool is_plain =
        !request_.dry_run && search.tests.empty() && subscription_.empty() && change_ != Change::send && !has_wrappers;
    const std::size_t limit = is_plain && !request_.limit ? upper_bound() : request_.limit.value_or(SIZE_MAX);
    if (is_plain && !needs_watch(search.filter)) {
      while (result_.changed < limit && apply(search.filter, std::min(request_.batch, limit - result_.changed))) {
      }
      return;
    }
    for (Page page; result_.changed < limit;) {
      page.limit = std::min(kIdsSearchedAtOnce, limit - result_.changed);
      std::vector<std::int64_t> ids;
      page.after_id = find_ids(store_, search, page, ids);
      EventFilter filter = search.filter;  // The store checks it again, in case an event has moved on meanwhile.
      for (std::span rest(ids); !rest.empty();) {
        const auto part = rest.first(std::min(rest.size(), request_.batch));
        rest = rest.subspan(part.size());
        filter.ids.emplace(part.begin(), part.end());
        if (has_wrappers) leave_out_wrappers(filter);
        if (change_ == Change::send && !filter.ids->empty()) leave_out_due(filter);
        apply_to(filter, *filter.ids);
      }
      if (!page.after_id && ids.empty()) break;
      if (!page.after_id) page.after_id = ids.back();
    }
  }

  IEventRepository& store_;
  Change change_;
  const ChangeRequest& request_;
  const std::string& subscription_;
  ChangeResult result_;
  std::optional<CancelWatch> watch_;
};

/// Changes the events, and then the deliveries that the request covers: any failed one for a retry, and otherwise the
/// dead ones. Those that it leaves out are counted.
ChangeResult change_with_deliveries(IEventRepository& store, Change change, const ChangeRequest& request) {
  ChangeResult result = ManualChange{store, change, request}.run();
  const bool by_number = !request.numbers.empty();
  const bool retries = change == Change::retry;
  if (by_number ? !request.search.with_deliveries : !retries && request.search.filter.dead != true) return result;
  ChangeRequest part = request;
  part.numbers.clear();
  part.dry_run = request.dry_run || !request.search.with_deliveries;
  if (request.progress) part.progress = [&](std::size_t count) { request.progress(result.changed + count); };
  const auto change_part = [&] {
    if (request.limit && !by_number) part.limit = *request.limit - result.changed;
    const std::size_t count = ManualChange{store, change, part}.run().changed;
    (request.search.with_deliveries ? result.deliveries : result.left_out) += count;
    if (request.search.with_deliveries) result.changed += count;
    return count > 0;
  };
  for (const std::string& name : failing_subscriptions(store, request.search)) {
    if (by_number) part.search = {};
    part.search.subscription = name;
    if (!retries) part.search.filter.dead = true;
    if (!by_number) change_part();
    for (const std::string& number : request.numbers) {
      part.search.filter.event_no = number;
      if (change_part()) std::erase_if(result.refused, [&](const auto& one) { return one.first == number; });
    }
  }
  return result;
}

std::size_t replay_search(IEventRepository& store, const Subscription& subscription, Search search, bool dry_run) {
  const EventFilter& filter = search.filter;
  if (!search.subscription.empty() || !filter.statuses.empty() || filter.dead || filter.due || filter.lease_expired ||
      filter.min_retry_count)
    search.set_subscription(store, subscription.name);
  Subscriptions subscriptions{store};
  if (!dry_run && search.tests.empty() && search.subscription.empty())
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

ChangeResult retry_events(IEventRepository& store, const ChangeRequest& request) {
  return admin::change_with_deliveries(store, admin::Change::retry, request);
}

ChangeResult cancel_events(IEventRepository& store, const ChangeRequest& request) {
  return admin::change_with_deliveries(store, admin::Change::cancel, request);
}

ChangeResult send_events(IEventRepository& store, const ChangeRequest& request) {
  if (!request.search.subscription.empty())
    throw ConfigError("events are sent to their routes; for one subscription, retry or replay them");
  ChangeRequest narrowed = request;
  EventFilter& filter = narrowed.search.filter;
  const bool has_final = std::any_of(filter.statuses.begin(), filter.statuses.end(), is_final);
  if (has_final && !request.again) throw ConfigError("delivered and cancelled events are sent only with --again");
  if (filter.statuses.empty() && !filter.dead && !filter.due)
    filter.statuses = {request.again ? Status::succeeded : Status::pending};
  return admin::ManualChange{store, admin::Change::send, narrowed}.run();
}

std::size_t replay_events(IEventRepository& store, const Subscription& subscription, const ChangeRequest& request) {
  if (request.numbers.empty()) return admin::replay_search(store, subscription, request.search, request.dry_run);
  std::size_t count = 0;
  for (Search search; const std::string& number : request.numbers) {
    search.filter.event_no = number;
    count += admin::replay_search(store, subscription, search, request.dry_run);
    if (request.progress && !request.dry_run) request.progress(count);
  }
  return count;
}

}  // namespace waybill
