// Reads what has happened at one destination lately, from the attempts and the history that relays have recorded.

#include <algorithm>
#include <map>

#include "core/internal/route_history.hpp"
#include "core/internal/sorting.hpp"
#include "features/subscriptions/history.hpp"
#include "waybill/admin.hpp"
#include "waybill/health.hpp"

namespace waybill {
namespace {

constexpr std::size_t kMaxFailuresCounted = 1000;
constexpr std::size_t kMaxAttemptsListed = 20;

using AttemptsWithIds = std::vector<subscribed::AttemptWithId>;

/// Returns the route's recent failed attempts, each with the id of its event. Routes record no successful attempts.
AttemptsWithIds attempts_at_route(IEventRepository& store, const std::string& pattern) {
  using Result = DeliveryAttempt::Result;
  AttemptsWithIds attempts;
  for (const auto& [id, one] : store.recent_attempts(kMaxFailuresCounted)) {
    const Result result = one.outcome == Command::fail     ? Result::failed
                          : one.outcome == Command::reject ? Result::rejected
                                                           : Result::lease_expired;
    // The pattern identifies a route, whose URL or label may have changed since.
    if (one.route.starts_with(pattern + '='))
      attempts.emplace_back(RecentAttempt{{{}, one.time, one.took, result, one.reason}}, id);
  }
  return attempts;
}

/// Returns the newest first.
AttemptsWithIds attempts_at_subscription(IEventRepository& store, const std::string& name) {
  AttemptsWithIds attempts = subscribed::attempts_in_history(store, name);
  sort_items(attempts, [](const auto& a, const auto& b) { return a.first.time > b.first.time; });
  return attempts;
}

/// Returns the number of deliveries in the last minute. `attempts` has the newest first, and each is one line of the
/// subscription's history, which stands for the events of one batch. The history is a ring of pages
/// (features/subscriptions/history.hpp), so that of a busy subscription covers less than a minute. If the ring seems to
/// be full, the count is extrapolated from `reach`, the time that it does cover.
std::uint64_t deliveries_per_minute(const AttemptsWithIds& attempts, Timestamp now) {
  constexpr Duration kMinute = std::chrono::minutes{1};
  constexpr std::size_t kLinesOfFullRing = subscribed::kHistoryPagesPerRing;  // A page holds one line at least.
  std::uint64_t events = 0;
  std::size_t lines = 0;
  Duration reach{1};
  for (const auto& [attempt, id] : attempts) {
    if (attempt.result != DeliveryAttempt::Result::delivered) continue;
    if (now - attempt.time > kMinute) return events;
    events += attempt.events;
    ++lines;
    reach = std::max(reach, now - attempt.time);
  }
  const bool is_full = lines >= kLinesOfFullRing && events >= 100 * kLinesOfFullRing;
  return is_full ? events * static_cast<std::uint64_t>(kMinute.count()) / static_cast<std::uint64_t>(reach.count())
                 : events;
}

std::vector<FailureCause> commonest_causes(const AttemptsWithIds& attempts) {
  std::map<std::string, FailureCause> by_cause;
  std::size_t counted = 0;
  for (const auto& [attempt, id] : attempts) {
    if (attempt.result == DeliveryAttempt::Result::delivered || counted++ >= kMaxFailuresCounted) continue;
    const std::string cause =
        attempt.answer.empty() ? std::string{to_string(attempt.result)} : cause_of({.fail_reason = attempt.answer});
    by_cause.try_emplace(cause, FailureCause{cause, 0, attempt.time}).first->second.events += attempt.events;
  }
  std::vector<FailureCause> causes;
  causes.reserve(by_cause.size());
  for (auto& [cause, one] : by_cause) causes.push_back(std::move(one));
  sort_items(causes, [](const auto& a, const auto& b) { return a.events > b.events; });
  causes.resize(std::min(causes.size(), kMaxAttemptsListed));
  return causes;
}

}  // namespace

DestinationActivity read_activity(IEventRepository& store, const DestinationHealth& destination) {
  const std::string& key = destination.key;
  AttemptsWithIds attempts =
      destination.is_subscription ? attempts_at_subscription(store, key) : attempts_at_route(store, key);
  DestinationActivity activity{.causes = commonest_causes(attempts)};
  // A route's figure comes from its time series. The first of the last two steps is the last whole minute.
  activity.delivered_per_minute = destination.is_subscription
                                      ? deliveries_per_minute(attempts, store.now())
                                      : read_history(store, store.now(), kByMinute, 2).front()[key].delivered();
  attempts.resize(std::min(attempts.size(), kMaxAttemptsListed));
  EventFilter filter;
  filter.ids.emplace();
  for (const auto& [attempt, id] : attempts) filter.ids->push_back(id);
  const std::vector<Event> events = store.query(filter, {attempts.size(), false, {}, false});
  for (auto& [attempt, id] : attempts) {
    for (const Event& event : events)
      if (event.id == id) attempt.event_no = event.event_no;
    activity.attempts.push_back(std::move(attempt));
  }
  return activity;
}

}  // namespace waybill
