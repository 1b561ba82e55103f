// Identifies the rows of an adopted table: their keys, their event numbers, and the fingerprint that tells a row from
// an earlier one with the same key.
//
// An adopted table is an application's existing table, `t` in the SQL. Waybill keeps the delivery state of its rows in
// a delivery table, `d`. If the key is one integer that also gives the order (key_is_id_), `d.id` is that key.
// Otherwise `d` assigns the ids, and keeps the key in the columns source_key, source_key_2 and so on.
//
// For a table without a status, `t` is a table of copies that a trigger fills (adopted_copies.hpp). Then key_ is the id
// of a copy, and user_visible_key_ is the key of the application's row. Otherwise the two are equal.

#include <algorithm>

#include "features/adopted/adopted_columns.hpp"
#include "features/adopted/adopted_key_reuse.hpp"
#include "features/adopted/adopted_table.hpp"

namespace waybill::backends {
namespace {

using Columns = std::vector<std::string>;

/// Returns an index that finds one row by these columns, or nullptr.
const TableFacts::Index* index_of_key(const TableFacts& facts, const Columns& key) {
  const auto find = [&](auto fits) {
    const auto found = std::find_if(facts.indexes.begin(), facts.indexes.end(), fits);
    return found == facts.indexes.end() ? nullptr : &*found;
  };
  const TableFacts::Index* unique = find([&](const TableFacts::Index& one) {
    return one.unique && std::is_permutation(one.columns.begin(), one.columns.end(), key.begin(), key.end());
  });
  // In a partitioned table the primary key must hold the date too, but the server still gives each row its own id.
  if (unique != nullptr || key.size() != 1 || !facts.column(key.front())->auto_increment) return unique;
  return find([&](const TableFacts::Index& one) { return one.columns.front() == key.front(); });
}

bool is_single_integer_key(const TableFacts& facts, const Columns& key) {
  const TableFacts::Column& first = *facts.column(key.front());
  return key.size() == 1 && (first.is_copy_of_integer_column || contains(first.type, "int"));
}

/// MySQL sorts an ENUM by its numbers, but compares it as text. The text of a floating-point number may be rounded.
bool can_serve_as_range_bound(const TableFacts::Column& column) {
  const auto types = {"enum", "set", "bit", "float", "double", "real"};
  return std::none_of(types.begin(), types.end(), [&](const char* type) { return column.type.starts_with(type); });
}

}  // namespace

// The key is the first of these: the columns that the mapping names as `key` or `id`, an auto-increment column of the
// primary key, and the whole primary key. Columns that are not unique and NOT NULL are refused, unless they are part of
// the primary key, which is then used instead.
Columns key_of(const TableFacts& facts, const TableModel& model) {
  const Columns& primary = facts.primary_key;
  Columns key = model.key;
  if (const auto id = model.columns.find("id"); key.empty() && id != model.columns.end()) key = {id->second};
  for (const std::string& name : primary)
    if (key.empty() && facts.column(name)->auto_increment) key = {name};
  const auto is_nullable = [&](const std::string& name) { return facts.column(name)->nullable; };
  if (!key.empty() &&
      (key == primary || (index_of_key(facts, key) && std::none_of(key.begin(), key.end(), is_nullable))))
    return key;
  const auto is_primary = [&](const std::string& name) { return is_among(primary, name); };
  if (!primary.empty() && std::all_of(key.begin(), key.end(), is_primary)) return primary;
  if (key.empty()) refuse_table(model, "it has no primary key; name a unique column with id = \"…\"");
  refuse_table(
      model, "its column '" + list_of(key, "' with '") +
                 "' is not unique and NOT NULL, so it can't be the key; add both constraints, or name another column");
}

void AdoptedTable::find_key() {
  key_ = key_of(facts_, model_);
  if (user_visible_key_.empty()) user_visible_key_ = key_;
  if (const TableFacts::Index* index = index_of_key(facts_, key_)) key_index_ = index->name;
  key_is_id_ = is_single_integer_key(facts_, key_) && (model_.order.empty() || model_.order == key_.front());
  is_numbered_by_key_ = source_column_of("event_no") == nullptr && mapped_constant("event_no").empty() &&
                        is_single_integer_key(facts_, user_visible_key_);
}

/// Joins the parts of the key with colons. Colons in all parts but the last are escaped.
std::string AdoptedTable::key_text_sql() const {
  std::string text = dialect_->as_text(*column(user_visible_key_.back()));
  for (auto part = std::next(user_visible_key_.rbegin()); part != user_visible_key_.rend(); ++part)
    text = dialect_->concat_sql(
        dialect_->concat_sql("REPLACE(" + dialect_->as_text(*column(*part)) + ", ':', '%3A')", "':'"), text);
  return text;
}

// TableTexts::render() replaces `biz_outbox_event` wherever it occurs, even in a literal. So a name that contains it is
// written as two literals that SQL joins.
std::string AdoptedTable::table_name_literal_sql(const std::string& suffix) const {
  const std::string text = model_.table + suffix;
  const std::size_t at = text.find("biz_outbox_event");
  if (at == std::string::npos) return "'" + text + "'";
  return "(" + dialect_->concat_sql("'" + text.substr(0, at + 1) + "'", "'" + text.substr(at + 1) + "'") + ")";
}

// Returns SQL for the event number of a row that has none of its own: `TABLE:KEY`, with a suffix that begins with `@`
// if an integer key may have been used before.
std::string AdoptedTable::event_no_from_key_sql() const {
  std::string number = dialect_->concat_sql(table_name_literal_sql(":"), key_text_sql());
  if (!is_numbered_by_key_) return number;
  // The application's table may reuse a key at any time, but the table of copies never reuses an id. So the copy's id
  // is appended, unless it equals the key.
  if (user_visible_key_ != key_) {
    const std::string id = dialect_->text_of(column_value_sql(first_key()));
    number = dialect_->concat_sql(number, "CASE WHEN " +
                                              dialect_->text_of(column_value_sql(*column(user_visible_key_.front()))) +
                                              " = " + id + " THEN '' ELSE " + dialect_->concat_sql("'@'", id) + " END");
  }
  return dialect_->concat_sql(number, generation_suffix_sql());
}

/// Returns SQL for `@GENERATION` if the key lies in a range of reused keys, and otherwise for an empty text. The
/// statement must join {generations}, which supplies KeyReuseDetector's note as the column waybill_generations. That
/// has three numbers of fixed width for each range: its first key, its last key and its generation.
std::string AdoptedTable::generation_suffix_sql() const {
  const auto field = [](std::size_t range, std::size_t place) {
    return "SUBSTR(waybill_generations, " + std::to_string(1 + (3 * range + place) * KeyReuseDetector::kFieldWidth) +
           ", " + std::to_string(KeyReuseDetector::kFieldWidth) + ")";
  };
  const std::string as_number = " AS " + std::string(dialect_->traits().integer_type) + ")";
  std::string text = "CASE";
  for (std::size_t range = 0; range < KeyReuseDetector::kMaxKeyRanges; ++range)
    text += " WHEN COALESCE(" + field(range, 0) + ", '') = '' THEN '' WHEN " + column_value_sql(first_key()) +
            " BETWEEN CAST(" + field(range, 0) + as_number + " AND CAST(" + field(range, 1) + as_number + " THEN " +
            dialect_->concat_sql("'@'", "TRIM(" + field(range, 2) + ")");
  return dialect_->as_comparable_text(text + " ELSE '' END");
}

bool AdoptedTable::has_separate_event_no_column() const {
  return maps_field("event_no") && key_ != Columns{mapped_column("event_no").name};
}

/// Returns whether it takes a fingerprint to tell a row from an earlier one with the same key. The event number does
/// that instead if it has a column other than the key, and an UPDATE can read that column as text.
bool AdoptedTable::needs_row_fingerprint() const {
  return !has_separate_event_no_column() || !dialect_->can_read_text_in_update(mapped_column("event_no"));
}

/// Returns SQL for a text that changes when another row takes over the key, and the prefix of that text, which
/// identifies the columns that went into it. Columns that Waybill or the server updates are left out. The delivery
/// table keeps the fingerprint in its column `remark`.
std::pair<std::string, std::string> AdoptedTable::fingerprint_sql_and_prefix() const {
  Columns names;
  const auto add = [&](const std::string& name) {
    const auto writes_it = [&](std::string_view ours) { return maps_field(ours) && mapped_column(ours).name == name; };
    if (!column(name)->auto_updated && std::none_of(kWrittenBackColumns.begin(), kWrittenBackColumns.end(), writes_it))
      names.push_back(name);
  };
  if (has_separate_event_no_column()) {
    add(mapped_column("event_no").name);
  } else {
    if (maps_field("create_time")) add(mapped_column("create_time").name);
    if (!model_.order.empty()) add(model_.order);
    // A pending row whose fingerprint changes is taken for a new event. If the delivery table assigns the ids, that
    // would move an edited row behind later ones, so there the content counts only if nothing else is available.
    if (key_is_id_ || names.empty())
      for (const std::string_view name : {"aggregate_type", "aggregate_id", "event_type", "event_payload"})
        if (maps_field(name)) add(mapped_column(name).name);
  }
  std::string types;
  std::vector<const Column*> columns;
  for (const std::string& name : names) {
    columns.push_back(column(name));
    types += name + column(name)->type + column(name)->collation;
  }
  const std::string front = "row " + short_hash_of(types);
  return {dialect_->fingerprint_sql("'" + front + "'", columns), front};
}

/// Returns the condition that the delivery row `d` belongs to the row `t`, not to an earlier row with its key. Only a
/// pending row can be a new one. The condition also holds where the delivery row can't tell, because it was made under
/// another mapping or for an invalid row.
std::string AdoptedTable::same_row_condition() const {
  const bool is_copy = user_visible_key_ != key_;
  // A writer that repeats an event number means the same event. A key that the database repeats implies nothing.
  const bool key_is_writers_number =
      maps_field("event_no") && !has_separate_event_no_column() && !is_single_integer_key(facts_, key_);
  if (is_copy || key_is_writers_number) return "1 = 1";
  const std::string is_old = "(NOT (" + status_in_condition({&model_.status.pending}) + ") OR ";
  if (!needs_row_fingerprint())
    return is_old + "d.event_no = " + registration_value_sql("event_no") + " OR d.event_no LIKE " +
           table_name_literal_sql(":%") + " OR COALESCE(d.fail_reason, '') LIKE 'column %event_no%')";
  const auto [text, front] = fingerprint_sql_and_prefix();
  return is_old + "COALESCE(d.remark, '') NOT LIKE '" + front + "%' OR d.remark = " + text + ")";
}

// Builds the fragments with which a purge walks the table by ranges of keys: {key_order} lists the key's columns in the
// order of their index, and {key_bound} selects their values in a form that can be bound as a range's end.
void AdoptedTable::build_key_range_fragments() {
  const TableFacts::Index* index = key_.size() == 1 ? nullptr : index_of_key(facts_, key_);
  Columns in_table, values;
  bool has_bounds = true;
  for (const std::string& name : index != nullptr ? index->columns : key_) {
    in_table.push_back(column_value_sql(*column(name)));
    values.push_back(key_is_id_ ? in_table.back() : dialect_->as_parameter(*column(name)));
    has_bounds = has_bounds && can_serve_as_range_bound(*column(name));
  }
  sql_fragments_["key_order"] = list_of(in_table);
  sql_fragments_["key_bound"] = list_of(values);
  if (has_bounds) range_key_columns_ = std::move(in_table);
}

// Builds the fragments that have to do with the key:
// - {keys} lists its columns in `t`, and {key} is the first. {key_name} has them without the alias.
// - {key_text} selects them so that they can be bound to {key_is}, which is `a = ? AND b = ?`. {shown_key} is the key
//   as a text for users, and {has_key} is the condition that it is valid.
// - {key_column} lists the columns of `d` that keep the key, and {kept_key} the values that go there. {key_definition}
//   and {key_constraint} declare those columns.
// - {link} joins `t` and `d`. {lookup} does the same in a statement that gives the delivery table no alias.
// - {up_to} is an upper bound on the key with one parameter, or is empty unless the key is the id.
// - {same} is same_row_condition(), and {generations} is the join that generation_suffix_sql() needs.
void AdoptedTable::build_key_fragments() {
  Columns names, in_table, beside, links, lookups, places, texts;
  for (const std::string& name : key_) {
    const std::string ours =
        key_is_id_ ? "id" : "source_key" + (beside.empty() ? "" : "_" + std::to_string(beside.size() + 1));
    const std::string theirs = column_value_sql(*column(name));
    in_table.push_back(theirs);
    beside.push_back(ours);
    links.push_back("d." + ours + " = " + theirs);
    lookups.push_back(theirs + " = " + dialect_->quoted(model_.delivery_table) + "." + ours);
    names.push_back(dialect_->quoted(name));
    places.push_back(names.back() + " = ?");
    texts.push_back(dialect_->as_parameter(*column(name)));
    if (!key_is_id_)
      sql_fragments_["key_definition"] += ours + " " + column(name)->definition + column(name)->collation +
                                          " NOT NULL" + (key_.size() == 1 ? " UNIQUE" : "") + ",\n    ";
  }
  sql_fragments_.try_emplace("key_definition");
  sql_fragments_["key_constraint"] = key_.size() == 1 ? "" : ",\n    UNIQUE (" + list_of(beside) + ")";
  sql_fragments_["key"] = in_table.front();
  sql_fragments_["keys"] = list_of(in_table);
  sql_fragments_["key_column"] = list_of(beside);
  sql_fragments_["key_is"] = list_of(places, " AND ");
  sql_fragments_["key_text"] = list_of(texts);
  build_key_range_fragments();
  sql_fragments_["key_name"] = key_.size() == 1 ? names.front() : "(" + list_of(names) + ")";
  // Where the ids of `d` are unsigned, a negative key is stored as the same 64 bits, which `| 0` yields. {link} then
  // compares in both directions, so that the database can use the index of either table.
  const bool recast = dialect_->traits().unsigned_ids && has_signed_ids();
  const std::string as_signed = " AS " + std::string(dialect_->traits().integer_type) + ")";
  sql_fragments_["kept_key"] = recast ? render("({key} | 0)") : list_of(in_table);
  sql_fragments_["link"] =
      recast ? render("d.id = {kept_key} AND {key} = CAST(d.id" + as_signed) : list_of(links, " AND ");
  sql_fragments_["lookup"] = recast ? render("{key} = CAST({delivery}.id" + as_signed) : list_of(lookups, " AND ");
  sql_fragments_["up_to"] = key_is_id_ ? " AND " + in_table.front() + " <= ?" : "";
  sql_fragments_["shown_key"] = key_text_sql();
  sql_fragments_["has_key"] = valid_key_condition();
  sql_fragments_["same"] = same_row_condition();
  sql_fragments_["fingerprint"] = fingerprint_sql_and_prefix().first;
  // The column is renamed so that no column in the user's filter becomes ambiguous.
  sql_fragments_["generations"] =
      !is_numbered_by_key_ ? ""
                           : " LEFT JOIN (SELECT value AS waybill_generations FROM waybill_note WHERE name = '" +
                                 KeyReuseDetector::key_ranges_entry_name(model_) + "') AS g ON 1 = 1";
}

}  // namespace waybill::backends
