#pragma once
// Waybill's tables on a server: how they are to be, and how one that differs is altered.

#include "common/drift.hpp"
#include "mysql/mysql_connection.hpp"

namespace waybill::mysql {

/// A text of the schema with its names filled in. It runs on both kinds of server: each reads its own comments.
[[nodiscard]] std::string render(std::string_view text, const MysqlOptions& options);
/// The same text for one kind of server.
[[nodiscard]] std::string without_comments(std::string text, bool mariadb);
/// The migrations one after the other: the schema as it is now.
[[nodiscard]] std::string current_schema(const MysqlOptions& options);
/// Whether that collation compares byte by byte, trailing blanks too.
[[nodiscard]] bool is_exact(std::string_view collation);

[[nodiscard]] backends::ShapeRules shape_rules(const MysqlOptions& options);
/// InitRun::Steps::mend. The server refuses a change that would cut a value.
void mend_table(Statements& statements, const backends::TableDrift& drift);
/// Table::writer_findings() of biz_outbox_event and biz_message_event; of any other table, none.
[[nodiscard]] std::vector<Finding> writer_findings_of(Statements& statements);

}  // namespace waybill::mysql
