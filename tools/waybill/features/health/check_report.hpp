#pragma once
// Formats a store's health verdict for `waybill check` and for a relay's page /check, either as the one line of a
// Nagios-style monitoring plug-in or as JSON.

#include <string>

#include "session.hpp"
#include "waybill/verdict.hpp"

namespace waybill::cli {

struct CheckOptions : HealthOptions {
  bool json{false};
  bool hides_details{false};  ///< Errors and event numbers are left out, since anybody may be asking.

  /// Calls `visit(name, value, help)` for each threshold. The name is that of its flag and of its parameter of /check.
  template <class Visit>
  void for_each_threshold(const Visit& visit) {
    visit("backlog-warn", backlog.warn, "warn when this many events are pending, in progress or waiting for a retry");
    visit("backlog-crit", backlog.crit, "as --backlog-warn, for the state critical");
    visit("age-warn", age.warn, "warn when the backlog's oldest event is this old, or a source lags this long");
    visit("age-crit", age.crit, "as --age-warn, for the state critical");
    visit("dead-warn", dead.warn, "warn when this many events are dead");
    visit("dead-crit", dead.crit, "as --dead-warn, for the state critical");
    visit("ahead-warn", ahead.warn,
          "warn when this many leases or retry delays began in the future, because the clock was set back");
    visit("down-warn", down.warn, "warn when a destination has been down or failing this long; 0s: at once");
    visit("down-crit", down.crit, "as --down-warn, for the state critical; 0s: never");
    visit("table-warn", table.warn,
          "warn at this many kinds of fault that other programs caused in the outbox table, such as an altered column");
    visit("table-crit", table.crit,
          "as --table-warn, for the state critical; counts only faults that hold up or lose events");
    visit("lost-within", lost_within,
          "keep warning this long after events or messages were dropped or lost, or a damaged SQLite file was rebuilt");
  }
};

struct CheckReport {
  int exit_status{0};  ///< The plug-in's exit status: 0 ok, 1 warning, 2 critical.
  std::string line{};  ///< The line has no line break.
};

/// The header in which /check answers with CheckReport::exit_status.
inline constexpr const char* kCheckStatusHeader = "Waybill-Check";

/// The session spells the commands of the advice, and names the sources to expect. Throws StorageError.
[[nodiscard]] CheckReport check_health(IEventRepository& store, const CheckOptions& options, const Session& session,
                                       const StoreStatus& own = {});
/// Returns the part of a plug-in's line that is for people.
[[nodiscard]] std::string check_summary_text(const HealthVerdict& verdict, const Session& session,
                                             bool hides_details = false);

}  // namespace waybill::cli
