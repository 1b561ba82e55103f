// Reports what other programs have changed in waybill's tables, or wrongly write into them.
//
// The first part turns schema drift (drift.hpp) into findings with advice. The second samples the newest rows for
// mistakes of their writers: aggregate ids that were bound as floats, and event ids that the writers assign themselves.
// Such ids, Snowflake ids for example, have a time in their high bits, so they are huge and far apart.

#include <algorithm>
#include <map>

#include "common/text_lists.hpp"
#include "core/internal/wording.hpp"
#include "sql/findings.hpp"
#include "sql/schema/drift.hpp"
#include "sql/schema/first_notes.hpp"
#include "sql/schema/table_facts.hpp"
#include "waybill/error.hpp"

namespace waybill::backends {
namespace {

constexpr std::string_view kSchemaToolAdvice =
    "keep that tool away from waybill's tables (docs/operating/schema-tools.md), then run `waybill init`, which "
    "repairs them and keeps all rows; `waybill init --dry-run` shows how";

Finding::Level finding_level_of_drift(bool loses_or_delays_events) {
  return loses_or_delays_events ? Finding::Level::error : Finding::Level::warning;
}

Finding columns_finding(const TableDrift& table, std::string_view cause) {
  std::map<std::string, std::vector<std::string>> columns_by_problem;
  std::vector<std::string> needs_manual_repair;
  bool loses_or_delays_events = false;
  for (const ColumnDrift& column : table.columns) {
    for (const std::string& problem : column.problems) columns_by_problem[problem].push_back(column.repaired.name);
    if (column.needs_manual_repair) needs_manual_repair.push_back(column.repaired.name);
    loses_or_delays_events = loses_or_delays_events || column.loses_or_delays_events;
  }
  std::vector<std::string> list;
  for (const auto& [problem, columns] : columns_by_problem) list.push_back(list_of(columns) + ": " + problem);
  std::string advice(kSchemaToolAdvice);
  if (!needs_manual_repair.empty())
    advice += ". It can't repair " + list_of(needs_manual_repair) +
              ": do so by hand, as `waybill init --print-sql --dialect any` shows";
  return {finding_level_of_drift(loses_or_delays_events), "columns",
          table.actual.name + " was altered (" + list_of(list, "; ") + "); " + std::string(cause), advice};
}

Finding keys_finding(const TableDrift& table, std::string_view cause) {
  std::vector<std::string> list;
  std::string advice(kSchemaToolAdvice);
  bool loses_or_delays_events = false;
  for (const KeyDrift& key : table.keys) {
    const char* effect = key.expected.unique && key.loses_or_delays_events
                             ? ", so that an event can be written and delivered twice"
                             : "";
    list.push_back(key.expected.name + (key.missing ? " is missing" : " was changed") + effect);
    if (key.needs_manual_repair) advice += ". But " + duplicate_values_advice(table.actual.name, key);
    loses_or_delays_events = loses_or_delays_events || key.loses_or_delays_events;
  }
  return {finding_level_of_drift(loses_or_delays_events), "keys",
          table.actual.name + " was altered (" + list_of(list, "; ") + "); " + std::string(cause), advice};
}

// Usually the same rows lack several values. The status is the first such column, and gets the example.
void add_null_row_findings(const TableDrift& table, std::vector<Finding>& findings) {
  std::string first;
  std::vector<std::string> others;
  for (const ColumnDrift& column : table.columns) {
    if (column.null_rows.count == 0 || !column.loses_or_delays_events || column.needs_manual_repair) continue;
    const std::string rows = counted(column.null_rows.count, "row") + " without " + column.repaired.name;
    if (first.empty())
      first = rows + ", such as event " + column.null_rows.example;
    else
      others.push_back(rows);
  }
  if (first.empty()) return;
  findings.push_back({Finding::Level::error, "null-rows",
                      table.actual.name + " has " + first + (others.empty() ? "" : " (also " + list_of(others) + ")") +
                          "; relays do not find such rows",
                      table.is_application_owned
                          ? "set those columns with an UPDATE, and let the table's writers set them"
                          : "run `waybill init`, which gives them the defaults, so that they are delivered"});
}

// The application's table is as its owner wants it, so only what hinders delivery is worth a warning.
void add_delivery_obstacle_findings(const TableDrift& table, std::vector<Finding>& findings) {
  const std::string& name = table.actual.name;
  std::vector<std::string> short_ones;
  for (const ColumnDrift& column : table.columns) {
    const bool is_written = column.repaired.name == "locked_by" || column.repaired.name == "fail_reason";
    if (!is_written || !column.actual || column.actual->type == column.repaired.type) continue;
    // MODIFY drops whatever it does not repeat, such as the column's comment.
    std::string definition = column.actual->definition;
    const std::size_t type = to_lower_ascii(definition).find(" " + column.actual->type);
    if (type == std::string::npos) continue;
    short_ones.push_back("MODIFY " + definition.replace(type + 1, column.actual->type.size(), column.repaired.type));
  }
  if (!short_ones.empty())
    findings.push_back({Finding::Level::warning, "columns",
                        name + " has columns that are too short for what relays write, and may refuse their changes",
                        "ALTER TABLE " + name + " " + list_of(short_ones)});
  std::vector<std::string> names;
  std::vector<std::string> additions;
  for (const KeyDrift& key : table.keys) {
    if (!key.missing || !(key.loses_or_delays_events || key.expected.name == "idx_aggregate")) continue;
    names.push_back(key.expected.name);
    additions.push_back("ADD " + key.expected.definition);
  }
  if (!names.empty())
    findings.push_back({Finding::Level::warning, "keys",
                        name + " lacks " + list_of(names) + ", so relays and searches may read the whole table",
                        "ALTER TABLE " + name + " " + list_of(additions)});
}

bool is_digits(std::string_view text) {
  return !text.empty() && text.find_first_not_of("0123456789") == std::string_view::npos;
}

/// Returns the part after the point if the id looks like a decimal number, and nothing otherwise.
std::string_view decimals_of(std::string_view id) {
  const std::size_t point = id.find('.');
  if (point == std::string_view::npos || !is_digits(id.substr(0, point))) return {};
  const std::string_view rest = id.substr(point + 1);
  return is_digits(rest.substr(0, rest.find("e+"))) ? rest : std::string_view{};
}

// Warns of an aggregate id such as `7.0` or `1.0e+15`, which a driver makes by binding an integer as a float. If other
// ids of the same type have real decimals, such as the version 2.1 beside 2.0, the decimals are intended.
void add_float_id_finding(Statements& statements, std::vector<Finding>& findings) {
  std::map<std::string, std::string> examples;  // By aggregate type; empty where decimals are intended.
  const std::string_view text = statements.text("newest_rows");
  for (const Query row(statements.get(text, nullptr, {{"what", "aggregate_type, aggregate_id"}})); row->next();) {
    const std::string_view decimals = decimals_of(row->text(1));
    if (decimals == "0" || decimals.find("e+") != std::string_view::npos)
      examples.try_emplace(std::string(row->text(0)), row->text(1));
    else if (!decimals.empty())
      examples[std::string(row->text(0))].clear();
  }
  for (const auto& [type, id] : examples) {
    if (id.empty()) continue;
    findings.push_back({Finding::Level::warning, "aggregate-ids",
                        "the aggregate " + type + " " + id + " differs from the one whose id is the whole number, so " +
                            "their events keep no order; better-sqlite3 and node:sqlite bind each JavaScript number " +
                            "as a float",
                        "bind the id as text, such as String(id), or as a BigInt"});
    return;
  }
}

struct RowWithWriterAssignedId {
  std::uint64_t id;
  Timestamp create_time;
  std::string aggregate;
  std::string source;
  std::string event_no;
};

/// Returns the newest rows, the highest id first, as far as their ids are large enough to contain a time.
std::vector<RowWithWriterAssignedId> rows_with_writer_ids(Statements& statements) {
  std::vector<RowWithWriterAssignedId> rows;
  const auto highest = highest_event_id(statements, statements.texts().table);
  if (static_cast<std::uint64_t>(highest.value_or(0)) < kMinWriterAssignedId) return rows;
  const std::string what = "id, create_time, aggregate_type, aggregate_id, event_source, event_no";
  const auto newest = statements.prepare(statements.text("newest_rows"), {{"what", what}});
  for (const Query row(*newest); row->next() && row->count(0) >= kMinWriterAssignedId;)
    rows.push_back({row->count(0), row->time(1), std::string(row->text(2)) + " " + std::string(row->text(3)),
                    std::string(row->text(4)), std::string(row->text(5))});
  return rows;
}

/// Returns whether `one` was written after `next`, which has the higher id. Times that differ by much are ignored,
/// because they are in different zones, or a writer has set them.
bool is_reversed(const RowWithWriterAssignedId& one, const RowWithWriterAssignedId& next) {
  using namespace std::chrono_literals;
  return next.id - one.id >= kMinSnowflakeIdGap && is_written_after(one.create_time, next.create_time) &&
         one.create_time - next.create_time < 10min;
}

// Ids decide the order of delivery, so an event must not have a lower id than an earlier one of its aggregate. Only ids
// that writers have assigned are checked: beside the database's own, `put` may have set any create_time, and the
// server's clock may have been set back. The finding ends after a day, so that it ends when the writers are mended.
void add_reversed_ids_finding(Statements& statements, std::vector<Finding>& findings) {
  const Timestamp since = SystemClock{}.now() - std::chrono::days{1};
  std::map<std::string, RowWithWriterAssignedId> higher;  // For each aggregate, the event with the next higher id.
  for (const RowWithWriterAssignedId& one : rows_with_writer_ids(statements)) {
    RowWithWriterAssignedId& next = higher.try_emplace(one.aggregate, one).first->second;
    if (one.create_time > since && is_reversed(one, next)) {
      findings.push_back({Finding::Level::warning, "id-order",
                          "event " + one.event_no + " of " + one.aggregate + " was written after " + next.event_no +
                              ", but has the lower id, and ids decide the order; Snowflake ids of several servers do "
                              "that",
                          "leave the id to the database, and keep yours in event_no (docs/concepts/delivery.md)"});
      return;
    }
    next = one;
  }
}

}  // namespace

// NOW() leaves the fraction out, so such a time may stand for any moment of its second.
bool is_written_after(Timestamp one, Timestamp other) {
  const bool is_whole = other == std::chrono::floor<std::chrono::seconds>(other);
  return is_whole ? one >= other + std::chrono::seconds{1} : one > other;
}

std::string duplicate_values_advice(const std::string& table, const KeyDrift& key) {
  if (key.duplicate_event_numbers.count == 0)
    return key.expected.name + " can't be created while " + table + " has partitions";
  return key.expected.name + " can't be created while " + table + " has event numbers more than once (" +
         std::to_string(key.duplicate_event_numbers.count) + ", such as " + key.duplicate_event_numbers.example +
         "): delete or renumber the later rows first";
}

std::vector<Finding> drift_findings(Statements& statements, const DriftCheckRules& rules, const std::string& table) {
  std::vector<Finding> findings;
  for (const TableDrift& drift : drift_of(statements, rules, table)) {
    add_null_row_findings(drift, findings);
    if (drift.is_application_owned) {
      add_delivery_obstacle_findings(drift, findings);
      continue;
    }
    if (!drift.columns.empty()) findings.push_back(columns_finding(drift, rules.likely_cause));
    if (!drift.keys.empty()) findings.push_back(keys_finding(drift, rules.likely_cause));
    if (drift.reusable_archived_id != 0)
      findings.push_back({Finding::Level::warning, "ids",
                          table + " gives ids again that its archive has, up to " +
                              std::to_string(drift.reusable_archived_id) +
                              "; TRUNCATE does that, and so does a tool that recreates the table",
                          "run `waybill init`, which makes new ids continue after those of the archive"});
  }
  return findings;
}

std::vector<Finding> own_writer_findings(Statements& statements, const DriftCheckRules& rules) {
  const std::string& table = statements.texts().table;
  // An outbox that is adopted by a mapping has a scope, and need not be like waybill's.
  if (!(table == kOutboxName && statements.texts().scope.empty()) && table != kJobsName) return {};
  std::vector<Finding> findings;
  // Writers do not cause a damaged file or a missing table, and other findings report those.
  tolerating({ErrorCode::corrupt, ErrorCode::schema}, [&] {
    findings = drift_findings(statements, rules, table);
    // After an error, the columns that this check reads may be gone.
    if (has_error(findings)) return;
    add_float_id_finding(statements, findings);
    if (table == kOutboxName) add_reversed_ids_finding(statements, findings);
  });
  return findings;
}

// A large gap between two ids shows a Snowflake id. Two consecutive ids from different sources, or more than a second
// apart, show the database's counter, since Snowflake ids are consecutive only if one process made them in one
// millisecond.
Finding mixed_ids_finding(Statements& statements) {
  const std::vector<RowWithWriterAssignedId> rows = rows_with_writer_ids(statements);
  const auto own = std::adjacent_find(rows.begin(), rows.end(), [](const auto& later, const auto& one) {
    return later.id - one.id >= kMinSnowflakeIdGap;
  });
  const auto given = std::adjacent_find(rows.begin(), rows.end(), [](const auto& later, const auto& one) {
    return later.id - one.id == 1 &&
           (later.source != one.source || later.create_time - one.create_time > std::chrono::seconds{1});
  });
  if (own == rows.end() || given == rows.end())
    return {Finding::Level::ok, "mixed-ids", "the newest ids have one source", {}};
  return {Finding::Level::warning, "mixed-ids",
          "event " + own->event_no + " has an id of its writer's own, and the database gave the id of " +
              given->event_no + "; the database gives the ids that such a writer makes next, whose INSERT then fails",
          "give all writers the same generator of ids (docs/concepts/events.md), or leave all ids to the database"};
}

}  // namespace waybill::backends
