#pragma once
// Reports the rows and changes of other programs that keep events from being delivered properly.

#include <vector>

#include "waybill/event_repository.hpp"
#include "waybill/telemetry.hpp"

namespace waybill {

/// Returns no findings if the store has no such check or its user lacks the rights. Throws any other StorageError.
[[nodiscard]] std::vector<Finding> writer_findings(IEventRepository& store);

/// Logs each finding with its advice, as a relay does at its start. `log` may be empty. It throws no StorageError,
/// since a store that can't be reached shows that at its next use.
void log_writer_findings(IEventRepository& store, const LogSink& log);

}  // namespace waybill
