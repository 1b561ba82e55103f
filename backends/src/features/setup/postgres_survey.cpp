// Inspects a PostgreSQL database without changing it, before Waybill is set up on it. That includes the search for
// another program's replication slots. survey.cpp uses the answers to decide how to deliver from it.

#include "features/health/postgres_diagnose.hpp"
#include "features/setup/surveyed.hpp"
#include "postgres/postgres_connection.hpp"
#include "sql/dialect.hpp"
#include "waybill/backends/schema_tools.hpp"

namespace waybill::survey {
namespace {

constexpr std::string_view kPostgresOutboxNamesSql = R"(/* report */
    SELECT CASE WHEN pg_table_is_visible(oid) THEN relname::text
                ELSE (SELECT nspname FROM pg_namespace WHERE oid = relnamespace) || '.' || relname END
    FROM pg_class WHERE relkind IN ('r', 'p') AND NOT relispartition AND relname ILIKE '%outbox%'
      AND (pg_table_is_visible(oid) OR has_table_privilege(oid, 'SELECT')) ORDER BY 1)";
/// Takes the store's schema, a table, and the rights that are needed on it. Column 0 is the role. The other three each
/// have the words `PRIVILEGES ON OBJECT` of a GRANT that it lacks, or are empty: for the schema (or the database, if
/// the schema is yet to be created), for the table, and for the tables that another role's `init` has made.
constexpr std::string_view kMissingPrivilegesSql = R"(/* report */
    SELECT quote_ident(current_user),
        CASE WHEN place IS NULL THEN CASE WHEN has_database_privilege(current_database(), 'CREATE') THEN ''
                                     ELSE 'CREATE ON DATABASE ' || quote_ident(current_database()) END
             WHEN has_schema_privilege(place, 'CREATE') AND has_schema_privilege(place, 'USAGE') THEN ''
             ELSE 'USAGE, CREATE ON SCHEMA ' || place::regnamespace END,
        COALESCE((SELECT string_agg(needed, ', ') FROM string_to_table(rights, ', ') AS needed
                  WHERE NOT has_table_privilege(outbox, needed)) || ' ON '
                 || (pg_identify_object('pg_class'::regclass, outbox, 0)).identity, ''),
        COALESCE((SELECT 'SELECT, INSERT, UPDATE, DELETE ON '
                         || string_agg(DISTINCT format('%s.%I', place::regnamespace, relname), ', ')
                  FROM pg_class, unnest(ARRAY['SELECT', 'INSERT', 'UPDATE', 'DELETE']) AS needed
                  WHERE relnamespace = place AND relkind IN ('r', 'p') AND NOT has_table_privilege(oid, needed)
                    AND (starts_with(relname, 'waybill_') OR relname IN ('biz_outbox_event', 'biz_outbox_event_archive',
                         'biz_event_stat', 'biz_message_event', 'biz_message_event_archive'))), '')
    FROM (SELECT to_regnamespace(quote_ident(COALESCE(NULLIF(?::text, ''), current_schema(), 'public')))::oid AS place,
                 to_regclass(?::text)::oid AS outbox, ?::text AS rights) AS asked)";
/// Takes a table, and returns the publications that publish its inserts or those of its partitions and children (its
/// `family`). Waybill's own are recognised by their comment, and left out.
constexpr std::string_view kForeignPublicationsSql = R"(
WITH RECURSIVE /* report */ family(oid) AS (
    SELECT to_regclass(?)::oid UNION SELECT inhrelid FROM family JOIN pg_inherits ON inhparent = oid)
SELECT pubname::text FROM pg_publication
WHERE pubinsert AND (puballtables OR oid IN (SELECT prpubid FROM pg_publication_rel WHERE prrelid IN (TABLE family))
        OR EXISTS (SELECT FROM pg_get_publication_tables(pubname::text) WHERE relid IN (TABLE family)))
    AND COALESCE(obj_description(oid, 'pg_publication'), '') NOT LIKE 'Waybill follows %' ORDER BY 1)";
