// A MySQL backup is an SQL script with one statement per line, which the server's own client can load as well.
//
// Within one transaction, the script has a DELETE and multi-row INSERTs for each table. Behind the COMMIT, ALTER TABLE
// statements set the tables' AUTO_INCREMENT values. restore() does not run the script as it stands. It picks those
// three kinds of lines by their first words, and runs the ALTERs first, since they would end its transaction.

#include <cstdlib>

#include "common/text_lists.hpp"
#include "features/backup/backups.hpp"
#include "features/backup/remote_dump.hpp"
#include "mysql/mysql_connection.hpp"

namespace waybill::mysql {
namespace {

constexpr std::string_view kDumpTitle = "-- waybill backup of ";
constexpr std::string_view kDumpDelete = "DELETE FROM ";
constexpr std::string_view kDumpInsert = "INSERT INTO ";
constexpr std::string_view kDumpAlter = "ALTER TABLE ";
constexpr std::string_view kAutoIncrementClause = " AUTO_INCREMENT=";
constexpr std::size_t kMaxDumpLineBytes = 256U << 10;  ///< Only a line with a single row can be longer.
/// Waybill's usual session, but without foreign keys: emptying an adopted table must not cascade to other tables.
constexpr std::string_view kDumpSessionSetupSql =
    "SET NAMES utf8mb4, time_zone = '+00:00', sql_safe_updates = 0, foreign_key_checks = 0, "
    "sql_mode = 'STRICT_TRANS_TABLES,ALLOW_INVALID_DATES,NO_AUTO_VALUE_ON_ZERO';";

/// Leaves out generated columns.
std::string dumped_columns(Statements& statements, const std::string& table) {
  Statement& columns = statements.get(
      "SELECT column_name FROM information_schema.columns WHERE table_schema = DATABASE() AND table_name = ? "
      "AND COALESCE(generation_expression, '') = '' ORDER BY ordinal_position");
  return backends::list_of(rows_of(columns.add(table), [](const Statement& row) { return quoted_name(row.text(0)); }),
                           ",");
}

std::string dumped_value(MYSQL* mysql, const MYSQL_FIELD& field, const char* value, unsigned long length) {
  constexpr unsigned kBinaryCharset = 63;
  if (value == nullptr) return "NULL";
  const bool is_string = field.type >= MYSQL_TYPE_TINY_BLOB || field.type == MYSQL_TYPE_VARCHAR;
  const bool is_bytes = field.type == MYSQL_TYPE_BIT || (is_string && field.charsetnr == kBinaryCharset);
  std::string text(2 * length + 1, '\0');
  text.resize(is_bytes ? mysql_hex_string(text.data(), value, length)
                       : mysql_real_escape_string(mysql, text.data(), value, length));
  return (is_bytes ? "X'" : "'") + text + "'";
}

/// Streams the rows from the server, so the table need not fit in memory.
void dump_table(Connection& connection, const std::string& table, remote::DumpWriter& dump) {
  const std::string columns = dumped_columns(connection.statements(), table);
  MYSQL* mysql = connection.handle();
  // If no column is visible, `*` makes the server say why.
  connection.execute("SELECT " + (columns.empty() ? "*" : columns) + " FROM " + quoted_name(table));
  const std::unique_ptr<MYSQL_RES, decltype(&mysql_free_result)> rows(mysql_use_result(mysql), &mysql_free_result);
  if (!rows) throw_last_error(mysql, "read " + table);
  dump.write(std::string(kDumpDelete) + quoted_name(table) + ";");
  const std::string insert = std::string(kDumpInsert) + quoted_name(table) + " (" + columns + ") VALUES ";
  const std::span fields(mysql_fetch_fields(rows.get()), mysql_num_fields(rows.get()));
  std::string line;
  while (char** const row = mysql_fetch_row(rows.get())) {
    const unsigned long* lengths = mysql_fetch_lengths(rows.get());
    std::string values;
    for (std::size_t at = 0; at < fields.size(); ++at)
      values += (at == 0 ? "(" : ",") + dumped_value(mysql, fields[at], row[at], lengths[at]);
    if (!line.empty() && line.size() + values.size() > kMaxDumpLineBytes) dump.write(std::exchange(line, {}) + ";");
    line.append(line.empty() ? insert : ",").append(values).append(")");
  }
  if (mysql_errno(mysql) != 0) throw_last_error(mysql, "read " + table);
  if (!line.empty()) dump.write(line + ";");
}

std::uint64_t parse_auto_increment(const std::string& text) {
  const std::size_t at = text.rfind(kAutoIncrementClause);
  return at == std::string::npos ? 0 : std::strtoull(text.c_str() + at + kAutoIncrementClause.size(), nullptr, 10);
}

/// `table` must be quoted. MySQL's information_schema can't be used, as it caches the value for a day.
std::uint64_t read_auto_increment(Connection& connection, const std::string& table) {
  const auto show = connection.statements().driver().prepare("SHOW CREATE TABLE " + table);
  const Query row(*show);
  return row->next() ? parse_auto_increment(std::string(row->text(1))) : 0;
}

/// Keeps a new database from reusing the ids of archived and purged events. The ALTER ends any open transaction.
/// Returns true if the server was behind the backup, and so does not know which ids were assigned since.
bool raise_auto_increment(Connection& connection, const std::string& line) {
  const std::string table = line.substr(kDumpAlter.size(), line.rfind(kAutoIncrementClause) - kDumpAlter.size());
  const bool is_behind = read_auto_increment(connection, table) < parse_auto_increment(line);
  if (is_behind) connection.change_schema(line);
  return is_behind;
}

}  // namespace
}  // namespace waybill::mysql

