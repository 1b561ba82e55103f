// Implements EndpointBreakers, which keeps one Breaker for each endpoint in trouble. It is a released class, kept for
// programs that deliver by themselves. The relay uses DestinationFlow (relay/destination_flow.hpp) instead.
//
// Endpoints that give no answer at all (Outcome::maybe_all) may share a host that is down. Probing each on its own
// schedule would flood that host, so they take turns, paced by the one breaker `host_breaker_`.
//
// An endpoint is one of a destination's addresses, as when its URL has a placeholder for the topic. Only endpoints in
// trouble have an entry. After a pause, such an endpoint gets one event as a probe, and then twice as many after each
// success (the "ramp"). `limit_raise_count_` rises whenever a limit is eased, which tells the store to look again at
// events that its claims have skipped.

#include "waybill/endpoint_breakers.hpp"

#include <algorithm>
#include <set>
#include <utility>

#include "relay/failure.hpp"

namespace waybill {
namespace {

constexpr std::size_t kMaxPausedEndpointsShown = 20;
/// When this many endpoints give no answer, the whole host is taken to be down.
constexpr std::size_t kMinEndpointsForHostOutage = 16;
/// A probe keeps other workers from its endpoint for this long at most, in case it hangs.
constexpr Duration kMaxExclusiveProbeTime = std::chrono::minutes{1};
/// An endpoint is forgotten if it has had no event for this long, although it could have had one.
constexpr Duration kIdleEndpointExpiry = std::chrono::minutes{10};
/// Replaces kMaxExclusiveProbeTime for a step of the ramp, and for a probe that may hang through the event's own fault.
constexpr Duration kMaxExclusiveRampStepTime = std::chrono::seconds{1};

bool pauses_endpoint(const Outcome& outcome) {
  return outcome.endpoint.any() && (outcome.kind == Outcome::Kind::unavailable || outcome.maybe_all);
}

Breaker::Failure failure_of(const Event& event, const Outcome& outcome, FailureWeight weight) {
  return {event.id, weight, is_retry(event), outcome.kind == Outcome::Kind::rejected};
}

/// Returns whether the endpoint has given an answer about the event itself, which shows that it is reachable.
bool shows_endpoint_reachable(const Outcome& outcome) {
  return outcome.kind != Outcome::Kind::unavailable && outcome.kind != Outcome::Kind::not_attempted &&
         !pauses_endpoint(outcome);
}

}  // namespace

std::shared_ptr<const EndpointLimits> EndpointBreakers::limits(std::size_t batch, Timestamp now) {
  limit_raise_count_ += std::erase_if(entries_, [&](const auto& one) {
    const Entry& entry = one.second;
    if (entry.breaker.run() && !entry.down_since) return false;  // Other relays may be probing it.
    return entry.breaker.state(now) != Breaker::State::open &&
           std::chrono::abs(now - std::max(entry.heard, entry.breaker.probe_time())) > kIdleEndpointExpiry;
  });
  if (entries_.empty()) return nullptr;
  // Every other probe of the host is left to endpoints that were never tried, since their events are not the oldest.
  if (host_breaker_.state(now) == Breaker::State::probing) {
    if (std::exchange(probe_unpaused_endpoint_next_, false))
      host_breaker_.refused(now, Duration{0}, probing_, false);
    else
      rotate_host_probe(now);
  }
  EndpointLimits listed{fields_, {}, std::max<std::size_t>(1, batch / 4), limit_raise_count_};
  for (const auto& one : entries_)
    if (const std::size_t most = allowed_event_count(one, now); most != Breaker::kAll)
      listed.most.emplace_hint(listed.most.end(), one.first, most);
  if (listed.most.empty()) return nullptr;
  return std::make_shared<const EndpointLimits>(std::move(listed));
}

void EndpointBreakers::limit_retries(RetryLimits& limits, Timestamp now) const {
  limits.fields = fields_;
  for (const auto& [endpoint, entry] : entries_)
    if (const std::size_t most = entry.breaker.most_retries(now, probing_); most != Breaker::kAll)
      limits.most.emplace_hint(limits.most.end(), endpoint, most);
}

// Gives the host's one probe to the next silent endpoint whose own pause is over, round robin. The host's breaker is
// opened again at once, so that the turn ends by time. Waiting for the probe's outcome would not do, because no event
// may be left for that endpoint.
void EndpointBreakers::rotate_host_probe(Timestamp now) {
  const auto waits = [&](const auto& one) {
    return one.second.maybe_all && one.second.breaker.state(now) == Breaker::State::probing;
  };
  auto next = std::find_if(entries_.upper_bound(host_probe_endpoint_), entries_.end(), waits);
  if (next == entries_.end()) next = std::find_if(entries_.begin(), entries_.end(), waits);
  if (next == entries_.end()) return;
  host_probe_endpoint_ = next->first;
  is_host_probe_pending_ = true;
  host_breaker_.refused(now, Duration{0}, probing_, false);
}

// Returns how many events may go to the endpoint now. None may while its probe is under way, or while it is silent and
// another endpoint has the host's turn.
std::size_t EndpointBreakers::allowed_event_count(const Entries::value_type& one, Timestamp now) const {
  const Entry& entry = one.second;
  const Duration longest =
      entry.down_since && !entry.breaker.is_in_doubt() ? kMaxExclusiveProbeTime : kMaxExclusiveRampStepTime;
  if (entry.probed && std::chrono::abs(now - *entry.probed) < longest) return 0;
  if (entry.maybe_all && host_breaker_.state(now) != Breaker::State::closed &&
      !(is_host_probe_pending_ && one.first == host_probe_endpoint_))
    return 0;
  return entry.breaker.most_events(now, probing_);
}

// Returns the indexes of the claimed events that must not be sent after all, and counts the others as being sent.
std::vector<std::size_t> EndpointBreakers::screen(std::span<const Event> events, Timestamp now) {
  std::vector<std::size_t> held;
  std::vector<Entry*> ramping;
  for (std::size_t at = 0; !entries_.empty() && at < events.size(); ++at) {
    const auto found = entries_.find(Endpoint::of(fields_, events[at]));
    if (found == entries_.end()) continue;
    Entry& entry = found->second;
    if (allowed_event_count(*found, now) == 0) {
      held.push_back(at);
      continue;
    }
    if (entry.down_since) entry.probed = now;
    entry.breaker.sending(is_retry(events[at]), now, probing_);
    if (probing_.in_proportion && entry.breaker.allowance(now) != Breaker::kAll) ramping.push_back(&entry);
  }
  // A step of the ramp keeps further events out like a probe. Otherwise a caller that claims while it sends would take
  // the same step again and again, before any of its events has an answer.
  for (Entry* entry : ramping) entry->probed = now;
  return held;
}

EndpointBreakers::News EndpointBreakers::report(std::span<const Event> events, std::span<const Outcome> outcomes,
                                                Timestamp now) {
  News news;
  const auto failure = std::find_if(outcomes.begin(), outcomes.end(), pauses_endpoint);
  if (failure != outcomes.end() && failure->endpoint != fields_) {
    entries_.clear();
    fields_ = failure->endpoint;
  }
  if (failure != outcomes.end() || !entries_.empty()) apply_outcomes(events, outcomes, now, news);
  if (std::any_of(outcomes.begin(), outcomes.end(), shows_endpoint_reachable)) {
    news.answered = true;
    no_response_since_.reset();
  }
  if (news.answered) {
    if (host_breaker_.state(now) != Breaker::State::closed) ++limit_raise_count_;
    host_breaker_.succeeded();
    unresponsive_endpoint_count_ = 0;
    news.all_down = false;
  }
  return news;
}

// Pauses or resumes each event's endpoint by its outcome. Endpoints are resumed last, so that a pause from the same
// batch stands.
void EndpointBreakers::apply_outcomes(std::span<const Event> events, std::span<const Outcome> outcomes, Timestamp now,
                                      News& news) {
  std::set<Endpoint> working;
  for (std::size_t at = 0; at < std::min(events.size(), outcomes.size()); ++at) {
    const Outcome& outcome = outcomes[at];
    const Endpoint endpoint = Endpoint::of(fields_, events[at]);
    if (pauses_endpoint(outcome)) pause(endpoint, outcome, now, news);
    const auto found = entries_.find(endpoint);
    if (found == entries_.end() || is_withheld_by_gate(outcome)) continue;  // the probe is another worker's
    found->second.probed.reset();
    if (is_untried(outcome)) found->second.breaker.not_sent();
    if (shows_endpoint_reachable(outcome)) working.insert(endpoint);
  }
  for (const Endpoint& endpoint : working) resume(endpoint, now, news);
}

// Opens the endpoint's breaker. If the endpoint was silent, that also counts against the host. A refusal of its own
// instead shows that the host is up.
void EndpointBreakers::pause(const Endpoint& endpoint, const Outcome& outcome, Timestamp now, News& news) {
  auto found = entries_.find(endpoint);
  const bool was_up = found == entries_.end() || !found->second.down_since;
  if (was_up && !no_response_since_) no_response_since_ = now;
  if (outcome.maybe_all) {
    if (host_breaker_.state(now) == Breaker::State::closed) host_breaker_.refused(now, Duration{0}, probing_, false);
    if (endpoint == host_probe_endpoint_) is_host_probe_pending_ = false;
    if (was_up) ++unresponsive_endpoint_count_;
    news.all_down = unresponsive_endpoint_count_ >= kMinEndpointsForHostOutage;
    probe_unpaused_endpoint_next_ = news.all_down && !was_up;
  } else {
    news.answered = true;
  }
  if (found == entries_.end()) {
    if (entries_.size() >= kMost) return;
    found = entries_.emplace(endpoint, Entry{Breaker{options_}}).first;
  }
  Entry& entry = found->second;
  const Duration retry_after = outcome.retry_after.value_or(Duration{0});
  if (entry.breaker.state(now) == Breaker::State::open)
    entry.breaker.prolong(now, retry_after);
  else
    entry.breaker.refused(now, retry_after, probing_, outcome.in_doubt);
  entry.error = outcome.reason;
  entry.maybe_all = outcome.maybe_all;
  entry.heard = now;
  if (!was_up) return;
  entry.down_since = now;
  news.paused.push_back(to_paused_endpoint(*found));
}

void EndpointBreakers::resume(const Endpoint& endpoint, Timestamp now, News& news) {
  Entry& entry = entries_.at(endpoint);
  if (entry.breaker.state(now) == Breaker::State::open) return;  // it was sent before the pause began
  if (entry.breaker.allowance(now) == Breaker::kAll) return;
  if (entry.down_since) news.back.push_back(endpoint.name(fields_));
  entry.breaker.succeeded();
  entry = Entry{.breaker = entry.breaker, .error = entry.error, .heard = now};
  ++limit_raise_count_;
  if (entry.breaker.allowance(now) == Breaker::kAll && !probing_.while_failing) entries_.erase(endpoint);
}

// Deliveries come last: in one batch, any of them outweighs all failures at its endpoint.
void EndpointBreakers::count_failures(std::span<const Event> events, std::span<const Outcome> outcomes,
                                      std::span<const FailureWeight> weights, Timestamp now, News& news) {
  if (!probing_.while_failing && !probing_.in_proportion) return;
  const auto is_failing = [](const Entry& entry) { return entry.breaker.condition() == DestinationCondition::failing; };
  const std::size_t count = std::min(events.size(), outcomes.size());
  for (std::size_t at = 0; at < count; ++at) {
    if (outcomes[at].kind != Outcome::Kind::retry) continue;
    const FailureUnit unit = FailureUnit::of(events[at], outcomes[at]);
    Entry* const entry = unit.fields.any() ? entry_of(unit) : nullptr;
    has_failure_without_endpoint_ = has_failure_without_endpoint_ || entry == nullptr;
    if (entry == nullptr) continue;
    if (recently_failed_endpoints_.size() < kMinEndpointsForHostOutage)
      recently_failed_endpoints_.insert(unit.endpoint);
    const bool was_failing = is_failing(*entry);
    entry->breaker.failed(failure_of(events[at], outcomes[at], weights[at]), now);
    entry->error = outcomes[at].reason;
    entry->heard = now;
    if (!was_failing && is_failing(*entry))
      news.failing.push_back({unit.endpoint.name(fields_), now, now, entry->error});
  }
  for (std::size_t at = 0; at < count; ++at) {
    if (outcomes[at].kind != Outcome::Kind::delivered) continue;
    recently_failed_endpoints_.clear();
    has_failure_without_endpoint_ = false;
    if (entries_.empty()) return;
    const auto found = entries_.find(Endpoint::of(fields_, events[at]));
    if (found == entries_.end()) continue;
    if (is_failing(found->second)) {
      const std::string name = found->first.name(fields_);
      if (std::erase_if(news.failing, [&](const auto& one) { return one.name == name; }) == 0)
        news.recovered.push_back(name);
      ++limit_raise_count_;
    }
    found->second.breaker.delivered(now, probing_);
  }
}

// Returns whether a few endpoints account for all failures since the last delivery, so that the others may be well.
bool EndpointBreakers::explain_failures() const noexcept {
  return !entries_.empty() && !has_failure_without_endpoint_ &&
         recently_failed_endpoints_.size() < kMinEndpointsForHostOutage;
}

EndpointBreakers::Entry* EndpointBreakers::entry_of(const FailureUnit& unit) {
  if (std::exchange(fields_, unit.fields) != unit.fields) entries_.clear();
  if (is_full() && !entries_.contains(unit.endpoint)) return nullptr;
  return &entries_.try_emplace(unit.endpoint, Entry{Breaker{options_}}).first->second;
}

const Breaker* EndpointBreakers::breaker_of(const Event& event) const {
  const auto found = entries_.empty() ? entries_.end() : entries_.find(Endpoint::of(fields_, event));
  return found == entries_.end() ? nullptr : &found->second.breaker;
}

// A run with other fields was recorded for an earlier URL of the route.
void EndpointBreakers::change(const FailureUnit& unit, const std::function<void(Breaker&)>& change) {
  if (!entries_.empty() && unit.fields != fields_) return;
  if (Entry* const entry = entry_of(unit)) change(entry->breaker);
  ++limit_raise_count_;
}

void EndpointBreakers::for_each_run(const std::function<void(const FailureUnit&, const Breaker&)>& visit) const {
  for (const auto& [endpoint, entry] : entries_)
    if (entry.breaker.run()) visit({fields_, endpoint}, entry.breaker);
}

void EndpointBreakers::end_pauses(Timestamp now) noexcept {
  for (auto& [endpoint, entry] : entries_) entry.breaker.end_pause(now);
  host_breaker_.succeeded();
  ++limit_raise_count_;
}

bool EndpointBreakers::remembers(const Event& event) const { return entries_.contains(Endpoint::of(fields_, event)); }

Timestamp EndpointBreakers::probe_time(const Event& event) const {
  const auto found = entries_.find(Endpoint::of(fields_, event));
  return found == entries_.end() ? Timestamp{} : found->second.breaker.probe_time();
}

std::optional<Timestamp> EndpointBreakers::next_probe(Timestamp now) const {
  std::optional<Timestamp> next;
  const auto consider = [&](const Breaker& breaker) {
    for (const auto& time : {breaker.next_event(now, probing_), breaker.next_round(now, probing_)})
      if (time) next = std::min(next.value_or(*time), *time);
  };
  consider(host_breaker_);
  for (const auto& [endpoint, entry] : entries_) consider(entry.breaker);
  return next;
}

PausedEndpoint EndpointBreakers::to_paused_endpoint(const Entries::value_type& one) const {
  const Entry& entry = one.second;
  return {one.first.name(fields_), entry.down_since.value_or(entry.heard), entry.breaker.probe_time(), entry.error};
}

void EndpointBreakers::describe_failing(DestinationState& state) const {
  if (state.failing_since) return;
  for (const auto& [endpoint, entry] : entries_) {
    const std::optional<FailureRun>& run = entry.breaker.run();
    if (!run || !run->is_failing || state.failing_since.value_or(Timestamp::max()) <= run->since) continue;
    state.failing_since = run->since;
    state.failing_endpoint = endpoint.name(fields_);
  }
}

void EndpointBreakers::describe(DestinationState& state) const {
  describe_failing(state);
  Timestamp next = Timestamp::max();
  for (const auto& one : entries_) {
    if (!one.second.down_since) continue;
    if (++state.endpoints_paused <= kMaxPausedEndpointsShown) state.endpoints.push_back(to_paused_endpoint(one));
    next = std::min(next, one.second.breaker.probe_time());
  }
  if (state.down_since || state.endpoints_paused == 0 || !no_response_since_) return;
  state.down_since = no_response_since_;
  state.next_try = next;
}

}  // namespace waybill
