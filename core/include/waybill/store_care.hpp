#pragma once
// The optional maintenance interface of SQL stores ("care" means maintenance). It also has the methods by which an idle
// relay waits for work cheaply.

#include <cstddef>
#include <cstdint>
#include <memory>
#include <vector>

#include "waybill/finding.hpp"
#include "waybill/stats.hpp"
#include "waybill/time.hpp"

namespace waybill {

enum class Removal { archive, purge };

/// Offers the maintenance that only SQL stores need. Get it from IEventUpkeep::care(); it lives as long as that
/// connection, and has the same thread rule and errors.
class IStoreCare {
 public:
  virtual ~IStoreCare() = default;

  /// Counts, up to `most`, the events that archive() or purge() would take. It only reads, but throws as they do if the
  /// table can't be archived or purged.
  [[nodiscard]] virtual std::size_t count_due(Removal removal, Timestamp before, std::size_t most) = 0;
  /// Makes this connection yield to other writers from now on: it keeps its transactions small and creates no index,
  /// and purge() leaves unused space to return_space(). In a large table, archive(), purge(), rollup() and count_due()
  /// of one event then keep notes of what they have read, and skip that later (docs/operating/retention.md).
  virtual void work_in_background() = 0;
  /// If much of the file is unused, returns up to `pages` pages to the file system. The result is their number.
  [[nodiscard]] virtual std::size_t return_space(std::size_t pages) = 0;
  /// Returns whether some events finished while the clock was wrong, and archive() or purge() has yet to give them a
  /// time from which their age counts.
  [[nodiscard]] virtual bool has_undated() = 0;
  /// Returns warnings and errors about changes or rows from other programs that keep events from being delivered
  /// properly; by default none. It only reads and is quick at any size. diagnose() includes these findings.
  [[nodiscard]] virtual std::vector<Finding> writer_findings() { return {}; }
  /// Sets the figures of `stats` that need no count of rows: `purged` and those after it. By default it returns
  /// false, and IEventQueries::stats() has to be asked.
  [[nodiscard]] virtual bool read_counters(Stats& /*stats*/) { return false; }
  /// Looks after a file that other programs write too: checkpoints it, keeps it within its bound, and deals with
  /// damage that an append has met. What fails is logged. Other stores need nothing of this.
  virtual void tend_file() {}
  /// Does that on a thread of its own whenever it is due, for as long as the result lives.
  [[nodiscard]] virtual std::shared_ptr<void> watch_file() { return nullptr; }

  // An idle relay calls these two in turn, in place of wait_for_work(), which asks a server many times a second.
  /// Returns whether the store supports doze() and has_news(). Only a store on a server does.
  [[nodiscard]] virtual bool can_doze() const noexcept { return false; }
  /// Awaits a notification: blocks until the server announces a commit, wake() is called or `timeout` has passed. It
  /// does not query for work.
  virtual void doze(Duration /*timeout*/) {}
  /// Queries once, and returns whether there may be new work. Unlike wait_for_work(), it also reports what is usually
  /// left to the next claim, such as an expired lease, a new due time, or a due event that had to wait.
  [[nodiscard]] virtual bool has_news() { return true; }
};
using IStoreMaintenance = IStoreCare;  ///< New code should use this name.

}  // namespace waybill
