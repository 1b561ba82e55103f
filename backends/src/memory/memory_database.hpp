#pragma once
// The rows of an in-memory database and the orders they are walked in.

#include <algorithm>
#include <condition_variable>
#include <cstdint>
#include <deque>
#include <map>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <unordered_map>
#include <utility>

#include "common/times/ages.hpp"
#include "memory_stats.hpp"
#include "memory_subscription_rows.hpp"
#include "waybill/backends/memory.hpp"
#include "waybill/detail/write_once_table.hpp"
#include "waybill/lifecycle.hpp"
#include "waybill/wait.hpp"

namespace waybill {

using IdsByTime = std::set<std::pair<Timestamp, std::int64_t>>;

/// Lets a hash table of texts be searched without copying one.
struct TextHash {
  using is_transparent = void;  // NOLINT(readability-identifier-naming): the standard library names it
  std::size_t operator()(std::string_view text) const noexcept { return std::hash<std::string_view>{}(text); }
};
template <class Value>
using ByText = std::unordered_map<std::string, Value, TextHash, std::equal_to<>>;

/// The main table with its indexes. Rows change through its methods only, so the indexes always fit.
/// Nothing marks a row deleted here: no command of the port does.
class MemoryTable {
 public:
  using Ids = std::set<std::int64_t>;

  void insert(Event event) {
    const std::int64_t id = event.id;
    Event& row = rows_.emplace_hint(rows_.end(), id, std::move(event))->second;
    places_[id].event = &row;
    index(row);
  }

  void erase(std::int64_t id) {
    index_state(at(id), false);
    index_aggregate(at(id), false);
    places_.erase(id);
    rows_.erase(id);
  }

  /// One command of the lifecycle. False, and nothing changed, when it is not allowed.
  [[nodiscard]] bool run(std::int64_t id, const CommandInput& input) {
    const auto place = places_.find(id);
    if (place == places_.end()) return false;
    Event& event = *place->second.event;
    index_state(event, false);
    const bool applied = apply(event, input);
    if (applied) event.update_time = input.now;
    index(event);
    return applied;
  }

  /// Applies reschedule() to an event that is not in progress. With `due`, only that time of a pending event changes.
  void make_due(std::int64_t id, Timestamp now, std::optional<Timestamp> due) {
    Event& event = rows_.at(id);
    index_state(event, false);
    if (due) event.next_retry_time = due;
    if (due || reschedule(event, now)) event.update_time = now;
    index(event);
  }

  /// A new end for the lease, if the token still holds it.
  [[nodiscard]] bool extend(const Token& token, Timestamp now, Duration lease) {
    const auto row = rows_.find(token.id);
    if (row == rows_.end() || row->second.publish_status != Status::in_progress || token_of(row->second) != token)
      return false;
    Event& event = row->second;
    index_state(event, false);
    event.lock_until = now + lease;
    event.update_time = now;
    index(event);
    return true;
  }

  void restart(std::int64_t id, const Wait& wait) {
    Event& event = rows_.at(id);
    index_state(event, false);
    (wait.status == Status::in_progress ? event.lock_until : event.next_retry_time) = wait.end;
    event.update_time = wait.changed.value_or(event.update_time);
    event.last_publish_time = wait.claimed;
    index(event);
  }

  void set_claim_time(std::int64_t id, Timestamp time) { rows_.at(id).last_publish_time = time; }
  void set_update_time(std::int64_t id, Timestamp time) { rows_.at(id).update_time = time; }

  [[nodiscard]] const std::map<std::int64_t, Event>& rows() const { return rows_; }
  [[nodiscard]] const Event& at(std::int64_t id) const { return *places_.at(id).event; }

