// Implements SubscriptionRelay, whose steps deliver a store's events to all of its subscriptions. "Fan-out" is queueing
// a delivery of each new event for every subscription that wants it; background scans find the events that it misses. A
// step's `room` is the number of free delivery threads, and `is_running` is false in the steps of a relay that stops.

#include "waybill/subscription_relay.hpp"

#include <algorithm>
#include <array>
#include <mutex>

#include "base/invariant.hpp"
#include "core/internal/wait.hpp"
#include "deliveries.hpp"
#include "engine/relay/route_setup.hpp"
#include "engine/relay/running.hpp"
#include "engine/relay/undelivered_log.hpp"
#include "fan_out.hpp"
#include "pacing.hpp"
#include "queue.hpp"
#include "scans.hpp"
#include "workers.hpp"

namespace waybill::subscribed {
namespace {

constexpr Duration kPeriodicTaskInterval = std::chrono::minutes{1};

}  // namespace
}  // namespace waybill::subscribed

namespace waybill {

// Delivers events to all subscriptions of a store. Each step() records the outcomes that have come in, fans out new
// events and claims further deliveries, all in one transaction, so hundreds of subscriptions share one commit. It
// returns the deliveries as functions for other threads to run, and so never waits for a destination.
//
// A step first checks without the write lock whether there is anything to write. The transaction collects its results
// in an ExchangeOutcome, which is applied to this object only after the commit.
class SubscriptionRelay::Impl {
  using Id = subscribed::Id;
  using Worker = subscribed::Worker;
  using Transaction = subscribed::Transaction;
  using OpenLease = subscribed::OpenLease;
  using ExchangeOutcome = subscribed::ExchangeOutcome;

 public:
  Impl(IEventRepository& store, subscribed::WorkerContext context)
      : store_(store), context_(std::move(context)), outages_({}, context_.log) {}

  void open();
  Step step(std::size_t room, bool is_running);
  void look_everywhere() {
    for_each_scan([](auto& scan) { scan.restart_unthrottled(); });
    refresh_pacer_.make_due();
    for (const auto& [id, worker] : workers_.all()) worker.gate().end_rest_by({});
  }
  [[nodiscard]] std::size_t under_way() const noexcept { return open_leases_.size(); }
  void stop_lanes(void (Lane::*tell)() noexcept) {
    const std::lock_guard lock(mutex_);
    is_stopping_ = true;
    for (const auto& [id, lease] : open_leases_) (lease->lane.get()->*tell)();
  }
  [[nodiscard]] bool is_any_down() const {
    return std::any_of(workers_.with_work().begin(), workers_.with_work().end(),
                       [](const auto& one) { return one.second->has_work() && one.second->gate().is_down(); });
  }

 private:
  [[nodiscard]] Duration stopwatch_time() const { return stopwatch_(); }
  template <class Visit>
  void for_each_scan(Visit visit) {
    visit(due_scan_);
    visit(delivery_scan_);
    visit(table_scan_);
  }
  void handle_clock_step(Timestamp now);
  [[nodiscard]] bool is_heartbeat_due() const;
  bool write_with_heartbeat(const subscribed::TransactionBody& work);
  void update_outage_watch();
  void apply_gate_changes();
  // Adopts changed definitions, and notes whether another process has written.
  void apply_definitions(Transaction& txn);
  void refresh_due_times(Transaction& txn);
  [[nodiscard]] bool collect_outcomes(bool all);
  [[nodiscard]] bool has_work_to_write(std::size_t room);
  void exchange(Transaction& txn, ExchangeOutcome& done, std::size_t room, bool is_running);
  void apply_committed(ExchangeOutcome& done, Step& step);
  void apply_lease_change(subscribed::LeaseChange& change, Step& step);
  void schedule_delivery(const std::shared_ptr<Lane>& lane, Step& step);
  void schedule_blocking_deliveries(std::size_t room, bool is_running, Step& step);
  void step_scans_if_due();
  void expire_delivery_batch();
  void run_periodic_tasks();
  void set_next_due(Step& step, std::size_t room, Timestamp now);  // Says in `step` when the next step is needed.

