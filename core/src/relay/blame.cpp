#include "relay/blame.hpp"

#include <algorithm>
#include <utility>

namespace waybill {
namespace {

constexpr std::size_t kMostRemembered = 10'000;
constexpr int kMostPatience = 1000;
/// So many events may fail in a row by their own fault. More speak of an outage, in which stepping back is in vain.
constexpr int kFewBadEvents = 5;
/// A batch that fails sooner was refused, whatever its size.
constexpr Duration kSlowFailure = std::chrono::milliseconds{200};
/// An event that takes so long to fail steps back at once, because as a probe it would keep all others waiting.
constexpr Duration kHang = std::chrono::seconds{1};
constexpr Duration kFirstPutOff = std::chrono::seconds{2};
constexpr Duration kLongestPutOff = std::chrono::minutes{5};

bool has_any(std::span<const Outcome> outcomes, Outcome::Kind kind) {
  return std::any_of(outcomes.begin(), outcomes.end(), [&](const Outcome& one) { return one.kind == kind; });
}

}  // namespace

bool is_suspect(const Event& event) noexcept {
  return event.retry_count > 0 && (event.retry_count > 1 || event.max_retry_count <= 2) &&
         event.fail_reason == kLeaseExpired;
}

void DoubtfulFailures::note_delivery(const Event& event, const Outcome& outcome) {
  const auto found = endpoints_.find(Endpoint::of(outcome.endpoint, event));
  if (found == endpoints_.end()) return;
  AtEndpoint& endpoint = found->second;
  endpoint.failed.erase(event.id);
  endpoint = {endpoint.deliveries + 1, std::move(endpoint.failed)};
  if (endpoint.failed.empty()) endpoints_.erase(found);
}

// An event that was put off stays so while nothing else is refused: an idle endpoint is no reason to pause it.
std::optional<Duration> DoubtfulFailures::put_off(const Event& event, const Outcome& outcome) {
  const auto endpoint = endpoints_.find(Endpoint::of(outcome.endpoint, event));
  if (!outcome.never_counts || endpoint == endpoints_.end()) return std::nullopt;
  AtEndpoint& at = endpoint->second;
  const auto known = at.failed.find(event.id);
  if (known == at.failed.end()) return std::nullopt;
  Failure& failure = known->second;
  const bool is_witnessed = std::exchange(failure.deliveries, at.deliveries) < at.deliveries;
  if (!is_witnessed && (failure.put_off == Duration{0} || at.last != 0)) return std::nullopt;
  failure.put_off = std::clamp(2 * failure.put_off, kFirstPutOff, kLongestPutOff);
  return std::max(failure.put_off, outcome.retry_after.value_or(Duration{0}));
}

std::vector<DoubtfulFailures::StepBack> DoubtfulFailures::judge(std::span<const Event> events,
                                                                std::span<Outcome> outcomes, Duration took) {
  std::vector<StepBack> stepping_back;
  const std::lock_guard lock(mutex_);
  for (std::size_t at = 0; at < events.size(); ++at) {
    Outcome& outcome = outcomes[at];
    if (outcome.kind == Outcome::Kind::delivered && !endpoints_.empty()) note_delivery(events[at], outcome);
    if (outcome.kind != Outcome::Kind::unavailable) continue;
    if (const std::optional<Duration> wait = put_off(events[at], outcome)) {
      outcome = Outcome::not_attempted(std::move(outcome.reason));
      stepping_back.push_back({at, wait});
    }
    if (!outcome.in_doubt) continue;
    if (remembered_ == kMostRemembered) {
      endpoints_.clear();
      remembered_ = 0;
    }
    AtEndpoint& endpoint = endpoints_[Endpoint::of(outcome.endpoint, events[at])];
    const auto [failure, is_first] = endpoint.failed.try_emplace(events[at].id, Failure{endpoint.deliveries});
    if (is_first) ++remembered_;
    endpoint.last = events[at].id;
    Failure& own = failure->second;
    if (std::exchange(own.deliveries, endpoint.deliveries) < endpoint.deliveries) {
      own.count = 1;
      outcome.kind = Outcome::Kind::retry;
      outcome.maybe_all = false;
    } else if (++own.count >= (own.has_stepped_back ? endpoint.patience : endpoint.first_patience) || took >= kHang) {
      own.count = 0;
      if (!std::exchange(own.has_stepped_back, true) && ++endpoint.stepped_back > kFewBadEvents)
        endpoint.first_patience = std::min(2 * endpoint.first_patience, kMostPatience);
      endpoint.patience = std::min(2 * endpoint.patience, kMostPatience);
      stepping_back.push_back({at});
    }
  }
  const auto is_tried = [](const Outcome& one) { return one.kind != Outcome::Kind::not_attempted; };
  const auto is_refusal = [](const Outcome& one) {
    return one.kind == Outcome::Kind::unavailable && !one.endpoint.any();
  };
  if (std::any_of(outcomes.begin(), outcomes.end(), is_tried))
    were_refused_ = std::any_of(outcomes.begin(), outcomes.end(), is_refusal);
  return stepping_back;
}

void BatchLimit::learn(std::span<const Outcome> outcomes, Duration took, std::size_t usual) {
  if (!has_any(outcomes, Outcome::Kind::delivered)) {
    if (outcomes.size() < 2 || took < kSlowFailure || !has_any(outcomes, Outcome::Kind::unavailable)) return;
    most_ = outcomes.size() / 2;
    failed_after_ = took;
    passed_ = 0;
    patience_ = std::min(2 * patience_, kMostPatience);
    return;
  }
  if (most_ == kNone) return;
  // At this pace, a batch of twice the limit would leave a third of the time after which the large one failed.
  const bool has_room = 3 * took * static_cast<std::int64_t>(most_) < failed_after_ * std::ssize(outcomes);
  if (!has_room && ++passed_ < patience_) return;
  if (has_room) patience_ = kFirstPatience;
  passed_ = 0;
  most_ = 2 * most_ < usual ? 2 * most_ : kNone;
}

}  // namespace waybill
