// Implements the option `recover` for a SQLite store. Under a lock on the store's folder, it checks the file for
// damage. It then either salvages the file (rebuilds it from what can be read), or quarantines it (renames it to
// `PATH.corrupt-N` and starts a fresh store). See docs/operating/sqlite-recovery.md.
//
// A salvage keeps a copy of the damaged file as `PATH.corrupt-N` too, and builds the new content in
// `PATH.corrupt-N-draft`. A draft that is left over therefore shows that a salvage was interrupted. The "mark" is the
// file `PATH-mark`, which holds the highest event id that the store has had.

#include "sqlite/recovery/sqlite_recovery.hpp"

#include <fcntl.h>
#include <sys/file.h>
#include <unistd.h>

#include <cerrno>
#include <climits>
#include <cstring>
#include <filesystem>

#include "common/file_descriptor.hpp"
#include "core/internal/text.hpp"
#include "features/salvage/sqlite_plan.hpp"
#include "features/salvage/sqlite_salvage.hpp"
#include "sqlite/recovery/sqlite_damage.hpp"
#include "sqlite/recovery/sqlite_mark.hpp"
#include "sqlite/recovery/sqlite_wal_damage.hpp"
#include "sqlite/sqlite_connection.hpp"

namespace waybill::sqlite {
namespace {

namespace fs = std::filesystem;

/// Locks the folder until `opened` is closed. Without the lock two processes could both replace the damaged file, and
/// the second would replace the sound one.
void lock_folder(const backends::FileDescriptor& opened, const fs::path& folder) {
  if (opened.is_open() && ::flock(opened.get(), LOCK_EX) == 0) return;
  const std::string why = std::strerror(errno);
  throw StorageError(ErrorCode::unavailable, "lock '" + folder.string() + "': " + why);
}

struct DamageCheckResult {
  std::optional<Damage> damage;
  bool is_empty{false};         ///< The file is whole, and has no tables.
  TableNames waybill_tables{};  ///< Only set with damage.
};

/// Checks as much of the file as the suspicion calls for: all of it after damage was seen, Waybill's own tables after
/// an unclean stop, and otherwise only the header and the definitions. A WAL is no sign of an unclean stop while
/// another program has the file open.
DamageCheckResult check_for_damage(const SqliteOptions& options, DamageSuspicion suspicion) {
  const std::string path = real_path_of(options.path);
  BusyHandler busy(options.busy_timeout);
  const BareHandle handle = open_bare(path);
  sqlite3* db = handle.get();
  busy.install(db);
  Check check = suspicion == DamageSuspicion::not_closed_cleanly && !is_open_elsewhere(path, 1) ? Check::own_tables
                                                                                                : Check::definitions;
  if (suspicion == DamageSuspicion::damage) check = options.salvage ? Check::thorough : Check::all_tables;
  std::optional<Damage> damage = find_damage(db, check);
  if (!damage) {
    const auto is_empty = [&] { return Statements(driver_of(db)).integer("SELECT count(*) FROM sqlite_schema") == 0; };
    return {std::nullopt, backends::tolerating({ErrorCode::corrupt, ErrorCode::schema}, is_empty)};
  }
  if (!salvage::resembles_a_database(open_file_of(db, SQLITE_FCNTL_FILE_POINTER)))
    throw StorageError(ErrorCode::corrupt, "'" + options.path +
                                               "' stays as it is: no page of it is recognised, so it may be encrypted "
                                               "or another program's. Name another file, or move this one away and "
                                               "run `waybill init`");
  return {std::move(damage), false, own_or_standard_tables(db)};
}

std::string corrupt_file_name(const std::string& path, int number) {
  return path + ".corrupt-" + std::to_string(number);
}

/// Returns the highest N among the files `PATH.corrupt-N`, where earlier ones may have been deleted. A draft counts
/// too, since an interrupted salvage may not have made its copy yet.
int last_corrupt_file_number(const std::string& path) {
  const std::string prefix = fs::path(path).filename().string() + ".corrupt-";
  int last = 0;
  std::error_code unreadable;
  for (const fs::directory_entry& entry : fs::directory_iterator(fs::path(path).parent_path(), unreadable)) {
    const std::string name = entry.path().filename();
    if (!name.starts_with(prefix)) continue;
    const std::string_view rest = std::string_view(name).substr(prefix.size());
    const int number = detail::parse_number<int>(rest.substr(0, rest.find("-draft"))).value_or(0);
    if (number < INT_MAX) last = std::max(last, number);
  }
  return last;
}

void rename_store_files(const std::string& path, const std::string& name) {
  fs::rename(path, name);
  for (const char* suffix : {"-wal", "-shm", "-mark"})
    if (fs::exists(path + suffix)) fs::rename(path + suffix, name + suffix);
}

/// Records damage that stays, and throws it unless Waybill's own tables and the free pages are whole.
void record_remaining_damage(const SqliteOptions& options, const std::string& path, const StorageError& damage) {
  BusyHandler busy(options.busy_timeout);
  const BareHandle handle = open_bare(path);
  busy.install(handle.get());
  const bool goes_on = !find_damage(handle.get(), Check::own_tables);
  const std::string words = std::string(damage.what()) + (goes_on ? "; delivery goes on" : "");
  write_damage_report(path, words);
  if (!goes_on) throw StorageError(damage.code(), words);
  if (options.log) options.log(LogLevel::error, words);
}

/// Salvages the file if it is damaged, or is empty although the mark shows that it had events. `last` is the highest N
/// of `PATH.corrupt-N` so far, which an interrupted salvage uses again. Returns true if the file has no tables and
/// never had events, so that the caller has to create the store.
bool salvage_if_damaged(const SqliteOptions& options, const std::string& path, int last, DamageSuspicion suspicion) {
  const bool was_interrupted = is_on_disk(salvage::draft_path_for(corrupt_file_name(path, last)));
  const std::string kept = corrupt_file_name(path, was_interrupted ? last : last + 1);
  if (was_interrupted) suspicion = DamageSuspicion::damage;
  DamageCheckResult verdict = check_for_damage(options, suspicion);
  if (verdict.is_empty && read_high_water_mark(path) != 0)
    verdict = {Damage{"the file is empty"}, false, standard_tables()};
  if (was_interrupted && (!verdict.damage || !verdict.damage->is_repairable)) salvage::finish_salvage(path, kept);
  if (!verdict.damage) {
    if (suspicion == DamageSuspicion::damage) write_damage_report(path, {});
    return verdict.is_empty;
  }
  std::optional<StorageError> remaining;
  try {
    const salvage::SalvageResult salvaged =
        salvage::salvage_file(options, kept, *verdict.damage, verdict.waybill_tables);
    if (options.log && !salvaged.loss_description.empty())
      options.log(LogLevel::error, "'" + options.path + "' was damaged, and is salvaged: " + salvaged.loss_description);
    if (!salvaged.unrepairable_tables.empty())
      remaining.emplace(ErrorCode::corrupt, "'" + options.path + "' is still damaged: " +
                                                salvage::describe_unrepairable_tables(salvaged.unrepairable_tables));
  } catch (const salvage::SalvageFailedError& error) {
    if (error.code() == ErrorCode::busy) throw;
    remaining.emplace(error.code(), error.what());
  }
  if (remaining)
    record_remaining_damage(options, path, *remaining);
  else
    write_damage_report(path, {});
  return false;
}

}  // namespace

Recovery recover_if_damaged(const SqliteOptions& options, DamageSuspicion suspicion,
                            const std::function<void(bool is_first)>& start_fresh) {
  const std::string path = real_path_of(options.path);
  const fs::path folder = fs::absolute(path).parent_path();
  if (!fs::is_directory(folder)) return {};
  const backends::FileDescriptor opened(::open(folder.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  lock_folder(opened, folder);
  const int last = last_corrupt_file_number(path);
  Recovery recovery;
  if (options.salvage) {
    recovery.wal_loss_description = save_copy_of_damaged_wal(path);
    if (fs::exists(path) && salvage_if_damaged(options, path, last, suspicion)) start_fresh(true);
    return recovery;
  }
  // The rest is the quarantine. A file that is missing although a `PATH.corrupt-N` exists was moved away by a recovery
  // that did not get to start the fresh store.
  recovery.last_event_id = read_high_water_mark(path);
  if (!fs::exists(path)) {
    if (last == 0) return {};  // There never was a store.
    recovery.damaged_file_path = corrupt_file_name(path, last);
    if (recovery.last_event_id == 0) recovery.last_event_id = read_high_water_mark(recovery.damaged_file_path);
  } else {
    const DamageCheckResult verdict = check_for_damage(options, suspicion);
    if (!verdict.damage && !verdict.is_empty) return {};
    if (verdict.damage) {
      recovery.damaged_file_path = corrupt_file_name(path, last + 1);
      rename_store_files(path, recovery.damaged_file_path);
    }
  }
  start_fresh(recovery.damaged_file_path.empty() && recovery.last_event_id == 0);
  recovery.started_fresh_store = true;
  return recovery;
}

}  // namespace waybill::sqlite
