#include "remote/remote_order.hpp"

#include <algorithm>

namespace waybill::remote {

void OrderCheck::begin_claim(DeadHead dead_head) {
  dead_blocks_ = dead_head == DeadHead::block;
  taken_.clear();
}

// An aggregate that still waits for what it waited for before gets no front: thousands of followers may stand in it.
void OrderCheck::read_fronts(const Candidates& candidates) {
  const std::unordered_set<std::int64_t> standing = standing_blockers(candidates);
  fronts_.clear();
  std::map<std::string_view, std::vector<Fronts::value_type*>> by_type;
  for (const Candidate& one : candidates) {
    if (!one.ours) continue;
    const auto known = blockers_.find(one.aggregate);
    if (known != blockers_.end() && id_before_(known->second, one.id) && standing.contains(known->second)) continue;
    const auto [entry, is_first] = fronts_.try_emplace(one.aggregate, Front{.last = one.id});
    if (is_first) by_type[one.aggregate.first].push_back(&*entry);
  }
  for (const Candidate& one : candidates)
    if (const auto found = fronts_.find(one.aggregate); found != fronts_.end()) {
      ++found->second.length;
      found->second.last = std::max(found->second.last, one.id, id_before_);
    }
  for (auto& [aggregate, front] : fronts_)
    if (const auto taken = taken_.find(aggregate); taken != taken_.end()) front.length += taken->second.size();
  for (const auto& [type, fronts] : by_type) read_together(fronts);
  for (auto& [aggregate, front] : fronts_) {
    std::sort(front.ids.begin(), front.ids.end(), id_before_);
    if (const auto taken = taken_.find(aggregate); taken != taken_.end())
      std::erase_if(front.ids, [&](std::int64_t id) { return taken->second.contains(id); });
  }
}

// A statement has one limit for all its aggregates, and if it reaches that, any event may be missing.
void OrderCheck::read_together(std::span<Fronts::value_type* const> fronts) {
  constexpr std::size_t kRowsPerStatement = 250;  // Reading so many costs about as much as a statement.
  std::size_t most = kRowsPerStatement;
  std::int64_t last = fronts.front()->second.last;
  std::map<std::string_view, Front*> by_id;
  for (Fronts::value_type* one : fronts) {
    most += one->second.length;
    last = std::max(last, one->second.last, id_before_);
    one->second.ids.clear();
    by_id.emplace(one->first.second, &one->second);
  }
  Statement& look = statements_.named_list("unsettled", by_id.size()).add(fronts.front()->first.first);
  look.add_list(by_id, [](const auto& one) { return one.first; }).add_id(last).add(dead_blocks_, most);
  std::size_t count = 0;
  for (const Query row(look); row->next(); ++count)
    if (const auto found = by_id.find(row->text(0)); found != by_id.end())
      found->second->ids.push_back(row->integer(1));
  if (count < most) return;
  if (fronts.size() == 1) return read_alone(fronts.front()->first, fronts.front()->second);
  read_together(fronts.first(fronts.size() / 2));
  read_together(fronts.subspan(fronts.size() / 2));
}

void OrderCheck::read_alone(const Candidate::AggregateKey& aggregate, Front& front) {
  Statement& look = statements_.named("first_unsettled");
  const auto add_part = [&](auto... more) {
    look.add(aggregate.first, aggregate.second, aggregate.second).add_id(front.last).add(more..., front.length);
  };
  add_part(dead_blocks_);  // Failed events, and then those in progress and the pending ones.
  add_part();
  add_part();
  front.ids = integers(look);
  std::sort(front.ids.begin(), front.ids.end(), id_before_);
  if (front.ids.size() > front.length) front.ids.resize(front.length);  // Beyond that, a status may have gaps.
}

std::unordered_set<std::int64_t> OrderCheck::standing_blockers(const Candidates& candidates) {
  std::set<std::int64_t> ids;
  for (const Candidate& one : candidates) {
    const auto known = blockers_.find(one.aggregate);
    if (known == blockers_.end()) continue;
    const auto taken = taken_.find(one.aggregate);
    if (taken == taken_.end() || !taken->second.contains(known->second)) ids.insert(known->second);
  }
  std::unordered_set<std::int64_t> standing;
  if (ids.empty()) return standing;
  Statement& look = statements_.named_list("unsettled_rows", ids.size()).add_list(ids).add(dead_blocks_);
  for (const Query row(look); row->next();) standing.insert(row->integer(0));
  return standing;
}

bool OrderCheck::may_go(const Candidate& one, bool open) {
  constexpr std::size_t kMostBlockers = 100'000;  // So many take about 20 MB. Beyond, all are found again.
  const auto found = fronts_.find(one.aggregate);
  if (found == fronts_.end()) return false;  // The aggregate waits as before.
  Front& front = found->second;
  if (front.at == front.ids.size()) return false;
  if (open && front.ids[front.at] == one.id) {
    ++front.at;
    return true;
  }
  if (blockers_.size() == kMostBlockers) blockers_.clear();
  blockers_[one.aggregate] = front.ids[front.at];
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
