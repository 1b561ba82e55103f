// The checks that `waybill doctor` runs on a SQLite store: the library's version, the journal mode, indexes and query
// plans, the clock, damage, lost events and disk space. Each returns a Finding, with advice if something is wrong.

#include <sqlite3.h>
#include <sys/statvfs.h>

#include <filesystem>

#include "core/internal/notes.hpp"
#include "core/internal/quoting.hpp"
#include "features/backup/backups.hpp"
#include "features/backup/sqlite_backup.hpp"
#include "features/salvage/sqlite_plan.hpp"
#include "sql/findings.hpp"
#include "sqlite/recovery/sqlite_damage.hpp"
#include "sqlite/recovery/sqlite_losses.hpp"
#include "sqlite/schema/sqlite_schema.hpp"
#include "sqlite/schema/sqlite_shape.hpp"
#include "sqlite/sqlite_operations.hpp"
#include "sqlite/sqlite_types.hpp"
#include "waybill_sql_sqlite.hpp"

namespace waybill::sqlite {
namespace {

namespace texts = sql::sqlite;
using Level = Finding::Level;
using backends::checked;
using backends::index_finding;

constexpr Duration kLeakedLeaseAge = std::chrono::minutes{5};
constexpr Duration kMaxClockSkew = std::chrono::minutes{5};
constexpr std::uint64_t kLowDiskWarningBytes = 64U << 20;
constexpr std::uint64_t kLargeWalWarningBytes = 256U << 20;

// Debian 12 ships 3.40.1; the bug is in 3.7.0 to 3.51.2 and was fixed in some older branches too.
bool has_wal_reset_bug(int version) {
  return version >= 3007000 && version < 3051003 && version != 3044006 && version != 3050007;
}

Finding version_finding() {
  const std::string version = sqlite3_libversion();
  if (!has_wal_reset_bug(sqlite3_libversion_number())) return {Level::ok, "sqlite-version", version, {}};
  // Not a warning: it is the system's SQLite, and nobody could make the warning go away.
  return {Level::ok,
          "sqlite-version",
          version +
              ": waybill avoids its WAL reset bug (fixed in 3.51.3); other programs on this file need PRAGMA "
              "wal_autocheckpoint=0, or SqliteOutbox::configure",
          {}};
}

Finding journal_finding(Statements& statements, const Connection& connection) {
  if (connection.is_immutable())
    return {Level::warning, "journal-mode",
            "not known: the folder is read-only, so the store can be read but not written",
            "to put or relay, make the folder writable: SQLite keeps its WAL there"};
  const std::string mode = first_text(statements.get("PRAGMA journal_mode")).value_or("");
  if (mode == "wal" || backup_time(statements)) return {Level::ok, "journal-mode", mode, {}};
  return {Level::error, "journal-mode", mode + " instead of wal",
          "open the file once with `waybill init` while nobody else has it open"};
}

Finding vacuum_finding(Statements& statements, const std::string& path) {
  if (const std::int64_t mode = statements.integer("PRAGMA auto_vacuum"); mode != 0)
    return {Level::ok, "auto-vacuum", mode == 2 ? "incremental" : "full", {}};
  return {Level::warning, "auto-vacuum", "not incremental: purged space is used again, but the file never gets shorter",
          "once, with nobody on the file: sqlite3 " + shell_word(path) + " 'PRAGMA auto_vacuum=incremental; VACUUM;'"};
}

// The claim must search its three indexes; a scan would make it as slow as the table is long.
Finding claim_plan_finding(Statements& statements) {
  struct ExpectedQueryPlan {
    std::string_view text;
    std::string_view index;
  };
  for (const ExpectedQueryPlan& part : {ExpectedQueryPlan{texts::claim_retries, "idx_outbox_failed"},
                                        ExpectedQueryPlan{texts::claim_scheduled, "idx_outbox_new"},
                                        ExpectedQueryPlan{texts::claim_new, "idx_outbox_new"}}) {
    const auto plan = statements.prepare("EXPLAIN QUERY PLAN " + std::string(part.text), {{"what", "id"}});
    std::string seen;
    // Column 3 of a query plan describes one of its steps in words.
    for (const Query row(*plan); row->next();) seen += std::string(row->text(3)) + "; ";
    const std::string index = statements.texts().render(part.index);
    if (seen.find("SEARCH") == std::string::npos || seen.find(index) == std::string::npos ||
        seen.find("TEMP B-TREE") != std::string::npos)
      return {Level::error, "claim-plan", seen, "DROP INDEX IF EXISTS " + index + "; then run `waybill init`"};
  }
  return {
      Level::ok, "claim-plan", statements.texts().render("searches idx_outbox_failed and idx_outbox_new, no sort"), {}};
}

Finding order_index_finding(Statements& statements) {
  const bool there = has_index(statements, "idx_outbox_order");
  return {
      Level::ok, "order-index", there ? "there" : "not there; made when a relay with --order aggregate needs it", {}};
}

Finding clock_finding(Statements& statements, Timestamp now) {
  if (now < kEarliestSetClock) return backends::unset_clock_finding(now);
  const Query newest(statements.get(texts::newest_time));
  if (!newest->next() || newest->time(0) <= now + kMaxClockSkew) return {Level::ok, "clock", format_time(now), {}};
  return {Level::warning, "clock",
          "the newest event is from " + format_time(newest->time(0)) + ", now is " + format_time(now),
          "set the clock; order does not depend on it, but due times and leases do"};
}

Finding integrity_finding(Connection& connection) {
  const std::string path = connection.real_path();
  if (length_of(path) > kMaxFileBytesToCheck) return {Level::ok, "integrity", "not checked: the file is large", {}};
  const std::optional<Damage> damage = find_damage(connection.handle(), Check::all_tables);
  if (!damage) return {Level::ok, "integrity", "no broken page was found", {}};
  if (!damage->is_repairable)
    return {Level::error, "integrity", damage->description,
            "restore a copy: " + salvage::describe_unrepairable_tables(damage->unrepairable_tables)};
  std::string url = "sqlite:";
  percent_encode(path, PlainCharacters::all_but("?#"), url);
  return {Level::error, "integrity", damage->description,
          "restore a copy, or rebuild the file from all that can be read: waybill init --store " +
              shell_word(url + "?recover=salvage")};
}

Finding disk_finding(const std::string& path, std::int64_t reserved) {
  struct statvfs info {};
  const std::string folder = std::filesystem::absolute(path).parent_path();
  if (statvfs(folder.c_str(), &info) != 0) return {Level::warning, "disk", "unknown", "check the file's folder"};
  const std::uint64_t free = std::uint64_t{info.f_bavail} * info.f_frsize;
  const std::string text =
      std::to_string(free >> 20) + " MiB free, " + std::to_string(reserved >> 20) + " MiB kept back for delivery";
  if (free >= kLowDiskWarningBytes) return {Level::ok, "disk", text, {}};
  return {Level::warning, "disk", text, "free some space, or bound the buffer with max_bytes"};
}

Finding size_finding(Statements& statements, std::uint64_t wal) {
  const auto number = [&](std::string_view pragma) { return static_cast<std::uint64_t>(statements.integer(pragma)); };
  const std::uint64_t page = number("PRAGMA page_size");
  const std::string text = "file " + std::to_string(number("PRAGMA page_count") * page >> 10) + " KiB (" +
                           std::to_string(number("PRAGMA freelist_count") * page >> 10) + " KiB free in it), WAL " +
                           std::to_string(wal >> 10) + " KiB";
  if (wal < kLargeWalWarningBytes) return {Level::ok, "size", text, {}};
  return {Level::warning, "size", text,
          "some program keeps a read transaction open, or no relay runs; close it, then the WAL shrinks"};
}

/// Returns whether a file with the name of `other` lies beside `path`. The folder in `other` is ignored, because the
/// process that recorded it may have reached the store by another path.
bool exists_in_same_folder(const std::filesystem::path& path, const std::filesystem::path& other) {
  return std::filesystem::exists(path.parent_path() / other.filename());
}

}  // namespace

std::vector<Finding> outbox_findings(Statements& statements) {
  const bool there = has_index(statements, "idx_outbox_published");
  std::vector<Finding> findings = drift_findings(statements, drift_check_rules(), backends::kJobsName);
  findings.push_back(checked("mixed-ids", [&] { return mixed_ids_finding(statements); }));
  findings.push_back(
      {Level::ok, "replay-index", there ? "there" : "not there; made when a zmq+pub: route first replays", {}});
  return findings;
}

std::vector<Finding> findings_of(Store& store) {
  Statements& rows = store.rows();
  const std::string path = store.connection().real_path();
  const Timestamp now = store.now();
  std::vector<Finding> findings{
      version_finding(),
      schema_finding(rows),
      journal_finding(rows, store.connection()),
      vacuum_finding(rows, path),
      checked("indexes", [&] { return index_finding(missing_parts(store.table())); }),
      checked("claim-plan", [&] { return claim_plan_finding(rows); }),
      order_index_finding(rows),
      checked("leases", [&] { return lease_finding(rows, rows.get(texts::count_expired).add(now - kLeakedLeaseAge)); }),
      checked("clock", [&] { return clock_finding(rows, now); }),
      checked("losses", [&] { return loss_finding(store); }),
      checked("integrity", [&] { return integrity_finding(store.connection()); }),
      checked("types", [&] { return column_types_finding(rows); }),
      disk_finding(path, store.reserve().reserved_bytes()),
      size_finding(rows, store.connection().wal_bytes())};
  for (Finding& finding : store.table().findings()) findings.push_back(std::move(finding));
  add_restore_finding(rows, now, findings);
  if (const auto salvaged = recent_note(rows, notes::kSalvaged, now))
    findings.push_back({Level::warning, "salvage", *salvaged,
                        "put again what producers still have of that time, and have the storage checked"});
  const std::optional<std::string> quarantined = notes::kQuarantined.find(store);
  if (quarantined && exists_in_same_folder(path, *quarantined))
    findings.push_back({Level::warning, "quarantine", "a damaged file was set aside: " + *quarantined,
                        "save what is left of it, then remove it"});
  return findings;
}

}  // namespace waybill::sqlite
