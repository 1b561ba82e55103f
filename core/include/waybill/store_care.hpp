#pragma once
// What the SQL stores offer for looking after them, beside IEventUpkeep and with its rules.

#include <cstddef>
#include <cstdint>
#include <vector>

#include "waybill/finding.hpp"
#include "waybill/time.hpp"

namespace waybill {

enum class Removal { archive, purge };

/// Of IEventUpkeep::care().
class IStoreCare {
 public:
  virtual ~IStoreCare() = default;

  /// How many events archive() or purge() would take, up to `most`. Only reads. Throws as they do of a table that
  /// can't be archived or purged.
  [[nodiscard]] virtual std::size_t count_due(Removal removal, Timestamp before, std::size_t most) = 0;
  /// From now on this instance does upkeep beside writers that must not wait: its transactions are small, it makes no
  /// index, and purge() leaves unused space to return_space().
  virtual void work_in_background() = 0;
  /// Where much of a file is unused, gives up to `pages` back to the disk. Returns how many.
  [[nodiscard]] virtual std::size_t return_space(std::size_t pages) = 0;
  /// Whether events finished under a wrong clock wait for archive() or purge() to start their age.
  [[nodiscard]] virtual bool has_undated() = 0;
  /// What other programs have done to the table, or write into it, that keeps events from being delivered as they
  /// should be: warnings and errors only. It is quick at any size and only reads. diagnose() has these findings too.
  [[nodiscard]] virtual std::vector<Finding> writer_findings() { return {}; }
};
using IStoreMaintenance = IStoreCare;  ///< This is the name to use in new code.

}  // namespace waybill
