// A PostgreSQL backup is a script of COPY statements with their rows, which psql can load as well.
//
// For each table the script has a DELETE, a `COPY … FROM stdin` with its rows and the end marker `\.`, and a line of
// SELECTs that raise the table's sequences, if it has any in use. restore() picks those lines by their first words, and
// runs them in a transaction of its own.

#include "common/text_lists.hpp"
#include "features/backup/remote_dump.hpp"
#include "postgres/postgres_access.hpp"
#include "postgres/postgres_store.hpp"
#include "waybill_sql_postgres.hpp"

namespace waybill::postgres {
namespace {

constexpr std::string_view kDumpTitle = "-- waybill backup for PostgreSQL of ";
constexpr std::string_view kDumpDelete = "DELETE FROM ";
constexpr std::string_view kCopyEndMarker = "\\.";

/// A connection for COPY, which is not sent in a pipeline.
class CopyConnection {
 public:
  CopyConnection(const PostgresOptions& options, OpenMode mode)
      : connection(remote::patient(remote::in_mode(options, mode), remote::kDumpTimeout)) {
    require_schema_version_visible(connection.statements());
    require_current(connection.statements(), "the database");
    connection.pipeline().use_savepoints();  // Counting the events goes on after some errors.
    (void)PQsetnonblocking(connection.handle(), 0);
  }

  void begin_copy(const std::string& sql) const { throw_if_failed(PQexec(connection.handle(), sql.c_str())); }
  /// Returns false after the last row.
  bool read(std::string& row) const {
    char* bytes = nullptr;
    const int count = PQgetCopyData(connection.handle(), &bytes, 0);
    if (count > 0) row.assign(bytes, static_cast<std::size_t>(count) - 1);
    PQfreemem(bytes);
    if (count <= 0) finish_copy();
    return count > 0;
  }
  void write(std::string row) const {
    const bool ends = row == kCopyEndMarker;
    row += '\n';
    if ((ends ? PQputCopyEnd(connection.handle(), nullptr)
              : PQputCopyData(connection.handle(), row.data(), static_cast<int>(row.size()))) != 1)
      throw lost_connection(PQerrorMessage(connection.handle()));
    if (ends) finish_copy();
  }

  Connection connection;

 private:
  static void throw_if_failed(PGresult* answer) {
    const Result result(answer, PQclear);
    if (PQresultStatus(answer) == PGRES_FATAL_ERROR) throw error_of(answer);
  }
  void finish_copy() const {
    while (PGresult* result = PQgetResult(connection.handle())) throw_if_failed(result);
  }
};

/// Without the privilege, newer servers report a sequence as unused, and the restored table would give its ids again.
void require_readable_sequences(Statements& statements, const std::vector<std::string>& tables) {
  std::vector<std::string> names;
  std::string role;
  for (const std::string& table : tables)
    for (const Query row(statements.get(sql::postgres::hidden_sequences).add(dialect().quoted_table(table)));
         row->next();) {
      names.emplace_back(row->text(0));
      role = row->text(1);
    }
  if (names.empty()) return;
  throw StorageError(ErrorCode::denied,
                     "a backup has the next ids, which this role may not read: GRANT SELECT ON SEQUENCE " +
                         backends::list_of(names) + " TO " + role);
}

/// `table` is quoted.
void require_replaceable(Statements& statements, const std::string& table, bool replace) {
  // The search_path could lead to another store's table of that name.
  const std::string name = unquoted(table);
  if (!has_table(statements, name))
    throw StorageError(ErrorCode::schema, "the backup has rows for " + table +
                                              ", which does not exist here; create it, "
                                              "and run `waybill init` for it; nothing was restored");
  require_no_hidden_rows(statements, {name}, OpenMode::read_write);
  if (!replace) {
    // Without the lock, a row could be committed after the table was found empty, and be deleted.
    statements.driver().execute("LOCK TABLE " + table + " IN SHARE ROW EXCLUSIVE MODE", "restore");
    remote::require_empty_table(statements, table);
  }
  if (const auto other = first_text(statements.get(sql::postgres::referring_table).add(table)))
    throw StorageError(ErrorCode::invalid,
                       *other + " has a foreign key to " + table + "; restore both with pg_restore");
}

}  // namespace
}  // namespace waybill::postgres

