#include "postgres/log/replication_slot.hpp"

#include "common/text_lists.hpp"

namespace waybill::postgres {
namespace {

using backends::enclosed;
using logs::requirement;

constexpr std::int64_t kMuchLog = std::int64_t{1} << 30;

constexpr std::string_view kSlotState = R"(
SELECT slot_name = ?, active, wal_status = 'lost', confirmed_flush_lsn::text,
    plugin = 'pgoutput' AND database = current_database() FROM pg_replication_slots WHERE slot_name IN (?, ?))";
constexpr std::string_view kPublicationComment =
    "SELECT COALESCE(obj_description(oid, 'pg_publication'), '') FROM pg_publication WHERE pubname = ?";
constexpr std::string_view kPublishesTable = R"(
SELECT count(*) FROM pg_publication_tables JOIN pg_publication USING (pubname)
JOIN pg_namespace ON nspname = schemaname JOIN pg_class ON relnamespace = pg_namespace.oid AND relname = tablename
WHERE pubname = ? AND pubinsert AND pg_class.oid = to_regclass(?))";
constexpr std::string_view kReplicationSettings = R"(
SELECT current_setting('wal_level'), quote_ident(current_user),
    rolsuper OR rolreplication OR EXISTS (
        SELECT FROM pg_roles AS other WHERE other.rolname = 'rds_replication' AND pg_has_role(other.oid, 'member')),
    current_setting('max_replication_slots')::bigint, (SELECT count(*) FROM pg_replication_slots),
    has_table_privilege(?::text, 'SELECT') FROM pg_roles WHERE rolname = current_user)";
constexpr std::string_view kMayPublish = R"(
SELECT pg_has_role(relowner, 'USAGE') AND has_database_privilege(current_database(), 'CREATE')
FROM pg_class WHERE oid = to_regclass(?))";
constexpr std::string_view kGeneratedColumns =
    "SELECT attname::text FROM pg_attribute WHERE attrelid = to_regclass(?) AND attgenerated <> ''";
constexpr std::string_view kHeldLog = R"(
SELECT slot_name::text, active, wal_status = 'lost', held, pg_size_pretty(held),
    current_setting('max_slot_wal_keep_size')
FROM pg_replication_slots, CAST(COALESCE(pg_current_wal_lsn() - restart_lsn, 0) AS bigint) AS held
WHERE database = current_database() ORDER BY slot_name)";
constexpr std::string_view kAnyStandbyCounts = "SELECT strpos(current_setting('synchronous_standby_names'), '*')";
constexpr std::string_view kCreateMarker =
    "SELECT 1 FROM pg_create_physical_replication_slot(?::text::name, false, false)";
constexpr std::string_view kDropSlot =
    "SELECT pg_drop_replication_slot(slot_name)::text FROM pg_replication_slots WHERE slot_name = ?";

}  // namespace

ReplicationSlot::ReplicationSlot(Statements& statements, const logs::LogOptions& options)
    : statements_(statements),
      name_(options.slot),
      marker_(name_ + "_first"),
      publication_(options.given.given("publication") ? options.given.text("publication") : name_),
      comment_("Waybill follows this publication with the slot " + name_),
      reads_existing_(options.reads_existing) {}

ReplicationSlot::State ReplicationSlot::state() {
  State state;
  for (const Query row(statements_.get(kSlotState).add(name_, name_, marker_)); row->next();) {
    (row->integer(0) != 0 ? state.has_slot : state.has_marker) = true;
    if (row->integer(0) == 0) continue;
    if (row->integer(4) == 0)
      throw StorageError(ErrorCode::schema,
                         "slot " + name_ + " is for another database or plugin than pgoutput; name another with slot=");
    state.is_active = row->integer(1) != 0;
    state.is_invalidated = row->integer(2) != 0;
    state.confirmed = parse_lsn(row->text(3));
  }
  const std::optional<std::string> comment = first_text(statements_.get(kPublicationComment).add(publication_));
  state.has_publication = comment.has_value();
  state.made_publication = comment == comment_;
  return state;
}

bool ReplicationSlot::publishes(const logs::LogTable& table) {
  return first_integer(statements_.get(kPublishesTable).add(publication_, table.quoted_name())) != 0;
}

// A publication of updates or deletes would make the application's fail on a table without a replica identity.
std::string ReplicationSlot::publishing_sql(const logs::LogTable& table, bool has_publication) const {
  const std::string name = enclosed(publication_, '"');
  if (has_publication) return "ALTER PUBLICATION " + name + " ADD TABLE " + table.quoted_name();
  return "CREATE PUBLICATION " + name + " FOR TABLE " + table.quoted_name() +
         " WITH (publish = 'insert, truncate', publish_via_partition_root = true)";
}

void ReplicationSlot::publish(const logs::LogTable& table) {
  const std::string comment = "; COMMENT ON PUBLICATION " + enclosed(publication_, '"') + " IS " + literal(comment_);
  statements_.driver().execute(publishing_sql(table, state().has_publication) + comment, "publish the table");
}

