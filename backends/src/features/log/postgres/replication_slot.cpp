// Creates, checks and removes what a log reader needs on a PostgreSQL server: a publication of its tables' inserts, and
// a logical replication slot. The "marker" is a further slot that holds no log. For a reader that can't save its
// position, it shows that the table's existing rows have not all been read yet.
//
// In the queries, `family` is a table with its partitions and inheritance children at any depth. The comment `report`
// lets a query run with the planner's default settings (see postgres_pipeline.hpp).

#include "features/log/postgres/replication_slot.hpp"

#include "common/text_lists.hpp"

namespace waybill::postgres {
namespace {

using backends::enclosed;
using logs::requirement_finding;

// Takes the slot's name twice and then the marker's, and returns a row for each of the two that exists. A marker is
// physical and has never held any log. Columns that not all versions have are read through JSON. The result has:
// - 0: whether this is the slot itself, and not the marker;
// - 1 and 2: whether it is active, and whether it is invalidated;
// - 3 and 5: its confirmed_flush_lsn and restart_lsn;
// - 4: whether it is for pgoutput and this database;
// - 6 and 7: whether it has decoded any transaction, and whether it is a failover slot;
// - 8: a description of the process that reads it, unless that is a relay. A relay holds the advisory lock of
//   kTakeRelayIdentityLockSql. One of an earlier release does not, and is known only by its default application name.
constexpr std::string_view kSlotStateSql = R"(
SELECT /* report */ slot_name = ?, active, wal_status = 'lost' OR to_jsonb(slots) ->> 'invalidation_reason' IS NOT NULL,
    confirmed_flush_lsn::text, plugin = 'pgoutput' AND database = current_database(), restart_lsn::text,
    total_txns > 0, to_jsonb(slots) ->> 'failover' = 'true',
    (SELECT concat_ws(' ', 'process ' || pid, '(' || NULLIF(application_name, '') || ')', 'at ' || host(client_addr))
     FROM pg_stat_activity WHERE pid = active_pid AND application_name <> 'waybill' AND NOT EXISTS (
        SELECT FROM pg_locks WHERE locktype = 'advisory' AND classid = 1463899470 AND pg_locks.pid = active_pid))
FROM pg_replication_slots AS slots LEFT JOIN pg_stat_replication_slots USING (slot_name)
WHERE slot_name = ? OR (slot_name = ? AND slot_type = 'physical' AND wal_status IS NULL AND NOT active))";
constexpr std::string_view kPublicationCommentSql =
    "SELECT COALESCE(obj_description(oid, 'pg_publication'), '') FROM pg_publication WHERE pubname = ?";
// Takes the quoted names of the followed tables, one a line, and the publication's name. A table is published if all
// relations that hold its rows are. A partition is published with its parent, but an inheritance child is not.
//
// `family` has a row for each table (`root`) and each descendant, with the transaction that attached it (`joined`) and
// whether the publication covers it (`is_listed`). `tables` folds that into a row for each table. There `lacking` names
// the relations that are unpublished or unlogged, and `last` is the highest OID of the family's "entries", their rows
// in pg_publication_rel. A child's entry is left out if the same transaction attached the child or made the table's own
// entry, since it then shows no gap. The result has:
// - 0: the table's name;
// - 1: whether all its inserts are published;
// - 2 and 3: the OIDs of the publication and of the entry `last`;
// - 4: whether the table is partitioned;
// - 5: the later of the transactions that wrote the publication's row and that entry;
// - 6: what to add to the publication, one name a line: the table, or if that is listed, the relations that it lacks.
constexpr std::string_view kPublicationCoverageSql = R"(
WITH RECURSIVE /* report */ names AS (SELECT unnest(string_to_array(?, chr(10))) AS name),
publication AS (SELECT xmin, * FROM pg_publication WHERE pubname = ?),
listed AS (SELECT relid FROM publication, pg_get_publication_tables(pubname::text) WHERE NOT puballtables),
family(name, root, relid, joined, has_partitions, is_listed) AS (
    SELECT name, oid, oid, NULL::xid, relkind = 'p', oid IN (TABLE listed)
        OR EXISTS (SELECT FROM publication WHERE puballtables AND NOT (pubviaroot AND relispartition))
    FROM names LEFT JOIN pg_class ON oid = to_regclass(name)
    UNION ALL SELECT name, root, inhrelid, pg_inherits.xmin, has_partitions,
        inhrelid IN (TABLE listed) OR is_listed AND (has_partitions OR (SELECT puballtables FROM publication))
    FROM family JOIN pg_inherits ON inhparent = relid),
tables AS (
    SELECT name, has_partitions, bool_or(relid = root AND is_listed) AS is_listed,
        bool_or(relid IS NOT NULL AND is_listed OR own.oid IS NOT NULL) AS has_any,
        string_agg(DISTINCT relid::regclass::text, chr(10)) FILTER (WHERE relkind = 'r' AND relpersistence <> 't'
            AND (is_listed IS NOT TRUE OR relpersistence = 'u')) AS lacking,
        max(entry.oid) FILTER (WHERE relid = root OR (entry.xmin = joined OR entry.xmin = own.xmin) IS NOT TRUE) AS last
    FROM family LEFT JOIN pg_class ON pg_class.oid = relid
    LEFT JOIN pg_publication_rel AS entry ON entry.prpubid = (SELECT oid FROM publication) AND entry.prrelid = relid
    LEFT JOIN pg_publication_rel AS own ON own.prpubid = (SELECT oid FROM publication) AND own.prrelid = root
    GROUP BY name, has_partitions)
SELECT name, pubinsert AND has_any AND lacking IS NULL, publication.oid::bigint, entry.oid::bigint, has_partitions,
    CASE WHEN age(entry.xmin) < age(publication.xmin) THEN entry.xmin ELSE publication.xmin END::text::bigint,
    COALESCE(CASE WHEN is_listed THEN lacking END, name)
FROM tables LEFT JOIN publication ON true LEFT JOIN pg_publication_rel AS entry ON entry.oid = last ORDER BY name)";
// Returns whether the publication has inserts, whether it is FOR ALL TABLES, and a value for `publish` that adds
// inserts and keeps what the publication's other subscribers get.
constexpr std::string_view kPublicationSettingsSql = R"(
SELECT pubinsert, puballtables,
    concat_ws(', ', 'insert', CASE WHEN pubupdate THEN 'update' END, CASE WHEN pubdelete THEN 'delete' END, 'truncate')
