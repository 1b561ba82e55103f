// Shares what a relay knows of failing destinations with the other relays of its store. It keeps the relay's gates (the
// flow control of each destination) and the store's record of outages (the "note", outage_note.hpp) in step, in both
// directions. So a destination that stays down is paused for all relays, and a restart forgets no "run", which is the
// series of failures since a destination's last delivery.
//
// The relay calls look() often, and is_check_due() decides from the gates alone whether the store must be asked. If so,
// one check writes the gates' news to the note, takes over the runs that it finds there, appends the events that
// announce pauses and resumptions, and finally pauses or resumes the gates as the note says.
//
// A gate's "tally" counts its successful and failed batches.

#include <algorithm>
#include <unordered_map>
#include <utility>

#include "base/utf8.hpp"
#include "core/internal/pacer.hpp"
#include "core/internal/wait.hpp"
#include "engine/flow/outage_note.hpp"

namespace waybill {

// Only new outcomes change the record: a failure begins an outage or pauses the destination, and a delivery ends the
// outage. Copying a gate's current state would be wrong, since a relay that has had no event to try knows nothing of
// what the other relays have seen. New outcomes are found by comparing the gate's tally with the one last recorded.
class OutageWatch::Impl {
 public:
  explicit Impl(LogSink log) : log_(std::move(log)) {}

  void set_destinations(std::vector<Destination> destinations);
  bool check_outages(IEventRepository& store, Duration stopwatch, bool at_once);
  [[nodiscard]] std::optional<Duration> next_check_time() const {
    if (needs_check_) return next_check_at_;
    return has_failure_runs_ ? std::optional(next_failure_runs_check_at_) : std::nullopt;
  }
  void request_check() noexcept { needs_check_ = true; }

 private:
  struct WatchedDestination : Destination {
    Gate::Tally stored_tally{};   ///< The note has been updated up to this tally.
    Gate::Tally current_tally{};  ///< The tally that the current check has read.
    bool has_outage{false};
    /// The start of the outage stays here for as long as the store refuses to record it.
    std::optional<Timestamp> unstored_outage_since{};
    EndpointFailureRuns stored_runs{};  ///< The runs that the store had at the last check.

    [[nodiscard]] bool has_new_successes() const noexcept { return current_tally.successes != stored_tally.successes; }
    [[nodiscard]] bool has_new_failures() const noexcept {
      return current_tally.is_failing && current_tally.failures != stored_tally.failures;
    }
  };

  [[nodiscard]] bool is_check_due(Duration stopwatch);
  void update_outages(StoredOutages& outages, Timestamp now);
  static void begin_or_pause_outage(WatchedDestination& one, StoredOutages& outages, Timestamp now);
  [[nodiscard]] bool apply_outages_to_gates(Timestamp now);
  [[nodiscard]] bool end_runs_without_failed_events(IEventRepository& store, Timestamp now, Duration stopwatch);
  [[nodiscard]] Duration failure_runs_check_interval(Timestamp now) const;
  void warn(const std::exception& error);

