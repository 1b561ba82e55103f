// What `waybill init` does for an existing table without a status column. It creates a second table (the table of
// copies) and a trigger that copies each new row there, and fits both to the application's table after a migration.
//
// In the SQL, which is mostly in copies.sql, waybill_status is the status of a copy: 0 (pending) and 3 (failed) are the
// unfinished ones. The original row of such a copy may be gone, so no change of the mapping may lose its values. For
// that, a metadata entry (a "note") records which column served each field at the last `init`.

#include "features/adopted/adopted_copies.hpp"
#include "core/internal/notes.hpp"

namespace waybill::backends {
namespace {

void log_if_set(const LogSink& log, LogLevel level, const std::string& text) {
  if (log) log(level, text);
}

}  // namespace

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
