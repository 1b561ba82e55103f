#pragma once
// Decides when a relay runs the next step of a background scan (scans.hpp), which searches the store for events that
// the subscriptions would otherwise miss. All times are those of the relay's stopwatch, a monotonic clock.

#include <utility>

#include "core/internal/pacer.hpp"
#include "scans.hpp"

namespace waybill::subscribed {

inline constexpr Duration kMaxScanPause = std::chrono::seconds{5};
inline constexpr Pacing kRefreshPacing{10, std::chrono::milliseconds{50}, kMaxScanPause};
inline constexpr Pacing kDueScanPacing{10, std::chrono::milliseconds{100}, kMaxScanPause};
inline constexpr Pacing kDeliveryScanPacing{20, std::chrono::milliseconds{500}, kMaxScanPause};
inline constexpr Pacing kTableScanPacing{50, std::chrono::milliseconds{1500}, kMaxScanPause};

/// Repeats one scan so that it takes a fixed share of the relay's time. A fixed interval would not do, because a scan's
/// cost grows with the store. If the store can tell that nobody has committed since a scan began, no further scan
/// follows, so an idle relay comes to rest.
///
/// Most scans look for changes by other programs, and in most stores never find any. After a scan that found nothing,
/// each page is followed by the pause of a whole scan, so that a large store costs no more than a store of a single
/// page.
template <class Scan>
class PacedScan {
 public:
  /// A number that changes when another connection commits, or nullopt if the store can't tell.
  using CommitCount = std::optional<std::int64_t>;

  /// `pacing.shortest` is the pause between two scans.
  PacedScan(Pacing pacing, Stopwatch stopwatch) : pacer_(pacing, std::move(stopwatch)) {}

  /// Restarts the scan, and makes no pause until it has reached the end.
  void restart_unthrottled() {
    scan_ = {};
    is_in_progress_ = is_unthrottled_ = true;
    pacer_.make_due();
  }
  /// Returns whether rows of an existing table are still waiting for their ids.
  [[nodiscard]] bool is_discovering() const noexcept { return is_discovering_; }
  [[nodiscard]] bool is_unthrottled() const noexcept { return is_unthrottled_; }
  [[nodiscard]] bool is_overdue() const { return pacer_.is_overdue(); }

  /// Returns the time until the next step, or nullopt if only a commit would call for one.
  [[nodiscard]] std::optional<Duration> time_until_step(CommitCount commits) const {
    return is_in_progress_ || !commits || commits != commits_at_scan_start_ ? std::optional(pacer_.left())
                                                                            : std::nullopt;
  }

  /// Runs one step if it is due, and adds the event ids that it finds to `found`. While the relay `is_busy` with
  /// deliveries, the pauses are longer, since the scan takes time from them.
  void step_if_due(IEventRepository& store, Catalog& catalog, CommitCount commits, bool is_busy, Ids& found) {
    if (time_until_step(commits) != Duration{0}) return;
    pacer_.begin();
    if (!std::exchange(is_in_progress_, true)) commits_at_scan_start_ = commits;
    is_discovering_ = has_more_to_discover(store);
    const ScanStep step = is_discovering_ ? ScanStep{.has_more = true} : scan_step(store, catalog, scan_, found);
    is_in_progress_ = step.has_more;
    current_scan_found_missed_ = current_scan_found_missed_ || step.found_missed_event;
    if (!is_in_progress_) previous_scan_found_missed_ = std::exchange(current_scan_found_missed_, false);
    is_unthrottled_ = is_unthrottled_ && is_in_progress_;
    const auto& [factor, shortest, longest] = pacer_.pacing();
    // Every step is followed by a pause in proportion to its duration. With `rests`, that is at least `shortest`: at
    // the end of a scan, and between the pages of a scan that has found nothing lately.
    const bool rests = !is_in_progress_ || (!kIsDueScan && !current_scan_found_missed_ &&
                                            !previous_scan_found_missed_ && scan_.has_next_page());
    if (!is_unthrottled_) pacer_.end({is_busy ? 4 * factor : factor, rests ? shortest : Duration{0}, longest});
  }

 private:
  /// The scan for due events must not slow down: while no route claims events, it is the only way to find those that
  /// commit late.
  static constexpr bool kIsDueScan = std::is_same_v<Scan, DueScan>;

  /// If the events are rows of another program's table, new rows must be given ids before any scan can see them. The
  /// scan for due events does that when it starts, so that subscriptions need no route to do it. Returns whether rows
  /// may be left.
  bool has_more_to_discover(IEventRepository& store) {
    return kIsDueScan && !scan_.has_next_page() && tables_of(store).discover(is_unthrottled_);
  }

  Scan scan_;
  Pacer pacer_;
  CommitCount commits_at_scan_start_;
  bool is_in_progress_{false};
  bool is_unthrottled_{false};
  bool is_discovering_{false};
  bool current_scan_found_missed_{false};
  /// Whether the previous scan found anything. It starts as true, since anything may have happened before the first
  /// scan.
  bool previous_scan_found_missed_{true};
};

}  // namespace waybill::subscribed
