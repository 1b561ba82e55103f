#pragma once
// The store's rules, for those who are about to purge or archive events. That can't be undone, so they read the rules
// before each step, and remove nothing while the rules are in doubt.

#include <span>
#include <string>

#include "waybill/janitor.hpp"
#include "waybill/rules.hpp"

namespace waybill {

/// Unlike read_rules(), it takes no failure for the absence of rules. Throws StorageError if the account may not read
/// them, if this release can't tell what they say of retention, or if a preset would purge the application's table.
[[nodiscard]] StoreRules read_removal_rules(IEventQueries& store);

/// Returns the retention of a process on a store with these rules. For `named`, see ServiceOptions::named.
[[nodiscard]] Retention retention_by(const StoreRules& rules, Retention own, std::span<const std::string> named,
                                     const LogSink& log);

}  // namespace waybill
