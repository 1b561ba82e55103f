// Finds the row from which an event was made in its table again, to see whether a delayed event was cancelled or
// rescheduled, or to delete a delivered row. The event carries a "reference" for this: a text with the row's table, key
// and fingerprint.

#include "features/log/row_lookup.hpp"

#include "common/text_lists.hpp"
#include "sql/dialect.hpp"
#include "sql/referenced_rows.hpp"
#include "sql/remote/remote_locks.hpp"

namespace waybill::logs {
namespace {

/// An UPDATE reads the clock before it reaches the row, so one that has found the event not yet due gets this long.
constexpr Duration kUpdateGrace = std::chrono::milliseconds{100};

/// The parts of a reference that a lookup needs. They point into its text, which has one of these forms:
/// - `SOURCE due[%%HOME] FINGERPRINT TABLE KEY…` for an event that was due when it was read;
/// - `SOURCE delayed FINGERPRINT/DUE/WRITTEN[/FILE][%%HOME] TABLE KEY…` for a delayed one.
///
/// The fingerprint is a hash of the row, which tells it from a later row with the same key. DUE, WRITTEN and FILE are
/// the members of DelayedRowInfo, and together make up `delay_info_text`. HOME is LogEvent::home, the namespace of the
/// event's number. The table and each part of the key are encoded by encode_word().
struct RowReference {
  std::size_t index;  ///< Its place among those that were asked for.
  std::string_view fingerprint;
  std::string_view key;
  std::string_view delay_info_text{};
};
using RowReferences = std::vector<RowReference>;

/// Calls `work` for each table that is still there, with a limited number of its references at a time.
void for_each_table(LogTables& tables, std::span<const std::string> texts,
                    const std::function<void(LogTable&, RowReferences)>& work) {
  std::map<std::string, RowReferences> by_table;
  for (std::size_t index = 0; index < texts.size(); ++index) {
    std::string_view words = texts[index];
    detail::cut_word(words), detail::cut_word(words);
    std::string_view facts = detail::cut_word(words);
    facts = facts.substr(0, facts.find(LogRow::kHome));
    const std::string_view fingerprint = detail::cut_word(facts, '/');
    const std::string name = decode_word(detail::cut_word(words)).value_or("");
    by_table[name].push_back({index, fingerprint, words, facts});
  }
  const std::vector<std::string> present = tables.matching_table_names();
  for (auto& [name, references] : by_table) {
    const std::string now = tables.current_name_of(name);
    if (!std::binary_search(present.begin(), present.end(), now)) continue;
    LogTable table = tables.at(now);
    if (now != name) table.assume_table_name(name);  // The name is a part of each fingerprint.
    const auto has_other_key = [&](const RowReference& one) {
      return detail::split_at(' ', one.key).size() != table.key_columns().size();
    };
    std::erase_if(references, has_other_key);
    backends::in_parts(references, [&](auto part) { work(table, {part.begin(), part.end()}); });
  }
}

/// A prepared statement of the form `PREFIX WHERE (key columns) IN (the references' keys) END`, with its parameters.
class KeyedStatement {
 public:
  KeyedStatement(const LogTable& table, const std::string& sql_prefix, const RowReferences& references,
                 std::string_view end = {}) {
    const backends::Driver& driver = table.statements().driver();
    std::vector<std::string> names;
    std::vector<std::string> places;
    for (const std::string& name : table.key_columns()) {
      names.push_back(driver.dialect->quoted(name));
      places.push_back(table.server_traits().typed_parameter_sql(*table.facts().column(name)));
    }
    const std::vector<std::string> rows(references.size(), "(" + backends::list_of(places) + ")");
    statement_ = driver.prepare(sql_prefix + " WHERE (" + backends::list_of(names) + ") IN (" +
                                backends::list_of(rows) + ")" + std::string(end));
    for (RowReference one : references)
      for (const std::string& name : table.key_columns())
        parameters_.push_back(
            table.as_parameter(*table.facts().column(name), decode_word(detail::cut_word(one.key)).value_or("")));
    for (const std::string& one : parameters_) statement_->add(one);
  }

  backends::Statement& operator*() const { return *statement_; }