namespace waybill {

BackupFacts back_up(const MysqlOptions& store, const BackupFile& file) {
  backends::AtomicFileWriter draft(file);
  // The check uses the URL's timeout.
  require_current(mysql::Connection(store).statements(), "'" + store.database + "'");
  mysql::Connection connection(remote::patient(remote::in_mode(store, OpenMode::read_only), remote::kDumpTimeout));
  connection.begin_snapshot();
  BackupFacts facts{format_time(connection.now()), count_stored_events(connection.statements(), store.table), {}};
  remote::DumpWriter dump(draft, mysql::kDumpTitle, facts.taken);
  dump.write(std::string(mysql::kDumpSessionSetupSql));
  dump.write("BEGIN;");
  const std::vector<std::string> tables = remote::dumped_tables(connection.statements(), store.table);
  for (const std::string& table : tables) mysql::dump_table(connection, table, dump);
  dump.write("COMMIT;");
  for (const std::string& table : tables)
    if (const std::uint64_t next = mysql::read_auto_increment(connection, mysql::quoted_name(table)); next > 1)
      dump.write(std::string(mysql::kDumpAlter) + mysql::quoted_name(table) + std::string(mysql::kAutoIncrementClause) +
                 std::to_string(next) + ";");
  dump.publish();
  return facts;
}

BackupFacts restore(const MysqlOptions& store, const BackupFile& file) {
  std::vector<std::string> deletes;
  std::vector<std::string> alters;
  // The whole file is verified first, so that no line of a damaged one is run.
  const std::string taken = remote::read_dump(file.path, mysql::kDumpTitle, "MySQL", [&](const std::string& line) {
    if (line.starts_with(mysql::kDumpDelete)) deletes.push_back(line);
    if (line.starts_with(mysql::kDumpAlter)) alters.push_back(line);
  });
  if (schema_version(mysql::Connection(store).statements()) == 0)
    (void)open_mysql(remote::in_mode(store, OpenMode::create));
  remote::require_no_running_relay(store.table, [&](const std::optional<TableModel>& table) {
    MysqlOptions reading = remote::in_mode(store, OpenMode::read_only);
    reading.table = table;
    return open_mysql(reading);
  });
  mysql::Connection connection(remote::patient(remote::in_mode(store, OpenMode::read_write), remote::kDumpTimeout));
  backends::Statements& statements = connection.statements();
  require_current(statements, "'" + store.database + "'");
  connection.execute(std::string(mysql::kDumpSessionSetupSql));
  const auto require_replaceable = [&](const std::string& locking) {
    for (const std::string& line : deletes)
      if (!file.replace)
        remote::require_empty_table(
            statements, line.substr(mysql::kDumpDelete.size(), line.size() - mysql::kDumpDelete.size() - 1), locking);
  };
  require_replaceable({});
  bool has_forgotten_ids = false;
  for (const std::string& line : alters)
    has_forgotten_ids = mysql::raise_auto_increment(connection, line) || has_forgotten_ids;
  // A row may have been inserted since the first check. At REPEATABLE READ, the second check locks the empty tables
  // against further inserts.
  if (!file.replace) connection.execute("SET SESSION TRANSACTION ISOLATION LEVEL REPEATABLE READ");
  mysql::Transaction transaction(connection);
  require_replaceable(" FOR UPDATE");
  (void)remote::read_dump(file.path, mysql::kDumpTitle, "MySQL", [&](const std::string& line) {
    if (line.starts_with(mysql::kDumpDelete) || line.starts_with(mysql::kDumpInsert)) connection.execute(line);
  });
  record_restore(statements, connection.now(), taken);
  if (has_forgotten_ids) backends::renumber_keys_after_restore(statements, connection.now());
  BackupFacts facts{taken, count_stored_events(statements, store.table), {}};
  transaction.commit_or_throw_storage_error();
  return facts;
}

}  // namespace waybill
