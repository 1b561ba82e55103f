#pragma once
// By default a binary log names neither its columns nor all of their types, and the table may have been altered since.

#include "log/log_position.hpp"
#include "mysql/log/binlog_events.hpp"

namespace waybill::mysql {

/// Returns whether the values are bytes, as those of a BLOB, a geometry or a vector are.
[[nodiscard]] bool holds_bytes(const logs::Column& column);

/// Returns the columns that the rows of this table map have. `shape` has those of the rows before, `now` is the table,
/// and `told` are the names of the URL's option `columns`. `moves_later` tells whether a statement between these rows
/// and now may move columns. Throws StorageError `schema` if it can't tell.
[[nodiscard]] std::vector<logs::Column> columns_of(const TableMap& map, const logs::TableShape& shape,
                                                   const backends::TableFacts& now,
                                                   const std::vector<std::string>& told,
                                                   const std::function<bool()>& moves_later);

}  // namespace waybill::mysql
