// Fan-out: queues a delivery of each new event for every subscription that wants it, and updates the queues when an
// event is cancelled, restored or deleted.
//
// Each event that was handled ("offered") gets a "mark", a record with a fingerprint of the event and the subscriptions
// that got it. Applications may change events with plain SQL, so fan-out compares an event with its mark, which is safe
// to repeat for any id:
//
//   the event has no mark             it is queued for the subscriptions that want it, and marked
//   it is gone, or is another one     its unfinished deliveries are lost, and its mark is erased
//   it is withdrawn                   its deliveries that have not begun are cancelled
//   it is restored                    those are queued again
//
// An event is "withdrawn" if it was cancelled before any failure. The ids to look at come from three places: the events
// after the "tail", which is the id up to which events were last read; the stored list of changed events (the queue
// Tables::kChanged); and the caller, whose background scans find the rest. A scheduled event is passed over until it
// is due, and is then found by its time.

#include "fan_out.hpp"

#include <algorithm>
#include <set>
#include <unordered_set>

#include "queue.hpp"
#include "waybill/detail/byte_budget.hpp"

namespace waybill::subscribed {
namespace {

// These limit one transaction, because other writers may have to wait for it.
constexpr std::size_t kMaxFanOutEvents = 1000;
constexpr std::size_t kMaxFanOutBytes = 4U << 20;
constexpr std::size_t kMaxFanOutDeliveries = 10'000;
// fan_out() keeps at most this many ids for later calls. Further ones are forgotten, and found again later.
constexpr std::size_t kMaxCarriedOverIds = 100'000;

/// The pending events that have fallen due since fan-out last looked.
struct NewlyDue {
  std::vector<Tables::Timed> events;
  bool has_more{false};
};

/// Reads about `most` of them. The pages grow, since mostly the first event is not due yet.
NewlyDue read_newly_due(Transaction& txn, std::size_t most) {
  Tables::PendingPlace& cursor = txn.shared_state.due_cursor;
  if (cursor.due > txn.now) cursor = {};  // The clock was set back.
  NewlyDue due;
  txn.next_event_due.reset();
  for (std::size_t limit = 1; due.events.size() < most; limit = std::min(32 * limit, most - due.events.size())) {
    const std::vector<Tables::Timed> page = txn.tables.timed_after(
        due.events.empty() ? cursor : Tables::PendingPlace{due.events.back().due, due.events.back().event}, limit);
    for (const Tables::Timed& one : page) {
      if (one.due > txn.now) {
        txn.next_event_due = one.due;
        return due;
      }
      due.events.push_back(one);
    }
    if (page.size() < limit) return due;
  }
  due.has_more = true;
  return due;
}

/// Collects the marks and the queued deliveries of one transaction, to write them with few statements.
class FanOutWriter {
 public:
  explicit FanOutWriter(Transaction& txn) : txn_(txn) {}

  void add_fan_out_record(Id event, std::string mark_text) {
    fan_out_records_.push_back({event, std::move(mark_text)});
  }
  /// The age of a delayed event's delivery counts from its time. With `time`, it takes its place as scheduled for then.
  void queue(Id subscription, const Event& event, std::optional<Timestamp> time) {
    // The clock may have been set back since a route claimed the event.
    if (time && !is_scheduled(event)) time = std::min(*time, txn_.now);
    if (time)
      scheduled_[subscription].push_back(
          held_apart({.event = event.id, .aggregate = aggregate_key(event), .changed = txn_.now}, *time));
    else
      events_to_enqueue_[{subscription, scheduled_for(event, txn_.now).value_or(txn_.now)}].push_back(event.id);
  }
  /// Gives the subscription an event that has a mark already.
  void add_recipient(Id subscription, const Event& event, std::string mark_text, std::optional<Timestamp> time) {
    Recipients(mark_text).set(subscription, Recipients::Fate::enqueued);
    add_fan_out_record(event.id, std::move(mark_text));
    queue(subscription, event, time);
  }

  void save() {
    if (fan_out_records_.empty()) return;
    txn_.has_written = true;
    txn_.tables.put_marks(fan_out_records_);
    Tables::BySubscription<Tables::Queued> deliveries;
    for (const auto& [key, events] : events_to_enqueue_) {
      for (const Id event : events) deliveries.push_back({key.first, {event, key.second}});
      txn_.subscriptions_with_new_work.insert(key.first);
    }
    txn_.tables.enqueue_all(deliveries);
    for (const auto& [subscription, rows] : scheduled_) {
      txn_.tables.put_held(subscription, rows);
      txn_.subscriptions_with_new_work.insert(subscription);
    }
  }

