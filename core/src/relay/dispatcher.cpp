// The part of a relay between the store and the routes. It sizes each claim by what the routes can take, puts the
// claimed events into each route's window (its buffer of events being delivered), and collects their outcomes as
// settlements (the changes to record in the store).
//
// A relay calls admit() before a claim, accept_claimed_events() with the claimed events, and collect_settlements() for
// the outcomes. Each route's "gate" (its flow control and rate limit) gives admit() a "pass", a permit for a number of
// events. There are two ways to send: either another thread calls deliver() while the relay goes on claiming, or
// accept_claimed_events() sends the events itself and returns when all have ended.

#include "relay/dispatcher.hpp"

#include <algorithm>
#include <map>
#include <utility>

#include "flow/failure.hpp"
#include "relay/running.hpp"

namespace waybill {
namespace {

// A transport holds a batch once or twice more, encoded; beyond this size batches get no quicker.
constexpr std::size_t kMaxRelayClaimBytes = 4U << 20;

void require(bool condition, const char* message) {
  if (!condition) throw ConfigError(message);
}

std::optional<Timestamp> earlier(std::optional<Timestamp> a, std::optional<Timestamp> b) {
  if (!a || !b) return a ? a : b;
  return std::min(*a, *b);
}

}  // namespace

Dispatcher::Dispatcher(std::vector<Route> routes, RelayOptions options, std::function<double()> random,
                       ITelemetry& telemetry, LogSink log, Clock store_clock, const StoreTraits& store)
    : routes_(std::move(routes)),
      options_(std::move(options)),
      adaptive_claim_limit_(static_cast<double>(options_.claim.limit)),
      random_(std::move(random)),
      log_(std::move(log)),
      store_clock_(std::move(store_clock)),
      has_final_attempt_limits_(store.has_own_attempt_limit || !store_clock_),
      former_default_attempts_(store.former_default_attempts),
      age_limit_(store) {
  require(!routes_.empty(), "a relay needs at least one destination");
  require(options_.claim.limit > 0, "the batch must be at least 1");
  require(!options_.claim.owner.empty(), "the relay needs an owner name");
  require(options_.claim.lease > Duration{0}, "the lease must be longer than 0");
  require(options_.delivery_budget > Duration{0} && options_.delivery_budget < options_.claim.lease,
          "the delivery deadline must be shorter than the lease");
  for (const Route& route : routes_) {
    require(!route.budget || (*route.budget > Duration{0} && *route.budget <= options_.delivery_budget),
            "a route's deadline may not be longer than two thirds of the lease");
    require(!route.max_age || *route.max_age > Duration{0}, "a route's max_age must be longer than 0");
  }
  if (options_.claim.max_bytes == 0) options_.claim.max_bytes = kMaxRelayClaimBytes;
  require(!options_.on_work || (options_.stopwatch && options_.on_outcomes),
          "a relay that delivers beside its steps needs a stopwatch and on_outcomes");
  stop_.may_deliver = options_.may_deliver;
  const auto has_transport = [](const Route& route) { return route.transport != nullptr; };
  const auto own = std::find_if(routes_.begin(), routes_.end(), has_transport);
  const bool is_of_subscription = !store_clock_;
  // A subscription always sends on another thread. A relay does if its caller offers one (`on_work`) and it has just
  // one transport, which either has a sender for concurrent deliveries or is to overlap its batches. The windows then
  // tell the time by the stopwatch, and otherwise by the store's clock.
  delivers_on_other_thread_ =
      is_of_subscription || (options_.on_work && std::count_if(routes_.begin(), routes_.end(), has_transport) == 1 &&
                             (options_.overlap || own->transport->window_sender() != nullptr));
  options_.overlap = options_.overlap && delivers_on_other_thread_ && !is_of_subscription;
  const RouteWindow::Dependencies setting{
      options_, stop_, log_,
      delivers_on_other_thread_ ? options_.stopwatch : [this] { return store_clock_().time_since_epoch(); },
      delivers_on_other_thread_ && options_.on_outcomes};
  for (Route& route : routes_) {
    outcome_settlers_.emplace_back(route, outcome_settlers_.size(),
                                   OutcomeSettler::Dependencies{options_, random_, telemetry, log_});
    RouteWindow& window = windows_.emplace_back(route, setting);
    if (route.transport || is_of_subscription) windows_with_transport_.push_back(&window);
    if (route.transport && !is_of_subscription) window.find_sender();
  }
}

std::size_t Dispatcher::held_event_count() {
  std::size_t sum = 0;
  for (RouteWindow* const one : windows_with_transport_) sum += one->window().load().event_count();
  return sum;
}

void Dispatcher::set_next_due(StepResult& result, Timestamp now) {
  if (was_delivery_forbidden_) result.next_due = earlier(result.next_due, now + kMayDeliverPollInterval);
  for (std::size_t at = 0; at < routes_.size(); ++at) {
    const Route& route = routes_[at];
    if (!route.transport) continue;
    if (result.finished.empty() && !windows_[at].window().is_delivering())
      result.finished = route.transport->finished();
    result.next_due = earlier(result.next_due, route.gate->next_probe(now));
    const Timestamp next = route.gate->next_time(now);
    if (next <= now) continue;
    result.limited = result.limited || !route.gate->is_down();
    result.next_due = earlier(result.next_due, next);
  }
}

// Gets a pass from each route's gate, and narrows the request to what the passes allow. Routes that take nothing stay
// in the request, so that their events do not fall to a later route. The claim is a probe if all routes that take
// anything are down and take one event.
Dispatcher::Passes Dispatcher::admit(ClaimRequest& request, Timestamp now) {
  Passes passes(routes_.size());
  std::size_t most = 0;
  adaptive_claim_limit_ = std::clamp(adaptive_claim_limit_, 1.0, 2 * static_cast<double>(options_.claim.limit));
  const auto waste_limit = static_cast<std::size_t>(adaptive_claim_limit_);
  request.routes.clear();
  request.probe = true;
  was_delivery_forbidden_ = stop_.is_delivery_suspended();
  for (std::size_t at = 0; at < routes_.size(); ++at) {
    const Route& route = routes_[at];
    if (route.max_age) observe_store_clock(now);
    const RouteWindow::ClaimCapacity room = route.transport && !is_stopping() && !was_delivery_forbidden_
                                                ? windows_[at].claim_capacity(waste_limit)
                                                : RouteWindow::ClaimCapacity{};
    if (route.transport) passes[at] = windows_[at].admit(std::min(request.limit, room.events), now);
    if (passes[at].is_single()) request.limit = 1;
    const bool takes = passes[at].events() > 0;
    if (takes) request.max_bytes = room.bytes;
    request.routes.push_back({route.pattern, takes, passes[at].endpoints(), passes[at].retries()});
    most = std::max(most, passes[at].events());
    if (passes[at].events() > 1 || (takes && !route.gate->is_down())) request.probe = false;
  }
  request.limit = std::min(request.limit, most);
  return passes;
}

std::string_view Dispatcher::route_name(std::size_t route) const {
  return route < routes_.size() ? std::string_view{routes_[route].name} : std::string_view{};
}

// With order by aggregate, an event that follows one for another route must wait until that one is settled, so the rest
// of its aggregate is released for a later claim.
std::vector<std::vector<Event>> Dispatcher::split_by_route(std::vector<Event> claimed, PendingSettlements& done) {
  const std::size_t nowhere = routes_.size();
  std::vector<std::vector<Event>> by_route(routes_.size());
  if (routes_.size() == 1 && routes_.front().pattern == RoutePattern{}) {
    by_route.front() = std::move(claimed);
    return by_route;
  }
  std::map<std::pair<std::string, std::string>, std::size_t> aggregates;
  for (Event& event : claimed) {
    std::size_t route = first_match(routes_, event.publish_channel, event.topic);
    if (options_.claim.ordering == Ordering::aggregate && routes_.size() > 1) {
      std::size_t& first = aggregates.try_emplace({event.aggregate_type, event.aggregate_id}, route).first->second;
      if (first != route) first = route = nowhere;
    }
    if (route == nowhere)
      release(event, done);
    else
      by_route[route].push_back(std::move(event));
  }
  return by_route;
}

// Hands the claimed events to their routes' windows. Events that can't be sent now are released, which gives them back
// to the store without costing an attempt. Returns whether another thread must now call deliver().
bool Dispatcher::accept_claimed_events(std::vector<Event> claimed, Passes passes, Timestamp now,
                                       PendingSettlements& done) {
  const Timestamp started = std::min(claimed.front().last_publish_time.value_or(now), now);
  const std::size_t count = claimed.size();
  std::vector<std::vector<Event>> by_route = split_by_route(std::move(claimed), done);
  for (std::size_t at = 0; at < routes_.size(); ++at) {
    cancel_too_old(at, by_route[at], now, done);
    passes[at].reduce(by_route[at].size());
  }
  if (must_release_to_isolate_suspect(by_route, count, passes, now)) {
    for (const std::vector<Event>& events : by_route)
      for (const Event& event : events) done.release(event);
    return false;
  }
  bool needs_delivery = false;
  const std::size_t first = first_route_rotation_++;  // a slow route must not always be the first
  for (std::size_t place = 0; place < routes_.size(); ++place) {
    const std::size_t at = (first + place) % routes_.size();
    std::vector<Event>& events = by_route[at];
    // A claim for several routes may bring one of them more events than its gate admits.
    for (std::size_t extra = passes[at].events(); extra < events.size(); ++extra) release(events[extra], done);
    events.resize(std::min(events.size(), passes[at].events()));
    if (events.empty()) continue;
    // The row gets this limit with its first failure, so an event that arrives at once costs no write for it.
    for (Event& event : events) event.max_retry_count = attempt_limit(routes_[at], event.id, event.max_retry_count);
    // The budget runs from the claim, as the lease does, so it is shorter for each route that has had to wait.
    const Duration left = options_.delivery_budget - std::max(Duration{0}, now - started);
    needs_delivery = windows_[at].add(std::move(events), std::move(passes[at]), now, left);
    if (delivers_on_other_thread_) continue;
    while (needs_delivery) needs_delivery = windows_[at].deliver(Duration{0}).has_events_left;
    collect_route_settlements(at, now = store_clock_(), done);
  }
  return needs_delivery;
}

void Dispatcher::observe_store_clock(Timestamp now) {
  if (options_.stopwatch) age_limit_.observe_clock(now, options_.stopwatch());
}

// The event is rejected and cancelled in one step, as with `cancel_dead`. That counts an attempt, which is how
// subscriptions tell that only the route has given up.
void Dispatcher::cancel_too_old(std::size_t route, std::vector<Event>& events, Timestamp now,
                                PendingSettlements& done) {
  const std::optional<Duration> max_age = routes_[route].max_age;
  if (!max_age) return;
  observe_store_clock(now);
  std::erase_if(events, [&, most = *max_age](const Event& event) {
    if (age_limit_.age_of(event, now) <= most || is_critical(options_, event.event_type)) return false;
    done.add({token_of(event), Command::reject, {}, std::string(kOlderThanMaxAge), true, routes_[route].name}, route,
             event.event_type);
    done.event_infos.back().is_too_old = true;
    age_limit_.record_settlement(event, done.settlements.back(), now);
    return true;
  });
}

std::int32_t Dispatcher::attempt_limit(const Route& route, std::int64_t id, std::int32_t stored) const {
  const bool is_set = has_final_attempt_limits_ || former_default_attempts_.limit_of(id, stored) != kDefaultAttempts;
  return is_set ? stored : route.retry.attempt_limit();
}

// A crash costs every claimed event an attempt, even one that has not begun. So an event that may be the cause of
// crashes must be the only one claimed.
bool Dispatcher::must_release_to_isolate_suspect(const std::vector<std::vector<Event>>& by_route, std::size_t claimed,
                                                 Passes& passes, Timestamp now) {
  for (std::size_t at = 0; at < routes_.size(); ++at)
    if (std::any_of(by_route[at].begin(), by_route[at].end(), is_crash_suspect)) {
      const bool has_gate = routes_[at].gate->isolate(passes[at], now);
      return !windows_[at].make_room_for_crash_suspect() || !has_gate || claimed > 1;
    }
  return false;
}

// An event that is claimed in vain costs two writes. So each such event lowers the bound on the size of claims by 1,
// and collect_route_settlements() raises it by a half for each event that was sent.
void Dispatcher::release(const Event& event, PendingSettlements& done) {
  done.release(event);
  --adaptive_claim_limit_;
}

void Dispatcher::collect_settlements(Timestamp now, PendingSettlements& done) {
  for (std::size_t at = 0; at < routes_.size(); ++at) collect_route_settlements(at, now, done);
}

void Dispatcher::collect_route_settlements(std::size_t route, Timestamp now, PendingSettlements& done) {
  const std::size_t count = windows_[route].window().load().ready_to_record;
  if (count == 0) return;
  // The window has a clock of its own. Adding `zero` to one of its times gives the store's time.
  const Timestamp zero = now - windows_[route].window().stopwatch_time();
  done.settlements.reserve(done.settlements.size() + count);
  done.event_infos.reserve(done.event_infos.size() + count);
  for (EndedEvents& ended : windows_[route].window().take_ended()) {
    for (const Outcome& outcome : ended.outcomes) adaptive_claim_limit_ += is_untried(outcome) ? -1 : 0.5;
    const std::size_t first = done.settlements.size();
    outcome_settlers_[route].settle_outcomes(ended, zero, done);
    if (routes_[route].max_age)
      for (std::size_t at = 0; at < ended.events.size(); ++at)
        age_limit_.record_settlement(ended.events[at], done.settlements[first + at], zero + ended.times[at].ended_at);
  }
}

bool Dispatcher::deliver(Duration wait) {
  if (!delivers_on_other_thread_) return false;
  const Window::SendRoundResult turn = route_window().deliver(wait);
  if (turn.must_wake_worker && options_.on_outcomes) options_.on_outcomes();
  return turn.has_events_left;
}

std::optional<Duration> Dispatcher::step_due_in() {
  const std::optional<Duration> due = delivers_on_other_thread_ ? route_window().next_step_time() : std::nullopt;
  return due ? std::optional(std::max(Duration{0}, *due - options_.stopwatch())) : std::nullopt;
}

void Dispatcher::settle_expired_lease(const ExpiredLease& lease, Timestamp now, PendingSettlements& done) const {
  const std::size_t route = first_match(routes_, lease.publish_channel, lease.topic);
  Settlement settlement{
      lease.token, Command::expire, now, std::string(kLeaseExpired),
      cancels_dead_event(options_, route < routes_.size() ? &routes_[route] : nullptr, lease.event_type)};
  // An expiry stores no limit, so the row's own holds too.
  std::int32_t limit = lease.max_retry_count;
  if (route < routes_.size()) limit = std::min(limit, attempt_limit(routes_[route], lease.token.id, limit));
  if (std::int64_t{lease.retry_count} + 1 >= limit) settlement.next_retry_time.reset();
  done.add(std::move(settlement), route, lease.event_type);
}

}  // namespace waybill