  [[nodiscard]] const Ids& fresh() const { return fresh_; }
  /// Of those, the ones that are first of their aggregate; and the ones right behind a dead event.
  [[nodiscard]] const Ids& fresh_heads() const { return fresh_heads_; }
  [[nodiscard]] const Ids& fresh_behind_dead() const { return fresh_behind_dead_; }
  [[nodiscard]] const IdsByTime& scheduled() const { return scheduled_; }
  [[nodiscard]] const IdsByTime& retries() const { return retries_; }
  [[nodiscard]] const IdsByTime& leases() const { return leases_; }
  [[nodiscard]] const Ids& dead() const { return dead_; }
  [[nodiscard]] const Ids& waiting() const { return waiting_; }
  /// Returns the unsettled events of the aggregate of one that is unsettled itself.
  [[nodiscard]] const Ids& unsettled_beside(std::int64_t id) const { return *places_.at(id).aggregate; }
  [[nodiscard]] std::size_t unsettled() const { return waiting_.size() + leases_.size(); }
  /// Returns the earliest time of a retry or a delayed event that is later than `time`.
  [[nodiscard]] std::optional<Timestamp> first_due_after(Timestamp time) const {
    std::optional<Timestamp> first;
    for (const IdsByTime* times : {&retries_, &scheduled_})
      if (const auto found = times->upper_bound({time, INT64_MAX}); found != times->end())
        first = std::min(first.value_or(found->first), found->first);
    return first;
  }

 private:
  struct Place {
    Event* event{nullptr};
    Ids* aggregate{nullptr};  ///< The entry of unsettled_ that has the event, if one has.
  };

  template <class Set>
  static void put(Set& set, const typename Set::value_type& key, bool present) {
    if (present)
      set.insert(set.end(), key);
    else
      set.erase(key);
  }

  /// Call it when the row is new or has been changed.
  void index(const Event& event) {
    index_state(event, true);
    index_aggregate(event, !is_final(event.publish_status));
  }

  /// Adds the row to the indexes its state belongs in, or takes it out.
  void index_state(const Event& event, bool present) {
    switch (event.publish_status) {
      case Status::pending:
        if (event.next_retry_time)
          put(scheduled_, {*event.next_retry_time, event.id}, present);
        else
          put(fresh_, event.id, present);
        put(waiting_, event.id, present);
        break;
      case Status::failed:
        if (is_dead(event))
          put(dead_, event.id, present);
        else
          put(retries_, {*event.next_retry_time, event.id}, present);
        put(waiting_, event.id, present);
        break;
      case Status::in_progress:
        put(leases_, {event.lock_until.value(), event.id}, present);
        break;
      case Status::succeeded:
      case Status::cancelled:
        break;
    }
  }

  void index_aggregate(const Event& event, bool is_unsettled) {
    Ids*& aggregate = places_.at(event.id).aggregate;
    if (aggregate == nullptr && !is_unsettled) return;
    const auto key = [&] { return event.aggregate_type + '\0' + event.aggregate_id; };  // Neither may hold a NUL.
    if (aggregate == nullptr) aggregate = &unsettled_[key()];
    Ids& ids = *aggregate;
    put(ids, event.id, is_unsettled);
    note_place(ids, event.id);
    if (const auto next = ids.upper_bound(event.id); next != ids.end()) note_place(ids, *next);
    if (!is_unsettled) aggregate = nullptr;
    if (ids.empty()) unsettled_.erase(key());
  }

  void note_place(const Ids& aggregate, std::int64_t id) {
    const auto place = fresh_.contains(id) ? aggregate.find(id) : aggregate.end();
    const bool is_fresh = place != aggregate.end();
    put(fresh_heads_, id, is_fresh && place == aggregate.begin());
    put(fresh_behind_dead_, id, is_fresh && place != aggregate.begin() && is_dead(at(*std::prev(place))));
  }