 private:
  Transaction& txn_;
  std::vector<Tables::Mark> fan_out_records_;
  std::map<std::pair<Id, Timestamp>, Ids> events_to_enqueue_;
  std::map<Id, std::vector<HeldDelivery>> scheduled_;
};

/// One call of fan_out(). It gathers the ids to look at, reads as many events and marks as fit into one transaction,
/// works out an EventPlan for each, and then writes all changes together.
class FanOut {
 public:
  FanOut(Transaction& txn, Ids& ids) : txn_(txn), tables_(txn.tables), candidate_ids_(ids) {}

  // Returns whether there may be more to do. `candidate_ids_` is left with the ids that did not fit.
  bool run() {
    std::vector<Event> after_tail =
        tables_.events({}, {kMaxFanOutEvents, false, txn_.shared_state.fan_out_cursor, false});
    const Ids tail = event_ids_of(after_tail);
    if (!txn_.catalog.needs_payloads())
      for (Event& event : after_tail) events_by_id_.emplace(event.id, std::move(event));
    const NewlyDue due = read_newly_due(txn_, kMaxFanOutEvents);
    for (const Tables::Timed& one : due.events)
      if (!one.is_offered) candidate_ids_.push_back(one.event);
    add_candidates(tail);
    read_changed_event_ids();
    std::size_t count = plan_events_that_fit();
    // Added predecessors sort before their followers, so what fits must be worked out again.
    while ((txn_.shared_state.is_ordered_by_default || txn_.catalog.has_ordered_subscription()) &&
           add_predecessors(count))
      count = plan_events_that_fit();
    const Tables::IdList done(candidate_ids_.data(), count);
    apply_plans(done);
    advance_cursor(done, tail);
    advance_due_cursor(done, due);
    candidate_ids_.erase(candidate_ids_.begin(), candidate_ids_.begin() + static_cast<std::ptrdiff_t>(count));
    return !candidate_ids_.empty() || due.has_more || tail.size() == kMaxFanOutEvents ||
           changed_ids_.size() == kMaxFanOutEvents;
  }

 private:
  // What the comparison at the top of this file requires for one event id.
  struct EventPlan {
    std::optional<Event> event{};  ///< Its payload is dropped.
    // The text of the mark to be saved.
    std::string fan_out_record{};
    Ids recipients{};                      ///< These subscriptions get the event now.
    Ids subscriptions_losing_event{};      ///< These may still wait for an event that had this id and is gone.
    Ids subscriptions_to_withdraw{};       ///< These may still wait for this event, though it was withdrawn.
    Ids subscriptions_to_reschedule{};     ///< These may wait for a time that the event no longer has.
    bool has_stale_fan_out_record{false};  ///< The mark is that of an event that is gone.
    bool is_new{false};
    bool is_restored{false};
    bool has_predecessors_read{false};
    std::size_t bytes{0};
  };

  void add_candidates(const Ids& ids) {
    candidate_ids_.insert(candidate_ids_.end(), ids.begin(), ids.end());
    keep_first_distinct(candidate_ids_, kMaxCarriedOverIds, txn_.queue_order());
  }

  void read_changed_event_ids() {
    const std::vector<Tables::Queued> changed = tables_.queued(Tables::kChanged, {kMaxFanOutEvents});
    for (const Tables::Queued& one : changed)
      if (one.since != Timestamp{}) listed_due_times_.emplace(one.event, one.since);
    changed_ids_ = event_ids_of_rows(changed);
    if (!changed_ids_.empty()) add_candidates(changed_ids_);
  }

  /// Returns how many of the first ids fit into this transaction, and makes their plans. Events are read in parts,
  /// since the limits may be reached early. The parts grow, unless payloads must be read too.
  std::size_t plan_events_that_fit() {
    constexpr std::size_t kFirstPart = 32;
    const std::size_t most = std::min(candidate_ids_.size(), kMaxFanOutEvents);
    std::size_t count = 0;
    for (std::size_t deliveries = 0, bytes = 0;
         count < most && deliveries < kMaxFanOutDeliveries && bytes < kMaxFanOutBytes; ++count) {
      const std::size_t part = txn_.catalog.needs_payloads() ? kFirstPart : std::max(kFirstPart, 4 * count);
      if (!plans_by_id_.contains(candidate_ids_[count]))
        load_and_plan(Tables::IdList(candidate_ids_).subspan(count, std::min(part, most - count)));
      const EventPlan& item = plans_by_id_.at(candidate_ids_[count]);
      deliveries += item.recipients.size() + item.subscriptions_losing_event.size() +
                    item.subscriptions_to_withdraw.size() + item.subscriptions_to_reschedule.size();
      bytes += item.bytes;
    }
    return count;
  }

