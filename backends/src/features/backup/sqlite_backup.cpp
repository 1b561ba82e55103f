// Backs up and restores a SQLite store, with SQLite's online backup interface.
//
// A backup carries notes::kBackup with the time at which it was taken. The note is removed when the
// file is first opened for writing, which also covers a backup that was put in place by hand. The "mark" is the file
// `PATH-mark` beside the store, which holds the highest event id that the store has had. A "draft" is the temporary
// file that is written first, and gets its final name from commit().

#include "features/backup/sqlite_backup.hpp"

#include <sys/stat.h>
#include <unistd.h>

#include <cstdio>
#include <filesystem>

#include "core/internal/notes.hpp"
#include "features/backup/backups.hpp"
#include "sqlite/recovery/sqlite_damage.hpp"
#include "sqlite/recovery/sqlite_losses.hpp"
#include "sqlite/recovery/sqlite_mark.hpp"
#include "sqlite/sqlite_errors.hpp"

namespace waybill::sqlite {
namespace {

/// Throws `invalid` if `file` is the store itself, or one of the files that belong to it.
void require_not_a_store_file(const std::string& store, const std::string& file) {
  std::error_code ignored;
  for (const char* suffix : {"", "-wal", "-shm", "-journal", "-mark", "-reserve", "-rules", "-damage", "-copies"})
    if (const std::string own = real_path_of(store) + suffix;
        own == real_path_of(file) || std::filesystem::equivalent(own, file, ignored))
      throw StorageError(ErrorCode::invalid, "'" + file + "' is a file of the store itself");
}

/// Copies a store, checks the copy, and marks it as a backup from the time `taken`, unless it is one already.
BackupFacts copy_store(SqliteOptions from, const std::string& to, const std::string& taken) {
  from.mode = OpenMode::read_only;
  Connection source(from);
  if (!has_table(source.statements(), "waybill_note"))
    throw StorageError(ErrorCode::schema, "'" + from.path + "' has no waybill tables");
  (void)known_version(source.statements(), "'" + from.path + "'");
  const BareHandle copy = open_bare(to);
  Statements statements(driver_of(copy.get()));
  const std::string doing = "copy '" + from.path + "'";
  statements.driver().execute("PRAGMA journal_mode = OFF; PRAGMA synchronous = OFF", doing);  // commit() syncs it.
  sqlite3_backup* backup = sqlite3_backup_init(copy.get(), "main", source.handle(), "main");
  if (backup == nullptr) throw_last_error(copy.get(), doing);
  // One step copies one snapshot. With several steps, every commit between them would restart the copy.
  const int code = sqlite3_backup_step(backup, -1);
  sqlite3_backup_finish(backup);
  if (code != SQLITE_DONE) throw_error(code, doing, sqlite3_errstr(code));
  // Without a WAL the backup stays one file, whoever reads it.
  statements.driver().execute("SELECT count(*) FROM sqlite_schema; PRAGMA journal_mode = DELETE", doing);
  if (const std::optional<Damage> damage = find_damage(copy.get(), Check::thorough))
    throw StorageError(ErrorCode::corrupt, "'" + from.path + "' is damaged: " + damage->description);
  notes::kBackup.add(statements, taken);
  return {backup_time(statements).value_or(""), count_stored_events(statements, from.table), {}};
}

/// Throws `busy` if a program has the file open. Closing the handle moves a leftover WAL into the file.
void require_not_open_elsewhere(const std::string& path) {
  const BareHandle handle = open_bare(path);
  // The result is ignored, since the file may be damaged.
  sqlite3_exec(handle.get(), "SELECT count(*) FROM sqlite_schema", nullptr, nullptr, nullptr);
  if (is_open_elsewhere(path, 1))
    throw StorageError(
        ErrorCode::busy,
        "'" + path + "' is in use: stop relays, `waybill serve` and every other program that has it open");
}

/// Gives the draft the owner and mode of the old file, or else of its mark file or its folder. A folder's mode gives
/// the group access only if the folder is setgid and not sticky. Only root changes the owner.
void inherit_owner_and_mode(const std::string& path, const std::string& draft) {
  struct stat model {};
  if (::stat(path.c_str(), &model) != 0 && ::stat((path + "-mark").c_str(), &model) != 0) {
    if (::stat(std::filesystem::path(path).parent_path().c_str(), &model) != 0) return;
    model.st_mode &= (model.st_mode & (S_ISGID | S_ISVTX)) == S_ISGID ? 0660U : 0600U;
  }
  [[maybe_unused]] const int given =
      ::chown(draft.c_str(), ::geteuid() == 0 ? model.st_uid : ::geteuid(), model.st_gid);
  ::chmod(draft.c_str(), model.st_mode & 0666U);
}

/// Keeps the old file as `PATH.replaced-N`, and returns that name, or an empty one if there was no file. Its WAL moves
/// too, or it would be replayed into the new file. The mark stays, so that the ids of the old store are not reused.
std::string rename_replaced_store(const std::string& path) {
  std::string name;
  for (int number = 1; name.empty() || is_on_disk(name) || is_on_disk(name + "-wal"); ++number)
    name = path + ".replaced-" + std::to_string(number);
  // A hard link keeps a store in place at every moment, but not every file system has links.
  const bool is_there = is_on_disk(path);
  if (is_there && ::link(path.c_str(), name.c_str()) != 0 && std::rename(path.c_str(), name.c_str()) != 0)
    backends::throw_file_error("move", path);
  for (const char* suffix : {"-wal", "-shm", "-journal"})
    if (is_on_disk(path + suffix) && std::rename((path + suffix).c_str(), (name + suffix).c_str()) != 0)
      backends::throw_file_error("move", path + suffix);
  return is_there ? name : std::string{};
}

/// A backup without rules would get those of the replaced store, as if damage had cost it its own (sqlite_rules.hpp).
void remove_copies_of_rules(const std::filesystem::path& path) {
  const std::string name = path.filename().string() + "-rules";
  std::error_code ignored;
  for (const auto& entry : std::filesystem::directory_iterator(path.parent_path(), ignored))
    if (const std::string other = entry.path().filename(); other == name || other.starts_with(name + "-"))
      if (StoreRules::from_note(read_small_file(entry.path())).find("recover") != nullptr)
        std::filesystem::remove(entry.path(), ignored);
}

}  // namespace

std::optional<std::string> backup_time(Statements& statements) { return notes::kBackup.find(statements); }

// Turns a backup into the store. If the mark knows higher ids than the backup, the sequence is raised past them, so
// that no new event gets the id of a lost one.
void activate_restored_backup(Store& store) {
  if (!backup_time(store.rows())) return;
  const std::string words = store.write("restore", [&]() -> std::string {
    Statements& statements = store.connection().statements();
    const std::optional<std::string> taken = backup_time(statements);
    if (!taken) return {};  // Another connection was first.
    statements.named("forget_note").add(notes::kBackup.name, *taken).run();
    backends::renumber_keys_after_restore(statements, store.now());
    const std::int64_t last = last_event_id(statements);
    const std::int64_t known = store.session().high_water_mark.value();
    if (known <= last) return record_restore(statements, store.now(), *taken);
    statements.driver().execute(
        "DELETE FROM sqlite_sequence WHERE name = 'biz_outbox_event'; "
        "INSERT INTO sqlite_sequence VALUES ('biz_outbox_event', " +
            std::to_string(known) + ")",
        "restore");
    return record_restore(
        statements, store.now(), *taken,
        ", which lacks the events with the ids " + std::to_string(last + 1) + " to " + std::to_string(known));
  });
  if (!words.empty() && store.options().log)
    store.options().log(LogLevel::warning, "'" + store.options().path + "' was " + words);
}

}  // namespace waybill::sqlite

