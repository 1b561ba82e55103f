#pragma once
// Which events a claim takes. This header is internal.

#include <functional>
#include <unordered_map>
#include <utility>

#include "core/internal/aggregate_order.hpp"
#include "core/internal/write_once_table.hpp"
#include "waybill/detail/byte_budget.hpp"
#include "waybill/endpoint.hpp"
#include "waybill/event_repository.hpp"

namespace waybill {

/// Returns whether a scan by due time has skipped so many events (`passed`) for those that it claimed (`taken`) that
/// reading aggregate by aggregate is cheaper. Events with a due time are found in the order of those times, but a claim
/// takes those of one aggregate by rising ids. Where the two differ, the scan meets many that it has to skip.
[[nodiscard]] constexpr bool is_walk_wasteful(std::size_t passed, std::size_t taken) noexcept {
  return passed >= 64 && passed >= 8 * taken;
}

/// For ClaimRequest::newest_first and probe_seed, a store looks at the first so many events of a kind.
inline constexpr std::size_t kMaxEventsSearched = 10'000;
/// Of those, it tries so many of the newest for a claim with `newest_first`.
inline constexpr std::size_t kMaxNewestTried = 32;

/// Returns the places of the probes among these ids of due retries: the newest, and four drawn by chance. Their order
/// is drawn too, since a small claim takes only the first, and the newest event may be a bad one.
[[nodiscard]] std::vector<std::size_t> draw_probes(std::span<const std::int64_t> ids, std::uint64_t seed);

/// Collects the events of one claim, pass by pass; changes nothing. Lives within one call.
///
/// The `Table` holds the events and their indexes. It is that of the in-memory store, or the front of the backlog that
/// a ClaimSelector was offered. MemoryTable describes its members.
template <class Table>
class Selection {
  using IdSet = typename Table::Ids;
  using IdsByTime = typename Table::TimedIds;
  using IdIterator = decltype(std::declval<const IdSet&>().begin());

 public:
  Selection(const Table& table, const ClaimRequest& request, Timestamp now)
      : table_(table), request_(request), now_(now), endpoints_(request.routes), budget_(request) {}

  void take_all(const ClaimShares& shares) {
    const ClaimRestriction::Scope scope = scope_of(request_);
    if (scope == ClaimRestriction::Scope::listed) {
      for (const std::int64_t id : request_.restriction->ids)
        if (table_.fresh().contains(id) && takes_listed(request_, table_.at(id))) taken_.insert(id);
      return;
    }
    take_due(table_.retries(), shares.retries);
    take_due(table_.scheduled(), shares.scheduled);
    if (scope == ClaimRestriction::Scope::all) take_new();
    lending_ = true;
    take_due(table_.retries(), request_.limit);
    take_due(table_.scheduled(), request_.limit);
  }

  [[nodiscard]] bool full() const { return taken_.size() >= request_.limit || budget_.pass().spent(); }
  [[nodiscard]] const IdSet& taken() const { return taken_; }

 private:
  /// Before take_new() `quota` is their share; after it they are lent what is left.
  void take_due(const IdsByTime& candidates, std::size_t quota) {
    lending_ ? budget_.begin_lending() : budget_.begin_share(quota);
    if (&candidates == &table_.retries()) quota = std::min(quota, endpoints_.retries_left());
    if (&candidates == &table_.retries() && request_.probe_seed != 0 && quota != 0) quota -= take_probes(quota);
    const bool follows = &candidates == &table_.scheduled() && request_.ordering == Ordering::aggregate;
    const std::size_t before = taken_.size();
    std::size_t passed = 0;
    bool is_wasteful = false;
    for (const auto& [time, id] : candidates) {
      if (time > now_ || quota == 0 || full()) return;
      if (take(id)) {
        --quota;
      } else if (follows && !taken_.contains(id)) {
        is_wasteful = is_wasteful || is_walk_wasteful(++passed, taken_.size() - before);
        while (is_wasteful && quota != 0 && !full() && take_head_beside(id)) --quota;
      }
    }
  }

  std::size_t take_probes(std::size_t most) {
    std::vector<std::int64_t> due;
    for (const auto& [time, id] : table_.retries()) {
      if (time > now_ || due.size() == kMaxEventsSearched) break;
      due.push_back(id);
    }
    std::size_t count = 0;
    for (const std::size_t at : draw_probes(due, request_.probe_seed))
      if (count < most && !full() && take(due[at])) ++count;
    return count;
  }

  void take_newest() {
    std::size_t tried = 0;
    for (auto id = table_.fresh().rbegin(); id != table_.fresh().rend() && !full() && tried++ < kMaxNewestTried; ++id)
      (void)(request_.ordering == Ordering::aggregate ? take_head_beside(*id) : take(*id));
  }

