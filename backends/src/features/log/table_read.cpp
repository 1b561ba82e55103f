// Implements TableRead, which reads events from the followed tables themselves where the database's log can't supply
// them: the rows from before the first start, and those of a part of the log that the server has discarded (a "gap").
//
// Each table is read by one sorted query, whose rows are streamed. To fill a gap, the missed rows must be told from
// those that were sent before. If the server can do that, ReadOptions::gap_condition selects them. Otherwise the tables
// are read twice. The first pass (Pass::comparing) adds up a checksum for each range of rows, and compares it with the
// summary of all rows that were read, LogPosition::rows_read_summary. The second pass sends the ranges that differ.
//
// A table's "floor" separates the rows that the operator chose to skip (existing=skip, --seek) from later ones. Rows
// whose MappedRow::order_value is below it are not sent when a gap is filled.

#include "features/log/table_read.hpp"

#include <fcntl.h>
#include <sys/socket.h>

#include "common/text_lists.hpp"
#include "core/internal/threads.hpp"
#include "sql/raw_value.hpp"

namespace waybill::logs {
namespace {

// Each of these takes up to 32 MiB, and only during a read.
constexpr std::size_t kMaxLeftOutRows = std::size_t{1} << 22U;
constexpr std::size_t kMaxTiedAggregates = 1'000'000;

/// Returns whether the key is a ULID or a UUID of version 6 or 7, which sort by the time at which they were made.
bool begins_with_time(std::string_view key) {
  if (key.size() == 36) return key[8] == '-' && key[13] == '-' && (key[14] == '6' || key[14] == '7');
  return key.size() == 26 && key.starts_with("01") &&
         key.find_first_not_of("0123456789ABCDEFGHJKMNPQRSTVWXYZabcdefghjkmnpqrstvwxyz") == std::string_view::npos;
}

}  // namespace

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
}

TableRead::~TableRead() {
  // Without the shutdown, the client library would fetch all remaining rows before it closes the query.
  if (first_fetch_.valid() || rows_) (void)::shutdown(socket_.get(), SHUT_RDWR);
}

bool TableRead::leave_out(std::uint64_t fingerprint) {
  if (left_out_fingerprints_.size() == kMaxLeftOutRows) return false;
  left_out_fingerprints_.push_back(fingerprint);
  return true;
}

// A read that continues after a row has checked the order before.
bool TableRead::begin_next_pass() {
  if (pass_ == Pass::sending) return false;
  if (!pass_) std::ranges::sort(left_out_fingerprints_);
  if (pass_ == Pass::comparing) position_.rows_read_summary = comparison_->without_differing_ranges();
  if (!pass_ && comparison_ && !position_.rows_read_summary.empty())
    pass_ = Pass::comparing;
  else
    pass_ = pass_ != Pass::checking_order && resume_token_.empty() ? Pass::checking_order : Pass::sending;
  tied_aggregates_ = {};
  table_index_ = 0;
  return true;
}

// Does one small piece of work: it begins a pass or a table's query, or handles one row. Returns false when all is
// read. first_fetch_ is valid from the start of a query until its first row is taken, and rows_ is set while the query
// is open.
bool TableRead::step(const RowConsumer& take) {
  if (!pass_ || table_index_ == table_names_.size()) return begin_next_pass();
  if (!first_fetch_.valid() && !rows_) {
    open_table();
    if (!first_fetch_.valid()) ++table_index_;
  } else if (!fetch()) {
    rows_.reset();
    ++table_index_;
  } else if (pass_ == Pass::checking_order) {
    check_order_of_current_row();
  } else if (pass_ == Pass::comparing) {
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
  if (pass_ == Pass::comparing ? is_newly_followed_table_ : table_names_[table_index_] < last_table) return;
  table_.emplace(tables_.at(table_names_[table_index_]));
  parameters_.clear();
  std::string sql;
  if (pass_ == Pass::comparing) {
    sql = table_->prepare_select_sql({});
  } else {
    order_ = table_->order();
    if (pass_ == Pass::checking_order && !order_.depends_on_text_key) return;
    tied_aggregates_.clear();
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

bool TableRead::is_wanted(const MappedRow& row) {
  // A row that the log will bring is tested first, since it says nothing about the floor.
  return !std::ranges::binary_search(left_out_fingerprints_, row.ranked_fingerprint.fingerprint) &&
         !is_below_skip_floor(row) && !was_read_before(row.ranked_fingerprint) &&
         !(row.created_at && *row.created_at < position_.seek_time);
}

// The rows come sorted, so those that only their keys tell apart come together: all rows, or those of one create_time.
void TableRead::check_order_of_current_row() {
  const MappedRow row = table_->map_row(values_, std::nullopt, {});
  const std::span<const Value> terms = std::span(values_).last(order_.terms.size());
  if (!is_wanted(row) || begins_with_time(backends::text_of_bytes(terms.back().value_or("")).value_or(""))) return;
  std::string tied;
  for (const Value& value : terms.first(terms.size() - table_->key_columns().size())) tied += encode_word(value);
  if (std::exchange(tied_values_, tied) != tied) tied_aggregates_ = {};
  const NewEvent& event = row.log_event.event;
  const bool is_first = tied_aggregates_.insert(detail::fnv1a(event.aggregate_type + '\0' + event.aggregate_id)).second;
  if (is_first && tied_aggregates_.size() <= kMaxTiedAggregates) return;
  const std::string seen =
      is_first ? " has too many rows to check whether some belong to one aggregate"
               : " has several rows of the aggregate " + event.aggregate_type + '/' + event.aggregate_id;
  const std::string skip = position_.reads_existing_rows && !position_.fills_gap && position_.skip_floors.empty()
                               ? "add existing=skip"
                               : "run `waybill consume URL --store STORE --seek end`";
  throw StorageError(ErrorCode::schema,
                     "table " + table_->facts().name + seen + ", and nothing tells in which order they were written. " +
                         "Add order=COLUMN to the source's URL, or order=" + table_->key_columns().back() +
                         " if the order of the keys will do; to go on without the table's rows, " + skip);
}

void TableRead::emit_current_row(const RowConsumer& take) {
  MappedRow row = table_->map_row(values_, std::nullopt, position_.key_generation);
  if (!is_wanted(row)) return;
  resume_token_ = encode_word(table_names_[table_index_]) + ' ' + order_.terms_hash;
  for (const Value& value : std::span(values_).last(order_.terms.size())) resume_token_ += ' ' + encode_word(value);
  ++emitted_row_count_;
  take(*table_, values_, std::move(row));
}

}  // namespace waybill::logs
