// Restricts a route's claims to the event types that a service has handlers for, and reports the other types whose
// events are left waiting in the store.
//
// It runs no query of its own. The store calls EndpointLimits::takes_type for the events that a claim comes across, and
// each refusal is recorded as a "skip". A type is reported once it has been skipped for a second, and is forgotten when
// claims no longer meet it.

#include "engine/flow/type_filter.hpp"

#include <algorithm>
#include <utility>

#include "base/utf8.hpp"
#include "core/internal/error_marks.hpp"

namespace waybill {
namespace {

constexpr std::size_t kMaxTrackedSkippedTypes = 1000;
constexpr std::size_t kMaxSkippedTypesInStatus = 20;
constexpr Duration kReportSkippedTypeAfter = std::chrono::seconds{1};
constexpr Duration kNewTypeCheckInterval = std::chrono::milliseconds{350};
constexpr Duration kWaitingTypeCheckInterval = std::chrono::seconds{1};
constexpr Duration kForgetSkippedTypeAfter = std::chrono::seconds{3};
// A store that has to skip many events scans them in several claims, and then pauses that scan, in proportion to their
// number and for a minute at most. These figures keep a type from being taken for gone during such a pause.
constexpr std::int64_t kMinSkipsForLongScan = 200;
constexpr Duration kMaxGapWithinOneScan = std::chrono::milliseconds{250};
constexpr Duration kScanPausePerEvent = std::chrono::microseconds{200};
constexpr Duration kLongestScanPause = std::chrono::seconds{70};

}  // namespace

// Returns `others` with the filter added, for one claim. It also forgets the types that are gone. A type is gone if the
// previous claim did not skip it. But one that was reported or has many events must also have been absent for some
// seconds plus the store's likely pause between two scans.
std::shared_ptr<const EndpointLimits> TypeFilter::limits_for_claim(const EndpointLimits* others, Timestamp now) {
  auto limits = std::make_shared<EndpointLimits>(others != nullptr ? *others : EndpointLimits{});
  limits->takes_type = [self = shared_from_this(), now](std::string_view type) {
    if (self->handled_types_.contains(type)) return true;
    self->record_skip(type, now);
    return false;
  };
  const std::lock_guard lock(mutex_);
  for (auto one = skipped_types_.begin(); one != skipped_types_.end();) {
    SkippedType& skipped = one->second;
    const Duration rest = std::min(kLongestScanPause, kScanPausePerEvent * skipped.skipped_in_last_scan);
    const bool is_patient = skipped.is_reported_waiting || skipped.skipped_in_last_scan >= kMinSkipsForLongScan;
    const Duration gone_after = is_patient ? kForgetSkippedTypeAfter + rest : Duration{0};
    const bool is_gone =
        skipped.claims_since_last_skip++ > 0 && std::chrono::abs(now - skipped.last_skipped_at) >= gone_after;
    // A type that was reported stays for one more claim, so that another step follows and publishes that it is gone.
    const bool was_reported = skipped.is_reported_waiting;
    if (is_gone) skipped = {now, now, 0, 1};
    one = is_gone && !was_reported ? skipped_types_.erase(one) : std::next(one);
  }
  return limits;
}

void TypeFilter::record_skip(std::string_view type, Timestamp now) {
  std::unique_lock lock(mutex_);
  auto found = skipped_types_.find(type);
  if (found == skipped_types_.end()) {
    if (skipped_types_.size() >= kMaxTrackedSkippedTypes) return;
    found = skipped_types_.emplace(type, SkippedType{now, now}).first;
  }
  SkippedType& skipped = found->second;
  skipped.skipped_in_last_scan =
      now - skipped.last_skipped_at > kMaxGapWithinOneScan ? 1 : skipped.skipped_in_last_scan + 1;
  skipped.claims_since_last_skip = 0;
  skipped.first_skipped_at = std::min(skipped.first_skipped_at, now);  // The clock may have been set back.
  skipped.last_skipped_at = now;
  if (now - skipped.first_skipped_at < kReportSkippedTypeAfter || std::exchange(skipped.is_reported_waiting, true) ||
      !on_unhandled_type_)
    return;
  const PausedEndpoint endpoint = as_paused_endpoint(*found);
  lock.unlock();
  on_unhandled_type_(endpoint);
}

std::optional<Timestamp> TypeFilter::next_check(Timestamp now) const {
  const std::lock_guard lock(mutex_);
  if (skipped_types_.empty()) return std::nullopt;
  const bool all_wait = std::all_of(skipped_types_.begin(), skipped_types_.end(),
                                    [](const auto& one) { return one.second.is_reported_waiting; });
  return now + (all_wait ? kWaitingTypeCheckInterval : kNewTypeCheckInterval);
}

void TypeFilter::describe(DestinationState& state) const {
  const std::lock_guard lock(mutex_);
  for (const auto& one : skipped_types_)
    if (one.second.is_reported_waiting && ++state.endpoints_paused <= kMaxSkippedTypesInStatus)
      state.endpoints.push_back(as_paused_endpoint(one));
}

PausedEndpoint TypeFilter::as_paused_endpoint(const SkippedTypes::value_type& one) {
  const auto& [type, skipped] = one;
  return {Endpoint{{}, type, {}}.name({.event_type = true}), skipped.first_skipped_at,
          skipped.last_skipped_at + kWaitingTypeCheckInterval,
          std::string{"the service has "} + error_marks::kNoHandlerFor + " the type '" + utf8::for_message(type) +
              "', and none for '*'"};
}

}  // namespace waybill