  // Reads the events and marks of these ids, and makes a plan for each id that has none yet.
  void load_and_plan(Tables::IdList ids) {
    Ids unread;
    for (const Id id : ids)
      if (!events_by_id_.contains(id) && !plans_by_id_.contains(id)) unread.push_back(id);
    for (Event& event : read_events_by_ids(tables_, {}, unread, txn_.catalog.needs_payloads()))
      events_by_id_.emplace(event.id, std::move(event));
    FanOutRecords marks = read_fan_out_records(tables_, ids);
    for (const Id id : ids) {
      const auto [place, is_first] = plans_by_id_.try_emplace(id);
      if (!is_first) continue;
      EventPlan& item = place->second;
      const auto event = events_by_id_.find(id);
      const auto mark = marks.find(id);
      item.has_stale_fan_out_record =
          mark != marks.end() && (event == events_by_id_.end() ||
                                  !is_fan_out_record_of(mark->second, event->second, fingerprints_create_time_));
      if (item.has_stale_fan_out_record) item.subscriptions_losing_event = Recipients(mark->second).enqueued();
      if (event != events_by_id_.end())
        plan_event(std::move(event->second),
                   mark == marks.end() || item.has_stale_fan_out_record ? nullptr : &mark->second, item);
      else if (mark == marks.end())  // A delivery may have outlived its mark, so all queues are asked.
        for (const auto& [subscription, oldest] : subscriptions_with_backlog())
          item.subscriptions_losing_event.push_back(subscription);
    }
  }

  const std::map<Id, Timestamp>& subscriptions_with_backlog() {
    return subscriptions_with_backlog_ ? *subscriptions_with_backlog_
                                       : subscriptions_with_backlog_.emplace(txn_.subscriptions_with_backlog());
  }

  // Fills in the plan for an event that exists. `mark` is nullptr if the event has no mark of its own.
  void plan_event(Event event, std::string* mark, EventPlan& item) {
    item.is_new = mark == nullptr;
    item.is_restored = !item.is_new && !is_offered(*mark, event, fingerprints_create_time_);
    if ((item.is_new || item.is_restored) && !holds_aggregate(event, txn_.now)) {
      item.is_new = item.is_restored = false;
      return;
    }
    if (item.is_new) {
      item.fan_out_record = new_fan_out_record(event, fingerprints_create_time_);
      txn_.catalog.find_recipients(event, item.recipients);
      for (const Id subscription : item.recipients) Recipients(item.fan_out_record).add(subscription);
    } else if (item.is_restored) {
      item.fan_out_record = std::move(*mark);
      item.recipients = Recipients(item.fan_out_record).restore_withdrawn();
    }
    if (is_withdrawn(event))
      item.subscriptions_to_withdraw = item.is_new ? item.recipients : Recipients(*mark).enqueued();
    // The due time of a delayed event may have been changed. An event that a scan has reported may have lost its time
    // altogether, while one that an operator has sent early is in the list of changed events and still has a time.
    if (!item.is_new && !item.is_restored && (requested_ids_.contains(event.id) || event.next_retry_time))
      item.subscriptions_to_reschedule = Recipients(*mark).enqueued();
    item.bytes = event.event_payload.size();
    std::string().swap(event.event_payload);
    item.event = std::move(event);
  }

  // With ordering, an event must not be queued before the earlier events of its aggregate, so this adds their ids.
  // Those events were committed first and so are visible too. Each is either pending or in the list of changed events.
  // A route moves it from the first to the second, so they are read in that order. Returns false if the first `count`
  // events have all had their predecessors added before.
  bool add_predecessors(std::size_t count) {
    std::vector<const Event*> events;
    for (const Id id : Tables::IdList(candidate_ids_.data(), count))
      if (EventPlan& item = plans_by_id_.at(id); item.event && !item.recipients.empty())
        if (!std::exchange(item.has_predecessors_read, true)) events.push_back(&*item.event);
    if (events.empty()) return false;
    add_candidates(tables_.unoffered_before(events, kMaxCarriedOverIds));
    read_changed_event_ids();
    return true;
  }

