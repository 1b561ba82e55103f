#pragma once
// Waybill's tables in a file: how they are to be, and how one that differs is made anew.

#include "common/drift.hpp"
#include "sqlite/sqlite_connection.hpp"

namespace waybill::sqlite {

/// A migration as it is run. Released ones are never edited, and theirs has no default for the inbox's time.
[[nodiscard]] std::string with_inbox_default(std::string_view migration);
/// Whether the inbox is there, and just as that migration made it.
[[nodiscard]] bool lacks_inbox_default(Statements& statements);
/// Within a transaction.
void add_inbox_default(Statements& statements);
/// The migrations one after the other: the schema as it is now.
[[nodiscard]] std::string current_schema();

/// Whether biz_outbox_event still has its AUTOINCREMENT, without which SQLite does not know its highest id ever.
[[nodiscard]] bool counts_its_ids(Statements& statements);

[[nodiscard]] backends::ShapeRules shape_rules();
/// InitRun::Steps::mend, within a transaction. Rows, further columns, constraints, indexes and triggers stay.
void mend_table(Statements& statements, const backends::TableDrift& drift);
/// Table::writer_findings() of biz_outbox_event and biz_message_event; of any other table, none.
[[nodiscard]] std::vector<Finding> writer_findings_of(Statements& statements);

}  // namespace waybill::sqlite
