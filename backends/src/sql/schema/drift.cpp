// Finds schema drift: it compares the columns and keys of Waybill's tables in a database with those that `waybill init`
// would create, and notes which differences lose or delay events.
//
// `real` is a table, column or key as the database has it, and `wanted` is the same as parsed from the migrations.
// `repaired` begins as a copy of the real column, and gets only the changes that are needed, so that a column which the
// user has widened stays wide. The last argument of add_problem() says whether the problem loses or delays events.

#include "sql/schema/drift.hpp"

#include <algorithm>

#include "core/internal/wording.hpp"
#include "sql/schema/table_maker.hpp"
#include "waybill/error.hpp"

namespace waybill::backends {
namespace {

/// Archived ids that are this far ahead of the table's counter were assigned by the writers, such as Snowflake ids. The
/// counter will never reach them.
constexpr std::int64_t kMinWriterAssignedIdLead = std::int64_t{1} << 40U;

bool is_status_column(std::string_view column) { return column == "publish_status" || column == "event_status"; }
/// In these columns, any value other than the default hides a new row from the relays.
bool can_hide_row_from_relays(std::string_view column) { return is_status_column(column) || column == "deleted"; }
bool affects_delivery(std::string_view column) {
  return can_hide_row_from_relays(column) || column == "retry_count" || column == "max_retry_count" ||
         column == "version";
}

RowCountWithExample count_rows_with_example(Statements& statements, std::string_view text, const std::string& table,
                                            const std::string& column) {
  const auto query = statements.prepare(statements.text(text), {{"table", table}, {"column", column}});
  const Query row(*query);
  return row->next() ? RowCountWithExample{row->count(0), row->optional_text(1).value_or("NULL")}
                     : RowCountWithExample{};
}

void add_problem(ColumnDrift& drift, std::string problem, bool loses_or_delays_events) {
  drift.problems.push_back(std::move(problem));
  drift.loses_or_delays_events = drift.loses_or_delays_events || loses_or_delays_events;
}

void compare_values(const DriftCheckRules& rules, const ColumnShape& wanted, ColumnDrift& drift) {
  const ColumnShape& real = *drift.actual;
  ColumnShape& repaired = drift.repaired;
  repaired.type = rules.type_holding_both(real, wanted);
  drift.needs_manual_repair = repaired.type.empty();
  if (repaired.type != real.type)
    add_problem(drift, real.type + " where " + wanted.type + " is needed", drift.needs_manual_repair);
  repaired.collation = rules.required_collation(real, wanted);
  // Under such a collation, numbers that differ only in letter case would be one event.
  if (repaired.collation != real.collation && !real.collation.empty())
    add_problem(drift, "the collation " + real.collation, real.name == "event_no" && !real.collation.ends_with("_bin"));
}

void compare_defaults(const ColumnShape& wanted, ColumnDrift& drift) {
  const ColumnShape& real = *drift.actual;
  ColumnShape& repaired = drift.repaired;
  const bool loses_or_delays_events = affects_delivery(real.name);
  if (wanted.not_null && !real.not_null) {
    repaired.not_null = true;
    add_problem(drift, "NULL allowed", loses_or_delays_events);
  }
  // Most columns only need some default: the user may choose the number of attempts, for example. But the default must
  // be Waybill's for the status, for `deleted`, and where it is an expression, which decides the zone of the times.
  const bool is_fixed = can_hide_row_from_relays(real.name) || wanted.default_value.starts_with('(');
  if (!wanted.default_value.empty() &&
      (is_fixed ? !are_equivalent_expressions(real.default_value, wanted.default_value) : real.default_value.empty())) {
    repaired.default_value = wanted.default_value;
    add_problem(drift, real.default_value.empty() ? "no default" : "the default " + real.default_value,
                loses_or_delays_events);
  }
  if (!are_equivalent_expressions(real.on_update, wanted.on_update)) {
    repaired.on_update = wanted.on_update;
    add_problem(drift, wanted.on_update.empty() ? real.on_update : "no " + wanted.on_update, false);
  }
  if (wanted.auto_increment && !real.auto_increment) {
    repaired.auto_increment = true;
    add_problem(drift, "no auto-increment", true);
  }
}

ColumnDrift compare_column(Statements& statements, const DriftCheckRules& rules, const TableShape& table,
                           const ColumnShape& wanted) {
  ColumnDrift drift;
  const ColumnShape* real = table.column(wanted.name);
  drift.repaired = real != nullptr ? *real : wanted;
  if (real == nullptr) {
    add_problem(drift, "missing", true);
    // With a default for its status, every event that was delivered would be pending again.
    drift.needs_manual_repair =
        wanted.name == "id" || is_status_column(wanted.name) || (wanted.not_null && wanted.default_value.empty());
    return drift;
  }
  drift.actual = *real;
  compare_values(rules, wanted, drift);
  compare_defaults(wanted, drift);
  if (wanted.name == "id" && (table.primary_key.empty() || table.primary_key.front() != "id")) {
    add_problem(drift, "not the primary key", true);
    drift.needs_manual_repair = drift.needs_manual_repair || !table.primary_key.empty();
  }
  if (drift.repaired.not_null && !real->not_null) {
    drift.null_rows =
        if_visible([&] { return count_rows_with_example(statements, "null_rows", table.name, wanted.name); });
    if (drift.null_rows.count != 0 && drift.repaired.default_value.empty()) {
      add_problem(drift,
                  "NULL in " + counted(drift.null_rows.count, "row") + ", such as event " + drift.null_rows.example,
                  false);
      drift.needs_manual_repair = true;
    }
  }
  return drift;
}

/// Indexes of tables that were created without waybill may have a column more or less at the end, and serve as well.
bool can_substitute_for_key(const KeyShape& real, const KeyShape& wanted) {
  if (wanted.unique) return real.unique && real.columns == wanted.columns;
  const auto needed = static_cast<std::ptrdiff_t>(std::min<std::size_t>(2, wanted.columns.size()));
  return std::ssize(real.columns) >= needed &&
         std::equal(wanted.columns.begin(), wanted.columns.begin() + needed, real.columns.begin());
}

/// Adds a KeyDrift unless the table has a key of that name that serves. It counts as losing or delaying events if the
/// key is an index by which relays search the event table's status, or if nothing else keeps event numbers unique.
void compare_key(Statements& statements, const KeyShape& wanted, bool is_archive, TableDrift& table) {
  const KeyShape* real = table.actual.key(wanted.name);
  if (real != nullptr && can_substitute_for_key(*real, wanted)) return;
  KeyDrift drift{wanted, real == nullptr, {}, !is_archive && is_status_column(wanted.columns.front()), false};
  const auto stands_in = [&](const KeyShape& other) { return can_substitute_for_key(other, wanted); };
  if (wanted.unique && std::none_of(table.actual.keys.begin(), table.actual.keys.end(), stands_in)) {
    drift.loses_or_delays_events = true;
    drift.duplicate_event_numbers =
        if_visible([&] { return count_rows_with_example(statements, "repeated_numbers", table.actual.name, {}); });
    // Each unique key of a partitioned table must include the partitioning column.
    drift.needs_manual_repair =
        drift.duplicate_event_numbers.count != 0 || table.actual.options.find("partition by") != std::string::npos;
  }
  table.keys.push_back(std::move(drift));
}

/// For an archive, `events` is the drift of its event table. For the event table itself it is nullptr.
TableDrift compare_table(Statements& statements, const DriftCheckRules& rules, TableShape real,
                         const TableDrift* events) {
  TableDrift drift;
  drift.actual = std::move(real);
  TableShape wanted = parse_table_shape(rules.migrations_sql, drift.actual.name, rules.has_backslash_escapes);
  for (ColumnShape& column : wanted.columns) {
    // An archive must hold whatever its table holds. Any status fits.
    if (const ColumnShape* source = events != nullptr ? events->actual.column(column.name) : nullptr)
      if (std::string wide = rules.type_holding_both(*source, column);
          !wide.empty() && !(rules.converts_json && column.type == "json") && !can_hide_row_from_relays(column.name))
        column.type = std::move(wide);
    ColumnDrift one = compare_column(statements, rules, drift.actual, column);
    one.loses_or_delays_events = one.loses_or_delays_events && events == nullptr;
    if (!one.problems.empty()) drift.columns.push_back(std::move(one));
  }
  for (const KeyShape& key : wanted.keys) compare_key(statements, key, events != nullptr, drift);
  return drift;
}

}  // namespace

bool are_equivalent_expressions(std::string_view one, std::string_view other) {
  const auto normalized = [](std::string_view text) {
    std::string kept = to_lower_ascii(text);
    std::erase_if(kept, [](char c) { return std::string_view(" \t\r\n()'\"").find(c) != std::string_view::npos; });
    // A store with a time zone adds its offset, which mysql_times.cpp checks.
    return kept.starts_with("utc_timestamp6+interval") ? std::string("utc_timestamp6") : kept;
  };
  return normalized(one) == normalized(other);
}

// Compares the table and then its archive. It also checks whether the table's auto-increment counter has fallen behind
// the archive's highest id, as after a TRUNCATE, so that new events would get the ids of archived ones.
std::vector<TableDrift> drift_of(Statements& statements, const DriftCheckRules& rules, const std::string& table) {
  const std::string archive = table + "_archive";
  // The archive is read first, since the table's last id can only rise meanwhile.
  const std::int64_t reusable_archived_id = if_visible([&] {
    return first_integer(*statements.prepare(statements.text("highest_id"), {{"table", archive}})).value_or(0);
  });
  std::vector<TableDrift> drifts;
  for (const std::string& name : {table, archive}) {
    TableShape real = if_visible([&] { return rules.read(statements, name); });
    const bool is_theirs = is_application_owned(statements, rules, real);
    if (real.columns.empty() || (is_theirs && name != kOutboxName)) break;
    drifts.push_back(compare_table(statements, rules, std::move(real), drifts.empty() ? nullptr : &drifts.front()));
    drifts.back().is_application_owned = is_theirs;
  }
  // An id of 2^63 or more is negative here, and has a finding of its own.
  const std::int64_t last_id =
      drifts.empty() || drifts.front().is_application_owned ? -1 : drifts.front().actual.last_assigned_id;
  if (last_id >= 0 && reusable_archived_id > last_id && reusable_archived_id - last_id < kMinWriterAssignedIdLead)
    drifts.front().reusable_archived_id = reusable_archived_id;
  return drifts;
}

std::optional<TableDrift> drift_of_new_archive(Statements& statements, const DriftCheckRules& rules,
                                               const TableDrift& events) {
  const std::string name = events.actual.name + "_archive";
  TableDrift drift = compare_table(statements, rules,
                                   parse_table_shape(rules.migrations_sql, name, rules.has_backslash_escapes), &events);
  std::erase_if(drift.columns, [](const ColumnDrift& one) { return one.repaired.type == one.actual->type; });
  return drift.columns.empty() ? std::nullopt : std::optional(std::move(drift));
}

}  // namespace waybill::backends
