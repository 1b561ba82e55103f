#pragma once
// The rules of a SQLite file as options of a store or an outbox.

#include "common/rules/option_rules.hpp"
#include "waybill/backends/sqlite.hpp"

namespace waybill::sqlite {

[[nodiscard]] backends::OptionRules option_rules(const SqliteOptions& options);
/// Returns the options with the values of OptionRules::values_by().
[[nodiscard]] SqliteOptions with_values(SqliteOptions options, const RuleValues& values);

// The rule `recover` is needed when the file can't be read, and a salvage may lose any note. So a store with that rule
// has a copy of its rules in `PATH-rules`. The note counts wherever there is one.

/// Returns no rules if there is no copy, or no store to which it could belong.
[[nodiscard]] StoreRules read_copy_of_rules(const SqliteOptions& options);
/// Writes or removes the copy. A failure is no reason to fail an opening, and the next one tries again.
void keep_copy_of_rules(const SqliteOptions& options, const StoreRules& rules);

/// Returns the rules of the store's note. Without one it returns their copy, because a salvage may have lost the note.
[[nodiscard]] StoreRules rules_in(const std::optional<std::string>& note, const SqliteOptions& options);

}  // namespace waybill::sqlite
