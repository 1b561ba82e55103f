#include "waybill/gate.hpp"

#include <algorithm>
#include <bitset>

#include "relay/blame.hpp"
#include "relay/failure.hpp"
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
constexpr std::size_t kRecentAttempts = 100;

std::optional<Timestamp> failing_since_of(const Breaker& breaker) {
  const std::optional<FailureRun>& run = breaker.run();
  return run && run->is_failing ? std::optional(run->since) : std::nullopt;
}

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
  std::uint64_t attempts{0};  ///< One that found the destination unavailable is no attempt.
  std::bitset<kRecentAttempts> recent_failures;
  Tally tally;
  std::optional<Timestamp> tried_in_vain;  ///< From then a probe interval counts.
};

Gate::Gate(BreakerOptions breaker, RateLimit rate)
    : shared_(std::make_shared<Shared>(breaker, rate)), doubts_(std::make_shared<DoubtfulFailures>()) {}

std::shared_ptr<Gate> Gate::with_own_pause() const {
  auto gate = std::make_shared<Gate>();
  gate->shared_ = shared_;
  return gate;
}

// While the whole destination is failing, no failure counts, so the events of each endpoint have to wait for probes.
std::unique_lock<std::mutex> Gate::enter() const {
  std::unique_lock lock(shared_->mutex);
  Probing probing = probing_;
  probing.while_suspect = probing.while_suspect || (probing.while_failing && failing_since_of(shared_->breaker));
  shared_->endpoints.set_probing(probing);
  return lock;
}

// The trouble of a few endpoints is no reason to hold back the events of the others.
Probing Gate::whole() const noexcept {
  return shared_->endpoints.explain_failures() ? Probing{.in_proportion = probing_.in_proportion} : probing_;
}

void Gate::set_probing(Probing probing) {
  const auto lock = enter();
  probing_ = probing;
}

Probing Gate::probing() const {
  const auto lock = enter();
  return probing_;
}

Gate::Pass& Gate::Pass::operator=(Pass&& other) noexcept {
  std::swap(gate_, other.gate_);
  std::swap(events_, other.events_);
  std::swap(outage_, other.outage_);
  std::swap(trial_, other.trial_);
  std::swap(single_, other.single_);
  std::swap(has_passed_, other.has_passed_);
  std::swap(endpoints_, other.endpoints_);
  std::swap(retries_, other.retries_);
  return *this;
}

void Gate::Pass::reduce(std::size_t events) noexcept {
  if (gate_ == nullptr) return;
  gate_->give_back(*this, events_ - std::min(events, events_));
  events_ = std::min(events, events_);
  if (events == 0) gate_ = nullptr;
}

Gate::Pass Gate::admit(std::size_t most, Timestamp now) {
  const auto lock = enter();
  if (paused_) return {};
  now = steadied(now);
  Pass pass;
  const std::size_t allowed = allowance(now);
  pass.trial_ = allowed != Breaker::kAll;
  if (pass.trial_ && on_trial(now)) return {};
  // Another store's probe may have ended the outage. A bad event would then spoil the same batch again and again.
  if (doubts_->were_refused()) most = std::min<std::size_t>(most, 1);
  pass.events_ = std::min({most, allowed, shared_->rate.available(now)});
  if (pass.events_ == 0) return {};
  pass.endpoints_ = shared_->endpoints.limits(pass.events_, now);
  if (shared_->types) pass.endpoints_ = shared_->types->for_claim(pass.endpoints_.get(), now);
  RetryLimits retries{shared_->breaker.most_retries(now, whole())};
  shared_->endpoints.limit_retries(retries, now);
  if (retries.all != Breaker::kAll || !retries.most.empty())
    pass.retries_ = std::make_shared<RetryLimits>(std::move(retries));
  pass.gate_ = this;
  pass.outage_ = shared_->outages;
  shared_->rate.take(pass.events_);
  // A probe that hangs keeps no other event out if the fault may be its own.
  const bool is_probe =
      (shared_->state.down_since && !shared_->breaker.is_in_doubt()) || probe_interval() > Duration{0};
  if (pass.trial_) shared_->trial_until = now + (is_probe ? kLongestTrial : kLongestStepOfRamp);
  pass.single_ = shared_->single_passes > 0;
  if (pass.single_) --shared_->single_passes;
  return pass;
}

std::size_t Gate::allowance(Timestamp now) const noexcept {
  std::size_t most = shared_->single_passes > 0 ? 1 : Breaker::kAll;
  if (probe_interval() > Duration{0}) most = held_until(now) ? 0 : 1;
  return std::min(most, shared_->breaker.most_events(now, whole()));
}