  void apply_plans(Tables::IdList ids) {
    Ids old_marks;
    std::map<Id, Ids> lost;  // by subscription
    std::map<Id, Ids> withdrawn;
    std::map<Id, std::vector<const Event*>> awaited;
    FanOutWriter writer(txn_);
    for (const Id id : ids) {
      EventPlan& item = plans_by_id_.at(id);
      if (item.has_stale_fan_out_record) old_marks.push_back(id);
      for (const Id subscription : item.subscriptions_losing_event) lost[subscription].push_back(id);
      for (const Id subscription : item.subscriptions_to_withdraw) withdrawn[subscription].push_back(id);
      for (const Id subscription : item.subscriptions_to_reschedule) awaited[subscription].push_back(&*item.event);
      if (item.is_new || item.is_restored) writer.add_fan_out_record(id, std::move(item.fan_out_record));
      if (item.is_new && item.recipients.empty()) ++txn_.unmatched_event_count;
      for (const Id subscription : item.recipients) {
        if (item.is_restored && !decrement_cancelled_count(subscription)) continue;
        const auto listed = listed_due_times_.find(id);
        const bool has_lost_time = listed != listed_due_times_.end() && item.event->last_publish_time;
        writer.queue(subscription, *item.event, has_lost_time ? listed->second : scheduled_time_of(*item.event));
      }
    }
    for (const auto& [subscription, events] : lost) DeliveryQueue(txn_, subscription).drop_as_lost(events);
    tables_.erase_marks(old_marks);
    writer.save();
    for (const auto& [subscription, events] : withdrawn) DeliveryQueue(txn_, subscription).withdraw(events);
    for (const auto& [subscription, events] : awaited) DeliveryQueue(txn_, subscription).reschedule(events);
    txn_.has_written = txn_.has_written || !old_marks.empty();
  }

  /// Takes a restored delivery out of the count of cancelled ones. Returns false if the subscription was removed.
  bool decrement_cancelled_count(Id subscription) {
    if (txn_.progress(subscription) == nullptr) return false;
    std::uint64_t& cancelled = txn_.edit_progress(subscription).cancelled;
    cancelled -= std::min<std::uint64_t>(cancelled, 1);
    return true;
  }

  // Moves the tail past the events that are done, and removes them from the list of changed events.
  void advance_cursor(Tables::IdList done, const Ids& tail) {
    const auto is_left = [&](Id id) { return tables_.is_before(done.back(), id); };
    const auto first_left = std::find_if(tail.begin(), tail.end(), is_left);
    if (first_left != tail.begin()) txn_.shared_state.fan_out_cursor = *std::prev(first_left);
    const Tables::IdList followed(changed_ids_.begin(),
                                  std::find_if(changed_ids_.begin(), changed_ids_.end(), is_left));
    tables_.dequeue(Tables::kChanged, followed);
    txn_.has_written = txn_.has_written || first_left != tail.begin() || !followed.empty();
  }

  void advance_due_cursor(Tables::IdList done, const NewlyDue& due) {
    const auto is_left = [&](const Tables::Timed& one) {
      return !one.is_offered && tables_.is_before(done.back(), one.event);
    };
    const auto first_left = std::ranges::find_if(due.events, is_left);
    txn_.has_unoffered_scheduled_events = std::ranges::any_of(due.events, [&](const Tables::Timed& one) {
      return one.is_scheduled && (is_left(one) || (due.has_more && !one.is_offered));
    });
    if (first_left == due.events.begin()) return;
    const Tables::Timed& last = *std::prev(first_left);
    const bool is_cut = due.has_more || first_left != due.events.end();
    txn_.shared_state.due_cursor = {last.due, is_cut ? std::optional(last.event) : std::nullopt};
    txn_.has_written = true;
  }

