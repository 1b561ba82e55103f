// Retries, cancels and sends events that an operator has chosen by number or by a search. A "delivery" is one
// event on its way to one subscription, with a state of its own. ManualChange changes either events or the deliveries
// of one subscription, and change_with_deliveries() combines both. A cancel is "too late" if a relay has already taken
// the event without changing its row, as subscriptions and write-once relays do. That is reported as a refusal.

#include <algorithm>
#include <set>

#include "core/internal/saved_routes.hpp"
#include "core/internal/store_services.hpp"
#include "core/internal/unreadable_type.hpp"
#include "core/internal/wait.hpp"
#include "features/admin/late_cancel_detector.hpp"
#include "features/admin/search.hpp"
#include "features/subscriptions/inspection.hpp"
#include "waybill/health.hpp"

namespace waybill::admin {
namespace {

constexpr std::size_t kMaxIdsPerSearchPage = 100'000;
constexpr const char* kUnreadableRefusal =
    "it only keeps a message that gave no event; run `waybill consume URL --reread`, or cancel it";
constexpr const char* kNoRecipientRefusal =
    "its route sends nothing, and no subscription that had it still wants it; `waybill replay` queues it for another";
constexpr const char* kReplayedRefusal =
    "zmq+pub has published it, and it would lose its place in the replay; use `waybill subscribe --rewind`";
constexpr const char* kLateCancelReasonSuffix = " (too late: it may have arrived)";

enum class ChangeKind { retry, cancel, send };

// Applies one retry, cancel or send request to events, or to the deliveries of one subscription. It works in batches,
// so that no transaction is long, and lists the events that it had to refuse with the reason for each.
class ManualChange {
 public:
  /// `is_part` says that the request covers the failed deliveries of one among many subscriptions. It skips the checks
  /// for new events and for deliveries in flight, which are costly and not needed for those.
  ManualChange(SubscriptionDeliveries& access, ChangeKind change, const ChangeRequest& request, bool is_part = false)
      : deliveries_(access),
        store_(access.store()),
        change_(change),
        request_(request),
        subscription_(request.search.subscription),
        is_one_of_many_subscriptions_(is_part) {
    if (change == ChangeKind::cancel && !request.dry_run && !is_part)
      late_cancel_detector_.emplace(store_, subscription_);
    if (request.again) routes_ = saved_routes(store_).value_or(routes_);
  }

  ChangeResult run() {
    if (request_.batch == 0) throw ConfigError("a batch must have at least one event");
    if (!request_.dry_run && !is_one_of_many_subscriptions_ &&
        (!subscription_.empty() || request_.search.has_tests() || change_ == ChangeKind::send)) {
      EventFilter none;
      none.ids.emplace();
      none.statuses = {Status::failed};
      // Even a change of no event makes the store take in new rows. Those of an adopted table only then get their ids.
      (void)change_matching_events(none, 1);
    }
    for (const std::string& number : request_.numbers)
      if (std::string why = apply_by_event_number(number); !why.empty())
        result_.refused.emplace_back(number, std::move(why));
    if (request_.numbers.empty()) apply_by_search(request_.search);
    try {  // Deliveries are cancelled with their events, so that counts are right while no relay runs.
      if (change_ == ChangeKind::cancel && subscription_.empty() && !request_.dry_run && result_.changed > 0)
        deliveries_.fan_out_new_events();
    } catch (const StorageError&) {
      // The events are cancelled, and the next relay does the rest.
    }
    if (late_cancel_detector_) report_late_cancels();
    return std::move(result_);
  }

 private:
  [[nodiscard]] StatusSet changeable_statuses() const {
    if (change_ != ChangeKind::send)
      return transition(change_ == ChangeKind::retry ? Command::requeue : Command::cancel).from;
    if (!request_.again) return {Status::pending, Status::failed};
    return {Status::pending, Status::failed, Status::succeeded, Status::cancelled};
  }

  /// Changes at most `limit` events, or all that match of a subscription, and returns how many.
  std::size_t change_matching_events(const EventFilter& filter, std::size_t limit) {
    if (change_ == ChangeKind::send) return store_.make_due(filter, limit);
    const bool retries = change_ == ChangeKind::retry;
    if (is_one_of_many_subscriptions_ && filter.ids)
      return retries ? deliveries_.requeue(subscription_, *filter.ids)
                     : deliveries_.cancel(subscription_, *filter.ids, request_.reason);
    if (Subscriptions all{store_}; !subscription_.empty())
      return retries ? all.requeue(subscription_, filter) : all.cancel(subscription_, filter, request_.reason);
    return retries ? store_.requeue(filter, limit) : store_.cancel(filter, request_.reason, limit);
  }

