// Builds the SQL that reads and writes the time columns of an application's existing table, in the format, unit and
// time zone that those columns use.

#include "features/adopted/column_times.hpp"

#include <strings.h>

#include <algorithm>

#include "features/adopted/adopted_columns.hpp"
#include "sql/times/zone_question.hpp"
#include "waybill/error.hpp"

namespace waybill::backends {
namespace {

/// Ignores letter case, and a precision in parentheses.
bool is_of_type(const TableFacts::Column& column, const std::string& type) {
  return ::strcasecmp(column.type.substr(0, column.type.find_first_of("( ")).c_str(), type.c_str()) == 0;
}

}  // namespace

// The job queue has the zone of Waybill's own tables. Any other table has the zone that its mapping names, or else the
// store's time_zone option, or else the default of the product whose layout it has.
std::shared_ptr<const TimeZone> configured_zone(const Driver& driver, const TableModel& model) {
  if (is_message_table(model)) return driver.event_tables_zone ? driver.event_tables_zone : TimeZone::find("UTC");
  std::string said = model.time_zone;
  // A model that only names its product has not been given one of its layouts yet.
  if (said.empty() && !driver.writers_zone)
    for (const TableModel& layout : product_layouts(model.layout)) said = std::max(said, layout.time_zone);
  return said.empty() ? driver.writers_zone : TimeZone::find(said);
}

bool is_zone_configured(const Driver& driver, const TableModel& model) {
  return !model.time_zone.empty() || configured_zone(driver, model) != nullptr;
}

StoreTimeFormat::UtcOffsets offsets_on_server(Statements& statements, const TableModel& model, Timestamp now) {
  const std::optional<Duration> server = server_offset(statements);
  if (const auto zone = configured_zone(statements.driver(), model)) return {zone->offset_at(now), server, true};
  const bool is_told = !model.time_zone.empty();
  return {(is_told ? server_offset(statements, model.time_zone) : server).value_or(Duration{0}), server, is_told};
}

bool has_waybill_time_format(const Dialect& dialect, const TableModel& model, const TableFacts& facts) {
  const TableFacts::Column* created = facts.column("create_time");
  return is_message_table(model) &&
         (dialect.traits().enforces_types || (created != nullptr && created->type == "integer"));
}

TimeColumnSql::TimeColumnSql(Statements& statements, const TableModel& model, const TableFacts& facts)
    : dialect_(*statements.driver().dialect),
      table_(model.table),
      quoted_table_name_(dialect_.quoted_table(facts.name)),
      uses_waybill_format_(has_waybill_time_format(dialect_, model, facts)),
      has_json_time_field_(has_time_in_json(model)),
      zone_(configured_zone(statements.driver(), model)) {
  for (const auto& [ours, theirs] : model.columns)
    if (const Column* one = facts.column(theirs); is_time_field(ours) && one != nullptr) columns_.emplace(ours, *one);
}

std::vector<const TableFacts::Column*> TimeColumnSql::columns_in_same_format(std::string_view name) const {
  const Column& first = column(name);
  std::vector<const Column*> all{&first};
  for (const auto& [ours, other] : columns_)
    if (ours != name && (other.type == first.type || (!dialect_.traits().enforces_types && holds_epoch_numbers(first) &&
                                                      holds_epoch_numbers(other))))
      all.push_back(&other);
  return all;
}

bool TimeColumnSql::needs_zone() const {
  return has_json_time_field_ ||
         std::any_of(columns_.begin(), columns_.end(), [&](const auto& one) { return is_zoneless(one.second); });
}

std::string TimeColumnSql::finished_time_sql() const {
  for (const char* time : {"update_time", "published_time", "last_publish_time", "create_time"})
    if (has_column(time)) return read_sql(time);
  return {};
}

std::string TimeColumnSql::time_zone_assumption() const {
  if (zone_ || !server_zone_.empty() || !needs_zone()) return {};
  return "table '" + table_ + "': " + assumed_zone();
}

std::vector<Finding> TimeColumnSql::findings() const {
  if (uses_waybill_format_ || !needs_zone()) return {};
  const std::string assumed = time_zone_assumption();
  const std::string told = "times that name no zone are read in " + (zone_ ? zone_->name() : server_zone_);
  return {{Finding::Level::ok, "times", assumed.empty() ? told : assumed, {}}};
}

ServerTimeColumnSql::ServerTimeColumnSql(Statements& statements, const TableModel& model, const TableFacts& facts,
                                         TimeTypeNames types)
    : TimeColumnSql(statements, model, facts), types_(std::move(types)) {
  for (const auto& [ours, one] : columns_) {
    if (is_of_type(one, types_.zoneless) || is_of_type(one, types_.zoned)) continue;
    if (uses_waybill_format_ || !(is_of_type(one, "bigint") || is_of_type(one, "int") || is_of_type(one, "integer")))
      refuse_table(model, "its column '" + one.name + "' is of type " + one.type + "; a " + ours + " must be " +
                              types_.zoneless + " or " + types_.zoned +
                              (uses_waybill_format_ ? "" : ", or an INT or BIGINT that counts from 1970"));
    const auto sample = statements.prepare(statements.text("time_sample"),
                                           {{"column", dialect_.quoted(one.name)}, {"source", quoted_table_name_}});
    sample_value_by_column_[one.name] = first_integer(*sample).value_or(0);
  }
  if (zone_ || !needs_zone()) return;
  server_zone_ = model.time_zone;
  const std::optional<Duration> offset = server_offset(statements, server_zone_);
  // TimeZone::find_or_throw() throws for a zone's name, with advice.
  if (!offset) (void)TimeZone::find_or_throw(server_zone_);
  server_offset_ = offset.value_or(Duration{0});
}

void ServerTimeColumnSql::require_zone(Statements& statements, const std::string& scope) const {
  if (zone_ || !server_zone_.empty() || !needs_zone()) return;
  const ServerZone server = zone_of_server(statements);
  if (!server.is_utc && !is_zone_settled(statements, scope)) throw ZoneNeeded(server, table_);
}

bool ServerTimeColumnSql::is_zoneless(const Column& column) const { return is_of_type(column, types_.zoneless); }

// Returns SQL that guesses the unit of a count since 1970 from its size, and picks the expression for seconds,
// milliseconds, microseconds or nanoseconds. The first two bounds are the year 5138 in one unit and 1973 in the next.
// The third is the end of the year 9999 in microseconds.
std::string ServerTimeColumnSql::sql_by_time_unit(const std::string& count, const std::array<std::string, 4>& in_unit) {
  return "CASE WHEN " + count + " < 100000000000 THEN " + in_unit[0] + " WHEN " + count + " < 100000000000000 THEN " +
         in_unit[1] + " WHEN " + count + " < 253402300800000000 THEN " + in_unit[2] + " ELSE " + in_unit[3] + " END";
}

// Returns SQL for a number whose size shows the unit in which an integer time column is to be written. It is the first
// positive value from that column or one of the same type: in the row `t` if `in_row` is set, or else in a sample of
// the table. MySQL does not let a statement read the table that it changes, so the constructor took the samples.
std::string ServerTimeColumnSql::unit_sample_sql(std::string_view name, bool in_row) const {
  std::string sample = "COALESCE(";
  for (const Column* one : columns_in_same_format(name)) {
    if (in_row) sample += "NULLIF(GREATEST(" + dialect_.column_value_sql(*one) + ", 0), 0), ";
    if (const std::int64_t known = sample_value_by_column_.at(one->name); known > 0)
      sample += std::to_string(known) + ", ";
  }
  return sample + "100000000000)";  // Java and JavaScript count milliseconds.
}

std::string ServerTimeColumnSql::assumed_zone() const {
  return "its " + types_.zoneless + " columns are read in the server's zone, now " + format_offset(server_offset_) +
         "; if its writers use another one, name it with time_zone (Django and Hibernate's Instant write UTC)";
}

}  // namespace waybill::backends
