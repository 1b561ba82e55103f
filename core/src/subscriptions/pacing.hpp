#pragma once
// This class times a relay's scans. All times are the stopwatch's.

#include <utility>

#include "scans.hpp"
#include "waybill/detail/pacer.hpp"

namespace waybill::subscribed {

/// Repeats a scan in a fixed share of the relay's time. Where the store can tell that nobody has committed since a scan
/// began, no further one follows, so an idle relay comes to rest.
///
/// Most scans look for what other programs have done, and in most stores never find anything. After a search in vain,
/// each page is followed by the pause of a whole scan, so that a large store costs no more than one of a single page.
template <class Scan>
class Paced {
 public:
  using Commits = std::optional<std::int64_t>;

  /// `pacing.shortest` is the pause between two scans.
  Paced(Pacing pacing, Stopwatch stopwatch) : pacer_(pacing, std::move(stopwatch)) {}

  /// Begins again, and takes no rest until it has reached the end.
  void hurry() {
    scan_ = {};
    is_midway_ = is_hurrying_ = true;
    pacer_.make_due();
  }
  [[nodiscard]] const Scan& scan() const noexcept { return scan_; }
  [[nodiscard]] bool is_hurrying() const noexcept { return is_hurrying_; }
  [[nodiscard]] bool is_overdue() const { return pacer_.is_overdue(); }

  /// Returns the time until the next step, or nullopt if only a commit would call for one.
  [[nodiscard]] std::optional<Duration> left(Commits commits) const {
    return is_midway_ || !commits || commits != begun_at_ ? std::optional(pacer_.left()) : std::nullopt;
  }

  /// While the relay `is_busy` with deliveries, the rests are longer, since the scan takes its time from those.
  void step_if_due(IEventRepository& store, Catalog& catalog, Commits commits, bool is_busy, Ids& found) {
    if (left(commits) != Duration{0}) return;
    pacer_.begin();
    if (!std::exchange(is_midway_, true)) begun_at_ = commits;
    const ScanStep step =
        has_more_to_discover(store) ? ScanStep{.more = true} : scan_step(store, catalog, scan_, found);
    is_midway_ = step.more;
    has_found_ = has_found_ || step.was_needed;
    if (!is_midway_) had_found_ = std::exchange(has_found_, false);
    is_hurrying_ = is_hurrying_ && is_midway_;
    const auto& [factor, shortest, longest] = pacer_.pacing();
    const bool rests = !is_midway_ || (!kIsUrgent && !has_found_ && !had_found_ && scan_.is_within_list());
    if (!is_hurrying_) pacer_.end({is_busy ? 4 * factor : factor, rests ? shortest : Duration{0}, longest});
  }

 private:
  /// While routes stand still, ordinary events depend on this scan.
  static constexpr bool kIsUrgent = std::is_same_v<Scan, DueScan>;

  /// Subscriptions must not depend on a route to find the pending rows of another program's table.
  bool has_more_to_discover(IEventRepository& store) {
    return kIsUrgent && !scan_.is_within_list() && tables_of(store).discover(is_hurrying_);
  }

  Scan scan_;
  Pacer pacer_;
  Commits begun_at_;
  bool is_midway_{false};
  bool is_hurrying_{false};
  bool has_found_{false};
  bool had_found_{true};  ///< This is of the search before. Anything may have happened before the first.
};

}  // namespace waybill::subscribed
