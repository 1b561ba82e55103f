#include "scheduled_deliveries.hpp"

#include "core/internal/sorting.hpp"

namespace waybill::subscribed {
namespace {

/// No index has an aggregate's deliveries by their times. So many of each kind are read, by their ids, and ordered.
constexpr std::size_t kMostOrdered = 1000;

/// Returns since when the delivery has been due. `queued` is later than `due` only after the clock was set back.
Timestamp due_since(const HeldDelivery& row) { return std::min(row.queued, row.due); }

bool has_passed(Tables& tables, const InFlightDeliveries::QueueFront& front, const Horizon& horizon) {
  if (!horizon.last_id) return true;
  if (!front.queued.empty()) return tables.is_before(*horizon.last_id, front.queued.front().event);
  return !front.last_read_id || !tables.is_before(*front.last_read_id, *horizon.last_id);
}

}  // namespace

auto ScheduledDeliveries::read_apart(Id aggregate) -> Apart {
  Apart apart{txn_.tables.held_of(subscription_id_, ~aggregate, DeadHead::skip, kMostOrdered)};
  const bool is_full = apart.due.size() == kMostOrdered;
  const auto is_for_later = [&](const HeldDelivery& row) { return row.due > txn_.now && !waits_for_predecessor(row); };
  apart.may_hide_parked = std::erase_if(apart.due, is_for_later) != 0 && is_full;
  sort_items(apart.due, [](const HeldDelivery& a, const HeldDelivery& b) { return a.queued < b.queued; });
  return apart;
}

std::pair<std::vector<OrderKey>, bool> ScheduledDeliveries::read_held(Id aggregate, DeadHead dead_head) {
  const std::vector<HeldDelivery> rows = txn_.tables.held_of(subscription_id_, aggregate, dead_head, kMostOrdered);
  const Ids ids = event_ids_of_rows(rows);
  std::unordered_set<Id> passed;
  for (const HeldDelivery& row : rows)
    if (dead_head == DeadHead::skip && keeps_failing(row)) passed.insert(row.event);
  std::vector<OrderKey> keys;
  for (const Event& event : read_events_by_ids(txn_.tables, {}, ids, false))
    keys.push_back({event.id, passed.contains(event.id) ? Timestamp::max() : event.create_time});
  return {std::move(keys), ids.size() == kMostOrdered};
}

Ids ScheduledDeliveries::with_deliveries_apart(const std::set<Id>& aggregates) {
  Ids found;
  for (const Id aggregate : aggregates) found.push_back(~aggregate);
  if (!found.empty()) found = txn_.tables.held_aggregates(subscription_id_, found);
  for (Id& aggregate : found) aggregate = ~aggregate;
  return found;
}

std::pair<std::size_t, bool> ScheduledDeliveries::count_joining(const std::vector<HeldDelivery>& due,
                                                                DeadHead dead_head, Timestamp until) {
  auto [keys, has_more] = read_held(aggregate_of(due.front()), dead_head);
  const bool has_held = !keys.empty();
  const Id last_held = has_held ? keys.back().id : 0;
  for (const HeldDelivery& row : due) keys.push_back({row.event, row.queued, true});
  sort_items(keys, [&](const OrderKey& a, const OrderKey& b) { return txn_.tables.is_before(a.id, b.id); });
  Ids ids = ids_in_order(keys);
  keep_rising(ids, txn_.queue_order());
  std::size_t count = 0;
  for (const Id id : ids) {
    if (count == due.size() || due_since(due[count]) > until || (has_more && id == last_held)) break;
    if (id == due[count].event) ++count;
  }
  return {count, has_held};
}

// Arranges the aggregate of `awake`, which are its rows among the first that are due. Those that were due by `until`
// may join it. Without that time, it has a delivery in flight.
void ScheduledDeliveries::arrange(std::span<const HeldDelivery> awake, DeadHead dead_head,
                                  std::optional<Timestamp> until, Changes& changes) {
  const Id aggregate = aggregate_of(awake.front());
  const auto change = [&](HeldDelivery row, Id key, Timestamp due) {
    if (row.aggregate == key && row.due == due) return;
    row.aggregate = key;
    row.due = due;
    row.changed = txn_.now;
    changes.rows.push_back(std::move(row));
  };
  const auto [due, may_hide_parked] = read_apart(aggregate);
  const auto [joining, has_held] =
      until && !due.empty() ? count_joining(due, dead_head, *until) : std::pair(std::size_t{0}, false);
  std::unordered_set<Id> known;
  for (std::size_t at = 0; at < due.size(); ++at) {
    const bool is_awake = at == 0 && (joining > 0 || !has_held);
    change(due[at], at < joining ? aggregate : ~aggregate,
           is_awake ? std::min(due_since(due[at]), txn_.now) : HeldDelivery::kNever);
    known.insert(due[at].event);
  }
  for (const HeldDelivery& row : awake)
    if (!known.contains(row.event))
      change(row, may_hide_parked ? aggregate : ~aggregate, may_hide_parked ? row.due : HeldDelivery::kNever);
  if (has_held) changes.aggregates.insert(aggregate);
}

auto ScheduledDeliveries::place_due(std::size_t most, DeadHead dead_head, const InFlightDeliveries& under_way,
                                    const InFlightDeliveries::QueueFront& front, Horizon& horizon) -> Changes {
  std::map<Id, std::vector<HeldDelivery>> by_aggregate;
  Timestamp first = Timestamp::max();
  for (HeldDelivery& row : txn_.tables.held_by_time(subscription_id_, txn_.now, most + under_way.most_busy_rows())) {
    if (!is_apart(row)) continue;
    if (!under_way.is_busy(row)) first = std::min(first, due_since(row));
    by_aggregate[aggregate_of(row)].push_back(std::move(row));
  }
  Changes changes{.must_look_again = first != Timestamp::max()};
  if (changes.must_look_again && (horizon.time < first || horizon.time >= txn_.now))
    horizon = txn_.is_fan_out_complete ? Horizon{txn_.now, txn_.shared_state.fan_out_cursor} : Horizon{};
  const bool is_passed = has_passed(txn_.tables, front, horizon);
  for (const auto& [aggregate, rows] : by_aggregate) {
    if (under_way.is_busy(rows.front())) {
      if (rows.size() > 1) arrange(rows, dead_head, std::nullopt, changes);
    } else if (is_passed && due_since(std::ranges::min(rows, {}, due_since)) <= horizon.time) {
      arrange(rows, dead_head, horizon.time, changes);
    }
  }
  return changes;
}

std::unordered_set<Id> ScheduledDeliveries::followers_among(std::span<const Event* const> candidates,
                                                            DeadHead dead_head) {
  std::map<Id, std::vector<OrderKey>> by_aggregate;
  std::set<Id> aggregates;
  for (const Event* event : candidates)
    by_aggregate[*aggregates.insert(aggregate_key(*event)).first].push_back({event->id, event->create_time});
  std::unordered_set<Id> followers;
  for (const Id aggregate : with_deliveries_apart(aggregates)) {
    const std::vector<HeldDelivery> due = read_apart(aggregate).due;
    if (due.empty()) continue;
    // An event goes first if it is earlier by its id or its time, or has a lower id than one that is.
    std::vector<OrderKey>& rest = by_aggregate.at(aggregate);
    const auto drop_predecessors = [&](const std::vector<OrderKey>& events) {
      const auto last = std::find_if(events.rbegin(), events.rend(), [&](const OrderKey& one) {
        return txn_.tables.is_before(one.id, due.front().event) || one.time < due.front().queued;
      });
      if (last != events.rend())
        std::erase_if(rest, [&, id = last->id](const OrderKey& one) { return !txn_.tables.is_before(id, one.id); });
    };
    drop_predecessors(rest);
    if (!rest.empty()) drop_predecessors(read_held(aggregate, dead_head).first);
    for (const OrderKey& one : rest) followers.insert(one.id);
  }
  return followers;
}

std::vector<HeldDelivery> ScheduledDeliveries::wake_first(const std::set<Id>& aggregates) {
  std::vector<HeldDelivery> woken;
  for (const Id aggregate : with_deliveries_apart(aggregates))
    if (std::vector<HeldDelivery> due = read_apart(aggregate).due; !due.empty() && waits_for_predecessor(due.front())) {
      HeldDelivery& row = woken.emplace_back(std::move(due.front()));
      row.due = std::min(row.queued, txn_.now);
      row.changed = txn_.now;
    }
  return woken;
}

}  // namespace waybill::subscribed