FROM pg_publication WHERE pubname = ?)";
// Returns each publication that has the table or a descendant, with its row filter and its columns, one a line.
constexpr std::string_view kPublishedFiltersSql = R"(
WITH RECURSIVE /* report */ family(oid) AS (
    SELECT to_regclass(?)::oid UNION SELECT inhrelid FROM family JOIN pg_inherits ON inhparent = oid)
SELECT DISTINCT pubname::text, to_jsonb(published) ->> 'rowfilter',
    (SELECT string_agg(name, chr(10)) FROM jsonb_array_elements_text(
        NULLIF(to_jsonb(published) -> 'attnames', 'null')) AS name)
FROM pg_publication_tables AS published JOIN pg_namespace ON nspname = schemaname
JOIN pg_class ON relnamespace = pg_namespace.oid AND relname = tablename
WHERE pg_class.oid = ANY (ARRAY(TABLE family)))";
// Returns the publications that have the table or a descendant, and that Waybill did not create.
constexpr std::string_view kForeignPublicationSql = R"(
WITH RECURSIVE /* report */ family(oid) AS (
    SELECT to_regclass(?)::oid UNION SELECT inhrelid FROM family JOIN pg_inherits ON inhparent = oid)
SELECT pubname::text FROM pg_publication
WHERE EXISTS (SELECT FROM pg_get_publication_tables(pubname::text) WHERE relid IN (TABLE family))
    AND COALESCE(obj_description(oid, 'pg_publication'), '') NOT LIKE 'Waybill follows %')";
// Returns wal_level, the role, whether it may replicate, and how many slots are allowed and how many exist.
constexpr std::string_view kReplicationSettingsSql = R"(
SELECT current_setting('wal_level'), quote_ident(current_user),
    rolsuper OR rolreplication OR EXISTS (
        SELECT FROM pg_roles AS other WHERE other.rolname = 'rds_replication' AND pg_has_role(other.oid, 'member')),
    current_setting('max_replication_slots')::bigint, (SELECT count(*) FROM pg_replication_slots)
