// Works out which privileges a relay needs on the tables of a database server, and reports missing ones as findings of
// `waybill doctor`.

#include "sql/remote/remote_rights.hpp"

#include "core/internal/notes.hpp"
#include "sql/counters.hpp"
#include "sql/findings.hpp"
#include "sql/schema/drift.hpp"
#include "waybill/rules.hpp"

namespace waybill::remote {
namespace {

/// `needed` is what delivery takes. `optional` is what purging the application's table or writing events to it takes.
struct RelayPrivileges {
  std::vector<RequiredPrivileges> needed;
  std::optional<RequiredPrivileges> optional{};
};

bool has_purge_after_rule(backends::Table& table) {
  const StoreRules rules = backends::if_visible([&] { return notes::kRules.read(table); });
  return parse_duration(rules.value("purge-after")).has_value();
}

// On an existing table of the application's, only what delivery uses counts as needed, since its owner may well
// withhold the rest. A table that `is_copied` has no status column. The relay then only reads it, and keeps the status
// in a table of copies of its rows.
RelayPrivileges privileges_for_relay(backends::Table& table) {
  RelayPrivileges all{privileges_on_own_tables(table)};
  const std::optional<backends::Table::ApplicationTable> existing = table.existing();
  if (!existing) return all;
  const auto& [name, column, is_copied] = *existing;
  // A purge locks its rows first, for which PostgreSQL asks for UPDATE.
  const char* rights = has_purge_after_rule(table) ? "SELECT, UPDATE, DELETE" : is_copied ? "SELECT" : "SELECT, UPDATE";
  if (is_copied) all.needed.insert(all.needed.begin(), {table.upkeep().texts().table, "waybill_status"});
  all.needed.insert(all.needed.begin(), {name, column, rights});
  all.optional = RequiredPrivileges{name, column, is_copied ? "UPDATE, DELETE" : "INSERT, DELETE"};
  return all;
}

/// Returns the finding `rights`, whose advice is the GRANT statements for what is missing. `lacking_of` asks the server
/// about one table. An account "only reads" if on each table it has SELECT and none of the other privileges.
Finding required_privileges_finding(const std::vector<RequiredPrivileges>& all, const std::string& account,
                                    const std::function<MissingPrivileges(const RequiredPrivileges&)>& lacking_of) {
  using Level = Finding::Level;
  Finding finding{Level::warning, "rights", account + " lacks ", {}};
  bool only_reads = true;
  for (const RequiredPrivileges& needed : all) {
    const MissingPrivileges lacking = lacking_of(needed);
    only_reads =
        only_reads && needed.privileges == (lacking.privileges.empty() ? "SELECT" : "SELECT, " + lacking.privileges);
    if (lacking.privileges.empty()) continue;
    const char* between = finding.advice.empty() ? "" : "; ";
    finding.detail.append(between).append(lacking.privileges).append(" on ").append(needed.table);
    finding.advice.append(between).append(lacking.grant_sql);
  }
  // Read-only privileges are right for a monitor's account.
  if (only_reads)
    return {Level::ok, "rights", account + " may only read, which is not enough for a relay", finding.advice};
  return finding.advice.empty() ? Finding{Level::ok, "rights", account + " has what delivery needs", {}} : finding;
}

}  // namespace

// Each entry asks for SELECT, INSERT, UPDATE and DELETE. Its second value is a column that a relay may update, for
// servers whose privileges can only be tested by trying a statement.
std::vector<RequiredPrivileges> privileges_on_own_tables(backends::Table& table) {
  std::vector<RequiredPrivileges> tables{{table.rows().texts().table, "publish_status"},
                                         {"waybill_note", "value"},
                                         {"waybill_counter", "value"},
                                         {"waybill_attempt", "event_table"}};
  if (table.traits().archive) {
    const backends::TableTexts& source = table.upkeep().texts();
    if (source.table != tables.front().table) tables.push_back({source.table, source.name_of("publish_status")});
    tables.push_back({source.name_of("biz_outbox_event_archive"), "update_time"});
    for (const char* name : {"biz_event_stat", "waybill_stat_day"})
      tables.push_back({source.name_of(name), "stat_date"});
  }
  // These come last, since a store of an early release lacks them until `init` has run, and MySQL refuses their GRANT.
  tables.push_back({"waybill_subscription", "event_table"});
  for (const char* part : {"mark", "queue", "held"})
    tables.push_back({std::string("waybill_subscription_") + part, "event_id"});
  if (table.traits().archive) tables.push_back({"waybill_lock", "name"});
  return tables;
}

std::vector<Finding> privilege_findings(backends::Table& table, const std::function<std::string()>& account,
                                        const std::function<MissingPrivileges(const RequiredPrivileges&)>& lacking_of) {
  MissingPrivileges more;
  std::vector<Finding> findings{backends::checked("rights", [&] {
    const RelayPrivileges rights = privileges_for_relay(table);
    if (rights.optional) more = lacking_of(*rights.optional);
    return required_privileges_finding(rights.needed, account(), lacking_of);
  })};
  if (!more.privileges.empty())
    findings.push_back({Finding::Level::ok,
                        "more-rights",
                        "needed only if waybill is to purge your table, or to write events to it: " + more.grant_sql,
                        {}});
  return findings;
}

}  // namespace waybill::remote
