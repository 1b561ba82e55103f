#pragma once
// Works out which columns the rows in a binary log have. By default the log has neither the columns' names nor their
// full types. The table's current definition can't simply be used, because the table may have been altered since the
// rows were written.

#include "features/log/log_position.hpp"
#include "features/log/mysql/binlog_events.hpp"

namespace waybill::mysql {

/// Returns whether the values are bytes, as those of a BLOB, a geometry or a vector are.
[[nodiscard]] bool holds_bytes(const logs::Column& column);

/// Returns the columns of the rows that follow this table map. `shape` has the columns of the earlier rows, `now` is
/// the table's current definition, and `configured_names` is the URL's option `columns`. `moves_later` tells whether a
/// statement between these rows and now may have moved columns. Throws StorageError `schema` if the columns can't be
/// determined.
[[nodiscard]] std::vector<logs::Column> columns_for_table_map(const TableMap& map, const logs::TableShape& shape,
                                                              const backends::TableFacts& now,
                                                              const std::vector<std::string>& configured_names,
                                                              const std::function<bool()>& moves_later);

}  // namespace waybill::mysql
