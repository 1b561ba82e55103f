#pragma once
// Implements `recover=salvage`, which rebuilds a damaged SQLite file in place.
//
// A salvage takes the write lock, reads the file's pages itself, and builds a new database (the draft) from everything
// that is readable. It keeps a copy of the damaged file, and then writes the draft over the file in one transaction.

#include <string>

#include "sqlite/recovery/sqlite_damage.hpp"
#include "waybill/backends/sqlite.hpp"

namespace waybill::sqlite::salvage {

/// Returns the file in which a salvage builds the store. While it exists, `kept` may be incomplete.
[[nodiscard]] inline std::string draft_path_for(const std::string& kept) { return kept + "-draft"; }
/// Does the last step of a salvage, also of an interrupted one: it records the copy, and removes the draft.
void finish_salvage(const std::string& real_path, const std::string& kept);

struct SalvageResult {
  std::string loss_description;  ///< In words. Empty if there was nothing to mend after all, and the file is as it was.
  TableNames unrepairable_tables;  ///< As in SalvagePlan.
};

/// Thrown when a salvage has failed and the file is certain to be unchanged.
struct SalvageFailedError : StorageError {
  using StorageError::StorageError;
};

/// Copies the damaged file to `kept`, and replaces its content with all that can be read of it, in one transaction.
/// Programs that have the file open go on with the new content. `own` is a result of own_or_standard_tables(). Throws
/// SalvageFailedError, or another StorageError, after which the file has either its old content or the new.
[[nodiscard]] SalvageResult salvage_file(const SqliteOptions& options, const std::string& kept, const Damage& damage,
                                         const TableNames& own);

}  // namespace waybill::sqlite::salvage
