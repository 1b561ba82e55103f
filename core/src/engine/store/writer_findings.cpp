// Fetches and logs the problems ("findings") that a store has detected in how applications write to its outbox.

#include "waybill/writer_findings.hpp"

#include "core/internal/store_services.hpp"
#include "waybill/error.hpp"

namespace waybill {

std::vector<Finding> writer_findings(IEventRepository& store) {
  try {
    return store.services().writer_findings();
  } catch (const StorageError& error) {
    if (error.code() != ErrorCode::denied) throw;
    return {};
  }
}

void log_writer_findings(IEventRepository& store, const LogSink& log) {
  if (!log) return;
  try {
    for (const Finding& finding : writer_findings(store))
      log(finding.level == Finding::Level::error ? LogLevel::error : LogLevel::warning,
          finding.detail + " -> " + finding.advice);
  } catch (const StorageError&) {
    // The findings are only advice, so a failure to read them must not keep a relay from starting.
  }
}

}  // namespace waybill
