#pragma once
// Decides whether a table with one of Waybill's names was created by Waybill or by the application. It matters because
// `init` repairs Waybill's own tables, but does not alter the application's.

#include "sql/schema/drift.hpp"
#include "sql/schema/schema.hpp"

namespace waybill::backends {

/// Returns whether the application made this biz_outbox_event, biz_message_event, or archive of one.
[[nodiscard]] bool is_application_owned(Statements& statements, const DriftCheckRules& rules, const TableShape& table);
/// Does the same by name. It is false for any other table, and for one that is missing or hidden from this user.
[[nodiscard]] bool is_application_owned(Statements& statements, const DriftCheckRules& rules, const std::string& table);
/// Returns the missing parts without the indexes of tables that the application created.
[[nodiscard]] std::vector<MissingPart> own_parts(Statements& statements, const DriftCheckRules& rules,
                                                 std::vector<MissingPart> parts);

/// Records who made the two tables of events, since a schema tool may later erase the signs of that. Call it before the
/// first migration is recorded, and again when the tables are up to date.
void note_makers(Statements& statements, const DriftCheckRules& rules);

}  // namespace waybill::backends
