// Keeps a service running on one store. It retries with backoff while the store can't be opened, and starts a new
// StoreService when the store's rules have changed.

#include "service/store_supervisor.hpp"

#include <utility>

#include "engine/relay/running.hpp"
#include "waybill/detail/unknown_scheme.hpp"

namespace waybill {

void StoreSupervisor::open(bool drain) {
  auto opened = std::make_unique<StoreService>(plan_, drain);
  std::unique_lock lock(mutex_);
  service_ = std::move(opened);
  state_.phase = Phase::running;
  if (stop_.is_stopped()) service_->stop(false);
  const bool had_failed = !std::exchange(last_open_error_, {}).empty();
  lock.unlock();
  backoff_.reset();
  if (had_failed) plan_.log(LogLevel::info, "it is open now");
}

void StoreSupervisor::run(bool drain) {
  for (bool is_first = true; !try_to_open_and_serve(drain, is_first); is_first = false) {
    enter_phase(Phase::waiting);
    if (!stop_.sleep(backoff_.next())) break;
    enter_phase(Phase::opening);
  }
  enter_phase(Phase::ended);
}

void StoreSupervisor::stop(bool now) {
  const std::lock_guard lock(mutex_);
  stop_.stop();
  if (service_) service_->stop(now);
}

StoreSupervisor::State StoreSupervisor::state() const {
  const std::lock_guard lock(mutex_);
  return state_;
}

StoreStatus StoreSupervisor::status() const {
  StoreStatus status;
  for (const RouteOptions& route : plan_.served.routes) {
    const Gate& gate = *plan_.gates[status.routes.size()];
    const DestinationState state = gate.state();
    status.routes.push_back({route.name(), route.pattern, !state.down_since && !gate.is_down(),
                             gate.is_paused() && !gate.stands_by(), gate.probe_interval() > Duration{0},
                             state.endpoints_paused, state.failing_since.has_value(), state.limits});
  }
  const std::lock_guard lock(mutex_);
  if (service_) {
    service_->fill_status(status);
  } else {
    status.problem = last_open_error_.empty() ? "not running" : last_open_error_;
    status.total = state_.report.summary.total;
    status.sources = state_.report.sources;
  }
  return status;
}

void StoreSupervisor::inspect(const std::function<void(IEventRepository&)>& read) const {
  std::unique_lock lock(mutex_);
  const std::shared_ptr<SideConnection> side = service_ ? service_->side_connection() : nullptr;
  lock.unlock();
  if (side) return side->use(read);
  read(*plan_.served.store.connect());
}

void StoreSupervisor::enter_phase(Phase phase) {
  std::unique_lock lock(mutex_);
  state_.phase = phase;
  lock.unlock();
  on_change_();
}

bool StoreSupervisor::try_to_open_and_serve(bool drain, bool is_first) {
  try {
    if (state().phase != Phase::running) open(drain);
    return serve(drain);
  } catch (const ConfigError& error) {
    // Wrong settings end the whole service only at the first try. Later the other stores are at work, and an error such
    // as a port in use must not stop them.
    return note_failure(error.what(), drain,
                        is_first ? detail::with_message_prefix(plan_.message_prefix(), error) : nullptr);
  } catch (const std::exception& error) {
    return note_failure(error.what(), drain, nullptr);
  }
}

// Drops the service after an error. Returns true if the store is given up, which it is in a drain or if the error is
// `fatal` to the whole service, and false if it is to be opened again.
bool StoreSupervisor::note_failure(const std::string& why, bool drain, const std::exception_ptr& fatal) {
  std::unique_lock lock(mutex_);
  const std::unique_ptr<StoreService> broken = std::move(service_);
  const bool is_new_error = std::exchange(last_open_error_, why) != why;
  if (fatal) state_.error = fatal;
  if (drain) state_.report.summary.store_error = why;
  lock.unlock();
  plan_.served.telemetry->count("store_errors_total", {}, 1);
  if (fatal || drain) return true;
  if (is_new_error) plan_.log(LogLevel::error, why + "; it is tried again, the other stores go on");
  return false;
}

// Runs and closes the open service, and adds its counts to those of earlier runs. Returns false if a new service must
// follow: because the rules have changed, or because a drain may have left events on a route whose destination other
// stores share. Only this thread replaces `service_`, so it may use it without the mutex.
bool StoreSupervisor::serve(bool drain) {
  StoreReport report = service_->run();
  const RunSummary last = report.summary;
  std::unique_lock lock(mutex_);
  add_step_counts(report.summary.total, state_.report.summary.total);
  report.dead_deliveries += state_.report.dead_deliveries;
  state_.report = std::move(report);  // The report is kept before the last look at the store, which may hang.
  state_.error = service_->error();
  lock.unlock();
  const std::optional<std::uint64_t> left = service_->close();
  const bool has_more = drain ? service_->may_have_more() : service_->have_rules_changed() && !stop_.is_stopped();
  const bool goes_on = has_more && last.finished.empty() && last.store_error.empty() && !service_->error();

  // Destroying a service waits for its deliveries, so that happens outside the lock. One with a stuck delivery is kept,
  // so that the run can end, unless changed rules call for a new one.
  std::unique_ptr<StoreService> ended;
  lock.lock();
  state_.report.left = left;
  if (!last.stuck || (goes_on && !drain)) ended = std::move(service_);
  lock.unlock();
  return !goes_on;
}

}  // namespace waybill
