#include "relay/route_window.hpp"

#include <algorithm>
#include <utility>

#include "relay/running.hpp"

namespace waybill {
namespace {

constexpr Duration kWorkAhead = std::chrono::seconds{1};
constexpr Duration kLongestWaitOfFollowers = std::chrono::milliseconds{250};
/// Work that takes so long is slow until it takes half as long, so that a relay does not keep changing its mode.
constexpr Duration kSlowDelivery = std::chrono::milliseconds{500};
constexpr Duration kSlowIsRemembered = std::chrono::seconds{5};

}  // namespace

bool is_delivery_paused() {
  const Delivering* now = Delivering::current;
  return now != nullptr &&
         (now->stop.begins_nothing || now->stop.is_held() || (now->gate != nullptr && now->gate->is_paused()));
}

bool is_delivery_interrupted() { return Delivering::current != nullptr && Delivering::current->stop.interrupts; }

RouteWindow::RouteWindow(Route& route, Setting setting)
    : route_(route), setting_(std::move(setting)), window_(setting_.stopwatch), batches_(route, window_, setting_.log) {
  const RelayOptions& options = setting_.options;
  if (options.smallest_batch != 0) size_.emplace(options.smallest_batch, options.claim.limit);
  window_.set_limits(limits());
}

void RouteWindow::find_sender() {
  ISender* const sender = setting_.uses_sender && sender_ == nullptr ? route_.transport->window_sender() : nullptr;
  if (sender == nullptr) return;
  slots_ = std::max<std::size_t>(sender->slots(), 1);
  shared_by_ = sender->shared_by();
  overlaps_claims_ = sender->overlaps_claims();
  window_.set_slots(slots_);
  sender_ = sender;
}

WindowLimits RouteWindow::limits() const {
  const RelayOptions& options = setting_.options;
  const std::size_t batch = std::min({options.claim.limit, limit_.most(), size_ ? size_->size() : SIZE_MAX});
  return {.slots = sender_ != nullptr ? slots_ : 0,
          .batch = batch,
          .most = options.overlap ? 2 * batch : batch,
          .ahead = std::min(kWorkAhead, options.delivery_budget / 2),
          .record_within = options.record_within,
          .expects_more = expects_more_};
}

RouteWindow::Room RouteWindow::room() {
  const WindowLimits most = limits();
  WindowLoad load = window_.load();
  const std::size_t bytes = setting_.options.claim.max_bytes;
  if (quiet_until_ && load.held() > 0 && window_.time() < *quiet_until_) return {};
  quiet_until_.reset();
  if (most.slots == 0) {
    const std::size_t batches = setting_.options.overlap && expects_more_ && was_quick_ ? 2 : 1;
    return {load.claims < batches ? most.batch : 0, bytes};
  }
  // What has waited here in vain is for other relays, and must not be taken ahead again at once.
  if (gave_back_at_ >= load.last_begin) load.work_ahead = 0;
  // Large events that hang get room of their own, or they would keep all others out.
  const std::size_t used = load.bytes - std::min(load.bytes_of_late, bytes);
  const std::size_t all_bytes = setting_.options.overlap ? 2 * bytes : bytes;
  if (used >= all_bytes) return {};
  return {std::min({events_wanted(load, most), most.most - std::min(most.most, load.held()), most.batch}),
          std::min(bytes, all_bytes - used)};
}

std::shared_ptr<const EndpointLimits> RouteWindow::endpoint_limits(const Gate::Pass& pass) {
  const WindowLimits most = limits();
  const std::size_t share = std::min(most.slots, most.most) / 2;
  return share < 2 ? pass.endpoints() : slow_endpoints_.narrow(pass.endpoints(), shared_by_, window_, share);
}

void RouteWindow::expect_more(bool is_expected) {
  expects_more_ = is_expected;
  window_.set_limits(limits());
}

bool RouteWindow::add(std::vector<Event> events, Gate::Pass pass, Timestamp now, Duration left) {
  const RelayOptions& options = setting_.options;
  // The batch that shows a destination to be failing still counts, or a few bad events together would never end.
  const bool may_wait = options.waits_while_failing && route_.gate->state().failing_since;
  const std::vector<std::size_t> held = route_.gate->screen(events, now);
  active_at_ = window_.time();
  // An event that waits is not dead, whatever its attempts, so no later one may pass it.
  ClaimTerms terms{.ordering = options.claim.ordering,
                   .dead_head = may_wait ? DeadHead::block : options.claim.dead_head,
                   .budget = budget_of(route_, options.delivery_budget),
                   .begin_until = active_at_ + std::min(kLongestWait, left),
                   .send_until = active_at_ + left,
                   .pass = std::make_shared<Gate::Pass>(std::move(pass)),
                   .is_apart = options.claim.ordering == Ordering::none && has_sender() && overlaps_claims_,
                   .is_probe = route_.gate->is_down(),
                   .may_wait = may_wait};
  if (window_.add(std::move(events), std::move(terms), held)) return true;
  if (ISender* const sender = sender_) sender->wake();
  return false;
}

bool RouteWindow::clear_for_suspect() {
  const WindowLoad load = window_.load();
  if (load.held() == 0 || (load.held() == load.under_way && window_.time() >= load.last_begin + kLongestWait))
    return true;
  window_.give_back();
  quiet_until_ = load.last_begin + kLongestWait;
  return false;
}

bool RouteWindow::tend() {
  Gate& gate = *route_.gate;
  const WindowLoad before = window_.load();
  if (before.waiting > 0 && (gate.is_paused() || gate.is_down()))
    window_.give_back([is_paused = gate.is_paused()](const ClaimTerms& terms) { return is_paused || !terms.is_probe; });
  const bool has_slow_events = window_.give_back_late();
  const WindowLoad load = window_.load();
  const Duration now = window_.time();
  if (load.waiting < before.waiting && load.last_begin == before.last_begin) gave_back_at_ = now;
  if (const std::optional<Duration> due = time_to_free_followers(load); due && now >= *due) {
    window_.give_back();
    followers_freed_for_ = load.last_begin;
  }
  if (sender_ == nullptr) return has_slow_events;
  if (load.held() > 0) active_at_ = now;
  const bool was_slow = is_slow_;
  is_slow_ = now >= time_of_standstill(load).value_or(Duration::max()) ||
             (now - active_at_ < kSlowIsRemembered && window_.is_slower_than(kSlowDelivery / (was_slow ? 2 : 1)));
  if (was_slow || is_slow_) gate.set_slow(is_slow_);  // Other workers may share the gate.
  return has_slow_events || (is_slow_ && !was_slow);
}

// The pace takes seconds to forget quick work, and other relays would wait for the partitions meanwhile.
std::optional<Duration> RouteWindow::time_of_standstill(const WindowLoad& load) const {
  if (sender_ == nullptr || load.under_way < slots_) return std::nullopt;
  return load.last_begin + kLongestWait;
}

// Without order, the store would hand the same followers out again. Once is enough: what stays has ended already, and
// only its outcome waits.
std::optional<Duration> RouteWindow::time_to_free_followers(const WindowLoad& load) const {
  if (setting_.options.claim.ordering == Ordering::none || !is_filled_by_followers(load, limits())) return std::nullopt;
  if (followers_freed_for_ == load.last_begin) return std::nullopt;
  return load.last_begin + kLongestWaitOfFollowers;
}

bool RouteWindow::has_due_outcomes() {
  const std::optional<Duration> due = time_to_record(window_.load(), limits());
  return due && *due <= window_.time();
}

std::optional<Duration> RouteWindow::next_step() {
  const WindowLoad load = window_.load();
  std::optional<Duration> first;
  for (const auto& due : {window_.plan_record(), window_.next_late(), time_to_free_followers(load),
                          is_slow_ ? std::nullopt : time_of_standstill(load),
                          load.held() > 0 && quiet_until_ > window_.time() ? quiet_until_ : std::nullopt})
    if (due) first = std::min(*due, first.value_or(*due));
  return first;
}

void RouteWindow::learn(const EndedEvents& ended, Duration took, const WindowLoad& held) {
  limit_.learn(ended.outcomes, took, setting_.options.claim.limit);
  const WindowLimits most = limits();
  if (most.slots == 0) {
    if (size_) size_->learn(ended.outcomes.size(), took);
    was_quick_ =
        took < kWorkAhead && std::none_of(ended.outcomes.begin(), ended.outcomes.end(), [](const Outcome& one) {
          return one.kind == Outcome::Kind::not_attempted || one.kind == Outcome::Kind::unavailable;
        });
  } else {
    const Duration now = window_.time();
    for (std::size_t at = 0; at < ended.times.size(); ++at)
      slow_endpoints_.note(shared_by_, ended.events[at], ended.times[at].ended - ended.times[at].begun, now);
    // The pace keeps the claims of slow work small, so the batch never has to shrink.
    if (size_ && held.work_ahead > most.batch) size_->learn(held.held(), Duration{0});
  }
  window_.set_limits(limits());
}

Window::Turn RouteWindow::deliver(Duration wait) {
  find_sender();
  ISender* const sender = sender_;
  const Delivering delivering(setting_.stop,
                              sender != nullptr || setting_.is_of_subscription ? route_.gate.get() : nullptr);
  if (sender == nullptr) {
    batches_.send_claim(setting_.options.delivery_budget);
    return window_.end_turn();
  }
  try {
    if (is_delivery_paused()) window_.give_back();
    sender->advance(window_, wait);
  } catch (const TransportError& error) {
    sender->abandon();
    window_.end_all(Outcome::unavailable(error.what()));
  } catch (const std::exception& error) {
    sender->abandon();
    window_.end_all(Outcome::retry(std::string("the transport failed: ") + error.what()));
  }
  return window_.end_turn();
}

}  // namespace waybill
