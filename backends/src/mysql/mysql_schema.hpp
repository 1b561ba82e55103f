#pragma once
// Tables: made, brought up to date, checked.

#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "mysql/mysql_connection.hpp"
#include "sql/table.hpp"

namespace waybill::mysql {

/// What published() is quick with.
inline constexpr std::string_view kPublishedIndexSql =
    "ALTER TABLE biz_outbox_event ADD KEY idx_published (publish_status, last_publish_time)";

/// What the database lacks of the tables and indexes that the statements about this table rely on.
[[nodiscard]] std::vector<backends::MissingPart> missing_parts(backends::Table& table);
/// Name -> columns, joined by commas, of the indexes of a table.
[[nodiscard]] std::map<std::string, std::string> indexes_of(Statements& statements, std::string_view table);

}  // namespace waybill::mysql
