// Implements `recover=salvage`, which repairs a damaged SQLite file in place. It builds a new database (the "draft")
// from everything that is readable, keeps a copy of the damaged file, and then writes the draft over the file in one
// transaction.
//
// `kept` is the path of that copy, `PATH.corrupt-N`. The draft is `PATH.corrupt-N-draft` and is removed last, so a
// draft that is left over tells the next opening that a salvage was interrupted. `own` has the names of Waybill's
// tables.

#include "features/salvage/sqlite_salvage.hpp"

#include <fcntl.h>
#include <sqlite3.h>
#include <unistd.h>

#include <filesystem>

#include "common/file_descriptor.hpp"
#include "core/internal/notes.hpp"
#include "features/backup/backups.hpp"
#include "features/salvage/sqlite_dependents.hpp"
#include "features/salvage/sqlite_rebuild.hpp"
#include "features/salvage/sqlite_tree_copy.hpp"
#include "sql/counters.hpp"
#include "sql/schema/drift.hpp"
#include "sqlite/recovery/sqlite_kept_copies.hpp"
#include "sqlite/recovery/sqlite_losses.hpp"
#include "sqlite/recovery/sqlite_mark.hpp"
#include "sqlite/schema/sqlite_schema.hpp"
#include "sqlite/space/sqlite_reserve.hpp"
#include "sqlite/sqlite_errors.hpp"
#include "sqlite/sqlite_wal.hpp"

namespace waybill::sqlite::salvage {
namespace {

constexpr int kDiskBlockBytes = 4096;           // The kernel reads a file, or fails to, in such blocks.
constexpr std::int64_t kMinEventRowBytes = 50;  // The bytes of an event's row, at least.

/// A new file with the store's owner and mode.
class SiblingFile {
 public:
  SiblingFile(const std::string& store, std::string path)
      : path_(std::move(path)), file_(open_sidecar_file(store, path_.c_str() + store.size())) {
    if (!file_.is_open()) backends::throw_file_error("create", path_);
  }

  void write(std::string_view bytes) { backends::write_all(file_.get(), bytes, path_); }
  void sync() {
    if (::fsync(file_.get()) != 0) backends::throw_file_error("sync", path_);
    backends::sync_folder_of(path_);
  }

 private:
  std::string path_;
  backends::FileDescriptor file_;
};

/// Returns where the blocks begin that the disk can't read. The copy has zeros there.
std::vector<std::int64_t> copy_file(sqlite3_file* from, SiblingFile to) {
  std::vector<std::int64_t> unreadable;
  const std::int64_t size = size_of(from);
  for (std::int64_t at = 0; at < size; at += kDiskBlockBytes) {
    std::string block(static_cast<std::size_t>(std::min<std::int64_t>(kDiskBlockBytes, size - at)), '\0');
    if (from->pMethods->xRead(from, block.data(), static_cast<int>(block.size()), at) != SQLITE_OK) {
      block.assign(block.size(), '\0');
      unreadable.push_back(at);
    }
    to.write(block);
  }
  if (std::ssize(unreadable) * kDiskBlockBytes > size / 2 + kDiskBlockBytes)
    throw StorageError(ErrorCode::unavailable, "the disk can't read most of the file; check it and the kernel's log");
  to.sync();
  return unreadable;
}

// Replaces the content of the damaged file by the draft. Swapping the files would leave the application's open
// connections writing to the old one. SQLite's backup interface writes through the WAL or the journal instead, so those
// connections see the new content, and a power cut leaves either the old content or the new.
class InPlaceReplacement {
 public:
  InPlaceReplacement(std::string path, Duration busy_timeout)
      : path_(std::move(path)), busy_handler_(busy_timeout), damaged_db_(open_bare(path_)) {
    busy_handler_.install(damaged_db_.get());
    sqlite3_wal_autocheckpoint(damaged_db_.get(), 0);
    // With this setting, SQLite also reads a file that is shorter than its header says.
    sqlite3_db_config(damaged_db_.get(), SQLITE_DBCONFIG_WRITABLE_SCHEMA, 1, nullptr);
    // The first read opens the WAL, and rolls back what a power cut has left in a journal.
    const int code = sqlite3_exec(damaged_db_.get(), "SELECT count(*) FROM sqlite_schema; PRAGMA synchronous = FULL",
                                  nullptr, nullptr, nullptr);
    if (code != SQLITE_OK && code != SQLITE_CORRUPT && code != SQLITE_NOTADB && code != SQLITE_ERROR)
      throw_last_error(damaged_db_.get(), "open");
    file_ = open_file_of(damaged_db_.get(), SQLITE_FCNTL_FILE_POINTER);
    if (is_on_disk(path_ + "-wal")) wal_ = open_file_of(damaged_db_.get(), SQLITE_FCNTL_JOURNAL_POINTER);
  }

