// Implements Lane. Its first part sizes claims to about a second's work, runs the transport, and gives events that have
// waited too long back to the store, unsent. The second takes the outcomes from there.
//
// A "sender" takes events from the window whenever it has a free "slot", which is room for one delivery in flight. A
// transport may have a sender of its own; any other gets whole batches from a BatchSender with one slot. A "follower"
// is an event that waits behind an earlier one of its aggregate. The "gate" is the route's flow control and rate limit.
//
// Points in time of the type Duration are readings of the window's stopwatch, a monotonic clock.

#include "engine/relay/lane.hpp"

#include <algorithm>
#include <utility>

#include "base/utf8.hpp"
#include "core/internal/error_marks.hpp"
#include "core/internal/sorting.hpp"
#include "core/internal/uncounted.hpp"
#include "core/internal/wording.hpp"
#include "core/internal/write_once_table.hpp"
#include "engine/event/aggregate_hash.hpp"
#include "engine/flow/destination_flow.hpp"
#include "engine/flow/failure.hpp"
#include "engine/relay/running.hpp"

namespace waybill {
namespace {

/// A transport holds a batch once or twice more, encoded; beyond this size batches get no quicker.
constexpr std::size_t kMaxClaimBytes = 4U << 20;
constexpr Duration kPrefetchHorizon = std::chrono::seconds{1};
constexpr Duration kMaxFollowerWait = std::chrono::milliseconds{250};
/// Deliveries count as slow from this average length, and until they take half as long. The gap keeps a relay from
/// switching back and forth.
constexpr Duration kSlowDeliveryThreshold = std::chrono::milliseconds{500};
constexpr Duration kSlowStateLifetime = std::chrono::seconds{5};

/// Returns the time for a route's batch or delivery, given what is `left` of the relay's budget. Attempts begin in the
/// first half of that, and the last of them may take the route's whole timeout.
Duration delivery_budget_of(const Route& route, Duration left) {
  return route.budget ? std::min(left, *route.budget) : std::max(left, left / 2 + route.timeout);
}

/// Returns the size of a claim for a retry and the followers that a probe of this scale may try, or 0 for no probe.
std::size_t follower_probe_size(unsigned scale) {
  return scale == 0 ? 0 : 1 + scale * flow_constants::kFollowersPerProbeScale;
}

/// Sorts a claim so that the aggregate that began last comes first. Each keeps its own order.
void put_newest_first(std::vector<Event>& events) {
  std::unordered_map<std::uint64_t, std::size_t> places;
  const auto key_of = [](const Event& event) { return aggregate_hash(event.aggregate_type, event.aggregate_id); };
  for (const Event& event : events) places.try_emplace(key_of(event), places.size());
  sort_items(events, [&](const Event& a, const Event& b) { return places.at(key_of(a)) > places.at(key_of(b)); });
}

void require(bool condition, const char* message) {
  if (!condition) throw ConfigError(message);
}

/// The log repeats its warning of an outage at this interval, and not at each probe.
constexpr Duration kOutageWarningInterval = std::chrono::minutes{1};

/// Returns nullptr for an event that was neither delivered nor refused, which is not counted.
const char* metric_name_of(Outcome::Kind kind) {
  switch (kind) {
    case Outcome::Kind::delivered:
      return "events_delivered_total";
    case Outcome::Kind::retry:
      return "events_failed_total";
    case Outcome::Kind::rejected:
      return "events_rejected_total";
    case Outcome::Kind::unavailable:
    case Outcome::Kind::not_attempted:
      break;
  }
  return nullptr;
}

const char* outcome_text_for_log(Outcome::Kind kind) {
  switch (kind) {
    case Outcome::Kind::delivered:
      return "delivered";
    case Outcome::Kind::retry:
      return "failed";
    case Outcome::Kind::rejected:
      return "rejected";
    case Outcome::Kind::unavailable:
      return "destination unavailable";
    case Outcome::Kind::not_attempted:
      break;
  }
  return "not attempted";
}

std::string debug_line(const Event& event, const Outcome& outcome) {
  // The size of a shared payload is not known here.
  const std::string size = event.event_payload.empty() ? "" : ", " + counted(event.event_payload.size(), "byte");
  return shown_number(event.event_no) + " (" + event.event_type + size + ", attempt " +
         std::to_string(std::int64_t{event.retry_count} + 1) + "): " + outcome_text_for_log(outcome.kind) +
         (outcome.reason.empty() || outcome.kind == Outcome::Kind::delivered ? "" : ": " + outcome.reason);
}

/// Returns how long a released event must wait, or nullopt if it keeps its due time. It waits if the transport has
/// asked for that, or if the store has handed it out although the claim's `limits` allowed none for its endpoint. The
/// next claim would only take it again.
std::optional<Duration> delay_of_released_event(const EndpointLimits* limits, const Event& event,
                                                const Outcome& outcome) {
  constexpr Duration kAtPausedEndpoint = std::chrono::seconds{30};
  if (is_postponed(outcome)) return outcome.retry_after;
  if (limits == nullptr) return std::nullopt;
  const auto found = limits->most.find(Endpoint::of(limits->fields, event));
  return found != limits->most.end() && found->second == 0 ? std::optional{kAtPausedEndpoint} : std::nullopt;
}

/// Returns a failure that costs no attempt, and still lacks its due time. An event whose limit is used up, as 0 is from
/// the start, keeps the one attempt that every event has.
Settlement uncharged_failure(const Event& event, const Outcome& outcome, const std::string& route, Duration took) {
  Settlement settlement{token_of(event), Command::fail, {}, outcome.reason, false, route, took};
  if (outcome.of_handler && event.retry_count == 0) settlement.reason += detail::kUncounted;
  settlement.charge = {0, std::max(event.max_retry_count, std::min(event.retry_count, INT32_MAX - 1) + 1)};
  return settlement;
}

Duration delivery_duration(const EndedEvents::Times& times) {
  return std::max(Duration{0}, times.ended_at - times.started_at);
}

/// Calls the observer once for each group of adjacent events whose deliveries took about equally long.
void notify_observer(const EndedEvents& ended, Timestamp zero, const PendingSettlements& done) {
  constexpr Duration kAlike = std::chrono::milliseconds{20};
  for (std::size_t first = 0, end = 0; first < ended.events.size(); first = end) {
    const Duration took = delivery_duration(ended.times[first]);
    while (end < ended.events.size() &&
           std::chrono::abs(delivery_duration(ended.times[end]) - took) <= kAlike + took / 10)
      ++end;
    done.observer(std::span(ended.events).subspan(first, end - first),
                  std::span(ended.outcomes).subspan(first, end - first), zero + ended.times[first].ended_at, took);
  }
}

}  // namespace

bool is_delivery_paused() {
  const DeliveryScope* now = DeliveryScope::current;
  return now != nullptr &&
         (now->stop.forbids_new_deliveries || now->stop.is_delivery_suspended() || now->gate.is_paused());
}

bool is_delivery_interrupted() {
  return DeliveryScope::current != nullptr && DeliveryScope::current->stop.aborts_deliveries;
}

void require_valid(const RelayOptions& options, std::span<const Route> routes) {
  require(options.claim.limit > 0, "the batch must be at least 1");
  require(!options.claim.owner.empty(), "the relay needs an owner name");
  require(options.claim.lease > Duration{0}, "the lease must be longer than 0");
  require(options.delivery_budget > Duration{0} && options.delivery_budget < options.claim.lease,
          "the delivery deadline must be shorter than the lease");
  for (const Route& route : routes) {
    require(!route.budget || (*route.budget > Duration{0} && *route.budget <= options.delivery_budget),
            "a route's deadline may not be longer than two thirds of the lease");
    require(!route.max_age || *route.max_age > Duration{0}, "a route's max_age must be longer than 0");
  }
  require(!options.on_work || (options.stopwatch && options.on_outcomes),
          "a relay that delivers beside its steps needs a stopwatch and on_outcomes");
}

ClaimRequest empty_claim(const RelayOptions& options) {
  ClaimRequest request = options.claim;
  request.routes.clear();
  request.limit = 0;
  request.probe = true;
  return request;
}

Lane::Lane(const Route& route, const RelayOptions& options, Context context)
    : route_(route),
      options_(options),
      context_(std::move(context)),
      window_(context_.stopwatch, route.gate.get(), &route.retry),
      batch_sender_(route, window_, context_.log) {
  stop_.may_deliver = options.may_deliver;
}

// Switches from the BatchSender to the transport's own sender, if it has one. `sender_` is set last, because the thread
// that claims may read through it at any time.
void Lane::find_sender() {
  ISender* const own =
      context_.uses_transport_sender && sender_ == &default_sender_ ? route_.transport->window_sender() : nullptr;
  if (own == nullptr) return;
  transport_sender_ = {own, std::max<std::size_t>(own->slots(), 1), 1, own->shared_by(), own->overlaps_claims()};
  route_.gate->set_endpoint_fields(transport_sender_.endpoint_fields);
  window_.set_sender(transport_sender_.slots,
                     std::min(own->timeout(), delivery_budget_of(route_, options_.delivery_budget)));
  sender_ = &transport_sender_;
}

// Computes the window's limits, sets them in the window and returns them. Large batches cost a store least, but a crash
// repeats them, and their outcomes are recorded late. So a batch is a second's work, within the sizes of the options_.
// With `overlap` the window holds two batches, so that one can be claimed while the other is delivered.
WindowLimits Lane::update_limits(const WindowLoad& load) {
  const std::size_t largest = options_.claim.limit;
  const std::size_t smallest = options_.smallest_batch != 0 ? std::min(options_.smallest_batch, largest) : largest;
  const std::size_t batch = std::clamp(load.events_in_horizon, smallest, largest);
  WindowLimits limits{.slots = sender().slots,
                      .claim_size = batch,
                      .max_claim_size = largest,
                      .max_held_events = options_.overlap ? 2 * batch : batch,
                      .prefetch_horizon = std::min(kPrefetchHorizon, options_.delivery_budget / 2),
                      .max_record_delay = options_.record_within,
                      .store_may_have_more = store_may_have_more_};
  const Gate::Limits allowed = route_.gate->limits(limits.prefetch_horizon);
  limits.concurrency = allowed.concurrency;
  limits.rate_limited_starts = allowed.starts;
  limits.events_per_delivery = std::min({sender().events_per_slot, batch, limits.concurrency});
  window_.set_limits(limits);
  return limits;
}

Lane::Room Lane::room() {
  WindowLoad load = window_.load();
  const WindowLimits most = update_limits(load);
  const std::size_t bytes = options_.claim.max_bytes != 0 ? options_.claim.max_bytes : kMaxClaimBytes;
  if (awaits_isolation(load)) return {};
  // Events that were given back after waiting too long are left to other relays, and not claimed in advance again.
  if (late_events_released_at_ >= load.last_start_at) load.events_in_horizon = 0;
  // Large events that hang get room of their own, or they would keep all others out.
  const std::size_t used = load.bytes - std::min(load.bytes_of_overdue_claims, bytes);
  const std::size_t all_bytes = options_.overlap ? 2 * bytes : bytes;
  if (used >= all_bytes) return {};
  // Events that are ready count against the bound on waste, or many small claims would take as much as a large one.
  context_.waste_limit = std::clamp(context_.waste_limit, 1.0, 2 * static_cast<double>(options_.claim.limit));
  const auto unwasted = static_cast<std::size_t>(context_.waste_limit);
  std::size_t events = std::min(events_wanted(load, most), unwasted - std::min(unwasted, load.ready));
  // Without order, the store goes on handing out followers, so the window claims until it reaches another aggregate or
  // is full. Small claims would get there with the same events, and only cost more commits. So a claim takes at least
  // as many events as there are followers, which doubles their number each time.
  if (events > 0 && options_.claim.ordering == Ordering::none && !overlaps_claims())
    events = std::max(events, load.followers());
  const std::size_t free = most.max_held_events - std::min(most.max_held_events, load.event_count());
  return {std::min({events, free, most.claim_size}), std::min(bytes, all_bytes - used)};
}

// The gate is told what the window holds already. If endpoints share the sender's slots, a slow one may have only half
// of them. Counting the events of each endpoint walks the whole window, so that is done only if this limit applies or
// an endpoint is in trouble.
Gate::Pass Lane::admit(ClaimRequest& request, std::size_t most, Timestamp now) {
  was_delivery_forbidden_ = stop_.is_delivery_suspended();
  const Room free = stop_.forbids_new_deliveries || was_delivery_forbidden_ ? Room{} : room();
  const WindowLoad load = window_.load();
  const WindowLimits limit = update_limits(load);
  WindowOccupancy use{limit.slots * limit.events_per_delivery, load.retries, limit.prefetch_horizon};
  if (const std::size_t half = std::min(limit.slots, limit.max_held_events) / 2;
      half > 1 && sender().endpoint_fields.any())
    use.slow_endpoint_limit = half;
  const Gate::Limits known = route_.gate->limits();
  if (known.endpoint_fields.any() && (use.slow_endpoint_limit != 0 || known.has_unhealthy_endpoints))
    window_.for_each_unfinished([&](const Event& event, Duration age) {
      WindowOccupancy::EndpointOccupancy& held = use.endpoints[Endpoint::of(known.endpoint_fields, event)];
      held = {held.event_count + 1, std::max(held.longest_in_flight, age)};
    });
  // A probe that is due for any retry begins here, so that the store draws one. If it began in add(), the retries given
  // back there would be pending, escape the limit of one retry, and leave the followers' room to the oldest of them.
  if (follower_probe_size_ == 0 && probes_followers())
    follower_probe_size_ = follower_probe_size(route_.gate->due_follower_probe_scale(now));
  use.needs_followers = follower_probe_size_ > 0 && free.events > 0;
  const std::size_t wanted = use.needs_followers ? std::max(free.events, follower_probe_size_) : free.events;
  Gate::Pass pass = route_.gate->admit(std::min(most, wanted), use, now);
  // A route that takes nothing stays in the request, so that its events do not fall to a later route.
  request.routes.push_back({route_.pattern, pass.events() > 0, pass.endpoints(), pass.retries()});
  if (pass.events() == 0) return pass;
  // While the oldest events are in doubt, they get no more than the newest got in the claim before, or events that hang
  // would fill all slots at once. Without a backlog, any claim takes the newest events too.
  const bool takes_turns = pass.doubts_oldest() && store_may_have_more_ && !use.needs_followers;
  const std::size_t owed = std::exchange(owed_to_oldest_, 0);
  if (takes_turns && owed > 0) pass.reduce(owed);
  if (takes_turns && owed == 0) {
    request.newest_first = true;
    owed_to_oldest_ = pass.events();
  }
  request.limit = std::max(request.limit, pass.events());
  request.max_bytes = free.bytes;
  request.needs_followers = request.needs_followers || use.needs_followers;
  request.probe = request.probe && pass.events() == 1 && route_.gate->is_down();
  if (pass.has_probes()) request.probe_seed = ++probe_rounds_ + static_cast<std::uint64_t>(context_.random() * 0x1p52);
  return pass;
}

void Lane::set_store_may_have_more(bool is_expected) {
  store_may_have_more_ = is_expected;
  (void)update_limits(window_.load());
}

bool Lane::add(std::vector<Event> events, std::size_t claimed, Gate::Pass pass, Timestamp now,
               PendingSettlements& done) {
  pass.reduce(events.size());
  if (!isolate_crash_suspect(events, claimed, pass, now)) {
    for (const Event& event : events) done.release(event);
    return false;
  }
  // A claim for several routes may bring one of them more events than its gate admits.
  for (std::size_t extra = pass.events(); extra < events.size(); ++extra) release(events[extra], done);
  events.resize(std::min(events.size(), pass.events()));
  route_.gate->rest_after(pass, events, now);
  if (events.empty()) return false;
  if (owed_to_oldest_ > 0 && sender_ == &transport_sender_) put_newest_first(events);
  // A retry that needs its followers for a reason of its own goes back, and the next claim brings both.
  std::vector<ProbeRole> roles = probe_roles_of(events);
  const bool is_follower_probe = std::exchange(follower_probe_size_, 0) != 0;
  if (!is_follower_probe && !roles.empty()) {
    follower_probe_size_ = follower_probe_size(std::ranges::max(roles, {}, &ProbeRole::scale).scale);
    for (const Event& event : events) done.release(event);
    return false;
  }
  if (is_follower_probe)
    for (const Event& event : events)
      if (is_retry(event)) route_.gate->note_follower_probe(event, now);
  if (options_.debug) options_.debug(route_.name + " is given " + counted(events.size(), "event"));
  // The budget runs from the claim, as the lease does, so it is shorter for a route that has had to wait.
  const Duration left =
      options_.delivery_budget - std::max(Duration{0}, now - events.front().last_publish_time.value_or(now));
  Gate& gate = *route_.gate;
  last_held_events_at_ = window_.stopwatch_time();
  store_time_at_stopwatch_zero_ = now - last_held_events_at_;
  ClaimSettings terms{.ordering = options_.claim.ordering,
                      .dead_head = options_.claim.dead_head,
                      .budget_per_delivery = delivery_budget_of(route_, left),
                      .start_deadline = last_held_events_at_ + std::min(kMaxWaitInWindow, left),
                      .pass = std::make_shared<Gate::Pass>(std::move(pass)),
                      .ignores_other_claims = overlaps_claims(),
                      .condition = {gate.is_down(), gate.state().failing_since.has_value(), probes_followers()},
                      .flow_time_at_zero = gate.flow_time(now).time - last_held_events_at_,
                      .rejects_unreadable = options_.rejects_unreadable,
                      .probe_roles = std::move(roles)};
  if (window_.add(std::move(events), std::move(terms), context_.payloads)) return true;
  sender().sender->wake();
  return false;
}

void Lane::note_empty_claim(Gate::Pass pass, Timestamp now) {
  pass.reduce(0);
  route_.gate->rest_after(pass, {}, now);
}

bool Lane::probes_followers() const noexcept {
  return options_.claim.ordering == Ordering::aggregate &&
         (options_.claim.dead_head == DeadHead::skip || route_.cancel_dead || !options_.cancel_dead.empty());
}

std::vector<ProbeRole> Lane::probe_roles_of(std::span<const Event> events) const {
  std::vector<ProbeRole> roles;
  if (!probes_followers() || std::none_of(events.begin(), events.end(), is_retry)) return roles;
  for (const Event& event : events) {
    const bool may_be_passed =
        options_.claim.dead_head == DeadHead::skip || cancels_dead_event(options_, &route_, event.event_type);
    roles.push_back({may_be_passed, may_be_passed ? route_.gate->follower_probe_scale(event, route_.retry) : 0});
  }
  if (std::ranges::max(roles, {}, &ProbeRole::scale).scale == 0) roles.clear();
  return roles;
}

void Lane::release(const Event& event, PendingSettlements& done) {
  done.release(event);
  --context_.waste_limit;
}

// A crash costs every claimed event an attempt, even one that has not begun. So an event whose leases have run out
// before must be the only one claimed, and the window must be empty or have only deliveries that hang. Until then the
// window gives back its waiting events, and takes no more.
bool Lane::isolate_crash_suspect(std::span<const Event> events, std::size_t claimed, Gate::Pass& pass, Timestamp now) {
  if (std::none_of(events.begin(), events.end(), is_crash_suspect)) return true;
  const bool has_gate = route_.gate->isolate(pass, now);
  if (!awaits_isolation(window_.load())) return has_gate && claimed == 1;
  window_.give_back();
  return false;
}

bool Lane::awaits_isolation(const WindowLoad& load) const {
  return isolation_wait_end(load) || (load.event_count() > load.under_way && route_.gate->limits().is_isolating);
}

// Each of the single claims that follow a crash suspect may be the one that reaches it. If only some of them waited, a
// steady stream of slow deliveries would keep the suspect from ever being alone.
std::optional<Duration> Lane::isolation_wait_end(const WindowLoad& load) const {
  const Duration end = load.last_start_at + kMaxWaitInWindow;
  const bool waits = load.event_count() > 0 && route_.gate->limits().is_isolating && window_.stopwatch_time() < end;
  return waits ? std::optional(end) : std::nullopt;
}

// Gives back the events that have waited too long, reports a delivery that hangs, and tells the gate whether deliveries
// are slow. Returns true if deliveries have just become slow, or a claim's deliveries have just outlasted its deadline.
bool Lane::check_slow_deliveries() {
  Gate& gate = *route_.gate;
  const WindowLoad before = window_.load();
  if (before.event_count() == 0 && !are_deliveries_slow_ && !hanging_delivery_) return false;
  if (before.waiting > 0 && gate.is_paused()) window_.give_back();
  const bool has_slow_events = window_.release_overdue_events();
  const WindowLoad load = window_.load();
  const Duration now = window_.stopwatch_time();
  // Fewer events wait although none has begun, so some were given back.
  if (load.waiting < before.waiting && load.last_start_at == before.last_start_at) late_events_released_at_ = now;
  if (const std::optional<Duration> due = follower_release_time(load); due && now >= *due) {
    window_.give_back();
    followers_released_for_ = load.last_start_at;
  }
  report_hanging_delivery(load, now);
  if (load.event_count() > 0) last_held_events_at_ = now;
  const bool was_slow = are_deliveries_slow_;
  are_deliveries_slow_ = now >= time_when_busy_slots_count_as_slow(load).value_or(Duration::max()) ||
                         (now - last_held_events_at_ < kSlowStateLifetime &&
                          window_.is_slower_than(kSlowDeliveryThreshold / (was_slow ? 2 : 1)));
  if (was_slow || are_deliveries_slow_) gate.set_slow(are_deliveries_slow_);  // Other workers may share the gate.
  return has_slow_events || (are_deliveries_slow_ && !was_slow);
}

// A transport ends a delivery at its budget, but a call that blocks, such as a C++ handler, can't be ended. The
// heartbeat keeps its lease, so nothing else would tell of it. An upload that makes progress may take any time.
void Lane::report_hanging_delivery(const WindowLoad& load, Duration now) {
  const Duration limit = options_.claim.lease + route_.timeout;
  std::optional<PausedEndpoint> found;
  if (has_progress_->exchange(false)) last_progress_at_ = now;
  if (load.bytes_of_overdue_claims > 0 && now - last_progress_at_ >= limit)
    window_.for_each_unfinished([&](const Event& event, Duration age) {
      if (age < limit || found) return;
      found = {Endpoint::of({.event_type = true}, event).name({.event_type = true}),
               store_time_at_stopwatch_zero_ + now - age, store_time_at_stopwatch_zero_ + now,
               "the delivery of " + utf8::for_message(event.event_no) + ' ' + error_marks::kHandlerHasNotReturned +
                   ' ' + format_duration(limit) + ", and holds up its worker"};
    });
  if (!found) return hanging_delivery_.reset();
  if (hanging_delivery_ && hanging_delivery_->error == found->error) return;
  hanging_delivery_ = std::make_shared<const PausedEndpoint>(std::move(*found));
  route_.gate->add_hanging_delivery(hanging_delivery_);
  log(LogLevel::warning, route_.name + " hangs for " + hanging_delivery_->name + ": " + hanging_delivery_->error);
}

// The moving average takes seconds to forget quick deliveries. Other relays would wait for the partitions meanwhile,
// so a window whose slots all hang counts as slow without it.
std::optional<Duration> Lane::time_when_busy_slots_count_as_slow(const WindowLoad& load) const {
  if (load.under_way < sender().slots) return std::nullopt;
  return load.last_start_at + kMaxWaitInWindow;
}

// Without ordering, the store would hand out the same followers again at once, so they stay. They are given back only
// once for each `last_start_at`: events that still count as waiting after that are finished, and can't be given back.
std::optional<Duration> Lane::follower_release_time(const WindowLoad& load) {
  if (options_.claim.ordering == Ordering::none || load.has_follower_probe ||
      !is_filled_by_followers(load, update_limits(load)))
    return std::nullopt;
  if (followers_released_for_ == load.last_start_at) return std::nullopt;
  return load.last_start_at + kMaxFollowerWait;
}

bool Lane::has_due_outcomes(bool before_claim) {
  const WindowLoad load = window_.load();
  if (load.ready_to_record == 0) return false;
  return outcome_record_deadline(load, update_limits(load)) <= window_.stopwatch_time() ||
         (before_claim && load.unblocks_followers && room().events > 0);
}

std::optional<Duration> Lane::step_due_in() {
  const WindowLoad load = window_.load();
  std::optional<Duration> first;
  for (const auto& due :
       {window_.announce_record_time(), window_.next_overdue_release_time(), follower_release_time(load),
        are_deliveries_slow_ ? std::nullopt : time_when_busy_slots_count_as_slow(load), isolation_wait_end(load)})
    if (due) first = std::min(*due, first.value_or(*due));
  return first ? std::optional(std::max(Duration{0}, *first - window_.stopwatch_time())) : std::nullopt;
}

void Lane::set_next_due(StepResult& result, Timestamp now) {
  const auto step_by = [&](Timestamp due) { result.next_due = std::min(due, result.next_due.value_or(due)); };
  if (was_delivery_forbidden_) step_by(now + kMayDeliverPollInterval);
  if (result.finished.empty() && !window_.is_delivering()) result.finished = route_.transport->finished();
  if (const std::optional<Timestamp> probe = route_.gate->next_probe(now)) step_by(*probe);
  const Timestamp next = route_.gate->next_time(now);
  if (next <= now) return;
  result.limited = result.limited || !(route_.gate->is_down() || route_.gate->is_resting(now));
  step_by(next);
}

bool Lane::deliver(Duration wait) {
  find_sender();
  ISender* const sender = this->sender().sender;
  const DeliveryScope delivering(stop_, *route_.gate, has_progress_);
  try {
    if (is_delivery_paused()) window_.give_back();
    sender->advance(window_, window_.await_paced_start(wait));
  } catch (const TransportError& error) {
    sender->abandon();
    window_.end_all(Outcome::unavailable(error.what()));
  } catch (const std::exception& error) {
    sender->abandon();
    window_.end_all(Outcome::retry(std::string("the transport failed: ") + error.what()));
  }
  const Window::SendRoundResult round = window_.end_send_round();
  if (round.must_wake_worker && options_.on_outcomes) options_.on_outcomes();
  return round.has_events_left;
}

// ---------------------------------------------------------------------------------------------------------------------
// This part turns each delivery's outcome into a settlement, which is the change to record in the
// store, and reports the outcomes to the gate, the metrics and the log.
//
//  - `delivered`: the event has succeeded.
//  - `rejected`: the event is dead at once.
//  - `retry`, and `unavailable` if the event may be at fault: Gate::cost_of() says whether that costs an attempt. The
//    event is due again after a delay, or is dead if that was its last attempt.
//  - any other `unavailable`, such as a refused connection, and `not_attempted`: the event is released, which gives it
//    back to the store at no cost.
//
// The outcomes come from the window, whose times are those of a monotonic stopwatch. `zero` is the store's time at
// which that stopwatch showed 0, so `zero + time` converts them.

void Lane::take_settlements(Timestamp now, PendingSettlements& done) {
  const std::size_t count = window_.load().ready_to_record;
  if (count == 0) return;
  const Timestamp zero = now - window_.stopwatch_time();
  done.settlements.reserve(done.settlements.size() + count);
  done.event_infos.reserve(done.event_infos.size() + count);
  for (EndedEvents& ended : window_.take_ended()) settle(ended, zero, done);
}

void Lane::settle(EndedEvents& ended, Timestamp zero, PendingSettlements& done) {
  const std::size_t first = done.settlements.size();
  for (std::size_t at = 0; at < ended.events.size(); ++at) {
    const Event& event = ended.events[at];
    Outcome& outcome = ended.outcomes[at];
    if (options_.debug) options_.debug(route_.name + " " + debug_line(event, outcome));
    context_.waste_limit += is_untried(outcome) ? -1 : 0.5;
    if (is_untried(outcome) && owed_to_oldest_ > 0) --owed_to_oldest_;
    FailureCost cost{outcome.kind};
    if (outcome.kind == Outcome::Kind::retry || outcome.kind == Outcome::Kind::unavailable)
      cost = route_.gate->cost_of(event, outcome, ended.claim_settings.condition, route_.retry);
    // Metrics and histories show what the outcome counts as.
    if (std::exchange(outcome.kind, cost.counts_as) != cost.counts_as) outcome.maybe_all = false;
    add_settlement(ended, at, cost, zero, done);
    if (const std::optional<Timestamp> due = done.settlements.back().next_retry_time) route_.gate->end_rest_by(*due);
    if (const Settlement& last = done.settlements.back();
        last.command != Command::succeed &&
        (last.command != Command::release || last.next_retry_time != event.next_retry_time))
      done.overwritten_due_times.add(event);
    if (done.on_settlement) done.on_settlement(event, done.settlements.back(), zero + ended.times[at].ended_at);
  }
  for (const std::size_t at : ended.superseded_indexes) done.event_infos[first + at].is_superseded = true;
  const auto by_end = [](const auto& a, const auto& b) { return a.ended_at < b.ended_at; };
  const Timestamp now = zero + std::max_element(ended.times.begin(), ended.times.end(), by_end)->ended_at;
  log_report(route_.gate->report(*ended.claim_settings.pass, ended.outcomes, now), now);
  report_metrics(ended, zero);
  if (done.observer) notify_observer(ended, zero, done);
}

void Lane::add_settlement(const EndedEvents& ended, std::size_t at, const FailureCost& cost, Timestamp zero,
                          PendingSettlements& done) {
  const Event& event = ended.events[at];
  const Outcome& outcome = ended.outcomes[at];
  const Timestamp now = zero + ended.times[at].ended_at;
  const Duration took = delivery_duration(ended.times[at]);
  if (outcome.kind == Outcome::Kind::delivered) {
    ++done.counts.delivered;
    return done.add({token_of(event), Command::succeed, std::nullopt, outcome.reason}, &route_, event.event_type);
  }
  if (outcome.kind == Outcome::Kind::rejected || cost.attempts > 0) {
    const bool is_rejected = outcome.kind == Outcome::Kind::rejected;
    ++(is_rejected ? done.counts.rejected : done.counts.retried);
    Settlement settlement{token_of(event),
                          is_rejected ? Command::reject : Command::fail,
                          std::nullopt,
                          outcome.reason,
                          cancels_dead_event(options_, &route_, event.event_type),
                          route_.name,
                          took};
    // The event's limit of attempts may be that of the retry policy, but only in memory. The charge stores that limit
    // along with the cost of this failure.
    if (!is_rejected && event.max_retry_count == route_.retry.attempt_limit())
      settlement.charge = {cost.attempts, event.max_retry_count};
    // A failure without a next time makes the event dead.
    const bool dies = makes_event_dead(event, outcome);
    if (!dies)
      settlement.next_retry_time = route_.retry.next_time(now, event.retry_count + 1, context_.random(),
                                                          outcome.retry_after, event.max_retry_count);
    done.add(std::move(settlement), &route_, event.event_type);
    if (dies) done.event_infos.back().event_no = event.event_no;
    return;
  }
  const std::optional<Duration> delay =
      cost.delay ? cost.delay : delay_of_released_event(ended.claim_settings.pass->endpoints().get(), event, outcome);
  // An event that may be at fault is recorded as failed, at a cost of 0 attempts. Claims then treat it as a retry,
  // which the gate can hold back during an outage and release after the first delivery, without another write to its
  // row. So is an event that must wait long: a claim beside very many scheduled events looks only so far ahead for
  // pending events that hold their aggregates, but finds a failed one however late that is due.
  if (outcome.kind == Outcome::Kind::retry || is_ambiguous_failure(outcome) || delay > kHoldHorizon / 2) {
    ++(outcome.kind == Outcome::Kind::retry ? done.counts.retried : done.counts.released);
    done.add(uncharged_failure(event, outcome, route_.name, took), &route_, event.event_type);
  } else {
    done.release(event);
  }
  if (!delay) return;
  done.settlements.back().next_retry_time = now + *delay;
  // The warning is given at one value of the count only, so that it is not repeated for the same event.
  if (cost.repeated_refusals == (outcome.overloaded ? 2 : 1))
    log(LogLevel::warning, route_.name + " takes other events, but not " + utf8::for_message(event.event_no) + ": " +
                               outcome.reason + "; next try at " + format_time(now + *delay));
}

// Adjacent events with the same type and outcome are counted in one call.
void Lane::report_metrics(const EndedEvents& ended, Timestamp zero) const {
  const std::vector<Event>& events = ended.events;
  ITelemetry& telemetry = context_.telemetry;
  std::vector<Duration> lengths;
  for (const EndedEvents::Times& times : ended.times)
    if (times.has_begun && !times.is_batched_with_previous) lengths.push_back(delivery_duration(times));
  if (!lengths.empty()) telemetry.observe("delivery_seconds", {route_.name}, lengths);
  std::vector<Duration> ages;
  for (std::size_t first = 0, at = 0; first < events.size(); first = at) {
    const Outcome::Kind kind = ended.outcomes[first].kind;
    const std::string& type = events[first].event_type;
    for (; at < events.size() && ended.outcomes[at].kind == kind && events[at].event_type == type; ++at)
      if (kind == Outcome::Kind::delivered)
        ages.push_back(zero + ended.times[at].ended_at - stored_due_time(events[at]).value_or(events[at].create_time));
    if (const char* counter = metric_name_of(kind)) telemetry.count(counter, {route_.name, type}, at - first);
  }
  if (!ages.empty()) telemetry.observe("event_age_at_delivery_seconds", {route_.name}, ages);
}

void Lane::log_report(const Gate::Report& report, Timestamp now) {
  const Gate::News news = report.destination;
  if (report.attempts == Gate::Attempts::recovered)
    log(LogLevel::info, route_.name + " takes events again");
  else if (report.attempts != Gate::Attempts::as_before)
    log(LogLevel::warning,
        route_.name + (report.attempts == Gate::Attempts::failing ? " is failing: " : " did not take an event: ") +
            route_.gate->state().last_error);
  if (report.attempts != Gate::Attempts::failing)
    for (const PausedEndpoint& one : report.endpoints.failing)
      log(LogLevel::warning, route_.name + " is failing for " + one.name + ": " + one.error);
  if (report.attempts != Gate::Attempts::recovered)
    for (const std::string& name : report.endpoints.recovered)
      log(LogLevel::info, route_.name + " takes events again for " + name);
  // Any answer ends the condition `down`, but only a delivery ends the pause of an outage, which is then logged.
  if (news == Gate::News::back && route_.gate->probe_interval() == Duration{0})
    log(LogLevel::info, route_.name + " is available again");
  for (const std::string& name : report.endpoints.back)
    log(LogLevel::info, route_.name + " is available again for " + name);
  for (const PausedEndpoint& one : report.endpoints.paused)
    log(LogLevel::warning, route_.name + " is unavailable for " + one.name + ": " + one.error + "; next try at " +
                               format_time(one.next_try));
  if (news == Gate::News::down || !report.endpoints.paused.empty())
    context_.telemetry.count("destination_unavailable_total", {route_.name}, 1);
  if (news != Gate::News::down) return;
  const DestinationState state = route_.gate->state();
  if (outage_warned_at_ >= state.down_since &&
      std::chrono::abs(now - outage_warned_at_.value_or(now)) < kOutageWarningInterval)
    return;
  outage_warned_at_ = now;
  log(LogLevel::warning, route_.name + " is unavailable: " + state.last_error +
                             (state.next_try ? "; next try at " + format_time(*state.next_try) : std::string{}));
}

}  // namespace waybill
