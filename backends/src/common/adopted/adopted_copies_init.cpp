// What `init` does for a table without a status: it creates the table of copies and the trigger, and fits both to the
// user's table after a migration.

#include "common/adopted/adopted_copies.hpp"

namespace waybill::backends {
namespace {

void tell(const LogSink& log, LogLevel level, const std::string& text) {
  if (log) log(level, text);
}

}  // namespace

// Existing rows are copied before the trigger is created, so that they come first and no writer waits for them. The
// trigger does not explain its errors here, since tools that run scripts would split its body at each semicolon.
std::vector<std::string> RowCopies::script() const {
  std::vector<std::string> statements{render("create_copy_table"),    copy_all(model_.skip_existing),
                                      render("create_copy_function"), render("drop_stray_trigger"),
                                      render("create_copy_trigger"),  copy_all(false)};
  std::erase(statements, "");
  return statements;
}

void RowCopies::execute(const std::string& sql, const std::string& doing) {
  if (!sql.empty()) statements_.driver().execute(sql, doing);
}

void RowCopies::create(bool is_first, const LogSink& log) {
  std::vector<std::string> changed;
  if (facts_.columns.empty()) {
    execute(render("create_copy_table"), "create table " + table_);
  } else {
    changed = add_or_rename_columns(log);
    for (std::string& name : widen_columns(log)) changed.push_back(std::move(name));
    if (model_.skip_existing && !is_first && first_integer(*statements_.prepare(render("copy_any_pending"))))
      tell(log, LogLevel::warning,
           "existing=skip holds only at the first `init`, so the pending events of table '" + original_.name +
               "' will be delivered; if they were sent already, `waybill cancel --status pending` gives them up");
  }
  const std::string doing = "copy the rows of '" + original_.name + "'";
  execute(copy_all(is_first && model_.skip_existing), doing);
  if (renew_trigger(!changed.empty(), log)) execute(copy_all(false), doing);
  for (const std::string& name : changed) {
    const std::string value = dialect_.as_copy(dialect_.in_row(*original_.column(name)), copy_named(name));
    execute(render("copy_fill_column", {{"column", dialect_.quoted(name)}, {"value", value}}), doing);
  }
}

// The originals of unfinished copies may be gone, so a renamed column must keep its values. No catalogue records a
// rename: it shows as a column that the user's table has lost, beside one that the copies lack.
std::vector<std::string> RowCopies::add_or_rename_columns(const LogSink& log) {
  std::vector<std::string> lacking = copied_;
  std::erase_if(lacking, [&](const std::string& name) { return facts_.column(name) != nullptr; });
  if (lacking.empty()) return lacking;
  std::vector<std::string> lost;
  for (const Column& copy : facts_.columns)
    if (!copy.name.starts_with("waybill_") && original_.column(copy.name) == nullptr) lost.push_back(copy.name);
  for (std::size_t at = 0; at < lacking.size(); ++at) {
    const std::string name = dialect_.quoted(lacking[at]);
    if (lost.size() != lacking.size()) {
      execute("ALTER TABLE " + table_ + " ADD " + name + " " + copy_named(lacking[at]).definition,
              "add a column to " + table_);
      continue;
    }
    // Both lists are in the order of the mapping's fields.
    execute("ALTER TABLE " + table_ + " RENAME COLUMN " + dialect_.quoted(lost[at]) + " TO " + name,
            "rename a column of " + table_);
    tell(log, LogLevel::info, "renamed the column " + lost[at] + " of " + table_ + " to " + lacking[at]);
  }
  describe();
  return lacking;
}

std::vector<std::string> RowCopies::widen_columns(const LogSink& log) {
  std::vector<std::string> outgrown = copied_;
  std::erase_if(outgrown, [&](const std::string& name) { return !has_outgrown_copy(*original_.column(name)); });
  for (const std::string& name : outgrown) {
    const std::string column = dialect_.quoted(name);
    const std::string doing = "change the type of a column of " + table_;
    const Column wanted = wanted_copy(*original_.column(name));
    // No time converts to a count of unknown unit, nor back. Those values are read again from the originals.
    if (holds_times(wanted) != holds_times(copy_named(name)) && wanted.type != dialect_.copy_of({}, false).type)
      execute("UPDATE " + table_ + " SET " + column + " = NULL", doing);
    const auto indexed = [&](const std::string& one) {
      return dialect_.indexed(one == name ? wanted : copy_named(one));
    };
    std::vector<std::string> key;
    std::transform(key_.begin(), key_.end(), std::back_inserter(key), indexed);
    const bool is_indexed_number = std::any_of(facts_.indexes.begin(), facts_.indexes.end(), [&](const auto& index) {
      return index.name == "idx_number" && index.columns == std::vector{name};
    });
    execute(render("copy_change_column",
                   {{"column", column},
                    {"type", wanted.definition},
                    {"converted", dialect_.as_copy(dialect_.text_of(column), wanted)},
                    {"indexed_key", list_of(key)},
                    {"changed_number_index",
                     is_indexed_number ? render("copy_number_index_changed", {{"number", indexed(name)}}) : ""}}),
            doing);
    tell(log, LogLevel::info, "changed the column " + name + " of " + table_ + " to " + wanted.type);
    describe();
  }
  return outgrown;
}

// The old trigger is dropped last: a row may be copied twice meanwhile, but none is missed.
bool RowCopies::renew_trigger(bool columns_changed, const LogSink& log) {
  const std::string name = parts_.at("trigger");
  std::vector<Trigger> old = triggers();
  const auto ours = std::find_if(old.begin(), old.end(), [&](const Trigger& one) { return one.name == name; });
  const bool is_missing = ours == old.end() || !ours->runs;
  try {
    if (is_missing || columns_changed || !ours->is_up_to_date)
      execute(render("create_copy_function"), is_missing ? "create a trigger" : "renew the function of a trigger");
    if (is_missing) {
      const std::string explained = render("copy_new_row_explained");
      execute(render("drop_stray_trigger"), "create a trigger");
      execute(render("create_copy_trigger", explained.empty() ? Names{} : Names{{"copying", explained}}),
              "create a trigger");
      tell(log, LogLevel::info,
           "table '" + original_.name + "' has no status, so the new trigger " + name +
               " copies each row that is inserted to " + table_);
    }
  } catch (const StorageError& error) {
    if (!dialect_.traits().triggers_need_privilege || error.code() != ErrorCode::denied) throw;
    const Finding missing = missing_trigger();
    tell(log, LogLevel::warning,
         is_missing ? missing.detail + "; " + error.what() + "; " + missing.advice
                    : std::string(error.what()) + "; run `waybill init` as the owner of the function " + name);
  }
  for (const Trigger& other : old) {
    if (other.name == name) continue;
    execute(dialect_.drop_trigger(other.name), "drop a trigger");
    tell(log, LogLevel::info,
         "dropped the trigger " + other.name + " of table '" + original_.name + "', which was for another mapping");
  }
  return is_missing;
}

}  // namespace waybill::backends