  [[nodiscard]] std::uint32_t page_size() const { return page_size_of(file_, path_ + "-wal"); }

  /// Returns what is committed. Before lock(), only the header's settings can be relied on.
  [[nodiscard]] RawFile read(std::uint32_t page_size) const { return {file_, page_size, wal_}; }

  /// Takes the write lock, by starting the backup with a step of no pages. `draft` must have its first page. If SQLite
  /// refuses the file because of its header, the second try tells it to treat the file as empty.
  void lock(sqlite3* draft) {
    int code = try_lock(draft);
    ignores_header_ = code == SQLITE_NOTADB || code == SQLITE_CORRUPT || code == SQLITE_READONLY;
    if (ignores_header_) code = try_lock(draft);
    if (code != SQLITE_OK) throw_error(code, "lock", sqlite3_errstr(code));
  }

  void copy_damaged_file_to(const std::string& kept) {
    if (wal_ != nullptr && size_of(wal_) != 0) copy_file(wal_, {path_, kept + "-wal"});
    // SQLite reads each page before it replaces it, and a disk makes a bad block good when all of it is written.
    const std::string zeros(kDiskBlockBytes, '\0');
    for (const std::int64_t at : copy_file(file_, {path_, kept}))
      file_->pMethods->xWrite(file_, zeros.data(), kDiskBlockBytes, at);
  }

  void commit() {
    if (const int code = sqlite3_backup_step(backup_.get(), -1); code != SQLITE_DONE)
      throw_error(code, "replace", sqlite3_errstr(code));
    backup_.reset();
    if (!ignores_header_) return;
    // Other connections reload the schema only when its version changes. The backup adds 1 to the old version, but with
    // the header ignored that counts as 0. They may well have cached the version 1, which any copy of a database has,
    // so a random one is set.
    sqlite3_db_config(damaged_db_.get(), SQLITE_DBCONFIG_RESET_DATABASE, 0, nullptr);
    std::uint32_t version = 0;
    sqlite3_randomness(sizeof version, &version);
    const std::string pragma = "PRAGMA schema_version = " + std::to_string(version / 4 + 2);
    sqlite3_exec(damaged_db_.get(), pragma.c_str(), nullptr, nullptr, nullptr);
  }

 private:
  int try_lock(sqlite3* draft) {
    backup_.reset();
    sqlite3_db_config(damaged_db_.get(), SQLITE_DBCONFIG_RESET_DATABASE, ignores_header_ ? 1 : 0, nullptr);
    backup_.reset(sqlite3_backup_init(damaged_db_.get(), "main", draft, "main"));
    return backup_ == nullptr ? sqlite3_errcode(damaged_db_.get()) : sqlite3_backup_step(backup_.get(), 0);
  }