  LogSink log_;
  std::vector<WatchedDestination> watched_destinations_;
  StoredOutages outages_;         ///< The outages of the note, plus those that the store has refused to add to it.
  bool needs_check_{true};        ///< Another check is needed at `next_check_at_`, as at the start.
  bool has_store_failed_{false};  ///< The last check could not read or write the record.
  Duration next_check_at_{Duration::min()};
  bool has_failure_runs_{false};  ///< A gate has a run of failures, which another relay may end.
  /// When the record is read again to see whether those runs have ended.
  Duration next_failure_runs_check_at_{Duration::min()};
  Duration next_failed_events_search_at_{Duration::min()};
  std::string last_warning_;
};

void OutageWatch::Impl::set_destinations(std::vector<Destination> destinations) {
  std::unordered_map<const Gate*, const WatchedDestination*> before;
  for (const WatchedDestination& one : watched_destinations_) before.emplace(one.gate.get(), &one);
  std::vector<WatchedDestination> watched(destinations.size());
  for (std::size_t at = 0; at < watched.size(); ++at) {
    WatchedDestination& one = watched[at];
    static_cast<Destination&>(one) = std::move(destinations[at]);
    const auto known = before.find(one.gate.get());
    // Whatever a gate saw before it was watched here has been recorded by another watch.
    one.stored_tally = known != before.end() ? known->second->stored_tally : one.gate->tally();
    if (known == before.end()) continue;
    one.unstored_outage_since = known->second->unstored_outage_since;
    one.stored_runs = known->second->stored_runs;
  }
  watched_destinations_ = std::move(watched);
  needs_check_ = true;
  next_check_at_ = Duration::min();
}

// Reads the gates' tallies, and returns whether to check the store now. The beginning and the end of an outage are
// written at once, unless the store has just failed. Other news waits for `next_check_at_`, and a run that merely goes
// on waits for `next_failure_runs_check_at_`.
bool OutageWatch::Impl::is_check_due(Duration stopwatch) {
  bool is_urgent = false;
  has_failure_runs_ = false;
  for (WatchedDestination& one : watched_destinations_) {
    one.current_tally = one.gate->tally();
    needs_check_ = needs_check_ || one.has_new_successes() || one.has_new_failures();
    has_failure_runs_ = has_failure_runs_ || one.gate->shortest_pause_of_runs({});
    // The gate has news if it has a run that is not stored yet and would fit, or if its stored runs have changed.
    const EndpointFailureRuns noted = one.gate->lasting_runs(true);
    needs_check_ = needs_check_ || (noted.size() < kMaxStoredFailureRuns && !one.gate->lasting_runs(false).empty()) ||
                   !std::is_permutation(noted.begin(), noted.end(), one.stored_runs.begin(), one.stored_runs.end());
    // Each further failure of a destination that answers quickly would cost a check, so only the first is urgent.
    const bool begins = one.pause_after && one.has_new_failures() && !one.has_outage;
    is_urgent = is_urgent || begins || (one.has_outage && one.has_new_successes());
  }
  return (is_urgent && !has_store_failed_) || (needs_check_ && stopwatch >= next_check_at_) ||
         (has_failure_runs_ && stopwatch >= next_failure_runs_check_at_);
}

// Handles a new failure: opens an outage if there is none, and pauses the destination once the outage has lasted for
// its `pause_after`.
void OutageWatch::Impl::begin_or_pause_outage(WatchedDestination& one, StoredOutages& outages, Timestamp now) {
  constexpr std::size_t kLongestError = 200;
  StoredOutage* outage = current_outage(outages, one.key);
  if (outage == nullptr)
    outage = &outages.emplace_back(StoredOutage{{one.key, one.name, one.unstored_outage_since.value_or(now)}});
  if (outage->paused) return;
  // Nobody knows how long it has lasted under a clock that was set back since, or that was not set at all.
  if (is_ahead(outage->since, now) || (outage->since < kEarliestSetClock && now >= kEarliestSetClock))
    outage->since = now;
  const Duration limit = one.pause_after.value_or(Duration::max());
  if (now - outage->since < limit) return;
  outage->paused = now;
  outage->destination = one.name;
  outage->probe_interval = std::min(limit, kLongestProbeInterval);
  outage->error = utf8::for_message(one.gate->state().last_error, kLongestError);
}

void OutageWatch::Impl::update_outages(StoredOutages& outages, Timestamp now) {
  for (WatchedDestination& one : watched_destinations_) {
    if (one.has_new_successes()) (void)end_outage(outages, one.key, now, {});
    if (one.pause_after && one.has_new_failures()) begin_or_pause_outage(one, outages, now);
    set_stored_failure_runs(outages, one.key, one.gate->runs_to_store(stored_failure_runs(outages, one.key), now));
  }
}

// The events that have failed may have been cancelled, or delivered elsewhere. No probe would then ever end their run.
// So for each run whose probe is overdue, this asks the store whether a failed event is left, and ends the run if not.
// Returns whether it has ended any.
bool OutageWatch::Impl::end_runs_without_failed_events(IEventRepository& store, Timestamp now, Duration stopwatch) {
  constexpr Pacing kSearchPacing{200, std::chrono::seconds{2}, std::chrono::minutes{10}};
  if (stopwatch < next_failed_events_search_at_) return false;
  bool has_ended = false;
  for (const WatchedDestination& one : watched_destinations_) {
    if (!one.has_failed_events) continue;
    bool has_asked = false;
    const auto has_failed_events = [&](const FailureUnit& unit, bool counts_dead) {
      has_asked = true;
      return one.has_failed_events(store, unit, counts_dead);
    };
    has_ended = one.gate->end_idle_runs(now, has_failed_events) || has_ended;
    if (has_asked) next_failed_events_search_at_ = stopwatch + kSearchPacing.pause_after(store.now() - now);
  }
  return has_ended;
}

// The interval grows with the flow control's pauses, so that long trouble costs few reads of the store.
Duration OutageWatch::Impl::failure_runs_check_interval(Timestamp now) const {
  std::optional<Duration> shortest;
  for (const WatchedDestination& one : watched_destinations_)
    if (const std::optional<Duration> pause = one.gate->shortest_pause_of_runs(now))
      shortest = std::min(shortest.value_or(*pause), *pause);
  return std::max<Duration>(shortest.value_or(Duration{0}) / 3, std::chrono::seconds{1});
}

// Pauses or resumes each gate as `outages_` says. A gate is paused by giving it a probe interval above 0. Returns
// whether any was resumed.
bool OutageWatch::Impl::apply_outages_to_gates(Timestamp now) {
  bool has_opened = false;
  for (WatchedDestination& one : watched_destinations_) {
    const StoredOutage* outage = current_outage(outages_, one.key);
    one.has_outage = outage != nullptr;
    one.unstored_outage_since = has_store_failed_ && outage != nullptr ? std::optional(outage->since) : std::nullopt;
    const Duration interval = outage != nullptr && outage->paused ? outage->probe_interval : Duration{0};
    const bool is_paused = interval > Duration{0};
    needs_check_ = needs_check_ || is_paused;
    if (is_paused == (one.gate->probe_interval() > Duration{0})) continue;
    one.gate->set_probe_interval(interval);
    if (!is_paused) one.gate->try_now(now);
    has_opened = has_opened || !is_paused;
    if (log_ && is_paused)
      log_(LogLevel::warning, one.name + " is paused, because it has been down since " + format_time(outage->since) +
                                  "; its events wait, and one of them probes it every " + format_duration(interval));
    if (log_ && !is_paused) log_(LogLevel::info, one.name + " is resumed after its outage");
  }
  return has_opened;
}

// Logs an error of the store, once for each text. A database user who may not read the notes can deliver all the same,
// so there is no warning unless a destination has `pause_after`.
void OutageWatch::Impl::warn(const std::exception& error) {
  const bool is_used = std::any_of(watched_destinations_.begin(), watched_destinations_.end(),
                                   [](const WatchedDestination& one) { return one.pause_after.has_value(); });
  if (is_used && log_ && std::exchange(last_warning_, error.what()) != error.what())
    log_(LogLevel::warning, "an outage can't be noted or told yet, which is tried again: " + last_warning_);
}

// Runs one check if it is due, and returns whether there may be new work because a gate has changed or an event was
// appended. `stopwatch` is the present on a monotonic clock. `at_once` is set for the last check before the relay
// stops.
bool OutageWatch::Impl::check_outages(IEventRepository& store, Duration stopwatch, bool at_once) {
  const auto has_run = [](const WatchedDestination& one) { return !one.gate->lasting_runs(false).empty(); };
  // That check is forced, by pretending that all timers have run out, only if there is an outage or a run of failures
  // to write about.
  const bool is_last = at_once && (!outages_.empty() ||
                                   std::any_of(watched_destinations_.begin(), watched_destinations_.end(), has_run));
  if (!is_check_due(is_last ? Duration::max() : stopwatch)) return false;
  const auto is_unannounced = [](const StoredOutage& one) { return one.needs_announcement(); };
  std::optional<Timestamp> now;
  bool has_announced = false;
  bool has_changed_gates = false;
  has_store_failed_ = true;
  try {
    now = store.now();
    outages_ = edit_outages(store, [&](StoredOutages& outages) { update_outages(outages, *now); });
    has_store_failed_ = false;
    for (WatchedDestination& one : watched_destinations_) {
      one.stored_tally = one.current_tally;
      one.stored_runs = stored_failure_runs(outages_, one.key);
      has_changed_gates = one.gate->adopt_runs(one.stored_runs) || has_changed_gates;
    }
    has_announced = std::any_of(outages_.begin(), outages_.end(), is_unannounced);
    announce_outages(store, outages_, log_);
    has_changed_gates = end_runs_without_failed_events(store, *now, stopwatch) || has_changed_gates;
    last_warning_.clear();
  } catch (const std::exception& error) {
    warn(error);
    has_announced = false;
    // The changes are applied to the copy in memory instead, so that a store that fails delays no pause.
    if (has_store_failed_ && now) update_outages(outages_, *now);
  }
  const bool has_work_left = std::any_of(outages_.begin(), outages_.end(), is_unannounced);
  needs_check_ = has_work_left || has_changed_gates || (has_store_failed_ && !outages_.empty());
  next_check_at_ = stopwatch + std::chrono::seconds{1};
  next_failure_runs_check_at_ = stopwatch + failure_runs_check_interval(now.value_or(Timestamp{}));
  return (now && apply_outages_to_gates(*now)) || has_announced || has_changed_gates;
}

OutageWatch::OutageWatch(std::vector<Destination> destinations, LogSink log)
    : impl_(std::make_unique<Impl>(std::move(log))) {
  impl_->set_destinations(std::move(destinations));
}

OutageWatch::~OutageWatch() = default;

void OutageWatch::follow(std::vector<Destination> destinations) {
  const std::lock_guard lock(mutex_);
  impl_->set_destinations(std::move(destinations));
}

bool OutageWatch::look(IEventRepository& store, Duration stopwatch) {
  // A worker whose connection hangs must not hold the others up. Their outcomes wait for the next check.
  const std::unique_lock lock(mutex_, std::try_to_lock);
  if (lock.owns_lock() && should_reread_store_.exchange(false)) impl_->request_check();
  return lock.owns_lock() && impl_->check_outages(store, stopwatch, false);
}

void OutageWatch::last_look(IEventRepository& store) {
  const std::unique_lock lock(mutex_, std::try_to_lock);
  if (lock.owns_lock()) (void)impl_->check_outages(store, Duration::min(), true);
}

std::optional<Duration> OutageWatch::next_look() const {
  const std::lock_guard lock(mutex_);
  return impl_->next_check_time();
}

}  // namespace waybill