bool Gate::isolate(Pass& pass, Timestamp now) {
  const auto lock = enter();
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
  return report(pass, events, outcomes, std::vector(events.size(), FailureWeight::full), now);
}

Gate::Report Gate::report(Pass& pass, std::span<const Event> events, std::span<const Outcome> outcomes,
                          std::span<const FailureWeight> weights, Timestamp now) {
  const auto lock = enter();
  now = steadied(now);
  Report report{News::none, shared_->endpoints.report(events, outcomes, now)};
  std::optional<Duration> down_for;  // the longest wish
  if (report.endpoints.all_down) down_for = Duration{0};
  bool in_doubt = !report.endpoints.all_down;
  for (const Outcome& outcome : outcomes) {
    if (outcome.kind == Outcome::Kind::not_attempted) {
      if (is_untried(outcome)) shared_->breaker.not_sent();
      continue;
    }
    if (pass.events_ > 0) --pass.events_;
    if (outcome.kind == Outcome::Kind::delivered) continue;
    if (outcome.kind == Outcome::Kind::unavailable && !outcome.endpoint.any()) {
      down_for = std::max(down_for.value_or(Duration{0}), outcome.retry_after.value_or(Duration{0}));
      in_doubt = in_doubt && outcome.in_doubt;
    }
    shared_->state.last_error = outcome.reason;
    shared_->state.last_error_time = now;
  }
  if (down_for || report.endpoints.answered) report.destination = conclude(pass, down_for, in_doubt, now);
  report.attempts = count_attempts(events, outcomes, weights, now);
  shared_->endpoints.count_failures(events, outcomes, weights, now, report.endpoints);
  add_to_tally(down_for.has_value(), outcomes, now);
  return report;
}

// In one batch, any delivery outweighs all failures.
Gate::Attempts Gate::count_attempts(std::span<const Event> events, std::span<const Outcome> outcomes,
                                    std::span<const FailureWeight> weights, Timestamp now) {
  Breaker& breaker = shared_->breaker;
  std::bitset<kRecentAttempts>& recent = shared_->recent_failures;
  const bool was_flawless = recent.none();
  const bool was_failing = failing_since_of(breaker).has_value();
  const auto is_delivery = [](const Outcome& one) { return one.kind == Outcome::Kind::delivered; };
  const bool has_delivered = std::any_of(outcomes.begin(), outcomes.end(), is_delivery);
  if (has_delivered) breaker.delivered(now, whole());
  bool has_failed = false;
  for (std::size_t at = 0; at < outcomes.size(); ++at) {
    const bool is_failure = is_failed_attempt(outcomes[at]);
    if (!is_failure && !is_delivery(outcomes[at])) continue;
    recent[static_cast<std::size_t>(shared_->attempts++ % kRecentAttempts)] = is_failure;
    has_failed = has_failed || is_failure;
    if (!has_delivered && at < events.size()) breaker.failed(failure_of(events[at], outcomes[at], weights[at]), now);
  }
  if (const auto attempts = static_cast<std::size_t>(std::min<std::uint64_t>(shared_->attempts, kRecentAttempts)))
    shared_->state.success_percent = static_cast<unsigned>(100 * (attempts - recent.count()) / attempts);
  if (failing_since_of(breaker).has_value() != was_failing)
    return was_failing ? Attempts::recovered : Attempts::failing;
  return has_failed && was_flawless ? Attempts::first_failure : Attempts::as_before;
}

// It takes no failed attempt for a sign of life: a proxy that answers 500 or 503 to everything has no receiver behind
// it. The failure of one endpoint says nothing against the others, which a pause would hold up too.
void Gate::add_to_tally(bool is_down, std::span<const Outcome> outcomes, Timestamp now) {
  bool is_tried = false;
  bool has_failed_as_whole = false;
  for (const Outcome& outcome : outcomes) {
    if (outcome.kind == Outcome::Kind::not_attempted) continue;
    is_tried = true;
    if (outcome.kind == Outcome::Kind::delivered || (outcome.endpoint.any() && !outcome.maybe_all)) {
      shared_->tally = {shared_->tally.successes + 1, shared_->tally.failures, false};
      shared_->tried_in_vain.reset();
      return;
    }
    has_failed_as_whole = has_failed_as_whole || !outcome.endpoint.any();
  }
  if (!is_tried) return;
  shared_->tried_in_vain = now;
  if (is_down || (has_failed_as_whole && failing_since_of(shared_->breaker)))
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
  const auto lock = enter();
  return shared_->tally;
}

