// Reads the columns and keys (the "shape") of Waybill's tables in MySQL or MariaDB, says what they should be, and
// builds the statements that repair a table that differs.

#include "mysql/mysql_shape.hpp"

#include <array>
#include <charconv>

#include "common/text_lists.hpp"
#include "waybill_sql_mysql.hpp"

namespace waybill::mysql {
namespace {

using backends::ColumnShape;
using backends::replaced_everywhere;
using backends::TypeCapacity;
using backends::TypeKind;

/// The names of one collation in MySQL and in MariaDB.
struct Collation {
  std::string_view mysql;
  std::string_view mariadb;

  /// Returns both names in executable comments, of which each server reads only its own.
  [[nodiscard]] std::string as_versioned_comments() const {
    return "/*!80017 " + std::string(mysql) + " *//*M! " + std::string(mariadb) + " */";
  }
};
constexpr Collation kBinaryCollation{"utf8mb4_0900_bin", "utf8mb4_nopad_bin"};
constexpr Collation kDefaultCollation{"utf8mb4_0900_ai_ci", "utf8mb4_uca1400_ai_ci"};
// In a wanted shape this word stands for kBinaryCollation, whose name depends on the server.
constexpr std::string_view kBinaryCollationAlias = "exact";
constexpr std::string_view kFullUnicodeCharset = "utf8mb4";

std::uint64_t number_after(std::string_view text, std::string_view mark) {
  std::uint64_t number = 0;
  if (const std::size_t at = text.find(mark); at != std::string_view::npos)
    (void)std::from_chars(text.data() + at + mark.size(), text.data() + text.size(), number);
  return number;
}

std::string_view base_type_name(std::string_view type) { return type.substr(0, type.find_first_of("( ")); }

// The size is the bits of an integer, the characters that a text type is sure to hold, or the digits of a DATETIME's
// fraction. The TEXT types count bytes, up to four per character. JSON ranks below LONGTEXT because it rounds numbers.
TypeCapacity type_kind_and_size(std::string_view type) {
  using enum TypeKind;
  constexpr std::array<std::pair<std::string_view, TypeCapacity>, 10> kFixed{{{"tinyint", {integer, 8}},
                                                                              {"smallint", {integer, 16}},
                                                                              {"mediumint", {integer, 24}},
                                                                              {"int", {integer, 32}},
                                                                              {"bigint", {integer, 64}},
                                                                              {"tinytext", {text, 63}},
                                                                              {"text", {text, 16383}},
                                                                              {"mediumtext", {text, 4194303}},
                                                                              {"json", {text, 1U << 29U}},
                                                                              {"longtext", {text, 1U << 30U}}}};
  const std::string_view base = base_type_name(type);
  for (const auto& [name, measure] : kFixed)
    if (name == base) return measure;
  const std::uint64_t length = number_after(type, "(");
  if (base == "varchar") return {text, length};
  return {base == "datetime" ? time : other, length};
}

/// Returns a type that holds both the existing values and Waybill's: the real one if it is large enough. The result is
/// empty if the column can't be converted.
std::string repaired_type_for(const ColumnShape& real, const ColumnShape& wanted) {
  const TypeCapacity is = type_kind_and_size(real.type);
  const TypeCapacity needed = type_kind_and_size(wanted.type);
  if (is.kind == needed.kind && is.size >= needed.size) return real.type;
  const std::string_view base = base_type_name(real.type);
  if (needed.kind == TypeKind::time)
    return is.kind == TypeKind::time || base == "timestamp" || base == "date" ? wanted.type : "";
  // Hibernate maps a Boolean to BIT. An ENUM can't be converted, as its values would become their positions.
  if (needed.kind == TypeKind::integer) return is.kind == TypeKind::integer || real.type == "bit(1)" ? wanted.type : "";
  // The existing values may not be valid JSON, and must stay as they are.
  if (wanted.type == "json" || base.ends_with("blob")) return "longtext";
  // CHAR drops trailing blanks, and BINARY is not compared as text.
  const bool is_longer = (base == "char" || base.ends_with("binary")) && is.size > needed.size;
  return is_longer ? "varchar(" + std::to_string(is.size) + ")" : wanted.type;
}

/// Returns the collation that the column needs. One that is wanted with a collation must compare exactly, and any other
/// text only needs full Unicode.
std::string repaired_collation_for(const ColumnShape& real, const ColumnShape& wanted) {
  if (type_kind_and_size(wanted.type).kind != TypeKind::text) return real.collation;
  if (!wanted.collation.empty())
    return is_binary_collation(real.collation) ? real.collation : std::string(kBinaryCollationAlias);
  return real.collation.empty() || real.collation.starts_with(kFullUnicodeCharset) ? real.collation
                                                                                   : std::string(kFullUnicodeCharset);
}

backends::TableShape read_table_shape(Statements& statements, const std::string& table) {
  const auto show = statements.prepare(sql::mysql::show_table, {{"table", table}});
  const Query row(*show);
  backends::TableShape shape = backends::parse_table_shape(row->next() ? row->text(1) : "", table, true);
  const std::string& options = shape.options;
  shape.last_assigned_id =
      static_cast<std::int64_t>(std::max<std::uint64_t>(number_after(options, "auto_increment="), 1) - 1);
  std::string of_table;
  for (const std::string_view mark : {"charset=", "collate="})
    if (const std::size_t at = options.find(mark); at != std::string::npos)
      of_table = options.substr(at + mark.size(), options.find_first_of(" \n", at) - at - mark.size());
  for (ColumnShape& column : shape.columns) {
    const std::string_view base = base_type_name(column.type);
    if (column.collation.empty() && (base.ends_with("char") || base.ends_with("text") || base == "enum"))
      column.collation = of_table;
  }
  return shape;
}

std::string column_definition_sql(const ColumnShape& column) {
  std::string text = "`" + column.name + "` " + column.type;
  if (column.collation == kBinaryCollationAlias)
    text += " COLLATE " + kBinaryCollation.as_versioned_comments();
  else if (!column.collation.empty())
    text += (column.collation.find('_') == std::string::npos ? " CHARACTER SET " : " COLLATE ") + column.collation;
  text += column.not_null ? " NOT NULL" : " NULL";
  if (!column.default_value.empty()) text += " DEFAULT " + column.default_value;
  return text + (column.on_update.empty() ? "" : " " + column.on_update) +
         (column.auto_increment ? " AUTO_INCREMENT" : "") + column.ignored_clauses;
}

}  // namespace

// Fills in the placeholders of the scripts in sql/mysql/schema. {claim_key} is the optional third column of the index
// idx_status_retry_time.
std::string render(std::string_view text, const MysqlOptions& options) {
  return backends::render_sql(text, {{"exact", kBinaryCollation.as_versioned_comments()},
                                     {"collation", kDefaultCollation.as_versioned_comments()},
                                     {"json", options.text_payload ? "LONGTEXT" : "JSON"},
                                     {"claim_key", options.full_indexes ? ", retry_count" : ""}});
}

std::string without_comments(std::string text, bool mariadb) {
  for (const Collation& one : {kBinaryCollation, kDefaultCollation})
    text = replaced_everywhere(std::move(text), one.as_versioned_comments(), mariadb ? one.mariadb : one.mysql);
  return text;
}

std::string current_schema(const MysqlOptions& options) {
  std::string script;
  for (const auto& step : sql::mysql::kSchema) script += render(step.text, options) + "\n";
  return script;
}

bool is_binary_collation(std::string_view collation) {
  return collation == kBinaryCollation.mysql || collation == kBinaryCollation.mariadb;
}

backends::DriftCheckRules shape_rules(const MysqlOptions& options) {
  return {.migrations_sql = replaced_everywhere(current_schema(options), kBinaryCollation.as_versioned_comments(),
                                                kBinaryCollationAlias),
          .has_backslash_escapes = true,
          .read = read_table_shape,
          .type_holding_both = repaired_type_for,
          .required_collation = repaired_collation_for,
          .likely_cause = "Hibernate's ddl-auto=update and GORM's AutoMigrate do that to a table that an entity maps",
          .leaves_user_outbox_as_is = !options.convert};
}

void mend_table(Statements& statements, const backends::TableDrift& drift) {
  const std::string& table = drift.actual.name;
  const auto run = [&](const std::string& sql) { statements.driver().execute(sql, "repair " + table); };
  std::vector<std::string> changes;
  for (const backends::ColumnDrift& column : drift.columns) {
    const ColumnShape& repaired = column.repaired;
    if (column.null_rows.count != 0) {
      // The default is set first, or running writers would add more such rows before the table is altered.
      if (!repaired.default_value.starts_with('('))
        run("ALTER TABLE " + table + " ALTER `" + repaired.name + "` SET DEFAULT " + repaired.default_value);
      run("UPDATE " + table + " SET `" + repaired.name + "` = " + repaired.default_value + " WHERE `" + repaired.name +
          "` IS NULL");
    }
    changes.push_back((column.actual ? "MODIFY " : "ADD ") + column_definition_sql(repaired));
    if (repaired.name == "id" && drift.actual.primary_key.empty()) changes.push_back("ADD PRIMARY KEY (id)");
  }
  for (const backends::KeyDrift& key : drift.keys)
    changes.push_back("DROP KEY " + key.expected.name + ", ADD " + key.expected.definition);
  if (drift.reusable_archived_id != 0)
    changes.push_back("AUTO_INCREMENT = " + std::to_string(static_cast<std::uint64_t>(drift.reusable_archived_id) + 1));
  run("ALTER TABLE " + table + " " + backends::list_of(changes));
}

}  // namespace waybill::mysql
