// Filters the rows that a claim reads from a subscription's queue. It leaves out the deliveries that are already in
// flight, and their "followers": the later deliveries of the same aggregates, which must wait.
//
// A queued row has no aggregate, so telling a follower needs a read of its event. That is avoided until a claim has met
// one: must_wait() then enters it in `known_aggregates_`, a cache that outlives the claim. While the cache has entries,
// each claim reads further into the queue, in order to see past the followers.

#include "under_way.hpp"

#include <algorithm>

#include "queue.hpp"

namespace waybill::subscribed {
namespace {

/// Each claim looks at this many more followers than are known already, up to ten times as many in all. The limits
/// exist because other writers wait for the claim's transaction, and each follower is kept in memory.
constexpr std::size_t kNewFollowersReadPerClaim = 1000;
constexpr std::size_t kMaxFollowersSkipped = 10 * kNewFollowersReadPerClaim;

}  // namespace

void InFlightDeliveries::add(Id event, std::optional<Id> aggregate) {
  in_flight_events_.insert(event);
  if (ordering_ != Ordering::aggregate) return;
  if (aggregate) in_flight_aggregates_.insert(*aggregate);
  may_any_be_follower_ = may_any_be_follower_ || !aggregate;
}

std::size_t InFlightDeliveries::followers_to_skip() const {
  return in_flight_aggregates_.empty() || known_aggregates_.empty()
             ? 0
             : std::min(known_aggregates_.size() + kNewFollowersReadPerClaim, kMaxFollowersSkipped);
}

std::size_t InFlightDeliveries::rows_to_read_for(std::size_t most) const {
  return most + in_flight_events_.size() + followers_to_skip();
}

// Returns the first `most` of `rows` that are neither in flight nor known followers. `rows` is the head of the queue,
// read with the limit of rows_to_read_for(). If even the longest read does not find enough, the followers are returned
// in `followers_to_hold`, so that the claim moves them out of the queue.
InFlightDeliveries::QueueFront InFlightDeliveries::claimable_front(Tables& tables, std::vector<Tables::Queued> rows,
                                                                   std::size_t most) {
  if (may_any_be_follower_) return {{}, false, std::nullopt};
  const std::size_t followers = followers_to_skip();
  const std::size_t asked = rows_to_read_for(most);
  QueueFront front{std::move(rows), false, std::nullopt};
  std::vector<Tables::Queued>& queued = front.queued;
  if (queued.size() == asked) front.last_read_id = queued.back().event;
  std::erase_if(queued, [&](const Tables::Queued& one) { return in_flight_events_.contains(one.event); });
  if (followers > 0) learn_aggregates(tables, queued);
  const auto is_follower = [&](const Tables::Queued& one) {
    const auto found = known_aggregates_.find(one.event);
    return found != known_aggregates_.end() && in_flight_aggregates_.contains(found->second);
  };
  if (followers == kMaxFollowersSkipped && front.last_read_id)
    for (const Tables::Queued& one : queued)
      if (is_follower(one))
        front.followers_to_hold.push_back(
            {.event = one.event, .aggregate = known_aggregates_.at(one.event), .queued = one.since});
  // The cache is dropped once it is of no use: if the search for followers has found none, or if there was no search
  // and the whole queue was read.
  if (followers > 0 ? std::erase_if(queued, is_follower) == 0 : !front.last_read_id) known_aggregates_ = {};
  if (queued.size() >= most) front.followers_to_hold.clear();
  front.has_more = queued.size() >= most || front.last_read_id;
  queued.resize(std::min(queued.size(), most));
  return front;
}

// Makes the cache cover exactly the rows in `queued`, and reads the events of those that it lacks.
void InFlightDeliveries::learn_aggregates(Tables& tables, std::span<const Tables::Queued> queued) {
  AggregateByEventId still_queued;
  Ids unknown;
  for (const Tables::Queued& one : queued)
    if (auto entry = known_aggregates_.extract(one.event))
      still_queued.insert(std::move(entry));
    else
      unknown.push_back(one.event);
  known_aggregates_ = std::move(still_queued);
  EventCache without_payloads(tables, EventCache::ReadMode::events);
  for (const Event* event : without_payloads.read(unknown, 0))
    if (event != nullptr) known_aggregates_.emplace(event->id, aggregate_key(*event));
}

bool InFlightDeliveries::is_busy(const HeldDelivery& row) const {
  return may_any_be_follower_ || in_flight_events_.contains(row.event) ||
         in_flight_aggregates_.contains(aggregate_of(row));
}

std::vector<HeldDelivery> InFlightDeliveries::read_due_deliveries(Tables& tables, Id subscription, Timestamp now,
                                                                  Timestamp until, std::size_t most) const {
  if (may_any_be_follower_) return {};
  const auto must_wait = [&](const HeldDelivery& row) {
    return is_busy(row) || (ordering_ == Ordering::aggregate && is_apart(row) && row.due <= now);
  };
  std::vector<HeldDelivery> due = tables.held_by_time(subscription, until, most);
  if (std::none_of(due.begin(), due.end(), must_wait)) return due;
  if (due.size() == most) due = tables.held_by_time(subscription, until, most + most_busy_rows());
  std::erase_if(due, must_wait);
  due.resize(std::min(due.size(), most));
  return due;
}

bool InFlightDeliveries::must_wait(const HeldDelivery& row) {
  if (!in_flight_aggregates_.contains(row.aggregate)) return false;
  known_aggregates_[row.event] = row.aggregate;
  return true;
}

}  // namespace waybill::subscribed