Gate::News Gate::conclude(Pass& pass, std::optional<Duration> down_for, bool in_doubt, Timestamp now) {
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
    shared_->breaker.refused(now, *down_for, probing_, in_doubt);
    if (!shared_->state.down_since) shared_->state.down_since = now;
    shared_->state.next_try = shared_->breaker.probe_time();
    return News::down;
  }
  if (!std::exchange(pass.has_passed_, true)) shared_->breaker.succeeded();
  shared_->state.next_try.reset();
  return std::exchange(shared_->state.down_since, std::nullopt) ? News::back : News::none;
}

void Gate::give_back(const Pass& pass, std::size_t events) noexcept {
  const auto lock = enter();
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
  const auto lock = enter();
  now = steadied(now);
  shared_->breaker.end_pause(now);
  shared_->endpoints.end_pauses(now);
  shared_->tried_in_vain.reset();
  if (shared_->state.next_try) shared_->state.next_try = shared_->breaker.probe_time();
}

Timestamp Gate::next_time(Timestamp now) {
  const auto lock = enter();
  if (paused_) return now;
  const std::optional<Timestamp> held = held_until(now);
  if (const auto next = shared_->breaker.next_event(now, whole())) return std::max(*next, held.value_or(now));
  if (held) return *held;
  if (on_trial(now) && allowance(now) != Breaker::kAll) return now + kTrialLook;
  return shared_->rate.next_time(now);
}

Timestamp Gate::next_time_for(const Event& event, Timestamp now) {
  const Timestamp whole = next_time(now);
  const auto lock = enter();
  return std::max(whole, shared_->endpoints.probe_time(event));
}

DestinationState Gate::state() const {
  const auto lock = enter();
  DestinationState state = shared_->state;
  state.failing_since = failing_since_of(shared_->breaker);
  shared_->endpoints.describe(state);
  if (shared_->types) shared_->types->describe(state);
  state.next_try = std::max(state.next_try, held_until(shared_->latest));
  return state;
}

bool Gate::is_down() const {
  const auto lock = enter();
  return shared_->state.down_since || probe_interval() > Duration{0};
}

std::vector<std::size_t> Gate::screen(std::span<const Event> events, Timestamp now) {
  const auto lock = enter();
  note_sending(events, now = steadied(now));
  return shared_->endpoints.screen(events, now);
}

void Gate::note_sending(std::span<const Event> events, Timestamp now) {
  if (shared_->breaker.condition() == DestinationCondition::up) return;
  for (const Event& event : events) shared_->breaker.sending(is_retry(event), now, whole());
}

Breaker Gate::breaker_for(const Event& event, const Outcome& outcome) const {
  const auto lock = enter();
  if (!outcome.endpoint.any() && !outcome.of_handler) return shared_->breaker;
  if (const Breaker* own = shared_->endpoints.breaker_of(event)) return *own;
  return shared_->endpoints.is_full() || !probing_.while_failing ? shared_->breaker : Breaker{};
}

bool Gate::is_failing() const {
  const auto lock = enter();
  return failing_since_of(shared_->breaker).has_value();
}

void Gate::for_each_run(const std::function<void(const FailureUnit&, const Breaker&)>& visit) const {
  const auto lock = enter();
  if (shared_->breaker.run()) visit({}, shared_->breaker);
  shared_->endpoints.for_each_run(visit);
}

void Gate::adopt_run(const FailureUnit& unit, const FailureRun& run) {
  const auto lock = enter();
  if (!unit.fields.any()) return shared_->breaker.adopt(run);
  shared_->endpoints.change(unit, [&](Breaker& breaker) { breaker.adopt(run); });
}

void Gate::end_run(const FailureUnit& unit) {
  const auto lock = enter();
  const auto end = [&](Breaker& breaker) {
    if (failing_since_of(breaker)) shared_->state.has_ceased_failing = true;
    breaker.emptied();
  };
  if (!unit.fields.any()) return end(shared_->breaker);
  shared_->endpoints.change(unit, end);
}

bool Gate::remembers(const Event& event) const {
  const auto lock = enter();
  return shared_->endpoints.remembers(event);
}

std::optional<Timestamp> Gate::next_probe(Timestamp now) const {
  const auto lock = enter();
  std::optional<Timestamp> first;
  for (const auto& time : {shared_->endpoints.next_probe(now), shared_->breaker.next_round(now, whole()),
                           shared_->types ? shared_->types->next_look(now) : std::nullopt})
    if (time) first = std::min(*time, first.value_or(*time));
  return first;
}

void Gate::take_only(std::set<std::string> event_types, std::function<void(const PausedEndpoint&)> on_other) {
  const auto lock = enter();
  shared_->types = std::make_shared<TypeFilter>(std::move(event_types), std::move(on_other));
}

}  // namespace waybill