  /// Takes the next event of this one's aggregate, if that is pending and due.
  bool take_head_beside(std::int64_t id) {
    const Event* head = table_.find(head_of(table_.unsettled_beside(id)));
    if (head == nullptr || head->publish_status != Status::pending) return false;
    const bool takes_new = scope_of(request_) == ClaimRestriction::Scope::all;
    return (head->next_retry_time ? *head->next_retry_time <= now_ : takes_new) && take(head->id);
  }

  void take_new() {
    budget_.begin_new();
    if (request_.newest_first) take_newest();
    if (Ordering::aggregate == request_.ordering) return take_in_order();
    for (const std::int64_t id : table_.fresh()) {
      if (full()) return;
      take(id);
    }
  }

  /// What a walk over all new events would take, without meeting those that are blocked.
  void take_in_order() {
    IdSet followers;
    const auto follow = [&](std::int64_t id) {
      const IdSet& ids = table_.unsettled_beside(id);
      if (const auto next = ids.upper_bound(id); next != ids.end() && table_.fresh().contains(*next))
        followers.insert(*next);
    };
    for (const std::int64_t id : taken_) follow(id);
    const IdSet none;
    const IdSet& behind_dead = request_.dead_head == DeadHead::block ? none : table_.fresh_behind_dead();
    for (std::int64_t last = 0; !full();) {
      std::optional<std::int64_t> first;
      for (const IdSet* ids : {&table_.fresh_heads(), &behind_dead, &std::as_const(followers)})
        if (const auto next = ids->upper_bound(last); next != ids->end())
          first = std::min(*next, first.value_or(*next));
      if (!first) return;
      last = *first;
      if (take(last)) follow(last);
    }
  }

  bool take(std::int64_t id) {
    if (taken_.contains(id)) return false;
    const Event& event = table_.at(id);
    if (!request_.partitions.has(event.aggregate_id)) return false;
    endpoints_.ask_for_retries(event.publish_status == Status::failed);
    if (!accepts(request_.routes, event.publish_channel, event.topic) || !endpoints_.allows(event)) return false;
    if (request_.ordering == Ordering::aggregate && head_of(table_.unsettled_beside(id)) != id) return false;
    if (request_.ordering == Ordering::aggregate && was_overtaken(event)) return false;
    endpoints_.take();
    budget_.take(table_.bytes_of(event));
    taken_.insert(id);
    return true;
  }

  /// Returns whether the event had a time to wait for, and a later one of its aggregate is being delivered meanwhile.
  bool was_overtaken(const Event& event) {
    if (event.publish_status != Status::pending || !event.next_retry_time) return false;
    if (is_delivered_unclaimed(request_, event.aggregate_type, event.aggregate_id)) return true;
    if (!last_leased_) last_leased_ = table_.last_leased_by_aggregate();
    const auto leased = last_leased_->find(&table_.unsettled_beside(event.id));
    return leased != last_leased_->end() && leased->second > event.id;
  }

  /// Returns the event of the aggregate that this claim may take next, or 0.
  std::int64_t head_of(const IdSet& ids) {
    auto run = runs_.find(&ids);
    if (run == runs_.end()) {
      const std::int64_t first = lowest_id_of(ids);
      if (first == 0 || !is_scheduled(table_.at(first))) return first;
      std::vector<OrderKey> events;
      for (const std::int64_t id : ids)
        if (!taken_.contains(id) && !is_passed(id)) events.push_back(order_key_of(table_.at(id), request_.dead_head));
      run = runs_.emplace(&ids, ids_in_order(events)).first;
      keep_rising(run->second, std::less{});
      std::reverse(run->second.begin(), run->second.end());
    }
    std::vector<std::int64_t>& rest = run->second;
    while (!rest.empty() && taken_.contains(rest.back())) rest.pop_back();
    return rest.empty() ? 0 : rest.back();
  }

  /// The first unsettled event of the aggregate that is neither in this claim nor a dead one to be passed. Within a
  /// claim it only moves on, so its place is kept.
  std::int64_t lowest_id_of(const IdSet& ids) {
    if (const std::int64_t first = *ids.begin(); !taken_.contains(first) && !is_passed(first)) return first;
    IdIterator& head = heads_.try_emplace(&ids, ids.begin()).first->second;
    while (head != ids.end() && (taken_.contains(*head) || is_passed(*head))) ++head;
    return head == ids.end() ? 0 : *head;
  }

  [[nodiscard]] bool is_passed(std::int64_t id) const {
    return request_.dead_head == DeadHead::skip && is_dead(table_.at(id));
  }

  const Table& table_;
  const ClaimRequest& request_;
  Timestamp now_;
  EndpointQuota endpoints_;
  ClaimBudget budget_;
  bool lending_{false};
  IdSet taken_;
  std::unordered_map<const IdSet*, IdIterator> heads_;
  /// For each aggregate in which this claim has come to a scheduled event, the events that it may still take, the last
  /// one first.
  std::unordered_map<const IdSet*, std::vector<std::int64_t>> runs_;
  std::optional<std::unordered_map<const IdSet*, std::int64_t>> last_leased_;
};

}  // namespace waybill
