#pragma once
// The daily counts of an in-memory database.

#include <map>
#include <string>
#include <unordered_map>
#include <vector>

#include "waybill/daily_stats.hpp"
#include "waybill/event.hpp"

namespace waybill {

/// The reference for what a rollup must come to: it counts every event each time.
class MemoryStats {
 public:
  using Key = std::pair<std::string, Status>;
  using Counts = std::map<Key, std::uint64_t>;

  void add_purged(const Event& event) { ++purged_[day_of(event.create_time)][key_of(event)]; }

  /// `events` are all that the database holds, by their numbers.
  [[nodiscard]] RollupResult rollup(const std::unordered_map<std::string_view, const Event*>& events,
                                    std::size_t limit) {
    std::map<Day, Counts> truth = purged_;
    for (const auto& [day, counts] : told_) truth[day];  // a day may have lost its only event to a full buffer
    for (const auto& [number, event] : events) ++truth[day_of(event->create_time)][key_of(*event)];
    RollupResult result;
    for (const auto& [day, counts] : truth) {
      Counts& told = told_[day];
      if (told == counts) continue;
      if (result.days == limit) {
        result.more = true;
        break;
      }
      told = counts;
      ++result.days;
    }
    return result;
  }

  [[nodiscard]] std::vector<DailyCount> ask(const DailyStatsRequest& request) const {
    std::vector<DailyCount> lines;
    for (const auto& [day, counts] : told_) {
      if ((request.from && day < *request.from) || (request.until && day >= *request.until)) continue;
      for (const auto& [key, count] : counts)
        if (!request.event_type || key.first == *request.event_type)
          lines.push_back({day, key.first, key.second, count});
    }
    return lines;
  }

 private:
  [[nodiscard]] static Key key_of(const Event& event) { return {event.event_type, event.publish_status}; }

  std::map<Day, Counts> told_;
  std::map<Day, Counts> purged_;
};

}  // namespace waybill
