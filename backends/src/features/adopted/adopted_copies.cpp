// Implements RowCopies, which serves an application's existing table that has no status column. A trigger copies each
// new row to a second table, the table of copies, and Waybill delivers from that one. This file describes the copies,
// checks the trigger, and creates both.
//
// The SQL is in copies.sql, and render() fills its placeholders. There `t` is the application's table (the "original")
// and `c` is the table of copies. Besides the key and the mapped columns, a copy has columns of Waybill's: waybill_id,
// waybill_status (0 pending, 2 succeeded, 3 failed, 4 cancelled), waybill_created and waybill_changed.

#include "features/adopted/adopted_copies.hpp"

#include "core/internal/notes.hpp"
#include "features/adopted/adopted_order.hpp"
#include "features/adopted/adopted_table.hpp"
#include "sql/referenced_rows.hpp"

namespace waybill::backends {
namespace {

constexpr std::size_t kMaxRowsPerCatchUp = 50'000;
/// The error that a writer gets if its row can't be copied. MySQL allows 128 characters, and quotes are not escaped.
constexpr const char* kCopyFailedMessage =
    "Waybill cannot keep this event, because a column that it maps has changed: correct the mapping, and run waybill "
    "init";

void log_if_set(const LogSink& log, LogLevel level, const std::string& text) {
  if (log) log(level, text);
}

}  // namespace

RowCopies::RowCopies(Statements& statements, TableModel model, TableFacts original)
    : statements_(statements.driver()),
      dialect_(*statements.driver().dialect),
      model_(std::move(model)),
      original_facts_(std::move(original)),
      table_(copies_table_name(model_.delivery_table)),
      key_(key_of(original_facts_, model_)),
      copied_columns_(key_) {
  for (const auto& [ours, theirs] : model_.columns)
    if (!is_among(copied_columns_, theirs)) copied_columns_.push_back(theirs);
  build_sql_fragments();
  triggers_sql_ = render("copy_triggers");
}

namespace {

/// Returns the columns by which rows are copied that the trigger has not seen. A key that the writers give says less
/// about their order than their time does.
std::vector<std::string> order_of_copying(Statements& statements, const TableModel& model, const TableFacts& original,
                                          std::vector<std::string> key) {
  if (!model.order.empty())
    key.insert(key.begin(), model.order);
  else if (model.columns.contains("create_time") && !are_keys_generated(statements, original, key))
    key.insert(key.begin(), model.columns.at("create_time"));
  return key;
}

}  // namespace

// Builds the fragments for copies.sql. {copied} lists the copied columns, and {copied_values} converts the values of
// `t` for them. Three fragments are join conditions:
// - {copy_of} finds the copy of a given row, and can use the index of the copies.
// - {original_of} finds the row of a given copy, and can use the index of the original.
// - {newer_copy} finds other copies, under the alias `newer`, with the same key as `c`.
void RowCopies::build_sql_fragments() {
  copies_facts_ = read_facts(statements_, table_);
  for (Column& copy : copies_facts_.columns)
    if (const Column* original = original_facts_.column(copy.name))
      copy.is_copy_of_integer_column = holds_integers(*original);
  const std::vector<std::string> order = order_of_copying(statements_, model_, original_facts_, key_);
  std::vector<std::string> values;
  std::vector<std::string> links;
  std::vector<std::string> back_links;
  std::vector<std::string> index_column_sql;
  std::string definitions;
  for (const std::string& name : copied_columns_) {
    const Column& original = *original_facts_.column(name);
    const Column copy = copy_column_named(name);
    definitions += dialect_.quoted(name) + " " + desired_copy_column(original).definition + ",\n    ";
    values.push_back(value_for_copy(name));
    // The key's columns come first, and only they go into the joins and the index.
    if (values.size() > key_.size()) continue;
    links.push_back("c." + dialect_.quoted(name) + " = " + values.back());
    back_links.push_back(dialect_.matches_copy_condition(original, copy));
    index_column_sql.push_back(dialect_.index_column_sql(copy));
  }
  const auto number = model_.columns.find("event_no");
  const bool finds_number = number != model_.columns.end() && number->second != key_.front();
  // A row with the key of a copy but another event number is a new event, so the joins compare the number too. If
  // either number is NULL, the key alone decides.
  if (finds_number) {
    links.push_back("COALESCE(c." + dialect_.quoted(number->second) + " = " + value_for_copy(number->second) +
                    ", 1 = 1)");
    back_links.push_back(links.back());
  }
  sql_fragments_ = {
      {"copy", table_},
      {"original", dialect_.quoted_table(original_facts_.name)},
      {"definitions", definitions},
      {"copied", join_formatted_columns(copied_columns_, "{name}")},
      {"copied_values", list_of(values)},
      {"keys", join_formatted_columns(key_, "t.{name}")},
      {"keys_downwards", join_formatted_columns(key_, "t.{name} DESC")},
      {"indexed_key", list_of(index_column_sql)},
      {"copy_key", join_formatted_columns(key_, "{name}")},
      {"copy_key_values", join_formatted_columns(key_, "c.{name}")},
      {"copy_of", list_of(links, " AND ")},
      {"original_of", list_of(back_links, " AND ")},
      {"newer_copy", join_formatted_columns(key_, "newer.{name} = c.{name}", " AND ")},
      {"copy_order", join_formatted_columns(order, "t.{name}")},
      {"filter",
       model_.filter.empty() ? "1 = 1" : "(" + dialect_.normalized_filter_sql(original_facts_, model_.filter) + ")"},
  };
  sql_fragments_["number_index"] =
      finds_number
          ? render("copy_number_index", {{"number", dialect_.index_column_sql(copy_column_named(number->second))}})
          : "";
  build_trigger_fragments();
}

// Builds {copying}, the INSERT that the trigger runs, and {trigger}, its name. The name ends in a hash of the INSERT,
// so a trigger that was made for other columns or another filter is recognised by its name alone.
void RowCopies::build_trigger_fragments() {
  const char* const statement = model_.filter.empty() ? "copy_new_row" : "copy_new_row_if";
  PlaceholderValues names{{"copied_values", join_formatted_columns(copied_columns_, "t.{name}")},
                          {"new_values", join_formatted_columns(copied_columns_, "NEW.{name}")},
                          {"is_new", join_formatted_columns(key_, "t.{name} = NEW.{name}", " AND ")}};
  sql_fragments_["trigger"] = table_ + "_" + short_hash_of(render(statement, names));
  // A trigger that read its row from the table would fail every INSERT once the table has another name. So the row is
  // built from NEW instead, with all the columns that the copy and the filter need.
  if (!dialect_.traits().triggers_follow_renames) {
    std::vector<std::string> needed = copied_columns_;
    for (const Column& column : original_facts_.columns)
      if (!is_among(copied_columns_, column.name) && sql_mentions_name(model_.filter, column.name))
        needed.push_back(column.name);
    names["original"] = "(SELECT " + join_formatted_columns(needed, "NEW.{name} AS {name}") + ")";
    names["is_new"] = "1 = 1";
  }
  sql_fragments_["copying"] = render(statement, names);
  sql_fragments_["variables"] = join_formatted_columns(copied_columns_, "waybill_row.{name}");
  sql_fragments_["lacks_replicated_rows"] = render("copy_lacks_replicated_rows");
  sql_fragments_["cure"] = kCopyFailedMessage;
}

// Returns the dialect's query `name` with the fragments filled in, or an empty text if the dialect has no such query.
// An entry of `more` overrides the fragment of the same name.
std::string RowCopies::render(std::string_view name, PlaceholderValues more) const {
  more.insert(sql_fragments_.begin(), sql_fragments_.end());
  return expand_placeholders(statements_.driver().text(name), more);
}

// Repeats `form` for each column, with its quoted name in place of {name}, as in `t."a" DESC, t."b" DESC`.
std::string RowCopies::join_formatted_columns(const std::vector<std::string>& names, const char* form,
                                              const char* separator) const {
  std::vector<std::string> parts;
  parts.reserve(names.size());
  for (const std::string& name : names) parts.push_back(expand_placeholders(form, {{"name", dialect_.quoted(name)}}));
  return list_of(parts, separator);
}

// Returns whether Waybill's SQL calculates with the column, as a time or a count, so that its copy can't be a text.
bool RowCopies::is_used_in_calculations(const Column& original) const {
  return std::any_of(model_.columns.begin(), model_.columns.end(), [&](const auto& one) {
    const auto& [field, name] = one;
    return name == original.name && (is_time_field(field) || (is_integer_field(field) && field != "event_version"));
  });
}

RowCopies::Column RowCopies::copy_column_named(const std::string& name) const {
  const Column* there = copies_facts_.column(name);
  return there != nullptr ? *there : desired_copy_column(*original_facts_.column(name));
}

// Returns whether the column's copy may refuse values that the original accepts. A copy whose type merely differs from
// the one that it would get today is fine, since changing the type rewrites the table while writers wait.
bool RowCopies::is_copy_column_too_narrow(const Column& original) const {
  const Column* copy = copies_facts_.column(original.name);
  if (copy == nullptr || !dialect_.traits().enforces_types) return false;
  const auto has_type_of = [&](const Column& other) {
    return copy->type == other.type || copy->type.starts_with(other.type + "(");  // MariaDB says bigint(20).
  };
  if (has_type_of(desired_copy_column(original))) return false;
  if (copy->definition == original.definition && copy->collation == original.collation) return false;
  if (is_used_in_calculations(original)) return true;
  if (has_type_of(dialect_.copy_column_for({}, false)))
    return dialect_.may_hold_bytes(original);  // The copy is a text.
  const bool takes_any_bytes = dialect_.may_hold_bytes(*copy) && has_type_of(dialect_.copy_column_for(*copy, false));
  return !takes_any_bytes && !has_type_of(dialect_.copy_column_for(original, true));
}

// Returns the mapping under which the table of copies is delivered from like any table with a status. It keeps the
// user's columns, and adds Waybill's for the id, the status and the times. The key, the order and the filter are
// dropped, because they were applied when the rows were copied.
TableModel RowCopies::model() const {
  TableModel model = model_;
  const bool has_times = std::any_of(kTimeColumns.begin(), kTimeColumns.end(),
                                     [&](std::string_view name) { return model.columns.contains(std::string(name)); });
  if (!has_times && !has_time_in_json(model)) model.time_zone = "+00:00";
  if (model.time_zone == "+00:00") model.columns.emplace("create_time", "waybill_created");
  model.columns.emplace("update_time", "waybill_changed");
  model.columns["id"] = "waybill_id";
  model.columns["publish_status"] = "waybill_status";
  // The lists are: pending, in progress, retrying, succeeded, failed and cancelled.
  model.status = {{"0"}, {}, {}, {"2"}, {"3"}, {"4"}, false};
  model.key.clear();
  model.order.clear();
  model.filter.clear();
  return model;
}

std::string RowCopies::copy_all_rows_sql(bool as_delivered) const {
  return render("copy_rows", {{"status", as_delivered ? "2" : "0"}, {"limit", ""}});
}

std::vector<RowCopies::Trigger> RowCopies::triggers() {
  // The query's columns are the members of Trigger. Only names of the form TABLE_HASH that {trigger} has are kept.
  std::vector<Trigger> found =
      rows_of(statements_.get(triggers_sql_).add(original_facts_.name), [](const Statement& row) {
        return Trigger{std::string(row.text(0)), row.integer(1) != 0, row.integer(2) != 0};
      });
  const std::size_t size = sql_fragments_.at("trigger").size();
  std::erase_if(found,
                [&](const Trigger& one) { return one.name.size() != size || !one.name.starts_with(table_ + "_"); });
  return found;
}

bool RowCopies::has_active_copy_trigger(const std::vector<Trigger>& all) const {
  return std::any_of(all.begin(), all.end(),
                     [&](const Trigger& one) { return one.is_enabled && one.name == sql_fragments_.at("trigger"); });
}

void RowCopies::require_current_trigger() {
  const std::vector<Trigger> all = triggers();
  if (!has_active_copy_trigger(all) &&
      std::any_of(all.begin(), all.end(), [](const Trigger& one) { return one.is_enabled; }))
    refuse_table(model_, "its rows are copied by a trigger for another mapping or filter; renew it with `waybill init`",
                 SchemaFault::outdated);
}

Finding RowCopies::missing_trigger_finding() const {
  return {Finding::Level::warning, "trigger",
          "table '" + original_facts_.name +
              "' has no trigger that copies its rows, so each search for new rows reads the whole "
              "table, and misses a row that was deleted before or has the key of a deleted one",
          std::string(dialect_.traits().trigger_advice)};
}

Finding RowCopies::health_finding(std::int64_t among) {
  if (!has_active_copy_trigger(triggers())) return missing_trigger_finding();
  // Both tables may have changed since this connection was opened.
  const TableFacts now = read_facts(statements_, original_facts_.name);
  RowCopies current(statements_, with_actual_column_names(now, model_), now);
  for (const std::string& name : current.copied_columns_)
    if (current.is_copy_column_too_narrow(*now.column(name)))
      return {Finding::Level::warning, "trigger",
              "column " + name + " of table '" + now.name + "' is " + now.column(name)->definition +
                  ", but its copy in " + table_ + " is " + current.copy_column_named(name).definition +
                  ": an INSERT whose value does not fit the copy fails",
              "run `waybill init`, which alters the copy"};
  const auto count = statements_.prepare(current.render("copy_missed_rows"));
  const std::int64_t missed = first_integer(count->add(among)).value_or(0);
  if (missed == 0)
    return {Finding::Level::ok, "trigger", sql_fragments_.at("trigger") + " copies new rows to " + table_, {}};
  return {Finding::Level::warning, "trigger",
          "table '" + now.name +
              "' has rows that are not delivered, because its trigger did not run for them (at least " +
              std::to_string(missed) + "); replication and imports can bypass triggers",
          "run `waybill init`, which copies them; for rows that keep coming that way, drop the trigger " +
              sql_fragments_.at("trigger") + ", and relays compare the tables"};
}

void RowCopies::copy_rows_unless_triggered() {
  if (const auto now = std::chrono::steady_clock::now(); now >= next_trigger_check_) {
    had_copy_trigger_ = has_active_copy_trigger(triggers());
    next_trigger_check_ = now + dialect_.traits().trigger_check_interval;
  }
  if (had_copy_trigger_) return;
  if (catch_up_sql_.empty())
    catch_up_sql_ = render("copy_rows", {{"status", "0"}, {"limit", " LIMIT " + std::to_string(kMaxRowsPerCatchUp)}});
  statements_.get(catch_up_sql_).run();
}

// Locks the originals of these copies without waiting, and returns the copies whose originals another transaction
// holds. Those are the ones that a plain SELECT finds and one with SKIP LOCKED does not.
std::set<std::int64_t> RowCopies::try_lock_originals(std::span<const std::int64_t> ids) {
  std::set<std::int64_t> locked;
  if (statements_.driver().text("copy_with_original").empty()) return locked;  // The database has no row locks.
  if (select_with_original_sql_.empty()) {
    select_with_original_sql_ = render("copy_with_original", {{"locking", ""}});
    lock_originals_sql_ = render("copy_with_original", {{"locking", " FOR UPDATE SKIP LOCKED"}});
  }
  in_parts(ids, [&](std::span<const std::int64_t> part) {
    const auto among = [&](const std::string& text) {
      return integers(statements_.get_list(text, part.size()).add_list(part));
    };
    for (const std::int64_t id : among(select_with_original_sql_)) locked.insert(id);
    for (const std::int64_t id : among(lock_originals_sql_)) locked.erase(id);
  });
  return locked;
}

std::string RowCopies::value_for_copy(const std::string& name) const {
  return dialect_.as_copy_column_value(dialect_.column_value_sql(*original_facts_.column(name)),
                                       copy_column_named(name));
}

std::string RowCopies::change_sql(bool all) const {
  std::vector<std::string> differences;
  for (const auto& [field, name] : model_.columns)
    if (all || contains(field, "next_retry_time") || contains(field, detail::kDelayField))
      differences.push_back(render("copy_differs", {{"name", dialect_.quoted(name)}, {"value", value_for_copy(name)}}));
  return render("copy_change", {{"differs", differences.empty() ? "1 = 0" : list_of(differences, " OR ")}});
}

void RowCopies::copy_again(std::span<const std::int64_t> ids) {
  if (copy_again_sql_.empty()) {
    std::vector<std::string> assignments;
    for (const std::string& name : copied_columns_)
      assignments.push_back((dialect_.traits().qualified_assignments ? "c." : "") + dialect_.quoted(name) + " = " +
                            value_for_copy(name));
    copy_again_sql_ = render("copy_again", {{"assignments", list_of(assignments)}});
  }
  statements_.run_for_ids(copy_again_sql_, ids);
}

void RowCopies::cancel(std::span<const std::int64_t> ids) {
  if (cancel_sql_.empty()) cancel_sql_ = render("copy_cancel");
  statements_.run_for_ids(cancel_sql_, ids);
}

std::string RowCopies::referenced_original_condition() {
  const std::string referenced = referenced_condition(statements_, original_facts_.name);
  if (referenced.empty()) return {};
  // The last `waybill_id` is that of the copy at hand, so only its own original is looked up.
  return "EXISTS (SELECT 1 FROM (SELECT c.waybill_id AS waybill_kept FROM " + table_ + " AS c JOIN (SELECT * FROM " +
         sql_fragments_.at("original") + " WHERE " + referenced + ") AS t ON " + sql_fragments_.at("original_of") +
         ") AS kept WHERE waybill_kept = waybill_id)";
}

void RowCopies::remove_originals(std::span<const std::int64_t> ids) {
  if (remove_sql_.empty()) remove_sql_ = render("copy_remove_originals");
  statements_.run_for_ids(remove_sql_, ids);
}

// ---------------------------------------------------------------------------------------------------------------------
// What `waybill init` does for an existing table without a status column. It creates a second table (the table of
// copies) and a trigger that copies each new row there, and fits both to the application's table after a migration.
//
// In the SQL, which is mostly in copies.sql, waybill_status is the status of a copy: 0 (pending) and 3 (failed) are the
// unfinished ones. The original row of such a copy may be gone, so no change of the mapping may lose its values. For
// that, a note records which column served each field at the last `init`.

// Existing rows are copied before the trigger is created, so that they come first and no writer waits for them. The
// trigger does not explain its errors here, since tools that run scripts would split its body at each semicolon.
std::vector<std::string> RowCopies::creation_script() const {
  std::vector<std::string> statements{render("create_copy_table"),    copy_all_rows_sql(model_.skip_existing),
                                      render("create_copy_function"), render("drop_stray_trigger"),
                                      render("create_copy_trigger"),  copy_all_rows_sql(false)};
  std::erase(statements, "");
  return statements;
}

void RowCopies::execute(const std::string& sql, const std::string& doing) {
  if (!sql.empty()) statements_.driver().execute(sql, doing);
}

// Creates or alters the table of copies, copies the rows that have no copy, and renews the trigger. If the trigger is
// new, a second pass copies the rows that were inserted before it existed. Last, unfinished copies get their values for
// new or changed columns: from their original rows, or failing that from the field's former column.
void RowCopies::create_or_update(bool is_first, const LogSink& log) {
  std::vector<std::string> changed;
  std::vector<MovedField> moves;
  if (copies_facts_.columns.empty()) {
    execute(render("create_copy_table"), "create table " + table_);
  } else {
    moves = moved_fields();
    changed = add_or_rename_columns(moves, log);
    for (std::string& name : widen_columns(log)) changed.push_back(std::move(name));
    if (model_.skip_existing && !is_first && first_integer(*statements_.prepare(render("copy_any_pending"))))
      log_if_set(log, LogLevel::warning,
                 "existing=skip holds only at the first `init`, so the pending events of table '" +
                     original_facts_.name +
                     "' will be delivered; if they were sent already, `waybill cancel --status pending` gives them up");
  }
  const std::string doing = "copy the rows of '" + original_facts_.name + "'";
  execute(copy_all_rows_sql(is_first && model_.skip_existing), doing);
  if (renew_trigger(!changed.empty(), log)) execute(copy_all_rows_sql(false), doing);
  for (const MovedField& move : moves)
    if (!is_among(changed, move.to_column)) changed.push_back(move.to_column);
  for (const std::string& name : changed) {
    const std::string value = dialect_.as_copy_column_value(dialect_.column_value_sql(*original_facts_.column(name)),
                                                            copy_column_named(name));
    execute(render("copy_fill_column", {{"column", dialect_.quoted(name)}, {"value", value}}), doing);
  }
  for (const MovedField& move : moves) copy_moved_field_values(move);
  notes::kCopiedFields.with_name(field_map_entry_name()).write(statements_, field_map_entry_text());
}

std::string RowCopies::field_map_entry_name() const {
  return statements_.driver().kept_name(notes::named(notes::kCopiedFields, table_));
}

// Returns what the note records. The parts of the key count as the fields "key 1", "key 2" and so on.
std::map<std::string, std::string> RowCopies::columns_by_field() const {
  const std::string prefix = json_container_key("");
  std::map<std::string, std::string> columns;
  for (const auto& [field, column] : model_.columns)
    columns[field.substr(field.starts_with(prefix) ? prefix.size() : 0)] = column;
  for (std::size_t at = 0; at < key_.size(); ++at) columns["key " + std::to_string(at + 1)] = key_[at];
  return columns;
}

std::string RowCopies::field_map_entry_text() const {
  std::vector<std::string> lines;
  for (const auto& [field, column] : columns_by_field()) lines.push_back(field + "\t" + column);
  return list_of(lines, "\n");
}

std::vector<std::string> RowCopies::lacking_columns() const {
  std::vector<std::string> lacking = copied_columns_;
  std::erase_if(lacking, [&](const std::string& name) { return copies_facts_.column(name) != nullptr; });
  return lacking;
}

bool RowCopies::has_unfinished_values(const std::string& column) {
  const std::string select = "SELECT 1 FROM " + table_ + " WHERE waybill_status IN (0, 3) AND " +
                             dialect_.quoted(column) + " IS NOT NULL LIMIT 1";
  return first_integer(*statements_.driver().prepare(select)).has_value();
}

// Compares the note, which has a line `FIELD<tab>COLUMN` for each field, with the present mapping, and returns the
// fields that have another column now.
std::vector<RowCopies::MovedField> RowCopies::moved_fields() {
  const std::optional<std::string> note = notes::kCopiedFields.with_name(field_map_entry_name()).find(statements_);
  if (!note) return infer_moved_fields();
  const std::map<std::string, std::string> now = columns_by_field();
  std::vector<MovedField> moves;
  for (const std::string& line : split_at(*note, "\n")) {
    const std::size_t tab = line.find('\t');
    const auto field = now.find(line.substr(0, tab));
    const Column* from = copies_facts_.column(line.substr(tab + 1));
    if (field != now.end() && from != nullptr && from != copies_facts_.column(field->second))
      moves.push_back({from->name, field->second});
  }
  // Refuse a chain of renames, such as `b` to `c` and then `a` to `b`. The copies' column `b` still has the values of
  // the former `b`, which unfinished events would deliver as those of `a`.
  for (const MovedField& move : moves) {
    const Column* taken = copies_facts_.column(move.to_column);
    const auto leaves_it = [&](const MovedField& other) { return copies_facts_.column(other.from_column) == taken; };
    if (original_facts_.column(move.from_column) == nullptr && std::any_of(moves.begin(), moves.end(), leaves_it) &&
        has_unfinished_values(move.to_column))
      refuse_table(model_, "its column " + move.from_column + " now has the name " + move.to_column +
                               ", which another mapped column had. Nothing was changed; rename those columns in " +
                               table_ + " as in your table, delete the note '" + field_map_entry_name() +
                               "' from waybill_note, and run `waybill init` again");
  }
  return moves;
}

// Guesses the renames for a table of copies without the note. A rename shows as a column that the application's table
// has lost, beside one that the copies lack. Both lists are in the order of the mapping's fields, so if they are
// equally long, they are paired by position.
std::vector<RowCopies::MovedField> RowCopies::infer_moved_fields() {
  const std::vector<std::string> lacking = lacking_columns();
  std::vector<std::string> lost;
  for (const Column& copy : copies_facts_.columns)
    if (!copy.name.starts_with("waybill_") && original_facts_.column(copy.name) == nullptr) lost.push_back(copy.name);
  std::vector<MovedField> moves;
  for (std::size_t at = 0; at < lost.size() && !lacking.empty(); ++at) {
    if (lost.size() == lacking.size())
      moves.push_back({lost[at], lacking[at]});
    else if (has_unfinished_values(lost[at]))
      refuse_table(model_, "unfinished events have values in the column " + lost[at] + " of " + table_ +
                               ", and waybill can't tell whether that is now " + list_of(lacking, " or ") +
                               ". Nothing was changed; rename or drop that column of " + table_ +
                               " as in your table, and run `waybill init` again");
  }
  return moves;
}

std::vector<std::string> RowCopies::add_or_rename_columns(const std::vector<MovedField>& moves, const LogSink& log) {
  const std::vector<std::string> lacking = lacking_columns();
  for (const std::string& name : lacking) {
    // A column that is shared with other fields is renamed only if they all follow it.
    const auto renamed = std::find_if(moves.begin(), moves.end(), [&](const MovedField& move) {
      const auto parts = [&](const MovedField& other) {
        return other.from_column == move.from_column && other.to_column != name;
      };
      return move.to_column == name && original_facts_.column(move.from_column) == nullptr &&
             std::none_of(moves.begin(), moves.end(), parts);
    });
    if (renamed == moves.end()) {
      execute("ALTER TABLE " + table_ + " ADD " + dialect_.quoted(name) + " " + copy_column_named(name).definition,
              "add a column to " + table_);
      continue;
    }
    execute("ALTER TABLE " + table_ + " RENAME COLUMN " + dialect_.quoted(renamed->from_column) + " TO " +
                dialect_.quoted(name),
            "rename a column of " + table_);
    log_if_set(log, LogLevel::info, "renamed the column " + renamed->from_column + " of " + table_ + " to " + name);
  }
  if (!lacking.empty()) build_sql_fragments();
  return lacking;
}

// A field that has moved to another column keeps its old value in the unfinished copies that have got no new one.
void RowCopies::copy_moved_field_values(const MovedField& move) {
  const Column* from = copies_facts_.column(move.from_column);
  const Column to = copy_column_named(move.to_column);
  if (from == nullptr || holds_times(*from) != holds_times(to)) return;
  const std::string old_value = dialect_.quoted(from->name);
  const std::string column = dialect_.quoted(to.name);
  const bool fits = from->type == to.type || !dialect_.traits().enforces_types;
  execute("UPDATE " + table_ + " SET " + column + " = " +
              (fits ? old_value : dialect_.as_copy_column_value(dialect_.text_of(old_value), to)) +
              " WHERE waybill_status IN (0, 3) AND " + column + " IS NULL",
          "keep the values of a column of " + table_);
}

std::vector<std::string> RowCopies::widen_columns(const LogSink& log) {
  std::vector<std::string> outgrown = copied_columns_;
  std::erase_if(outgrown,
                [&](const std::string& name) { return !is_copy_column_too_narrow(*original_facts_.column(name)); });
  for (const std::string& name : outgrown) {
    const std::string column = dialect_.quoted(name);
    const std::string doing = "change the type of a column of " + table_;
    const Column wanted = desired_copy_column(*original_facts_.column(name));
    // A time can't be converted to a number whose unit is unknown, nor back, although it can become a text. So the
    // values are cleared, and create_or_update() reads those of unfinished copies again from the originals.
    if (holds_times(wanted) != holds_times(copy_column_named(name)) &&
        wanted.type != dialect_.copy_column_for({}, false).type)
      execute("UPDATE " + table_ + " SET " + column + " = NULL", doing);
    const auto index_column_sql = [&](const std::string& one) {
      return dialect_.index_column_sql(one == name ? wanted : copy_column_named(one));
    };
    std::vector<std::string> key;
    std::transform(key_.begin(), key_.end(), std::back_inserter(key), index_column_sql);
    const bool is_indexed_number = std::any_of(
        copies_facts_.indexes.begin(), copies_facts_.indexes.end(),
        [&](const auto& index) { return index.name == "idx_number" && index.columns == std::vector{name}; });
    execute(
        render("copy_change_column",
               {{"column", column},
                {"type", wanted.definition},
                {"converted", dialect_.as_copy_column_value(dialect_.text_of(column), wanted)},
                {"indexed_key", list_of(key)},
                {"changed_number_index",
                 is_indexed_number ? render("copy_number_index_changed", {{"number", index_column_sql(name)}}) : ""}}),
        doing);
    log_if_set(log, LogLevel::info, "changed the column " + name + " of " + table_ + " to " + wanted.type);
    build_sql_fragments();
  }
  return outgrown;
}

// The old trigger is dropped last: a row may be copied twice meanwhile, but none is missed.
bool RowCopies::renew_trigger(bool columns_changed, const LogSink& log) {
  const std::string name = sql_fragments_.at("trigger");
  std::vector<Trigger> old = triggers();
  const auto ours = std::find_if(old.begin(), old.end(), [&](const Trigger& one) { return one.name == name; });
  const bool is_missing = ours == old.end() || !ours->is_enabled;
  try {
    if (is_missing || columns_changed || !ours->is_up_to_date)
      execute(render("create_copy_function"), is_missing ? "create a trigger" : "renew the function of a trigger");
    if (is_missing) {
      const std::string explained = statements_.driver().is_script ? "" : render("copy_new_row_explained");
      execute(render("drop_stray_trigger"), "create a trigger");
      execute(render("create_copy_trigger",
                     explained.empty() ? PlaceholderValues{} : PlaceholderValues{{"copying", explained}}),
              "create a trigger");
      log_if_set(log, LogLevel::info,
                 "table '" + original_facts_.name + "' has no status, so the new trigger " + name +
                     " copies each row that is inserted to " + table_);
    }
  } catch (const StorageError& error) {
    if (!dialect_.traits().triggers_need_privilege || error.code() != ErrorCode::denied) throw;
    const Finding missing = missing_trigger_finding();
    log_if_set(log, LogLevel::warning,
               is_missing ? missing.detail + "; " + error.what() + "; " + missing.advice
                          : std::string(error.what()) + "; run `waybill init` as the owner of the function " + name);
  }
  for (const Trigger& other : old) {
    if (other.name == name) continue;
    execute(dialect_.drop_trigger_sql(other.name), "drop a trigger");
    log_if_set(log, LogLevel::info,
               "dropped the trigger " + other.name + " of table '" + original_facts_.name +
                   "', which was for another mapping");
  }
  return is_missing;
}

}  // namespace waybill::backends
