#include "waybill/gate.hpp"

#include <algorithm>

namespace waybill {
namespace {

constexpr Duration kLongestTrial = std::chrono::minutes{1};  // a worker that hangs must not keep the others out
constexpr Duration kTrialLook = std::chrono::milliseconds{100};
constexpr Duration kWorkersDiffer = std::chrono::seconds{1};

}  // namespace

Gate::Pass& Gate::Pass::operator=(Pass&& other) noexcept {
  std::swap(gate_, other.gate_);
  std::swap(events_, other.events_);
  std::swap(outage_, other.outage_);
  std::swap(trial_, other.trial_);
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
  const std::lock_guard lock(mutex_);
  if (paused_) return {};
  now = steadied(now);
  Pass pass;
  const std::size_t allowance = breaker_.allowance(now);
  pass.trial_ = allowance != Breaker::kAll;
  if (pass.trial_ && on_trial(now)) return {};
  pass.events_ = std::min({most, allowance, rate_.available(now)});
  if (pass.events_ == 0) return {};
  pass.endpoints_ = endpoints_.limits(pass.events_, now);
  pass.gate_ = this;
  pass.outage_ = outages_;
  rate_.take(pass.events_);
  if (pass.trial_) trial_until_ = now + kLongestTrial;
  return pass;
}

Gate::News Gate::report(Pass& pass, std::span<const Outcome> outcomes, Timestamp now) {
  return report(pass, {}, outcomes, now).destination;
}

Gate::Report Gate::report(Pass& pass, std::span<const Event> events, std::span<const Outcome> outcomes, Timestamp now) {
  const std::lock_guard lock(mutex_);
  now = steadied(now);
  Report report{News::none, endpoints_.report(events, outcomes, now)};
  std::optional<Duration> down_for;  // the longest wish
  if (report.endpoints.all_down) down_for = Duration{0};
  for (const Outcome& outcome : outcomes) {
    if (outcome.kind == Outcome::Kind::not_attempted) continue;
    if (pass.events_ > 0) --pass.events_;
    if (outcome.kind == Outcome::Kind::delivered) continue;
    if (outcome.kind == Outcome::Kind::unavailable && !outcome.endpoint.any())
      down_for = std::max(down_for.value_or(Duration{0}), outcome.retry_after.value_or(Duration{0}));
    state_.last_error = outcome.reason;
    state_.last_error_time = now;
  }
  if (down_for || report.endpoints.answered) report.destination = conclude(pass, down_for, now);
  return report;
}

Gate::News Gate::conclude(Pass& pass, std::optional<Duration> down_for, Timestamp now) {
  if (pass.outage_ != outages_) {  // another worker has reported the outage, but it may not have heard this wish
    if (down_for && state_.down_since) {
      breaker_.prolong(now, *down_for);
      state_.next_try = breaker_.probe_time();
    }
    return News::none;
  }
  if (std::exchange(pass.trial_, false)) trial_until_ = Timestamp{};
  if (down_for) {
    ++outages_;
    breaker_.unavailable(now, *down_for);
    if (!state_.down_since) state_.down_since = now;
    state_.next_try = breaker_.probe_time();
    return News::down;
  }
  breaker_.succeeded();
  state_.next_try.reset();
  return std::exchange(state_.down_since, std::nullopt) ? News::back : News::none;
}

void Gate::give_back(const Pass& pass, std::size_t events) noexcept {
  const std::lock_guard lock(mutex_);
  rate_.give_back(events);
  if (events == pass.events_ && pass.trial_ && pass.outage_ == outages_) trial_until_ = Timestamp{};
}

Timestamp Gate::steadied(Timestamp now) noexcept {
  if (now > latest_ || latest_ - now > kWorkersDiffer) latest_ = now;
  return latest_;
}

bool Gate::on_trial(Timestamp now) const noexcept { return now < trial_until_ && trial_until_ - now <= kLongestTrial; }

void Gate::set_paused(bool paused) {
  const std::lock_guard lock(mutex_);
  paused_ = paused;
}

bool Gate::is_paused() const {
  const std::lock_guard lock(mutex_);
  return paused_;
}

void Gate::try_now(Timestamp now) {
  const std::lock_guard lock(mutex_);
  now = steadied(now);
  breaker_.end_pause(now);
  endpoints_.end_pauses(now);
  if (state_.next_try) state_.next_try = breaker_.probe_time();
}

Timestamp Gate::next_time(Timestamp now) {
  const std::lock_guard lock(mutex_);
  if (paused_) return now;
  if (breaker_.state(now) == Breaker::State::open) return breaker_.probe_time();
  if (breaker_.allowance(now) != Breaker::kAll && on_trial(now)) return now + kTrialLook;
  return rate_.next_time(now);
}

DestinationState Gate::state() const {
  const std::lock_guard lock(mutex_);
  DestinationState state = state_;
  endpoints_.describe(state);
  return state;
}

bool Gate::is_down() const {
  const std::lock_guard lock(mutex_);
  return state_.down_since.has_value();
}

std::vector<std::size_t> Gate::screen(std::span<const Event> events, Timestamp now) {
  const std::lock_guard lock(mutex_);
  return endpoints_.screen(events, steadied(now));
}

bool Gate::remembers(const Event& event) const {
  const std::lock_guard lock(mutex_);
  return endpoints_.remembers(event);
}

std::optional<Timestamp> Gate::next_probe(Timestamp now) const {
  const std::lock_guard lock(mutex_);
  return endpoints_.next_probe(now);
}

}  // namespace waybill
