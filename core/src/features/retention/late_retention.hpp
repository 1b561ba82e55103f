#pragma once
// Detects that retention has stopped working, for the health verdict.
//
// Maintenance can stop for many reasons: a missing privilege, a foreign key, a column that the archive lacks, or no
// process that runs it. Reporting the errors of passes would not be enough. Some causes leave no error anywhere, and an
// error may be harmless because another process does the work. So the verdict checks the result instead: whether events
// are still there that should be long gone. The last error serves only to explain such a finding.

#include <optional>
#include <string_view>

#include "waybill/health.hpp"
#include "waybill/janitor.hpp"

namespace waybill::admin {

/// Records why a pass with this retention has failed, for find_overdue_retention(). A failure to do so is ignored.
void record_maintenance_failure(IEventRepository& store, const Retention& retention, std::string_view error);

/// Returns the problem `retention`, if the store has it. Throws StorageError.
[[nodiscard]] std::optional<Problem> find_overdue_retention(IEventRepository& store, const StoreRules& rules,
                                                            Timestamp now);

}  // namespace waybill::admin
