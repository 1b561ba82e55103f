// Implements TableRead, which reads events from the followed tables themselves where the database's log can't supply
// them: the rows from before the first start, and those of a part of the log that the server has discarded (a "gap").
//
// Each table is read by one sorted query, whose rows are streamed. To fill a gap, the missed rows must be told from
// those that were sent before. If the server can do that, ReadOptions::gap_condition selects them. Otherwise the tables
// are read twice. The first pass (is_comparing_) adds up a checksum for each range of rows, and compares it with the
// summary of all rows that were read, LogPosition::rows_read_summary. The second pass sends the ranges that differ.
//
// A table's "floor" separates the rows that the operator chose to skip (existing=skip, --seek) from later ones. Rows
// whose MappedRow::order_value is below it are not sent when a gap is filled.

#include "log/table_read.hpp"

#include <fcntl.h>
#include <sys/socket.h>

#include "common/text_lists.hpp"
#include "waybill/detail/threads.hpp"

namespace waybill::logs {

void throw_unfillable_gap(const std::string& gap, const std::string& table, const std::string& onward) {
  const std::string seek = "`waybill consume URL --store STORE --seek ";
  throw StorageError(ErrorCode::schema, gap + ", and the missed rows of " + table +
                                            " can't be told from those that were there before the source began. To "
                                            "send them all, run " +
                                            seek + "table`; to go on without them, " + seek + onward + "`");
}

TableRead::TableRead(Snapshot snapshot, LogTables& tables, LogPosition& position, ReadOptions choice)
    : snapshot_(std::move(snapshot)),
      socket_(::fcntl(snapshot_.socket, F_DUPFD_CLOEXEC, 0)),
      tables_(tables),
      position_(position),
      read_options_(std::move(choice)),
      table_names_(tables.names()),
      resume_token_(position.table_read_cursor) {
  if (part())
    table_names_ = {part()->table};
  else if (!position_.reads_existing_rows)
    std::erase_if(table_names_, [&](const std::string& name) { return !position_.unread_tables.contains(name); });
  // The cursor of a part has the part's name behind a slash in its signature, and is valid for no other read.
  std::string_view words = resume_token_;
  detail::cut_word(words);
  std::string_view child = detail::cut_word(words);
  detail::cut_word(child, '/');
  if (child != (part() ? part()->child : "")) resume_token_.clear();
  if (position_.fills_gap && read_options_.gap_condition.empty()) comparison_.emplace(position_.rows_read_summary);
  is_comparing_ = comparison_ && !position_.rows_read_summary.empty();
}

TableRead::~TableRead() {
  // Without the shutdown, the client library would fetch all remaining rows before it closes the query.
  if (first_fetch_.valid() || rows_) (void)::shutdown(socket_.get(), SHUT_RDWR);
}

// Does one small piece of work: it begins a table's query, or handles one row. Returns false when all is read.
// first_fetch_ is valid from the start of a query until its first row is taken, and rows_ is set while the query is
// open.
bool TableRead::step(const RowConsumer& take) {
  if (table_index_ == table_names_.size()) {
    if (!std::exchange(is_comparing_, false)) return false;
    position_.rows_read_summary = comparison_->without_differing_ranges();
    table_index_ = 0;
  }
  if (!first_fetch_.valid() && !rows_) {
    open_table();
    if (!first_fetch_.valid()) ++table_index_;
  } else if (!fetch()) {
    rows_.reset();
    ++table_index_;
  } else if (is_comparing_) {
    const MappedRow row = table_->map_row(values_, std::nullopt, {});
    if (!is_below_skip_floor(row)) comparison_->add_row(row.ranked_fingerprint, table_->is_event(values_));
  } else {
    emit_current_row(take);
  }
  return true;
}

// Begins the query of the current table, unless this pass leaves the table out. The comparing pass leaves out a newly
// followed table, of which the summary knows nothing. The sending pass leaves out the tables that an interrupted read
// has finished, and continues the last one after the last row that was sent.
//
// resume_token_ names that row by its table, the signature of the table's order, and its values of the sort terms. If
// the signature has changed or is empty, the table is read from its start.
void TableRead::open_table() {
  std::string_view after = resume_token_;
  const std::string last_table = decode_word(detail::cut_word(after)).value_or("");
  is_newly_followed_table_ = position_.unread_tables.contains(table_names_[table_index_]);
  wants_all_rows_ = (position_.reads_existing_rows && !position_.fills_gap) ||
                    (is_newly_followed_table_ && (read_options_.wants_existing_rows ||
                                                  tables_.is_listed_in("own_tables", table_names_[table_index_])));
  if (is_comparing_ ? is_newly_followed_table_ : table_names_[table_index_] < last_table) return;
  table_.emplace(tables_.at(table_names_[table_index_]));
  parameters_.clear();
  std::string sql;
  if (is_comparing_) {
    sql = table_->prepare_select_sql({});
  } else {
    order_ = table_->order();
    if (part() && !order_.terms_hash.empty()) order_.terms_hash += '/' + part()->child;
    std::vector<std::string> conditions{"1 = 1"};
    for (const std::string& one : {table_->event_condition(), wants_all_rows_ ? "" : read_options_.gap_condition})
      if (!one.empty()) conditions.push_back("(" + one + ")");
    if (table_names_[table_index_] == last_table && !order_.terms_hash.empty() &&
        detail::cut_word(after) == order_.terms_hash)
      conditions.push_back(resume_condition(after));
    std::vector<std::string> terms;
    for (const LogTable::SortTerm& term : order_.terms) terms.push_back(term.expression);
    sql = table_->prepare_select_sql(order_.terms) + " WHERE " + backends::list_of(conditions, " AND ") + " ORDER BY " +
          backends::list_of(terms);
  }
  first_fetch_ =
      detail::start_async(is_concurrent_with_log() ? std::launch::async : std::launch::deferred, [this, sql] {
        statement_ = snapshot_.connection->statements().driver().prepare(sql);
        for (const std::optional<std::string>& one : parameters_) statement_->add(one);
        rows_.emplace(statement_->streamed());
        return statement_->next();
      });
}

// Returns the condition for rows that sort after the saved one. A row does so if its first term is greater, or if that
// is equal and its remaining terms sort later.
// For two terms that can't be NULL, the result is `(a > ? OR a = ? AND (b > ? OR b = ? AND 1 = 0))`.
std::string TableRead::resume_condition(std::string_view words) {
  const bool nulls_first = table_->server_traits().sorts_nulls_first;
  std::string sql;
  for (const auto& [value, column] : order_.terms) {
    const std::optional<std::string> last = decode_word(detail::cut_word(words));
    if (!last) {
      sql += "(" + (nulls_first ? value + " IS NOT NULL OR " : "") + value + " IS NULL AND ";
      continue;
    }
    const std::string parameter = table_->server_traits().typed_parameter_sql(column);
    parameters_.insert(parameters_.end(), 2, table_->as_parameter(column, *last));
    sql += "(" + (column.nullable && !nulls_first ? value + " IS NULL OR " : "");
    sql.append(value).append(" > ").append(parameter).append(" OR ");
    sql.append(value).append(" = ").append(parameter).append(" AND ");
  }
  return sql + "1 = 0" + std::string(order_.terms.size(), ')');
}

bool TableRead::fetch() {
  if (!(first_fetch_.valid() ? first_fetch_.get() : statement_->next())) return false;
  values_.clear();
  for (int column = 0; column < statement_->columns(); ++column)
    values_.push_back(statement_->is_null(column) ? Value{} : statement_->text(column));
  return true;
}

// Returns whether the row was skipped on purpose. If the server itself selects the rows of the gap, no floor applies.
bool TableRead::is_below_skip_floor(const MappedRow& row) {
  const auto floor = position_.skip_floors.find(table_names_[table_index_]);
  if (wants_all_rows_ || !read_options_.gap_condition.empty() || floor == position_.skip_floors.end()) return false;
  if (floor->second != kUnknownFloor && row.order_value >= floor->second) return false;
  // If a row below the floor was created after the floor was set, the keys do not rise, and the floor is useless. One
  // second allows for a rounded NOW(). A time in the future only shows a wrong time zone.
  const auto set_at = position_.skip_floor_set_at_micros.find(table_names_[table_index_]);
  if (set_at != position_.skip_floor_set_at_micros.end() &&
      row.created_at > time_of(set_at->second) + std::chrono::seconds{1} &&
      row.created_at < SystemClock{}.now() + std::chrono::minutes{1})
    throw_unfillable_gap("the log has a gap", tables_.qualified_name(table_names_[table_index_]), "end");
  return true;
}

// Returns whether the row is left out of a gap's rows, because the comparison shows that it was not missed. A row that
// ranks before all that were ever read is outside the summary. It is left out only if the source skips existing rows
// and the position has no floors, so that the first row that was read must serve as the floor.
bool TableRead::was_read_before(RankedFingerprint row) const {
  if (!comparison_ || is_newly_followed_table_) return false;
  if (comparison_->precedes_read_rows(row)) return !read_options_.wants_existing_rows && position_.skip_floors.empty();
  return !comparison_->may_be_missed(row);
}

void TableRead::emit_current_row(const RowConsumer& take) {
  MappedRow row = table_->map_row(values_, std::nullopt, position_.key_generation);
  if (is_below_skip_floor(row) || was_read_before(row.ranked_fingerprint)) return;
  if (row.created_at && *row.created_at < position_.seek_time) return;
  resume_token_ = encode_word(table_names_[table_index_]) + ' ' + order_.terms_hash;
  for (const Value& value : std::span(values_).last(order_.terms.size())) resume_token_ += ' ' + encode_word(value);
  ++emitted_row_count_;
  take(*table_, values_, std::move(row));
}

}  // namespace waybill::logs
