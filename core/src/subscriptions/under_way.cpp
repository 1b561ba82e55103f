#include "under_way.hpp"

#include <algorithm>

#include "queue.hpp"

namespace waybill::subscribed {
namespace {

/// One claim looks at so many further followers, and all claims together at ten times as many. Other writers wait for
/// it, and each of them is remembered.
constexpr std::size_t kFollowersAtOnce = 1000;
constexpr std::size_t kMostFollowers = 10 * kFollowersAtOnce;

}  // namespace

UnderWay::UnderWay(std::span<const Held> rows, Ordering ordering, KnownAggregates& known) : known_(known) {
  for (const Held& row : rows) {
    events_.insert(row.event);
    if (ordering == Ordering::aggregate) aggregates_.insert(row.aggregate);
  }
}

UnderWay::Front UnderWay::first_queued(Tables& tables, Id subscription, std::size_t most) {
  const std::size_t followers =
      aggregates_.empty() || known_.empty() ? 0 : std::min(known_.size() + kFollowersAtOnce, kMostFollowers);
  const std::size_t asked = most + events_.size() + followers;
  Front front{tables.queued(subscription, {asked}), false, std::nullopt};
  std::vector<Tables::Queued>& queued = front.queued;
  if (queued.size() == asked) front.last_seen = queued.back().event;
  std::erase_if(queued, [&](const Tables::Queued& one) { return events_.contains(one.event); });
  if (followers > 0) learn_aggregates(tables, queued);
  const auto is_follower = [&](const Tables::Queued& one) {
    const auto found = known_.find(one.event);
    return found != known_.end() && aggregates_.contains(found->second);
  };
  if (followers > 0 ? std::erase_if(queued, is_follower) == 0 : !front.last_seen) known_ = {};
  front.has_more = queued.size() >= most || (front.last_seen && followers < kMostFollowers);
  queued.resize(std::min(queued.size(), most));
  return front;
}

void UnderWay::learn_aggregates(Tables& tables, std::span<const Tables::Queued> queued) {
  KnownAggregates still_queued;
  Ids unknown;
  for (const Tables::Queued& one : queued)
    if (auto entry = known_.extract(one.event))
      still_queued.insert(std::move(entry));
    else
      unknown.push_back(one.event);
  known_ = std::move(still_queued);
  EventCache without_payloads(tables, false);
  for (const Event* event : without_payloads.read(unknown, 0))
    if (event != nullptr) known_.emplace(event->id, aggregate_of(*event));
}

std::vector<Held> UnderWay::first_due(Tables& tables, Id subscription, Timestamp until, std::size_t most) const {
  const auto is_busy = [&](const Held& row) {
    return events_.contains(row.event) || aggregates_.contains(row.aggregate);
  };
  std::vector<Held> due = tables.held_by_time(subscription, until, most);
  if (std::none_of(due.begin(), due.end(), is_busy)) return due;
  if (due.size() == most) due = tables.held_by_time(subscription, until, most + events_.size());
  std::erase_if(due, is_busy);
  due.resize(std::min(due.size(), most));
  return due;
}

bool UnderWay::holds_back(const Held& row) {
  if (!aggregates_.contains(row.aggregate)) return false;
  known_[row.event] = row.aggregate;
  return true;
}

}  // namespace waybill::subscribed
