#pragma once
// The columns that an application has added to a table of events. Their values go to the archive with the rest.

#include "sql/schema/table_facts.hpp"

namespace waybill::backends {

/// Returns the table's columns that are not Waybill's. Generated ones are left out, since they have no values of their
/// own.
[[nodiscard]] std::vector<TableFacts::Column> added_columns(Statements& statements, const std::string& table);
/// Returns the added columns of biz_outbox_event or biz_message_event that its archive does not have.
[[nodiscard]] std::vector<TableFacts::Column> columns_that_archive_lacks(Statements& statements,
                                                                         const std::string& table);

/// Returns statements like `upkeep` whose {columns} include the added ones, or nullopt if `upkeep` will do. Throws
/// StorageError `schema` if one of these rows has a value for which the archive has no column. Call it in the
/// transaction that moves them.
[[nodiscard]] std::optional<Statements> with_added_columns(Statements& upkeep, std::span<const std::int64_t> ids);

}  // namespace waybill::backends
