// Writes a running service's status into the store, where commands such as `waybill stats` read it: its entry in the
// list of relays, the state of its routes, and their history. It also logs warnings about events that are blocked or
// that match no route.
//
// Each kind of work has a ThrottledTask, which runs only if it was requested and its pause is over. want() requests it,
// want_in() also sets the remaining pause, and wait() returns the time until it is due. With `spares_flash`, the store
// is on flash storage that wears, so no history is kept.

#include "service/status_writer.hpp"

#include <algorithm>
#include <utility>

#include "base/utf8.hpp"
#include "core/internal/saved_routes.hpp"
#include "engine/control/known_sources.hpp"
#include "features/health/holdups.hpp"

namespace waybill {
namespace {

constexpr Duration kPersistentErrorThreshold = std::chrono::seconds{2};
constexpr std::size_t kMaxStoredErrorLength = 500;

/// Returns `HTTP 503` or `refused`, without the details that differ from one probe to the next.
std::string_view kind_of_error(std::string_view error) { return error.substr(0, error.find_first_of(":(")); }

std::vector<ListedSource> listed_sources(const std::vector<SourceStatus>& sources, IEventRepository& store) {
  std::vector<ListedSource> all;
  all.reserve(sources.size());
  for (const SourceStatus& source : sources)
    all.push_back(to_listed_source(source, source.behind_for > Duration{0} ? store.now() : Timestamp{}));
  return all;
}

/// Returns whether the amount of log that a source retains has changed enough to be worth a write. PostgreSQL frees its
/// log in files of 16 MB.
bool has_retained_log_changed(const SourceStatus& one, const SourceStatus& other) {
  return one.held_bytes.value_or(0) >> 24U != other.held_bytes.value_or(0) >> 24U;
}

/// Returns the backlog of each route. A count reads all scheduled events too, so a short backlog is taken from a
/// sample.
std::vector<std::uint64_t> count_backlog(IEventRepository& store, const RouteFilter& routes) {
  constexpr std::size_t kShortBacklog = 50;
  const Timestamp now = store.now();
  std::vector<ChannelBacklog> lines;
  for (const Event& event : store.sample_backlog(kShortBacklog))
    if (holds_aggregate(event, now) && !is_dead(event)) lines.push_back({event.publish_channel, event.topic, 1});
  if (lines.size() < kShortBacklog) return count_by_route(lines, routes);
  const bool has_one_route = routes.size() == 1 && accepts_all(routes);
  return count_by_route(
      has_one_route ? std::vector<ChannelBacklog>{{{}, {}, store.backlog().depth()}} : store.backlog_by_channel(),
      routes);
}

std::string text_with_advice(const Problem& problem) { return problem.detail + " -> " + cure_for(problem); }

}  // namespace

StatusWriter::StatusWriter(Dependencies parts) : dependencies_(parts) {
  if (!dependencies_.is_drain) return;
  // Most drains end before anybody could ask for their status, so these tasks start late.
  for (ThrottledTask* task : {&registration_task_, &backlog_count_task_, &history_task_, &blocked_events_task_})
    task->want_in(std::chrono::seconds{2});
  if (!dependencies_.routes.empty()) registration_task_.want_in(Duration{0});
}

void StatusWriter::open(IEventRepository& store) noexcept {
  register_relay(store);
  write_route_states(store);
  warn_of_conflicts();
}

// A single deadlock or lost connection is not worth reporting. Only the beginning and the end of a lasting error cause
// a write.
void StatusWriter::note_store_error(const std::string& error) {
  const Duration now = steady_time();
  store_failing_since_ = error.empty() ? std::nullopt : std::optional{store_failing_since_.value_or(now)};
  const bool lasts = store_failing_since_ && now - *store_failing_since_ >= kPersistentErrorThreshold;
  // The two are equal just when the error has begun to last, or has ended.
  if (lasts == persistent_store_error_.empty()) registration_task_.want_in(Duration{0});
  persistent_store_error_ = lasts ? utf8::for_message(error, kMaxStoredErrorLength) : std::string{};
}

// Does the work that is due. `woken` says that the relay has been active since the last call. Returns the time until
// the next requested task that needs a timer, or nullopt if there is none.
std::optional<Duration> StatusWriter::update(IEventRepository& store, bool woken) noexcept {
  if (woken)
    for (ThrottledTask* task : {&route_states_task_, &backlog_count_task_, &unroutable_check_task_, &other_relays_task_,
                                &blocked_events_task_})
      task->want();
  check_source_statuses(store);
  check_for_free_routes(store);
  register_relay(store);
  check_expired_counts();
  write_route_states(store);
  warn_unroutable(store);
  warn_of_blocked_events(store);
  write_history(store);
  // Check for conflicting relays. A relay that renews its entry reads the list anyway; any other reads it here, and
  // only after activity.
  run_and_log_errors(other_relays_task_, [&] {
    if (!dependencies_.registration.must_renew_entry() && !dependencies_.routes.empty())
      (void)dependencies_.registration.other_relay_ids(store);
  });
  warn_of_conflicts();
  std::optional<Duration> wait =
      sooner(sooner(route_states_task_.wait(), unroutable_check_task_.wait()), blocked_events_task_.wait());
  wait = sooner(wait, expired_counts_task_.wait());
  if (dependencies_.registration.stands_by()) wait = sooner(wait, standby_task_.wait());
  if (store_failing_since_)
    wait = sooner(wait, kPersistentErrorThreshold / 2);  // Nothing announces the end of an error.
  if (dependencies_.spares_flash && dependencies_.plan.served.sources.empty()) return wait;
  const std::optional<Duration> listing =
      sooner(sooner(registration_task_.wait(), other_relays_task_.wait()), source_status_task_.wait());
  return dependencies_.routes.empty()
             ? listing
             : sooner(sooner(wait, listing), sooner(backlog_count_task_.wait(), history_task_.wait()));
}

void StatusWriter::close(IEventRepository& store) noexcept {
  closing_ = true;
  for (ThrottledTask* task :
       {&registration_task_, &route_states_task_, &backlog_count_task_, &history_task_, &unroutable_check_task_})
    task->want_in(Duration{0});
  last_warning_.clear();
  write_route_states(store);
  warn_unroutable(store);
  write_history(store);
  run_and_log_errors(registration_task_, [&] {
    // The sources are recorded before the relay leaves the list, so that no reader finds a source unread without
    // knowing since when.
    if (!dependencies_.plan.served.sources.empty()) record_known_sources(store, dependencies_.sources.status(), true);
    dependencies_.registration.unregister(store);
  });
}

void StatusWriter::run_and_log_errors(ThrottledTask& task, const std::function<void()>& work) noexcept {
  if (closing_ && !last_warning_.empty()) return;  // A store that is away must not delay the end once for each task.
  try {
    task.run_if_due(work);
  } catch (const std::exception& error) {
    if (std::exchange(last_warning_, error.what()) != error.what())
      dependencies_.plan.log(
          LogLevel::warning,
          (dependencies_.routes.empty() ? "showing this process in `waybill who`: " : "looking after the routes: ") +
              last_warning_);
  }
}

// Has the relay's entry written at once if that takes over a route.
void StatusWriter::check_for_free_routes(IEventRepository& store) noexcept {
  run_and_log_errors(standby_task_, [&] {
    if (dependencies_.registration.may_take_over(store)) registration_task_.want_in(Duration{0});
  });
  standby_task_.want();
}

// Adds or renews the relay's entry in the store's list of relays.
void StatusWriter::register_relay(IEventRepository& store) noexcept {
  run_and_log_errors(registration_task_, [&] {
    written_sources_ = dependencies_.sources.status();
    if (dependencies_.registration.stands_by()) route_states_task_.want();  // This may be a takeover.
    if (dependencies_.registration.register_or_renew(store, listed_sources(written_sources_, store),
                                                     persistent_store_error_)) {
      written_routes_.clear();  // Other relays keep only the routes of those that are listed.
      route_states_task_.want();
    }
    if (!written_sources_.empty()) record_known_sources(store, written_sources_, false);
  });
  if (dependencies_.registration.must_renew_entry()) registration_task_.want();
}

// Schedules a renewal of the relay's entry when a source's status has changed. An error is written at once. A lag waits
// for the next regular renewal, except in a store in memory, where a write costs nothing.
void StatusWriter::check_source_statuses(IEventRepository& store) noexcept {
  run_and_log_errors(source_status_task_, [&] {
    const std::vector<SourceStatus> sources = dependencies_.sources.status();
    for (std::size_t at = 0; at < written_sources_.size(); ++at) {
      const bool is_behind = sources[at].behind_for > Duration{0};
      if (sources[at].trouble != written_sources_[at].trouble) registration_task_.want_in(Duration{0});
      if (!is_behind && written_sources_[at].behind_for == Duration{0} &&
          !has_retained_log_changed(sources[at], written_sources_[at]))
        continue;
      store.store_traits().is_in_memory ? registration_task_.want_in(Duration{0}) : registration_task_.want();
    }
  });
  if (!dependencies_.plan.served.sources.empty()) source_status_task_.want();
}

// Has the route states written again when more events have expired by `max_age`. That is throttled apart from other
// changes, because a stale backlog expires in many batches, and each must not cost a write of its own.
void StatusWriter::check_expired_counts() noexcept {
  if (dependencies_.sampler.expired() != written_expired_counts_) expired_counts_task_.want();
  run_and_log_errors(expired_counts_task_, [&] {
    if (dependencies_.sampler.expired() == written_expired_counts_) return;
    written_routes_.clear();
    route_states_task_.want();
  });
}

void StatusWriter::write_route_states(IEventRepository& store) noexcept {
  run_and_log_errors(route_states_task_, [&] {
    std::vector<RouteState> routes = dependencies_.routes;
    std::vector<RouteState> at_work;  // The views must show the routes of the holder, and not those that stand by.
    bool changed = written_routes_.empty() || closing_;
    std::map<std::string, std::uint64_t> expiries = dependencies_.sampler.expired();
    for (std::size_t at = 0; at < routes.size(); ++at) {
      routes[at].destination = dependencies_.plan.gates[at]->state();
      if (const auto its = expiries.find(routes[at].pattern.to_string()); its != expiries.end())
        routes[at].expired = its->second - written_expired_counts_[its->first];
      if (closing_) routes[at].longest_pause = Duration{0};
      changed = changed || is_worth_writing(routes[at], written_routes_[at].destination);
      if (!dependencies_.plan.gates[at]->stands_by()) at_work.push_back(routes[at]);
    }
    if (at_work.empty() || (!changed && at_work.size() == written_route_count_)) return;
    save_routes(
        store, at_work,
        {dependencies_.registration.id(), [&] { return dependencies_.registration.other_relay_ids(store); }, closing_});
    written_routes_ = std::move(routes);
    written_route_count_ = at_work.size();
    written_expired_counts_ = std::move(expiries);
  });
}

// Returns whether the route's state differs enough from the stored one, `noted`, to be written. Any difference does
// while the destination is up, except on flash. Otherwise one more probe that fails in the same way does not count,
// unless an operator has asked for that probe (`is_answer`), or the next try is further off than the route's own
// longest pause, which shows that the destination has sent a Retry-After.
bool StatusWriter::is_worth_writing(const RouteState& route, const DestinationState& noted) const {
  const DestinationState& state = route.destination;
  if (state == noted) return false;
  if (!state.down_since && state.endpoints_paused == 0 && !dependencies_.spares_flash) return true;
  const Timestamp asked = dependencies_.commands.last_try_command_at();
  const bool is_answer = noted.last_error_time < asked && state.last_error_time >= asked;
  const bool has_new_retry_after = state.next_try != noted.next_try &&
                                   state.next_try > state.last_error_time.value_or(Timestamp{}) + route.longest_pause;
  const auto is_same = [](const PausedEndpoint& a, const PausedEndpoint& b) {
    return a.name == b.name && a.since == b.since && kind_of_error(a.error) == kind_of_error(b.error);
  };
  return is_answer || has_new_retry_after || state.down_since != noted.down_since ||
         state.failing_since != noted.failing_since || state.has_ceased_failing != noted.has_ceased_failing ||
         (state.success_percent > 0U) != (noted.success_percent > 0U) ||
         state.endpoints_paused != noted.endpoints_paused || state.limits.size() != noted.limits.size() ||
         !std::equal(state.endpoints.begin(), state.endpoints.end(), noted.endpoints.begin(), noted.endpoints.end(),
                     is_same) ||
         kind_of_error(state.last_error) != kind_of_error(noted.last_error);
}

// Gathers the sampler's counts of deliveries and an occasional count of each route's backlog in `unwritten_samples_`,
// and adds them to the stored history when that is due.
void StatusWriter::write_history(IEventRepository& store) noexcept {
  if (dependencies_.spares_flash || dependencies_.routes.empty()) return;
  const auto keep = [this](const RouteSamples& samples) {
    for (const auto& [pattern, sample] : samples) unwritten_samples_[pattern].add(sample);
    if (!samples.empty()) history_task_.want();
  };
  keep(dependencies_.sampler.take());
  run_and_log_errors(backlog_count_task_, [&] {
    const std::vector<std::uint64_t> counts = count_backlog(store, filter_of(dependencies_.routes));
    if (std::exchange(backlog_by_route_, counts) != counts || !unwritten_samples_.empty())
      keep(backlog_samples(dependencies_.routes, counts));
  });
  // Samples that fail are dropped: a part of them may have been written.
  run_and_log_errors(history_task_, [&] { add_to_history(store, store.now(), std::exchange(unwritten_samples_, {})); });
  // If all routes are paused or down, no worker claims, so nothing wakes this writer for new events. Count on a timer
  // then.
  const auto is_shut = [](const auto& gate) { return gate->is_paused() || gate->is_down(); };
  if (std::all_of(dependencies_.plan.gates.begin(), dependencies_.plan.gates.end(), is_shut) &&
      !backlog_count_task_.wait())
    backlog_count_task_.want_in(kByMinute.step);
}

void StatusWriter::warn_unroutable(IEventRepository& store) noexcept {
  run_and_log_errors(unroutable_check_task_, [&] {
    const RouteFilter routes = filter_of(dependencies_.routes);
    if (!dependencies_.plan.options.warn_of_unroutable || accepts_all(routes)) return;
    const std::uint64_t count = count_unroutable(store, routes);
    const bool is_logged = std::exchange(logged_unroutable_count_, count) == count;
    if (count > 0 && !(closing_ && is_logged))
      dependencies_.plan.log(LogLevel::warning, text_with_advice(admin::unroutable_problem(
                                                    count, store.backlog_by_channel(), routes, false)));
  });
}

// Logs blocked events and stale leases. They need a search, because no delivery runs into them, whereas a destination
// that is down or paused is logged when that happens.
void StatusWriter::warn_of_blocked_events(IEventRepository& store) noexcept {
  run_and_log_errors(blocked_events_task_, [&] {
    if (dependencies_.routes.empty()) return;
    std::vector<std::string> lasting;
    for (const Problem& one : admin::find_blockage_problems(store, dependencies_.routes)) {
      const std::string& key = lasting.emplace_back(std::string{to_string(one.kind)} + one.name + one.holder);
      if (std::find(logged_problem_keys_.begin(), logged_problem_keys_.end(), key) == logged_problem_keys_.end())
        dependencies_.plan.log(LogLevel::warning, text_with_advice(one));
    }
    logged_problem_keys_ = std::move(lasting);
  });
}

void StatusWriter::warn_of_conflicts() noexcept {
  ThrottledTask at_once{Duration{0}};
  run_and_log_errors(at_once, [&] {
    for (const std::string& conflict : dependencies_.registration.new_conflicts())
      dependencies_.plan.log(LogLevel::warning, conflict);
  });
}

}  // namespace waybill