FROM pg_roles WHERE rolname = current_user)";
constexpr std::string_view kTableAccessSql = R"(
SELECT quote_ident(current_user), has_table_privilege(oid, 'SELECT'), row_security_active(oid)
FROM pg_class WHERE oid = to_regclass(?))";
constexpr std::string_view kUnloggedOrForeignTablesSql = R"(
WITH RECURSIVE /* report */ family(oid) AS (
    SELECT to_regclass(?)::oid UNION SELECT inhrelid FROM family JOIN pg_inherits ON inhparent = oid)
SELECT oid::regclass::text, relkind = 'f' FROM pg_class
WHERE oid = ANY (ARRAY(TABLE family)) AND (relkind = 'f' OR (relkind = 'r' AND relpersistence = 'u')))";
constexpr std::string_view kMayPublishSql = R"(
SELECT pg_has_role(relowner, 'USAGE') AND has_database_privilege(current_database(), 'CREATE')
FROM pg_class WHERE oid = to_regclass(?))";
constexpr std::string_view kGeneratedColumnsSql =
    "SELECT attname::text FROM pg_attribute WHERE attrelid = to_regclass(?) AND attgenerated <> ''";
constexpr std::string_view kCreateMarkerSlotSql =
    "SELECT 1 FROM pg_create_physical_replication_slot(?::text::name, false, false)";
constexpr std::string_view kDropSlotSql =
    "SELECT pg_drop_replication_slot(slot_name)::text FROM pg_replication_slots WHERE slot_name = ?";

}  // namespace

ReplicationSlot::ReplicationSlot(Statements& statements, const logs::LogOptions& options)
    : statements_(statements),
      name_(options.slot),
      marker_slot_name_(name_ + "_first"),
      publication_(options.publication),
      publication_comment_("Waybill follows this publication with the slot " + name_),
      reads_existing_rows_(options.reads_existing_rows) {}

ReplicationSlot::State ReplicationSlot::state() {
  State state;
  for (const Query row(statements_.get(kSlotStateSql).add(name_, name_, marker_slot_name_)); row->next();) {
    (row->integer(0) != 0 ? state.has_slot : state.has_marker_slot) = true;
    if (row->integer(0) == 0) continue;
    if (row->integer(4) == 0)
      throw StorageError(ErrorCode::schema,
                         "slot " + name_ + " is for another database or plugin than pgoutput; name another with slot=");
    state.is_active = row->integer(1) != 0;
    state.is_invalidated = row->integer(2) != 0;
    state.confirmed_flush_lsn = parse_lsn(row->text(3));
    state.restart_lsn = parse_lsn(row->text(5));
    state.has_been_read = row->integer(6) != 0;
    state.is_failover_slot = row->integer(7) != 0;
    state.foreign_holder = row->text(8);
  }
  const std::optional<std::string> comment = first_text(statements_.get(kPublicationCommentSql).add(publication_));
  state.has_publication = comment.has_value();
  state.is_publication_ours = comment == publication_comment_;
  return state;
}

std::string ReplicationSlot::PublicationCoverage::text() const {
  return std::to_string(catalog_fingerprint[0]) + ' ' + std::to_string(catalog_fingerprint[1]) + ' ' +
         std::to_string(catalog_fingerprint[2]);
}

// catalog_fingerprint has the publication's OID, the highest OID of its entries for the tables, and the number of
// partitioned tables. A publication that was created again has another OID, and a table that was removed and added
// again has a higher entry. One table of a pattern may have been dropped, so a lower entry or count is no sign of a
// gap.
bool ReplicationSlot::PublicationCoverage::may_have_gap_since(std::string_view earlier) const {
  if (earlier.empty()) return false;
  std::array<std::uint64_t, 3> then{};
  for (std::uint64_t& one : then) one = detail::parse_number<std::uint64_t>(detail::cut_word(earlier)).value_or(0);
  return catalog_fingerprint[0] != then[0] || catalog_fingerprint[1] > then[1] || catalog_fingerprint[2] > then[2];
}

ReplicationSlot::PublicationCoverage ReplicationSlot::coverage(logs::LogTables& tables) {
  std::vector<std::string> names;
  for (const std::string& name : tables.names())
    names.push_back(name.empty() ? tables.any_table().quoted_name() : dialect().quoted_table(name));
  const std::string list = backends::list_of(names, "\n");
  PublicationCoverage all;
  for (const Query row(statements_.get(kPublicationCoverageSql).add(list, publication_)); row->next();) {
    if (row->integer(1) == 0)
      for (std::string& one : backends::split_at(row->text(6), "\n")) all.unpublished_tables.push_back(std::move(one));
    if (row->count(3) >= all.catalog_fingerprint[1]) all.last_change_xid = static_cast<std::uint32_t>(row->count(5));
    all.catalog_fingerprint = {row->count(2), std::max(all.catalog_fingerprint[1], row->count(3)),
                               all.catalog_fingerprint[2] + row->count(4)};
  }
  return all;
}

