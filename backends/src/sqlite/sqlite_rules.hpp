#pragma once
// Converts between SqliteOptions and the rules of a SQLite file, which are the settings that are kept in the store
// itself (docs/concepts/rules.md). sql/option_rules.hpp has the part that all databases share.

#include "sql/option_rules.hpp"
#include "waybill/backends/sqlite.hpp"

namespace waybill::sqlite {

[[nodiscard]] backends::OptionRules option_rules(const SqliteOptions& options);
/// Returns the options with the values of OptionRules::values_by().
[[nodiscard]] SqliteOptions with_values(SqliteOptions options, const RuleValues& values);

// The rule `recover` is needed exactly when the file can't be read, and a salvage may lose any note. So a
// store with that rule keeps a copy of its rules in the file `PATH-rules`. The entry in the store takes precedence.

/// Returns no rules if there is no copy, or no store to which it could belong.
[[nodiscard]] StoreRules read_copy_of_rules(const SqliteOptions& options);
/// Writes or removes the copy. A failure is no reason to fail an opening, and the next one tries again.
void write_copy_of_rules(const SqliteOptions& options, const StoreRules& rules);

/// Returns the rules of the store's note. Without one it returns their copy, because a salvage may have lost the note.
[[nodiscard]] StoreRules rules_in(const std::optional<std::string>& note, const SqliteOptions& options);

}  // namespace waybill::sqlite