Finding ReplicationSlot::publication_finding(const logs::LogTable& table, const State& now) {
  const std::string subject = "publication " + publication_;
  // The slot decodes each change with the catalogue of its time, so a publication that is made now would not help.
  if (now.has_slot && !now.has_publication)
    return requirement(false, "log-publication", "slot " + name_ + " is there, but " + subject + " is not",
                       "name the slot's own with publication=, or begin anew after `waybill consume URL --remove`");
  if (publishes(table)) return requirement(true, "log-publication", subject + " has the table's inserts", {});
  const bool can_mend = (!now.has_publication || now.made_publication) &&
                        first_integer(statements_.get(kMayPublish).add(table.quoted_name())) == 1;
  return requirement(can_mend, "log-publication",
                     subject + (now.has_publication ? " lacks the table's inserts" : " is not there") +
                         (can_mend ? " yet; the source sees to that" : ""),
                     "as the table's owner: " + publishing_sql(table, now.has_publication));
}

std::vector<Finding> ReplicationSlot::requirements(const logs::LogTable& table) {
  const State now = state();
  std::vector<Finding> findings;
  for (const Query row(statements_.get(kReplicationSettings).add(table.quoted_name())); row->next();) {
    const std::string level(row->text(0));
    const std::string role(row->text(1));
    const bool replicates = row->integer(2) != 0;
    const std::int64_t needed = row->integer(4) + (now.has_slot ? 0 : now.has_marker ? 1 : 2);
    findings = {requirement(level == "logical", "log-level", "wal_level is " + level,
                            "ALTER SYSTEM SET wal_level = logical, and restart the server"),
                requirement(replicates, "log-rights", role + (replicates ? " may" : " may not") + " replicate",
                            "ALTER ROLE " + role + " REPLICATION")};
    if (needed > row->integer(3))
      findings.push_back(requirement(
          false, "log-slots", "a new source needs two free replication slots for a moment",
          "ALTER SYSTEM SET max_replication_slots = " + std::to_string(needed) + ", and restart the server"));
    if (reads_existing_ && row->integer(5) == 0)
      findings.push_back(requirement(false, "log-rights", role + " may not read the rows that are in the table",
                                     "GRANT SELECT ON " + table.quoted_name() + " TO " + role));
  }
  for (const Query row(statements_.get(kGeneratedColumns).add(table.quoted_name())); row->next();)
    if (const std::string column(row->text(0)); table.uses(column))
      findings.push_back(requirement(false, "log-columns", "column " + column + " is generated, so the log lacks it",
                                     "map what it is computed from, as with a path or a constant"));
  findings.push_back(publication_finding(table, now));
  return findings;
}

std::vector<Finding> ReplicationSlot::advice() {
  std::vector<Finding> findings;
  if (statements_.integer(kAnyStandbyCounts) != 0)
    findings.push_back({Finding::Level::warning, "log-synchronous",
                        "synchronous_standby_names has *, so the source may acknowledge commits in a standby's place",
                        "list the standbys by their names in synchronous_standby_names"});
  for (const Query row(statements_.get(kHeldLog)); row->next();) {
    const std::string slot(row->text(0));
    const bool is_active = row->integer(1) != 0;
    const std::string seen = "slot " + slot + " holds " + std::string(row->text(4)) + " of log, and " +
                             (is_active ? "is being read" : "nobody reads it");
    if (slot != name_ && !is_active && row->integer(2) == 0)
      findings.push_back({Finding::Level::warning, "log-other-slot", seen,
                          "if nobody will: SELECT pg_drop_replication_slot('" + slot + "')"});
    if (slot != name_) continue;
    if (row->integer(2) != 0)
      findings.push_back({Finding::Level::error, "log-slot",
                          "the server has given up slot " + slot + ", and removed its log",
                          "start the source: it reports the loss, and begins again"});
    else if (row->integer(3) < kMuchLog)
      findings.push_back({Finding::Level::ok, "log-slot", seen, {}});
    else
      findings.push_back({Finding::Level::warning, "log-slot",
                          seen + "; max_slot_wal_keep_size is " + std::string(row->text(5)),
                          "let the source catch up, or drop the slot with `waybill consume URL --remove`"});
  }
  return findings;
}

void ReplicationSlot::create_marker() { (void)first_integer(statements_.get(kCreateMarker).add(marker_)); }
void ReplicationSlot::drop_marker() { (void)first_text(statements_.get(kDropSlot).add(marker_)); }
void ReplicationSlot::drop_slot() { (void)first_text(statements_.get(kDropSlot).add(name_)); }

std::vector<std::string> ReplicationSlot::remove() {
  const State before = state();
  std::vector<std::string> removed;
  drop_slot();
  if (before.has_slot) removed.push_back("slot " + name_);
  if (before.made_publication) {
    statements_.driver().execute("DROP PUBLICATION " + enclosed(publication_, '"'), "drop the publication");
    removed.push_back("publication " + publication_);
  }
  drop_marker();
  if (before.has_marker) removed.push_back("slot " + marker_);
  return removed;
}

}  // namespace waybill::postgres
