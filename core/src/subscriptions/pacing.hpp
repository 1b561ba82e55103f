#pragma once
// These classes time a relay's periodic work. All times are the stopwatch's.

#include <utility>

#include "scans.hpp"

namespace waybill::subscribed {

class Timer {
 public:
  [[nodiscard]] bool is_due(Duration time) const noexcept { return time >= at_; }
  [[nodiscard]] Duration left(Duration time) const noexcept { return is_due(time) ? Duration{0} : at_ - time; }
  void set(Duration at) noexcept { at_ = at; }
  void expire() noexcept { at_ = Duration::min(); }

 private:
  Duration at_{Duration::min()};
};

/// Repeats a scan in a fixed share of the relay's time. Where the store can tell that nobody has committed since a scan
/// began, no further one follows, so an idle relay comes to rest.
template <class Scan>
class Paced {
 public:
  using Commits = std::optional<std::int64_t>;

  /// Rests `between` two scans, and after each step `rest_factor` times as long as that took.
  Paced(Duration between, int rest_factor) : between_(between), rest_factor_(rest_factor) {}

  /// Begins again, and takes no rest until it has reached the end.
  void hurry() {
    scan_ = {};
    is_midway_ = is_hurrying_ = true;
    timer_.expire();
  }
  [[nodiscard]] bool is_hurrying() const noexcept { return is_hurrying_; }

  /// Returns the time until the next step, or nullopt if only a commit would call for one.
  [[nodiscard]] std::optional<Duration> left(Commits commits, Duration time) const {
    return is_midway_ || !commits || commits != begun_at_ ? std::optional(timer_.left(time)) : std::nullopt;
  }

  /// While the relay `is_busy` with deliveries, the rests are longer, since the scan takes its time from those.
  void step_if_due(IEventRepository& store, Catalog& catalog, Commits commits, bool is_busy,
                   const std::function<Duration()>& stopwatch, Ids& found) {
    const Duration begun = stopwatch();
    if (left(commits, begun) != Duration{0}) return;
    if (!std::exchange(is_midway_, true)) begun_at_ = commits;
    is_midway_ = has_more_to_discover(store) || scan_step(store, catalog, scan_, found);
    is_hurrying_ = is_hurrying_ && is_midway_;
    const Duration ended = stopwatch();
    const int factor = is_busy ? 4 * rest_factor_ : rest_factor_;
    if (!is_hurrying_) timer_.set(ended + factor * (ended - begun) + (is_midway_ ? Duration{0} : between_));
  }

 private:
  /// Subscriptions must not depend on a route to find the pending rows of another program's table.
  bool has_more_to_discover(IEventRepository& store) {
    if constexpr (std::is_same_v<Scan, PendingScan>)
      return scan_.is_at_start() && tables_of(store).discover(is_hurrying_);
    return false;
  }

  Scan scan_;
  Duration between_;
  int rest_factor_;
  Timer timer_;
  Commits begun_at_;
  bool is_midway_{false};
  bool is_hurrying_{false};
};

}  // namespace waybill::subscribed
