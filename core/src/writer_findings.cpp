// Fetches and logs the problems ("findings") that a store has detected in how applications write to its outbox.

#include "waybill/writer_findings.hpp"

#include "waybill/error.hpp"
#include "waybill/store_care.hpp"

namespace waybill {

std::vector<Finding> writer_findings(IEventUpkeep& store) {
  try {
    IStoreMaintenance* maintenance = store.care();
    return maintenance != nullptr ? maintenance->writer_findings() : std::vector<Finding>{};
  } catch (const StorageError& error) {
    if (error.code() != ErrorCode::denied) throw;
    return {};
  }
}

void log_writer_findings(IEventUpkeep& store, const LogSink& log) {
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
