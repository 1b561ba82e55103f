// The PostgreSQL-specific SQL that the shared code for following a database's log (in log/) needs to read the followed
// tables and to keep its position.

#include "features/log/postgres/postgres_sql.hpp"

#include "postgres/postgres_connection.hpp"
#include "postgres/postgres_dialect.hpp"
#include "postgres/postgres_schema.hpp"

namespace waybill::postgres {
namespace {

/// The full id of the transaction that wrote the row `t`. Its xmin has only the low 32 bits, so this takes the newest
/// id with those bits.
constexpr const char* kRowXidExpression =
    "((SELECT pg_snapshot_xmax(pg_current_snapshot())::text::bigint) - "
    "((SELECT pg_snapshot_xmax(pg_current_snapshot())::text::bigint) - t.xmin::text::bigint & 4294967295))";
/// The number of the statement that wrote the row. cmin is overwritten when the row is locked or deleted, so such a row
/// is sorted last in its transaction, where it can't overtake another.
constexpr const char* kRowCommandIdExpression =
    "CASE WHEN t.xmax::text = '0' THEN t.cmin::text::bigint ELSE 4294967296 END";
// FOR SHARE would need the right to UPDATE, so this asks for the state of the transaction in the row's xmax. If several
// hold the row, xmax names their group instead, which SQL can't tell, so it is tried as both. The two CASEs keep out
// the numbers at which the functions would fail. pg_xact_status() takes a full id, and knows of savepoints too.
constexpr std::string_view kSettledRowsClause = R"( AND NOT EXISTS (
SELECT FROM pg_snapshot_xmin(pg_current_snapshot()) AS oldest, (
    SELECT t.xmax AS id UNION ALL
    SELECT member.xid FROM pg_class, pg_get_multixact_members(
        CASE WHEN mxid_age(t.xmax) BETWEEN 1 AND mxid_age(relminmxid) THEN t.xmax END) AS member
    WHERE pg_class.oid = t.tableoid) AS holder
WHERE CASE WHEN age(holder.id) BETWEEN 1 AND age(oldest::xid)
    THEN pg_xact_status((oldest::text::bigint + age(oldest::xid) - age(holder.id))::text::xid8) = 'in progress' END))";
// Returns a text that changes when the table or one of its partitions is rewritten into a new file.
constexpr std::string_view kTableFilenodesSql = R"(
SELECT concat(pg_relation_filenode(own), ' ', (SELECT sum(pg_relation_filenode(relid)::bigint)
    FROM pg_partition_tree(own))) FROM to_regclass(?) AS own)";

std::string typed_parameter_sql(const logs::Column& column) {
  return "CAST(CAST(? AS text) AS " + column.definition + ")" + column.collation;
}

// Returns the order in which the table's rows were written: by transaction, statement and ctid. An interrupted read may
// continue only while the order's signature is the same. A ctid changes when the table is rewritten, so the numbers of
// the table's files serve as the signature.
logs::LogTable::SortOrder order_of_writing(const logs::LogTable& table) {
  const auto of_type = [](const char* type) {
    return logs::Column{.name = {}, .type = type, .collation = {}, .nullable = false, .definition = type};
  };
  const std::string name = table.quoted_name();
  return {{{kRowXidExpression, of_type("bigint")},
           {kRowCommandIdExpression, of_type("bigint")},
           {"t.ctid", of_type("tid")}},
          first_text(table.statements().get(kTableFilenodesSql).add(name)).value_or("")};
}

// Makes the transaction's DELETE fail at a row that has changed since it was read, or that somebody else has locked.
// SELECT FOR UPDATE would need the right to UPDATE, which the account of a source need not have.
void fail_on_delete_conflict(remote::Connection& connection) {
  Pipeline& pipeline = static_cast<Connection&>(connection).pipeline();
  pipeline.begin("REPEATABLE READ");
  pipeline.execute("SET LOCAL lock_timeout = '10ms'");
}

// Every role may read the table, so that no dump fails on it. If a row's written_in still equals its xmin, the row came
// with the data files of the cluster that wrote it, and not from a dump.
constexpr logs::PositionRecord::SqlTexts kRecordSql{
    .create =
        "CREATE TABLE IF NOT EXISTS waybill_log_position (slot text PRIMARY KEY, position text NOT NULL, "
        "written_in text NOT NULL); GRANT SELECT ON waybill_log_position TO PUBLIC",
    .insert =
        "INSERT INTO waybill_log_position (position, slot, written_in) "
        "VALUES (?, ?, pg_current_xact_id()::xid::text) ON CONFLICT DO NOTHING",
    .update =
        "UPDATE waybill_log_position SET position = ?, written_in = pg_current_xact_id()::xid::text "
        "WHERE slot = ? AND position = ?",
    // The table is not created if another publication would include it, because a subscriber stops at the first change
    // of a table that it lacks.
    .creation_obstacle = R"(
SELECT /* report */ reason FROM (
    SELECT 'the account lacks the rights' AS reason WHERE has_schema_privilege(current_schema(), 'CREATE') IS NOT TRUE
    UNION ALL SELECT 'publication ' || pubname || ' would pass a new table on to subscribers that lack it'
    FROM pg_publication WHERE pubname <> ? AND (puballtables OR
        NOT EXISTS (SELECT FROM pg_publication_rel WHERE prpubid = pg_publication.oid) AND
        EXISTS (SELECT FROM pg_get_publication_tables(pubname::text)))) AS reasons)",
    .change_schema = change_schema};

}  // namespace

const logs::LogReader::ServerTraits& log_server() {
  static constexpr logs::LogReader::ServerTraits kServer{
      {.utc_type_prefix = "timestamptz",
       .typed_parameter_sql = typed_parameter_sql,
       .holds_bytes = [](const logs::Column& column) { return dialect().may_hold_bytes(column); },
       .current_schema_query = "SELECT current_schema()::text",
       .tables_like_query =
           "SELECT /* report */ nspname || '.' || relname FROM pg_class JOIN pg_namespace "
           "ON pg_namespace.oid = relnamespace "
           "WHERE relkind IN ('r', 'p') AND NOT relispartition AND relpersistence <> 't' AND relname LIKE ?",
       .settled_rows_clause = kSettledRowsClause,
       .row_security_query = "SELECT row_security_active(to_regclass(?))",
       .row_file_expression = "concat(t.tableoid, '.', pg_relation_filenode(t.tableoid))",
       .order_of_writing = order_of_writing,
       .fail_on_delete_conflict = fail_on_delete_conflict},
      kRecordSql};
  return kServer;
}

std::string written_since_xid_sql(std::uint64_t xid) { return kRowXidExpression + (" >= " + std::to_string(xid)); }

}  // namespace waybill::postgres
