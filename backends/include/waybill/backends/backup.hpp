#pragma once
// A store as of one moment in a file, and back: see docs/backup.md. Errors: StorageError.

#include <cstdint>
#include <string>

namespace waybill {

struct SqliteOptions;
struct MysqlOptions;

struct BackupFile {
  std::string path{};
  bool replace{false};  ///< what is in the way: of a backup that file, of a restore a store that holds something
};

struct BackupFacts {
  std::string taken{};      ///< as format_time(); empty: a copy that waybill did not make
  std::uint64_t events{0};  ///< of waybill's tables and the chosen one, archived ones too
  std::string set_aside{};  ///< where a restore has left the SQLite file that it replaced
};

/// While others write. The file gets its name when it is complete and on the disk.
BackupFacts back_up(const SqliteOptions& store, const BackupFile& file);
BackupFacts back_up(const MysqlOptions& store, const BackupFile& file);
/// All or nothing. Nobody else may use the store; of a SQLite file that is checked.
BackupFacts restore(const SqliteOptions& store, const BackupFile& file);
BackupFacts restore(const MysqlOptions& store, const BackupFile& file);

}  // namespace waybill
