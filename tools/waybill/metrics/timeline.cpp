// Derives the dashboard's activity for each minute from the differences between successive counts of the store.

#include "metrics/timeline.hpp"

#include <algorithm>
#include <numeric>

namespace waybill::server {
namespace {

using std::chrono::minutes;

/// The dashboard shows single minutes this far back.
constexpr minutes kMinutes{121};

std::uint64_t counter_increase(std::int64_t before, std::int64_t after) {
  return static_cast<std::uint64_t>(std::max<std::int64_t>(0, after - before));
}

}  // namespace

std::uint64_t accepted(const Stats& stats) {
  return std::accumulate(stats.by_status.begin(), stats.by_status.end(), std::uint64_t{0}) + stats.archived +
         stats.purged + stats.dropped + (stats.salvages ? stats.salvages->lost : 0);
}

void Timeline::add(Timestamp time, const Stats& stats) {
  const auto count = [](std::uint64_t number) { return static_cast<std::int64_t>(number); };
  Sample sample{time, count(accepted(stats))};
  sample.cancelled = count(stats.of(Status::cancelled));
  sample.finished = count(stats.of(Status::succeeded) + stats.archived + stats.purged) + sample.cancelled;
  sample.failed = count(stats.of(Status::failed));
  if (time < latest_.time) minutes_.clear();  // The clock was set back.
  if (!minutes_.empty()) {
    // Archiving lowers the number of cancelled events, so only a rise means new cancellations.
    const std::int64_t cancelled = std::max<std::int64_t>(0, sample.cancelled - latest_.cancelled);
    sample.delivered = latest_.delivered + sample.finished - latest_.finished - cancelled;
  }
  latest_ = sample;
  if (minutes_.empty() || std::chrono::floor<minutes>(minutes_.back().time) != std::chrono::floor<minutes>(time))
    minutes_.push_back(sample);
  while (minutes_.front().time < time - kReach - std::chrono::hours{1}) minutes_.pop_front();
}

const Timeline::Sample& Timeline::at(Timestamp time) const {
  const auto found = std::lower_bound(minutes_.begin(), minutes_.end(), time,
                                      [](const Sample& sample, Timestamp wanted) { return sample.time < wanted; });
  return found == minutes_.end() ? latest_ : *found;
}

std::vector<Activity> Timeline::last(minutes step, std::size_t count) const {
  std::vector<Activity> activity;
  if (minutes_.empty()) return activity;
  const auto begin_of = [step](Timestamp time) { return Timestamp{time.time_since_epoch() / step * step}; };
  const Timestamp last = begin_of(latest_.time);
  const Timestamp first = last - step * static_cast<std::int64_t>(count - 1);
  for (Timestamp begin = std::max(first, begin_of(minutes_.front().time)); begin <= last; begin += step) {
    const Sample& before = at(begin);
    const Sample& after = at(begin + step);
    activity.push_back({begin, counter_increase(before.accepted, after.accepted),
                        counter_increase(before.delivered, after.delivered),
                        counter_increase(before.failed, after.failed)});
  }
  return activity;
}

std::vector<Timeline::Row> Timeline::rows() const {
  std::vector<Row> rows;
  const auto add = [&rows](const Sample& sample) {
    rows.push_back({sample.time.time_since_epoch().count(), sample.accepted, sample.finished, sample.cancelled,
                    sample.delivered, sample.failed});
  };
  Timestamp hour{};
  for (const Sample& sample : minutes_) {
    const Timestamp its_hour = std::chrono::floor<std::chrono::hours>(sample.time);
    if (its_hour != hour || sample.time >= latest_.time - kMinutes) add(sample);
    hour = its_hour;
  }
  if (!minutes_.empty()) add(latest_);
  return rows;
}

void Timeline::restore(const std::vector<Row>& rows) {
  minutes_.clear();
  for (const Row& row : rows) minutes_.push_back({Timestamp{Duration{row[0]}}, row[1], row[2], row[3], row[4], row[5]});
  if (minutes_.empty()) return;
  latest_ = minutes_.back();
  minutes_.pop_back();
}

}  // namespace waybill::server
