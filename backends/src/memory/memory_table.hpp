#pragma once
// The event table of the in-memory store, with the indexes in which claims find their events.
//
// An event is "unsettled" or "unfinished" until it has succeeded or is cancelled. It is "fresh" or "new" if it is
// pending without a due time, and "dead" if it has failed and will not be retried.

#include <algorithm>
#include <optional>
#include <string>
#include <unordered_map>
#include <utility>

#include "core/internal/wait.hpp"
#include "memory/id_set.hpp"
#include "memory/memory_drop_order.hpp"
#include "waybill/detail/byte_budget.hpp"
#include "waybill/lifecycle.hpp"

namespace waybill {

/// Holds the events, and indexes them by state, due time and aggregate. Rows change only through its methods, which
/// keep the indexes up to date. Unlike in an SQL table, no row is ever marked as deleted.
class MemoryTable {
  using Aggregates = std::unordered_map<std::string, IdSet>;

 public:
  using Ids = IdSet;
  using TimedIds = IdsByTime;

  /// An event keeps its address for as long as its row exists, in the table or outside.
  struct Row {
    Event event;
    /// The event's entry in unfinished_by_aggregate_, or null if it has no place in its aggregate.
    Aggregates::value_type* aggregate{nullptr};
  };

  void insert(std::unique_ptr<Row> row) {
    const std::int64_t id = row->event.id;
    update_indexes(rows_.insert(id, std::move(row)));
  }

  std::unique_ptr<Row> take(std::int64_t id) {
    Row& row = rows_.at(id);
    index_state(row.event, false);
    if (!is_final(row.event.publish_status)) drop_order_.update_event(row.event, false);
    index_aggregate(row, false);
    return rows_.take(id);
  }

  /// Lets `change` change the event, and returns the event if that returns true. It returns null for an unknown id too.
  template <class Change>
  const Event* update(std::int64_t id, Change change) {
    Row* row = rows_.find(id);
    if (row == nullptr) return nullptr;
    index_state(row->event, false);
    const bool is_changed = change(row->event);
    update_indexes(*row);
    return is_changed ? &row->event : nullptr;
  }

  /// Call it before a claim. Gives the scheduled events that are due by now their places in their aggregates, and takes
  /// those back that a clock which was set back has made early again.
  void order_as_of(Timestamp now) {
    const Timestamp before = std::exchange(ordered_as_of_, now);
    for (auto one = scheduled_.upper_bound({std::min(before, now), INT64_MAX});
         one != scheduled_.end() && (*one).first <= std::max(before, now); ++one) {
      Row& row = rows_.at((*one).second);
      index_aggregate(row, holds_aggregate(row.event, now));
    }
  }

  void set_claim_time(std::int64_t id, Timestamp time) { rows_.at(id).event.last_publish_time = time; }
  /// No index covers a finished event, so it may be changed in place as long as it stays finished.
  [[nodiscard]] Event& finished_at(std::int64_t id) { return rows_.at(id).event; }

  [[nodiscard]] const IdSet& ids() const { return rows_.ids(); }
  [[nodiscard]] const Event& at(std::int64_t id) const { return rows_.at(id).event; }
  [[nodiscard]] static std::size_t bytes_of(const Event& event) { return content_bytes(event); }
  /// Returns null for an id that no row has.
  [[nodiscard]] const Event* find(std::int64_t id) const {
    const Row* row = rows_.find(id);
    return row == nullptr ? nullptr : &row->event;
  }

  [[nodiscard]] const IdSet& fresh() const { return fresh_; }
  /// These two serve claims that keep each aggregate's order. They return the new events that are the first unfinished
  /// ones of their aggregates or may pass a scheduled one, and those whose unfinished predecessor is dead.
  [[nodiscard]] const IdSet& fresh_heads() const { return fresh_heads_; }
  [[nodiscard]] const IdSet& fresh_behind_dead() const { return fresh_behind_dead_; }
  [[nodiscard]] const IdsByTime& scheduled() const { return scheduled_; }
  [[nodiscard]] const IdsByTime& retries() const { return retries_; }
  [[nodiscard]] const IdsByTime& leases() const { return leases_; }
  [[nodiscard]] const IdSet& dead() const { return dead_; }
  [[nodiscard]] const IdSet& waiting() const { return waiting_; }
  /// Returns the unsettled events that hold this event's aggregate, as of order_as_of(). It must be one of them.
  [[nodiscard]] const IdSet& unsettled_beside(std::int64_t id) const { return rows_.at(id).aggregate->second; }
  /// Returns the last event in progress of each aggregate that has one, by the aggregate's unsettled_beside().
  [[nodiscard]] std::unordered_map<const IdSet*, std::int64_t> last_leased_by_aggregate() const {
    std::unordered_map<const IdSet*, std::int64_t> last;
    for (const auto [until, id] : leases_) last[&unsettled_beside(id)] = std::max(last[&unsettled_beside(id)], id);
    return last;
  }
  [[nodiscard]] std::size_t unsettled_count() const { return waiting_.size() + leases_.size(); }
  /// Returns the earliest time of a retry or a delayed event that is later than `time`.
  [[nodiscard]] std::optional<Timestamp> first_due_after(Timestamp time) const {
    std::optional<Timestamp> first;
    for (const IdsByTime* times : {&retries_, &scheduled_})
      if (const auto found = times->upper_bound({time, INT64_MAX}); found != times->end())
        first = std::min(first.value_or(Timestamp::max()), (*found).first);
    return first;
  }

