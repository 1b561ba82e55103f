#pragma once
// The verdict of `waybill check` on a store, as a monitoring plug-in's line or as JSON. A relay's /check gives it too.

#include <string>

#include "session.hpp"

namespace waybill::cli {

template <class Value>
struct Thresholds {
  Value warn{};
  Value crit{};

  [[nodiscard]] bool is_reached(Value value) const {
    return (warn > Value{} && value >= warn) || (crit > Value{} && value >= crit);
  }
};

struct CheckOptions {
  Thresholds<std::size_t> backlog{10000, 100000};
  Thresholds<Duration> age{std::chrono::minutes{5}, std::chrono::minutes{30}};
  Thresholds<std::size_t> dead{1, 100};
  Thresholds<std::size_t> ahead{1, 0};
  Thresholds<Duration> down{};
  Thresholds<std::size_t> table{1, 1};
  Duration lost_within{std::chrono::hours{24}};
  bool json{false};
  bool names_only{false};  ///< Errors and event numbers are left out, since anybody may be asking.

  /// Calls `visit(name, value, help)` for each threshold. The name is that of its flag and of its parameter of /check.
  template <class Visit>
  void each_threshold(const Visit& visit) {
    visit("backlog-warn", backlog.warn, "events not finished: warning from here on");
    visit("backlog-crit", backlog.crit, "critical from here on");
    visit("age-warn", age.warn, "age of the oldest unfinished event, or a source's lag: warning from here on");
    visit("age-crit", age.crit, "critical from here on");
    visit("dead-warn", dead.warn, "dead events: warning from here on");
    visit("dead-crit", dead.crit, "critical from here on");
    visit("ahead-warn", ahead.warn, "leases and retry times that began in the future: warning from here on");
    visit("down-warn", down.warn, "how long a destination has been down or failing: warning from here on");
    visit("down-crit", down.crit, "critical from here on");
    visit("table-warn", table.warn, "findings about the table's writers: warning from here on");
    visit("table-crit", table.crit, "those of them that hold up events: critical from here on");
    visit("lost-within", lost_within,
          "warn for so long after events or messages were dropped or lost, or a damaged file was salvaged");
  }
};

struct CheckReport {
  int status{0};       ///< The plug-in's exit status: 0 ok, 1 warning, 2 critical.
  std::string line{};  ///< The line has no line break.
};

/// The header in which /check answers with CheckReport::status.
inline constexpr const char* kCheckStatusHeader = "Waybill-Check";

/// The session spells the commands of the advice, and names the sources to expect. Throws StorageError.
[[nodiscard]] CheckReport check_health(IEventRepository& store, const CheckOptions& options, const Session& session);

}  // namespace waybill::cli