/// Returns the logical slots of this database that are not Waybill's. The columns are the name, the plugin, whether it
/// looks like Debezium's, and why Waybill can't read it (or an empty text). A slot whose reader has the slot's own name
/// serves a subscriber of PostgreSQL's built-in replication and no connector, so it is left out.
constexpr std::string_view kForeignSlotsSql = R"(/* report */
    SELECT slot_name::text, plugin::text,
        concat_ws(' ', slot_name, plugin, application_name) ~* 'debezium|dbz|decoderbufs',
        CASE WHEN plugin <> 'pgoutput' THEN 'it has the plugin ' || plugin
             WHEN length(slot_name) > 56 THEN 'its name has over 56 characters' ELSE '' END
    FROM pg_replication_slots LEFT JOIN pg_stat_activity ON pid = active_pid
    WHERE database = current_database() AND NOT temporary AND NOT starts_with(slot_name, 'waybill_')
      AND (application_name IS DISTINCT FROM slot_name::text OR slot_name ~ 'debezium|dbz')
      AND NOT EXISTS (SELECT FROM pg_publication WHERE
          obj_description(oid, 'pg_publication') = 'Waybill follows this publication with the slot ' || slot_name)
    ORDER BY 1)";

class SurveyedPostgres final : public ISurveyedDatabase {
 public:
  explicit SurveyedPostgres(const PostgresOptions& options) : schema_(options.schema), connection_(options) {}

  backends::Statements& statements() override { return connection_.statements(); }

  std::vector<std::string> outbox_names() override {
    std::vector<std::string> names = texts_of(statements().get(kPostgresOutboxNamesSql));
    // A URL that names a schema excludes the tables of other schemas.
    std::erase_if(names,
                  [&](const std::string& name) { return !schema_.empty() && name.find('.') != std::string::npos; });
    return names;
  }

  std::vector<Finding> server_findings() override {
    Finding writes = postgres::run_server_side_check(statements(), "writes");
    if (connection_.is_read_only()) writes.advice = "name the primary in the URL";
    return {postgres::run_server_side_check(statements(), "server"), std::move(writes)};
  }

  // A slot with the plugin pgoutput sees the table only through a publication, so without one it does not count.
  std::optional<ForeignReplication> foreign_replication(const std::string& table) override {
    const std::string quoted = statements().driver().dialect->quoted_table(table);
    ForeignReplication others{.publications = texts_of(statements().get(kForeignPublicationsSql).add(quoted))};
    const bool has_debeziums = others.publications == std::vector<std::string>{"dbz_publication"};
    for (const backends::Query row(statements().get(kForeignSlotsSql)); row->next();)
      if (row->text(1) != "pgoutput" || !others.publications.empty())
        others.slots.push_back(
            {std::string(row->text(0)), has_debeziums || row->integer(2) != 0, std::string(row->text(3))});
    return others;
  }

  std::vector<Finding> check_init_privileges(const std::string& table, const std::string& status) override {
    const std::string quoted = statements().driver().dialect->quoted_table(table);
    const std::string_view rights = status.empty() ? "SELECT, TRIGGER" : "SELECT, UPDATE";
    const backends::Query row(statements().get(kMissingPrivilegesSql).add(schema_, quoted, rights));
    (void)row->next();
    const std::string role(row->text(0));
    Finding finding{Finding::Level::warning, "rights", role + " lacks ", {}};
    for (const std::string_view lacking : {row->text(1), row->text(2), row->text(3)}) {
      if (lacking.empty()) continue;
      const char* between = finding.advice.empty() ? "" : "; ";
      finding.detail.append(between).append(lacking);
      finding.advice.append(between).append("GRANT ").append(lacking).append(" TO ").append(role);
    }
    if (!finding.advice.empty()) return {finding};
    return {{Finding::Level::ok, "rights", role + " may create the tables, and deliver", {}}};
  }

  bool needs_init(const Url& url, const OpenContext& context) override {
    const PostgresOptions options = postgres_options(url, context);
    if (options.table) (void)postgres_schema_sql(options);  // Unlike the plan, this tries whether the table fits.
    return !postgres_init_plan(options).empty();
  }

 private:
  std::string schema_;
  postgres::Connection connection_;
};

}  // namespace

std::unique_ptr<ISurveyedDatabase> surveyed_postgres(const Url& url, const OpenContext& context) {
  return std::make_unique<SurveyedPostgres>(postgres_options(url, context));
}

}  // namespace waybill::survey
