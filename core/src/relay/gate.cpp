#include "waybill/gate.hpp"

#include <algorithm>

#include "relay/recent_attempts.hpp"
#include "relay/type_filter.hpp"

namespace waybill {
namespace {

constexpr Duration kLongestTrial = std::chrono::minutes{1};  // a worker that hangs must not keep the others out
/// A destination that has answered again is not kept from all others by one delivery that hangs.
constexpr Duration kLongestStepOfRamp = std::chrono::seconds{1};
constexpr Duration kTrialLook = std::chrono::milliseconds{100};
constexpr Duration kWorkersDiffer = std::chrono::seconds{1};
/// Claims of one event take turns among new, delayed and failed ones, so one of these comes to the next suspect.
constexpr unsigned kSinglePasses = 4;

}  // namespace

/// All but the pause.
struct Gate::Shared {
  Shared(BreakerOptions options, RateLimit limit) : breaker(options), rate(limit), endpoints(options) {}

  std::mutex mutex;
  Breaker breaker;
  RateLimit rate;
  EndpointBreakers endpoints;
  std::shared_ptr<TypeFilter> types;
  std::uint64_t outages{0};  ///< failed trials included; what was sent before the last one says nothing new
  Timestamp trial_until{};   ///< somebody tries whether it takes events again; others wait, but not for ever
  unsigned single_passes{0};
  Timestamp latest{};
  DestinationState state;
  RecentAttempts attempts;
  Tally tally;
  std::vector<std::int64_t> failed_events;  ///< The first few different ones since the last success.
  std::optional<Timestamp> tried_in_vain;   ///< From then a probe interval counts.
};

Gate::Gate(BreakerOptions breaker, RateLimit rate) : shared_(std::make_shared<Shared>(breaker, rate)) {}

std::shared_ptr<Gate> Gate::with_own_pause() const {
  auto gate = std::make_shared<Gate>();
  gate->shared_ = shared_;
  return gate;
}

Gate::Pass& Gate::Pass::operator=(Pass&& other) noexcept {
  std::swap(gate_, other.gate_);
  std::swap(events_, other.events_);
  std::swap(outage_, other.outage_);
  std::swap(trial_, other.trial_);
  std::swap(single_, other.single_);
  std::swap(has_passed_, other.has_passed_);
  std::swap(endpoints_, other.endpoints_);
  return *this;
}

void Gate::Pass::reduce(std::size_t events) noexcept {
  if (gate_ == nullptr) return;
  gate_->give_back(*this, events_ - std::min(events, events_));
  events_ = std::min(events, events_);
  if (events == 0) gate_ = nullptr;
}

Gate::Pass Gate::admit(std::size_t most, Timestamp now) {
  const std::lock_guard lock(shared_->mutex);
  if (paused_) return {};
  now = steadied(now);
  Pass pass;
  const std::size_t allowed = allowance(now);
  pass.trial_ = allowed != Breaker::kAll;
  if (pass.trial_ && on_trial(now)) return {};
  pass.events_ = std::min({most, allowed, shared_->rate.available(now)});
  if (pass.events_ == 0) return {};
  pass.endpoints_ = shared_->endpoints.limits(pass.events_, now);
  if (shared_->types) pass.endpoints_ = shared_->types->for_claim(pass.endpoints_.get(), now);
  pass.gate_ = this;
  pass.outage_ = shared_->outages;
  shared_->rate.take(pass.events_);
  const bool is_probe = shared_->state.down_since || probe_interval() > Duration{0};
  if (pass.trial_) shared_->trial_until = now + (is_probe ? kLongestTrial : kLongestStepOfRamp);
  pass.single_ = shared_->single_passes > 0;
  if (pass.single_) --shared_->single_passes;
  return pass;
}

std::size_t Gate::allowance(Timestamp now) const noexcept {
  std::size_t most = shared_->single_passes > 0 ? 1 : Breaker::kAll;
  if (probe_interval() > Duration{0}) most = held_until(now) ? 0 : 1;
  return std::min(most, shared_->breaker.allowance(now));
}

bool Gate::isolate(Pass& pass, Timestamp now) {
  const std::lock_guard lock(shared_->mutex);
  now = steadied(now);
  shared_->single_passes = kSinglePasses;
  if (!pass.trial_ && (pass.events_ == 0 || pass.outage_ != shared_->outages || on_trial(now))) return false;
  shared_->trial_until = now + kLongestTrial;
  return pass.trial_ = true;
}

Gate::News Gate::report(Pass& pass, std::span<const Outcome> outcomes, Timestamp now) {
  return report(pass, {}, outcomes, now).destination;
}

Gate::Report Gate::report(Pass& pass, std::span<const Event> events, std::span<const Outcome> outcomes, Timestamp now) {
  const std::lock_guard lock(shared_->mutex);
  now = steadied(now);
  Report report{News::none, shared_->endpoints.report(events, outcomes, now)};
  std::optional<Duration> down_for;  // the longest wish
  if (report.endpoints.all_down) down_for = Duration{0};
  for (const Outcome& outcome : outcomes) {
    if (outcome.kind == Outcome::Kind::not_attempted) continue;
    if (pass.events_ > 0) --pass.events_;
    if (outcome.kind == Outcome::Kind::delivered) continue;
    if (outcome.kind == Outcome::Kind::unavailable && !outcome.endpoint.any())
      down_for = std::max(down_for.value_or(Duration{0}), outcome.retry_after.value_or(Duration{0}));
    shared_->state.last_error = outcome.reason;
    shared_->state.last_error_time = now;
  }
  if (down_for || report.endpoints.answered) report.destination = conclude(pass, down_for, now);
  add_to_tally(down_for.has_value(), events, outcomes, now);
  report.attempts = shared_->attempts.add(events, outcomes, now, shared_->state);
  return report;
}

// Unlike the breaker, it takes no failed attempt for a sign of life: a proxy that answers 500 or 503 to everything has
// no receiver behind it. The failure of one endpoint says nothing against the others, which a pause would hold up too.
void Gate::add_to_tally(bool is_down, std::span<const Event> events, std::span<const Outcome> outcomes, Timestamp now) {
  std::vector<std::int64_t>& failed = shared_->failed_events;
  bool is_tried = false;
  for (std::size_t at = 0; at < outcomes.size(); ++at) {
    const Outcome& outcome = outcomes[at];
    if (outcome.kind == Outcome::Kind::not_attempted) continue;
    is_tried = true;
    if (outcome.kind == Outcome::Kind::delivered || (outcome.endpoint.any() && !outcome.maybe_all)) {
      shared_->tally = {shared_->tally.successes + 1, shared_->tally.failures, false};
      shared_->tried_in_vain.reset();
      failed.clear();
      return;
    }
    if (at < events.size() && !outcome.endpoint.any() && failed.size() < kFailedEventsOfAnOutage &&
        std::find(failed.begin(), failed.end(), events[at].id) == failed.end())
      failed.push_back(events[at].id);
  }
  if (!is_tried) return;
  shared_->tried_in_vain = now;
  if (is_down || failed.size() == kFailedEventsOfAnOutage)
    shared_->tally = {shared_->tally.successes, shared_->tally.failures + 1, true};
}

std::optional<Timestamp> Gate::held_until(Timestamp now) const noexcept {
  const std::optional<Timestamp>& tried = shared_->tried_in_vain;
  // A clock that stepped back must not keep the destination shut for longer than one interval.
  if (!tried || *tried - now > kWorkersDiffer || probe_interval() == Duration{0}) return std::nullopt;
  const Timestamp end = *tried + probe_interval();
  return now < end ? std::optional(end) : std::nullopt;
}

Gate::Tally Gate::tally() const {
  const std::lock_guard lock(shared_->mutex);
  return shared_->tally;
}

Gate::News Gate::conclude(Pass& pass, std::optional<Duration> down_for, Timestamp now) {
  // Another worker has reported the outage, but it may not have heard this wish.
  if (pass.outage_ != shared_->outages) {
    if (down_for && shared_->state.down_since) {
      shared_->breaker.prolong(now, *down_for);
      shared_->state.next_try = shared_->breaker.probe_time();
    }
    return News::none;
  }
  if (std::exchange(pass.trial_, false) || down_for) shared_->trial_until = Timestamp{};
  if (down_for) {
    ++shared_->outages;
    shared_->breaker.unavailable(now, *down_for);
    if (!shared_->state.down_since) shared_->state.down_since = now;
    shared_->state.next_try = shared_->breaker.probe_time();
    return News::down;
  }
  if (!std::exchange(pass.has_passed_, true)) shared_->breaker.succeeded();
  shared_->state.next_try.reset();
  return std::exchange(shared_->state.down_since, std::nullopt) ? News::back : News::none;
}

void Gate::give_back(const Pass& pass, std::size_t events) noexcept {
  const std::lock_guard lock(shared_->mutex);
  shared_->rate.give_back(events);
  if (events == pass.events_ && pass.trial_ && pass.outage_ == shared_->outages) shared_->trial_until = Timestamp{};
}

Timestamp Gate::steadied(Timestamp now) noexcept {
  if (now > shared_->latest || shared_->latest - now > kWorkersDiffer) shared_->latest = now;
  return shared_->latest;
}

bool Gate::on_trial(Timestamp now) const noexcept {
  return now < shared_->trial_until && shared_->trial_until - now <= kLongestTrial;
}

void Gate::set_paused(bool paused) { paused_ = paused; }

bool Gate::is_paused() const { return paused_; }

void Gate::try_now(Timestamp now) {
  const std::lock_guard lock(shared_->mutex);
  now = steadied(now);
  shared_->breaker.end_pause(now);
  shared_->endpoints.end_pauses(now);
  shared_->tried_in_vain.reset();
  if (shared_->state.next_try) shared_->state.next_try = shared_->breaker.probe_time();
}

Timestamp Gate::next_time(Timestamp now) {
  const std::lock_guard lock(shared_->mutex);
  if (paused_) return now;
  const std::optional<Timestamp> held = held_until(now);
  if (shared_->breaker.state(now) == Breaker::State::open)
    return std::max(shared_->breaker.probe_time(), held.value_or(now));
  if (held) return *held;
  if (on_trial(now) && allowance(now) != Breaker::kAll) return now + kTrialLook;
  return shared_->rate.next_time(now);
}

Timestamp Gate::next_time_for(const Event& event, Timestamp now) {
  const Timestamp whole = next_time(now);
  const std::lock_guard lock(shared_->mutex);
  return std::max(whole, shared_->endpoints.probe_time(event));
}

DestinationState Gate::state() const {
  const std::lock_guard lock(shared_->mutex);
  DestinationState state = shared_->state;
  shared_->endpoints.describe(state);
  if (shared_->types) shared_->types->describe(state);
  state.next_try = std::max(state.next_try, held_until(shared_->latest));
  return state;
}

bool Gate::is_down() const {
  const std::lock_guard lock(shared_->mutex);
  return shared_->state.down_since || probe_interval() > Duration{0};
}

std::vector<std::size_t> Gate::screen(std::span<const Event> events, Timestamp now) {
  const std::lock_guard lock(shared_->mutex);
  return shared_->endpoints.screen(events, steadied(now));
}

bool Gate::remembers(const Event& event) const {
  const std::lock_guard lock(shared_->mutex);
  return shared_->endpoints.remembers(event);
}

std::optional<Timestamp> Gate::next_probe(Timestamp now) const {
  const std::lock_guard lock(shared_->mutex);
  const std::optional<Timestamp> probe = shared_->endpoints.next_probe(now);
  const std::optional<Timestamp> look = shared_->types ? shared_->types->next_look(now) : std::nullopt;
  return probe && look ? std::min(probe, look) : std::max(probe, look);
}

void Gate::take_only(std::set<std::string> event_types, std::function<void(const PausedEndpoint&)> on_other) {
  const std::lock_guard lock(shared_->mutex);
  shared_->types = std::make_shared<TypeFilter>(std::move(event_types), std::move(on_other));
}

}  // namespace waybill
