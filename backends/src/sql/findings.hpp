#pragma once
// What the stores' `doctor` share.

#include <algorithm>
#include <string>
#include <vector>

#include "core/internal/wait.hpp"
#include "sql/schema/schema.hpp"
#include "waybill/error.hpp"
#include "waybill/event_repository.hpp"

namespace waybill::backends {

/// The check's finding. One that can't even run is a finding too, not the end of the others.
template <class Check>
[[nodiscard]] Finding checked(const char* name, Check check) {
  try {
    return check();
  } catch (const StorageError& error) {
    return {Finding::Level::error, name, error.what(),
            error.code() == ErrorCode::schema ? "run `waybill init`: it makes what is missing"
                                              : "fix that, then run `waybill doctor` again"};
  }
}

[[nodiscard]] inline bool has_error(const std::vector<Finding>& findings) {
  return std::any_of(findings.begin(), findings.end(),
                     [](const Finding& one) { return one.level == Finding::Level::error; });
}

[[nodiscard]] inline Finding schema_finding(Statements& statements) {
  return {Finding::Level::ok, "schema", "version " + std::to_string(schema_version(statements)), {}};
}

[[nodiscard]] inline Finding unset_clock_finding(Timestamp now) {
  return {Finding::Level::warning, "clock", "the store's clock is not set: it says " + format_time(now),
          "set it; until then events are delivered in order, but carry this time, and their ages are not known"};
}

[[nodiscard]] inline Finding server_clock_finding(Timestamp server) {
  using Level = Finding::Level;
  constexpr Duration kClockSlack = std::chrono::seconds{5};
  if (server < kEarliestSetClock) return unset_clock_finding(server);
  const Duration offset = SystemClock{}.now() - server;
  const std::string seen = "this machine is " + std::to_string(std::chrono::abs(offset).count() / 1000) + " ms " +
                           (offset.count() >= 0 ? "ahead of" : "behind") + " the server";
  if (std::chrono::abs(offset) < kClockSlack) return {Level::ok, "clock", seen, {}};
  return {Level::warning, "clock", seen,
          "set the clocks; leases and due times follow the server's, so nothing is lost by it"};
}

/// `leaked`: the statement `count_expired` with its parameters.
[[nodiscard]] inline Finding lease_finding(Statements& statements, Statement& leaked) {
  using Level = Finding::Level;
  const std::int64_t leaseless = statements.integer(statements.text("count_leaseless"));
  if (leaseless != 0)
    return {Level::warning, "leases",
            std::to_string(leaseless) + " events are in progress without a lease: set by a foreign program",
            "a relay takes each back one lease after its last change; stop that program if it still sends events"};
  const std::int64_t expired = first_integer(leaked).value_or(0);
  if (expired == 0) return {Level::ok, "leases", "none has leaked", {}};
  return {Level::warning, "leases",
          std::to_string(expired) + " leases ran out over 5 minutes ago and nobody took the events back",
          "start a relay: it recovers them"};
}

[[nodiscard]] inline Finding index_finding(const std::vector<MissingPart>& missing) {
  if (missing.empty()) return {Finding::Level::ok, "indexes", "none is missing", {}};
  std::string names;
  for (const MissingPart& part : missing) names += (names.empty() ? "" : ", ") + part.name();
  if (!lacks_needed_part(missing))
    return {Finding::Level::ok, "indexes", "relays work without these, but let `waybill init` add them: " + names, {}};
  return {Finding::Level::error, "indexes", "missing: " + names,
          "run `waybill init`, which makes them, with --indexes as the store was made"};
}

}  // namespace waybill::backends
