#pragma once
// The janitor, which archives and purges finished events while the store's writers and relays
// keep running. See docs/operating/retention.md.

#include <cstddef>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "waybill/event_repository.hpp"
#include "waybill/rules.hpp"

namespace waybill {

/// When finished events are removed, and the daily counts brought up to date.
struct MaintenanceOptions {
  Retention retention{};
  /// The time between two passes; 0 turns them off. By default it is 10 minutes, and less for a short retention.
  std::optional<Duration> every{};
  bool only_for_retention{false};  ///< There are no passes unless the options or the store's rules set a retention.
};

struct JanitorOptions {
  Retention retention{};
  std::string owner{};                       ///< The owner must differ among a store's janitors; see unique_owner().
  Duration every{std::chrono::minutes{10}};  ///< The caller intends to call pass() this often.
  /// Returns the retention under the store's rules, which are read before each step. No event is removed sooner than
  /// that or `retention` says. By default, an age in the rules holds where it is the longer one.
  std::function<Retention(const StoreRules&)> retention_by_rules{};
};

struct JanitorReport {
  std::size_t archived{0};
  std::size_t purged{0};
  std::size_t days{0};                 ///< The number of days whose daily counts have changed.
  std::size_t pages{0};                ///< The number of database pages that were returned to the file system.
  std::vector<StorageError> errors{};  ///< Each has ended one kind of work, which the next pass tries again.
};

/// Purges and archives old events, updates the daily counts and frees disk space. Thread-confined.
///
/// It works in short steps with pauses between them, because one large transaction would lock out the store's writers.
/// Removal can't be undone, so nothing is removed while the store's rules can't be read.
///
/// If several processes run a janitor with the same retention, they leave the work to the one that did it last, until
/// that one has been silent for two passes or has failed. That only saves effort, since two at once do no harm. A pass
/// over an unchanged store seldom writes.
class Janitor {
 public:
  /// A Rest runs between two steps, and should sleep so long to let other writers in. Returning false ends the pass.
  using Rest = std::function<bool(Duration)>;

  /// Nobody else may use the connection `store`, which must outlive the janitor.
  Janitor(IEventRepository& store, JanitorOptions options, Rest rest);

  /// Does the work that is due. A StorageError is not thrown but listed in the report.
  [[nodiscard]] JanitorReport pass();
  /// Lets another janitor take over at once. Throws StorageError.
  void resign();

 private:
  // One of several janitors reserves the work by a lease, which is kept in a note.
  // acquire_or_renew_lease() returns false if another janitor has the lease.
  [[nodiscard]] bool is_leased_by_other(const std::string& text);
  [[nodiscard]] bool acquire_or_renew_lease();
  /// Pauses between two steps and renews the lease. Returns false if the pass has to end.
  [[nodiscard]] bool pause_and_renew_lease(Duration pause);
  /// Returns the age from which events are removed under the store's present rules, or nullopt if none are.
  [[nodiscard]] std::optional<Duration> current_retention_age(Removal removal);
  void remove(Removal removal, std::size_t& total);
  void roll_up_daily_counts(std::size_t& total);

  IEventRepository& store_;
  JanitorOptions options_;
  Rest pause_between_steps_;
  std::string lease_note_name_;
  std::string own_lease_text_{};  ///< The text that this janitor last stored to say that the work is its own.
  bool is_pass_ended_{false};     ///< The running pass has been ended.
};

}  // namespace waybill
