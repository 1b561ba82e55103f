#pragma once
// Backup and restore of a store. docs/operating/backup.md describes the file formats and what a restore means for
// delivery.

#include <cstdint>
#include <string>

#include "waybill/detail/cxx20.hpp"

namespace waybill {

struct SqliteOptions;
struct MysqlOptions;
struct PostgresOptions;

struct BackupFile {
  std::string path{};
  bool replace{false};  ///< Allows back_up() to replace an existing file, and restore() an existing store.
};

struct BackupFacts {
  std::string taken{};      ///< The time of the backup in RFC 3339, or empty for a copy made by another tool.
  std::uint64_t events{0};  ///< The events in waybill's tables, their archives and the adopted table, if any.
  std::string set_aside{};  ///< The new path of the SQLite file that restore() replaced, or empty.
};

/// Writes a consistent snapshot of the store to `file.path`, while producers and relays keep running. The file appears
/// under that name only once it is complete and synced. Throws StorageError: `invalid` if the file exists and
/// `file.replace` is false, `schema` if the tables are missing, `full` if the disk is full.
BackupFacts back_up(const SqliteOptions& store, const BackupFile& file);
BackupFacts back_up(const MysqlOptions& store, const BackupFile& file);
BackupFacts back_up(const PostgresOptions& store, const BackupFile& file);
/// Replaces the store's contents with the backup, completely or not at all. Stop all users of the store first.
/// Throws StorageError `busy` if a SQLite file is open or a relay runs on a server's store, `corrupt` for a damaged
/// backup, and `invalid` if `file.replace` is false and the SQLite file exists or a server's tables have rows.
BackupFacts restore(const SqliteOptions& store, const BackupFile& file);
BackupFacts restore(const MysqlOptions& store, const BackupFile& file);
BackupFacts restore(const PostgresOptions& store, const BackupFile& file);

}  // namespace waybill
