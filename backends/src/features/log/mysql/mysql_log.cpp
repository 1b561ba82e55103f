// Implements IChangeLog for MySQL and MariaDB: opens readers, diagnoses the server, and describes or removes a source.

#include "features/log/mysql/mysql_reader.hpp"

namespace waybill {
namespace mysql {
namespace {

/// Returns a place in a form that seek_log() takes, and for GTIDs also the file.
std::string describe_binlog_position(const BinlogPosition& place) {
  const std::string in_file = place.file + ':' + std::to_string(place.offset);
  if (!place.has_gtids || place.gtids.text().empty()) return in_file;
  return place.gtids.text() + (place.offset == 0 ? "" : " (" + in_file + ")");
}

class MysqlLog final : public logs::ServerLog<MysqlReader, MysqlOptions> {
 public:
  static constexpr const char* kKind = "mysql";
  static constexpr const char* kSummary = "an outbox table's new rows, read from the binary log";
  static constexpr std::array<OptionSpec, 1> kOwnOptions{{
      {"columns", OptionType::text, "",
       "the table's former column names, in order, for reading rows that were logged before it was altered; needed "
       "only when an error message asks for columns="},
  }};

  MysqlLog(const logs::LogOptions& options, const OpenContext& context)
      : ServerLog(options, remote::in_mode(mysql_options(options.store_url, context), OpenMode::read_only)) {}

  [[nodiscard]] std::unique_ptr<ILogReader> connect(PositionKeeper keeper) const override {
    return std::make_unique<MysqlReader>(on_primary(login_), options_, keeper);
  }

  [[nodiscard]] std::vector<std::string> remove() const override {
    Connection connection(login_);
    if (!BinlogServer(connection, options_).try_take_slot_lock()) throw_removal_while_in_use();
    std::string place = logs::PositionRecord(connection, options_, log_server().record_sql).remove();
    return place.empty() ? std::vector<std::string>{} : std::vector{std::move(place)};
  }

  [[nodiscard]] std::vector<std::pair<std::string, std::string>> describe(const std::string& position) const override {
    Connection connection(login_);
    logs::PositionRecord record(connection, options_, log_server().record_sql);
    auto facts = logs::describe_position(
        record, position, [](const std::string& at) { return describe_binlog_position(BinlogPosition::parse(at)); });
    facts.emplace_back("end_of_log", describe_binlog_position(BinlogServer(connection, options_).log_end()));
    return facts;
  }

 private:
  void add_doctor_findings(std::vector<Finding>& findings) const override {
    Connection connection(login_);
    BinlogServer server(connection, options_);
    findings = server.check_requirements();
    logs::LogTables tables(connection.statements(), options_, log_server().table);
    if (const auto recorded = logs::PositionRecord(connection, options_, log_server().record_sql).read())
      tables.set_suspended(recorded->suspended_tables);
    for (const std::string& name : tables.names()) (void)tables.at(name);
    const auto is_met = [](const Finding& one) { return one.level == Finding::Level::ok; };
    if (!std::all_of(findings.begin(), findings.end(), is_met)) return;
    for (Finding& one : server.advisory_findings()) findings.push_back(std::move(one));
  }
};

}  // namespace
}  // namespace mysql

FactoryRegistry<IChangeLog>::Entry logs::mysql_log(const std::string& scheme) {
  return log_registry_entry<mysql::MysqlLog>(scheme, mysql_option_specs());
}

}  // namespace waybill
