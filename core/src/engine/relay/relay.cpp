// One step of a relay, which is the only part of a route's delivery that claims and settles events in the store.
//
//     events:   store --claim--> Lane --> transport
//     outcomes: transport --> Lane --settle--> store
//
// Relay::step() collects the outcomes that are due, recovers expired leases, and then records the outcomes and claims
// further events in one call of the store. Each route that has a transport has a Lane, whose header shows the way of an
// event. For what happens after a failure, such as an HTTP 429, read the top of flow_control.hpp.
//
// An outcome stays in memory until the store has answered for it, so an error of the store loses none. A crash does
// lose them: the leases then expire, and the events are delivered again.
//
// A "settlement" is the change to record for one outcome. It carries the token of the event's claim, and the store
// refuses it as "fenced" if that claim no longer holds. InFlight has the tokens of all events that are claimed and not
// yet settled, so that the heartbeat thread can extend their leases. A "write-once" store hands out events without
// writing their rows, and claims the rows of those that take long when claim_slow_events() is called.

#include "waybill/relay.hpp"

#include <algorithm>
#include <deque>
#include <iterator>
#include <map>
#include <utility>

#include "base/invariant.hpp"
#include "core/internal/pacer.hpp"
#include "core/internal/wording.hpp"
#include "engine/relay/age_limit.hpp"
#include "engine/relay/lane.hpp"
#include "engine/relay/route_setup.hpp"
#include "engine/relay/running.hpp"
#include "engine/relay/undelivered_log.hpp"
#include "waybill/outage.hpp"

namespace waybill {

class Relay::Impl {
 public:
  Impl(IEventRepository& repository, std::vector<Route> given_routes, RelayOptions options,
       std::function<double()> random, ITelemetry& telemetry, LogSink log);

  [[nodiscard]] StepResult step();
  StepResult finish();
  [[nodiscard]] bool is_settled() {
    return unsettled_.settlements.empty() && locked_settlements_.settlements.empty() && held_event_count() == 0;
  }

  [[nodiscard]] const RelayOptions& options() const noexcept { return options_; }

  std::vector<Route> routes;
  std::deque<Lane> lanes;  ///< There is one for each route that has a transport.
  /// Another thread runs the sender of the only lane, while steps go on. Otherwise a step sends what it has claimed.
  bool delivers_beside_steps{false};
  InFlight in_flight;
  std::uint64_t full_scan_requests{0};  ///< The number of calls of Relay::look_everywhere().

 private:
  [[nodiscard]] Timestamp last_known_time() noexcept {
    return last_store_time_ = store_time_or(repository_, last_store_time_);
  }
  /// Returns the store's time, read anew only while the windows hold events. Their deliveries advance a gate's time, so
  /// the gate would then mistake an old reading for a clock that was set back.
  [[nodiscard]] Timestamp time_for_gates() { return held_event_count() > 0 ? last_known_time() : last_store_time_; }
  [[nodiscard]] std::size_t held_event_count() {
    std::size_t sum = 0;
    for (Lane& lane : lanes) sum += lane.held_event_count();
    return sum;
  }
  [[nodiscard]] const Route* route_of(std::string_view channel, const std::optional<std::string>& topic) const {
    const std::size_t at = first_match(routes, channel, topic);
    return at < routes.size() ? &routes[at] : nullptr;
  }
  /// One lane's part in a claim.
  struct Share {
    Lane* lane;
    Gate::Pass pass;
    std::vector<Event> events{};
  };
  [[nodiscard]] std::vector<Share> admit(ClaimRequest& request);
  void divide(std::vector<Event> claimed, std::span<Share> shares, PendingSettlements& done);
  void dispatch(std::vector<Event> claimed, std::vector<Share> shares);
  [[nodiscard]] PendingSettlements new_settlements();
  void recover_expired_leases(Timestamp now, StepResult& result);
  void collect_settlements();
  void settle_claim_and_dispatch(StepResult& result);
  void queue_for_settlement(PendingSettlements done);
  void mark_superseded(std::span<const Event> claimed);
  void drop_superseded(PendingSettlements& outcomes);
  void count_fenced(const Settlement& settlement, const PendingSettlements::EventInfo& origin, StepResult& result);
  [[nodiscard]] std::vector<Event> settle_and_claim(const ClaimRequest& request, StepResult& result);
  void settle(PendingSettlements& outcomes, StepResult& result);
  void retry_locked_settlements(StepResult& result);
  void schedule_locked_retry(StepResult& result) const;
  void spare_young_unleased_rows(std::vector<ExpiredLease>& leases, Timestamp now);
  void apply_settle_statuses(PendingSettlements& outcomes, std::span<const SettleStatus> statuses, StepResult& result);
  [[nodiscard]] StepResult finalize_step_result(StepResult result);
  void log(LogLevel level, const std::string& line) const;

