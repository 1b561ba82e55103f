// Applies flow control to a destination with several endpoints, such as one URL for each topic. It keeps one
// FlowControl for the whole destination and one for each endpoint, passes outcomes to them, and combines their limits
// for the next claim.
//
// With only one FlowControl, a broken endpoint would hold up the healthy ones. With only those of the endpoints, a host
// that is down would be probed once for each of them. So the whole destination holds events back for trouble at its
// endpoints only when many of them fail at once. Endpoints that fail, are limited or are slow are listed as
// "unhealthy", and claims and views visit only those.

#include "engine/flow/destination_flow.hpp"

#include <algorithm>
#include <utility>

#include "core/internal/sorting.hpp"
#include "engine/flow/failure.hpp"

namespace waybill {
namespace {

using namespace std::chrono_literals;

constexpr std::size_t kMaxTrackedEndpoints = 10'000;
constexpr std::size_t kMaxEndpointsInStatus = 20;
/// When this many different endpoints fail with no delivery in between, the destination as a whole is in trouble.
constexpr std::size_t kMinFailingEndpointsForOutage = 16;
constexpr Duration kSlowEndpointThreshold = 1s;
constexpr Duration kSlowEndpointMarkDuration = 30s;
/// The state of an endpoint that has had no event for this long is reset, unless other relays may be probing it.
constexpr Duration kForgetIdleEndpointAfter = 10min;

}  // namespace

FailureUnit FailureUnit::of(const Event& event, const Outcome& outcome) {
  const EndpointFields fields =
      outcome.endpoint.any() ? outcome.endpoint : EndpointFields{.event_type = outcome.of_handler};
  return {fields, Endpoint::of(fields, event)};
}

void DestinationFlow::set_endpoint_fields(EndpointFields fields) {
  if (!fields.any() || std::exchange(endpoint_fields_, fields) == fields) return;
  unhealthy_endpoints_.clear();
  endpoints_.clear();
}

FlowControl* DestinationFlow::find(const Event& event) {
  const auto found = endpoints_.empty() ? endpoints_.end() : endpoints_.find(Endpoint::of(endpoint_fields_, event));
  return found == endpoints_.end() ? nullptr : &found->second.flow;
}

FlowControl& DestinationFlow::flow_control_for(const Event& event, const Outcome& outcome) {
  FlowControl* const own = outcome.endpoint.any() || outcome.of_handler ? find(event) : nullptr;
  return own != nullptr ? *own : whole_destination_;
}

// Returns nullptr if too many endpoints are unhealthy. If too many healthy ones are remembered, it forgets them all.
DestinationFlow::EndpointStates::value_type* DestinationFlow::find_or_add_endpoint(const Endpoint& endpoint) {
  if (const auto found = endpoints_.find(endpoint); found != endpoints_.end()) return &*found;
  if (unhealthy_endpoints_.size() == kMaxTrackedEndpoints) return nullptr;
  if (endpoints_.size() - unhealthy_endpoints_.size() == kMaxTrackedEndpoints)
    std::erase_if(endpoints_, [](const auto& one) { return !one.second.is_in_unhealthy_list; });
  return &*endpoints_.try_emplace(endpoint).first;
}

void DestinationFlow::mark_unhealthy(EndpointStates::value_type& one) {
  if (!std::exchange(one.second.is_in_unhealthy_list, true)) unhealthy_endpoints_.push_back(&one);
}

FlowControl* DestinationFlow::find_or_add(const FailureUnit& unit) {
  if (!unit.fields.any()) return &whole_destination_;
  if (!endpoint_fields_.any()) set_endpoint_fields(unit.fields);
  EndpointStates::value_type* const one =
      unit.fields == endpoint_fields_ ? find_or_add_endpoint(unit.endpoint) : nullptr;
  if (one == nullptr) return nullptr;
  mark_unhealthy(*one);
  return &one->second.flow;
}

// Passes the outcome first to the event's endpoint, and then to the whole destination. FlowControl::note_not_sent()
// stands in where an outcome says nothing about one of them, and only frees its probe. An `unavailable` that names an
// endpoint is not held against the whole: if the endpoint has answered, that even shows that the host is up. If it was
// silent (Outcome::maybe_all), the whole gets an ambiguous failure once enough endpoints have begun to fail.
void DestinationFlow::record_outcome(const Event& event, const Outcome& outcome, const DeliveryStart& tried,
                                     std::size_t load, SequencedTime now, const FlowSettings& settings) {
  const bool is_delivered = outcome.kind == Outcome::Kind::delivered;
  const bool is_unavailable = outcome.kind == Outcome::Kind::unavailable;
  const EndpointFields named =
      outcome.endpoint.any() ? outcome.endpoint : EndpointFields{.event_type = outcome.of_handler};
  if (outcome.kind == Outcome::Kind::not_attempted) {
    if (FlowControl* const own = find(event)) own->note_not_sent(tried);
    return whole_destination_.note_not_sent(tried);
  }
  set_endpoint_fields(named);
  bool is_new_trouble = !is_delivered;
  bool had_failed = false;
  if (auto* const one = endpoint_fields_.any() && (is_delivered || named.any())
                            ? find_or_add_endpoint(Endpoint::of(endpoint_fields_, event))
                            : nullptr) {
    EndpointState& entry = one->second;
    const bool was_down = entry.flow.down_since().has_value();
    is_new_trouble = !entry.flow.has_last_attempt_failed();
    entry.flow.record_outcome(event, outcome, {tried.started_at, load, tried.sender_slots, tried.supports_pacing}, now,
                              settings);
    is_new_trouble = is_new_trouble && entry.flow.has_last_attempt_failed();
    entry.last_outcome_at = now.time;
    had_failed = std::exchange(entry.has_last_request_failed, !is_delivered);
    if (!is_delivered) entry.last_error = outcome.reason;
    if (now.time - tried.started_at.time >= kSlowEndpointThreshold)
      entry.slow_until = now.time + kSlowEndpointMarkDuration;
    if (!was_down && entry.flow.down_since() && !unavailable_since_) unavailable_since_ = now.time;
    if (!entry.flow.is_healthy_and_unlimited() || now.time < entry.slow_until) mark_unhealthy(*one);
  } else if (FlowControl* const own = find(event)) {
    own->note_not_sent(tried);
  }
  newly_failing_endpoints_ = is_delivered ? 0 : newly_failing_endpoints_ + (is_new_trouble ? 1 : 0);
  has_any_delivery_failed_ = has_any_delivery_failed_ || !is_delivered;
  if (!is_unavailable) unavailable_since_.reset();

  if (!is_unavailable || !named.any())
    return whole_destination_.record_outcome(event, outcome, tried, now, settings_for_whole_destination(settings));
  whole_destination_.note_not_sent(tried);
  // Many addresses may share one limit, which none of them gets often enough to find. One that is refused again and
  // again has a limit of its own, and must not slow the others.
  if (!had_failed) whole_destination_.note_overload(event, outcome, tried, now);
  if (!outcome.maybe_all) return whole_destination_.note_answer(tried, now);
  // An endpoint that is known to be unreachable is not held against the whole destination again. Its event keeps its
  // place in the queue, and so would be every probe of the destination.
  if (newly_failing_endpoints_ < kMinFailingEndpointsForOutage || !(is_new_trouble || outcome.in_doubt)) return;
  Outcome silence = Outcome::unavailable({});
  silence.in_doubt = true;
  whole_destination_.record_outcome(event, silence, tried, now, settings);
}

// While only a few endpoints fail, their own FlowControl holds back their retries, and the whole must not hold back
// those of all others.
FlowSettings DestinationFlow::settings_for_whole_destination(FlowSettings settings) const noexcept {
  if (endpoint_fields_.any() && newly_failing_endpoints_ < kMinFailingEndpointsForOutage)
    settings.limits_retries_after_streak = false;
  return settings;
}

bool DestinationFlow::yields_to_other_relays(Timestamp now, const FlowSettings& settings) const {
  const auto yields_to_other_relays = [&](const auto* one) {
    return one->second.flow.yields_to_other_relays(now, settings);
  };
  return whole_destination_.yields_to_other_relays(now, settings_for_whole_destination(settings)) ||
         (newly_failing_endpoints_ > 0 &&
          std::any_of(unhealthy_endpoints_.begin(), unhealthy_endpoints_.end(), yields_to_other_relays));
}

bool DestinationFlow::doubts_oldest_events(Timestamp now) const {
  const auto doubts = [now](const auto* one) { return one->second.flow.doubts_oldest_events(now); };
  return whole_destination_.doubts_oldest_events(now) ||
         std::any_of(unhealthy_endpoints_.begin(), unhealthy_endpoints_.end(), doubts);
}

unsigned DestinationFlow::due_follower_probe_scale(Timestamp now, const FlowSettings& settings) const {
  if (whole_destination_.retry_limit(now, settings_for_whole_destination(settings)) == 0) return 0;
  unsigned scale = whole_destination_.due_follower_probe_scale();
  for (const auto* const one : unhealthy_endpoints_)
    if (const FlowControl& flow = one->second.flow; flow.retry_limit(now, settings) != 0)
      scale = std::max(scale, flow.due_follower_probe_scale());
  return scale;
}

bool DestinationFlow::has_round_of_retries(Timestamp now, const FlowSettings& settings) const {
  const auto has_round = [&](const auto* one) {
    return one->second.flow.retry_limit(now, settings) == flow_constants::kRetriesAfterEachPause;
  };
  return whole_destination_.retry_limit(now, settings_for_whole_destination(settings)) ==
             flow_constants::kRetriesAfterEachPause ||
         std::any_of(unhealthy_endpoints_.begin(), unhealthy_endpoints_.end(), has_round);
}

void DestinationFlow::note_claim(Timestamp now, const FlowSettings& settings) {
  whole_destination_.note_claim(now, settings_for_whole_destination(settings));
  for (auto* const one : unhealthy_endpoints_) one->second.flow.note_claim(now, settings);
}

void DestinationFlow::try_now(Timestamp now) {
  whole_destination_.try_now(now);
  for (auto* const one : unhealthy_endpoints_) one->second.flow.try_now(now);
  ++limit_relaxation_count_;
}

// Returns how many events the next claim may take for each unhealthy endpoint: the lowest of its limits, less what the
// worker already holds for it (`use`). An endpoint with a delivery that has long been in flight is first marked as
// slow. The same pass takes the endpoints that have recovered off the unhealthy list.
std::shared_ptr<const EndpointLimits> DestinationFlow::endpoint_limits_for_claim(std::size_t batch,
                                                                                 const WindowOccupancy& use,
                                                                                 Timestamp now) {
  for (const auto& [endpoint, held] : use.endpoints)
    if (auto* const one = use.slow_endpoint_limit != 0 && held.longest_in_flight >= kSlowEndpointThreshold
                              ? find_or_add_endpoint(endpoint)
                              : nullptr) {
      one->second.slow_until = now + kSlowEndpointMarkDuration;
      mark_unhealthy(*one);
    }
  EndpointLimits limits{endpoint_fields_, {}, std::max<std::size_t>(1, batch / 4)};
  std::erase_if(unhealthy_endpoints_, [&](EndpointStates::value_type* one) {
    EndpointState& entry = one->second;
    const FlowControl& flow = entry.flow;
    if (!flow.is_healthy_and_unlimited() && !flow.failure_run() &&
        now - std::max(entry.last_outcome_at, flow.next_try_time({})) > kForgetIdleEndpointAfter)
      entry.flow = {};
    // Twice the concurrency lets one event wait for each that is in flight.
    std::size_t most =
        std::min({flow.claim_limit(now), flow.starts_allowed_within(use.prefetch_horizon),
                  flow.concurrency_limit() == kUnlimited ? kUnlimited : 2 * flow.concurrency_limit(),
                  use.slow_endpoint_limit != 0 && now < entry.slow_until ? use.slow_endpoint_limit : kUnlimited});
    const auto held = use.endpoints.find(one->first);
    if (most != kUnlimited && held != use.endpoints.end()) most -= std::min(most, held->second.event_count);
    if (most != kUnlimited) limits.most.emplace(one->first, most);
    // When this count rises, the store searches its backlog anew for events that it has skipped. A probe does not raise
    // it, or the store would start over for each probe and never get to the end of the backlog.
    if (std::exchange(entry.last_claim_limit, most) < most && !flow.is_probing()) ++limit_relaxation_count_;
    entry.is_in_unhealthy_list = !flow.is_healthy_and_unlimited() || now < entry.slow_until || entry.is_reported_down ||
                                 entry.is_reported_failing;
    return !entry.is_in_unhealthy_list;
  });
  limits.recoveries = limit_relaxation_count_;
  return limits.most.empty() ? nullptr : std::make_shared<const EndpointLimits>(std::move(limits));
}

// Limits make a claim more costly for the store, so retries get no fixed share until something has failed.
std::shared_ptr<const RetryLimits> DestinationFlow::retry_limits_for_claim(const WindowOccupancy& use, Timestamp now,
                                                                           const FlowSettings& settings) {
  RetryLimits limits{whole_destination_.retry_limit(now, settings_for_whole_destination(settings)), endpoint_fields_};
  if (has_any_delivery_failed_ && use.slots != kUnlimited)
    limits.all = std::min(limits.all, whole_destination_.take_retry_allowance(use.slots, use.retry_count));
  // A claim is filled in the order of ids. Of several retries, the oldest would get all the followers each time, even
  // if its aggregate has only bad events.
  if (use.needs_followers) limits.all = std::min<std::size_t>(limits.all, 1);
  for (const auto* const one : unhealthy_endpoints_)
    if (const std::size_t most = one->second.flow.retry_limit(now, settings); most != kUnlimited)
      limits.most.emplace(one->first, most);
  if (limits.all == kUnlimited && limits.most.empty()) return nullptr;
  return std::make_shared<const RetryLimits>(std::move(limits));
}

std::optional<Timestamp> DestinationFlow::next_useful_claim_time(Timestamp now, const FlowSettings& settings) const {
  std::optional<Timestamp> next;
  const auto consider = [&](const FlowControl& flow, const FlowSettings& own) {
    for (const std::optional<Timestamp>& time :
         {std::optional(flow.pause_end()), flow.next_retries_at(now, own), flow.down_expires_at()})
      if (time > now) next = std::min(next.value_or(*time), *time);
  };
  consider(whole_destination_, settings_for_whole_destination(settings));
  for (const auto* const one : unhealthy_endpoints_) consider(one->second.flow, settings);
  return next;
}

PausedEndpoint DestinationFlow::as_paused_endpoint(const EndpointStates::value_type& one,
                                                   const FlowSettings& settings) const {
  const EndpointState& entry = one.second;
  return {one.first.name(endpoint_fields_),
          entry.flow.down_since().value_or(entry.last_outcome_at) - settings.clock_offset,
          entry.flow.next_try_time(settings) - settings.clock_offset, entry.last_error};
}

void DestinationFlow::report_changes(EndpointChanges& news, const FlowSettings& settings) {
  for (auto* const one : unhealthy_endpoints_) {
    EndpointState& entry = one->second;
    const bool is_down = entry.flow.down_since().has_value();
    if (std::exchange(entry.is_reported_down, is_down) != is_down) {
      if (is_down) news.paused.push_back(as_paused_endpoint(*one, settings));
      if (!is_down) news.back.push_back(one->first.name(endpoint_fields_));
    }
    const bool is_failing = entry.flow.is_failing();
    if (std::exchange(entry.is_reported_failing, is_failing) != is_failing) {
      if (is_failing) news.failing.push_back(as_paused_endpoint(*one, settings));
      if (!is_failing) news.recovered.push_back(one->first.name(endpoint_fields_));
    }
  }
}

void DestinationFlow::describe(DestinationState& state, const FlowSettings& settings) const {
  const Duration offset = settings.clock_offset;
  whole_destination_.report_limits({}, state.limits);
  std::vector<const EndpointStates::value_type*> sorted(unhealthy_endpoints_.begin(), unhealthy_endpoints_.end());
  sort_items(sorted, [](const auto* a, const auto* b) { return a->first < b->first; });
  Timestamp next = Timestamp::max();
  for (const auto* const one : sorted) {
    const FlowControl& flow = one->second.flow;
    if (state.limits.size() < kMaxEndpointsInStatus)
      flow.report_limits(one->first.name(endpoint_fields_), state.limits);
    if (flow.is_failing() && !whole_destination_.is_failing() &&
        flow.failure_run()->since - offset < state.failing_since.value_or(Timestamp::max())) {
      state.failing_since = flow.failure_run()->since - offset;
      state.failing_endpoint = one->first.name(endpoint_fields_);
    }
    if (!flow.down_since()) continue;
    if (++state.endpoints_paused <= kMaxEndpointsInStatus)
      state.endpoints.push_back(as_paused_endpoint(*one, settings));
    next = std::min(next, flow.next_try_time(settings));
  }
  if (whole_destination_.is_failing()) state.failing_since = whole_destination_.failure_run()->since - offset;
  if (whole_destination_.down_since())
    next = whole_destination_.next_try_time(settings_for_whole_destination(settings));
  const std::optional<Timestamp> since =
      whole_destination_.down_since() ? whole_destination_.down_since() : unavailable_since_;
  if (!since || next == Timestamp::max()) return;
  state.down_since = *since - offset;
  state.next_try = next - offset;
}

void DestinationFlow::for_each_flow_control(
    const std::function<void(const FailureUnit&, const FlowControl&)>& visit) const {
  visit({}, whole_destination_);
  for (const auto* const one : unhealthy_endpoints_) visit({endpoint_fields_, one->first}, one->second.flow);
}

}  // namespace waybill