  IEventRepository& store_;
  subscribed::WorkerContext context_;
  UndeliveredLog undelivered_log_;
  OutageWatch outages_;
  subscribed::Catalog catalog_;
  subscribed::SenderLoop sender_loop_;  ///< Senders refer to it, so it is declared before those who own them.
  subscribed::OpenLeases open_leases_;  ///< Only steps change the map, and they hold the mutex for that.
  subscribed::DeliveryExpirer expiry_;
  subscribed::Workers workers_{context_, open_leases_, expiry_};
  std::mutex mutex_;
  bool is_stopping_{false};  ///< The mutex guards this flag.
  /// The workers know all changes up to this SharedSubscriptionState::write_txn_count, which counts write transactions.
  std::optional<std::int64_t> seen_write_txn_count_;
  bool has_subscriptions_{false};
  bool are_due_times_stale_{false};           ///< Others have written since the last refresh.
  bool has_more_to_fan_out_{false};           ///< fan_out() has more to do.
  std::optional<Timestamp> next_event_due_;   ///< It will have more then.
  subscribed::Ids ids_for_fan_out_;           ///< Scans have found these ids for fan_out().
  std::optional<std::int64_t> commit_count_;  ///< It changes when another connection commits, if the store can tell.
  const Stopwatch& stopwatch_{context_.options.relay.stopwatch};
  subscribed::PacedScan<subscribed::DueScan> due_scan_{subscribed::kDueScanPacing, stopwatch_};
  subscribed::PacedScan<subscribed::DeliveryScan> delivery_scan_{subscribed::kDeliveryScanPacing, stopwatch_};
  subscribed::PacedScan<subscribed::TableScan> table_scan_{subscribed::kTableScanPacing, stopwatch_};
  Pacer refresh_pacer_{subscribed::kRefreshPacing, stopwatch_};
  Duration periodic_tasks_due_at_{Duration::min()};  ///< The periodic tasks are due at this time of the stopwatch.
  std::size_t expired_count_{0};                     ///< The number of expired deliveries that were not logged yet.
  StepDetector clock_step_detector_;
};

void SubscriptionRelay::Impl::open() {
  for (const auto& [subscription, start] : context_.options.configured)
    subscribed::store_configured_subscription(store_, subscription, start, context_.log);
  has_subscriptions_ = read_txn(store_, catalog_, [&](Transaction& txn) { apply_definitions(txn); });
  update_outage_watch();
  for (auto& [id, worker] : workers_.all())
    if (worker.subscription().configured) worker.open(store_.now());
}

// If the store's clock was set back, the periodic tasks run at once, to restart the waits that now begin in the future.
// If it was set forward, leases and ages are adjusted so that the jump does not count (docs/concepts/clocks.md).
void SubscriptionRelay::Impl::handle_clock_step(Timestamp now) {
  const ClockReading clock = clock_step_detector_.read(now, stopwatch_time());
  if (clock.has_stepped_back()) {
    periodic_tasks_due_at_ = Duration::min();
    workers_.make_busy_workers_due();
  } else if (has_subscriptions_ && clock.has_stepped_forward()) {
    write_txn(store_, catalog_, [&](Transaction& txn) { subscribed::adjust_for_clock_jump(txn, clock.unstepped); });
  }
  clock_step_detector_.accept();
}

bool SubscriptionRelay::Impl::is_heartbeat_due() const {
  const auto is_due = [now = stopwatch_time()](const auto& one) { return now >= one.second->next_heartbeat_at; };
  return std::any_of(open_leases_.begin(), open_leases_.end(), is_due);
}

// Runs `work` in a write transaction, and returns false if the store has no subscription. If any lease is due, all are
// extended first, so that slow deliveries share one transaction and a lease need outlast only one wait for the lock.
bool SubscriptionRelay::Impl::write_with_heartbeat(const subscribed::TransactionBody& work) {
  const Duration length = context_.options.relay.claim.lease;
  std::optional<Duration> extended;
  const bool has_any = write_txn(store_, catalog_, [&](Transaction& txn) {
    extended = is_heartbeat_due() ? std::optional(stopwatch_time()) : std::nullopt;
    subscribed::Ids leased;
    for (auto one = open_leases_.begin(); extended && one != open_leases_.end(); ++one) leased.push_back(one->first);
    txn.load_progress(leased);
    const std::string& owner = context_.options.relay.claim.owner;
    for (const Id id : leased)
      if (subscribed::is_lease_still_stored(txn.progress(id), *open_leases_.at(id), owner))
        txn.edit_progress(id).find_or_add_lease(owner).period = Lease::starting(txn.now, length);
    work(txn);
  });
  if (!has_any) extended = stopwatch_time();  // No subscription is left, and so no lease.
  for (const auto& [id, lease] : open_leases_)
    if (extended) lease->next_heartbeat_at = *extended + Lease::heartbeat_interval(length);
  return has_any;
}

void SubscriptionRelay::Impl::apply_definitions(Transaction& txn) {
  are_due_times_stale_ = are_due_times_stale_ || seen_write_txn_count_ != txn.shared_state.write_txn_count;
  seen_write_txn_count_ = txn.shared_state.write_txn_count;
  workers_.apply_definitions(txn);
}

// Call it outside a transaction, because the watch calls the store while it holds its own lock.
void SubscriptionRelay::Impl::update_outage_watch() {
  if (auto destinations = workers_.take_destinations()) outages_.follow(std::move(*destinations));
}

// Call it when a gate's state has changed without a delivery by this relay. The end of a failure streak frees the
// subscription's retries and changes its stored status.
void SubscriptionRelay::Impl::apply_gate_changes() {
  subscribed::Ids ceased;
  workers_.make_busy_workers_due();
  for (auto& [id, worker] : workers_.all())
    if (const DestinationState state = worker.gate().state(); state.has_ceased_failing && !state.failing_since)
      ceased.push_back(id);
  if (ceased.empty()) return;
  write_with_heartbeat([&](Transaction& txn) {
    txn.load_progress(ceased);
    for (const Id id : ceased)
      if (const subscribed::SubscriptionProgress* known = txn.progress(id); known != nullptr && known->failing_since)
        txn.edit_progress(id).failing_since.reset();
  });
}

// The workers know what this relay has done, but not what other processes have queued or released.
void SubscriptionRelay::Impl::refresh_due_times(Transaction& txn) {
  if (!are_due_times_stale_ || !refresh_pacer_.is_due()) return;
  refresh_pacer_.begin();
  for (const auto& [id, when] : txn.tables.next_times())
    workers_.set_next_work_at(id, std::min(workers_.next_work_at(id), when));
  are_due_times_stale_ = false;
  refresh_pacer_.end();
}

// Returns whether there are outcomes to record.
bool SubscriptionRelay::Impl::collect_outcomes(bool all) {
  bool has_any = false;
  for (const auto& [id, lease] : open_leases_) {
    (void)lease->lane->check_slow_deliveries();
    if (all || lease->lane->has_due_outcomes()) lease->collect_outcomes(stopwatch_time());
    has_any = has_any || !lease->pending_settlements.settlements.empty();
  }
  return has_any;
}

// Finds out, without taking the write lock, whether there is anything to write.
bool SubscriptionRelay::Impl::has_work_to_write(std::size_t room) {
  bool work = false;
  has_subscriptions_ = read_txn(store_, catalog_, [&](Transaction& txn) {
    apply_definitions(txn);
    refresh_due_times(txn);
    work = (room > 0 && workers_.can_claim_any(txn.now)) || subscribed::has_fan_out_work(txn);
    if (!work) next_event_due_ = txn.next_event_due;
  });
  return work;
}

SubscriptionRelay::Step SubscriptionRelay::Impl::step(std::size_t room, bool is_running) {
  const bool has_outcomes = collect_outcomes(!is_running);
  const Timestamp begun = store_.now();
  handle_clock_step(begun);
  if (is_heartbeat_due()) write_with_heartbeat([](Transaction&) {});
  // Outages are stored before outcomes, or a crash could leave a destination paused with no event left to probe it.
  if (has_subscriptions_ && is_running && outages_.look(store_, stopwatch_time())) apply_gate_changes();
  if (has_subscriptions_ && !is_running) outages_.last_look(store_);
  if (is_running && has_subscriptions_) {
    run_periodic_tasks();
    expire_delivery_batch();
    step_scans_if_due();
  }
  const std::function<bool()>& may_deliver = context_.options.relay.may_deliver;
  const bool is_held = may_deliver && !may_deliver();
  if (is_held) room = 0;
  Step step;
  workers_.recount_used_slots();
  if (has_outcomes || (is_running && (has_more_to_fan_out_ || !ids_for_fan_out_.empty() || has_work_to_write(room)))) {
    (void)collect_outcomes(true);  // Those that are not due yet share the commit.
    ExchangeOutcome done;
    has_subscriptions_ = write_with_heartbeat([&](Transaction& txn) { exchange(txn, done = {}, room, is_running); });
    apply_committed(done, step);
  }
  undelivered_log_.flush_if_due(begun, context_.log);
  schedule_blocking_deliveries(room, is_running, step);
  update_outage_watch();
  if (!has_subscriptions_) {
    workers_.clear();
    ids_for_fan_out_.clear();
  }
  if (!is_running || !has_subscriptions_) return step;
  // An exception here would drop the new deliveries. Their windows count them as running, so none would start again.
  const Timestamp now = store_time_or(store_, begun);
  set_next_due(step, room - std::min(room, step.deliveries.size()), now);
  if (is_held && step.result.next_due)
    step.result.next_due = std::min(*step.result.next_due, now + kMayDeliverPollInterval);
  return step;
}

void SubscriptionRelay::Impl::exchange(Transaction& txn, ExchangeOutcome& done, std::size_t room, bool is_running) {
  apply_definitions(txn);
  subscribed::LeaseUpdater leases(txn, context_.options.relay, open_leases_, done);
  leases.settle(!is_running);
  for (const Id id : done.settled_subscriptions)
    if (is_ahead(open_leases_.at(id)->claim.time, txn.now)) periodic_tasks_due_at_ = Duration::min();
  done.fan_out_ids_left = ids_for_fan_out_;
  if (is_running) {
    refresh_due_times(txn);
    txn.shared_state.is_ordered_by_default =
        txn.shared_state.is_ordered_by_default || context_.options.relay.claim.ordering == Ordering::aggregate;
    done.has_more_to_fan_out = subscribed::fan_out(txn, done.fan_out_ids_left);
    next_event_due_ = txn.next_event_due;
    txn.is_fan_out_complete = !done.has_more_to_fan_out && !due_scan_.is_discovering();
    for (const std::set<Id>* ids : {&txn.subscriptions_with_new_work, &done.settled_subscriptions})
      for (const Id id : *ids) workers_.set_next_work_at(id, Timestamp{});  // These may have work at once.
    // A claim could pass a scheduled event that is due, as long as that is not in its queue.
    const bool is_ordered = txn.shared_state.is_ordered_by_default || txn.catalog.has_ordered_subscription();
    // The clock may have been set since handle_clock_step(), as while this transaction waited for its lock.
    if (room > 0 && !(is_ordered && txn.has_unoffered_scheduled_events))
      leases.claim(workers_.next_to_claim(done, txn.now), room, workers_.slots(),
                   clock_step_detector_.read(txn.now, stopwatch_time()).unstepped);
  }
  done.has_more_to_fan_out = done.has_more_to_fan_out || txn.has_enqueued_changed_events;
  done.unmatched_event_count = txn.unmatched_event_count;
  done.write_txn_count = txn.shared_state.write_txn_count + (txn.has_written ? 1 : 0);
}

// Applies a committed transaction's results to the relay's own state, and counts them in the metrics.
void SubscriptionRelay::Impl::apply_committed(ExchangeOutcome& done, Step& step) {
  StepResult& result = step.result;
  ITelemetry& telemetry = context_.telemetry;
  for (const auto& [lease, place] : done.dead_lettered) {
    const PendingSettlements::EventInfo& origin = lease->pending_settlements.event_infos[place];
    telemetry.count("events_dead_total", {lease->lane->route().name, origin.event_type}, 1);
    undelivered_log_.add_dead(&lease->lane->route(), origin.event_no,
                              lease->pending_settlements.settlements[place].reason);
  }
  result.dead = done.dead_lettered.size();
  for (const auto& lease : done.recovered_leases) {
    result.recovered += lease->claim.events.size();
    for (const Event& event : lease->claim.events)
      telemetry.count("leases_recovered_total", {lease->lane->route().name, event.event_type}, 1);
  }
  for (const OpenLease* lease : done.fenced_leases) {
    const std::size_t count = lease->pending_settlements.settlements.size();
    result.fenced += count;
    telemetry.count("events_fenced_total", {lease->lane->route().name}, count);
    if (context_.log)
      context_.log(LogLevel::warning, lease->lane->route().name + ": the lease was lost before " +
                                          std::to_string(count) +
                                          " outcomes were recorded; they may be delivered again");
  }
  if (done.unmatched_event_count != 0) telemetry.count("events_unwanted_total", {}, done.unmatched_event_count);
  for (const auto& [id, lease] : open_leases_) {
    if (has_subscriptions_ && !done.settled_subscriptions.contains(id)) continue;
    add_step_counts(result, lease->pending_settlements.counts);
    result.settled += lease->pending_settlements.settlements.size();
    lease->pending_settlements = {.observer = std::move(lease->pending_settlements.observer)};
    lease->history = {};
  }
  for (const auto& [id, when] : done.next_work_at) workers_.set_next_work_at(id, when);
  for (auto& [id, change] : done.lease_changes) apply_lease_change(change, step);
  {
    const std::lock_guard lock(mutex_);
    std::erase_if(open_leases_, [](const auto& one) { return one.second->is_fully_settled(); });
  }
  seen_write_txn_count_ = done.write_txn_count;
  has_more_to_fan_out_ = done.has_more_to_fan_out;
  ids_for_fan_out_ = std::move(done.fan_out_ids_left);
}

void SubscriptionRelay::Impl::apply_lease_change(subscribed::LeaseChange& change, Step& step) {
  OpenLease& lease = *change.lease;
  std::vector<Event> events = std::exchange(change.claim.events, {});
  invariant(change.version >= lease.version, "a lease's fencing token never falls");
  invariant(change.claim.rows.size() == change.claim.is_held.size(),
            "a lease knows of each delivery whether it is held");
  invariant(events.empty() || !change.is_lost, "nothing is claimed under a lease that is lost");
  if (are_invariant_checks_enabled() && !change.is_lost)
    invariant(change.claim.rows.size() == lease.lane->held_event_count() + events.size(),
              "a lease covers the deliveries in its window, and no others");
  lease.version = change.version;
  lease.claim = std::move(change.claim);
  lease.is_lost = change.is_lost;
  if (lease.is_lost) lease.lane->window().give_back();
  {
    const std::lock_guard lock(mutex_);
    if (is_stopping_) lease.lane->request_stop();
    open_leases_[lease.subscription] = change.lease;
  }
  if (events.empty()) return;
  step.result.claimed += events.size();
  lease.claimed_at = change.claimed_at;
  lease.next_heartbeat_at = change.claimed_at + Lease::heartbeat_interval(context_.options.relay.claim.lease);
  const Timestamp now = lease.claim.time + (stopwatch_time() - lease.claimed_at);
  const std::size_t count = events.size();
  if (lease.lane->add(std::move(events), count, std::move(change.pass), now, lease.pending_settlements))
    schedule_delivery(lease.lane, step);
}

void SubscriptionRelay::Impl::schedule_delivery(const std::shared_ptr<Lane>& lane, Step& step) {
  if (!subscribed::transport_of(*lane).shares_thread())
    step.deliveries.emplace_back([lane] {
      while (lane->deliver(kInterruptLook)) continue;
    });
  else if (sender_loop_.add(lane))
    step.deliveries.emplace_back([this] { sender_loop_.run(); });
}

// A webhook that sends batches needs a thread of its own, which shows only when it is opened. If the relay has no
// thread to spare, the webhook's events are released, and its next claim waits for a thread.
void SubscriptionRelay::Impl::schedule_blocking_deliveries(std::size_t room, bool is_running, Step& step) {
  for (const std::shared_ptr<Lane>& lane : sender_loop_.take_blocking_lanes()) {
    if (is_running && step.deliveries.size() < room) {
      schedule_delivery(lane, step);
      continue;
    }
    lane->window().give_back();
    while (lane->deliver(Duration{0})) continue;
  }
}

// While fan_out() has enough work, scans take their longest pause, since they would mostly find events that it is about
// to handle anyway.
void SubscriptionRelay::Impl::step_scans_if_due() {
  commit_count_ = subscribed::tables_of(store_).commits();
  for_each_scan([&](auto& scan) {
    if (ids_for_fan_out_.empty() && (!has_more_to_fan_out_ || scan.is_overdue()))
      scan.step_if_due(store_, catalog_, commit_count_, !open_leases_.empty(), ids_for_fan_out_);
  });
}

void SubscriptionRelay::Impl::run_periodic_tasks() {
  if (stopwatch_time() < periodic_tasks_due_at_) return;
  periodic_tasks_due_at_ = stopwatch_time() + subscribed::kPeriodicTaskInterval;
  for (auto& [id, worker] : workers_.all()) worker.close_if_unused();
  subscribed::upgrade_old_subscriptions(store_, catalog_);
  expiry_.find_overdue(store_, catalog_);
  bool has_later_times = false;
  read_txn(store_, catalog_, [&](Transaction& txn) {
    has_later_times =
        is_ahead(txn.shared_state.latest_clock_time, txn.now) || is_behind(txn.now, txn.shared_state.latest_clock_time);
  });
  if (!has_later_times) return;  // The rest restarts the waits of held deliveries after the clock was set back.
  write_with_heartbeat([&](Transaction& txn) {
    for (const auto& [id, when] : txn.tables.next_times())
      if (workers_.all().contains(id) && txn.tables.restart_held(id, txn.now + kClockTolerance, txn.now) != 0) {
        txn.has_written = true;
        workers_.set_next_work_at(id, Timestamp{});
      }
  });
}

void SubscriptionRelay::Impl::expire_delivery_batch() {
  if (!expiry_.has_work()) return;
  expired_count_ += expiry_.step(store_, catalog_);
  if (expiry_.has_work() || expired_count_ == 0) return;
  if (context_.log)
    context_.log(LogLevel::warning, std::to_string(expired_count_) +
                                        " deliveries to subscriptions have expired: they waited longer than max_age");
  expired_count_ = 0;
}

void SubscriptionRelay::Impl::set_next_due(Step& step, std::size_t room, Timestamp now) {
  StepResult& result = step.result;
  const Duration at = stopwatch_time();
  const auto by_store_clock = [&](Duration due) { return now + (std::max(due, at) - at); };
  Timestamp next = by_store_clock(periodic_tasks_due_at_);
  if (next_event_due_) next = std::min(next, std::max(*next_event_due_, now));
  if (are_due_times_stale_) next = std::min(next, now + refresh_pacer_.left());
  if (const auto look = outages_.next_look()) next = std::min(next, by_store_clock(*look));
  result.more = has_more_to_fan_out_ || expiry_.has_work();
  workers_.recount_used_slots();
  for (const auto& [id, lease] : open_leases_) {
    lease->lane->set_store_may_have_more(workers_.next_work_at(id) <= now);
    next = std::min(next, by_store_clock(lease->next_heartbeat_at));
    if (const auto due = lease->lane->step_due_in()) next = std::min(next, now + *due);
    result.more = result.more || !lease->pending_settlements.settlements.empty();
  }
  result.limited = are_due_times_stale_;  // `limited` keeps a drain from ending while work may still come.
  // If the next step follows at once, no time is needed, and finding it would cost more than the step.
  for (auto one = workers_.with_work().begin(); one != workers_.with_work().end() && !result.more; ++one) {
    const Worker& worker = *one->second;
    if (!worker.has_work() || !workers_.has_room(one->first, worker)) continue;
    const Timestamp open = worker.gate().next_time(now);
    const Timestamp when = std::max(worker.next_work_at, open);
    if (when <= now)
      result.more = result.more || room > 0;
    else
      next = std::min(next, when);
    result.limited = result.limited || (worker.next_work_at <= now && open > now && !worker.gate().is_down() &&
                                        !worker.gate().is_resting(now));
  }
  step.work_due = next;  // Unlike `next_due`, it leaves out the scans.
  for_each_scan([&](const auto& scan) {
    const std::optional<Duration> left = scan.time_until_step(commit_count_);
    if (left) next = std::min(next, now + *left);
    result.more = result.more || scan.is_unthrottled();
  });
  result.next_due = next;
}

SubscriptionRelay::SubscriptionRelay(IEventRepository& repository, SubscriptionOptions options,
                                     std::function<double()> random, ITelemetry& telemetry, LogSink log) {
  if (!options.open || !options.relay.stopwatch)
    throw ConfigError("a relay for subscriptions needs `open` and a stopwatch");
  for (const auto& [subscription, start] : options.configured) require_valid(subscription);
  require_valid(options.relay, {});
  follow_rules(repository, options.relay, std::array{&options.retry}, log);
  impl_ = std::make_unique<Impl>(
      repository, subscribed::WorkerContext{std::move(options), subscribed::thread_safe_random(std::move(random)),
                                            telemetry, std::move(log)});
}

SubscriptionRelay::~SubscriptionRelay() = default;

void SubscriptionRelay::open() { impl_->open(); }
SubscriptionRelay::Step SubscriptionRelay::step(std::size_t room) { return impl_->step(room, true); }
StepResult SubscriptionRelay::finish() { return impl_->step(0, false).result; }
void SubscriptionRelay::request_stop() noexcept { impl_->stop_lanes(&Lane::request_stop); }
void SubscriptionRelay::interrupt() noexcept { impl_->stop_lanes(&Lane::interrupt); }
void SubscriptionRelay::look_everywhere() { impl_->look_everywhere(); }
std::size_t SubscriptionRelay::under_way() const noexcept { return impl_->under_way(); }
bool SubscriptionRelay::is_any_down() const { return impl_->is_any_down(); }

}  // namespace waybill
