#pragma once
// All that an in-memory database holds.

#include <algorithm>
#include <condition_variable>
#include <cstdint>
#include <deque>
#include <map>
#include <mutex>
#include <optional>
#include <string>
#include <unordered_map>
#include <utility>

#include "core/internal/ages.hpp"
#include "core/internal/write_once_table.hpp"
#include "memory/memory_table.hpp"
#include "memory_stats.hpp"
#include "memory_subscription_rows.hpp"
#include "waybill/backends/memory.hpp"

namespace waybill {

/// Thread-safe by `mutex`: whoever reads or changes a member but `options` holds it.
class MemoryDatabase {
 public:
  explicit MemoryDatabase(MemoryOptions given) : options(std::move(given)) {
    if (!options.clock) options.clock = std::make_shared<SystemClock>();
  }

  /// The row with this number, archived or not.
  [[nodiscard]] const Event* find(std::string_view event_no) const {
    const auto found = by_number.find(event_no);
    return found == by_number.end() ? nullptr : found->second;
  }

  /// Before a finished event leaves the table.
  void note_gone(const Event& event) {
    if (event.publish_status == Status::succeeded) last_gone = std::max(last_gone, position_of(event));
  }

  /// Removes a finished event from the table for good. The caller counts it.
  void purge_row(std::int64_t id) {
    const std::unique_ptr<MemoryTable::Row> row = table.take(id);
    stats.add_purged(row->event);
    note_gone(row->event);
    by_number.erase(row->event.event_no);
  }

  /// Returns false if the claim depends on a note that refuses it: see ClaimRestriction.
  [[nodiscard]] bool allows(const ClaimRequest& request) const {
    if (request.restriction == nullptr || request.restriction->note.empty()) return true;
    const auto found = notes.find(request.restriction->note);
    return request.restriction->allows(found == notes.end() ? std::string_view{} : found->second);
  }

  /// The time of a claim's positions: see sql/positions.hpp.
  Timestamp position_time(Timestamp now) {
    return last_claim = replayed && now < last_claim ? last_claim + Duration{1} : now;
  }

  /// WrongTimesLog::Redate. Takes the mutex.
  void redate(const WrongTimes& wrong, Timestamp time) {
    const std::lock_guard lock(mutex);
    for (const std::int64_t id : table.ids())
      if (is_final(table.at(id).publish_status)) wrong.redate(table.finished_at(id), time);
    for (const std::int64_t id : archive.ids()) wrong.redate(archive.at(id).event, time);
  }

  /// Of the newest events. Takes the mutex.
  [[nodiscard]] Timestamp latest_change() {
    constexpr int kNewest = 8;
    const std::lock_guard lock(mutex);
    Timestamp latest = last_claim;
    auto id = table.ids().rbegin();
    for (int seen = 0; seen < kNewest && id != table.ids().rend(); ++seen, ++id)
      latest = std::max(latest, table.at(*id).update_time);
    return latest;
  }

  /// There may be new work: ends every wait.
  void announce() {
    ++changes;
    changed.notify_all();
  }

  MemoryOptions options;
  // These two are what the store's rules make of the options.
  std::size_t max_events{options.max_events};
  bool drops_oldest{options.drop_oldest};
  std::mutex mutex;
  std::condition_variable changed;
  std::uint64_t changes{0};  ///< commits that may have made new work

  MemoryTable table;
  IdMap<MemoryTable::Row> archive;
  std::unordered_map<std::string_view, const Event*> by_number;  ///< Of both tables. A key is its event's own text.
  std::int64_t last_id{0};
  std::uint64_t purged{0};
  Position last_gone{};  ///< the last delivered event, in the order of publication, that was archived or purged
  Timestamp last_claim{};
  bool replayed{false};
  std::uint64_t dropped{0};
  std::map<std::string, std::uint64_t> dropped_by_class;
  std::optional<Timestamp> last_drop;
  MemoryStats stats;
  MemorySubscriptionRows subscriptions;
  std::map<std::string, std::string, std::less<>> notes;
  std::deque<std::pair<std::int64_t, Attempt>> attempts;  ///< by event id, the newest last
};

}  // namespace waybill
