// Decides whether a table with one of Waybill's names was created by Waybill or by the application. `waybill init`
// repairs Waybill's own tables, but does not alter the application's.
//
// The evidence is the table's own definition, above all the defaults of its time columns. A schema tool may change
// those later, so `init` also records the answer in notes: kApplicationsTable for a table of the
// application's, and kMaker for a job queue of Waybill's.

#include "sql/schema/table_maker.hpp"

#include <algorithm>

#include "core/internal/notes.hpp"

namespace waybill::backends {
namespace {

constexpr std::string_view kArchiveSuffix = "_archive";

bool has_note(Statements& statements, const auto& note) {
  return if_visible([&] { return note.exists(statements); });
}

bool has_waybill_time_defaults(const DriftCheckRules& rules, const TableShape& table) {
  const TableShape ours = parse_table_shape(rules.migrations_sql, table.name, rules.has_backslash_escapes);
  for (const char* name : {"create_time", "update_time"})
    if (const ColumnShape* time = table.column(name);
        time && are_equivalent_expressions(time->default_value, ours.column(name)->default_value))
      return true;
  return false;
}

/// Recognises a table that was made by the CREATE TABLE of the reference schema, which applications run themselves: its
/// create_time is a plain DATETIME that defaults to CURRENT_TIMESTAMP. Such a table may have replaced Waybill's after
/// `init`. No ORM that alters a table gives it that default.
bool matches_reference_schema(const TableShape& table) {
  const ColumnShape* time = table.column("create_time");
  const ColumnShape* number = table.column("event_no");
  return time != nullptr && time->type == "datetime" &&
         are_equivalent_expressions(time->default_value, "current_timestamp") && number != nullptr &&
         !number->collation.ends_with("_bin");
}

}  // namespace

bool is_application_owned(Statements& statements, const DriftCheckRules& rules, const TableShape& table) {
  if (table.columns.empty()) return false;
  // An archive is the application's if it lacks Waybill's index, and its event table is the application's too.
  if (table.name.ends_with(kArchiveSuffix)) {
    const auto is_ours = [](const KeyShape& key) { return key.name.find("archive_update_time") != std::string::npos; };
    return std::none_of(table.keys.begin(), table.keys.end(), is_ours) &&
           is_application_owned(statements, rules, table.name.substr(0, table.name.size() - kArchiveSuffix.size()));
  }
  if ((table.name == kOutboxName && !rules.leaves_user_outbox_as_is) || has_waybill_time_defaults(rules, table))
    return false;
  if (matches_reference_schema(table) || has_note(statements, notes::kApplicationsTable + table.name) ||
      if_visible([&] { return schema_version(statements) == 0; }))
    return true;
  // The store was initialised, and no note says that the table is the application's. An outbox is then Waybill's, since
  // releases that wrote no such note converted the application's. A job queue is Waybill's only if kMaker says so and
  // its id is still auto-increment, which a tool that merely alters the table keeps.
  const ColumnShape* id = table.column("id");
  return table.name == kJobsName && !(id != nullptr && id->auto_increment && has_note(statements, notes::kMaker));
}

bool is_application_owned(Statements& statements, const DriftCheckRules& rules, const std::string& table) {
  if (!table.starts_with(kOutboxName) && !table.starts_with(kJobsName)) return false;
  return is_application_owned(statements, rules, if_visible([&] { return rules.read(statements, table); }));
}

std::vector<MissingPart> own_parts(Statements& statements, const DriftCheckRules& rules,
                                   std::vector<MissingPart> parts) {
  std::erase_if(parts, [&](const MissingPart& part) {
    return !part.index.empty() && is_application_owned(statements, rules, part.table);
  });
  return parts;
}

void note_makers(Statements& statements, const DriftCheckRules& rules) {
  for (const std::string name : {kOutboxName, kJobsName}) {
    const TableShape table = if_visible([&] { return rules.read(statements, name); });
    const auto note = notes::kApplicationsTable + name;
    if (is_application_owned(statements, rules, table)) note.add(statements, "yes");
    if (!has_waybill_time_defaults(rules, table)) continue;
    if (has_note(statements, note)) statements.named("erase_note").add(note.name).run();
    if (name == kJobsName) notes::kMaker.add(statements, "waybill");
  }
}

}  // namespace waybill::backends