  IEventRepository& repository_;
  const StoreTraits traits_{repository_.store_traits()};
  RelayOptions options_;
  std::function<double()> random_;
  ITelemetry& telemetry_;
  LogSink log_;
  PendingSettlements unsettled_;  ///< The outcomes that the next call of the store records.
  /// Outcomes whose rows another transaction has locked. They stay in flight, and are tried apart from the others.
  PendingSettlements locked_settlements_;
  Timestamp last_locked_retry_at_{};
  Duration locked_retry_delay_{0};
  StepResult unreported_counts_;  ///< The counts of outcomes that no step has returned yet.
  /// Deliveries have become slow or outlasted kMaxWaitInWindow, so claim_slow_events() must not wait until the relay is
  /// idle.
  bool has_slow_events_{false};
  std::optional<Timestamp> next_lease_recovery_at_;
  /// When each row in progress without a lease was first seen, by its id and the time of its last change.
  std::map<std::pair<std::int64_t, Timestamp>, Timestamp> unleased_rows_;
  Timestamp last_store_time_{};
  UndeliveredLog undelivered_log_;
  AgeLimit age_limit_{traits_};
  std::size_t claim_count_{0};
  double waste_limit_{0};                   ///< See Lane::Context.
  std::optional<OutageWatch> own_outages_;  ///< See RelayOptions::outages.
};

namespace {

/// Most locks are those of another relay or of the heartbeat, and last for one commit.
constexpr Duration kFirstLockedRowRetryDelay = std::chrono::milliseconds{5};

void skip_locked_rows(std::span<Settlement> settlements) {
  for (Settlement& settlement : settlements) settlement.skip_locked = true;
}

}  // namespace

Relay::Impl::Impl(IEventRepository& repository, std::vector<Route> given_routes, RelayOptions options,
                  std::function<double()> random, ITelemetry& telemetry, LogSink log)
    : routes(std::move(given_routes)),
      repository_(repository),
      options_(std::move(options)),
      random_(std::move(random)),
      telemetry_(telemetry),
      log_(std::move(log)) {
  if (routes.empty()) throw ConfigError("a relay needs at least one destination");
  require_valid(options_, routes);
  std::vector<RetryPolicy*> policies;
  std::vector<OutageWatch::Destination> watched;
  for (Route& route : routes) {
    if (!route.transport) continue;
    policies.push_back(&route.retry);
    watched.push_back(watched_destination(route, options_));
  }
  follow_rules(repository_, options_, policies, log_);
  if (!options_.outages) own_outages_.emplace(std::move(watched), log_);
  const auto own = std::ranges::find_if(routes, [](const Route& route) { return route.transport != nullptr; });
  delivers_beside_steps =
      options_.on_work && policies.size() == 1 && (options_.overlap || own->transport->window_sender() != nullptr);
  // Another thread can't ask the store for the time.
  Lane::Context context{options_.stopwatch, delivers_beside_steps, random_, telemetry_, log_, waste_limit_};
  if (!delivers_beside_steps) {
    context.stopwatch = [this] { return last_known_time().time_since_epoch(); };
    options_.overlap = false;
    options_.on_outcomes = nullptr;
  }
  waste_limit_ = static_cast<double>(options_.claim.limit) * (options_.overlap ? 2 : 1);
  for (const Route& route : routes)
    if (route.transport) lanes.emplace_back(route, options_, context).find_sender();
}

Relay::Relay(IEventRepository& repository, std::vector<Route> routes, RelayOptions options,
             std::function<double()> random, ITelemetry& telemetry, LogSink log)
    : impl_(std::make_unique<Impl>(repository, std::move(routes), std::move(options), std::move(random), telemetry,
                                   std::move(log))) {}

Relay::~Relay() = default;

StepResult Relay::step() { return impl_->step(); }
StepResult Relay::finish() { return impl_->finish(); }
bool Relay::deliver(Duration wait) { return impl_->delivers_beside_steps && impl_->lanes.front().deliver(wait); }
std::optional<Duration> Relay::step_due_in() {
  return impl_->delivers_beside_steps ? impl_->lanes.front().step_due_in() : std::nullopt;
}
InFlight& Relay::in_flight() noexcept { return impl_->in_flight; }
const std::vector<Route>& Relay::routes() const noexcept { return impl_->routes; }
const RelayOptions& Relay::options() const noexcept { return impl_->options(); }
bool Relay::settled() const noexcept { return impl_->is_settled(); }
void Relay::request_stop() noexcept {
  for (Lane& lane : impl_->lanes) lane.request_stop();
}
void Relay::interrupt() noexcept {
  for (Lane& lane : impl_->lanes) lane.interrupt();
}
void Relay::look_everywhere() noexcept {
  ++impl_->full_scan_requests;
  for (const Route& route : impl_->routes) route.gate->end_rest_by({});
}

StepResult Relay::Impl::step() {
  StepResult result;
  const Timestamp now = repository_.now();
  // If the store's clock was set back, the retry times that are not stored yet are moved back by as much.
  if (last_store_time_ - now > std::chrono::seconds{1})
    for (PendingSettlements* outcomes : {&unsettled_, &locked_settlements_})
      for (Settlement& outcome : outcomes->settlements)
        if (is_failure(outcome.command) && outcome.next_retry_time) *outcome.next_retry_time -= last_store_time_ - now;
  last_store_time_ = now;
  if (own_outages_)
    (void)own_outages_->look(repository_, options_.stopwatch ? options_.stopwatch() : now.time_since_epoch());
  for (Lane& lane : lanes) {
    has_slow_events_ = lane.check_slow_deliveries() || has_slow_events_;
    // Outcomes may be collected early in order to share the commit of the claim, but a write-once claim has no commit.
    if (lane.has_due_outcomes(repository_.write_once() == nullptr)) collect_settlements();
  }
  if (now < last_locked_retry_at_ || now >= last_locked_retry_at_ + locked_retry_delay_)
    retry_locked_settlements(result);
  recover_expired_leases(now, result);
  settle_claim_and_dispatch(result);
  const Timestamp ended = time_for_gates();
  for (Lane& lane : lanes) lane.set_next_due(result, ended);
  schedule_locked_retry(result);
  undelivered_log_.flush_if_due(now, log_);
  if (result.recovered > 0 && result.recovered == options_.recovery_limit) result.more = true;
  return finalize_step_result(std::move(result));
}

// Turns the deliveries that have ended into settlements in `unsettled_`. Nothing is written yet.
void Relay::Impl::collect_settlements() {
  if (held_event_count() == 0) return;
  PendingSettlements done = new_settlements();
  const Timestamp now = last_known_time();
  for (Lane& lane : lanes) lane.take_settlements(now, done);
  queue_for_settlement(std::move(done));
}

// Records `unsettled_`, claims as many events as the lanes admit, and hands them over. It sets `result.more` if the
// caller should step again without waiting.
void Relay::Impl::settle_claim_and_dispatch(StepResult& result) {
  ClaimRequest request = empty_claim(options_);
  std::vector<Share> shares = admit(request);
  std::vector<Event> claimed = settle_and_claim(request, result);
  const bool is_full = claimed.size() == request.limit || result.more;
  for (Lane& lane : lanes) lane.set_store_may_have_more(is_full);
  for (Share& share : shares)
    if (!is_full && !result.limited) share.pass.note_nothing_left();
  if (claimed.empty()) {
    for (Share& share : shares) share.lane->note_empty_claim(std::move(share.pass), time_for_gates());
    // `looked` says that the store was really asked for events, which it is not while the window is full.
    if (result.looked || held_event_count() == 0 || has_slow_events_) repository_.claim_slow_events();
    // wait_for_work() reports only commits since the last claim, so after a claim of slow events one more step must
    // look for the events that were committed just before it.
    result.more = std::exchange(has_slow_events_, false) || result.more;
    return;
  }
  dispatch(std::move(claimed), std::move(shares));
  // With empty windows, the caller steps again because something was claimed. Otherwise it waits for outcomes.
  if (held_event_count() > 0)
    result.more = result.more || has_slow_events_ || !unsettled_.settlements.empty() ||
                  (is_full && lanes.front().room().events > 0);
}

void Relay::Impl::queue_for_settlement(PendingSettlements done) {
  add_step_counts(unreported_counts_, done.counts);
  drop_superseded(done);
  done.overwritten_due_times.save(repository_);
  if (unsettled_.settlements.empty()) {
    unsettled_ = std::move(done);
  } else {
    std::move(done.settlements.begin(), done.settlements.end(), std::back_inserter(unsettled_.settlements));
    std::move(done.event_infos.begin(), done.event_infos.end(), std::back_inserter(unsettled_.event_infos));
  }
}

// An application may delete a row that is being delivered and give its id to another event. The claim of that event has
// the very same token, so the old outcome would finish it undelivered. This drops such outcomes, both those that wait
// for a locked row and those still to come from the windows. They are counted as fenced.
void Relay::Impl::mark_superseded(std::span<const Event> claimed) {
  for (std::size_t at = 0; at < locked_settlements_.settlements.size(); ++at)
    locked_settlements_.event_infos[at].is_superseded =
        std::any_of(claimed.begin(), claimed.end(), [&](const Event& event) {
          return event.id == locked_settlements_.settlements[at].token.id &&
                 token_of(event) == locked_settlements_.settlements[at].token;
        });
  drop_superseded(locked_settlements_);
  for (Lane& lane : lanes) lane.window().mark_superseded(claimed);
}

void Relay::Impl::drop_superseded(PendingSettlements& outcomes) {
  for (auto at = std::ssize(outcomes.event_infos); at-- > 0;) {
    const auto origin = outcomes.event_infos.begin() + at;
    if (!origin->is_superseded) continue;
    ++unreported_counts_.settled;
    count_fenced(outcomes.settlements.begin()[at], *origin, unreported_counts_);
    outcomes.settlements.erase(outcomes.settlements.begin() + at);
    outcomes.event_infos.erase(origin);
  }
}

void Relay::Impl::count_fenced(const Settlement& settlement, const PendingSettlements::EventInfo& origin,
                               StepResult& result) {
  ++result.fenced;
  telemetry_.count("events_fenced_total", {name_of(origin.route), origin.event_type}, 1);
  log(LogLevel::warning, "event " + std::to_string(settlement.token.id) + ": the lease was lost before " +
                             std::string(to_string(settlement.command)) + " was recorded; it may be delivered again");
}

// Adds the counts that no step has returned yet. While events are under way, the relay is not at rest, and `limited`
// keeps a drain from ending.
StepResult Relay::Impl::finalize_step_result(StepResult result) {
  // The heartbeat would extend the lease of any other event in flight for ever.
  if (are_invariant_checks_enabled())
    invariant(
        in_flight.size() <= held_event_count() + unsettled_.settlements.size() + locked_settlements_.settlements.size(),
        "each event in flight is in a window, or its outcome waits to be recorded");
  unreported_counts_.next_due = result.next_due;
  add_step_counts(result, std::exchange(unreported_counts_, {}));
  result.under_way = held_event_count();
  if (result.under_way > 0) {
    result.limited = true;
    result.at_rest = false;
  }
  return result;
}

// The step of a relay that stops: it returns the waiting events to the store and records all outcomes, but claims
// nothing. Only when nothing else is left does it wait for the rows that other transactions have locked.
StepResult Relay::Impl::finish() {
  StepResult result;
  for (Lane& lane : lanes) {
    lane.window().give_back();
    has_slow_events_ = lane.check_slow_deliveries() || has_slow_events_;
  }
  collect_settlements();
  settle(unsettled_, result);
  retry_locked_settlements(result);
  undelivered_log_.flush(log_);
  if (own_outages_) own_outages_->last_look(repository_);
  if (std::exchange(has_slow_events_, false)) repository_.claim_slow_events();
  if (locked_settlements_.settlements.empty() || held_event_count() > 0) return finalize_step_result(std::move(result));
  for (Settlement& settlement : locked_settlements_.settlements) settlement.skip_locked = false;
  apply_settle_statuses(locked_settlements_, repository_.settle(locked_settlements_.settlements), result);
  result.locked = locked_settlements_.settlements.size();
  return finalize_step_result(std::move(result));
}

void Relay::Impl::settle(PendingSettlements& outcomes, StepResult& result) {
  if (outcomes.settlements.empty()) return;
  skip_locked_rows(outcomes.settlements);
  apply_settle_statuses(outcomes, repository_.settle(outcomes.settlements), result);
}

void Relay::Impl::retry_locked_settlements(StepResult& result) {
  if (locked_settlements_.settlements.empty()) return;
  const Timestamp begun = last_store_time_;
  const Duration before = locked_retry_delay_;
  settle(locked_settlements_, result);
  last_locked_retry_at_ = last_known_time();
  const Duration doubled = std::clamp(2 * before, kFirstLockedRowRetryDelay, kMaxLockedRowRetryDelay);
  // A store may have to wait to find a lock. A longer pause then leaves the time to other events.
  locked_retry_delay_ = Pacing{4, doubled, std::chrono::seconds{10}}.pause_after(last_locked_retry_at_ - begun);
  if (locked_settlements_.settlements.empty())
    locked_retry_delay_ = Duration{0};
  else if (before < kMaxLockedRowRetryDelay && locked_retry_delay_ >= kMaxLockedRowRetryDelay)
    log(LogLevel::warning, "event " + std::to_string(locked_settlements_.settlements.front().token.id) +
                               ": another transaction has locked its row; the outcome is recorded when that one ends");
}

void Relay::Impl::schedule_locked_retry(StepResult& result) const {
  result.locked = locked_settlements_.settlements.size();
  if (result.locked == 0) return;
  const Timestamp due = last_locked_retry_at_ + locked_retry_delay_;
  result.next_due = std::min(result.next_due.value_or(due), due);
  result.limited = true;
}

// Expired leases have a transaction of their own, so that nothing which hinders it keeps this relay from its own
// events.
void Relay::Impl::recover_expired_leases(Timestamp now, StepResult& result) {
  const bool stepped_back = next_lease_recovery_at_ && *next_lease_recovery_at_ - now > options_.recovery_interval;
  if (next_lease_recovery_at_ && now < *next_lease_recovery_at_ && !stepped_back) return;
  std::vector<ExpiredLease> leases = repository_.expired(options_.recovery_limit);
  next_lease_recovery_at_ = now + options_.recovery_interval;
  spare_young_unleased_rows(leases, now);
  if (leases.size() == options_.recovery_limit) next_lease_recovery_at_ = now;  // there are more
  if (leases.empty()) return;
  // Some of the leases may be ours, and an outcome that is known saves a repetition.
  collect_settlements();
  settle(unsettled_, result);
  retry_locked_settlements(result);
  PendingSettlements expiries;
  for (ExpiredLease lease : leases) {
    const Route* const route = route_of(lease.publish_channel, lease.topic);
    // An expiry stores no limit, so the row's own holds too.
    std::int32_t& limit = lease.max_retry_count;
    if (route != nullptr) limit = std::min(limit, attempt_limit(*route, traits_, lease.token.id, limit));
    settle_expired_lease(lease, route, options_, now, expiries);
  }
  if (std::ranges::any_of(leases, [](const ExpiredLease& lease) { return lease.has_due_time; })) {
    EventFilter filter;
    filter.ids.emplace();
    for (const ExpiredLease& lease : leases) filter.ids->push_back(lease.token.id);
    for (const Event& event : repository_.query(filter, {leases.size(), false, {}, false}))
      expiries.overwritten_due_times.add(event);
    expiries.overwritten_due_times.save(repository_);
  }
  settle(expiries, result);
}

// Another program may set a row in progress without a lease. It then has one lease from the row's last change. That
// time may be a local one and hours ahead, so it counts no later than when this relay first saw the row.
void Relay::Impl::spare_young_unleased_rows(std::vector<ExpiredLease>& leases, Timestamp now) {
  const auto known = std::exchange(unleased_rows_, {});
  std::erase_if(leases, [&](const ExpiredLease& lease) {
    if (!lease.unleased_since) return false;
    const std::pair key(lease.token.id, *lease.unleased_since);
    const Timestamp seen = known.contains(key) ? std::min(known.at(key), now) : now;
    unleased_rows_.emplace(key, seen);
    return now - std::min(seen, key.second) < options_.claim.lease;
  });
}

std::vector<Event> Relay::Impl::settle_and_claim(const ClaimRequest& request, StepResult& result) {
  std::vector<Settlement>& outcomes = unsettled_.settlements;
  skip_locked_rows(outcomes);
  ExchangeResult exchanged;
  if (request.limit == 0)
    exchanged.settled = outcomes.empty() ? std::vector<SettleStatus>{} : repository_.settle(outcomes);
  else if (outcomes.empty())
    exchanged.claimed = repository_.claim(request);
  else
    exchanged = repository_.exchange(outcomes, request);
  std::vector<Event> claimed = std::move(exchanged.claimed.events);
  apply_settle_statuses(unsettled_, exchanged.settled, result);
  const std::size_t held = in_flight.size();
  in_flight.add(claimed);
  // If the set has grown by less than the claim, one of the new ids was in flight already.
  if (in_flight.size() < held + claimed.size()) mark_superseded(claimed);
  if (!claimed.empty()) (own_outages_ ? *own_outages_ : *options_.outages).expect_news();
  if (!claimed.empty() && options_.on_claim) options_.on_claim();
  for (const Event& event : exchanged.claimed.dead) {
    const Route* const route = route_of(event.publish_channel, event.topic);
    ++result.dead;
    telemetry_.count("events_dead_total", {name_of(route), event.event_type}, 1);
    undelivered_log_.add_dead(route, event.event_no, event.fail_reason.value_or(""));
  }
  result.claimed += claimed.size();
  result.looked = request.limit > 0;
  result.more = exchanged.claimed.more;
  result.at_rest = exchanged.claimed.at_rest;
  result.limited = exchanged.claimed.limited;
  result.rescan_in = exchanged.claimed.rescan_in;
  result.next_due = next_claim_time(exchanged.claimed.next_due, request, last_store_time_);
  return claimed;
}

// Counts what the store has answered for each settlement, and empties `answered`. A settlement whose row was locked
// moves to `locked_settlements_` for another try. The expiry of a lease does not, since the next recovery finds that
// lease again.
void Relay::Impl::apply_settle_statuses(PendingSettlements& answered, std::span<const SettleStatus> statuses,
                                        StepResult& result) {
  const bool is_first_try = &answered == &unsettled_;
  const PendingSettlements outcomes = std::exchange(answered, {});
  for (std::size_t at = 0; at < statuses.size(); ++at) {
    const Settlement& settlement = outcomes.settlements[at];
    const PendingSettlements::EventInfo& origin = outcomes.event_infos[at];
    const bool is_expiry = settlement.command == Command::expire;
    if (statuses[at] == SettleStatus::locked) {
      if (!is_expiry) {
        locked_settlements_.settlements.push_back(settlement);
        locked_settlements_.event_infos.push_back(origin);
      }
      if (is_first_try && options_.debug)
        options_.debug("event " + std::to_string(settlement.token.id) + ": its row is locked; the outcome is put off");
      continue;
    }
    // An expiry may name an event that this relay still holds, and whose lease the heartbeat has just extended.
    if (!is_expiry) in_flight.remove({&settlement, 1});
    ++result.settled;
    const Labels labels{name_of(origin.route), origin.event_type};
    if (statuses[at] == SettleStatus::fenced) {
      // A fenced expiry only means that the lease was extended, or that another relay has recovered the event first.
      if (!is_expiry) count_fenced(settlement, origin, result);
      continue;
    }
    if (is_expiry) {
      ++result.recovered;
      telemetry_.count("leases_recovered_total", labels, 1);
    }
    if (origin.is_too_old) {
      ++result.expired;
      undelivered_log_.add_expired(labels.route, origin.route->max_age.value_or(Duration{0}));
      telemetry_.count("events_expired_total", labels, 1);
    } else if (is_failure(settlement.command) && !settlement.next_retry_time) {
      ++result.dead;
      undelivered_log_.add_dead(origin.route, origin.event_no, settlement.reason);
      telemetry_.count("events_dead_total", labels, 1);
    }
  }
}

void Relay::Impl::log(LogLevel level, const std::string& line) const {
  if (log_) log_(level, line);
}

// ---------------------------------------------------------------------------------------------------------------------
// Asks a relay's lanes what its next claim may take, and hands each of them its route's share of the claimed events. A
// worker of a runner has one lane. A Relay that a program steps by itself may have several.

PendingSettlements Relay::Impl::new_settlements() {
  PendingSettlements done;
  if (std::any_of(routes.begin(), routes.end(), [](const Route& route) { return route.max_age.has_value(); }))
    done.on_settlement = std::bind_front(&AgeLimit::record_settlement, &age_limit_);
  return done;
}

// One claim serves all routes, because a store can pass over the events of other routes quickly only for as long as
// its claims name the same ones.
std::vector<Relay::Impl::Share> Relay::Impl::admit(ClaimRequest& request) {
  request.full_scan = full_scan_requests;
  if (options_.partitions) request.partitions = options_.partitions();
  std::size_t most = request.partitions.bits != 0 ? options_.claim.limit : 0;
  const Timestamp now = time_for_gates();
  std::vector<Share> shares;
  for (const Route& route : routes) {
    if (route.max_age && options_.stopwatch) age_limit_.observe_clock(now, options_.stopwatch());
    if (!route.transport) {
      request.routes.push_back({route.pattern, false});
      continue;
    }
    Lane& lane = lanes[shares.size()];
    if (shares.emplace_back(Share{&lane, lane.admit(request, most, now)}).pass.is_single()) most = 1;
  }
  request.limit = std::min(request.limit, most);
  return shares;
}

// With order by aggregate, an event that follows one for another route must wait until that one is settled, so the rest
// of its aggregate is released for a later claim.
void Relay::Impl::divide(std::vector<Event> claimed, std::span<Share> shares, PendingSettlements& done) {
  if (shares.size() == 1) {
    shares.front().events = std::move(claimed);
    return;
  }
  std::map<std::pair<std::string, std::string>, const Route*> routes_of_aggregates;
  for (Event& event : claimed) {
    const Route* const route = route_of(event.publish_channel, event.topic);
    const auto share = std::ranges::find(shares, route, [](const Share& one) { return &one.lane->route(); });
    const Route*& first =
        routes_of_aggregates.try_emplace({event.aggregate_type, event.aggregate_id}, route).first->second;
    if (first != route && options_.claim.ordering == Ordering::aggregate) first = nullptr;
    if (share == shares.end())
      done.release(event);
    else if (first == nullptr)
      share->lane->release(event, done);
    else
      share->events.push_back(std::move(event));
  }
}

void Relay::Impl::dispatch(std::vector<Event> claimed, std::vector<Share> shares) {
  PendingSettlements done = new_settlements();
  const std::size_t count = claimed.size();
  divide(std::move(claimed), shares, done);
  // The routes take turns in going first, since a slow one may use up the time of those after it.
  std::rotate(shares.begin(), shares.begin() + static_cast<std::ptrdiff_t>(claim_count_++ % shares.size()),
              shares.end());
  bool has_work = false;
  for (auto& [lane, pass, events] : shares) {
    const Timestamp now = last_known_time();
    const Route& route = lane->route();
    if (route.max_age && options_.stopwatch) age_limit_.observe_clock(now, options_.stopwatch());
    if (route.max_age) age_limit_.cancel_too_old(events, route, options_, now, done);
    // The row gets this limit with its first failure, so an event that arrives at once costs no write for it.
    for (Event& event : events) event.max_retry_count = attempt_limit(route, traits_, event.id, event.max_retry_count);
    has_work = lane->add(std::move(events), count, std::move(pass), now, done);
    if (delivers_beside_steps || !has_work) continue;
    while (has_work) has_work = lane->deliver(Duration{0});
    lane->take_settlements(last_known_time(), done);
  }
  queue_for_settlement(std::move(done));
  if (has_work) options_.on_work();
}

}  // namespace waybill