  void set_drop_order(std::vector<RoutePattern> classes) {
    drop_order_.reset(std::move(classes));
    for (const std::int64_t id : ids()) drop_order_.update_event(at(id), !is_final(at(id).publish_status));
  }
  /// Returns the event that a full store drops next. At least one event must be waiting.
  [[nodiscard]] MemoryDropOrder::EventToDrop next_to_drop() const { return drop_order_.next_to_drop(waiting_); }

  /// If it is set, it collects the ids of the rows that come, go or change their state.
  std::optional<IdSet> changed_ids;

 private:
  template <class Key>
  static void set_membership(id_blocks::Set<Key>& set, std::type_identity_t<Key> key, bool present) {
    if (present)
      set.insert(key);
    else
      set.erase(key);
  }

  /// Call it when the row is new or has been changed.
  void update_indexes(Row& row) {
    index_state(row.event, true);
    const bool is_unsettled = !is_final(row.event.publish_status);
    drop_order_.update_event(row.event, is_unsettled);
    index_aggregate(row, is_unsettled && holds_aggregate(row.event, ordered_as_of_));
  }

  /// Adds the row to the indexes its state belongs in, or takes it out.
  void index_state(const Event& event, bool present) {
    if (changed_ids) changed_ids->insert(event.id);
    switch (event.publish_status) {
      case Status::pending:
        if (event.next_retry_time)
          set_membership(scheduled_, {*event.next_retry_time, event.id}, present);
        else
          set_membership(fresh_, event.id, present);
        set_membership(waiting_, event.id, present);
        break;
      case Status::failed:
        if (is_dead(event))
          set_membership(dead_, event.id, present);
        else
          set_membership(retries_, {*event.next_retry_time, event.id}, present);
        set_membership(waiting_, event.id, present);
        break;
      case Status::in_progress:
        set_membership(leases_, {event.lock_until.value(), event.id}, present);
        break;
      case Status::succeeded:
      case Status::cancelled:
        break;
    }
  }

  /// Adds the event to its aggregate's set of unfinished events, or takes it out. That can change whether it or the
  /// next event of the aggregate is a head, so both are checked again.
  void index_aggregate(Row& row, bool is_unsettled) {
    const Event& event = row.event;
    if (row.aggregate == nullptr && !is_unsettled) return;
    if (row.aggregate == nullptr) {
      aggregate_key_scratch_.assign(event.aggregate_type)
          .append(1, '\0')
          .append(event.aggregate_id);  // Neither may hold a NUL.
      row.aggregate = &*unfinished_by_aggregate_.try_emplace(aggregate_key_scratch_).first;
    }
    auto& [key, ids] = *row.aggregate;
    set_membership(ids, event.id, is_unsettled);
    update_head_indexes(ids, event.id);
    if (const auto next = ids.upper_bound(event.id); next != ids.end()) update_head_indexes(ids, *next);
    if (!is_unsettled) row.aggregate = nullptr;
    if (ids.empty()) unfinished_by_aggregate_.erase(unfinished_by_aggregate_.find(key));
  }

  void update_head_indexes(const IdSet& aggregate, std::int64_t id) {
    const bool is_fresh = aggregate.contains(id) && fresh_.contains(id);
    const bool is_head = is_fresh && (*aggregate.begin() == id || is_scheduled(at(*--aggregate.lower_bound(id))));
    set_membership(fresh_heads_, id, is_head);
    set_membership(fresh_behind_dead_, id, is_fresh && !is_head && dead_.contains(*--aggregate.lower_bound(id)));
  }

  IdMap<Row> rows_;
  MemoryDropOrder drop_order_;
  Timestamp ordered_as_of_{Timestamp::min()};
  IdSet fresh_;  ///< Pending events without a due time.
  IdSet dead_;
  IdSet fresh_heads_;
  IdSet fresh_behind_dead_;
  IdsByTime scheduled_;                 ///< Pending events with a due time, by that time.
  IdsByTime retries_;                   ///< Failed events that are not dead, by their next retry time.
  IdsByTime leases_;                    ///< Events in progress, by the end of their lease.
  IdSet waiting_;                       ///< Pending and failed events.
  Aggregates unfinished_by_aggregate_;  ///< The unfinished events of each aggregate. No set is empty.
  std::string aggregate_key_scratch_;   ///< Scratch space for a key of unfinished_by_aggregate_.
};

}  // namespace waybill
