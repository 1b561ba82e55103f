#include "waybill/endpoint_breakers.hpp"

#include <algorithm>
#include <set>
#include <utility>

namespace waybill {
namespace {

constexpr std::size_t kEndpointsShown = 20;
constexpr std::size_t kSilentForHost = 16;
constexpr Duration kLongestProbe = std::chrono::minutes{1};  // a worker that hangs must not keep the others out
constexpr Duration kForgetAfter = std::chrono::minutes{10};  // if no event came for it while it could have had one

bool pauses_endpoint(const Outcome& outcome) {
  return outcome.endpoint.any() && (outcome.kind == Outcome::Kind::unavailable || outcome.maybe_all);
}

bool is_dealt_with(const Outcome& outcome) {
  return outcome.kind != Outcome::Kind::unavailable && outcome.kind != Outcome::Kind::not_attempted &&
         !pauses_endpoint(outcome);
}

}  // namespace

std::shared_ptr<const EndpointLimits> EndpointBreakers::limits(std::size_t batch, Timestamp now) {
  recoveries_ += std::erase_if(entries_, [&](const auto& one) {
    const Entry& entry = one.second;
    return entry.breaker.state(now) != Breaker::State::open &&
           std::chrono::abs(now - std::max(entry.heard, entry.breaker.probe_time())) > kForgetAfter;
  });
  if (entries_.empty()) return nullptr;
  // Every other probe of the host is left to endpoints that were never tried, since their events are not the oldest.
  if (turns_.state(now) == Breaker::State::probing) {
    if (std::exchange(newcomer_next_, false))
      turns_.unavailable(now);
    else
      pass_turn(now);
  }
  EndpointLimits listed{fields_, {}, std::max<std::size_t>(1, batch / 4), recoveries_};
  for (const auto& one : entries_) listed.most.emplace_hint(listed.most.end(), one.first, allowance(one, now));
  return std::make_shared<const EndpointLimits>(std::move(listed));
}

// A turn ends by time and not by its probe, because no event may be left for that endpoint.
void EndpointBreakers::pass_turn(Timestamp now) {
  const auto waits = [&](const auto& one) {
    return one.second.maybe_all && one.second.breaker.state(now) == Breaker::State::probing;
  };
  auto next = std::find_if(entries_.upper_bound(turn_), entries_.end(), waits);
  if (next == entries_.end()) next = std::find_if(entries_.begin(), entries_.end(), waits);
  if (next == entries_.end()) return;
  turn_ = next->first;
  turn_open_ = true;
  turns_.unavailable(now);
}

std::size_t EndpointBreakers::allowance(const Entries::value_type& one, Timestamp now) const {
  const Entry& entry = one.second;
  if (entry.probed && std::chrono::abs(now - *entry.probed) < kLongestProbe) return 0;
  if (entry.maybe_all && turns_.state(now) != Breaker::State::closed && !(turn_open_ && one.first == turn_)) return 0;
  return entry.breaker.allowance(now);
}

std::vector<std::size_t> EndpointBreakers::screen(std::span<const Event> events, Timestamp now) {
  std::vector<std::size_t> held;
  for (std::size_t at = 0; !entries_.empty() && at < events.size(); ++at) {
    const auto found = entries_.find(Endpoint::of(fields_, events[at]));
    if (found == entries_.end()) continue;
    if (allowance(*found, now) == 0)
      held.push_back(at);
    else if (found->second.down_since)
      found->second.probed = now;
  }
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
  if (failure != outcomes.end() || !entries_.empty()) sort_out(events, outcomes, now, news);
  if (std::any_of(outcomes.begin(), outcomes.end(), is_dealt_with)) {
    news.answered = true;
    nothing_since_.reset();
  }
  if (news.answered) {
    if (turns_.state(now) != Breaker::State::closed) ++recoveries_;
    turns_.succeeded();
    silent_ = 0;
    news.all_down = false;
  }
  return news;
}

void EndpointBreakers::sort_out(std::span<const Event> events, std::span<const Outcome> outcomes, Timestamp now,
                                News& news) {
  std::set<Endpoint> working;
  for (std::size_t at = 0; at < std::min(events.size(), outcomes.size()); ++at) {
    const Outcome& outcome = outcomes[at];
    const Endpoint endpoint = Endpoint::of(fields_, events[at]);
    if (pauses_endpoint(outcome)) pause(endpoint, outcome, now, news);
    const auto found = entries_.find(endpoint);
    if (found == entries_.end() || outcome.claim_again) continue;  // screened out: the probe is another worker's
    found->second.probed.reset();
    if (is_dealt_with(outcome)) working.insert(endpoint);
  }
  for (const Endpoint& endpoint : working) resume(endpoint, now, news);
}

void EndpointBreakers::pause(const Endpoint& endpoint, const Outcome& outcome, Timestamp now, News& news) {
  auto found = entries_.find(endpoint);
  const bool was_up = found == entries_.end() || !found->second.down_since;
  if (was_up && !nothing_since_) nothing_since_ = now;
  if (outcome.maybe_all) {
    if (turns_.state(now) == Breaker::State::closed) turns_.unavailable(now);
    if (endpoint == turn_) turn_open_ = false;
    if (was_up) ++silent_;
    news.all_down = silent_ >= kSilentForHost;
    newcomer_next_ = news.all_down && !was_up;
  } else {
    news.answered = true;
  }
  if (found == entries_.end()) {
    if (entries_.size() >= kMost) return;
    found = entries_.emplace(endpoint, Entry{Breaker{options_}}).first;
  }
  Entry& entry = found->second;
  const Duration wish = outcome.retry_after.value_or(Duration{0});
  if (entry.breaker.state(now) == Breaker::State::open)
    entry.breaker.prolong(now, wish);
  else
    entry.breaker.unavailable(now, wish);
  entry.error = outcome.reason;
  entry.maybe_all = outcome.maybe_all;
  entry.heard = now;
  if (!was_up) return;
  entry.down_since = now;
  news.paused.push_back(shown(*found));
}

void EndpointBreakers::resume(const Endpoint& endpoint, Timestamp now, News& news) {
  Entry& entry = entries_.at(endpoint);
  if (entry.breaker.state(now) == Breaker::State::open) return;  // it was sent before the pause began
  if (entry.down_since) news.back.push_back(endpoint.name(fields_));
  entry.breaker.succeeded();
  entry = Entry{.breaker = entry.breaker, .heard = now};
  ++recoveries_;
  if (entry.breaker.allowance(now) == Breaker::kAll) entries_.erase(endpoint);
}

void EndpointBreakers::end_pauses(Timestamp now) noexcept {
  for (auto& [endpoint, entry] : entries_) entry.breaker.end_pause(now);
  turns_.succeeded();
  ++recoveries_;
}

bool EndpointBreakers::remembers(const Event& event) const { return entries_.contains(Endpoint::of(fields_, event)); }

Timestamp EndpointBreakers::probe_time(const Event& event) const {
  const auto found = entries_.find(Endpoint::of(fields_, event));
  return found == entries_.end() ? Timestamp{} : found->second.breaker.probe_time();
}

std::optional<Timestamp> EndpointBreakers::next_probe(Timestamp now) const {
  std::optional<Timestamp> next;
  const auto consider = [&](const Breaker& breaker) {
    if (breaker.state(now) == Breaker::State::open)
      next = std::min(next.value_or(Timestamp::max()), breaker.probe_time());
  };
  consider(turns_);
  for (const auto& [endpoint, entry] : entries_) consider(entry.breaker);
  return next;
}

PausedEndpoint EndpointBreakers::shown(const Entries::value_type& one) const {
  const Entry& entry = one.second;
  return {one.first.name(fields_), entry.down_since.value_or(entry.heard), entry.breaker.probe_time(), entry.error};
}

void EndpointBreakers::describe(DestinationState& state) const {
  Timestamp next = Timestamp::max();
  for (const auto& one : entries_) {
    if (!one.second.down_since) continue;
    if (++state.endpoints_paused <= kEndpointsShown) state.endpoints.push_back(shown(one));
    next = std::min(next, one.second.breaker.probe_time());
  }
  if (state.down_since || state.endpoints_paused == 0 || !nothing_since_) return;
  state.down_since = nothing_since_;
  state.next_try = next;
}

}  // namespace waybill
