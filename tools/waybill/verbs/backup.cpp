// The verbs `waybill backup` and `waybill restore`, which copy a store to a file and back.

#include "waybill/backends/backup.hpp"

#include <CLI/CLI.hpp>
#include <csignal>
#include <nlohmann/json.hpp>

#include "output/text.hpp"
#include "session.hpp"
#include "verb.hpp"

#ifdef WAYBILL_WITH_MYSQL
#include "waybill/backends/mysql.hpp"
#endif
#ifdef WAYBILL_WITH_POSTGRES
#include "waybill/backends/postgres.hpp"
#endif
#ifdef WAYBILL_WITH_SQLITE
#include "output/json_text.hpp"
#include "waybill/backends/sqlite.hpp"
#endif

namespace waybill::cli {
namespace {

constexpr const char* kBackupExamples =
    R"(Writes the store as of one moment, while producers and relays go on. On SQLite the backup is a copy of the whole
database, with your own tables. On a database server it is an SQL dump of waybill's tables. FILE appears when it is
complete.

Examples:
  waybill backup --store sqlite:events.db monday.db
  waybill backup --store mysql://app@db.example/shop --force outbox.sql)";

constexpr const char* kRestoreExamples =
    R"(Stop relays and producers first. Events written since the backup are gone, and those delivered since are
delivered again. A SQLite file is replaced as a whole, your own tables too; the replaced file is kept in the same
directory.

Examples:
  waybill restore --store sqlite:events.db --force monday.db
  waybill restore --store mysql://app@db.example/shop outbox.sql)";

/// Calls `work` with the options of the store's kind.
template <class Work>
BackupFacts run_backup_operation(const Session& session, const BackupFile& file, OpenMode mode,
                                 [[maybe_unused]] Work work) {
  if (file.path.empty() || file.path == "-") throw ConfigError("a file name is required, such as monday.db");
  std::signal(SIGXFSZ, SIG_IGN);  // The write then fails, and the partial file is removed.
  const Url url = session.store_url();
  const OpenContext context = session.open_context(mode);
#ifdef WAYBILL_WITH_SQLITE
  if (url.scheme == "sqlite") return work(sqlite_options(url, context), file);
#endif
#ifdef WAYBILL_WITH_MYSQL
  if (url.scheme == "mysql" || url.scheme == "mariadb") return work(mysql_options(url, context), file);
#endif
#ifdef WAYBILL_WITH_POSTGRES
  if (url.scheme == "postgres" || url.scheme == "postgresql") return work(postgres_options(url, context), file);
#endif
  throw ConfigError("the store " + redacted_with_unknown(url, {}) +
                    " can't be backed up or restored; only SQLite, MySQL and PostgreSQL can");
}

int print_backup_result(const BackupFacts& facts, const char* done, const BackupFile& file, const Session& session) {
  if (session.common.json) {
    print_json_line(object_text({{"file", file.path},
                                 {"events", facts.events},
                                 {"taken", facts.taken, !facts.taken.empty()},
                                 {"replaced", facts.set_aside, !facts.set_aside.empty()}}));
    return kDone;
  }
  print_line(safe_text(counted(static_cast<std::size_t>(facts.events), "event") + done + file.path +
                       (facts.taken.empty() ? "" : ", as of " + facts.taken)));
  if (!facts.set_aside.empty()) session.tell("the file that was there is kept as " + facts.set_aside);
  return kDone;
}

}  // namespace

Action define_backup(CLI::App& app, Session& session) {
  const auto file = std::make_shared<BackupFile>();
  app.add_option("FILE", file->path, "the backup file to write; required, and - (standard output) is refused");
  app.add_flag("--force", file->replace, "replace FILE if it exists");
  app.footer(kBackupExamples);
  return [file, &session] {
    const auto work = [](const auto& store, const BackupFile& to) { return back_up(store, to); };
    return print_backup_result(run_backup_operation(session, *file, OpenMode::read_only, work), " backed up to ", *file,
                               session);
  };
}

Action define_restore(CLI::App& app, Session& session) {
  const auto file = std::make_shared<BackupFile>();
  app.add_option("FILE", file->path, "a file that `waybill backup` has written; required");
  app.add_flag("--force", file->replace, "replace a SQLite file that exists, or the rows in a server's tables");
  app.footer(kRestoreExamples);
  return [file, &session] {
    const auto work = [](const auto& store, const BackupFile& from) { return restore(store, from); };
    return print_backup_result(run_backup_operation(session, *file, OpenMode::read_write, work), " restored from ",
                               *file, session);
  };
}

}  // namespace waybill::cli
