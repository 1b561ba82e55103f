#include "relay/blame.hpp"

#include <algorithm>
#include <utility>

namespace waybill {
namespace {

constexpr std::size_t kMostRemembered = 10'000;
constexpr int kMostPatience = 1000;
/// A batch that fails sooner was refused, whatever its size.
constexpr Duration kSlowFailure = std::chrono::milliseconds{200};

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

std::vector<std::size_t> DoubtfulFailures::judge(std::span<const Event> events, std::span<Outcome> outcomes) {
  std::vector<std::size_t> stepping_back;
  for (std::size_t at = 0; at < events.size(); ++at) {
    Outcome& outcome = outcomes[at];
    if (outcome.kind == Outcome::Kind::delivered && !endpoints_.empty()) note_delivery(events[at], outcome);
    if (outcome.kind != Outcome::Kind::unavailable || !outcome.in_doubt) continue;
    if (remembered_ == kMostRemembered) *this = {};
    AtEndpoint& endpoint = endpoints_[Endpoint::of(outcome.endpoint, events[at])];
    const auto [failure, is_first] = endpoint.failed.try_emplace(events[at].id, endpoint.deliveries);
    if (is_first) ++remembered_;
    endpoint.in_a_row = std::exchange(endpoint.last, events[at].id) == events[at].id ? endpoint.in_a_row + 1 : 1;
    if (std::exchange(failure->second, endpoint.deliveries) < endpoint.deliveries) {
      outcome.kind = Outcome::Kind::retry;
      outcome.maybe_all = false;
    } else if (endpoint.in_a_row >= endpoint.patience) {
      endpoint.in_a_row = 0;
      endpoint.patience = std::min(2 * endpoint.patience, kMostPatience);
      stepping_back.push_back(at);
    }
  }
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