 private:
  std::vector<std::string> parameters_;
  std::unique_ptr<backends::Statement> statement_;
};

struct FoundRow {
  RowLookupResult lookup;
  std::string fingerprint;
  RowSample sample;
};
using FoundRows = std::map<std::string, FoundRow, std::less<>>;

/// Returns a SELECT without a WHERE clause, for read_rows_by_key(). Two columns follow those of the table. The first is
/// 1 if the row is still an event by the table's condition, and always 1 unless `filters` is set. The second names the
/// file that stores the row, and is NULL on a server that can't tell.
std::string select_for_lookup(LogTable& table, bool filters) {
  const std::string condition = !filters || table.event_condition().empty() ? "1 = 1" : table.event_condition();
  const std::string_view file = table.server_traits().row_file_expression;
  return table.prepare_select_sql(std::array<LogTable::SortTerm, 2>{
      {{"CASE WHEN " + condition + " THEN 1 ELSE 0 END", {}}, {file.empty() ? "NULL" : std::string(file), {}}}});
}

/// Runs a statement that begins with select_for_lookup(), and returns its rows by LogTable::encoded_key().
FoundRows read_rows_by_key(backends::Statement& statement, LogTable& table) {
  // Mapping a row may take a statement of its own, so all are fetched first.
  const auto rows = backends::rows_of(statement, [](const backends::Statement& row) {
    std::vector<std::optional<std::string>> texts;
    for (int column = 0; column < row.columns(); ++column) texts.push_back(row.optional_text(column));
    return texts;
  });
  FoundRows found;
  for (const auto& texts : rows) {
    const std::vector<Value> values(texts.begin(), texts.end());
    const MappedRow row = table.map_row(values, std::nullopt, {});
    const RowLookupResult lookup{RowState{values.end()[-2] == "1", row.due_at}, texts.back().value_or("")};
    found.insert({table.encoded_key(values),
                  {lookup, detail::hex_digits(row.ranked_fingerprint.fingerprint), sample_of(table, values, row)}});
  }
  return found;
}

/// Reads the rows that have the references' keys. `end` is appended to the SELECT, such as a locking clause.
FoundRows find_rows(LogTable& table, const RowReferences& references, std::string_view end = {}) {
  return read_rows_by_key(*KeyedStatement(table, select_for_lookup(table, true), references, end), table);
}

DelayedRowInfo parse_delayed_row(std::string_view words) {
  const auto cut_time = [&] {
    return time_of(detail::parse_number<std::uint64_t>(detail::cut_word(words, '/')).value_or(0));
  };
  return {cut_time(), cut_time(), std::string(words)};
}

RowLookupResult missing_row(const std::string& table, const RowReference& reference) {
  const DelayedRowInfo recorded = parse_delayed_row(reference.delay_info_text);
  return {RowState{.due = recorded.due_at, .is_gone = true}, {}, recorded, table, std::string(reference.key)};
}

/// Fills in the results of the references whose rows are found, and removes those from the list. Returns false if the
/// server has returned a key that was not asked for, as when it ignores case. The remaining rows may then exist too.
bool resolve_found_references(LogTable& table, RowReferences& references, std::string_view end,
                              std::vector<RowLookupResult>& lookups) {
  const auto found = find_rows(table, references, end);
  std::set<std::string_view> asked;
  std::erase_if(references, [&](const RowReference& one) {
    const auto row = found.find(one.key);
    if (row == found.end()) return false;
    asked.insert(one.key);
    lookups[one.index] = row->second.lookup;
    // After TRUNCATE, another row may have the key.
    if (row->second.fingerprint == one.fingerprint)
      lookups[one.index].recorded_info = parse_delayed_row(one.delay_info_text);
    return true;
  });
  return asked.size() == found.size();
}

/// Sets RowState::is_undecided. The application may change a row until it is due, but commit much later. So a row is
/// decided if it was due, then had no open change, and then was still wanted and due.
void mark_undecided_rows(LogTable& table, RowReferences references, Timestamp now,
                         std::vector<RowLookupResult>& lookups) {
  const auto is_waiting = [&](const RowReference& one) {
    const std::optional<RowState>& state = lookups[one.index].state;
    return state && state->is_wanted && state->due;
  };
  const auto is_early = [&](const RowReference& one) { return *lookups[one.index].state->due + kUpdateGrace > now; };
  const auto mark = [&](const RowReference& one) { return lookups[one.index].state->is_undecided = true; };
  std::erase_if(references, [&](const RowReference& one) { return !is_waiting(one) || (is_early(one) && mark(one)); });
  if (references.empty()) return;
  const FoundRows settled = find_rows(table, references, table.server_traits().settled_rows_clause);
  RowReferences missing = references;
  (void)resolve_found_references(table, missing, {}, lookups);
  for (const RowReference& one : missing) mark(one);  // The next look finds out what has become of it.
  for (const RowReference& one : references)
    if (is_waiting(one) && (is_early(one) || !settled.contains(one.key))) mark(one);
}

/// Returns the references whose rows are as they were read. A key may have been used again, as after TRUNCATE.
RowReferences unchanged_references(LogTable& table, RowReferences references, std::string_view end = {}) {
  if (references.empty()) return references;
  const auto found = find_rows(table, references, end);
  std::erase_if(references, [&](const RowReference& one) {
    const auto row = found.find(one.key);
    return row == found.end() || row->second.fingerprint != one.fingerprint;
  });
  return references;
}

/// Returns the references whose rows no foreign key protects, as far as the catalogue shows that.
RowReferences unreferenced_references(LogTable& table, RowReferences references) {
  const std::string& name = table.facts().name;
  // The catalogue is asked about the connection's database, which need not be that of a shard.
  if (table.quoted_name() != table.statements().driver().dialect->quoted_table(name)) return references;
  const std::string free = backends::excluding({}, backends::referenced_condition(table.statements(), name));
  return free.empty() ? references : unchanged_references(table, std::move(references), " AND " + free);
}

/// Deletes, in one transaction, the rows that still have their fingerprints. A row must not change between that check
/// and the DELETE. MySQL ensures that by locking it in the SELECT, and on PostgreSQL fail_on_delete_conflict() makes
/// the DELETE fail. Returns how many rows were deleted, or nullopt if a conflict with another transaction prevented it.
/// It also returns nullopt if a foreign key did, and then sets `is_protected`.
std::optional<std::size_t> try_erase(remote::Connection& connection, LogTable& table, const RowReferences& references,
                                     bool& is_protected) try {
  const LogTable::ServerTraits& server = table.server_traits();
  remote::Transaction transaction(connection);
  std::optional<remote::ShortLockWait> short_wait;
  server.fail_on_delete_conflict != nullptr ? server.fail_on_delete_conflict(connection)
                                            : void(short_wait.emplace(connection));
  const RowReferences free = unchanged_references(table, references, server.skip_locked_clause);
  if (!free.empty()) (*KeyedStatement(table, "DELETE FROM " + table.quoted_name(), free)).run();
  transaction.commit_or_throw_storage_error();
  return free.size();
} catch (const StorageError& error) {
  const auto* server = dynamic_cast<const remote::ServerError*>(&error);
  if (server != nullptr && server->traits().row_is_referenced)
    is_protected = true;
  else if (error.code() != ErrorCode::busy)
    throw;
  return std::nullopt;
}

}  // namespace

std::string reference_to(const std::string& source, const std::optional<DelayedRowInfo>& delayed, const LogTable& table,
                         std::span<const Value> values, const MappedRow& row) {
  const std::string home = row.log_event.home.empty() ? "" : LogRow::kHome + row.log_event.home;
  std::string fingerprint = detail::hex_digits(row.ranked_fingerprint.fingerprint);
  if (delayed)
    for (const Timestamp time : {delayed->due_at, delayed->written_at})
      fingerprint += '/' + std::to_string(microseconds_of(time));
  // Reference shows the two forms. The home is put at a place where earlier releases can still parse them.
  return source + (delayed ? LogRow::kDelayed + fingerprint + home : " due" + home + ' ' + fingerprint) + ' ' +
         encode_word(table.name()) + ' ' + table.encoded_key(values);
}

void add_file_to_reference(std::string& reference, std::string_view file) {
  const std::size_t fingerprint = reference.find(LogRow::kDelayed) + std::string_view(LogRow::kDelayed).size();
  if (!file.empty()) reference.insert(reference.find_first_of(" %", fingerprint), '/' + std::string(file));
}

// A sample identifies a row so that a copy of it can be recognised in another table. Its hash therefore leaves out the
// table's name, and the fields that may be derived from it. It also leaves out blanks, because JSON has different ones
// in the log and in the table.
RowSample sample_of(const LogTable& table, std::span<const Value> values, const MappedRow& row) {
  const NewEvent& event = row.log_event.event;
  const std::string key = table.encoded_key(values);
  std::string content = key + '\0' + (row.is_numbered_by_key ? "" : event.event_no) + '\0' + event.event_payload;
  std::erase(content, ' ');
  return {key, detail::fnv1a(content, microseconds_of(row.created_at.value_or(Timestamp{}))), row.created_at};
}

// A missing row may cancel its event. So a row is reported as missing only if neither a commit that is not visible yet
// nor row-level security can be hiding it.
std::vector<RowLookupResult> look_up_rows(LogTables& tables, std::span<const std::string> references, Timestamp now) {
  std::vector<RowLookupResult> lookups(references.size());
  for_each_table(tables, references, [&](LogTable& table, const RowReferences& asked) {
    const LogTable::ServerTraits& server = table.server_traits();
    RowReferences missing = asked;
    backends::tolerating({ErrorCode::denied}, [&] {
      const bool is_exact = resolve_found_references(table, missing, {}, lookups);
      mark_undecided_rows(table, asked, now, lookups);
      if (!is_exact || missing.empty()) return;
      if (!server.await_commit_clause.empty() &&
          !resolve_found_references(table, missing, server.await_commit_clause, lookups))
        return;
      const std::string name = table.quoted_name();
      if (!server.row_security_query.empty() &&
          first_integer(table.statements().get(server.row_security_query).add(name)) != 0)
        return;
      for (const RowReference& one : missing)
        lookups[one.index] = missing_row(tables.current_name_of(table.name()), one);
    });
  });
  return lookups;
}

std::optional<RowSample> first_row(LogTable table) {
  const backends::Driver& driver = table.statements().driver();
  std::vector<std::string> key;
  for (const std::string& name : table.key_columns()) key.push_back("t." + driver.dialect->quoted(name));
  const std::string sql = select_for_lookup(table, false) + " ORDER BY " + backends::list_of(key) + " LIMIT 1";
  const FoundRows found = backends::tolerating({ErrorCode::denied, ErrorCode::schema},
                                               [&] { return read_rows_by_key(*driver.prepare(sql), table); });
  return found.empty() ? std::nullopt : std::optional(found.begin()->second.sample);
}

// Errors are tolerated because the key comes from another table, and may not be valid for this table's columns.
bool has_row(LogTable table, const RowSample& sample) {
  if (detail::split_at(' ', sample.key).size() != table.key_columns().size()) return false;
  const FoundRows found = backends::tolerating({ErrorCode::denied, ErrorCode::schema, ErrorCode::invalid}, [&] {
    return read_rows_by_key(*KeyedStatement(table, select_for_lookup(table, false), {{0, {}, sample.key}}), table);
  });
  return !found.empty() && found.begin()->second.sample.content_hash == sample.content_hash;
}

// Deletes the rows that are unchanged since they were read. Failed attempts at single rows may take kLongestWait in
// all. If any of the rows are left after that, it throws: `invalid` if a foreign key protects one, and
// otherwise `busy`. The caller tries again in both cases.
void erase_rows(remote::Connection& connection, LogTables& tables, std::span<const std::string> references) {
  constexpr Duration kLongestWait = std::chrono::milliseconds{250};  // No event is read meanwhile.
  Duration waited{0};
  std::size_t left = 0;
  bool is_protected = false;
  for_each_table(tables, references, [&](LogTable& table, RowReferences asked) {
    const RowReferences unchanged = unchanged_references(table, std::move(asked));
    left += unchanged.size();
    const RowReferences rows = unreferenced_references(table, unchanged);
    is_protected = is_protected || rows.size() < unchanged.size();
    if (rows.empty() || waited >= kLongestWait) return;
    const std::optional<std::size_t> together = try_erase(connection, table, rows, is_protected);
    left -= together.value_or(0);
    if (together || rows.size() == 1) return;
    // The rows are tried one by one, so that a row which the application has locked or refers to does not keep
    // the others.
    for (auto row = rows.begin(); row != rows.end() && waited < kLongestWait; ++row) {
      const Duration begun = steady_time();
      const std::optional<std::size_t> alone = try_erase(connection, table, {*row}, is_protected);
      left -= alone.value_or(0);
      if (!alone) waited += steady_time() - begun;
    }
  });
  if (is_protected) throw StorageError(ErrorCode::invalid, "a foreign key protects some of the rows");
  if (left != 0) throw StorageError(ErrorCode::busy, "other transactions hold some of the rows");
}

}  // namespace waybill::logs