  /// Calls change_matching_events() and counts the result. Returns whether anything changed. A dry run assumes that
  /// `limit` events match.
  bool apply(const EventFilter& filter, std::size_t limit) {
    const std::size_t count = request_.dry_run ? limit : change_matching_events(filter, limit);
    result_.changed += count;
    if (count > 0 && request_.progress && !request_.dry_run) request_.progress(result_.changed);
    return count > 0;
  }

  /// Works like apply() for a filter that allows only these ids. Returns false if it has changed nothing that it tried.
  bool apply_to_ids(EventFilter filter, std::vector<std::int64_t> ids) {
    if (late_cancel_detector_) cancel_leased_deliveries(filter, late_cancel_detector_->check_before_cancel(ids));
    if (ids.empty()) return true;
    if (filter.ids) filter.ids = ids;
    if (!apply(filter, ids.size())) return false;
    if (late_cancel_detector_) late_cancel_detector_->check_after_cancel(ids);
    return true;
  }

  /// Deliveries that a relay has taken are cancelled too, so that those which it gives back or fails to deliver end.
  void cancel_leased_deliveries(EventFilter filter, const std::vector<std::int64_t>& ids) {
    if (ids.empty()) return;
    filter.ids = ids;
    Subscriptions{store_}.cancel(subscription_, filter, request_.reason + kLateCancelReasonSuffix);
  }

  void report_late_cancels() {
    for (LateCancelDetector::LateCancellation& late : late_cancel_detector_->finish()) {
      if (late.is_counted_as_cancelled && result_.changed > 0) --result_.changed;
      result_.refused.emplace_back(std::move(late.event_no), "too late: " + late.reason);
    }
  }

  /// Returns whether the search may cancel events that a relay has taken without a claim.
  [[nodiscard]] bool may_cancel_too_late(const EventFilter& filter) const {
    return late_cancel_detector_ && store_.services().write_once_table() != nullptr && filter.dead != true &&
           std::find(filter.statuses.begin(), filter.statuses.end(), Status::pending) != filter.statuses.end();
  }

  /// Avoids reading the payload, except in the archive, where only find() looks.
  std::optional<Event> read_event_state(const Search& search) {
    std::vector<Event> found =
        query_by_search_filter(deliveries_, search, {.limit = 1, .after_id = {}, .payloads = false});
    if (!found.empty()) return std::move(found.front());
    return subscription_.empty() ? store_.find(*search.filter.event_no) : std::nullopt;
  }