  Transaction& txn_;
  Tables& tables_;
  Ids& candidate_ids_;  ///< They are sorted and unique.
  const std::unordered_set<Id> requested_ids_{candidate_ids_.begin(),
                                              candidate_ids_.end()};  ///< The caller has found these.
  bool fingerprints_create_time_{tables_.has_fixed_create_time()};
  Ids changed_ids_;
  std::map<Id, Timestamp> listed_due_times_;  ///< A route that fails overwrites them in the events.
  std::unordered_map<Id, Event> events_by_id_;
  std::unordered_map<Id, EventPlan> plans_by_id_;
  std::optional<std::map<Id, Timestamp>> subscriptions_with_backlog_;
};

/// Returns the marks of the events that were offered, and adds the ids of the others to `unoffered`, unless they are
/// scheduled for later.
FanOutRecords records_of_fanned_out_events(Transaction& txn, const std::vector<Event>& events, Ids& unoffered) {
  Tables& tables = txn.tables;
  FanOutRecords marks = read_fan_out_records(tables, event_ids_of(events));
  const bool with_time = tables.has_fixed_create_time();
  for (const Event& event : events) {
    const auto mark = marks.find(event.id);
    if (mark != marks.end() && is_offered(mark->second, event, with_time)) continue;
    marks.erase(event.id);
    if (holds_aggregate(event, txn.now)) unoffered.push_back(event.id);
  }
  return marks;
}

/// Returns the subscriptions that have delivered nothing yet. One with a start of its own has got what it asked for.
std::set<Id> new_subscriptions_without_start(Transaction& txn) {
  std::set<Id> ids;
  txn.load_all_progress();
  for (const SubscriptionDefinition& one : txn.catalog.all())
    if (const SubscriptionProgress* progress = txn.progress(one.id);
        one.start.from == SubscriptionStart::From::now && progress != nullptr && progress->delivered == 0)
      ids.insert(one.id);
  return ids;
}

/// Returns the marks of those events that were offered and that nobody has taken.
FanOutRecords records_of_untaken_events(Transaction& txn, const std::vector<Event>& events) {
  Ids unoffered;
  FanOutRecords marks = records_of_fanned_out_events(txn, events, unoffered);
  for (auto mark = marks.begin(); mark != marks.end();)
    mark = Recipients(mark->second).all().empty() ? std::next(mark) : marks.erase(mark);
  return marks;
}

void offer_again(Transaction& txn, Tables::IdList ids, const std::set<Id>& subscriptions) {
  const std::vector<Event> events = read_events_by_ids(txn.tables, {}, ids, txn.catalog.needs_payloads());
  FanOutRecords marks = records_of_untaken_events(txn, events);
  FanOutWriter writer(txn);
  for (const Event& event : events) {
    const auto mark = marks.find(event.id);
    if (mark == marks.end() || is_withdrawn(event)) continue;
    Ids recipients;
    txn.catalog.find_recipients(event, recipients);
    std::erase_if(recipients, [&](Id one) { return !subscriptions.contains(one); });
    for (const Id subscription : recipients) {
      Recipients(mark->second).add(subscription);
      writer.queue(subscription, event, scheduled_time_of(event));
    }
    if (!recipients.empty()) writer.add_fan_out_record(event.id, std::move(mark->second));
  }
  writer.save();
}

}  // namespace

bool has_fan_out_work(Transaction& txn) {
  return !txn.tables.events({}, {1, false, txn.shared_state.fan_out_cursor, false}).empty() ||
         !txn.tables.queued(Tables::kChanged, {1}).empty() || !read_newly_due(txn, 1).events.empty();
}

bool fan_out(Transaction& txn, Ids& found) { return FanOut(txn, found).run(); }

void enqueue_changed(Transaction& txn, Ids events) {
  if (events.empty()) return;
  for (const Id listed : txn.tables.queued_among(Tables::kChanged, events)) std::erase(events, listed);
  txn.tables.enqueue(Tables::kChanged, events, Timestamp{});
  txn.has_written = txn.has_enqueued_changed_events = true;
}

// Gives a new subscription one page of the events that existed before it, as far as its start and its filter include
// them. The position is kept in its `catch_up_cursor`. Returns whether there are more.
bool catch_up(Transaction& txn, const SubscriptionDefinition& definition) {
  const SubscriptionProgress* before = txn.progress(definition.id);
  if (before == nullptr || !before->catch_up_end_id) return false;
  txn.subscriptions_with_new_work.insert(definition.id);
  EventFilter filter;
  if (definition.start.from == SubscriptionStart::From::time) filter.created_from = definition.start.time;
  const bool payloads =
      definition.start.from != SubscriptionStart::From::now && !definition.subscription.wants.members.empty();
  const Page page{kMaxFanOutEvents, false, before->catch_up_cursor, payloads, kMaxFanOutBytes};
  const std::vector<Event> events = txn.tables.events(filter, page);
  Ids unoffered;
  FanOutRecords marks = records_of_fanned_out_events(txn, events, unoffered);
  if (!unoffered.empty()) {  // These go to all subscriptions first. The next call reads the page again.
    (void)fan_out(txn, unoffered);
    return true;
  }
  FanOutWriter writer(txn);
  for (const Event& event : events) {
    const auto mark = marks.find(event.id);
    // A past event is new to this subscription, so it must not expire at once for an old due time.
    if (mark != marks.end() && definition.start_includes(event) && !is_withdrawn(event) &&
        !Recipients(mark->second).find(definition.id) && definition.subscription.wants.wants(event))
      writer.add_recipient(definition.id, event, std::move(mark->second),
                           definition.subscription.max_age ? std::nullopt : scheduled_time_of(event));
  }
  writer.save();
  SubscriptionProgress& progress = txn.edit_progress(definition.id);
  const bool more = is_full(page, events);
  progress.catch_up_cursor = more ? std::optional(events.back().id) : std::nullopt;
  if (!more) progress.catch_up_end_id.reset();
  return more;
}

void offer_untaken_events(IEventRepository& store, const std::function<bool(const Event&)>& is_unsent) {
  constexpr std::size_t kPayloadsAtOnce = 32;
  Catalog catalog;
  std::set<Id> subscriptions;
  read_txn(store, catalog, [&](Transaction& txn) { subscriptions = new_subscriptions_without_start(txn); });
  if (subscriptions.empty()) return;
  // Scheduled events are offered when they are due.
  std::vector<EventFilter> waiting(2);
  waiting.front().statuses = {Status::pending};
  waiting.front().due = true;
  waiting.back().statuses = {Status::in_progress, Status::failed};
  for (Page page{kMaxFanOutEvents, false, std::nullopt, false}; !waiting.empty();) {
    std::vector<Event> events = store.query(waiting.back(), page);
    page.after_id = is_full(page, events) ? std::optional(events.back().id) : std::nullopt;
    if (!page.after_id) waiting.pop_back();
    std::erase_if(events, std::not_fn(is_unsent));
    FanOutRecords untaken;
    read_txn(store, catalog, [&](Transaction& txn) { untaken = records_of_untaken_events(txn, events); });
    std::erase_if(events, [&](const Event& event) { return !untaken.contains(event.id); });
    const Ids ids = event_ids_of(events);
    const std::size_t at_once = std::clamp<std::size_t>(kMaxFanOutDeliveries / subscriptions.size(), 1,
                                                        catalog.needs_payloads() ? kPayloadsAtOnce : kMaxFanOutEvents);
    for (std::size_t done = 0; done < ids.size(); done += at_once)
      write_txn(store, catalog, [&](Transaction& txn) {
        offer_again(txn, Tables::IdList(ids).subspan(done, std::min(at_once, ids.size() - done)), subscriptions);
      });
  }
}

// Replays the events for one subscription. A finished delivery is queued again, a dead one is retried, and any other is
// left as it is. An event that is not fanned out yet is only listed as changed. Returns how many of the events the
// subscription will get.
std::size_t requeue_wanted_events(Transaction& txn, const SubscriptionDefinition& definition,
                                  std::vector<Event> events) {
  std::erase_if(events, [&](const Event& event) { return !definition.subscription.wants.wants(event); });
  // They were read before the lock was taken, so maintenance may have removed some.
  const Ids ids = event_ids_of(read_events_by_ids(txn.tables, {}, event_ids_of(events), false));
  const std::unordered_set<Id> remaining(ids.begin(), ids.end());
  std::erase_if(events, [&](const Event& event) { return !remaining.contains(event.id); });
  const Ids queued = txn.tables.queued_among(definition.id, ids);
  std::unordered_set<Id> unfinished(queued.begin(), queued.end());
  std::vector<HeldDelivery> dead = txn.tables.held_among(definition.id, ids);
  for (const HeldDelivery& one : dead) unfinished.insert(one.event);
  std::erase_if(dead, [](const HeldDelivery& one) { return !one.dead; });
  DeliveryQueue(txn, definition.id).retry_now(dead);
  Ids unoffered;
  FanOutRecords marks = records_of_fanned_out_events(txn, events, unoffered);
  enqueue_changed(txn, unoffered);
  FanOutWriter writer(txn);
  std::size_t count = 0;
  for (const Event& event : events) {
    const bool is_finished = !unfinished.contains(event.id);
    if (is_finished && is_withdrawn(event)) continue;
    const auto mark = marks.find(event.id);
    ++count;
    if (mark != marks.end() && is_finished)
      writer.add_recipient(definition.id, event, std::move(mark->second), std::nullopt);
  }
  writer.save();
  return count;
}

}  // namespace waybill::subscribed
