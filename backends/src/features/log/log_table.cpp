// Implements LogTable, which describes one table that is followed through a database's log. It resolves which columns
// give which fields of an event, and builds the SQL that reads the table directly. log_table_row.cpp makes the event of
// one row.
//
// A row in the log has the columns that the table had when it was written. Those are the "bound" columns, columns_,
// which bind_columns() sets, while facts_ describes the table as it is now. The tables that match a pattern are its
// shards; name_ is empty if only one table is followed.

#include "features/log/log_table.hpp"

#include "features/adopted/adopted_fields.hpp"
#include "features/adopted/adopted_store.hpp"
#include "features/log/log_times.hpp"
#include "sql/raw_value.hpp"
#include "sql/times/zone_question.hpp"

namespace waybill::logs {
namespace {

constexpr std::size_t kMaxCachedFilterResults = 10'000;

/// Returns whether the field is part of the event. The other fields hold the state of its delivery.
bool is_content_field(std::string_view field) {
  return field == "next_retry_time" ||
         !(backends::is_among(backends::kWrittenBackColumns, field) || field == "publish_status" || field == "deleted");
}

bool holds_numbers_or_times(const Column& column) {
  return backends::holds_integers(column) || backends::holds_times(column) || column.type.starts_with("decimal") ||
         column.type == "numeric";
}

}  // namespace

LogTable::LogTable(backends::Statements& statements, const TableModel& model, ServerTraits server, const Shard& shard)
    : statements_(statements), server_traits_(server), name_(shard.name), database_(shard.database), model_(model) {
  const backends::Driver& driver = statements_.driver();
  if (!name_.empty()) model_.table = shard.table;
  std::tie(model_, facts_) = backends::resolve_model_and_table(statements_, TableModel(model_));
  key_columns_ = backends::key_of(facts_, model_);
  // The job queue, and an outbox for which no layout or zone is given, have the zone of Waybill's own tables.
  const bool is_ours =
      backends::is_message_table(model) ||
      (model.table == "biz_outbox_event" && model.layout.empty() && model.time_zone.empty() && !driver.writers_zone);
  zone_ = backends::configured_zone(driver, is_ours ? *known_table("biz_message_event") : model_);
  assumes_zone_ = is_ours ? !driver.event_tables_zone : model.time_zone.empty() && !driver.writers_zone;
  std::shared_ptr<const backends::TimeColumnSql> times =
      driver.dialect->make_time_column_sql(statements_, model_, facts_);
  has_zoneless_times_ = times->needs_zone();
  event_condition_ = model_.filter.empty() ? "" : driver.dialect->normalized_filter_sql(facts_, model_.filter);
  has_status_ = !backends::RowCopies::are_needed_for(model_);
  if (has_status_) {
    // event_condition_ selects the rows that are events: unfinished or without a status, not deleted, and within the
    // filter. AdoptedTable supplies that SQL (adopted_table.cpp). The status "failed" is taken out of the mapping
    // first, so a row that another sender has given up is not sent, unless that status also means "retry".
    TableModel alive = model_;
    alive.status.failed.clear();
    event_condition_ = backends::AdoptedTable(std::move(alive), facts_, std::move(times), *driver.dialect)
                           .render("({live}{or_unset}) AND {not_deleted} AND {filter}");
  }
  // Waybill's tables have microseconds. A plain DATETIME shows that the application made this one, whose times then
  // come from NOW(), in the server's zone.
  if (const Column* created = facts_.column("create_time");
      is_ours && !driver.event_tables_zone && created != nullptr && created->type == "datetime") {
    zone_ = nullptr;
    model_.time_zone.clear();
  }
  if (!name_.empty()) model_.table = name_;  // Numbers that are made of keys must differ between the tables.
}

std::string LogTable::quoted_name() const {
  const backends::Dialect& dialect = *statements_.driver().dialect;
  return (database_.empty() ? "" : dialect.quoted(database_) + ".") + dialect.quoted_table(facts_.name);
}

// Returns the column by which rows are sorted into the ranges of ReadRowsSummary, which should rise with time. The
// tables of a pattern may each count their keys separately, so they are ranked by create_time if they have one.
std::string LogTable::rank_column() const {
  if (!model_.order.empty()) return model_.order;
  const bool has_rising_key =
      key_columns_.size() == 1 && holds_numbers_or_times(*facts_.column(key_columns_[0])) && name_.empty();
  return has_rising_key || !has_create_time() ? key_columns_.back() : model_.columns.at("create_time");
}

bool LogTable::has_rising_ranks() const { return holds_numbers_or_times(*facts_.column(rank_column())); }

bool LogTable::is_ordered_by_key() const {
  return key_columns_.size() == 1 && backends::holds_integers(*facts_.column(key_columns_[0])) &&
         (model_.order.empty() || model_.order == key_columns_[0]);
}

// Returns the highest key plus one, or 0 for an empty table. If the key does not give the order, the query only tests
// for a row: 'some' is no number, and so gives kUnknownFloor. Another column may lack an index, and would cost a full
// scan.
std::uint64_t LogTable::next_order_value() const {
  const backends::Driver& driver = statements_.driver();
  const std::string key = "t." + driver.dialect->quoted(key_columns_[0]);
  const std::string from = " FROM " + quoted_name() + " AS t";
  const std::string sql =
      is_ordered_by_key() ? driver.dialect->text_of(key) + from + " ORDER BY " + key + " DESC" : "'some'" + from;
  const auto last = backends::first_text(*driver.prepare("SELECT /* report */ " + sql + " LIMIT 1"));
  if (!last) return 0;
  return std::min(detail::parse_number<std::uint64_t>(*last).value_or(kUnknownFloor), kUnknownFloor - 1) + 1;
}

// Returns the order in which the table's rows are read: by the mapping's `order`, or else by a key that is a number or
// a time. Failing both, create_time and the server's own order of writing approximate it, with a warning. The key
// always comes last, to make the order unique.
LogTable::SortOrder LogTable::order() const {
  const backends::Dialect& dialect = *statements_.driver().dialect;
  const auto term = [&](const std::string& name) {
    return SortTerm{"t." + dialect.quoted(name), *facts_.column(name)};
  };
  SortOrder order;
  if (!model_.order.empty()) {
    order.terms = {term(model_.order)};
  } else if (!holds_numbers_or_times(*facts_.column(key_columns_.back()))) {
    if (server_traits_.order_of_writing != nullptr) order = server_traits_.order_of_writing(*this);
    order.depends_on_text_key = order.terms.empty();
    const std::string by = has_create_time()      ? "by create_time"
                           : !order.terms.empty() ? "as their transactions began to write"
                                                  : "by their key";
    order.order_warning =
        "the rows that were in table " + facts_.name + " have come " + by +
        ", which may not be the order of their commits; if a column has that order, name it with `order`";
    if (has_create_time()) order.terms.insert(order.terms.begin(), term(model_.columns.at("create_time")));
  }
  for (const std::string& name : key_columns_) order.terms.push_back(term(name));
  for (const auto& [value, column] : order.terms) {
    // The text of such a value is rounded, or does not compare as the value sorts.
    for (const char* inexact : {"float", "double", "real", "enum", "set", "bit", "json"})
      if (column.type.starts_with(inexact)) return {order.terms, "", order.order_warning, order.depends_on_text_key};
    order.terms_hash += value + column.type + column.collation;
  }
  order.terms_hash = detail::hex_digits(detail::fnv1a(order.terms_hash));
  return order;
}

std::string LogTable::as_parameter(const Column& column, const std::string& value) const {
  return server_traits_.holds_bytes(column) ? statements_.driver().dialect->bytes_parameter(value) : value;
}

std::vector<std::string> LogTable::condition_columns() const {
  std::vector<std::string> names;
  for (const Column& column : facts_.columns)
    if (!event_condition_.empty() && backends::sql_mentions_name(event_condition_, column.name))
      names.push_back(column.name);
  return names;
}

bool LogTable::uses_column(const std::string& column) const {
  const auto has_it = [&](const auto& one) { return one.second == column && is_content_field(one.first); };
  return std::any_of(model_.columns.begin(), model_.columns.end(), has_it) ||
         backends::is_among(key_columns_, column) || backends::is_among(condition_columns(), column);
}

// Returns the index of a current column among the bound ones. If its name is not among them, and the bound column at
// the same index is no longer in the table, the column is taken to have been renamed.
std::size_t LogTable::resolve_column_index(const std::string& name) {
  const Column* now = facts_.column(name);
  const auto is_it = [&](const Column& one) { return facts_.column(one.name) == now; };
  auto place = static_cast<std::size_t>(std::find_if(columns_.begin(), columns_.end(), is_it) - columns_.begin());
  if (place == columns_.size()) {
    place = static_cast<std::size_t>(now - facts_.columns.data());
    if (place >= columns_.size() || facts_.column(columns_[place].name) != nullptr) return kNoColumn;
  }
  is_column_needed_[place] = true;
  return place;
}

std::size_t LogTable::field_named(std::string_view name) {
  const auto known =
      std::find_if(fields_.begin(), fields_.end(), [&](const FieldMapping& one) { return one.name == name; });
  if (known != fields_.end()) return static_cast<std::size_t>(known - fields_.begin());
  fields_.push_back({.name = std::string(name), .is_required_field = backends::is_required_field(name)});
  return fields_.size() - 1;
}

void LogTable::resolve_fields() {
  fields_.clear();
  for (const std::string_view name : kFieldNames) (void)field_named(name);
  const std::string json_container_key = backends::json_container_key("");
  for (const auto& [listed, column] : model_.columns) {
    const std::string name = listed.substr(listed.starts_with(json_container_key) ? json_container_key.size() : 0);
    if (!is_content_field(name)) continue;
    const auto path = model_.paths.find(name);
    FieldMapping& field = fields_[field_named(name)];
    field.column = resolve_column_index(column);
    field.json_paths = detail::parse_json_paths(path == model_.paths.end() ? "" : path->second);
  }
  for (const auto& [name, constant] : model_.constants) {
    std::vector<FieldMapping::TemplatePiece> parts;
    for (std::string_view rest = constant; parts.empty() || !rest.empty();) {
      FieldMapping::TemplatePiece& part =
          parts.emplace_back(FieldMapping::TemplatePiece{std::string(detail::cut_word(rest, '{'))});
      if (!rest.empty()) part.field = field_named(detail::cut_word(rest, '}'));
    }
    FieldMapping& field = fields_[field_named(name)];
    field.constant = constant;
    field.template_pieces = std::move(parts);
  }
  header_field_indexes_.clear();
  for (const std::string& name : backends::header_fields(model_)) header_field_indexes_.push_back(field_named(name));
}

void LogTable::bind_columns(std::vector<Column> columns) {
  const backends::Dialect& dialect = *statements_.driver().dialect;
  columns_ = std::move(columns);
  is_column_needed_.assign(columns_.size(), false);
  is_column_binary_.clear();
  for (const Column& column : columns_) is_column_binary_.push_back(server_traits_.holds_bytes(column));
  resolve_fields();
  const std::size_t number = fields_[field_named("event_no")].column.value_or(kNoColumn);
  has_integer_event_no_ = number != kNoColumn && backends::holds_integers(columns_[number]);
  key_column_indexes_.clear();
  for (const std::string& name : key_columns_) key_column_indexes_.push_back(resolve_column_index(name));
  rank_column_index_ = resolve_column_index(rank_column());
  order_column_index_ = is_ordered_by_key()  ? key_column_indexes_[0]
                        : has_rising_ranks() ? rank_column_index_
                                             : kNoColumn;

  // The query evaluates event_condition_ on a made-up row `t`, whose columns are parameters; see is_event().
  std::string row = "1 AS waybill_one";
  filter_column_indexes_.clear();
  for (const std::string& name : condition_columns()) {
    filter_column_indexes_.push_back(resolve_column_index(name));
    row += ", " + server_traits_.typed_parameter_sql(*facts_.column(name)) + " AS " + dialect.quoted(name);
  }
  filter_results_.clear();
  condition_query_ = "SELECT 1 FROM (SELECT " + row + ") AS t WHERE " + event_condition_;
}

std::string LogTable::prepare_select_sql(std::span<const SortTerm> more) {
  const backends::Dialect& dialect = *statements_.driver().dialect;
  std::vector<std::string> values;
  const auto add = [&](std::string value, const Column& column) {
    if (column.type.starts_with("bit(")) value += " + 0";  // The log has such a column as a number too.
    values.push_back(server_traits_.holds_bytes(column) ? value : dialect.text_of(value));
  };
  bind_columns(facts_.columns);
  for (const Column& column : facts_.columns)
    add(needs_column(values.size()) ? dialect.column_value_sql(column) : "NULL", column);
  for (const SortTerm& term : more) add(term.expression, term.column);
  return "SELECT /* report */ " + backends::list_of(values) + " FROM " + quoted_name() + " AS t";
}

bool LogTable::may_be_delayed(std::span<const Value> values) {
  const std::size_t place = fields_[field_named("next_retry_time")].column.value_or(kNoColumn);
  return (place != kNoColumn && values[place].has_value()) || fields_[field_named(detail::kDelayField)].column;
}

// The filter is SQL, so only the server can evaluate it. It reads few columns with few distinct values, such as a
// status or a tenant, so the results are cached and the server is seldom asked.
bool LogTable::is_event(std::span<const Value> values) {
  if (event_condition_.empty()) return true;
  std::string key;
  for (const std::size_t place : filter_column_indexes_) {
    const Value value = place == kNoColumn ? Value{} : values[place];
    key.append(value ? std::to_string(value->size()) : "").append(":").append(value.value_or(""));
  }
  if (const auto known = filter_results_.find(key); known != filter_results_.end()) return known->second;
  std::vector<std::optional<std::string>> parameters;
  for (const std::size_t place : filter_column_indexes_) {
    auto& one = parameters.emplace_back(place == kNoColumn ? Value{} : values[place]);
    if (one && is_column_binary_[place]) one = statements_.driver().dialect->bytes_parameter(*one);
  }
  const std::unique_ptr<backends::Statement> check = statements_.driver().prepare(condition_query_);
  for (const std::optional<std::string>& one : parameters) check->add(one);
  const bool holds = backends::first_integer(*check).has_value();
  if (filter_results_.size() >= kMaxCachedFilterResults) filter_results_.clear();
  if (constexpr std::size_t kLongestKey = 500; key.size() <= kLongestKey)
    filter_results_.emplace(std::move(key), holds);
  return holds;
}

std::string LogTable::encoded_key(std::span<const Value> values) const {
  std::vector<std::string> words;
  for (const std::size_t place : key_column_indexes_)
    words.push_back(encode_word(place == kNoColumn ? Value{} : values[place]));
  return backends::list_of(words, " ");
}

// A row's create_time may differ from its commit for many reasons. So this warns only if the difference matches that
// between UTC and the assumed zone, or between UTC and the server's zone.
std::string LogTable::time_zone_warning(Timestamp created, std::optional<Timestamp> committed) {
  constexpr Duration kLeastOffset = std::chrono::minutes{14};
  const Duration shift = created - (committed ? *committed : SystemClock{}.now());
  if (committed ? std::chrono::abs(shift) < kLeastOffset : shift < kLeastOffset) return {};
  const Duration assumed = zone_ ? zone_->offset_at(created) : server_utc_offset();
  const Duration other = assumed == Duration{0} ? server_utc_offset() : Duration{0};
  const Duration rest = shift - (other - assumed);
  if (other == assumed || rest > std::chrono::minutes{1} || (committed && rest < -std::chrono::minutes{1})) return {};
  return "the times of table " + facts_.name + " seem to be written in the zone " + backends::format_offset(other) +
         ", and are read in " + backends::format_offset(assumed) + ", so delayed events are sent at the wrong time; " +
         "add time_zone=" + backends::format_offset(other) + " to the source's URL, or the zone's name";
}

// Waybill's own table is read in UTC unless its store has another zone, but a script has made it without asking.
void LogTable::require_zone() const {
  if (!assumes_zone_ || !has_zoneless_times_) return;
  const std::string& table = facts_.name;
  if (zone_ && (!backends::is_set_up_without_init(statements_, table) || backends::is_zone_settled(statements_, table)))
    return;
  if (const backends::ServerZone server = backends::zone_of_server(statements_); !server.is_utc)
    throw backends::ZoneNeeded(server, table, "waybill relay --from");
}

Duration LogTable::server_utc_offset() {
  auto& [offset, read_at] = server_utc_offset_;
  if (!read_at || steady_time() - *read_at > std::chrono::minutes{1}) {
    offset = backends::server_offset(statements_, zone_ ? "" : model_.time_zone).value_or(Duration{0});
    read_at = steady_time();
  }
  return offset;
}

Timestamp LogTable::to_utc(Timestamp local) { return zone_ ? zone_->to_utc(local) : local - server_utc_offset(); }

}  // namespace waybill::logs