namespace waybill {

BackupFacts back_up(const PostgresOptions& store, const BackupFile& file) {
  backends::AtomicFileWriter draft(file);
  postgres::CopyConnection copier(store, OpenMode::read_only);
  backends::Statements& statements = copier.connection.statements();
  copier.connection.pipeline().begin("REPEATABLE READ, READ ONLY");
  const std::vector<std::string> tables = remote::dumped_tables(statements, store.table);
  postgres::require_no_hidden_rows(statements, tables, OpenMode::read_only);
  postgres::require_readable_sequences(statements, tables);
  const BackupFacts facts{format_time(copier.connection.now()), count_stored_events(statements, store.table), {}};
  remote::DumpWriter dump(draft, postgres::kDumpTitle, facts.taken);
  dump.write("BEGIN; SET LOCAL client_encoding = 'UTF8'; SET LOCAL DateStyle = 'ISO';");
  for (const std::string& name : tables) {
    const std::string table = statements.driver().dialect->quoted_table(name);
    // The query returns the list of the table's columns, and the statements that raise its sequences.
    const backends::Query about(statements.get(sql::postgres::dumped_table).add(table));
    (void)about->next();
    const std::string copy = "COPY " + table + " (" + std::string(about->text(0)) + ")";
    dump.write(std::string(postgres::kDumpDelete) + table + ";");
    dump.write(copy + " FROM stdin;");
    copier.begin_copy("COPY (SELECT " + std::string(about->text(0)) + " FROM " + table + ") TO STDOUT");
    for (std::string row; copier.read(row);) dump.write(row);
    dump.write(std::string(postgres::kCopyEndMarker));
    if (!about->is_null(1)) dump.write(std::string(about->text(1)));
  }
  dump.write("COMMIT;");
  dump.publish();
  return facts;
}

BackupFacts restore(const PostgresOptions& store, const BackupFile& file) {
  // The whole file is verified first, so that no line of a damaged one is run.
  std::vector<std::string> tables;
  bool in_rows = false;
  // Returns whether the line is COPY data or its end marker. It must see every line once, since it tracks `in_rows`.
  const auto is_row = [&](const std::string& line) {
    return std::exchange(in_rows, in_rows ? line != postgres::kCopyEndMarker : line.starts_with("COPY "));
  };
  const std::string taken =
      remote::read_dump(file.path, postgres::kDumpTitle, "PostgreSQL", [&](const std::string& line) {
        const std::size_t name = postgres::kDumpDelete.size();
        if (!is_row(line) && line.starts_with(postgres::kDumpDelete))
          tables.push_back(line.substr(name, line.size() - name - 1));
      });
  if (schema_version(postgres::Connection(store).statements()) == 0)
    (void)open_postgres(remote::in_mode(store, OpenMode::create));
  remote::require_no_running_relay(store.table, [&](const std::optional<TableModel>& table) {
    PostgresOptions reading = remote::in_mode(store, OpenMode::read_only);
    reading.table = table;
    return open_postgres(reading);
  });
  postgres::CopyConnection copier(store, OpenMode::read_write);
  backends::Statements& statements = copier.connection.statements();
  remote::Transaction transaction(copier.connection);
  // All tables are checked before any is filled, because restoring a table makes its trigger fill the table of copies.
  for (const std::string& table : tables) postgres::require_replaceable(statements, table, file.replace);
  bool has_forgotten_ids = false;
  (void)remote::read_dump(file.path, postgres::kDumpTitle, "PostgreSQL", [&](const std::string& line) {
    if (is_row(line)) return copier.write(line);
    if (in_rows) return copier.begin_copy(line);
    if (line.starts_with("SELECT"))  // The SELECT returns a row if the sequence was behind the backup.
      for (const std::string& raise : backends::split_at(line, "; "))
        has_forgotten_ids = first_integer(*statements.driver().prepare(raise)) || has_forgotten_ids;
    if (line.starts_with(postgres::kDumpDelete)) statements.driver().execute(line, "restore");
  });
  record_restore(statements, copier.connection.now(), taken);
  if (has_forgotten_ids) backends::renumber_keys_after_restore(statements, copier.connection.now());
  BackupFacts facts{taken, count_stored_events(statements, store.table), {}};
  copier.connection.commit();
  return facts;
}

}  // namespace waybill
