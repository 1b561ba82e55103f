// Works out which columns the rows in a MySQL binary log have. By default the log has neither their names nor their
// full types, and the table may have been altered since the rows were written.
//
// Three things are known. The table map, an event that precedes the rows, has a storage type for each column
// (`map.column_layouts`). `shape` has the columns of the table's earlier rows, and says whether DDL has been logged
// since them. `now` is the table's definition in the catalogue, which may be newer than the rows.

#include "features/log/mysql/binlog_columns.hpp"

#include <algorithm>
#include <array>

#include "mysql/mysql_dialect.hpp"

namespace waybill::mysql {
namespace {

using ColumnDefinitions = std::vector<logs::Column>;

/// For each type in the log, the declared types that are logged as it. The first is assumed if the column is unknown.
constexpr std::array<std::pair<BinlogColumnType, std::string_view>, 24> kDeclaredTypes{{
    {BinlogColumnType::tiny, "tinyint"},
    {BinlogColumnType::small, "smallint"},
    {BinlogColumnType::medium, "mediumint"},
    {BinlogColumnType::integer, "int"},
    {BinlogColumnType::big, "bigint"},
    {BinlogColumnType::single_float, "float"},
    {BinlogColumnType::double_float, "double"},
    {BinlogColumnType::decimal, "decimal"},
    {BinlogColumnType::bit, "bit"},
    {BinlogColumnType::year, "year"},
    {BinlogColumnType::date, "date"},
    {BinlogColumnType::time, "time"},
    {BinlogColumnType::datetime, "datetime"},
    {BinlogColumnType::timestamp, "timestamp"},
    {BinlogColumnType::enumeration, "enum"},
    {BinlogColumnType::set, "set"},
    {BinlogColumnType::json, "json"},
    {BinlogColumnType::vector, "vector"},
    {BinlogColumnType::fixed_text, "char binary uuid inet4 inet6"},
    {BinlogColumnType::varchar, "varchar varbinary vector"},
    {BinlogColumnType::compressed_varchar, "varchar varbinary"},
    {BinlogColumnType::blob, "text tinytext mediumtext longtext blob tinyblob mediumblob longblob"},
    {BinlogColumnType::compressed_blob, "text tinytext mediumtext longtext blob tinyblob mediumblob longblob"},
    {BinlogColumnType::geometry,
     "geometry point linestring polygon multipoint multilinestring multipolygon geometrycollection geomcollection"},
}};

std::vector<std::string_view> declared_types(const ColumnLayout& image) {
  const auto is_it = [&](const auto& one) { return one.first == image.type; };
  return detail::split_at(' ', std::find_if(kDeclaredTypes.begin(), kDeclaredTypes.end(), is_it)->second);
}

bool type_matches_log(const ColumnLayout& image, const logs::Column& column) {
  const std::vector<std::string_view> types = declared_types(image);
  return std::count(types.begin(), types.end(), column.type.substr(0, column.type.find_first_of("( "))) != 0;
}

/// Returns whether the columns' types match the table map. MariaDB logs hidden columns after the others: the hash of a
/// long unique key, and the times of a versioned table.
bool columns_match_table_map(const ColumnDefinitions& columns, const TableMap& map) {
  const auto is_hidden = [](const ColumnLayout& one) {
    return one.type == BinlogColumnType::big || one.type == BinlogColumnType::timestamp;
  };
  if (columns.empty() || columns.size() > map.column_layouts.size()) return false;
  const auto visible_end = map.column_layouts.begin() + static_cast<std::ptrdiff_t>(columns.size());
  return std::equal(map.column_layouts.begin(), visible_end, columns.begin(), type_matches_log) &&
         std::all_of(visible_end, map.column_layouts.end(), is_hidden);
}

/// Returns a name for each column of the table map, or an empty one where none is known. It takes the first of these
/// that can be trusted:
/// 1. the names in the log, which it has with binlog_row_metadata=FULL;
/// 2. those of the earlier rows, if the number of columns is the same and no statement since may have moved any;
/// 3. those of the current definition, if no later statement may have moved any. `moves_later` tells that by scanning
///    the rest of the log, so it is called only if necessary;
/// 4. `configured_names`, which is the URL's option `columns`.
std::vector<std::string> column_names_for_table_map(const TableMap& map, const logs::TableShape& shape,
                                                    const backends::TableFacts& now,
                                                    const std::vector<std::string>& configured_names,
                                                    const std::function<bool()>& moves_later) {
  const ColumnDefinitions& before = shape.columns;
  const std::size_t count = map.column_layouts.size();
  const auto first_names = [&](const ColumnDefinitions& columns) {
    std::vector<std::string> names(count);
    for (std::size_t at = 0; at < std::min(count, columns.size()); ++at) names[at] = columns[at].name;
    return names;
  };
  if (!map.column_names.empty()) return map.column_names;
  const auto stays = [](const logs::Column& a, const logs::Column& b) { return a.name.empty() || a.name == b.name; };
  const bool is_retyped = shape.may_have_changed_columns && !before.empty() && !before.back().name.empty();
  if (!shape.may_have_reordered_columns && before.size() == count &&
      (is_retyped || columns_match_table_map(before, map)))
    return first_names(before);
  const bool fits_now = count <= now.columns.size() || columns_match_table_map(now.columns, map);
  // If the earlier columns are still the table's first ones, no ALTER since has moved them.
  const bool has_only_grown = !before.empty() && before.size() <= std::min(count, now.columns.size()) &&
                              std::equal(before.begin(), before.end(), now.columns.begin(), stays);
  if (fits_now && (has_only_grown || !moves_later())) return first_names(now.columns);
  if (configured_names.size() == count) return configured_names;
  throw StorageError(ErrorCode::schema,
                     "table '" + now.name +
                         "' was altered more than once behind the rows that come next, and the log does "
                         "not name their " +
                         std::to_string(count) +
                         " columns; list them in order with columns=a,b,… in the "
                         "source's URL, and SET GLOBAL binlog_row_metadata = FULL for the future");
}

}  // namespace

bool holds_bytes(const logs::Column& column) {
  return dialect().may_hold_bytes(column) || type_matches_log({BinlogColumnType::geometry}, column) ||
         type_matches_log({BinlogColumnType::vector}, column);
}

// Gives each name a full type: that of the earlier or of the current column of this name, whichever matches the type in
// the log. The earlier one is tried first, unless the table may have been altered since. If neither matches, a type is
// assumed from kDeclaredTypes.
std::vector<logs::Column> columns_for_table_map(const TableMap& map, const logs::TableShape& shape,
                                                const backends::TableFacts& now,
                                                const std::vector<std::string>& configured_names,
                                                const std::function<bool()>& moves_later) {
  backends::TableFacts before;
  before.columns = shape.columns;
  ColumnDefinitions columns;
  for (const std::string& name : column_names_for_table_map(map, shape, now, configured_names, moves_later)) {
    const ColumnLayout& image = map.column_layouts[columns.size()];
    std::array<const logs::Column*, 2> known{before.column(name), now.column(name)};
    if (shape.may_have_changed_columns) std::swap(known[0], known[1]);
    const auto* const found = std::find_if(
        known.begin(), known.end(), [&](const auto* one) { return one != nullptr && type_matches_log(image, *one); });
    columns.push_back(found != known.end()
                          ? **found
                          : logs::Column{.name = name, .type = std::string(declared_types(image)[0]), .collation = {}});
  }
  return columns;
}

}  // namespace waybill::mysql