  std::string path_;
  BusyHandler busy_handler_;
  BareHandle damaged_db_;
  sqlite3_file* file_{nullptr};
  sqlite3_file* wal_{nullptr};
  bool ignores_header_{false};
  std::unique_ptr<sqlite3_backup, decltype(&sqlite3_backup_finish)> backup_{nullptr, &sqlite3_backup_finish};
};

void execute(sqlite3* draft, const std::string& sql) { driver_of(draft).execute(sql, "rebuild"); }

/// Setting user_version writes the first page, without which the backup would finish at its first step.
void initialize_draft(sqlite3* draft, std::uint32_t page_size, const FileHeader& header) {
  const char* encoding = header.encoding == SQLITE_UTF8 ? "8" : header.encoding == SQLITE_UTF16LE ? "16le" : "16be";
  execute(draft, "PRAGMA page_size = " + std::to_string(page_size));
  auto reserved = static_cast<int>(header.reserved_bytes_per_page);
  sqlite3_file_control(draft, "main", SQLITE_FCNTL_RESERVE_BYTES, &reserved);
  execute(draft, std::string("PRAGMA encoding = 'UTF-") + encoding +
                     "'; PRAGMA journal_mode = MEMORY; PRAGMA synchronous = OFF; PRAGMA auto_vacuum = " +
                     std::to_string(header.auto_vacuum) +
                     "; PRAGMA cache_size = -1024; PRAGMA foreign_keys = OFF; PRAGMA ignore_check_constraints = ON; "
                     "PRAGMA user_version = 0");
}

/// Copies the pages of the intact tables, rebuilds the others from their rows, and returns what was lost.
LostRows::Summary fill_draft(sqlite3* handle, const RawFile& damaged, BtreeReader& reader, const SalvagePlan& plan,
                             const SqliteOptions& options) {
  const FileHeader& header = damaged.header();
  create_empty_trees_for_copy(handle, plan.definitions, plan.tables_to_copy);
  create_empty_trees_for_copy(handle, plan.definitions, plan.unrepairable_tables);
  copy_trees(damaged, handle, plan.definitions, plan.tables_to_copy);
  DraftDatabase draft(handle, header.encoding);
  LostRows lost(draft.statements(), options.clock->now(), plan.waybill_tables);
  execute(handle, "BEGIN; PRAGMA user_version = " + std::to_string(header.user_version) +
                      "; PRAGMA application_id = " + std::to_string(header.application_id));
  rebuild(damaged, reader, plan, draft, read_high_water_mark(real_path_of(options.path)), lost);
  std::set<std::string> event_tables{backends::kOutboxName, backends::kJobsName};
  if (options.table) event_tables.insert(options.table->table);
  const std::int64_t bytes =
      std::int64_t{header.page_count == 0 ? UINT32_MAX : header.page_count} * damaged.page_size();
  LostRows::Summary summary = lost.summary(event_tables, bytes / kMinEventRowBytes);
  if (!header.is_intact) summary.description += "; the header is lost, so user_version and application_id are 0";
  execute(handle, "COMMIT");
  summary.description += repair_dependent_objects(handle, summary.tables_lacking_rows, lost.may_lack_definitions);
  // These come last, because SQLite may move pages when it creates a table, and it can't move a broken one.
  copy_trees(damaged, handle, plan.definitions, plan.unrepairable_tables);
  return summary;
}

// Writes the report into the draft, so that a power cut can't separate the new content from its report.
void write_salvage_report(sqlite3* draft, const LostRows::Summary& summary, Timestamp now) {
  Statements statements(driver_of(draft));
  notes::kSalvaged.write(statements, format_time(now) + ": " + summary.description);
  backends::add_to_counter(statements, backends::kSalvageLostCounter, summary.lost_event_count);
  statements.named("set_counter").add(backends::kLastSalvageCounter, now).run();
  if (summary.lost_event_count > 0) record_gap_for_replay(statements, now);
}

/// Runs `init` on the draft, for what Waybill's own definitions and notes have lost.
void run_init_on_draft(SqliteOptions options, const std::string& draft) {
  options.path = draft;
  options.durability = Durability::normal;
  options.log = {};
  if (options.table) options.table->skip_existing = false;
  create_tables(options);
  // A draft that counts as damaged would be salvaged again and again, until the copies fill the disk.
  Connection connection(options);
  if (const auto damage = find_damage(connection.handle(), Check::all_tables); damage && damage->is_repairable)
    throw StorageError(ErrorCode::corrupt, "what was rebuilt is damaged too: " + damage->description);
}

void remove_files(const std::string& name) {
  for (const char* suffix : {"-wal", "-shm", "-journal", ""}) ::unlink((name + suffix).c_str());
}

/// The kept copy, the draft, and the WAL or journal through which the draft goes. Each is as large as the store.
std::int64_t disk_bytes_needed(const std::string& path) {
  constexpr std::int64_t kEmptyStore = 256 << 10;
  const std::int64_t size = length_of(path) + length_of(path + "-wal");
  return size + (std::max(size, kEmptyStore) * 9 / 4);
}

/// Plans the salvage from a new inspection, because the first one ran without the lock. Of the first one's results,
/// only the damage in Waybill's own tables is kept, since a check of the pages can't see wrong rows.
SalvagePlan plan_under_lock(const RawFile& file, BtreeReader& reader, const Damage& damage, const TableNames& own) {
  PageCheckResult found = inspect_pages(file, reader, nullptr);
  for (const std::string& table : damage.broken_tables)
    if (own.contains(table)) found.broken_tables.insert(table);
  found.is_file_broken = found.is_file_broken || found.definitions.all.empty();
  return plan_salvage(found, own);
}

/// Sets `may_be_replaced` just before the commit. If it throws while that is still false, the file has its old content.
SalvageResult build_draft_and_replace(const SqliteOptions& options, const std::string& kept, const Damage& damage,
                                      const TableNames& own, bool& may_be_replaced) {
  const std::string path = real_path_of(options.path);
  SiblingFile(path, draft_path_for(kept)).sync();
  const BareHandle draft = open_bare(draft_path_for(kept));
  InPlaceReplacement replacement(path, options.busy_timeout);
  std::uint32_t page_size = replacement.page_size();
  if (page_size == 0) page_size = options.profile == SqliteProfile::device ? 512 : 4096;
  initialize_draft(draft.get(), page_size, replacement.read(page_size).header());
  replacement.lock(draft.get());
  const RawFile damaged = replacement.read(page_size);
  BtreeReader reader(damaged);
  const SalvagePlan plan = plan_under_lock(damaged, reader, damage, own);
  if (!plan.repairs_anything) return {{}, plan.unrepairable_tables};
  LostRows::Summary summary = fill_draft(draft.get(), damaged, reader, plan, options);
  summary.description += "; the damaged file is kept as '" + std::filesystem::path(kept).filename().string() + "'";
  run_init_on_draft(options, draft_path_for(kept));
  write_salvage_report(draft.get(), summary, options.clock->now());
  replacement.copy_damaged_file_to(kept);
  may_be_replaced = true;
  replacement.commit();
  return {summary.description, plan.unrepairable_tables};
}

}  // namespace

void finish_salvage(const std::string& real_path, const std::string& kept) {
  if (is_on_disk(kept)) record_damaged_file_copy(real_path, kept);
  remove_files(draft_path_for(kept));
}

SalvageResult salvage_file(const SqliteOptions& options, const std::string& kept, const Damage& damage,
                           const TableNames& own) {
  const std::string refusal = "'" + options.path + "' is damaged and stays as it is, because ";
  if (!damage.is_repairable)
    throw SalvageFailedError(ErrorCode::corrupt, refusal + describe_unrepairable_tables(damage.unrepairable_tables) +
                                                     " (" + damage.description + ")");
  const std::string path = real_path_of(options.path);
  remove_files(kept);  // An interrupted salvage may have left half a copy and a draft.
  remove_files(draft_path_for(kept));
  const std::int64_t needed = disk_bytes_needed(path);
  bool may_be_replaced = false;
  try {
    delete_copies_to_free_bytes(path, needed - free_bytes_including_reserve(path));
    // Trying would fill the disk for other programs, too.
    if (free_bytes_including_reserve(path) < needed) throw StorageError(ErrorCode::full, "no room");
    release_reserve(path, needed);
    SalvageResult salvaged = build_draft_and_replace(options, kept, damage, own, may_be_replaced);
    finish_salvage(path, kept);
    return salvaged;
  } catch (const StorageError& error) {
    const bool is_full = error.code() == ErrorCode::full;
    if (!is_full && may_be_replaced) throw;  // The draft stays, so that the next opening finds out.
    remove_files(kept);
    remove_files(draft_path_for(kept));
    const std::string why = is_full ? "that needs " + std::to_string((needed >> 10) + 1) + " KiB on its disk, and " +
                                          std::to_string(free_bytes_including_reserve(path) >> 10) + " KiB are free"
                                    : error.what();
    throw SalvageFailedError(error.code(), refusal + "it can't be salvaged: " + why);
  }
}

}  // namespace waybill::sqlite::salvage
