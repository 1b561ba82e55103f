// Reads the columns and keys (the "shape") of Waybill's tables in PostgreSQL, says what they should be, and builds the
// statements that repair a table that differs.

#include "postgres/postgres_shape.hpp"

#include <array>
#include <cstdlib>
#include <map>

#include "common/text_lists.hpp"
#include "waybill_sql_postgres.hpp"

namespace waybill::postgres {
namespace {

using backends::ColumnShape;
using backends::replaced_everywhere;
using backends::TableShape;
using backends::TypeCapacity;
using backends::TypeKind;

/// The ColumnShape::ignored_clauses of an enum, citext or other type whose values are sent as their text.
constexpr std::string_view kSentAsText = "text";
constexpr std::uint64_t kUnlimitedLength = UINT64_MAX;

std::string_view base_type_name(std::string_view type) { return type.substr(0, type.find('(')); }

std::uint64_t declared_length(const std::string& type, std::uint64_t otherwise) {
  const std::size_t bracket = type.find('(');
  return bracket == std::string::npos ? otherwise : std::strtoull(type.c_str() + bracket + 1, nullptr, 10);
}

/// The size is the bits of an integer, the characters of a text, or the digits of a time's fraction.
TypeCapacity type_kind_and_size(const std::string& type) {
  using enum TypeKind;
  constexpr std::array<std::pair<std::string_view, TypeCapacity>, 8> kMeasures{{{"smallint", {integer, 16}},
                                                                                {"integer", {integer, 32}},
                                                                                {"bigint", {integer, 64}},
                                                                                {"varchar", {text, kUnlimitedLength}},
                                                                                {"text", {text, kUnlimitedLength}},
                                                                                {"json", {json, 0}},
                                                                                {"jsonb", {json, 0}},
                                                                                {"timestamptz", {time, 6}}}};
  for (const auto& [name, measure] : kMeasures)
    if (name == base_type_name(type) && !type.ends_with("[]"))
      return {measure.kind, declared_length(type, measure.size)};
  return {other, 0};
}

// Returns a type that holds both the existing values and Waybill's: the real one if it is large enough. The result is
// empty if the column can't be converted. PreparedStatement can read every real type for which there is a result, and
// require_readable_columns() relies on that.
std::string repaired_type_for(const ColumnShape& real, const ColumnShape& wanted) {
  const TypeCapacity is = type_kind_and_size(real.type);
  const TypeCapacity needed = type_kind_and_size(wanted.type);
  if (is.kind == needed.kind && is.size >= needed.size) return real.type;
  if (is.kind == needed.kind) return wanted.type;
  if (real.type.ends_with("[]")) return "";
  const std::string_view base = base_type_name(real.type);
  if (needed.kind == TypeKind::time) return base == "timestamp" || base == "date" ? wanted.type : "";
  if (needed.kind == TypeKind::integer) return base == "boolean" ? wanted.type : base == "numeric" ? "bigint" : "";
  const bool has_text = real.ignored_clauses == kSentAsText || is.kind == TypeKind::json ||
                        is.kind == TypeKind::integer || base == "numeric" || base == "uuid";
  if (!has_text) return "";
  // The existing values may not be valid JSON, and must stay as they are.
  if (needed.kind == TypeKind::json) return is.size == kUnlimitedLength ? real.type : "text";
  return base == "uuid" || is.kind == TypeKind::integer ? wanted.type : "text";
}

// Any deterministic collation tells different texts apart. A column that is altered gets the intended one.
std::string repaired_collation_for(const ColumnShape& real, const ColumnShape& wanted) {
  return wanted.collation.empty() ? real.collation : "\"C\"";
}

/// Spells the result of format_type() as the migrations do.
std::string short_type_name(std::string_view long_name) {
  std::string type = replaced_everywhere(unquoted(long_name), "character varying", "varchar");
  if (type.ends_with(" with time zone")) type = replaced_everywhere(std::move(type), "timestamp", "timestamptz");
  return replaced_everywhere(replaced_everywhere(std::move(type), " with time zone", ""), " without time zone", "");
}

/// Besides a column's name, type and default, `shape_columns` returns its collation if that is not deterministic (2),
/// NOT NULL (4), whether it is an identity column (5), whether its type is a string or an enum (6), its place in the
/// primary key (7), and the table's relkind (8).
void read_columns(Statements& statements, TableShape& table) {
  std::map<std::int64_t, std::string> key;
  for (const Query row(statements.get(sql::postgres::shape_columns).add(table.name)); row->next();) {
    ColumnShape& column = table.columns.emplace_back();
    column.name = row->text(0);
    column.type = short_type_name(row->text(1));
    column.collation = row->text(2);
    column.default_value = row->text(3);
    // A constant comes back with a cast, as in '0'::smallint.
    if (column.default_value.starts_with('\'') || column.default_value.starts_with("NULL::"))
      column.default_value = column.default_value.substr(0, column.default_value.rfind("::"));
    if (column.default_value == "NULL") column.default_value.clear();
    column.not_null = row->integer(4) != 0;
    column.auto_increment = row->integer(5) != 0 || (column.name == "id" && !column.default_value.empty());
    column.ignored_clauses = row->integer(6) != 0 ? kSentAsText : "";
    if (!row->is_null(7)) key.emplace(row->integer(7), column.name);
    table.options = row->text(8) == "p" ? "partition by" : "";
  }
  for (auto& [place, name] : key) table.primary_key.push_back(std::move(name));
}

/// Returns `idx_a` for `idx_a_2`. The query `free_index_name` adds such a number if an index's own name is taken.
std::string index_name_without_number(std::string_view index) {
  const std::size_t end = index.find_last_not_of("0123456789");
  return std::string(end + 1 < index.size() && index[end] == '_' ? index.substr(0, end) : index);
}

/// `shape_keys` returns each index's name, its name as a statement must spell it, whether it is unique, and its
/// columns, one a line. The second of these is kept in KeyShape::definition, for DROP INDEX.
TableShape read_table_shape(Statements& statements, const std::string& name) {
  TableShape table;
  table.name = name;
  read_columns(statements, table);
  for (const Query row(statements.get(sql::postgres::shape_keys).add(name)); row->next();)
    table.keys.push_back({index_name_without_number(row->text(0)), backends::split_at(unquoted(row->text(3)), "\n"),
                          row->integer(2) != 0, std::string(row->text(1))});
  table.last_assigned_id = -1;  // The last id is unknown where writers bring their own ids.
  if (const ColumnShape* id = table.column("id"); id != nullptr && id->auto_increment)
    table.last_assigned_id = first_integer(statements.get(sql::postgres::last_drawn_id).add(name)).value_or(-1);
  return table;
}

/// Returns the clauses of an ALTER TABLE, except for NOT NULL and the id's sequence.
std::vector<std::string> alter_clauses_for(const backends::ColumnDrift& column) {
  const ColumnShape& repaired = column.repaired;
  const std::string collation = repaired.collation.empty() ? ""
                                : repaired.collation == "c"
                                    ? " COLLATE \"C\""
                                    : " COLLATE " + dialect().quoted(unquoted(repaired.collation));
  const std::string type = repaired.type + collation;
  const std::string with_default = repaired.default_value.empty() ? "" : " DEFAULT " + repaired.default_value;
  if (!column.actual) return {"ADD " + repaired.name + " " + type + with_default};
  const ColumnShape& real = *column.actual;
  const std::string alter = "ALTER " + repaired.name;
  const bool is_retyped =
      repaired.type != real.type || (!real.collation.empty() && repaired.collation != real.collation);
  std::vector<std::string> changes;
  if (is_retyped && real.type == "boolean") {
    changes = {alter + " DROP DEFAULT", alter + " TYPE " + type + " USING " + repaired.name + "::integer"};
  } else if (is_retyped) {
    changes = {alter + " TYPE " + type};  // Without USING, a value that does not fit is an error.
  }
  if (repaired.default_value != real.default_value) changes.push_back(alter + " SET" + with_default);
  return changes;
}

}  // namespace

const backends::DriftCheckRules& shape_rules() {
  // The last migration has only functions and triggers.
  static const auto& rules = *new backends::DriftCheckRules{
      .migrations_sql =
          render_sql(std::string(sql::postgres::kSchema[0].text) + "\n" + std::string(sql::postgres::kSchema[2].text)),
      .has_backslash_escapes = false,
      .read = read_table_shape,
      .type_holding_both = repaired_type_for,
      .required_collation = repaired_collation_for,
      .likely_cause = "an ORM that manages the schema may do that to a table that an entity maps",
      .converts_json = false};
  return rules;
}

void repair_table(Statements& statements, const backends::TableDrift& drift) {
  const std::string& table = drift.actual.name;
  const auto run = [&](const std::string& sql) { statements.driver().execute(sql, "repair " + table); };
  const auto alter = [&](const std::vector<std::string>& changes) {
    if (!changes.empty()) run("ALTER TABLE " + table + " " + backends::list_of(changes));
  };
  for (const backends::KeyDrift& key : drift.keys) run("DROP INDEX " + drift.actual.key(key.expected.name)->definition);
  std::vector<std::string> changes;
  for (const backends::ColumnDrift& column : drift.columns)
    for (std::string& change : alter_clauses_for(column)) changes.push_back(std::move(change));
  alter(changes);
  std::int64_t last_id = drift.reusable_archived_id;
  for (const backends::ColumnDrift& column : drift.columns) {
    const ColumnShape& repaired = column.repaired;
    if (column.null_rows.count != 0)
      run("UPDATE " + table + " SET " + repaired.name + " = DEFAULT WHERE " + repaired.name + " IS NULL");
    if (repaired.not_null) alter({"ALTER " + repaired.name + " SET NOT NULL"});
    if (repaired.name != "id") continue;
    if (drift.actual.primary_key.empty()) alter({"ADD PRIMARY KEY (id)"});
    if (!repaired.auto_increment || column.actual->auto_increment) continue;
    alter({"ALTER id ADD GENERATED BY DEFAULT AS IDENTITY"});
    for (const std::string& holder : {table, table + "_archive"})
      if (has_table(statements, holder))
        last_id = std::max(
            last_id, first_integer(*statements.prepare(sql::postgres::highest_id, {{"table", holder}})).value_or(0));
  }
  for (const backends::KeyDrift& key : drift.keys) {
    const std::string name = first_text(statements.get(sql::postgres::free_index_name).add(key.expected.name, table))
                                 .value_or(key.expected.name);
    run(replaced_everywhere(key.expected.definition, "IF NOT EXISTS " + key.expected.name, name));
  }
  if (last_id == 0) return;
  const std::string id = std::to_string(last_id);
  run("SELECT setval(name, " + id + ") FROM pg_get_serial_sequence('" + table +
      "', 'id') AS name\nWHERE COALESCE(pg_sequence_last_value(name), 0) < " + id);
}

void require_readable_columns(Statements& statements) {
  TableShape real;
  real.name = backends::kOutboxName;
  read_columns(statements, real);
  for (const ColumnShape& wanted : backends::parse_table_shape(shape_rules().migrations_sql, real.name).columns) {
    const ColumnShape* column = real.column(wanted.name);
    // Bytes are sent as they are.
    if (column == nullptr || column->type == "bytea" || !repaired_type_for(*column, wanted).empty()) continue;
    throw StorageError(ErrorCode::schema, "column " + wanted.name + " of " + real.name + " has the type " +
                                              column->type + ", which waybill can't read; change it to " + wanted.type);
  }
}

}  // namespace waybill::postgres
