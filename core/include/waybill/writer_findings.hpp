#pragma once
// IStoreCare::writer_findings() of any store, for callers that have other work to do.

#include <vector>

#include "waybill/event_repository.hpp"
#include "waybill/telemetry.hpp"

namespace waybill {

/// None where the store can't tell, or where its user lacks the rights to ask. Throws other StorageErrors.
[[nodiscard]] std::vector<Finding> writer_findings(IEventUpkeep& store);

/// One line for each, with its cure, as a relay logs them at its start. `log` may be empty. Throws no StorageError: a
/// store that can't be asked shows that at its next use.
void log_writer_findings(IEventUpkeep& store, const LogSink& log);

}  // namespace waybill
