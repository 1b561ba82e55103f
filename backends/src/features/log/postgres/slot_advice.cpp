// The advice of `waybill doctor` about PostgreSQL's replication slots, such as slots that nobody reads, the log that
// they hold back, and standby servers.

#include "features/log/postgres/slot_advice.hpp"

namespace waybill::postgres {
namespace {

constexpr std::int64_t kRetainedWalWarningBytes = std::int64_t{1} << 30;

// Returns for each slot of this database 0: its name, 1: whether it is being read, 2: whether the server has given it
// up, 3: the bytes of log that it holds back, 4: the same for people to read, 5: the server's limit for that, and 6:
// whether it belongs to a source of Waybill.
constexpr std::string_view kRetainedWalSql = R"(
SELECT slot_name::text, active, wal_status = 'lost', held, pg_size_pretty(held),
    current_setting('max_slot_wal_keep_size'),
    EXISTS (SELECT FROM pg_publication WHERE
        obj_description(oid, 'pg_publication') = 'Waybill follows this publication with the slot ' || slot_name)
FROM pg_replication_slots, CAST(COALESCE(CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn()
    ELSE pg_current_wal_lsn() END - restart_lsn, 0) AS bigint) AS held
WHERE database = current_database() ORDER BY slot_name)";
constexpr std::string_view kHasWildcardSyncStandbySql =
    "SELECT strpos(current_setting('synchronous_standby_names'), '*')";
// Returns whether Patroni is connected, the number of physical standbys, the slots that failover slots wait for, and
// the database's name. It uses what every role may see of other sessions: their application names and their databases.
// A standby's WAL sender has no database.
constexpr std::string_view kReplicationTopologySql = R"(
SELECT /* report */ EXISTS (SELECT FROM pg_stat_activity WHERE application_name LIKE 'Patroni%'),
    (SELECT count(*) FROM pg_stat_replication JOIN pg_stat_activity AS sender USING (pid) WHERE sender.datid IS NULL),
    COALESCE(current_setting('synchronized_standby_slots', true), ''), current_database()::text)";

// The advice never is to just drop the slot, because it may hold events that no table has. Only decoding the slot would
// tell, and that would lock its reader out.
std::string unread_slot_advice(const std::string& slot, bool is_waybills) {
  if (is_waybills)
    return "another source of Waybill has it: start that one; only when it has caught up, end it for good with "
           "`waybill consume URL --remove`";
  return "it may hold unsent events: start its reader again, or take it over by running setup with slot=" + slot +
         " in the database's URL (docs/recipes/replace-debezium.md)";
}

void add_retained_wal_findings(Statements& statements, const std::string& name, std::vector<Finding>& findings) {
  for (const Query row(statements.get(kRetainedWalSql)); row->next();) {
    const std::string slot(row->text(0));
    const bool is_active = row->integer(1) != 0;
    const std::string seen = "slot " + slot + " holds " + std::string(row->text(4)) + " of log, and " +
                             (is_active ? "is being read" : "nobody reads it");
    if (slot != name && !is_active && row->integer(2) == 0)
      findings.push_back(
          {Finding::Level::warning, "log-other-slot", seen, unread_slot_advice(slot, row->integer(6) != 0)});
    if (slot != name) continue;
    if (row->integer(2) != 0)
      findings.push_back({Finding::Level::error, "log-slot",
                          "the server has given up slot " + slot + ", and removed its log",
                          "start the source: it reports the loss, and begins again"});
    else if (row->integer(3) < kRetainedWalWarningBytes)
      findings.push_back({Finding::Level::ok, "log-slot", seen, {}});
    else
      findings.push_back({Finding::Level::warning, "log-slot",
                          seen + "; max_slot_wal_keep_size is " + std::string(row->text(5)),
                          "run the source until it has caught up"});
  }
}

// Patroni's settings can't be seen from SQL. Only a slot that has survived shows that it is configured as permanent.
Finding patroni_finding(const std::string& slot, std::string_view database, bool has_slot_survived_restart) {
  if (has_slot_survived_restart)
    return {
        Finding::Level::ok, "log-failover", "Patroni has kept slot " + slot + " through a restart or a failover", {}};
  return {Finding::Level::warning, "log-failover",
          "Patroni manages this server, and drops slot " + slot + " at a restart or a failover unless it is permanent",
          "patronictl edit-config --set slots." + slot + ".type=logical --set slots." + slot +
              ".plugin=pgoutput --set slots." + slot + ".database=" + std::string(database)};
}

Finding standby_finding(const std::string& slot, bool can_fail_over, std::string_view awaited) {
  if (!can_fail_over)
    return {Finding::Level::warning, "log-failover",
            "a standby of this version gets no copy of slot " + slot + ", so a failover leaves a gap in the log",
            "keep rows in the table until they are delivered, so that it fills the gap; or use PostgreSQL 17, or "
            "Patroni's permanent slots"};
  if (!awaited.empty())
    return {Finding::Level::ok,
            "log-failover",
            "slot " + slot + " is a failover slot, and waits for " + std::string(awaited),
            {}};
  return {Finding::Level::warning, "log-failover",
          "slot " + slot + " is a failover slot, but no standby is named that must keep up with it",
          "on the standby set sync_replication_slots and hot_standby_feedback, a primary_slot_name, and a dbname in "
          "primary_conninfo; here list that slot in synchronized_standby_slots"};
}

}  // namespace

Finding foreign_holder_finding(const std::string& slot, const std::string& foreign_holder) {
  return {Finding::Level::error, "log-slot-reader",
          "slot " + slot + " is held by the server's " + foreign_holder + ", which is no relay of Waybill",
          "stop that program, or give this source another slot="};
}

std::vector<Finding> slot_advice(Connection& connection, ReplicationSlot& slot, bool has_slot_survived_restart) {
  Statements& statements = connection.statements();
  std::vector<Finding> findings;
  if (statements.integer(kHasWildcardSyncStandbySql) != 0)
    findings.push_back({Finding::Level::warning, "log-synchronous",
                        "synchronous_standby_names has *, so the source may acknowledge commits in a standby's place",
                        "list the standbys by their names in synchronous_standby_names"});
  add_retained_wal_findings(statements, slot.name(), findings);
  if (const std::string foreign_holder = slot.state().foreign_holder; !foreign_holder.empty()) {
    findings.push_back(foreign_holder_finding(slot.name(), foreign_holder));
    findings.back().level = Finding::Level::warning;  // Before a takeover, the connector still runs.
  }
  for (const Query row(statements.get(kReplicationTopologySql)); row->next();) {
    if (row->integer(0) != 0)
      findings.push_back(patroni_finding(slot.name(), row->text(3), has_slot_survived_restart));
    else if (row->integer(1) != 0)
      findings.push_back(
          standby_finding(slot.name(), major_version(connection) >= kMinVersionForFailoverSlots, row->text(2)));
  }
  return findings;
}

}  // namespace waybill::postgres
