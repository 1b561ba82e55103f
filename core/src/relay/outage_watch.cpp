#include <algorithm>
#include <utility>

#include "relay/outage_note.hpp"
#include "utf8.hpp"
#include "waybill/wait.hpp"

namespace waybill {

// Only fresh news of a gate change the note: a failure begins an outage or pauses it, and a delivery ends it. The
// state of a gate would not do, since a relay that has had no event to try knows nothing of what the others have seen.
class OutageWatch::Impl {
 public:
  explicit Impl(LogSink log) : log_(std::move(log)) {}

  void follow(std::vector<Destination> destinations);
  bool look(IEventRepository& store, Duration stopwatch, bool at_once);
  [[nodiscard]] std::optional<Duration> next_look() const {
    return is_waiting_ ? std::optional(rested_) : std::nullopt;
  }

 private:
  struct Watched : Destination {
    Gate::Tally noted{};   ///< The note has been updated up to this tally.
    Gate::Tally latest{};  ///< The current look has read this tally.
    bool has_outage{false};
    /// The start of the outage stays here for as long as the store refuses to record it.
    std::optional<Timestamp> unnoted_since{};

    [[nodiscard]] bool has_delivered() const noexcept { return latest.successes != noted.successes; }
    [[nodiscard]] bool has_failed() const noexcept { return latest.is_failing && latest.failures != noted.failures; }
  };

  [[nodiscard]] bool is_due(Duration stopwatch);
  void decide(NotedOutages& outages, Timestamp now);
  static void count_failure(Watched& one, NotedOutages& outages, Timestamp now);
  [[nodiscard]] bool set_gates(Timestamp now);
  void warn(const std::exception& error);

  LogSink log_;
  std::vector<Watched> watched_;
  NotedOutages outages_;    ///< The outages of the note, plus those that the store has refused to add to it.
  bool is_waiting_{true};   ///< Another look is due after the rest, as at the start.
  bool is_refused_{false};  ///< The last look could not read or write the note.
  Duration rested_{Duration::min()};
  std::string warning_;
};

void OutageWatch::Impl::follow(std::vector<Destination> destinations) {
  std::vector<Watched> watched(destinations.size());
  for (std::size_t at = 0; at < watched.size(); ++at) {
    Watched& one = watched[at];
    static_cast<Destination&>(one) = std::move(destinations[at]);
    const auto known =
        std::find_if(watched_.begin(), watched_.end(), [&](const Watched& old) { return old.gate == one.gate; });
    // Whatever a gate saw before it was watched here has been recorded by another watch.
    one.noted = known != watched_.end() ? known->noted : one.gate->tally();
    if (known != watched_.end()) one.unnoted_since = known->unnoted_since;
  }
  watched_ = std::move(watched);
  is_waiting_ = true;
  rested_ = Duration::min();
}

bool OutageWatch::Impl::is_due(Duration stopwatch) {
  bool is_urgent = false;
  for (Watched& one : watched_) {
    one.latest = one.gate->tally();
    is_waiting_ = is_waiting_ || one.has_delivered() || one.has_failed();
    // Each further failure of a destination that answers quickly would cost a look, so only the first is urgent.
    const bool begins = one.pause_after && one.has_failed() && !one.has_outage;
    is_urgent = is_urgent || begins || (one.has_outage && one.has_delivered());
  }
  return (is_urgent && !is_refused_) || (is_waiting_ && stopwatch >= rested_);
}

void OutageWatch::Impl::count_failure(Watched& one, NotedOutages& outages, Timestamp now) {
  constexpr std::size_t kLongestError = 200;
  NotedOutage* outage = current_outage(outages, one.key);
  if (outage == nullptr)
    outage = &outages.emplace_back(NotedOutage{{one.key, one.name, one.unnoted_since.value_or(now)}});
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

void OutageWatch::Impl::decide(NotedOutages& outages, Timestamp now) {
  for (Watched& one : watched_) {
    if (one.has_delivered()) (void)end_outage(outages, one.key, now, {});
    if (one.pause_after && one.has_failed()) count_failure(one, outages, now);
  }
}

bool OutageWatch::Impl::set_gates(Timestamp now) {
  bool has_opened = false;
  for (Watched& one : watched_) {
    const NotedOutage* outage = current_outage(outages_, one.key);
    one.has_outage = outage != nullptr;
    one.unnoted_since = is_refused_ && outage != nullptr ? std::optional(outage->since) : std::nullopt;
    const Duration interval = outage != nullptr && outage->paused ? outage->probe_interval : Duration{0};
    const bool is_paused = interval > Duration{0};
    is_waiting_ = is_waiting_ || is_paused;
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

// A database user who may not read the notes can deliver all the same, and needs no warning without the option.
void OutageWatch::Impl::warn(const std::exception& error) {
  const bool is_used =
      std::any_of(watched_.begin(), watched_.end(), [](const Watched& one) { return one.pause_after.has_value(); });
  if (is_used && log_ && std::exchange(warning_, error.what()) != error.what())
    log_(LogLevel::warning, "an outage can't be noted or told yet, which is tried again: " + warning_);
}

bool OutageWatch::Impl::look(IEventRepository& store, Duration stopwatch, bool at_once) {
  // The end of a run waits for the store only if there is an outage to write about.
  if (!is_due(at_once && !outages_.empty() ? Duration::max() : stopwatch)) return false;
  const auto is_owing = [](const NotedOutage& one) { return one.owes_event(); };
  std::optional<Timestamp> now;
  bool has_told = false;
  is_refused_ = true;
  try {
    now = store.now();
    outages_ = edit_outages(store, [&](NotedOutages& outages) { decide(outages, *now); });
    is_refused_ = false;
    for (Watched& one : watched_) one.noted = one.latest;
    has_told = std::any_of(outages_.begin(), outages_.end(), is_owing);
    tell_outages(store, outages_, log_);
    warning_.clear();
  } catch (const std::exception& error) {
    warn(error);
    has_told = false;
    if (is_refused_ && now) decide(outages_, *now);
  }
  const bool has_work_left = std::any_of(outages_.begin(), outages_.end(), is_owing);
  is_waiting_ = has_work_left || (is_refused_ && !outages_.empty());
  rested_ = stopwatch + std::chrono::seconds{1};
  return (now && set_gates(*now)) || has_told;
}

OutageWatch::OutageWatch(std::vector<Destination> destinations, LogSink log)
    : impl_(std::make_unique<Impl>(std::move(log))) {
  impl_->follow(std::move(destinations));
}

OutageWatch::~OutageWatch() = default;

void OutageWatch::follow(std::vector<Destination> destinations) {
  const std::lock_guard lock(mutex_);
  impl_->follow(std::move(destinations));
}

bool OutageWatch::look(IEventRepository& store, Duration stopwatch) {
  // A worker whose connection hangs must not hold the others up. Their news keep until the next look.
  const std::unique_lock lock(mutex_, std::try_to_lock);
  return lock.owns_lock() && impl_->look(store, stopwatch, false);
}

void OutageWatch::last_look(IEventRepository& store) {
  const std::unique_lock lock(mutex_, std::try_to_lock);
  if (lock.owns_lock()) (void)impl_->look(store, Duration::min(), true);
}

std::optional<Duration> OutageWatch::next_look() const {
  const std::lock_guard lock(mutex_);
  return impl_->next_look();
}

}  // namespace waybill
