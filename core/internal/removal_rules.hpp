#pragma once
// Reads the store's rules for code that is about to purge or archive events. Removal can't be undone, so that code
// reads the rules before each step, and removes nothing if it can't be sure what they say.

#include <span>
#include <string>

#include "waybill/rules.hpp"

namespace waybill {

/// Unlike read_rules(), this never treats a failure to read as "no rules". Throws StorageError if the account may not
/// read them, if this release can't tell what they say of retention, or if a preset would purge the application's
/// table.
[[nodiscard]] StoreRules read_removal_rules(IEventRepository& store);

/// Returns the retention of a process on a store with these rules. For `named`, see ServiceOptions::named.
[[nodiscard]] Retention retention_by(const StoreRules& rules, Retention own, std::span<const std::string> named,
                                     const LogSink& log);

/// Throws ConfigError when the ages contradict each other.
void require_consistent(const Retention& retention);
/// Does the same, and also when the store's table does not allow them.
void check_retention(const Retention& retention, IEventRepository& store);

}  // namespace waybill
