// Detects and reports events that a SQLite store has lost, for example in a power cut. It compares the file's highest
// event id with the high-water mark in `PATH-mark`. With synchronous=normal it also records the kernel's boot id, to
// notice that the machine has stopped while the file was open.

#include "sqlite/recovery/sqlite_losses.hpp"

#include <fstream>

#include "core/internal/notes.hpp"
#include "features/backup/backups.hpp"
#include "features/backup/sqlite_backup.hpp"
#include "sql/counters.hpp"
#include "sql/positions.hpp"
#include "sqlite/schema/sqlite_shape.hpp"
#include "waybill_sql_sqlite.hpp"

namespace waybill::sqlite {
namespace {

namespace texts = sql::sqlite;

std::string describe_missing_ids(std::int64_t first, std::int64_t last) {
  return "events are missing, those with the ids " + std::to_string(first) + " to " + std::to_string(last);
}

/// Describes the events that are or may be lost. Returns an empty text if there is no sign of a loss.
///
/// Events are lost if the mark is above the file's highest id. That proves nothing for a backup, or for a table that
/// has lost its AUTOINCREMENT. Events may be lost if the file was not closed (it still had a WAL), and the recorded
/// boot id is that of an earlier boot.
std::string describe_possible_losses(Store& store) {
  const std::int64_t last = store.guarded("look for losses", [&] { return last_event_id(store.rows()); });
  const std::int64_t known = store.session().high_water_mark.value();
  if (known > last && !backup_time(store.rows()) && outbox_has_autoincrement(store.rows()))
    return describe_missing_ids(last + 1, known) + ": the file lost its WAL or its end, or is an older copy";
  if (!store.session().had_wal_at_open ||
      notes::kBoot.find(store).value_or(store.options().boot_id) == store.options().boot_id)
    return {};
  return "the machine stopped while the file was in use with synchronous=normal: what was committed last may be "
         "missing";
}

/// Records the current boot id if this store leaves commits unsynced, and otherwise removes that of an earlier boot.
void record_boot_id(Store& store) {
  const std::optional<std::string> noted = notes::kBoot.find(store);
  if (noted == store.options().boot_id) return;
  if (store.options().durability == Durability::normal) {
    // The boot id is synced, or the power cut that it is meant to reveal could lose it too.
    store.connection().set_durability(Durability::full);
    notes::kBoot.write(store, store.options().boot_id);
    store.connection().set_durability(store.options().durability);
  } else if (noted) {
    // The entry is removed only if no other process has replaced it meanwhile.
    store.erase_note_if_unchanged(notes::kBoot, *noted);
  }
}

}  // namespace

std::string kernel_boot_id() {
  std::string id;
  std::getline(std::ifstream("/proc/sys/kernel/random/boot_id"), id);
  return id;
}

std::int64_t last_event_id(Statements& statements) {
  return first_integer(statements.get(texts::last_event_id).add(backends::kOutboxName)).value_or(0);
}

// notes::kGone is the last replay position whose event has been removed. Moving it past all existing positions makes a
// replay tell each subscriber that it may have missed events.
void record_gap_for_replay(Statements& statements, Timestamp now) {
  if (const std::optional<Timestamp> last = backends::last_position_time(statements))
    notes::kGone.write(statements, Position{std::max(now, *last + Duration{1}), 0});
}

// A store that can't be written now, because of a full disk or a lock, still opens. The next process to open it then
// reports the loss again.
void report_losses(Store& store, const Recovery& recovery) {
  std::string found = recovery.last_event_id > 0 ? describe_missing_ids(1, recovery.last_event_id) +
                                                       ": the file was emptied or damaged, and ids begin at 1 again"
                                                 : describe_possible_losses(store);
  if (!recovery.wal_loss_description.empty())
    found = recovery.wal_loss_description + (found.empty() ? "" : "; ") + found;
  if (!found.empty() && store.options().log)
    store.options().log(LogLevel::error, "'" + store.options().path + "': " + found);
  try {
    if (!found.empty()) {
      notes::kLosses.write(store, format_time(store.now()) + ": " + found);
      store.write("note", [&] { record_gap_for_replay(store.connection().statements(), store.now()); });
      store.session().high_water_mark.set(last_event_id(store.rows()));
    }
    activate_restored_backup(store);
    record_boot_id(store);
  } catch (const StorageError&) {
  }
}

Finding loss_finding(Store& store) {
  if (const auto taken = backup_time(store.rows()))
    return {Finding::Level::ok, "losses", "this file is the backup of " + *taken + ", and lacks what came later", {}};
  std::string found = describe_possible_losses(store);
  if (found.empty())
    found = recent_note(store.rows(), note_name(store.table(), notes::kLosses), store.now()).value_or("");
  if (found.empty()) return {Finding::Level::ok, "losses", "none are known", {}};
  return {Finding::Level::warning, "losses", found,
          "put again what producers still have of that time: what is there counts as duplicate"};
}

}  // namespace waybill::sqlite