// A new publication has no updates or deletes. With them, the application's UPDATE and DELETE would fail on a table
// without a replica identity.
std::string ReplicationSlot::publishing_sql(const PublicationCoverage& coverage, bool has_publication) const {
  const std::string name = enclosed(publication_, '"');
  const std::string tables = backends::list_of(coverage.unpublished_tables);
  if (!has_publication)
    return "CREATE PUBLICATION " + name + " FOR TABLE " + tables +
           " WITH (publish = 'insert, truncate', publish_via_partition_root = true)";
  for (const Query row(statements_.get(kPublicationSettingsSql).add(publication_)); row->next();) {
    if (row->integer(0) == 0)
      return "ALTER PUBLICATION " + name + " SET (publish = '" + std::string(row->text(2)) + "')";
    // A publication of all tables can lack only a partition, whose rows it publishes under the name of their root.
    if (row->integer(1) != 0) return "ALTER PUBLICATION " + name + " SET (publish_via_partition_root = false)";
  }
  return "ALTER PUBLICATION " + name + " ADD TABLE " + tables;
}

void ReplicationSlot::publish_missing_tables(logs::LogTables& tables) {
  const PublicationCoverage covered = coverage(tables);
  if (covered.unpublished_tables.empty()) return;
  const State now = state();
  if (now.has_publication) logs::require_no_error({publication_finding(tables, now, true)});
  const std::string comment =
      "; COMMENT ON PUBLICATION " + enclosed(publication_, '"') + " IS " + sql_literal(publication_comment_);
  statements_.driver().execute(publishing_sql(covered, now.has_publication) + comment, "publish the table");
}

// Says whether the publication has the tables' inserts, or the source can add them itself. `is_known` says that the
// source has a position record, so an existing slot is its own and not one that it takes over from another program.
Finding ReplicationSlot::publication_finding(logs::LogTables& tables, const State& now, bool is_known) {
  const std::string subject = "publication " + publication_;
  // The slot decodes each change with the catalogue of its time, so a new publication would skip what it holds.
  if (now.has_slot && !now.has_publication && !is_known) {
    const std::string table = tables.any_table().quoted_name();
    if (const auto other = first_text(statements_.get(kForeignPublicationSql).add(table)))
      return requirement_finding(false, "log-publication", "slot " + name_ + " is there, but " + subject + " is not",
                                 "name the slot's own, as with publication=" + *other +
                                     ", or else as the table's owner: " + publishing_sql(coverage(tables), false));
  }
  const PublicationCoverage covered = coverage(tables);
  if (covered.unpublished_tables.empty())
    return requirement_finding(true, "log-publication", subject + " has the table's inserts", {});
  const auto may_publish = [&](const auto& table) {
    return first_integer(statements_.get(kMayPublishSql).add(table)) == 1;
  };
  const bool can_mend = (!now.has_publication || now.is_publication_ours) &&
                        std::all_of(covered.unpublished_tables.begin(), covered.unpublished_tables.end(), may_publish);
  return requirement_finding(
      can_mend, "log-publication",
      subject + (now.has_publication ? " lacks the inserts of " + covered.unpublished_tables[0] : " is not there") +
          (can_mend ? " yet; the source sees to that" : ""),
      "as the table's owner: " + publishing_sql(covered, now.has_publication));
}

