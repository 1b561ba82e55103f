// Implements LogTables, the set of tables that one source follows through a database's log: either the table of its
// mapping, or all tables that match the pattern in the option `tables`.
//
// The "mapping" says which column gives which field of an event. Each table of a pattern is named SCHEMA.TABLE here. A
// source without a pattern has a single table, whose name here is the empty text.

#include "features/log/log_tables.hpp"

#include "common/text_lists.hpp"
#include "sql/dialect.hpp"
#include "waybill/routing.hpp"

namespace waybill::logs {

LogTables::LogTables(backends::Statements& statements, const LogOptions& options, LogTable::ServerTraits server)
    : statements_(statements),
      url_options_(options.url_options),
      model_(options.model),
      server_traits_(server),
      pattern_(options.url_options.text("tables")) {
  schema_ = backends::first_text(statements_.get(server_traits_.current_schema_query)).value_or("");
  if (!pattern_.empty() && pattern_.find('.') == std::string::npos) pattern_.insert(0, schema_ + '.');
  // Throws at once if no table fits the mapping.
  (void)any_table();
}

bool LogTables::matches_pattern(const std::string& name) const {
  return glob_match(pattern_, name) && !name.ends_with(".waybill_log_position") && !is_listed_in("other_tables", name);
}

std::vector<std::string> LogTables::patterns_in_option(const char* option) const {
  std::vector<std::string> patterns = backends::split_at(url_options_.text(option), ",");
  for (std::string& one : patterns)
    if (one.find('.') == std::string::npos) one.insert(0, "*.");
  return patterns;
}

bool LogTables::is_listed_in(const char* option, const std::string& name) const {
  return std::ranges::any_of(patterns_in_option(option), [&](const std::string& one) { return glob_match(one, name); });
}

// The server narrows the list by a LIKE on the table's name alone. matches_pattern() then applies the exact pattern.
std::vector<std::string> LogTables::matching_table_names() {
  if (pattern_.empty()) return {""};
  std::string like = pattern_.substr(pattern_.find('.') + 1);
  std::replace(like.begin(), like.end(), '*', '%');
  std::replace(like.begin(), like.end(), '?', '_');
  std::vector<std::string> all = backends::texts_of(statements_.get(server_traits_.tables_like_query).add(like));
  std::erase_if(all, [&](const std::string& name) { return !matches_pattern(name); });
  if (all.empty()) throw StorageError(ErrorCode::schema, "no table fits tables=" + pattern_);
  std::sort(all.begin(), all.end());
  return all;
}

// Returns the matching tables that are not suspended, and of those only the members, if the server has any of them.
std::vector<std::string> LogTables::names() {
  std::vector<std::string> all = matching_table_names();
  std::erase_if(all, [&](const std::string& name) { return suspended_tables_.contains(name); });
  std::vector<std::string> followed = all;
  std::erase_if(followed, [&](const std::string& name) { return !member_tables_.contains(name); });
  return followed.empty() ? all : followed;
}

std::string LogTables::qualified_name(const std::string& name) {
  const std::string given = name.empty() ? name_or_pattern() : name;
  return given.find('.') == std::string::npos ? schema_ + '.' + given : given;
}

bool LogTables::label_covers(const std::string& label, const std::string& name) {
  return glob_match(qualified_name(label), qualified_name(name));
}

std::string LogTables::current_name_of(const std::string& name) {
  if (pattern_.empty()) return name == qualified_name("") ? "" : name;
  return name.empty() ? former_single_table_ : name;
}

LogTable& LogTables::at(const std::string& name) {
  const auto found = tables_.find(name);
  return found != tables_.end() ? found->second : reload_table(name);
}

// The log may still have rows of a table that has been dropped since. Its definition can't be read any more, so that of
// another matching table is used under its name.
LogTable& LogTables::reload_table(const std::string& name) {
  std::optional<LogTable> table;
  try {
    table.emplace(load_table(name));
  } catch (const StorageError& error) {
    if (error.code() != ErrorCode::schema) throw;
    if (has_table(name)) throw;
    table.emplace(first_table_fitting_mapping()).assume_table_name(name);
  }
  tables_.erase(name);
  return tables_.emplace(name, *std::move(table)).first->second;
}

// One table whose name matches by chance, but whose columns do not fit, must not stop the source for the others.
LogTable LogTables::first_table_fitting_mapping() {
  std::vector<std::string> all = matching_table_names();
  std::stable_partition(all.begin(), all.end(),
                        [&](const std::string& name) { return !suspended_tables_.contains(name); });
  for (const std::string& name : all)
    if (auto table = backends::tolerating({ErrorCode::schema, ErrorCode::denied},
                                          [&] { return std::optional(load_table(name)); }))
      return *std::move(table);
  return load_table(all.front());
}

LogTable LogTables::load_table(const std::string& name) {
  if (name.empty()) return {statements_, model_, server_traits_, {}};
  const std::string schema = name.substr(0, name.find('.'));
  if (!server_traits_.schemas_are_databases) return {statements_, model_, server_traits_, {name, name}};
  return {statements_in(schema), model_, server_traits_, {name, name.substr(schema.size() + 1), schema}};
}

// MySQL's catalogue queries ask about the current database, and a prepared statement stays in the database in which it
// was prepared. So each statement is prepared between two USE statements.
backends::Statements& LogTables::statements_in(const std::string& database) {
  if (database == schema_) return statements_;
  backends::Driver driver = statements_.driver();
  driver.prepare = [&plain = statements_.driver(), database, own = schema_](const std::string& sql) {
    const auto use = [&](const std::string& name) {
      plain.execute("USE " + plain.dialect->quoted(name), "read a table");
    };
    use(database);
    try {
      std::unique_ptr<backends::Statement> statement = plain.prepare(sql);
      use(own);
      return statement;
    } catch (const StorageError&) {
      use(own);
      throw;
    }
  };
  return statements_by_database_.try_emplace(database, std::move(driver)).first->second;
}

bool LogTables::exists(const std::string& label) {
  if (label.find_first_of("*?") != std::string::npos) return true;
  return backends::tolerating({ErrorCode::denied},
                              [&] { return !backends::read_facts(statements_, label).columns.empty(); });
}

}  // namespace waybill::logs
