#include "relay/type_filter.hpp"

#include <algorithm>
#include <utility>

#include "utf8.hpp"

namespace waybill {
namespace {

constexpr std::size_t kMostPassedTypes = 1000;
constexpr std::size_t kMostShownTypes = 20;
constexpr Duration kTypeWaitsAfter = std::chrono::seconds{1};
constexpr Duration kNewTypeLook = std::chrono::milliseconds{350};
constexpr Duration kWaitingTypeLook = std::chrono::seconds{1};
constexpr Duration kTypeGoneAfter = std::chrono::seconds{3};
// A store that has to pass over a long run of events walks it in several claims, and then rests from that, in
// proportion to the run and for a minute at most. These figures leave room for such a rest.
constexpr std::int64_t kLongRunOfType = 200;
constexpr Duration kWalkEndsAfter = std::chrono::milliseconds{250};
constexpr Duration kRestPerPassedEvent = std::chrono::microseconds{200};
constexpr Duration kLongestWalkRest = std::chrono::seconds{70};

}  // namespace

std::shared_ptr<const EndpointLimits> TypeFilter::for_claim(const EndpointLimits* others, Timestamp now) {
  auto limits = std::make_shared<EndpointLimits>(others != nullptr ? *others : EndpointLimits{});
  limits->takes_type = [self = shared_from_this(), now](std::string_view type) {
    if (self->types_.contains(type)) return true;
    self->pass_over(type, now);
    return false;
  };
  const std::lock_guard lock(mutex_);
  for (auto one = passed_.begin(); one != passed_.end();) {
    Passed& passed = one->second;
    const Duration rest = std::min(kLongestWalkRest, kRestPerPassedEvent * passed.in_last_walk);
    const bool is_patient = passed.waits || passed.in_last_walk >= kLongRunOfType;
    const Duration gone_after = is_patient ? kTypeGoneAfter + rest : Duration{0};
    const bool is_gone = passed.claims_since++ > 0 && std::chrono::abs(now - passed.last) >= gone_after;
    // A type that was named stays for one more look, so that a step follows which tells the status of its end.
    const bool was_named = passed.waits;
    if (is_gone) passed = {now, now, 0, 1};
    one = is_gone && !was_named ? passed_.erase(one) : std::next(one);
  }
  return limits;
}

void TypeFilter::pass_over(std::string_view type, Timestamp now) {
  std::unique_lock lock(mutex_);
  auto found = passed_.find(type);
  if (found == passed_.end()) {
    if (passed_.size() >= kMostPassedTypes) return;
    found = passed_.emplace(type, Passed{now, now}).first;
  }
  Passed& passed = found->second;
  passed.in_last_walk = now - passed.last > kWalkEndsAfter ? 1 : passed.in_last_walk + 1;
  passed.claims_since = 0;
  passed.first = std::min(passed.first, now);  // The clock may have been set back.
  passed.last = now;
  if (now - passed.first < kTypeWaitsAfter || std::exchange(passed.waits, true) || !on_waiting_) return;
  const PausedEndpoint endpoint = shown(*found);
  lock.unlock();
  on_waiting_(endpoint);
}

std::optional<Timestamp> TypeFilter::next_look(Timestamp now) const {
  const std::lock_guard lock(mutex_);
  if (passed_.empty()) return std::nullopt;
  const bool all_wait = std::all_of(passed_.begin(), passed_.end(), [](const auto& one) { return one.second.waits; });
  return now + (all_wait ? kWaitingTypeLook : kNewTypeLook);
}

void TypeFilter::describe(DestinationState& state) const {
  const std::lock_guard lock(mutex_);
  for (const auto& one : passed_)
    if (one.second.waits && ++state.endpoints_paused <= kMostShownTypes) state.endpoints.push_back(shown(one));
}

PausedEndpoint TypeFilter::shown(const PassedTypes::value_type& one) {
  const auto& [type, passed] = one;
  return {Endpoint{{}, type, {}}.name({.event_type = true}), passed.first, passed.last + kWaitingTypeLook,
          "the service has no handler for the type '" + utf8::for_message(type) + "', and none for '*'"};
}

}  // namespace waybill
