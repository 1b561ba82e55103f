// Runs the janitor (waybill/janitor.hpp) on a background thread, and keeps its settings in line with the
// store's rules.

#include "core/internal/background_maintenance.hpp"

#include <algorithm>

#include "core/internal/owner.hpp"
#include "core/internal/store_services.hpp"
#include "core/internal/wording.hpp"
#include "engine/runner/side_connection.hpp"
#include "features/retention/late_retention.hpp"

namespace waybill {
namespace {

bool removes_events(const Retention& retention) { return retention.archive_after || retention.purge_after; }

/// Returns the time between passes, chosen so that no event stays more than a tenth longer than it should. Passes are
/// rarer on flash storage, which each of them wears.
Duration maintenance_interval(const Retention& retention, bool spares_flash) {
  Duration every = spares_flash ? Duration{std::chrono::hours{6}} : JanitorOptions{}.every;
  for (const auto& age : {retention.archive_after, retention.purge_after})
    if (age) every = std::clamp<Duration>(*age / 10, std::chrono::seconds{1}, every);
  return every;
}

}  // namespace

void check_retention(const Retention& retention, const Store& store) try {
  require_consistent(retention);
  if (removes_events(retention)) check_retention(retention, *store.connect());
} catch (const StorageError&) {
  return;
}

BackgroundMaintenance::BackgroundMaintenance(const MaintenanceOptions& options, Store store, const StoreTraits& traits,
                                             LogSink log, bool draining, const StoreRules& rules,
                                             std::vector<std::string> named, std::shared_ptr<SideConnection> connection)
    : store_(std::move(store)),
      log_(std::move(log)),
      process_options_(options),
      explicit_option_names_(std::move(named)),
      avoids_idle_writes_(traits.spares_flash),
      options_{retention_under(rules), unique_owner()},
      draining_(draining),
      connection_(std::move(connection)) {
  options_.every = process_options_.every.value_or(maintenance_interval(options_.retention, avoids_idle_writes_));
  options_.retention_by_rules = [this](const StoreRules& now) { return retention_under(now); };
  check_retention(options_.retention, store_);
  if (options_.every == Duration{0} || (process_options_.only_for_retention && !removes_events(options_.retention)))
    stop();
  if (draining || stop_.is_stopped()) return;
  // If maintenance was not requested, the first pass waits a little, so that the backlog is delivered first.
  periodic_pass_task_.start(
      [this](bool /*woken*/) {
        run_pass();
        return options_.every;
      },
      is_explicitly_configured() ? Duration{0} : options_.every / 10);
}

bool BackgroundMaintenance::is_explicitly_configured() const {
  return removes_events(options_.retention) || process_options_.every;
}

// Throws ConfigError if a new rule contradicts one of the process's own ages. The process would not have started with
// that combination, so it removes nothing now.
Retention BackgroundMaintenance::retention_under(const StoreRules& rules) const {
  const Retention retention = retention_by(rules, process_options_.retention, explicit_option_names_, {});
  require_consistent(retention);
  return retention;
}

// Replaces the janitor if the rules have changed the retention, because janitors with the same retention share one
// lease. Rules that can't be read don't fail here: they stop only the janitor's removals, and not its other work.
void BackgroundMaintenance::reload_rules() try {
  const Retention now = retention_under(read_rules(connection_->get()));
  if (now.archive_after == options_.retention.archive_after && now.purge_after == options_.retention.purge_after)
    return;
  if (janitor_) janitor_->resign();
  janitor_.reset();
  options_.retention = now;
  options_.every = process_options_.every.value_or(maintenance_interval(now, avoids_idle_writes_));
} catch (const ConfigError& contradiction) {
  admin::record_maintenance_failure(connection_->get(), options_.retention, contradiction.what());
  throw;
}

void BackgroundMaintenance::drained() {
  if (draining_ && is_explicitly_configured()) run_pass();
}

void BackgroundMaintenance::end() noexcept {
  stop();
  periodic_pass_task_.end();
  try {
    if (janitor_ && last_error_message_.empty()) {
      const std::lock_guard turn(*connection_);
      janitor_->resign();
    }
  } catch (const std::exception&) {
    last_error_message_.clear();  // The janitor's lease then runs out by itself.
  }
  janitor_.reset();
  connection_.reset();
}

// A pass may go on for hours. No transaction is open between its steps, so others get the connection then.
bool BackgroundMaintenance::pause_between_steps(Duration time) {
  connection_->unlock();
  const bool goes_on = stop_.sleep(time);
  connection_->lock();
  return goes_on;
}

void BackgroundMaintenance::run_pass() noexcept {
  if (stop_.is_stopped()) return;
  try {
    if (!connection_) connection_ = std::make_shared<SideConnection>(store_);
    const std::lock_guard turn(*connection_);
    reload_rules();
    if (!janitor_)
      janitor_.emplace(connection_->get(), options_, [this](Duration time) { return pause_between_steps(time); });
    const JanitorReport report = janitor_->pass();
    if (report.archived + report.purged != 0)
      log_(LogLevel::info, "maintenance: " + counted(report.archived, "event") + " archived, " +
                               std::to_string(report.purged) + " purged, " + counted(report.days, "day") +
                               " counted, " + counted(report.pages, "page") + " given back");
    std::string complaint;
    for (const StorageError& error : report.errors)
      complaint += (complaint.empty() ? "" : "; ") + std::string{error.what()};
    log_error_if_new(complaint);
  } catch (const std::exception& error) {
    log_error_if_new(error.what());
  }
}

// Logs an error unless it is the same as last time. It is a warning only if maintenance was requested, since a database
// user may have only the privileges for delivery.
void BackgroundMaintenance::log_error_if_new(const std::string& complaint) {
  if (!complaint.empty() && complaint != last_error_message_)
    log_(is_explicitly_configured() ? LogLevel::warning : LogLevel::info,
         "maintenance: " + complaint + "; it is tried again every " + format_duration(options_.every));
  last_error_message_ = complaint;
}

}  // namespace waybill
