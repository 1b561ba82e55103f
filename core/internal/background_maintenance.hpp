#pragma once
// Runs maintenance (archiving, purging and the daily counts) in the background, for a RelayService and `waybill serve`.

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "core/internal/periodic_task.hpp"
#include "core/internal/removal_rules.hpp"
#include "waybill/janitor.hpp"
#include "waybill/store.hpp"

namespace waybill {

class SideConnection;

/// Throws ConfigError when the ages contradict each other, or when the store's table does not allow them. It connects
/// only when an age is set, and ignores a store that is away.
void check_retention(const Retention& retention, const Store& store);

/// Runs a Janitor on a thread of its own, because its searches may take longer than a lease. It follows the store's
/// rules as they change.
class BackgroundMaintenance {
 public:
  /// `options` are what the process itself asks for, and `named` lists those of them that were given explicitly.
  /// `rules` are the settings that the store has at first. With `draining`, which is for a run that ends when the
  /// backlog is empty, nothing is done before drained(). Without a `connection` to share, it opens one. Throws as
  /// check_retention().
  BackgroundMaintenance(const MaintenanceOptions& options, Store store, const StoreTraits& traits, LogSink log,
                        bool draining = false, const StoreRules& rules = {}, std::vector<std::string> named = {},
                        std::shared_ptr<SideConnection> connection = nullptr);
  ~BackgroundMaintenance() { end(); }
  BackgroundMaintenance(const BackgroundMaintenance&) = delete;
  BackgroundMaintenance& operator=(const BackgroundMaintenance&) = delete;

  /// Call it at the end of a drain. It makes one maintenance pass if the options ask for maintenance.
  void drained();
  /// Makes a running pass end after its current step. Thread-safe.
  void stop() noexcept { stop_.stop(); }
  /// Stops, waits, and lets another process take over at once.
  void end() noexcept;

 private:
  [[nodiscard]] bool is_explicitly_configured() const;
  [[nodiscard]] Retention retention_under(const StoreRules& rules) const;
  void reload_rules();
  /// Sleeps between two steps, and lets others use the connection meanwhile. Returns false once stop() was called.
  [[nodiscard]] bool pause_between_steps(Duration time);
  void run_pass() noexcept;
  /// Logs a pass's error, unless it is empty or the same as that of the last pass.
  void log_error_if_new(const std::string& complaint);

  const Store store_;
  const LogSink log_;
  const MaintenanceOptions process_options_;
  const std::vector<std::string> explicit_option_names_;
  const bool avoids_idle_writes_;
  JanitorOptions options_;
  const bool draining_;
  std::shared_ptr<SideConnection> connection_;
  std::optional<Janitor> janitor_;
  std::string last_error_message_;  ///< The error message of the last pass.
  StopFlag stop_;
  PeriodicTask periodic_pass_task_;
};

}  // namespace waybill
