#include "sql/claim/scheduled_order.hpp"

#include <algorithm>
#include <limits>
#include <set>

namespace waybill::backends {
namespace {

constexpr std::size_t kSmallestKnownAggregate = 200;
/// These two bound the memory.
constexpr std::size_t kMostKnownAggregates = 1000;
constexpr std::size_t kMostKnownIds = 10'000;
/// An order is kept for a second, and beyond that for many times as long as it takes to read.
constexpr Duration kLifetimePerEvent{50};
/// One statement for several aggregates reads at most so many rows for each.
constexpr std::size_t kRowsPerAggregate = 64;

}  // namespace

void ScheduledOrder::begin_claim(const ClaimRequest& request, Timestamp now) {
  request_ = &request;
  now_ = now;
  std::erase_if(known_,
                [&](const auto& one) { return std::chrono::abs(now - one.second.read_at) >= one.second.lifetime; });
}

void ScheduledOrder::read(std::map<AggregateKey, Ids>& aggregates, const Ids* new_ids) {
  drop_ended_events(aggregates);
  std::vector<Wanted*> unknown;
  for (Wanted& one : aggregates) {
    const auto known = known_.find(one.first);
    if (known == known_.end()) {
      unknown.push_back(&one);
      continue;
    }
    const std::deque<std::int64_t>& ids = known->second.ids;
    one.second.assign(ids.begin(), ids.begin() + static_cast<std::ptrdiff_t>(std::min(ids.size(), most_ids())));
  }
  for (std::span<Wanted* const> rest(unknown); !rest.empty();) {
    std::size_t count = 1;
    while (count < std::min(rest.size(), kMaxListPlaceholders) && rest[count]->first.first == rest[0]->first.first)
      ++count;
    const std::span<Wanted* const> part = rest.first(count);
    rest = rest.subspan(count);
    if (!holding_.reads_by_state() &&
        read_by_aggregate(part, holding_.most_passed() + count * kRowsPerAggregate, new_ids))
      continue;
    for (Wanted* const& one : part)
      if (const std::vector<OrderKey>* events = holding_.of(one->first.first, one->first.second, std::nullopt))
        set_order(*one, *events);
      else
        read_by_aggregate({&one, 1}, std::numeric_limits<std::int32_t>::max(), new_ids);
  }
}

// Makes the known order of each of these aggregates begin with an event that still holds it. The statement looks at
// more events each time, since the last claim may have taken one or a whole batch.
void ScheduledOrder::drop_ended_events(const std::map<AggregateKey, Ids>& aggregates) {
  std::vector<std::deque<std::int64_t>*> unsure;
  for (const Wanted& one : aggregates)
    if (const auto known = known_.find(one.first); known != known_.end()) unsure.push_back(&known->second.ids);
  if (unsure.empty()) return;
  for (std::size_t count = 4; !unsure.empty(); count *= 8) {
    Ids asked;
    for (const auto* ids : unsure)
      for (std::size_t at = 0; at < std::min(count, ids->size()); ++at) asked.push_back((*ids)[at]);
    std::set<std::int64_t> holding;
    in_parts(asked, [&](std::span<const std::int64_t> part) {
      Statement& query = statements_.named_list("unsettled_rows", part.size()).add_now().add_list(part);
      for (const Query row(query.add(request_->dead_head == DeadHead::block)); row->next();)
        holding.insert(row->integer(0));
    });
    std::erase_if(unsure, [&](std::deque<std::int64_t>* ids) {
      for (std::size_t at = 0; at < count && !ids->empty(); ++at, ids->pop_front())
        if (holding.contains(ids->front())) return true;
      return ids->empty();
    });
  }
  std::erase_if(known_, [](const auto& one) { return one.second.ids.empty(); });
}

bool ScheduledOrder::read_by_aggregate(std::span<Wanted* const> aggregates, std::size_t most_rows, const Ids* new_ids) {
  const bool dead_events_block = request_->dead_head == DeadHead::block;
  const auto& [type, first] = aggregates.front()->first;
  std::map<std::string_view, std::vector<OrderKey>> events;
  for (const Wanted* one : aggregates) events.try_emplace(one->first.second);
  Statement* query = nullptr;
  if (statements_.driver().list_places) {
    // Ids are signed on PostgreSQL, and unsigned on MySQL.
    const std::int64_t highest = statements_.driver().id_before(-1, 0) ? std::numeric_limits<std::int64_t>::max() : -1;
    query = &statements_.named_list("unsettled", events.size()).add(type);
    query->add_list(events, [](const auto& one) { return one.first; })
        .add_id(highest)
        .add(dead_events_block, most_rows);
  } else {
    query = &statements_.named(new_ids != nullptr ? "held_and_new" : "unsettled");
    query->add(now_, type, first, dead_events_block, most_rows);
    if (new_ids != nullptr) query->add_list(*new_ids);
  }
  std::size_t count = 0;
  std::size_t later = 0;
  for (const Query row(query->streamed()); row->next(); ++count)
    if (const Hold hold = hold_of(*row, 2); hold == Hold::none)
      ++later;
    else if (const auto found = events.find(row->text(0)); found != events.end())
      found->second.push_back(order_key(row->integer(1), hold, row->time(3), request_->dead_head));
  if (count == most_rows) {
    if (later > count / 2) holding_.count_passed(holding_.most_passed());
    return false;
  }
  for (Wanted* one : aggregates) {
    std::vector<OrderKey>& own = events.at(one->first.second);
    holding_.sort_by_id(own);
    set_order(*one, own);
  }
  return true;
}

void ScheduledOrder::set_order(Wanted& aggregate, std::span<const OrderKey> events) {
  Ids ids = ids_in_order(events);
  ids.resize(std::min(ids.size(), std::max(kMostKnownIds, most_ids())));
  if (ids.size() >= kSmallestKnownAggregate && known_.size() < kMostKnownAggregates) {
    const Duration lifetime = std::max<Duration>(std::chrono::seconds{1}, kLifetimePerEvent * std::ssize(events));
    known_[aggregate.first] = {{ids.begin(), ids.end()}, now_, lifetime};
  }
  ids.resize(std::min(ids.size(), most_ids()));
  aggregate.second = std::move(ids);
}

}  // namespace waybill::backends
