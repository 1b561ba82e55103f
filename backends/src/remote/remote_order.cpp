#include "remote/remote_order.hpp"

#include <algorithm>
#include <set>

namespace waybill::remote {

void OrderCheck::begin_claim(DeadHead dead_head) {
  skips_dead_ = dead_head == DeadHead::skip;
  taken_.clear();
}

// An aggregate that still waits for what it waited for before gets no front: thousands of followers may stand in it.
void OrderCheck::read_fronts(const Candidates& candidates) {
  const std::unordered_set<std::int64_t> standing = standing_blockers(candidates);
  fronts_.clear();
  std::map<std::string_view, std::vector<std::string_view>> by_type;
  std::int64_t last = 0;
  for (const Candidate& one : candidates) {
    if (!one.ours) continue;
    last = std::max(last, one.id, id_before_);
    const auto known = blockers_.find(one.aggregate);
    if (known != blockers_.end() && id_before_(known->second, one.id) && standing.contains(known->second)) continue;
    if (fronts_.try_emplace(one.aggregate).second) by_type[one.aggregate.first].push_back(one.aggregate.second);
  }
  for (const auto& [type, ids] : by_type) {
    Statement& look = statements_.named_list("unsettled", ids.size());
    for (const Query row(look.add(type).add_list(ids).add_id(last)); row->next();)
      fronts_[{std::string(type), std::string(row->text(0))}].events.push_back({row->integer(1), row->integer(2) != 0});
  }
  for (auto& [key, front] : fronts_)
    std::sort(front.events.begin(), front.events.end(),
              [&](Unsettled a, Unsettled b) { return id_before_(a.id, b.id); });
}

std::unordered_set<std::int64_t> OrderCheck::standing_blockers(const Candidates& candidates) {
  std::set<std::int64_t> ids;
  for (const Candidate& one : candidates)
    if (const auto known = blockers_.find(one.aggregate); known != blockers_.end()) ids.insert(known->second);
  std::unordered_set<std::int64_t> standing;
  if (ids.empty()) return standing;
  for (const Query row(statements_.named_list("unsettled_rows", ids.size()).add_list(ids)); row->next();)
    if (blocks({row->integer(0), row->integer(1) != 0})) standing.insert(row->integer(0));
  return standing;
}

bool OrderCheck::may_go(const Candidate& one, bool open) {
  constexpr std::size_t kMostBlockers = 100'000;  // So many take about 20 MB. Beyond, all are found again.
  const auto found = fronts_.find(one.aggregate);
  if (found == fronts_.end()) return false;  // The aggregate waits as before.
  auto& [events, at] = found->second;
  while (at < events.size() && !blocks(events[at])) ++at;
  if (at == events.size()) return false;
  if (open && events[at].id == one.id) {
    ++at;
    return true;
  }
  if (blockers_.size() == kMostBlockers) blockers_.clear();
  blockers_[one.aggregate] = events[at].id;
  return false;
}

void OrderCheck::drop_followers(const std::vector<const Candidate*>& chosen, std::vector<Event>& locked) const {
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
