#pragma once
// What a dialect does about the times that other programs write into its tables (docs/time-zones.md).

#include <optional>
#include <span>
#include <string>
#include <vector>

#include "waybill/event.hpp"
#include "waybill/finding.hpp"

namespace waybill::backends {

/// Thread-confined, like its store.
class StoreTimes {
 public:
  /// The offsets that matter to a table now.
  struct Offsets {
    Duration assumed{};              ///< of the zone in which it is read
    std::optional<Duration> server;  ///< of the zone in which NOW() is, unless a session says otherwise
    bool told{false};                ///< Somebody has named the zone.
  };

  virtual ~StoreTimes() = default;

  /// The same for all stores that are open on one table, and for no other.
  [[nodiscard]] virtual std::string place() const = 0;
  /// The table's times are numbers since 1970, which have no zone.
  [[nodiscard]] virtual bool counts_only() const { return false; }
  /// Within work on the store.
  [[nodiscard]] virtual Offsets offsets() = 0;
  /// Within work on the store. Warnings only.
  [[nodiscard]] virtual std::vector<Finding> findings() { return {}; }
  /// Within work on the store. Times that were written in another unit than the table's get the right one: in these
  /// events, and within a write transaction in their rows, too.
  virtual void put_in_units(std::span<Event> /*events*/) {}
  /// No transaction may be open. The same for the rows that the daily counts have not seen yet.
  virtual void before_rollup() {}
  /// No transaction may be open. Goes over to the store's zone, if another program has changed that.
  virtual void follow_zone() {}
};

}  // namespace waybill::backends