  std::map<std::int64_t, Event> rows_;
  std::unordered_map<std::int64_t, Place> places_;
  Ids fresh_;  ///< pending, no time set
  Ids dead_;
  Ids fresh_heads_;
  Ids fresh_behind_dead_;
  IdsByTime scheduled_;    ///< pending, by the time set
  IdsByTime retries_;      ///< failed and not dead, by next retry time
  IdsByTime leases_;       ///< in progress, by the lease's end
  Ids waiting_;            ///< pending and failed
  ByText<Ids> unsettled_;  ///< pending, in progress and failed; no empty sets
};

/// Thread-safe by `mutex`: whoever reads or changes a member but `options` holds it.
class MemoryDatabase {
 public:
  explicit MemoryDatabase(MemoryOptions given) : options(std::move(given)) {
    if (!options.clock) options.clock = std::make_shared<SystemClock>();
  }

  /// The row with this number, archived or not.
  [[nodiscard]] const Event* find(std::string_view event_no) const {
    const auto found = ids.find(event_no);
    if (found == ids.end()) return nullptr;
    const auto row = table.rows().find(found->second);
    return row != table.rows().end() ? &row->second : &archive.at(found->second);
  }

  /// Before a finished event leaves the table.
  void note_gone(const Event& event) {
    if (event.publish_status == Status::succeeded) last_gone = std::max(last_gone, position_of(event));
  }

  /// Removes a finished event from the table for good. The caller counts it.
  void purge_row(std::int64_t id) {
    stats.add_purged(table.at(id));
    note_gone(table.at(id));
    ids.erase(table.at(id).event_no);
    table.erase(id);
  }

  /// Returns false if the claim depends on a note that refuses it: see ClaimRestriction.
  [[nodiscard]] bool allows(const ClaimRequest& request) const {
    if (request.restriction == nullptr || request.restriction->note.empty()) return true;
    const auto found = notes.find(request.restriction->note);
    return request.restriction->allows(found == notes.end() ? std::string_view{} : found->second);
  }

  /// The time of a claim's positions: see common/positions.hpp.
  Timestamp position_time(Timestamp now) {
    return last_claim = replayed && now < last_claim ? last_claim + Duration{1} : now;
  }

  /// WrongTimesLog::Redate. Takes the mutex.
  void redate(const backends::WrongTimes& wrong, Timestamp time) {
    const std::lock_guard lock(mutex);
    const auto is_meant = [&](const Event& event) {
      return is_final(event.publish_status) && event.update_time >= wrong.from && event.update_time < wrong.until;
    };
    for (const auto& [id, event] : table.rows())
      if (is_meant(event)) table.set_update_time(id, time);
    for (auto& [id, event] : archive)
      if (is_meant(event)) event.update_time = time;
  }

  /// Of the newest events. Takes the mutex.
  [[nodiscard]] Timestamp latest_change() {
    constexpr int kNewest = 8;
    const std::lock_guard lock(mutex);
    Timestamp latest = last_claim;
    auto row = table.rows().rbegin();
    for (int seen = 0; seen < kNewest && row != table.rows().rend(); ++seen, ++row)
      latest = std::max(latest, row->second.update_time);
    return latest;
  }

  /// There may be new work: ends every wait.
  void announce() {
    ++changes;
    changed.notify_all();
  }

  MemoryOptions options;
  std::mutex mutex;
  std::condition_variable changed;
  std::uint64_t changes{0};  ///< commits that may have made new work

  MemoryTable table;
  std::map<std::int64_t, Event> archive;
  ByText<std::int64_t> ids;  ///< by event number, of both tables
  std::int64_t last_id{0};
  std::uint64_t purged{0};
  Position last_gone{};  ///< the last delivered event, in the order of publication, that was archived or purged
  Timestamp last_claim{};
  bool replayed{false};
  std::uint64_t dropped{0};
  std::optional<Timestamp> last_drop;
  MemoryStats stats;
  MemorySubscriptionRows subscriptions;
  std::map<std::string, std::string, std::less<>> notes;
  std::deque<std::pair<std::int64_t, Attempt>> attempts;  ///< by event id, the newest last
  std::set<std::pair<std::string, std::string>> inbox;    ///< consumer, event number
};

}  // namespace waybill
