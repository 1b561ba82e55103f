// The checks that `waybill doctor` runs on a Galera cluster or a replicated MySQL server. They look for settings with
// which events could be lost, repeated or reordered.

#include <map>
#include <optional>

#include "core/internal/text.hpp"
#include "mysql/mysql_store.hpp"
#include "sql/findings.hpp"
#include "waybill_sql_mysql.hpp"

namespace waybill::mysql {
namespace {

namespace queries = sql::mysql;
using Level = Finding::Level;

/// The server's global variables and status. An unknown name reads as empty, off or 0.
class ServerVariables {
 public:
  explicit ServerVariables(Statements& statements) {
    for (const std::string_view text : {queries::server_variables, queries::server_status})
      for (const Query rows(statements.get(text)); rows->next();) values_.emplace(rows->text(0), rows->text(1));
  }

  [[nodiscard]] std::string text(const std::string& name) const {
    const auto found = values_.find(name);
    return found == values_.end() ? "" : found->second;
  }
  [[nodiscard]] bool is_on(const std::string& name) const { return text(name) == "ON"; }
  [[nodiscard]] std::uint64_t number(const std::string& name) const {
    return detail::parse_number<std::uint64_t>(text(name)).value_or(0);
  }

 private:
  std::map<std::string, std::string> values_;
};

Finding galera_membership_finding(const ServerVariables& facts) {
  const std::string state = facts.text("wsrep_local_state_comment");
  const std::string seen = "Galera cluster '" + facts.text("wsrep_cluster_name") + "' of size " +
                           facts.text("wsrep_cluster_size") + "; this node is " + state;
  for (const std::string option : {"pc.ignore_sb", "pc.ignore_quorum"})
    if (facts.text("wsrep_provider_options").find(option + " = true") != std::string::npos)
      return {Level::warning, "cluster", seen + ", and takes writes when it is cut off: those events can be lost",
              "SET GLOBAL wsrep_provider_options = '" + option + "=false', and in the server's configuration"};
  if (facts.number("wsrep_cluster_size") == 2)
    return {Level::warning, "cluster", seen + ": one node alone has no majority",
            "bring the third node back, or add one or an arbitrator (garbd)"};
  if (state != "Synced")
    return {Level::warning, "cluster", seen + ": it may lag, and waybill waits for it to catch up",
            "use another node until this one is Synced; check wsrep_desync"};
  return {Level::ok, "cluster", seen, {}};
}

/// wsrep_sync_wait is a mask of the statements before which a node catches up with the cluster: 1 for reads and BEGIN,
/// 2 for UPDATE and DELETE, and 4 for INSERT.
Finding sync_wait_finding(const ServerVariables& facts) {
  constexpr std::uint64_t kBeginAndInsert = 1U | 4U;
  const std::uint64_t mask = facts.number("wsrep_sync_wait");
  const std::string seen = "wsrep_sync_wait is " + std::to_string(mask);
  if (facts.number("wsrep_cluster_size") < 2) return {Level::ok, "cluster-order", seen, {}};
  if ((mask & kBeginAndInsert) == kBeginAndInsert)
    return {Level::ok, "cluster-order", seen,
            "append locks an aggregate on its own node only; send transactions that may overlap to one node"};
  return {Level::warning, "cluster-order",
          seen + ": an event that your own session inserts can overtake one that was committed on another node",
          "on every node, and in its configuration: SET GLOBAL wsrep_sync_wait = " + std::to_string(mask | 7U)};
}

Finding id_spacing_finding(const ServerVariables& facts) {
  if (!facts.is_on("wsrep_auto_increment_control") &&
      facts.number("auto_increment_increment") < facts.number("wsrep_cluster_size"))
    return {Level::warning, "cluster-ids", "nodes give the same ids, so their inserts roll each other back",
            "on every node, and in its configuration: SET GLOBAL wsrep_auto_increment_control = ON"};
  if (facts.number("innodb_autoinc_lock_mode") != 2)
    return {Level::warning, "cluster-ids", "inserts can lock the table, which Galera does not support",
            "innodb_autoinc_lock_mode = 2 in the configuration of every node; restart them in turn"};
  return {Level::ok, "cluster-ids", "each node gives ids of its own", {}};
}

// Conflicts only cost time, so no number of them is a warning.
Finding galera_conflict_finding(const ServerVariables& facts) {
  const std::uint64_t conflicts = facts.number("wsrep_local_cert_failures") + facts.number("wsrep_local_bf_aborts");
  const std::uint64_t commits = facts.number("wsrep_local_commits");
  return {Level::ok, "cluster-conflicts",
          "since this node's start: " + std::to_string(conflicts) + " rolled back for other nodes, " +
              std::to_string(commits) + " committed",
          conflicts > commits / 10 ? "relays on several nodes claim the same events; give them --partitions" : ""};
}

/// Returns the host that this server replicates from, if there is one and the user may see it.
std::optional<std::string> replication_source(Statements& statements) {
  constexpr int kHost = 1;
  constexpr int kApplying = 11;
  constexpr unsigned kBadSyntax = 1064;  // MySQL before 8.0.22 does not know the statement.
  try {
    for (const Query rows(statements.get(queries::replica_status)); rows->next();)
      if (rows->text(kApplying) == "Yes") return std::string(rows->text(kHost));
  } catch (const ServerError& error) {
    if (error.code() != ErrorCode::denied && error.number() != kBadSyntax) throw;
  }
  return std::nullopt;
}

Finding replica_finding(const ServerVariables& facts, const std::string& source, bool is_read_only) {
  const std::string seen = "a replica of " + source;
  const std::string strictest = facts.text("super_read_only").empty() ? "read_only" : "super_read_only";
  const std::string advice = "SET GLOBAL " + strictest + " = ON, and in the server's configuration";
  if (!is_read_only)
    return {Level::warning, "replication", seen + " that takes writes: a relay here repeats what one there delivers",
            advice};
  if (facts.text(strictest) == "OFF" && !facts.is_on("innodb_read_only"))
    return {Level::ok, "replication", seen + "; administrators may write, and so may a relay with their rights",
            advice};
  return {Level::ok, "replication", seen + ", read-only", {}};
}

Finding primary_finding(const ServerVariables& facts) {
  // MySQL has the plugin under either name, and MariaDB only under the older one.
  const bool newer =
      !facts.text("rpl_semi_sync_source_enabled").empty() || facts.text("rpl_semi_sync_master_enabled").empty();
  const std::string role = newer ? "source" : "master";
  const std::string prefix = "rpl_semi_sync_" + role;
  const std::string risk = ": promoting a replica can lose the newest events";
  if (!facts.is_on(prefix + "_enabled"))  // This is no warning, as the log may only be for backups.
    return {Level::ok, "replication", "commits wait for no replica (" + prefix + "_enabled)" + risk, {}};
  if (!facts.is_on("Rpl_semi_sync_" + role + "_status"))
    return {Level::warning, "replication", "commits have stopped waiting for a replica" + risk,
            "bring a semi-synchronous replica back; raise " + prefix + "_timeout"};
  if (facts.text(prefix + "_wait_point") != "AFTER_SYNC")
    return {Level::warning, "replication", "relays see an event before a replica has it",
            "SET GLOBAL " + prefix + "_wait_point = AFTER_SYNC, and in the server's configuration"};
  return {Level::ok,
          "replication",
          "commits wait up to " + facts.text(prefix + "_timeout") +
              " ms for a replica; connected: " + facts.text("Rpl_semi_sync_" + role + "_clients"),
          {}};
}

std::vector<Finding> topology_findings(Connection& connection) {
  const ServerVariables facts(connection.statements());
  if (connection.has_other_primaries())
    return {galera_membership_finding(facts), sync_wait_finding(facts), id_spacing_finding(facts),
            galera_conflict_finding(facts)};
  const bool is_read_only = connection.is_read_only();
  if (const auto source = replication_source(connection.statements()))
    return {replica_finding(facts, *source, is_read_only)};
  if (facts.is_on("log_bin") && !is_read_only) return {primary_finding(facts)};
  return {};
}

}  // namespace

std::vector<Finding> cluster_findings(Connection& connection) {
  std::vector<Finding> findings;
  const Finding outcome = backends::checked("cluster", [&] {
    findings = topology_findings(connection);
    return Finding{};
  });
  return outcome.level == Level::ok ? findings : std::vector{outcome};
}

}  // namespace waybill::mysql