void ReplicationSlot::add_table_findings(const logs::LogTable& table, std::vector<Finding>& findings) {
  const std::string name = table.quoted_name();
  const auto refuse = [&](const char* finding, std::string seen, std::string advice) {
    findings.push_back(requirement_finding(false, finding, std::move(seen), std::move(advice)));
  };
  for (const Query row(statements_.get(kTableAccessSql).add(name)); row->next();) {
    const std::string role(row->text(0));
    if (reads_existing_rows_ && row->integer(1) == 0)
      refuse("log-rights", role + " may not read the rows that are in the table",
             "GRANT SELECT ON " + name + " TO " + role);
    if (row->integer(2) != 0)
      findings.push_back({Finding::Level::warning, "log-row-security",
                          "row-level security applies to " + role + ", so the source stops when it must read " + name +
                              ", and can't see whether a delayed row was deleted",
                          "ALTER ROLE " + role + " BYPASSRLS"});
  }
  for (const Query row(statements_.get(kUnloggedOrForeignTablesSql).add(name)); row->next();) {
    const std::string part(row->text(0));
    if (row->integer(1) == 0)
      refuse("log-table", part + " is not logged", "ALTER TABLE " + part + " SET LOGGED");
    else
      findings.push_back({Finding::Level::warning, "log-foreign",
                          part + " is a foreign table, so the log lacks its rows",
                          "if it gets new events, follow its own server too"});
  }
  for (const std::string& column : backends::texts_of(statements_.get(kGeneratedColumnsSql).add(name)))
    if (table.uses_column(column))
      refuse("log-columns", "column " + column + " is generated, so the log lacks it",
             "map what it is computed from, as with a path or a constant");
  const std::string cure = "give the source a publication of the whole table with publication=, or leave that out";
  for (const Query row(statements_.get(kPublishedFiltersSql).add(name)); row->next();) {
    if (row->text(0) != publication_) continue;
    if (!row->is_null(1))
      findings.push_back({Finding::Level::warning, "log-row-filter",
                          "publication " + publication_ + " has only the rows WHERE " + std::string(row->text(1)),
                          cure});
    const std::vector<std::string> listed = backends::split_at(row->text(2), "\n");
    for (const logs::Column& column : table.facts().columns)
      if (!listed.empty() && table.uses_column(column.name) &&
          std::count(listed.begin(), listed.end(), column.name) == 0)
        refuse("log-column-list", "publication " + publication_ + " lacks the column " + column.name, cure);
  }
}

std::vector<Finding> ReplicationSlot::check_server_requirements() {
  const State now = state();
  std::vector<Finding> findings;
  for (const Query row(statements_.get(kReplicationSettingsSql)); row->next();) {
    const std::string level(row->text(0));
    const std::string role(row->text(1));
    const bool replicates = row->integer(2) != 0;
    findings = {requirement_finding(level == "logical", "log-level", "wal_level is " + level,
                                    "ALTER SYSTEM SET wal_level = logical, and restart the server"),
                requirement_finding(replicates, "log-rights", role + (replicates ? " may" : " may not") + " replicate",
                                    "ALTER ROLE " + role + " REPLICATION")};
    if (!now.has_slot && row->integer(4) >= row->integer(3))
      findings.push_back(requirement_finding(false, "log-slots", "a new source needs a free replication slot",
                                             "ALTER SYSTEM SET max_replication_slots = " +
                                                 std::to_string(row->integer(4) + 2) + ", and restart the server"));
  }
  return findings;
}

std::vector<Finding> ReplicationSlot::check_requirements(logs::LogTables& tables, bool is_known) {
  std::vector<Finding> findings = check_server_requirements();
  for (const std::string& name : tables.names()) add_table_findings(tables.at(name), findings);
  // No change of the publication would help a table that is not logged.
  if (std::ranges::count(findings, "log-table", &Finding::name) == 0)
    findings.push_back(publication_finding(tables, state(), is_known));
  return findings;
}

void ReplicationSlot::create_marker_slot() {
  (void)first_integer(statements_.get(kCreateMarkerSlotSql).add(marker_slot_name_));
}

// Somebody else's slot may have the marker's name.
void ReplicationSlot::drop_marker_slot() {
  if (state().has_marker_slot) (void)first_text(statements_.get(kDropSlotSql).add(marker_slot_name_));
}

void ReplicationSlot::drop_slot() { (void)first_text(statements_.get(kDropSlotSql).add(name_)); }

std::vector<std::string> ReplicationSlot::remove() {
  const State before = state();
  std::vector<std::string> removed;
  drop_slot();
  if (before.has_slot) removed.push_back("slot " + name_);
  if (before.is_publication_ours) {
    statements_.driver().execute("DROP PUBLICATION " + enclosed(publication_, '"'), "drop the publication");
    removed.push_back("publication " + publication_);
  }
  drop_marker_slot();
  if (before.has_marker_slot) removed.push_back("slot " + marker_slot_name_);
  return removed;
}

}  // namespace waybill::postgres