  /// Ends a lease that began in the future, or says why not. Its owner may be alive, so it has to run its length first.
  std::string expire_future_lease(const Search& search, Event event) {
    if (!request_.dry_run) {
      (void)store_.expired(1);  // The call starts the lease again.
      event = read_event_state(search).value_or(event);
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

  [[nodiscard]] std::string status_in_words(const Event& event) {
    if (subscription_.empty())
      if (const std::map<std::int64_t, Handover> found = handovers_of(deliveries_, {&event, 1}); !found.empty())
        return "handed over to the subscriptions (" + found.begin()->second.text() + ")";
    return std::string{to_string(event.publish_status)};
  }

  /// Sends events again that the route `subscriptions:` has finished. That route sends nothing, so they are queued for
  /// the subscriptions that had them. Counts and returns the ids of those that any subscription will get.
  std::set<std::int64_t> requeue_for_subscriptions(std::span<const Event> events) {
    std::set<std::int64_t> queued;
    if (events.empty() || !has_readable_subscriptions(store_)) return queued;
    if (!request_.dry_run) deliveries_.fan_out_new_events();
    std::map<std::string, std::vector<std::int64_t>> had;
    for (const auto& [id, deliveries] : deliveries_.deliveries_of(events))
      for (const SubscriptionDeliveries::DeliverySummary& one : deliveries) had[one.subscription].push_back(id);
    for (const auto& [name, ids] : had)
      for (const std::int64_t id : name.empty() ? ids : deliveries_.replay(name, ids, request_.dry_run))
        queued.insert(id);
    result_.changed += queued.size();
    if (!queued.empty() && request_.progress && !request_.dry_run) request_.progress(result_.changed);
    return queued;
  }

  /// Returns why the event is not changed, or "" if it is.
  std::string apply_by_event_number(const std::string& number) {
    Search search{.subscription = subscription_};
    search.filter.event_no = number;
    const auto event = read_event_state(search);
    if (!event)
      return subscription_.empty() ? "there is no such event" : subscription_ + " has no delivery of such an event";
    if (event->archived) return "it is in the archive";
    if (change_ != ChangeKind::cancel && event->event_type == kUnreadableType) return kUnreadableRefusal;
    if (event->publish_status == Status::in_progress && is_ahead(event->last_publish_time, store_.now())) {
      if (std::string why = expire_future_lease(search, *event); !why.empty()) return why;
    } else if (!changeable_statuses().contains(event->publish_status)) {
      return (subscription_.empty() ? "it" : "its delivery for " + subscription_) + " is " + status_in_words(*event) +
             (change_ == ChangeKind::send && is_final(event->publish_status) ? "; --again sends it once more" : "");
    }
    if (is_in_replay(*event)) return kReplayedRefusal;
    if (is_handed_to_subscriptions(routes_, *event))
      return requeue_for_subscriptions({&*event, 1}).empty() ? kNoRecipientRefusal : "";
    // An event that is delivered meanwhile must not go out again.
    if (change_ == ChangeKind::send) search.filter.statuses = {event->publish_status};
    if (apply_to_ids(search.filter, {event->id})) return {};
    // A row of an existing table that is still invalid stays dead.
    if (const auto still = read_event_state(search); still && is_dead(*still) && still->fail_reason)
      return "it stays dead: " + *still->fail_reason;
    return "it changed meanwhile, try again";
  }

  /// Returns how many events the change can apply to. The loop needs this bound, since a relay may fail a retried event
  /// again at once.
  std::size_t max_affected_events() {
    const Stats stats = store_.stats({});
    std::size_t bound = 0;
    for (const Status status : kAllStatuses)
      if (changeable_statuses().contains(status)) bound += static_cast<std::size_t>(stats.of(status));
    return bound;
  }

  /// A replay reads the succeeded rows by the time of their claim. A resend would take the event out of it for a while,
  /// and then put it behind the later events of its aggregate.
  [[nodiscard]] bool is_in_replay(const Event& event) const {
    const std::size_t place = first_match(routes_, event.publish_channel, event.topic);
    return event.publish_status == Status::succeeded && place < routes_.size() && routes_[place].replays;
  }

  /// Keeps in the filter only the events that must go to their route again. A pending event that is due is left out,
  /// since changing it would only restart its age.
  void keep_only_events_to_send(EventFilter& filter) {
    const Timestamp now = store_.now();
    const std::vector<Event> events = store_.query(filter, {filter.ids->size(), false, {}, false});
    filter.ids->clear();
    std::vector<Event> handed_over;
    for (const Event& event : events)
      if (is_handed_to_subscriptions(routes_, event))
        handed_over.push_back(event);
      else if (is_in_replay(event))
        result_.refused.emplace_back(event.event_no, kReplayedRefusal);
      else if (event.publish_status != Status::pending || !is_due(event, now))
        filter.ids->push_back(event.id);
    const std::set<std::int64_t> queued = requeue_for_subscriptions(handed_over);
    for (const Event& event : handed_over)
      if (!queued.contains(event.id)) result_.refused.emplace_back(event.event_no, kNoRecipientRefusal);
  }

  /// Returns the first matching events that merely wrap an unreadable message, and so must not be sent.
  std::vector<Event> unreadable_message_events(EventFilter filter, std::size_t limit) {
    if (change_ == ChangeKind::cancel || !subscription_.empty() ||
        (filter.event_type && filter.event_type != kUnreadableType))
      return {};
    filter.event_type = kUnreadableType;
    return store_.query(filter, {limit, false, {}, false});
  }

  void exclude_unreadable_message_events(EventFilter& filter) {
    for (const Event& event : unreadable_message_events(filter, filter.ids->size()))
      if (std::erase(*filter.ids, event.id) != 0) result_.refused.emplace_back(event.event_no, kUnreadableRefusal);
  }

  // A "plain" search is left to the store, which changes batches until no event matches. Any other first finds the ids
  // page by page. That includes `send`, because an event that was sent still matches, and must be visited only once.
  void apply_by_search(Search search) {
    search.keep_only(changeable_statuses());
    const bool has_wrappers = !unreadable_message_events(search.filter, 1).empty();
    const bool is_plain = !request_.dry_run && !search.has_tests() && subscription_.empty() &&
                          change_ != ChangeKind::send && !has_wrappers;
    const std::size_t limit = is_plain && !request_.limit ? max_affected_events() : request_.limit.value_or(SIZE_MAX);
    if (is_plain && !may_cancel_too_late(search.filter)) {
      while (result_.changed < limit && apply(search.filter, std::min(request_.batch, limit - result_.changed))) {
      }
      return;
    }
    for (Page page; result_.changed < limit;) {
      page.limit = std::min(kMaxIdsPerSearchPage, limit - result_.changed);
      std::vector<std::int64_t> ids;
      page.after_id = find_matching_ids(deliveries_, search, page, ids);
      EventFilter filter = search.filter;  // The store checks it again, in case an event has moved on meanwhile.
      for (std::span rest(ids); !rest.empty();) {
        const auto part = rest.first(std::min(rest.size(), request_.batch));
        rest = rest.subspan(part.size());
        filter.ids.emplace(part.begin(), part.end());
        if (has_wrappers) exclude_unreadable_message_events(filter);
        if (change_ == ChangeKind::send && !filter.ids->empty()) keep_only_events_to_send(filter);
        apply_to_ids(filter, *filter.ids);
      }
      if (!page.after_id && ids.empty()) break;
      if (!page.after_id) page.after_id = ids.back();
    }
  }

  SubscriptionDeliveries& deliveries_;
  IEventRepository& store_;
  ChangeKind change_;
  const ChangeRequest& request_;
  const std::string& subscription_;
  bool is_one_of_many_subscriptions_;
  std::vector<RouteState> routes_;  ///< They are read only for ChangeRequest::again.
  ChangeResult result_;
  std::optional<LateCancelDetector> late_cancel_detector_;
};

/// Retries or cancels the deliveries of the events that a request names, after ManualChange has changed the events.
class DeliveryChange {
 public:
  /// Construct it before the events are changed, because it reads their present state.
  DeliveryChange(SubscriptionDeliveries& access, ChangeKind change, const ChangeRequest& request)
      : deliveries_(access), is_cancel_(change == ChangeKind::cancel), request_(request) {
    for (const std::string& number : request.numbers) {
      EventFilter filter;
      filter.event_no = number;
      for (Event& event : access.store().query(filter, {1, false, {}, false})) events_[event.id] = std::move(event);
    }
  }

  void run(ChangeResult& result) {
    const bool writes = !request_.dry_run;
    if (is_cancel_ && writes) deliveries_.fan_out_new_events();
    const std::map<std::string, std::vector<std::int64_t>> chosen = select_deliveries(result);
    if (chosen.empty()) return;
    // A relay may take a delivery just before the change or release it just after, so the leases are read both times.
    std::map<std::int64_t, std::string> taken = read_leased_deliveries();
    std::set<std::int64_t> changed;
    for (const auto& [name, ids] : chosen) {
      const std::size_t count = writes ? change_deliveries(name, ids, taken) : ids.size();
      result.changed += count;
      result.deliveries += count;
      if (count > 0) changed.insert(ids.begin(), ids.end());
      if (writes && request_.progress) request_.progress(result.changed);
    }
    taken.merge(read_leased_deliveries());
    for (const std::int64_t id : changed) {
      const Event& event = events_.at(id);
      const auto is_its = [&](const auto& one) { return one.first == event.event_no; };
      // Drop the refusal of the event itself, unless it says that cancelling an unfinished event came too late.
      if (!is_cancel_ || is_final(event.publish_status)) std::erase_if(result.refused, is_its);
      if (!taken.contains(id) || std::any_of(result.refused.begin(), result.refused.end(), is_its)) continue;
      result.refused.emplace_back(event.event_no,
                                  "too late: a relay has taken it for " + taken.at(id) + ", so it may arrive there");
      --result.changed;
      --result.deliveries;
    }
  }

 private:
  // Returns whether the change applies to the delivery: a retry to failed ones, and a cancel to unfinished ones.
  [[nodiscard]] bool is_selected(const Event& event, const SubscriptionDeliveries::DeliverySummary& delivery) const {
    using State = Delivery::State;
    if (delivery.state == State::retrying || delivery.state == State::dead) return true;
    if (!is_cancel_ || (delivery.state != State::waiting && delivery.state != State::behind)) return false;
    // An untried delivery of an untried event is cancelled together with the event, and comes back if that is restored.
    return delivery.has_begun || event.publish_status != Status::pending || event.retry_count > 0;
  }

  /// Returns the ids of the events by subscription, and counts the deliveries that it leaves out.
  [[nodiscard]] std::map<std::string, std::vector<std::int64_t>> select_deliveries(ChangeResult& result) {
    constexpr std::size_t kEventsAtOnce = 500;
    std::map<std::string, std::vector<std::int64_t>> chosen;
    for (auto next = events_.begin(); next != events_.end();) {
      std::vector<Event> some;
      for (; next != events_.end() && some.size() < kEventsAtOnce; ++next) some.push_back(next->second);
      for (const auto& [id, deliveries] : deliveries_.deliveries_of(some)) {
        const Event& event = events_.at(id);
        // Whoever cancels an event that has failed gives up on its route, and an event in progress is not cancelled at
        // all. So the deliveries of such events are changed only if the request asks for them.
        const bool is_about_route =
            event.publish_status == Status::in_progress || (event.retry_count > 0 && !is_final(event.publish_status));
        for (const SubscriptionDeliveries::DeliverySummary& one : deliveries) {
          if (!is_selected(event, one)) continue;
          if (is_about_route && !request_.search.with_deliveries)
            ++result.left_out;
          else
            chosen[one.subscription].push_back(id);
        }
      }
    }
    return chosen;
  }

  [[nodiscard]] std::map<std::int64_t, std::string> read_leased_deliveries() const {
    if (!is_cancel_ || request_.dry_run) return {};
    return subscribed::leased_deliveries(deliveries_.store(), {});
  }

  std::size_t change_deliveries(const std::string& name, std::span<const std::int64_t> ids,
                                const std::map<std::int64_t, std::string>& taken) {
    std::size_t count = 0;
    // Without a name, the event has lost its deliveries meanwhile.
    for (std::size_t first = 0; first < ids.size() && !name.empty(); first += request_.batch) {
      const auto part = ids.subspan(first, std::min(request_.batch, ids.size() - first));
      std::vector<std::int64_t> early;
      std::vector<std::int64_t> late;
      for (const std::int64_t id : part) (taken.contains(id) ? late : early).push_back(id);
      if (!early.empty())
        count += is_cancel_ ? deliveries_.cancel(name, early, request_.reason) : deliveries_.requeue(name, early);
      if (!late.empty()) count += deliveries_.cancel(name, late, request_.reason + kLateCancelReasonSuffix);
    }
    return count;
  }

  SubscriptionDeliveries& deliveries_;
  bool is_cancel_;
  const ChangeRequest& request_;
  std::map<std::int64_t, Event> events_;  ///< They are as they were before the change.
};

ChangeResult change_by_event_numbers(SubscriptionDeliveries& access, ChangeKind change, const ChangeRequest& request) {
  const Search& search = request.search;
  if (search.subscription.empty() && !search.routes_only && (change == ChangeKind::cancel || search.with_deliveries) &&
      has_readable_subscriptions(access.store())) {
    DeliveryChange deliveries(access, change, request);
    ChangeResult result = ManualChange{access, change, request}.run();
    deliveries.run(result);
    return result;
  }
  return ManualChange{access, change, request}.run();
}

/// Changes the events, and then the deliveries that the request covers. For a search those are any failed ones for a
/// retry, and otherwise the dead ones. Those that it leaves out are counted.
ChangeResult change_with_deliveries(IEventRepository& store, ChangeKind change, const ChangeRequest& request) {
  SubscriptionDeliveries access(store);
  if (!request.numbers.empty()) return change_by_event_numbers(access, change, request);
  ChangeResult result = ManualChange{access, change, request}.run();
  if (change != ChangeKind::retry && request.search.filter.dead != true) return result;
  ChangeRequest part = request;
  part.dry_run = request.dry_run || !request.search.with_deliveries;
  if (request.progress) part.progress = [&](std::size_t count) { request.progress(result.changed + count); };
  for (const std::string& name : failing_subscriptions(store, request.search)) {
    part.search.subscription = name;
    if (request.limit) part.limit = *request.limit - result.changed;
    const std::size_t count = ManualChange{access, change, part, true}.run().changed;
    (request.search.with_deliveries ? result.deliveries : result.left_out) += count;
    if (request.search.with_deliveries) result.changed += count;
  }
  return result;
}

}  // namespace
}  // namespace waybill::admin

namespace waybill {

ChangeResult retry_events(IEventRepository& store, const ChangeRequest& request) {
  return admin::change_with_deliveries(store, admin::ChangeKind::retry, request);
}

ChangeResult cancel_events(IEventRepository& store, const ChangeRequest& request) {
  return admin::change_with_deliveries(store, admin::ChangeKind::cancel, request);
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
  admin::SubscriptionDeliveries access(store);
  return admin::ManualChange{access, admin::ChangeKind::send, narrowed}.run();
}

}  // namespace waybill
