// Implements AggregateOrderCheck, which keeps the events of each aggregate in order when several relays claim from one
// database server. An event may be claimed only if no earlier event of its aggregate blocks it.
//
// A claim first finds "candidates": due events that are not locked yet. For each of their aggregates it then reads the
// "prefix", which is the ids of the aggregate's first unfinished events, without those that are scheduled for later. A
// candidate may be claimed only if it is the next id of that prefix. Otherwise that id is remembered as the aggregate's
// "blocker". The prefixes are read without locks, because SKIP LOCKED would hide an earlier event that another relay is
// claiming.

#include "sql/remote/remote_order.hpp"

#include <algorithm>

namespace waybill::remote {

using backends::Hold;

void AggregateOrderCheck::begin_claim(const ClaimRequest& request, Timestamp now) {
  scheduled_order_.begin_claim(request, now);
  dead_head_blocks_ = request.dead_head == DeadHead::block;
  claimed_ids_by_aggregate_.clear();
}

// A prefix must be long enough for the aggregate's candidates, for the events that this claim has taken already, and
// for one more that may block them. The events that were taken are removed from it afterwards.
//
// The prefix of an aggregate is not read while its known blocker remains, since thousands of events may wait behind it.
void AggregateOrderCheck::read_unfinished_prefixes(const Candidates& candidates) {
  const std::unordered_set<std::int64_t> unresolved = unresolved_blockers(candidates);
  unfinished_prefixes_.clear();
  holding_.forget_rows();
  std::map<std::string_view, std::vector<PrefixesByAggregate::value_type*>> by_type;
  for (const Candidate& one : candidates) {
    if (!one.is_in_own_partitions) continue;
    const auto known = blocker_id_by_aggregate_.find(one.aggregate);
    if (known != blocker_id_by_aggregate_.end() && id_before_(known->second, one.id) &&
        unresolved.contains(known->second))
      continue;
    const auto [entry, is_first] =
        unfinished_prefixes_.try_emplace(one.aggregate, UnfinishedPrefix{.last_candidate_id = one.id});
    if (is_first) by_type[one.aggregate.first].push_back(&*entry);
  }
  for (const Candidate& one : candidates)
    if (const auto found = unfinished_prefixes_.find(one.aggregate); found != unfinished_prefixes_.end()) {
      ++found->second.length;
      found->second.last_candidate_id = std::max(found->second.last_candidate_id, one.id, id_before_);
    }
  for (auto& [aggregate, prefix] : unfinished_prefixes_)
    if (const auto taken = claimed_ids_by_aggregate_.find(aggregate); taken != claimed_ids_by_aggregate_.end())
      prefix.length += taken->second.size();
  for (auto& [type, prefixes] : by_type) read_prefixes_in_one_query(prefixes);
  put_prefixes_in_order(candidates);
}

void AggregateOrderCheck::put_prefixes_in_order(const Candidates& candidates) {
  const auto is_candidate = [&](std::int64_t id) {
    return std::ranges::find(candidates, id, &Candidate::id) != candidates.end();
  };
  const auto is_taken = [&](const Candidate::AggregateKey& aggregate, std::int64_t id) {
    const auto taken = claimed_ids_by_aggregate_.find(aggregate);
    return taken != claimed_ids_by_aggregate_.end() && taken->second.contains(id);
  };
  std::map<Candidate::AggregateKey, std::vector<std::int64_t>> with_scheduled;
  for (auto& [aggregate, prefix] : unfinished_prefixes_) {
    holding_.sort_by_id(prefix.events);
    for (const OrderKey& event : prefix.events) {
      if (is_taken(aggregate, event.id)) continue;
      // The order beyond it matters only if this claim may take all that stands before it.
      prefix.reaches_scheduled = event.is_scheduled && std::ranges::all_of(prefix.ids, is_candidate);
      if (event.is_scheduled) break;
      prefix.ids.push_back(event.id);
    }
    if (prefix.reaches_scheduled) with_scheduled.try_emplace(aggregate);
  }
  scheduled_order_.read(with_scheduled);
  for (auto& [aggregate, ids] : with_scheduled) {
    std::erase_if(ids, [&, &own = aggregate](std::int64_t id) { return is_taken(own, id); });
    keep_rising(ids, id_before_);
    // The ids must rise from those that the claim has taken, too.
    if (const auto taken = claimed_ids_by_aggregate_.find(aggregate); taken != claimed_ids_by_aggregate_.end())
      if (!ids.empty() && id_before_(ids.front(), std::ranges::max(taken->second, id_before_))) ids.clear();
    unfinished_prefixes_.at(aggregate).ids = std::move(ids);
  }
}

std::optional<std::int64_t> AggregateOrderCheck::next_among_scheduled(const Candidate::AggregateKey& aggregate) const {
  const auto found = unfinished_prefixes_.find(aggregate);
  if (found == unfinished_prefixes_.end() || !found->second.reaches_scheduled) return std::nullopt;
  const UnfinishedPrefix& prefix = found->second;
  return prefix.next_index < prefix.ids.size() ? std::optional(prefix.ids[prefix.next_index]) : std::nullopt;
}

// Reads the prefixes of several aggregates of one type. The query `unsettled` returns the aggregate_id and the id of
// their unfinished events up to the last candidate, in no order. It has one LIMIT for all of them, and if it reaches
// that, any event may be missing. The aggregates are then read again in two halves.
void AggregateOrderCheck::read_prefixes_in_one_query(std::span<PrefixesByAggregate::value_type*> prefixes) {
  prefixes = read_prefixes_by_state(prefixes);
  if (prefixes.empty()) return;
  constexpr std::size_t kRowsPerStatement = 250;  // Reading so many costs about as much as a statement.
  constexpr std::size_t kScheduledPerAggregate = 2;
  std::size_t most = kRowsPerStatement;
  std::int64_t last = prefixes.front()->second.last_candidate_id;
  std::map<std::string_view, UnfinishedPrefix*> by_id;
  for (PrefixesByAggregate::value_type* one : prefixes) {
    most += one->second.length + kScheduledPerAggregate;
    last = std::max(last, one->second.last_candidate_id, id_before_);
    one->second.events.clear();
    by_id.emplace(one->first.second, &one->second);
  }
  Statement& query = statements_.named_list("unsettled", by_id.size()).add(prefixes.front()->first.first);
  query.add_list(by_id, [](const auto& one) { return one.first; }).add_id(last).add(dead_head_blocks_, most);
  std::size_t count = 0;
  std::size_t scheduled = 0;
  for (const Query row(query); row->next(); ++count)
    if (const Hold hold = backends::hold_of(*row, 2); hold == Hold::none)
      ++scheduled;
    else if (const auto found = by_id.find(row->text(0)); found != by_id.end())
      found->second->events.push_back({.id = row->integer(1), .is_scheduled = hold == Hold::due});
  if (count < most) return;
  // Nobody knows how many more the limit has hidden.
  if (scheduled > count / 2) holding_.count_passed(holding_.most_passed());
  prefixes = read_prefixes_by_state(prefixes);
  if (prefixes.empty()) return;
  if (prefixes.size() == 1) return read_one_aggregate_prefix(prefixes.front()->first, prefixes.front()->second);
  read_prefixes_in_one_query(prefixes.first(prefixes.size() / 2));
  read_prefixes_in_one_query(prefixes.subspan(prefixes.size() / 2));
}

auto AggregateOrderCheck::read_prefixes_by_state(std::span<PrefixesByAggregate::value_type*> prefixes)
    -> std::span<PrefixesByAggregate::value_type*> {
  if (!holding_.reads_by_state()) return prefixes;
  const auto is_unknown = [&](PrefixesByAggregate::value_type* one) {
    auto& [aggregate, prefix] = *one;
    const std::vector<OrderKey>* events = holding_.of(aggregate.first, aggregate.second, prefix.last_candidate_id);
    if (events != nullptr)
      prefix.events.assign(events->begin(),
                           std::ranges::upper_bound(*events, prefix.last_candidate_id, id_before_, &OrderKey::id));
    return events == nullptr;
  };
  return {prefixes.begin(), std::partition(prefixes.begin(), prefixes.end(), is_unknown)};
}

// Reads the prefix of an aggregate that has too many unfinished events to read them all. On MySQL the query is a UNION
// of three parts, one for each status, and each part has its own parameters and LIMIT. So only the first `length` ids
// of the sorted result are certain to have no event missing between them. PostgreSQL's query has only the first part.
void AggregateOrderCheck::read_one_aggregate_prefix(const Candidate::AggregateKey& aggregate,
                                                    UnfinishedPrefix& prefix) {
  Statement& query = statements_.named("first_unsettled");
  const auto add_part = [&](auto... more) {
    query.add(aggregate.first, aggregate.second, aggregate.second)
        .add_id(prefix.last_candidate_id)
        .add(more..., prefix.length);
  };
  add_part(dead_head_blocks_);  // Failed events, and then those in progress and the pending ones.
  add_part();
  add_part();
  prefix.events = rows_of(query, [](const Statement& row) {
    return OrderKey{.id = row.integer(0), .is_scheduled = backends::hold_of(row, 1) == Hold::due};
  });
  holding_.sort_by_id(prefix.events);
  if (prefix.events.size() > prefix.length) prefix.events.resize(prefix.length);
}

// Returns the remembered blockers of the candidates' aggregates that still block. One that this claim has taken does
// not.
std::unordered_set<std::int64_t> AggregateOrderCheck::unresolved_blockers(const Candidates& candidates) {
  std::set<std::int64_t> ids;
  for (const Candidate& one : candidates) {
    const auto known = blocker_id_by_aggregate_.find(one.aggregate);
    if (known == blocker_id_by_aggregate_.end()) continue;
    const auto taken = claimed_ids_by_aggregate_.find(one.aggregate);
    if (taken == claimed_ids_by_aggregate_.end() || !taken->second.contains(known->second)) ids.insert(known->second);
  }
  std::unordered_set<std::int64_t> unresolved;
  if (ids.empty()) return unresolved;
  Statement& query = statements_.named_list("unsettled_rows", ids.size()).add_list(ids).add(dead_head_blocks_);
  for (const Query row(query); row->next();)
    if (backends::hold_of(*row, 1) != Hold::due) unresolved.insert(row->integer(0));
  return unresolved;
}

bool AggregateOrderCheck::may_claim(const Candidate& one, bool open) {
  constexpr std::size_t kMostBlockers = 100'000;  // They take about 20 MB. A forgotten one is found again.
  const auto found = unfinished_prefixes_.find(one.aggregate);
  if (found == unfinished_prefixes_.end()) return false;  // No prefix was read, as when its blocker remains.
  UnfinishedPrefix& prefix = found->second;
  if (prefix.next_index == prefix.ids.size()) return false;
  if (open && prefix.ids[prefix.next_index] == one.id) {
    ++prefix.next_index;
    return true;
  }
  if (prefix.reaches_scheduled) return false;
  if (blocker_id_by_aggregate_.size() == kMostBlockers) blocker_id_by_aggregate_.clear();
  blocker_id_by_aggregate_[one.aggregate] = prefix.ids[prefix.next_index];
  return false;
}

void AggregateOrderCheck::drop_events_after_gaps(const std::vector<const Candidate*>& chosen,
                                                 std::vector<Event>& locked) const {
  std::unordered_set<std::int64_t> got;
  for (const Event& event : locked) got.insert(event.id);
  std::map<Candidate::AggregateKey, std::int64_t> missing;
  for (const Candidate* one : chosen) {
    if (got.contains(one->id)) continue;
    std::int64_t& first = missing.try_emplace(one->aggregate, one->id).first->second;
    first = std::min(first, one->id, id_before_);
  }
  std::erase_if(locked, [&](const Event& event) {
    const auto gap = missing.find({event.aggregate_type, event.aggregate_id});
    return gap != missing.end() && id_before_(gap->second, event.id);
  });
}

}  // namespace waybill::remote
