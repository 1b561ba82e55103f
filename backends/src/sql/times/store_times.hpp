#pragma once
// How a dialect deals with the times that other programs write into its tables (docs/concepts/time-zones.md).

#include <optional>
#include <span>
#include <string>
#include <vector>

#include "waybill/event.hpp"
#include "waybill/finding.hpp"

namespace waybill::backends {

/// Tells the shared code in which zone and unit a table's times are stored. Thread-confined. Unless noted otherwise,
/// methods that use the database must be called within OpenStore::guarded(), read() or write().
class StoreTimeFormat {
 public:
  /// The current UTC offsets that matter for a table.
  struct UtcOffsets {
    Duration assumed{};              ///< The offset of the zone in which the table is read.
    std::optional<Duration> server;  ///< The offset of NOW() in a session with default settings.
    bool is_zone_configured{false};  ///< The zone was configured, not assumed.
  };

  virtual ~StoreTimeFormat() = default;

  /// Returns a key that is equal for all stores that are open on the same table.
  [[nodiscard]] virtual std::string table_identity() const = 0;
  /// Returns true if the table's times are numbers since 1970, which have no zone.
  [[nodiscard]] virtual bool has_only_epoch_times() const { return false; }
  /// Returns UtcOffsets::is_zone_configured without a statement.
  [[nodiscard]] virtual bool is_zone_configured() const = 0;
  [[nodiscard]] virtual UtcOffsets offsets() = 0;
  /// Throws ConfigError if the table's first relay has to be told the zone. Is called only if none is configured.
  virtual void require_zone() {}
  /// Returns warnings only.
  [[nodiscard]] virtual std::vector<Finding> findings() { return {}; }
  /// Corrects times that were written in the wrong unit. In a write transaction it corrects their rows, too.
  virtual void correct_time_units(std::span<Event> /*events*/) {}
  /// Does the same for the rows that the daily counts have not seen yet. No transaction may be open.
  virtual void before_rollup() {}
  /// Switches to the store's new zone if another program has changed it. No transaction may be open.
  virtual void reload_time_zone() {}
};

}  // namespace waybill::backends
