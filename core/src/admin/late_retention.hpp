#pragma once
// Judges retention by its result.
//
// Maintenance can stop for many reasons: a missing privilege, a foreign key, a column that the archive lacks, or no
// process that runs it. Some leave no error anywhere, and an error may be harmless because another process does the
// work. So the verdict asks whether events are still there that should be long gone. The last error only explains that.

#include <optional>
#include <string_view>

#include "waybill/health.hpp"
#include "waybill/janitor.hpp"

namespace waybill::admin {

/// Records why a pass with this retention has failed, for find_late_retention(). A failure to do so is ignored.
void note_failed_pass(IEventRepository& store, const Retention& retention, std::string_view error);

/// Returns the problem `retention`, if the store has it. Throws StorageError.
[[nodiscard]] std::optional<Problem> find_late_retention(IEventRepository& store, const StoreRules& rules,
                                                         Timestamp now);

}  // namespace waybill::admin
