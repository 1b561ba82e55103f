// Implements IChangeLog for PostgreSQL: opens readers, diagnoses the server, and describes or removes a source.

#include "features/log/postgres/postgres_reader.hpp"
#include "features/log/postgres/postgres_sql.hpp"
#include "features/log/postgres/slot_advice.hpp"

namespace waybill {
namespace postgres {
namespace {

class PostgresLog final : public logs::ServerLog<PostgresReader, PostgresOptions> {
 public:
  static constexpr const char* kKind = "postgres";
  static constexpr const char* kSummary = "an outbox table's new rows, read by logical replication";
  static constexpr std::array<OptionSpec, 1> kOwnOptions{
      {{"publication", OptionType::text, "",
        "the publication, which is created if it is missing; default: the slot's name"}}};

  PostgresLog(const logs::LogOptions& options, const OpenContext& context)
      : ServerLog(options, postgres_options(options.store_url, context)) {}

  [[nodiscard]] std::vector<std::string> remove() const override {
    Connection connection(login_);
    if (!take_reader_lock(connection, options_.slot)) throw_removal_while_in_use();
    std::vector<std::string> removed = ReplicationSlot(connection.statements(), options_).remove();
    if (std::string place = position_record_in(connection).remove(); !place.empty())
      removed.push_back(std::move(place));
    return removed;
  }

  [[nodiscard]] std::vector<std::pair<std::string, std::string>> describe(const std::string& position) const override {
    Connection connection(login_);
    logs::PositionRecord record = position_record_in(connection);
    auto facts = logs::describe_position(record, position, [](const std::string& at) { return at; });
    const ReplicationSlot::State slot = ReplicationSlot(connection.statements(), options_).state();
    facts.emplace_back("slot", !slot.has_slot        ? "none"
                               : slot.is_invalidated ? "lost"
                                                     : lsn_text(slot.confirmed_flush_lsn));
    facts.emplace_back("end_of_log", lsn_text(end_of_log(connection)));
    return facts;
  }

 private:
  [[nodiscard]] logs::PositionRecord position_record_in(Connection& connection) const {
    return {connection, options_, log_server().record_sql};
  }

  void add_doctor_findings(std::vector<Finding>& findings) const override {
    Connection connection(login_);
    ReplicationSlot slot(connection.statements(), options_);
    logs::PositionRecord record = position_record_in(connection);
    const std::optional<logs::LogPosition> recorded = record.read();
    findings = slot_advice(connection, slot, recorded && recorded->has_slot_survived_restart);
    if (const std::string creation_obstacle = record.creation_obstacle(); !creation_obstacle.empty())
      findings.push_back(logs::missing_record_finding(creation_obstacle));
    logs::LogTables tables(connection.statements(), options_, log_server().table);
    if (recorded) tables.set_suspended(recorded->suspended_tables);
    const auto needed = slot.check_requirements(tables, recorded.has_value());
    findings.insert(findings.begin(), needed.begin(), needed.end());
    std::optional<ReplicationConnection> stream;
    if (connection.is_pooled()) open_replication_connection(stream, login_, true);
  }
};

}  // namespace
}  // namespace postgres

FactoryRegistry<IChangeLog>::Entry logs::postgres_log(const std::string& scheme) {
  return log_registry_entry<postgres::PostgresLog>(scheme, postgres_option_specs());
}

}  // namespace waybill
