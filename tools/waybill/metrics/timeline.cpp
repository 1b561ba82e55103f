// Derives the dashboard's activity for each minute from the differences between successive counts of the store. It
// keeps the first count ("sample") of each minute, and the latest one. A period's activity is the difference between
// the samples at its two ends.

#include "metrics/timeline.hpp"

#include <algorithm>
#include <numeric>

namespace waybill::server {
namespace {

using std::chrono::minutes;

/// The dashboard shows single minutes this far back.
constexpr minutes kMinuteResolutionWindow{121};

std::uint64_t counter_increase(std::int64_t before, std::int64_t after) {
  return static_cast<std::uint64_t>(std::max<std::int64_t>(0, after - before));
}

}  // namespace

std::uint64_t total_accepted(const Stats& stats) {
  return std::accumulate(stats.by_status.begin(), stats.by_status.end(), std::uint64_t{0}) + stats.archived +
         stats.purged + stats.dropped + (stats.salvages ? stats.salvages->lost : 0);
}

// The store has no total of delivered events, because its counts of archived and purged ones include cancelled events.
// So `delivered` is a running sum: the growth of all finished events, less the new cancellations.
void ActivityTimeline::add(Timestamp time, const Stats& stats) {
  const auto count = [](std::uint64_t number) { return static_cast<std::int64_t>(number); };
  Sample sample{time, count(total_accepted(stats))};
  sample.cancelled = count(stats.of(Status::cancelled));
  sample.finished = count(stats.of(Status::succeeded) + stats.archived + stats.purged) + sample.cancelled;
  sample.failed = count(stats.of(Status::failed));
  if (time < latest_.time) samples_by_minute_.clear();  // The clock was set back.
  if (!samples_by_minute_.empty()) {
    // Archiving lowers the number of cancelled events, so only a rise means new cancellations.
    const std::int64_t cancelled = std::max<std::int64_t>(0, sample.cancelled - latest_.cancelled);
    sample.delivered = latest_.delivered + sample.finished - latest_.finished - cancelled;
  }
  latest_ = sample;
  if (samples_by_minute_.empty() ||
      std::chrono::floor<minutes>(samples_by_minute_.back().time) != std::chrono::floor<minutes>(time))
    samples_by_minute_.push_back(sample);
  while (samples_by_minute_.front().time < time - kHistoryLength - std::chrono::hours{1})
    samples_by_minute_.pop_front();
}

// Returns the first sample at or after `time`, or the latest one if there is none.
const ActivityTimeline::Sample& ActivityTimeline::at(Timestamp time) const {
  const auto found = std::lower_bound(samples_by_minute_.begin(), samples_by_minute_.end(), time,
                                      [](const Sample& sample, Timestamp wanted) { return sample.time < wanted; });
  return found == samples_by_minute_.end() ? latest_ : *found;
}

std::vector<Activity> ActivityTimeline::last_periods(minutes step, std::size_t count) const {
  std::vector<Activity> activity;
  if (samples_by_minute_.empty()) return activity;
  const auto begin_of = [step](Timestamp time) { return Timestamp{time.time_since_epoch() / step * step}; };
  const Timestamp last = begin_of(latest_.time);
  const Timestamp first = last - step * static_cast<std::int64_t>(count - 1);
  for (Timestamp begin = std::max(first, begin_of(samples_by_minute_.front().time)); begin <= last; begin += step) {
    const Sample& before = at(begin);
    const Sample& after = at(begin + step);
    activity.push_back({begin, counter_increase(before.accepted, after.accepted),
                        counter_increase(before.delivered, after.delivered),
                        counter_increase(before.failed, after.failed)});
  }
  return activity;
}

// Returns the samples to save: those within kMinuteResolutionWindow, the first of each hour before that, and as the
// last row `latest_`. A row holds the fields of a Sample in order, and restore() reads them back by position.
std::vector<ActivityTimeline::Row> ActivityTimeline::rows() const {
  std::vector<Row> rows;
  const auto add = [&rows](const Sample& sample) {
    rows.push_back({sample.time.time_since_epoch().count(), sample.accepted, sample.finished, sample.cancelled,
                    sample.delivered, sample.failed});
  };
  Timestamp hour{};
  for (const Sample& sample : samples_by_minute_) {
    const Timestamp its_hour = std::chrono::floor<std::chrono::hours>(sample.time);
    if (its_hour != hour || sample.time >= latest_.time - kMinuteResolutionWindow) add(sample);
    hour = its_hour;
  }
  if (!samples_by_minute_.empty()) add(latest_);
  return rows;
}

void ActivityTimeline::restore(const std::vector<Row>& rows) {
  samples_by_minute_.clear();
  for (const Row& row : rows)
    samples_by_minute_.push_back({Timestamp{Duration{row[0]}}, row[1], row[2], row[3], row[4], row[5]});
  if (samples_by_minute_.empty()) return;
  latest_ = samples_by_minute_.back();
  samples_by_minute_.pop_back();
}

}  // namespace waybill::server