namespace waybill {

BackupFacts back_up(const SqliteOptions& store, const BackupFile& file) {
  sqlite::require_not_a_store_file(store.path, file.path);
  backends::AtomicFileWriter draft(file);
  if (sqlite::is_on_disk(sqlite::real_path_of(file.path) + "-wal"))
    throw StorageError(ErrorCode::invalid,
                       "'" + file.path + "' has a WAL beside it, as a database in use has; choose another name");
  BackupFacts facts =
      sqlite::copy_store(store, draft.path(), format_time(store.clock ? store.clock->now() : SystemClock{}.now()));
  draft.commit();
  return facts;
}

BackupFacts restore(const SqliteOptions& store, const BackupFile& file) {
  sqlite::require_not_a_store_file(store.path, file.path);
  if (::access(file.path.c_str(), R_OK) != 0) backends::throw_file_error("read", file.path);
  const std::string path = sqlite::real_path_of(store.path);
  backends::AtomicFileWriter draft({path, file.replace});
  SqliteOptions options = store;
  options.path = file.path;
  BackupFacts facts = sqlite::copy_store(options, draft.path(), "");
  sqlite::inherit_owner_and_mode(path, draft.path());
  // Without `replace`, a store that has appeared meanwhile stays in its place, and commit() refuses.
  if (file.replace && sqlite::is_on_disk(path)) sqlite::require_not_open_elsewhere(path);
  if (file.replace || !sqlite::is_on_disk(path)) {
    facts.set_aside = sqlite::rename_replaced_store(path);
    sqlite::remove_copies_of_rules(path);
  }
  draft.commit();
  options.path = store.path;
  options.mode = OpenMode::create;  // The backup may have an older schema version.
  options.table.reset();
  (void)open_sqlite(options);
  return facts;
}

}  // namespace waybill
