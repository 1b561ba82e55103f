// Manages the window of one route, which is its buffer of claimed events. It sizes claims to about a second's work,
// runs the transport, and gives events that have waited too long back to the store, unsent.
//
// A "sender" takes events from the window whenever it has a free "slot", which is room for one delivery in flight. A
// transport may have a sender of its own; any other gets whole batches from a BatchSender with one slot. A "follower"
// is an event that waits behind an earlier one of its aggregate. The "gate" is the route's flow control and rate limit.
//
// Points in time of the type Duration are readings of the window's stopwatch, a monotonic clock.

#include "relay/route_window.hpp"

#include <algorithm>
#include <utility>

#include "base/utf8.hpp"
#include "flow/gate_state.hpp"
#include "relay/running.hpp"
#include "waybill/detail/error_marks.hpp"

namespace waybill {
namespace {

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

}  // namespace

bool is_delivery_paused() {
  const DeliveryScope* now = DeliveryScope::current;
  return now != nullptr &&
         (now->stop.forbids_new_deliveries || now->stop.is_delivery_suspended() || now->gate.is_paused());
}

bool is_delivery_interrupted() {
  return DeliveryScope::current != nullptr && DeliveryScope::current->stop.aborts_deliveries;
}

RouteWindow::RouteWindow(Route& route, Dependencies setting)
    : route_(route),
      dependencies_(std::move(setting)),
      throttle_(route),
      window_(dependencies_.stopwatch, &throttle_),
      batch_sender_(route, window_, dependencies_.log) {}

// Switches from the BatchSender to the transport's own sender, if it has one. `sender_` is set last, because the thread
// that claims may read through it at any time.
void RouteWindow::find_sender() {
  ISender* const own =
      dependencies_.uses_transport_sender && sender_ == &default_sender_ ? route_.transport->window_sender() : nullptr;
  if (own == nullptr) return;
  transport_sender_ = {own, std::max<std::size_t>(own->slots(), 1), 1, own->shared_by(), own->overlaps_claims()};
  LockedGate(*route_.gate).flow().set_endpoint_fields(transport_sender_.endpoint_fields);
  throttle_.set_timeout(std::min(own->timeout(), delivery_budget_of(route_, dependencies_.options.delivery_budget)));
  window_.set_slots(transport_sender_.slots);
  sender_ = &transport_sender_;
}

// Computes the window's limits, sets them in the window and returns them. Large batches cost a store least, but a crash
// repeats them, and their outcomes are recorded late. So a batch is a second's work, within the sizes of the options.
// With `overlap` the window holds two batches, so that one can be claimed while the other is delivered.
WindowLimits RouteWindow::update_limits(const WindowLoad& load) {
  const RelayOptions& options = dependencies_.options;
  const std::size_t largest = options.claim.limit;
  const std::size_t smallest = options.smallest_batch != 0 ? std::min(options.smallest_batch, largest) : largest;
  const std::size_t batch = std::clamp(load.events_in_horizon, smallest, largest);
  WindowLimits limits{.slots = sender().slots,
                      .claim_size = batch,
                      .max_claim_size = largest,
                      .max_held_events = options.overlap ? 2 * batch : batch,
                      .prefetch_horizon = std::min(kPrefetchHorizon, options.delivery_budget / 2),
                      .max_record_delay = options.record_within,
                      .store_may_have_more = store_may_have_more_};
  {
    const LockedGate gate(*route_.gate);
    limits.concurrency = gate.whole_destination().concurrency_limit();
    limits.rate_limited_starts = gate.whole_destination().starts_allowed_within(limits.prefetch_horizon);
  }
  limits.events_per_delivery = std::min({sender().events_per_slot, batch, limits.concurrency});
  window_.set_limits(limits);
  return limits;
}

// Returns how many events and bytes the next claim may take, as far as the window is concerned.
RouteWindow::ClaimCapacity RouteWindow::claim_capacity(std::size_t waste_limit) {
  WindowLoad load = window_.load();
  const WindowLimits most = update_limits(load);
  const std::size_t bytes = dependencies_.options.claim.max_bytes;
  if (isolation_wait_end(load)) return {};
  // Events that were given back after waiting too long are left to other relays, and not claimed in advance again.
  if (late_events_released_at_ >= load.last_start_at) load.events_in_horizon = 0;
  // Large events that hang get room of their own, or they would keep all others out.
  const std::size_t used = load.bytes - std::min(load.bytes_of_overdue_claims, bytes);
  const std::size_t all_bytes = dependencies_.options.overlap ? 2 * bytes : bytes;
  if (used >= all_bytes) return {};
  std::size_t events = std::min(events_wanted(load, most), waste_limit);
  // Without order, the store goes on handing out followers, so the window claims until it reaches another aggregate or
  // is full. Small claims would get there with the same events, and only cost more commits. So a claim takes at least
  // as many events as there are followers, which doubles their number each time.
  if (events > 0 && dependencies_.options.claim.ordering == Ordering::none && !overlaps_claims())
    events = std::max(events, load.followers());
  const std::size_t room = most.max_held_events - std::min(most.max_held_events, load.event_count());
  return {std::min({events, room, most.claim_size}), std::min(bytes, all_bytes - used)};
}

// Asks the gate for a permit to claim up to `most` events, and tells it what the window holds already. If endpoints
// share the sender's slots, a slow one may have only half of them. Counting the events of each endpoint walks the whole
// window, so that is done only if this limit applies or an endpoint is in trouble.
Gate::Pass RouteWindow::admit(std::size_t most, Timestamp now) {
  const WindowLoad load = window_.load();
  const WindowLimits limit = update_limits(load);
  WindowOccupancy use{limit.slots * limit.events_per_delivery, load.retries, limit.prefetch_horizon};
  if (const std::size_t half = std::min(limit.slots, limit.max_held_events) / 2;
      half > 1 && sender().endpoint_fields.any())
    use.slow_endpoint_limit = half;
  EndpointFields fields;
  if (const LockedGate gate(*route_.gate); use.slow_endpoint_limit != 0 || gate.flow().has_unhealthy_endpoints())
    fields = gate.flow().endpoint_fields();
  if (fields.any())
    window_.for_each_unfinished([&](const Event& event, Duration age) {
      WindowOccupancy::EndpointOccupancy& held = use.endpoints[Endpoint::of(fields, event)];
      held = {held.event_count + 1, std::max(held.longest_in_flight, age)};
    });
  LockedGate gate(*route_.gate);
  now = gate.flow_time_from_store_time(now);
  if (!route_.gate->is_paused()) gate.flow().note_claim(now, gate.settings());
  return most > 0 ? gate.admit(most, use, now) : Gate::Pass{};
}

void RouteWindow::set_store_may_have_more(bool is_expected) {
  store_may_have_more_ = is_expected;
  (void)update_limits(window_.load());
}

bool RouteWindow::add(std::vector<Event> events, Gate::Pass pass, Timestamp now, Duration left) {
  const RelayOptions& options = dependencies_.options;
  // A failing destination spares the attempts only of events that were claimed when that was already known. The batch
  // that first shows it to be failing still counts, or a few bad events together would never become dead.
  const bool was_failing_at_claim = route_.gate->state().failing_since.has_value();
  last_held_events_at_ = window_.stopwatch_time();
  throttle_.set_time_at_stopwatch_zero(LockedGate(*route_.gate).flow_time_from_store_time(now) - last_held_events_at_);
  store_time_at_stopwatch_zero_ = now - last_held_events_at_;
  ClaimSettings terms{.ordering = options.claim.ordering,
                      .dead_head = options.claim.dead_head,
                      .budget_per_delivery = delivery_budget_of(route_, left),
                      .start_deadline = last_held_events_at_ + std::min(kMaxWaitInWindow, left),
                      .pass = std::make_shared<Gate::Pass>(std::move(pass)),
                      .ignores_other_claims = overlaps_claims(),
                      .is_probe = route_.gate->is_down(),
                      .was_failing_at_claim = was_failing_at_claim,
                      .rejects_unreadable = options.rejects_unreadable};
  if (window_.add(std::move(events), std::move(terms))) return true;
  sender().sender->wake();
  return false;
}

// An event whose leases have run out before may be what crashes the relay, and should be delivered alone. Returns true
// if the window is empty, or has only deliveries that hang. Otherwise it starts to empty the window, and returns false.
bool RouteWindow::make_room_for_crash_suspect() {
  const WindowLoad load = window_.load();
  if (load.event_count() == load.under_way && !isolation_wait_end(load)) return true;
  window_.give_back();
  return false;
}

// Each of the single claims that follow a crash suspect may be the one that reaches it. If only some of them waited, a
// steady stream of slow deliveries would keep the suspect from ever being alone.
std::optional<Duration> RouteWindow::isolation_wait_end(const WindowLoad& load) const {
  const Duration end = load.last_start_at + kMaxWaitInWindow;
  const bool waits =
      load.event_count() > 0 && LockedGate(*route_.gate).is_isolating() && window_.stopwatch_time() < end;
  return waits ? std::optional(end) : std::nullopt;
}

// Gives back the events that have waited too long, reports a delivery that hangs, and tells the gate whether deliveries
// are slow. Returns true if deliveries have just become slow, or a claim's deliveries have just outlasted its deadline.
bool RouteWindow::check_slow_deliveries() {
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
// heartbeat keeps its lease, so nothing else would tell of it.
void RouteWindow::report_hanging_delivery(const WindowLoad& load, Duration now) {
  const RelayOptions& options = dependencies_.options;
  const Duration limit = options.claim.lease + route_.timeout;
  std::optional<PausedEndpoint> found;
  if (load.bytes_of_overdue_claims > 0)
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
  LockedGate(*route_.gate).add_hanging_delivery(hanging_delivery_);
  if (dependencies_.log)
    dependencies_.log(LogLevel::warning,
                      route_.name + " hangs for " + hanging_delivery_->name + ": " + hanging_delivery_->error);
}

// The moving average takes seconds to forget quick deliveries. Other relays would wait for the partitions meanwhile,
// so a window whose slots all hang counts as slow without it.
std::optional<Duration> RouteWindow::time_when_busy_slots_count_as_slow(const WindowLoad& load) const {
  if (load.under_way < sender().slots) return std::nullopt;
  return load.last_start_at + kMaxWaitInWindow;
}

// Without ordering, the store would hand out the same followers again at once, so they stay. They are given back only
// once for each `last_start_at`: events that still count as waiting after that are finished, and can't be given back.
std::optional<Duration> RouteWindow::follower_release_time(const WindowLoad& load) {
  if (dependencies_.options.claim.ordering == Ordering::none || !is_filled_by_followers(load, update_limits(load)))
    return std::nullopt;
  if (followers_released_for_ == load.last_start_at) return std::nullopt;
  return load.last_start_at + kMaxFollowerWait;
}

bool RouteWindow::has_due_outcomes(bool before_claim) {
  const WindowLoad load = window_.load();
  if (load.ready_to_record == 0) return false;
  return outcome_record_deadline(load, update_limits(load)) <= window_.stopwatch_time() ||
         (before_claim && load.unblocks_followers && claim_capacity().events > 0);
}

std::optional<Duration> RouteWindow::next_step_time() {
  const WindowLoad load = window_.load();
  std::optional<Duration> first;
  for (const auto& due :
       {window_.announce_record_time(), window_.next_overdue_release_time(), follower_release_time(load),
        are_deliveries_slow_ ? std::nullopt : time_when_busy_slots_count_as_slow(load), isolation_wait_end(load)})
    if (due) first = std::min(*due, first.value_or(*due));
  return first;
}

Window::SendRoundResult RouteWindow::deliver(Duration wait) {
  find_sender();
  ISender* const sender = this->sender().sender;
  const DeliveryScope delivering(dependencies_.stop, *route_.gate);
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
  return window_.end_send_round();
}

}  // namespace waybill
