// Implements AdoptedTable. The first part checks whether the user's mapping fits an application's existing ("adopted")
// table, finds the index that serves the search for new rows, and prepares the values of appended events.

#include "features/adopted/adopted_table.hpp"

#include <algorithm>
#include <array>
#include <set>

#include "common/requests.hpp"
#include "features/adopted/adopted_columns.hpp"
#include "features/adopted/adopted_fields.hpp"
#include "features/adopted/adopted_key_reuse.hpp"
#include "sql/raw_value.hpp"
#include "waybill/error.hpp"
#include "waybill/limits.hpp"
#include "waybill/options.hpp"

namespace waybill::backends {
namespace {

using Values = std::vector<std::string>;

/// The optional fields of an event. If the table has no column for one, an appended event must leave it unset.
constexpr std::array<std::string_view, 6> kOptionalEventFields{"topic",    "routing_key", "event_headers",
                                                               "trace_id", "remark",      "next_retry_time"};

/// The fields that are copied to the delivery table. The others are read from the application's row each time.
constexpr std::string_view kRegisteredColumns =
    "event_no, aggregate_type, aggregate_id, event_type, event_version, event_source, publish_channel, topic, "
    "routing_key, publish_status, retry_count, max_retry_count, next_retry_time, locked_by, last_publish_time, "
    "published_time, fail_reason, trace_id, remark, version, create_time, update_time";
/// The fields that are copied again when an operator retries an event, since its row may have been corrected.
constexpr std::string_view kColumnsRefreshedOnRetry =
    "event_no, aggregate_type, aggregate_id, event_type, event_version, event_source, publish_channel, topic, "
    "routing_key, trace_id, remark";
/// The delivery row waits for a time that was read from the application's row. Once Waybill has set one, that counts.
constexpr const char* kAwaitsRowsTimeSql =
    "d.publish_status + 0 = 0 AND d.last_publish_time IS NULL AND d.retry_count = 0 AND d.next_retry_time > "
    "d.update_time";
constexpr const char* kSuccessTimeSql = "(CASE WHEN d.publish_status = 2 THEN d.published_time END)";

std::string index_name_prefix(const TableModel& model) { return "idx_" + model.delivery_table; }

/// Decodes a UUID or a `0x…` literal. Returns nullopt for any other text.
std::optional<std::string> decode_uuid_or_hex(std::string_view text) {
  const bool marked = text.starts_with("0x");
  std::string digits(text.substr(marked ? 2 : 0));
  if (!marked && (std::erase(digits, '-') != 4 || digits.size() != 2 * kUuidBytes)) return std::nullopt;
  return bytes_of_hex(digits);
}

/// Returns a CASE branch that names a column and its problem. Quotes are stripped, as a key can have any name.
std::string problem_case_sql(const std::string& condition, const TableFacts::Column& theirs, std::string_view use,
                             const std::string& what) {
  std::string name = theirs.name;
  std::erase_if(name, [](char c) { return c == '\'' || c == '\\'; });
  return " WHEN " + condition + " THEN 'column " + name + (name == use ? "" : " (" + std::string(use) + ")") + " " +
         what + "'";
}

std::string first_problem_sql(const std::string& branches) {
  return branches.empty() ? "NULL" : "CASE" + branches + " END";
}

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

/// Returns an item of a raw value (sql/raw_value.hpp) for a constant text. The text is in hexadecimal, so it has no
/// quote, and no word that a later step could mistake for a name.
std::string constant_raw_item(RawItemTag item, std::string_view text) {
  return static_cast<char>(item) + hex_digits_of(text) + ",";
}

/// Returns SQL for an item whose value is the SQL expression `text`, preceded by the constant items in `front`. If the
/// expression is NULL, the result is an empty text, so `front` is left out too.
std::string computed_raw_item_sql(const Dialect& dialect, const std::string& front, RawItemTag item,
                                  const std::string& text) {
  const std::string begun = dialect.concat_sql("'" + front + static_cast<char>(item) + "'", dialect.hex_of(text));
  return "COALESCE(" + dialect.concat_sql(begun, "','") + ", '')";
}

}  // namespace

TableModel with_actual_column_names(const TableFacts& facts, TableModel model) {
  if (facts.columns.empty()) refuse_table(model, "there is no such table");
  std::vector<std::string> there;
  for (const TableFacts::Column& one : facts.columns) there.push_back(one.name);
  const auto spell = [&](const std::string& use, std::string& name) {
    if (const TableFacts::Column* found = facts.column(name)) return void(name = found->name);
    const std::string near = nearest_name(name, there);
    refuse_table(model, "it has no column '" + name + "' for the " + use +
                            (near.empty() ? "" : "; did you mean '" + near + "'?") + " Its columns: " + list_of(there));
  };
  for (auto& [ours, theirs] : model.columns) spell(ours, theirs);
  if (!model.order.empty()) spell("order", model.order);
  for (std::string& name : model.key) spell("key", name);
  // A field with a JSON path is read from the column that the mapping gives it, or else from the payload's. That column
  // is listed under json_container_key(). The payload and the headers stay under their own names, because their paths
  // are evaluated in C++ and not in SQL.
  for (const auto& [field, path] : model.paths) {
    if (field == "event_payload" || model.columns.contains(json_container_key(field))) continue;
    const auto own = model.columns.extract(field);
    std::string theirs = own ? own.mapped() : model.columns.at("event_payload");
    model.columns.emplace(field == "event_headers" ? field : json_container_key(field), std::move(theirs));
  }
  return model;
}

AdoptedTable::AdoptedTable(TableModel model, TableFacts facts, std::shared_ptr<const TimeColumnSql> times,
                           const Dialect& dialect, std::vector<std::string> original_key)
    : model_(with_actual_column_names(facts, std::move(model))),
      facts_(std::move(facts)),
      times_(std::move(times)),
      dialect_(&dialect),
      user_visible_key_(std::move(original_key)),
      uses_published_time_as_status_(model_.status.pending.empty()) {
  resolve_json_path_fields();
  find_key();
  check_status();
  find_indexes();
  build_sql_fragments();
}

void AdoptedTable::check_status() const {
  if (uses_published_time_as_status_ && !mapped_column("published_time").nullable)
    refuse_table(model_, "its column '" + mapped_column("published_time").name +
                             "' can't be NULL, so it does not say which rows are pending; map a publish_status");
  if (!maps_field("publish_status")) return;
  const TableFacts::Column& status = mapped_column("publish_status");
  const bool is_enum = status.type.starts_with("enum");
  const bool number = !is_enum && (contains(status.type, "int") || contains(status.type, "bit"));
  // The mapping's values must be numbers if the column is numeric, and texts if it is not. A boolean may be written
  // either way: as 0 and 1, or as 't' and 'f'.
  if (number == model_.status.text && !contains(status.type, "bool"))
    refuse_table(model_, "its column '" + status.name + "' is of type " + status.type + ", and the status values are " +
                             (model_.status.text ? "texts" : "numbers") + "; write them as the table has them");
  if (!is_enum) return;
  for (const Values* values : {&model_.status.pending, &model_.status.in_progress, &model_.status.retrying,
                               &model_.status.succeeded, &model_.status.failed, &model_.status.cancelled})
    for (const std::string& value : *values)
      if (!contains(status.type, "'" + value + "'"))
        refuse_table(model_, "its column '" + status.name + "' can't be '" + value + "': it is " + status.type);
}

// An index that begins with the status finds new rows without reading the delivered ones. It also returns them in order
// if the ordering column comes next, or if that is the primary key, with which every index implicitly ends.
void AdoptedTable::find_indexes() {
  const std::string& status = mapped_column(status_field_name()).name;
  const std::string& order = model_.order.empty() ? key_.front() : model_.order;
  const bool key_ends_indexes = facts_.primary_key == key_;
  for (const TableFacts::Index& index : facts_.indexes) {
    if (index.columns.empty() || index.columns.front() != status) continue;
    const bool in_order = (index.columns.size() > 1 && index.columns[1] == order) ||
                          (index.columns.size() == 1 && order == key_.front() && key_ends_indexes);
    if (!status_index_.empty() && !in_order) continue;
    status_index_ = index.name;
    is_status_index_ordered_ = in_order;
    if (in_order) return;
  }
}

bool AdoptedTable::has_signed_ids() const { return key_is_id_ && !contains(first_key().type, "unsigned"); }

bool AdoptedTable::writes_back_claims() const {
  const auto written_at_claim = {"last_publish_time", "locked_by", "lock_until", "version"};
  return !model_.status.in_progress.empty() || std::any_of(written_at_claim.begin(), written_at_claim.end(),
                                                           [&](const char* one) { return maps_field(one); });
}

bool AdoptedTable::reads_due_time() const { return reads_field("next_retry_time") || reads_field(detail::kDelayField); }

bool AdoptedTable::has_archive() const { return has_waybill_time_format(*dialect_, model_, facts_); }

std::string AdoptedTable::highest_rows_sql(std::string_view condition) const {
  return "SELECT " + key_text_sql() + ", " + source_field_sql("create_time") + ", " +
         source_field_sql("aggregate_type") + ", " + source_field_sql("aggregate_id") +
         render(" FROM {source} AS t WHERE " + std::string(condition)) + " ORDER BY " + column_value_sql(first_key()) +
         " DESC LIMIT 1000";
}

bool AdoptedTable::has_unique_event_no() const {
  if (!maps_field("event_no")) return false;
  const Values number{model_.columns.at("event_no")};
  return facts_.primary_key == number ||
         std::any_of(facts_.indexes.begin(), facts_.indexes.end(),
                     [&](const TableFacts::Index& one) { return one.unique && one.columns == number; });
}

/// Returns the name and the value of each field that an appended event can set.
std::vector<std::pair<std::string_view, AdoptedTable::Value>> AdoptedTable::fields_of(const NewEvent& event,
                                                                                      Timestamp now) {
  const auto optional = [](const auto& field) { return field ? Value(*field) : Value(nullptr); };
  return {{"event_no", event.event_no},
          {"aggregate_type", event.aggregate_type},
          {"aggregate_id", event.aggregate_id},
          {"event_type", event.event_type},
          {"event_version", std::int64_t{event.event_version}},
          {"event_source", event.event_source},
          {"publish_channel", event.publish_channel},
          {"topic", optional(event.topic)},
          {"routing_key", optional(event.routing_key)},
          {"event_payload", event.event_payload},
          {"event_headers", optional(event.event_headers)},
          {"trace_id", optional(event.trace_id)},
          {"remark", optional(event.remark)},
          {"max_retry_count", std::int64_t{event.max_retry_count}},
          {"next_retry_time", optional(event.next_retry_time)},
          {"create_time", event.create_time.value_or(now)},
          {"update_time", now}};
}

std::vector<AdoptedTable::Value> AdoptedTable::insert_values(const NewEvent& event, Timestamp now) const {
  if (event.id) throw InvalidEvent("id", event.event_no + ": " + name() + " gives its own keys; leave the id out");
  std::vector<Value> values;
  for (auto& [column, value] : fields_of(event, now)) {
    if (maps_field(column)) values.push_back(value);
    if (!maps_field(column) && is_among(kOptionalEventFields, column) && !std::holds_alternative<std::nullptr_t>(value))
      throw InvalidEvent(std::string(column), event.event_no + ": " + name() + " has no column for " +
                                                  std::string(column) + "; leave it out");
  }
  return values;
}

AppendResult AdoptedTable::append_result_of(bool inserted, const std::optional<Event>& stored,
                                            const NewEvent& event) const {
  if (!stored) throw StorageError(ErrorCode::invalid, event.event_no + ": the row can't be read; is it filtered out?");
  if (inserted) return {AppendStatus::inserted, stored->id, {}};
  return repetition_of(*stored, with_stored_unmapped_fields(*stored, event));
}

// Returns the event with the stored values in the fields that have no column, so that a difference in those does not
// turn a duplicate into a conflict.
NewEvent AdoptedTable::with_stored_unmapped_fields(const Event& stored, NewEvent event) const {
  const auto keep = [&](const char* name, auto& field, const auto& other) {
    if (!maps_field(name)) field = other;
  };
  keep("aggregate_type", event.aggregate_type, stored.aggregate_type);
  keep("aggregate_id", event.aggregate_id, stored.aggregate_id);
  keep("event_type", event.event_type, stored.event_type);
  keep("event_version", event.event_version, stored.event_version);
  keep("event_source", event.event_source, stored.event_source);
  keep("publish_channel", event.publish_channel, stored.publish_channel);
  keep("topic", event.topic, stored.topic);
  keep("routing_key", event.routing_key, stored.routing_key);
  keep("event_headers", event.event_headers, stored.event_headers);
  return event;
}

void AdoptedTable::refuse_status(std::string_view value) const {
  refuse_table(model_, "there are rows with status '" + std::string(value) +
                           "', which means nothing to waybill; say in [table.status] what it means");
}

void AdoptedTable::require_finished_time() const {
  if (times_->finished_time_sql().empty())
    throw StorageError(ErrorCode::invalid, name() +
                                               " has no column that says when a row was finished; map update_time or "
                                               "published_time, or remove old rows yourself");
}

void AdoptedTable::require(Table::Use use) const {
  if (use == Table::Use::replay)
    throw StorageError(ErrorCode::invalid, name() +
                                               " does not keep the order in which its events were published, so "
                                               "they can't be replayed; biz_outbox_event does");
  if (has_archive()) return;
  if (use == Table::Use::archive)
    throw StorageError(ErrorCode::invalid, name() + " has no archive; `waybill purge` removes its old finished rows");
  throw StorageError(
      ErrorCode::invalid,
      "the daily counts are those of biz_outbox_event and biz_message_event; `waybill stats` counts " + name());
}

std::vector<Finding> AdoptedTable::findings(std::string_view plan) const {
  using Level = Finding::Level;
  const std::string status = mapped_column(status_field_name()).name;
  const std::string order = model_.order.empty() ? key_.front() : model_.order;
  const std::string index =
      dialect_->traits().index_names_per_table ? "idx_waybill" : to_unquoted_identifier("idx_waybill_" + model_.table);
  const std::string create = "CREATE INDEX " + index + " ON " + dialect_->quoted_table(facts_.name) + " (" +
                             dialect_->quoted(status) + ", " + dialect_->quoted(order) + ")";
  std::vector<Finding> findings;
  std::string serving = status_index_;
  for (const std::string& partial : facts_.partial_indexes)
    if (serving.empty() && contains(plan, partial)) serving = partial;
  if (serving.empty())
    findings.push_back(
        {Level::warning, "claim-index",
         name() + " has no index that begins with " + status + ": each search for new rows reads the whole table",
         create});
  else
    findings.push_back(
        {Level::ok,
         "claim-index",
         serving + " finds new rows" + (is_status_index_ordered_ ? ", in order" : ", which are then sorted"),
         {}});
  if (!key_is_id_ && model_.order.empty() && !contains(column(key_.back())->type, "int"))
    findings.push_back(
        {Level::warning, "order",
         name() + " has no column that says in which order events happened: its key is " + first_key().type,
         "name one with order = \"…\", or do not rely on --order aggregate"});
  return findings;
}

// ---------------------------------------------------------------------------------------------------------------------
// Generates the SQL that makes an application's existing ("adopted") table look like Waybill's own outbox.
//
// The queries in sql/ have placeholders such as {source}, {pending} and {assignments}. This file builds the SQL
// fragment for each of them from the user's mapping. In all fragments `t` is the application's table, and `d` is the
// delivery table, in which Waybill keeps the delivery state of each row. To "register" a row is to insert its row in
// `d`. Waybill's statuses appear as numbers: 0 pending, 1 in progress, 2 succeeded, 3 failed and 4 cancelled.
//
// build_status_fragments() and build_registration_fragments() below explain their fragments. The part on keys builds
// those about the key, among them {link}, which joins `t` and `d`, and {same}, the condition that the delivery row was
// made for this very row and not for an earlier one with its key.
//
// A table may lack a status column, and mark delivered rows only by their published_time.

std::string AdoptedTable::insert_event_sql() const {
  if (!has_unique_event_no())
    throw StorageError(ErrorCode::invalid, name() +
                                               " has no unique column for event_no, so an event could not be told from "
                                               "its repetition; insert rows in your own transaction");
  Values columns;
  Values values;
  if (!uses_published_time_as_status_) {
    columns.push_back(dialect_->quoted(mapped_column("publish_status").name));
    values.push_back(first_status_literal({&model_.status.pending}));
  }
  // The job queue's counters are set explicitly, because an ORM may have removed their defaults.
  for (const char* count : {"retry_count", "version", "deleted"})
    if (has_archive()) {
      columns.push_back(dialect_->quoted(mapped_column(count).name));
      values.push_back(dialect_->literal(mapped_column(count), "0", false));
    }
  for (const auto& [one, unused] : fields_of(NewEvent{}, Timestamp{})) {
    if (!maps_field(one)) continue;
    columns.push_back(dialect_->quoted(mapped_column(one).name));
    values.push_back(is_time_field(one) ? times_->write_sql(one, "?") : dialect_->placeholder(mapped_column(one)));
  }
  if (!can_round_trip_events() || std::set(columns.begin(), columns.end()).size() != columns.size())
    throw StorageError(
        ErrorCode::invalid,
        name() + " does not keep each field of an event in a column of its own; insert its rows with your own program");
  return "INSERT INTO " + dialect_->quoted_table(facts_.name) + " (" + list_of(columns) + ") VALUES (" +
         list_of(values) + ")" + dialect_->skip_duplicate_clause(mapped_column("event_no"));
}

std::string AdoptedTable::aliased_column_sql(std::string_view name) const {
  const auto found = model_.columns.find(std::string(name));
  return found == model_.columns.end() ? std::string{} : "t." + dialect_->quoted(found->second);
}

// require_valid() has checked that the value is a number or has no quote in it.
std::string AdoptedTable::status_literal(const std::string& value) const {
  return dialect_->literal(mapped_column("publish_status"), value, model_.status.text);
}

// Returns the condition that the row's status is in one of these lists, which must be members of model_.status.
std::string AdoptedTable::status_in_condition(std::initializer_list<const Values*> lists) const {
  if (uses_published_time_as_status_) {
    const bool pending = is_among(lists, &model_.status.pending);
    const bool succeeded = is_among(lists, &model_.status.succeeded);
    return pending && succeeded ? "1 = 1"
                                : aliased_column_sql("published_time") + (pending ? " IS NULL" : " IS NOT NULL");
  }
  Values literals;
  for (const Values* values : lists)
    for (const std::string& value : *values)
      if (std::string one = status_literal(value); !is_among(literals, one)) literals.push_back(std::move(one));
  return aliased_column_sql("publish_status") + " IN (" + list_of(literals) + ")";
}

std::string AdoptedTable::first_status_literal(std::initializer_list<const Values*> lists) const {
  for (const Values* values : lists)
    if (!values->empty()) return status_literal(values->front());
  return "NULL";
}

/// Returns SQL for a constant of the mapping, in which each `{field}` is replaced by that field's value.
std::string AdoptedTable::constant_template_sql(std::string_view value) const {
  const std::size_t open = value.find('{');
  std::string front = "'" + std::string(value.substr(0, open)) + "'";
  if (open == std::string_view::npos) return front;
  const std::size_t close = value.find('}');
  return dialect_->concat_sql(dialect_->concat_sql(front, source_field_sql(value.substr(open + 1, close - open - 1))),
                              constant_template_sql(value.substr(close + 1)));
}

// Returns SQL for a field as the row `t` alone gives it: from a column, from JSON, from a constant, or else a default.
std::string AdoptedTable::source_field_sql(std::string_view name) const {
  if (name == "event_payload" || name == "event_headers") {
    const std::string value = raw_value_sql(name);
    return value.empty() ? dialect_->text_of("NULL") : value;
  }
  const Column* theirs = source_column_of(name);
  if (is_time_field(name)) return time_field_sql(name);
  const auto constant = model_.constants.find(std::string(name));
  if (is_integer_field(name)) {
    const std::string fallback = constant != model_.constants.end() ? constant->second
                                 : name == "event_version"          ? "1"
                                 : name == "max_retry_count"        ? std::to_string(kDefaultAttempts)
                                                                    : "0";
    return theirs == nullptr ? fallback : as_int(*theirs, fallback);
  }
  if (constant != model_.constants.end()) {
    const std::string text = constant_template_sql(constant->second);
    return name == "event_no" ? "COALESCE(" + text + ", " + event_no_from_key_sql() + ")" : text;
  }
  if (name == "event_no" || name == "aggregate_id") {
    const std::string by_key = name == "event_no" ? event_no_from_key_sql() : key_text_sql();
    if (theirs == nullptr) return by_key;
    // Events with an empty key in their JSON would all wait for each other.
    const bool skips_empty = name == "aggregate_id" && json_path_fields_.contains(name);
    const std::string text = dialect_->as_text(*theirs);
    return "COALESCE(" + (skips_empty ? "NULLIF(" + text + ", '')" : text) + ", " + by_key + ")";
  }
  if (theirs != nullptr) return dialect_->as_text(*theirs);
  if (name == "publish_channel") return "'MQ'";
  if (name == "aggregate_type" || name == "event_type" || name == "event_source") return table_name_literal_sql("");
  return dialect_->text_of("NULL");
}

std::string AdoptedTable::effective_status_sql() const {
  const StatusValues& status = model_.status;
  std::string text = "CASE WHEN " + status_in_condition({&status.succeeded}) + " THEN 2";
  if (!status.cancelled.empty()) text += " WHEN " + status_in_condition({&status.cancelled}) + " THEN 4";
  text += " WHEN d.id IS NOT NULL THEN d.publish_status";
  text += " WHEN NOT (" + valid_key_condition() + ") THEN 3";
  if (!status.in_progress.empty()) text += " WHEN " + status_in_condition({&status.in_progress}) + " THEN 1";
  if (!status.retrying.empty() || !status.failed.empty())
    text += " WHEN " + status_in_condition({&status.retrying, &status.failed}) + " THEN 3";
  return text + " ELSE 0 END";
}

// Returns SQL for a field as queries report it: the delivery state from `d` if that row exists, and the rest from `t`.
std::string AdoptedTable::effective_field_sql(std::string_view name) const {
  if (name == "id") return key_is_id_ ? column_value_sql(first_key()) : "COALESCE(d.id, 0)";
  if (name == "event_no" && is_numbered_by_key_) return "COALESCE(d.event_no, " + source_field_sql(name) + ")";
  if (name == "publish_status") return effective_status_sql();
  // A search by aggregate should not parse the JSON of the whole backlog.
  if (name == "aggregate_id" && json_path_fields_.contains(name))
    return "COALESCE(d.aggregate_id, " + source_field_sql(name) + ")";
  if (name == "aggregate_type" && delayed_events_skip_order())
    return "COALESCE(d.aggregate_type, " + ordering_aggregate_type_sql() + ")";
  static constexpr std::array<std::string_view, 10> kDelivered{
      "retry_count",       "max_retry_count", "next_retry_time", "locked_by", "lock_until",
      "last_publish_time", "published_time",  "fail_reason",     "version",   "update_time"};
  std::string value = source_field_sql(name);
  if (name == "update_time" && !maps_field(name))
    value = maps_field("create_time") ? source_field_sql("create_time") : "d.create_time";
  if (name == "create_time")
    return source_column_of(name) != nullptr ? "COALESCE(" + value + ", d.create_time)" : "d.create_time";
  if (name == "published_time" && !maps_field(name)) return kSuccessTimeSql;
  if (!is_among(kDelivered, name)) return value;
  if (name == "next_retry_time" && reads_due_time())
    return std::string("CASE WHEN d.id IS NULL OR (") + kAwaitsRowsTimeSql + ") THEN " + value +
           " ELSE d.next_retry_time END";
  if (name == "lock_until" && is_table_of_copies())  // See build_rereading_fragments().
    return "CASE WHEN d.id IS NULL THEN " + value + " WHEN d.publish_status = 1 THEN d.lock_until END";
  return "CASE WHEN d.id IS NULL THEN " + value + " ELSE d." + std::string(name) + " END";
}

/// Returns the condition that another sender has left an unregistered row in progress, or nothing if the table has no
/// such status.
std::string AdoptedTable::left_in_progress_condition() const {
  const StatusValues& status = model_.status;
  if (status.in_progress.empty()) return {};
  return "NOT (" + status_in_condition({&status.pending, &status.retrying, &status.failed}) + ") AND " +
         invalid_reason_sql() + " IS NULL";
}

std::string AdoptedTable::registration_status_sql() const {
  const StatusValues& status = model_.status;
  std::string branches = status.in_progress.empty() ? "" : " WHEN " + left_in_progress_condition() + " THEN 1";
  if (!status.retrying.empty() || !status.failed.empty())
    branches += " WHEN " + status_in_condition({&status.retrying, &status.failed}) + " THEN 3";
  return branches.empty() ? "0" : "CASE" + branches + " ELSE 0 END";
}

/// Returns whether a row with the status "retrying" is due at once, because no column says when. That does not hold if
/// the same status also means "failed for good".
bool AdoptedTable::retries_at_once() const {
  return !maps_field("next_retry_time") && !model_.status.retrying.empty() &&
         model_.status.retrying != model_.status.failed;
}

std::string AdoptedTable::registration_due_time_sql() const {
  std::string due = dialect_->clamped_due_time_sql(source_field_sql("next_retry_time"));
  if (!retries_at_once()) return due;
  return "CASE WHEN " + status_in_condition({&model_.status.retrying}) + " THEN " + now_sql() +
         (json_path_fields_.contains("next_retry_time") ? " ELSE " + due : "") + " END";
}

// Returns SQL for the value that a column of `d` gets when the row is registered.
std::string AdoptedTable::registration_value_sql(std::string_view name) const {
  if (name == "publish_status")
    return render("CASE WHEN {flaw} IS NULL THEN " + registration_status_sql() + " ELSE {flawed} END");
  if (name == "next_retry_time") return registration_due_time_sql();
  if (name == "locked_by") return render("CASE WHEN {left} THEN {other_sender} END");
  // The id by which a broker drops repeated messages includes this time, so a row that is set back to pending and
  // registered again gets a new id. A mapped column keeps its own value, because relays of older releases write this
  // one back to the row, where it may mean "sent".
  if (name == "published_time" && !maps_field(name)) return now_sql();
  // The event's remark is read from `t` when it is needed, so this column is free to hold the fingerprint that {same}
  // compares. An invalid row gets none, since it must still count as the same row after it is corrected.
  if (name == "remark" && needs_row_fingerprint()) return render("CASE WHEN {flaw} IS NULL THEN {fingerprint} END");
  // The wait for a retry is measured from update_time. These rows are due at once, so their wait begins now.
  if (name == "update_time" && retries_at_once())
    return "CASE WHEN " + status_in_condition({&model_.status.retrying}) + " THEN " + now_sql() + " ELSE COALESCE(" +
           source_field_sql(name) + ", " + now_sql() + ") END";
  if (name == "update_time" || name == "create_time")
    return source_column_of(name) != nullptr ? "COALESCE(" + source_field_sql(name) + ", " + now_sql() + ")"
                                             : now_sql();
  std::string value = source_field_sql(name);
  if (name == "version") return value + " % 2147483647";  // A claim adds one, which must not overflow.
  if (name == "fail_reason") value = "COALESCE(" + sql_fragments_.at("flaw") + ", " + value + ")";
  if (is_required_field(name)) value = "COALESCE(" + value + ", '')";
  return is_integer_field(name) || is_time_field(name) ? value : dialect_->truncated_text_sql(value);
}

// The same for an event that has not been attempted.
std::string AdoptedTable::first_value_sql(std::string_view name) const {
  if (name != "aggregate_type" || !delayed_events_skip_order()) return registration_value_sql(name);
  return dialect_->truncated_text_sql("COALESCE(" + ordering_aggregate_type_sql() + ", '')");
}

/// Returns SQL for the status that is written back to the row. If the table lacks a status, the nearest one is used.
std::string AdoptedTable::written_back_status_sql() const {
  const StatusValues& status = model_.status;
  if (uses_published_time_as_status_)
    return "CASE d.publish_status WHEN 2 THEN " + first_status_literal({&status.succeeded}) + " ELSE " +
           aliased_column_sql("publish_status") + " END";
  const std::string retrying = first_status_literal({&status.retrying, &status.pending});
  const std::string dead = first_status_literal({&status.failed, &status.retrying, &status.pending});
  return "CASE d.publish_status WHEN 1 THEN " + first_status_literal({&status.in_progress, &status.pending}) +
         " WHEN 2 THEN " + first_status_literal({&status.succeeded}) +
         " WHEN 3 THEN CASE WHEN d.retry_count >= d.max_retry_count OR d.next_retry_time IS NULL THEN " + dead +
         " ELSE " + retrying + " END WHEN 4 THEN " +
         first_status_literal({&status.cancelled, &status.failed, &status.pending}) + " ELSE " +
         first_status_literal({&status.pending}) + " END";
}

std::string AdoptedTable::write_back_assignments_sql() const {
  const std::string alias = dialect_->traits().qualified_assignments ? "t." : "";
  Values all;
  if (maps_field("publish_status"))
    all.push_back(alias + dialect_->quoted(mapped_column("publish_status").name) + " = " + written_back_status_sql());
  for (const std::string_view name : kWrittenBackColumns) {
    if (!maps_field(name)) continue;
    const TableFacts::Column& theirs = mapped_column(name);
    std::string value = "d." + std::string(name);
    // Where one status means both "try again" and "given up", the application's queries tell them by the count.
    if (name == "retry_count" && !model_.status.failed.empty() && model_.status.failed == model_.status.retrying)
      value =
          "CASE WHEN d.publish_status = 3 AND d.next_retry_time IS NULL AND d.retry_count < d.max_retry_count THEN "
          "d.max_retry_count ELSE d.retry_count END";
    // Only a success changes this time. A placeholder such as '-infinity' would not come back as it was read.
    const bool is_of_success = name == "published_time";
    if (is_of_success) value = kSuccessTimeSql;
    if (is_time_field(name)) value = times_->write_sql(name, value);
    if (theirs.max_chars != 0) value = dialect_->fit_text_to_column_sql(theirs, value);
    if (is_integer_field(name))
      value = dialect_->capped_count_sql(theirs, value);
    else if (!theirs.nullable || is_of_success)
      value = "COALESCE(" + value + ", " + (is_time_field(name) ? aliased_column_sql(name) : "''") + ")";
    all.push_back(alias + dialect_->quoted(theirs.name) + " = " + value);
  }
  // A retry policy may have replaced the limit, and the application's queries compare the count with it.
  if (const std::string limit = "max_retry_count"; maps_field(limit) && !has_own_attempt_limit(model_))
    all.push_back(alias + dialect_->quoted(mapped_column(limit).name) +
                  " = CASE WHEN d.publish_status = 3 THEN d.max_retry_count ELSE " + aliased_column_sql(limit) +
                  " END");
  return list_of(all);
}

// Builds all fragments. {source} and {delivery} are the two tables, and {by_status} and {by_key} are index hints.
// {visible} is the mapping's {filter} together with `deleted` = 0. {order} is the order of registration.
// {finished_time} is when a finished row last changed, and {redated} is an assignment that corrects that time.
void AdoptedTable::build_sql_fragments() {
  const Dialect::Traits& traits = dialect_->traits();
  const std::string kept = maps_field("deleted") ? dialect_->literal(mapped_column("deleted"), "0", false) : "";
  std::string visible = maps_field("deleted") ? aliased_column_sql("deleted") + " = " + kept : "";
  const std::string filter = "(" + dialect_->normalized_filter_sql(facts_, model_.filter) + ")";
  if (!model_.filter.empty()) visible += (visible.empty() ? "" : " AND ") + filter;
  sql_fragments_["source"] = dialect_->quoted_table(facts_.name);
  sql_fragments_["delivery"] = dialect_->quoted(model_.delivery_table);
  sql_fragments_["done_index"] = index_name_prefix(model_) + "_done";
  sql_fragments_["visible"] = visible.empty() ? "1 = 1" : visible;
  sql_fragments_["filter"] = model_.filter.empty() ? "1 = 1" : filter;
  sql_fragments_["not_deleted"] =
      maps_field("deleted") ? "COALESCE(" + aliased_column_sql("deleted") + ", " + kept + ") = " + kept : "1 = 1";
  sql_fragments_["by_status"] = dialect_->index_hint_clause(status_index_);
  sql_fragments_["by_key"] =
      dialect_->index_hint_clause(key_index_.empty() ? std::string(traits.primary_index) : key_index_);
  build_key_fragments();
  const bool by_key = model_.order.empty() || Values{model_.order} == key_;
  sql_fragments_["order"] = (by_key ? "" : column_value_sql(*column(model_.order)) + ", ") + sql_fragments_["keys"];
  build_status_fragments();
  sql_fragments_["assignments"] = write_back_assignments_sql();
  sql_fragments_["finished_time"] = times_->finished_time_sql().empty() ? "NULL" : times_->finished_time_sql();
  std::string& redated = sql_fragments_["redated"];
  for (const char* time : {"update_time", "published_time", "last_publish_time"})
    if (redated.empty() && maps_field(time))
      redated = dialect_->quoted(model_.columns.at(time)) + " = " +
                times_->write_sql(time, traits.numbered_parameters ? "?1" : "?");
  build_registration_fragments();
  build_rereading_fragments();
}

// Builds the conditions on the status of `t`:
// - {pending}, {finished} (succeeded or cancelled) and {known} (any status that the mapping has).
// - {open}: pending, retrying or failed. {live} adds "in progress", and so covers all unfinished rows.
// - {live_by_key} and {finished_by_key} are the same, but keep the database from using the status index.
// - {or_unset} extends a condition to rows whose status is NULL.
// - {left}: another sender, such as the application's former relay, has left the row in progress. It is registered with
//   a lease in the name of {other_sender}, and is taken over when that expires.
// - {current}: the delivery row still describes the row. If it does not, the row counts as a new event.
void AdoptedTable::build_status_fragments() {
  const StatusValues& status = model_.status;
  sql_fragments_["status"] = uses_published_time_as_status_ ? "0" : aliased_column_sql("publish_status");
  // The test for NULL is left out for a NOT NULL column, where it would make SQLite read the whole table.
  sql_fragments_["or_unset"] =
      !uses_published_time_as_status_ && mapped_column("publish_status").nullable ? render(" OR {status} IS NULL") : "";
  sql_fragments_["pending"] = status_in_condition({&status.pending});
  sql_fragments_["open"] = status_in_condition({&status.pending, &status.retrying, &status.failed});
  sql_fragments_["live"] =
      status_in_condition({&status.pending, &status.in_progress, &status.retrying, &status.failed});
  sql_fragments_["live_by_key"] = dialect_->status_condition_no_index(sql_fragments_["live"]);
  sql_fragments_["known"] = status_in_condition(
      {&status.pending, &status.in_progress, &status.retrying, &status.succeeded, &status.failed, &status.cancelled});
  sql_fragments_["finished"] = status_in_condition({&status.succeeded, &status.cancelled});
  sql_fragments_["finished_by_key"] = dialect_->status_condition_no_index(sql_fragments_["finished"]);
  sql_fragments_["left"] = status.in_progress.empty() ? "1 = 0" : left_in_progress_condition();
  // {again} finds dead and cancelled events whose row someone has set back to pending. That can only be told in a table
  // with a status for "failed", since otherwise such a row has been pending all along.
  sql_fragments_["again"] = status.failed.empty()
                                ? "1 = 0"
                                : sql_fragments_["pending"] + " AND COALESCE(d.fail_reason, '') NOT LIKE '" +
                                      std::string(kRowRefusesUpdatesPrefix) + "%'";
  // A row is marked as succeeded in the transaction that records its success in `d`. So if it is unfinished after that,
  // someone has reset it, and it is to go out again. The same holds for a row that another sender has given back.
  sql_fragments_["current"] = render("{same} AND NOT (d.publish_status = 2 AND {live})");
  sql_fragments_["other_sender"] = "'another sender'";
  if (!status.in_progress.empty())
    sql_fragments_["current"] += render(" AND NOT (COALESCE(d.locked_by, '') = {other_sender} AND {open})");
}

// Builds the fragments that fill the delivery table:
// - {flaw} is the reason why the row is not a valid event, or NULL. Such a row gets the status {flawed}, by which the
//   same transaction finds it and marks it as dead.
// - {never_found} is the reason why no search finds the row, or NULL.
// - {registered_columns} and {registered_values} make up the INSERT of a delivery row.
// - {refreshed} is the SET list that reads a failed event from its row again.
void AdoptedTable::build_registration_fragments() {
  sql_fragments_["flaw"] = invalid_reason_sql();
  sql_fragments_["never_found"] = undiscoverable_reason_sql();
  sql_fragments_["flawed"] = dialect_->traits().invalid_row_status_sql;
  sql_fragments_["registered_columns"] = std::string(kRegisteredColumns);
  Values values;
  for (const std::string& name : split_comma_list(kRegisteredColumns)) {
    values.push_back(first_value_sql(name));
    // A lease counts from this time.
    if (name == "update_time" && !model_.status.in_progress.empty())
      values.back() = render("CASE WHEN {left} THEN ") + now_sql() + " ELSE " + values.back() + " END";
  }
  sql_fragments_["registered_values"] = list_of(values);
  values.clear();
  for (const std::string& name : split_comma_list(kColumnsRefreshedOnRetry))
    if (name != "event_no" || !is_numbered_by_key_)
      values.push_back((dialect_->traits().qualified_assignments ? "d." : "") + name + " = " +
                       registration_value_sql(name));
  sql_fragments_["refreshed"] = list_of(values);
}

// Builds the fragments that keep the delivery row of a scheduled event in line with its row:
// - {awaits} holds for such a delivery row, and {still_pending} for its row.
// - {other_time} says that the row has another due time by now, and {other_fields} that it differs in anything else.
// - {reread} is the SET list that takes all that from the row. For a copy it also sets lock_until, which a pending
//   event has no other use for, to record that the original was there after its commit.
void AdoptedTable::build_rereading_fragments() {
  const std::string alias = dialect_->traits().qualified_assignments ? "d." : "";
  const std::string due = "COALESCE(" + registration_due_time_sql() + ", d.update_time)";
  Values differences;
  Values assignments{alias + "next_retry_time = " + due,
                     render(alias + "fail_reason = COALESCE({flaw}, d.fail_reason)"),
                     render(alias + "publish_status = CASE WHEN {flaw} IS NULL THEN 0 ELSE {flawed} END")};
  if (is_table_of_copies())
    assignments.push_back(render(alias + "lock_until = CASE WHEN {flaw} IS NULL THEN d.update_time END"));
  for (const std::string& name : split_comma_list(kColumnsRefreshedOnRetry)) {
    if (name == "event_no" || name == "remark") continue;  // A row that differs in these is another event.
    const std::string value = first_value_sql(name);
    assignments.push_back(alias + name + " = " + value);
    if (name != "event_version")
      differences.push_back("COALESCE(d." + name + ", '') <> " +
                            dialect_->as_comparable_text("COALESCE(" + value + ", '')"));
  }
  sql_fragments_["awaits"] = kAwaitsRowsTimeSql;
  sql_fragments_["still_pending"] = dialect_->status_condition_no_index(sql_fragments_["pending"]);
  sql_fragments_["other_time"] = "d.next_retry_time <> " + due;
  sql_fragments_["other_fields"] = list_of(differences, " OR ");
  sql_fragments_["reread"] = list_of(assignments);
}

std::string AdoptedTable::render(std::string_view text) const { return expand_placeholders(text, sql_fragments_); }

std::string AdoptedTable::render_delivery(std::string_view text, const TableModel& model,
                                          const std::string& key_definition, const std::string& key_constraint) {
  const std::string stem = index_name_prefix(model);
  // Other placeholders, such as {exact}, are left for the dialect to fill in.
  return expand_placeholders(text, {{"delivery", model.delivery_table},
                                    {"index", stem},
                                    {"done_index", stem + "_done"},
                                    {"key_definition", key_definition},
                                    {"key_constraint", key_constraint}});
}

std::string AdoptedTable::render_delivery(std::string_view text) const {
  return render_delivery(text, model_, sql_fragments_.at("key_definition"), sql_fragments_.at("key_constraint"));
}

// ---------------------------------------------------------------------------------------------------------------------
// SQL that converts an adopted table's values to event fields, and that detects invalid ones. No expression may fail on
// any row, as that would fail the whole statement.
//
// An adopted table is an application's existing table, from which Waybill delivers. Here `theirs` is one of its
// columns, and `name` is the field of the event that the mapping takes from it.

// Returns the queries that may find an event number, each as a view and its parameter. View::by_event_no compares the
// number that the row itself gives. View::by_row_key finds a row whose number `TABLE:KEY` was made of its key. A binary
// column is searched for the text's own bytes, and also for those that it spells as a UUID or in hexadecimal.
std::vector<std::pair<View, std::string>> AdoptedTable::lookups_for_event_no(std::string_view event_no) const {
  std::vector<std::pair<View, std::string>> places;
  const auto add = [&](View view, const Column& theirs, std::string_view text) {
    if (!dialect_->may_hold_bytes(theirs)) return void(places.emplace_back(view, text));
    places.emplace_back(view, dialect_->bytes_parameter(text));
    if (const auto bytes = decode_uuid_or_hex(text)) places.emplace_back(view, dialect_->bytes_parameter(*bytes));
  };
  if (maps_field("event_no"))
    add(View::by_event_no, mapped_column("event_no"), event_no);
  else if (json_path_fields_.contains("event_no") || !mapped_constant("event_no").empty())
    places.emplace_back(View::by_event_no, event_no);
  const std::string front = model_.table + ":";
  if (!event_no.starts_with(front)) return places;
  std::string_view key = event_no.substr(front.size());
  if (is_numbered_by_key_) key = key.substr(0, key.find('@'));
  const std::string_view digits = key.substr(key.starts_with('-') ? 1 : 0);
  const bool number = !digits.empty() && digits.find_first_not_of("0123456789") == std::string_view::npos;
  if (user_visible_key_.size() > 1)
    places.emplace_back(View::by_row_key, key);
  else if (const Column& theirs = *column(user_visible_key_.front()); number || !contains(theirs.type, "int"))
    add(View::by_row_key, theirs, key);
  return places;
}

const TableFacts::Column& AdoptedTable::mapped_column(std::string_view name) const {
  return *column(model_.columns.at(std::string(name)));
}

std::string AdoptedTable::as_int(const Column& theirs, const std::string& otherwise) const {
  const std::string fits = dialect_->is_int32_condition(theirs);
  if (fits.empty()) return "COALESCE(" + column_value_sql(theirs) + ", " + otherwise + ")";
  return "CASE WHEN " + fits + " THEN " + dialect_->as_int(theirs) + " ELSE " + otherwise + " END";
}

/// Returns the condition that the row's key can identify it. A key without an index is SQLite's rowid, which always
/// can.
std::string AdoptedTable::valid_key_condition() const {
  std::vector<std::string> conditions;
  for (const std::string& name : key_)
    if (std::string one = dialect_->valid_key_part_condition(*column(name), key_is_id_); !one.empty())
      conditions.push_back(std::move(one));
  return conditions.empty() || key_index_.empty() ? "1 = 1" : list_of(conditions, " AND ");
}

/// Returns whether the field's text may be longer than the delivery table keeps it.
bool AdoptedTable::may_be_too_long(std::string_view name) const {
  const auto is_long = [&](const Column& theirs) {
    return theirs.max_chars > kMaxDeliveryTextChars || dialect_->may_exceed_delivery_length(theirs);
  };
  if (const Column* theirs = source_column_of(name)) return is_long(*theirs);
  if (name != "event_no" || is_numbered_by_key_) return false;
  if (!mapped_constant(name).empty()) return !dialect_->truncated_text_sql("").empty();
  // Estimate the longest `TABLE:KEY`. A part of the key may be bytes, which take a separator, `0x` and two digits each.
  std::size_t longest = model_.table.size();
  for (const std::string& part : user_visible_key_) {
    if (is_long(*column(part))) return true;
    longest += 3 + 2 * column(part)->max_chars;
  }
  return longest > kMaxDeliveryTextChars;
}

/// Returns the branches of invalid_reason_sql() for one of the texts that the delivery table keeps.
std::string AdoptedTable::invalid_text_cases_sql(std::string_view name) const {
  const bool is_mapped = source_column_of(name) != nullptr;
  if (!is_mapped && name != "event_no") return {};
  const Column& theirs = is_mapped ? *source_column_of(name) : first_key();
  const std::string value = column_value_sql(theirs);
  const auto path = model_.paths.find(std::string(name));
  std::string branches;
  if (theirs.nullable && is_required_field(name) && name != "aggregate_id")  // The key replaces a NULL there.
    branches += problem_case_sql(value + " IS NULL", theirs, name,
                                 path == model_.paths.end() ? "is NULL" : "has no value at " + path->second);
  if (!is_mapped && !mapped_constant(name).empty())
    branches += " WHEN " + constant_template_sql(mapped_constant(name)) +
                " IS NULL THEN 'a column that the constant event_no names is NULL'";
  if (is_mapped && dialect_->may_hold_bytes(theirs))
    branches += problem_case_sql("NOT " + dialect_->valid_utf8_condition(theirs) + " AND LENGTH(" + value + ") <> 16",
                                 theirs, name, "holds bytes that are neither UTF-8 nor a UUID");
  // The event type may be longer, because a claim reads a truncated one from the row again.
  if (const std::string most = std::to_string(kMaxDeliveryTextChars); name != "event_type" && may_be_too_long(name))
    branches += problem_case_sql(
        "CHAR_LENGTH(" + (json_path_fields_.contains(name) ? value : source_field_sql(name)) + ") > " + most, theirs,
        name, "is longer than " + most + " characters");
  return branches;
}

/// Returns SQL for the reason why a row is not a valid event, or NULL. It omits checks that the types rule out.
std::string AdoptedTable::invalid_reason_sql() const {
  std::string branches;
  for (const std::string_view name : {"event_no", "aggregate_type", "aggregate_id", "event_type", "event_source",
                                      "publish_channel", "topic", "routing_key"})
    branches += invalid_text_cases_sql(name);
  // With a path, the column may be that of a binary payload, which has no headers.
  if (constexpr std::string_view name = "event_headers";
      maps_field(name) && !model_.paths.contains(std::string(name)) && dialect_->may_hold_bytes(mapped_column(name)))
    branches += problem_case_sql("NOT " + dialect_->valid_utf8_condition(mapped_column(name)), mapped_column(name),
                                 name, "holds bytes that are not UTF-8");
  if (const Column* theirs = source_column_of("event_version");
      theirs != nullptr && !dialect_->is_int32_condition(*theirs).empty())
    branches += problem_case_sql("NOT " + dialect_->is_int32_condition(*theirs), *theirs, "event_version",
                                 "is not a 32-bit whole number");
  // An event must not go out before it is due, so an unreadable due time makes it invalid.
  constexpr std::string_view kDue = "next_retry_time";
  if (const Column* theirs = source_column_of(kDue)) {
    const std::string text = column_value_sql(*theirs);
    const std::string is_unreadable = maps_field(kDue)
                                          ? times_->unreadable_condition(kDue)
                                          : text + " <> '' AND " + times_->parse_text_sql(text) + " IS NULL";
    if (!is_unreadable.empty())
      branches += problem_case_sql(is_unreadable, *theirs, kDue, "holds no time that waybill can read");
  }
  return first_problem_sql(branches);
}

/// Returns SQL for the reason why no search for new rows finds the row, or NULL.
std::string AdoptedTable::undiscoverable_reason_sql() const {
  std::string branches = problem_case_sql("NOT (" + valid_key_condition() + ")", first_key(), "the key",
                                          key_is_id_ ? "is not a whole number" : "is NULL");
  for (const std::string_view name : {"publish_status", "deleted"})
    if (maps_field(name) && !(uses_published_time_as_status_ && name == "publish_status"))
      branches += problem_case_sql(aliased_column_sql(name) + " IS NULL", mapped_column(name), name, "is NULL");
  return first_problem_sql(branches);
}

// ---------------------------------------------------------------------------------------------------------------------
// Lets the queries that were written for Waybill's own outbox table run on an application's existing ("adopted") one.
//
// Those queries name their table and columns by placeholders, which a TableTexts fills. This file makes one for each
// kind of query: claims and settlements, searches, and maintenance. `t` is the application's table, and `d` is the
// delivery table, in which Waybill keeps the delivery state of each row. An earlier part explains the fragments in
// braces, such as {source}.

// Makes the outbox's claims and settlements run on the delivery table. A subquery reads from `t` what that table lacks:
// the payload, the headers, a remark displaced by the fingerprint, and an event type that may have been truncated. The
// payload is NULL if the row is gone, is no longer to be sent, or is another row with the same key.
TableTexts AdoptedTable::delivery_table_texts() const {
  // The statements on the delivery table give it no alias.
  std::string same = sql_fragments_.at("same");
  for (const std::string_view name : {"d.event_no", "d.remark", "d.fail_reason"})
    same = replaced_everywhere(std::move(same), name, sql_fragments_.at("delivery") + std::string(name.substr(1)));
  const auto looked_up = [&](const std::string& name) {
    return render("(SELECT " + source_field_sql(name) + " FROM {source} AS t WHERE {lookup} AND " +
                  dialect_->key_lookup_extra_condition("{open} AND {visible}") +
                  (name == "event_payload" ? " AND " + same : "") + ")");
  };
  std::vector<std::string> columns = split_comma_list(kEventColumns);
  for (std::string& name : columns) {
    if (name == "event_type" && may_be_too_long(name))
      name = "COALESCE(CASE WHEN CHAR_LENGTH(event_type) = " + std::to_string(kMaxDeliveryTextChars) + " THEN " +
             looked_up(name) + " END, event_type)";
    else if (name == "event_payload" || name == "event_headers")
      name = raw_value_sql(name).empty() ? source_field_sql(name) : looked_up(name);
    else if (name == "remark" && needs_row_fingerprint())
      name = source_column_of(name) != nullptr || contains(mapped_constant(name), "{") ? looked_up(name)
                                                                                       : source_field_sql(name);
  }
  TableTexts texts;
  texts.table = model_.delivery_table;
  texts.columns = list_of(columns);
  return texts;
}

// Makes the outbox's read-only queries run on a derived table that joins `t` and `d`, and has the outbox's column
// names. A field whose index can serve a filter appears there twice: unconverted as NAME for the WHERE clause, and
// converted as shown_NAME for the result.
TableTexts AdoptedTable::view_texts(View view) const {
  const bool unfinished = view == View::unfinished || view == View::listed_unfinished;
  const bool listed = view == View::listed || view == View::listed_unfinished;
  const bool registered_only = !key_is_id_ && listed;
  const auto is_searched = [&](const std::string& name) {
    return maps_field(name) && dialect_->is_searchable(name, mapped_column(name));
  };
  std::vector<std::string> columns;
  std::vector<std::string> shown;
  for (const std::string& name : split_comma_list(kEventColumns)) {
    const bool moving = name != "event_payload" && name != "event_headers";
    if (is_searched(name)) columns.push_back(aliased_column_sql(name) + " AS " + name);
    shown.push_back(is_searched(name) ? "shown_" + name : name);
    const bool is_registered_id = registered_only && name == "id";  // Plain d.id can use its index.
    columns.push_back((is_registered_id ? "d.id"
                       : moving         ? effective_field_sql(name)
                                        : source_field_sql(name)) +
                      " AS " + shown.back());
  }
  // The archive is searched without the filter, because an archived event's number stays taken in any case.
  const std::string rows =
      view == View::archived ? dialect_->quoted_table(model_.table + "_archive") + " AS t " : "{source} AS t ";
  const auto is_asked = [&](const Column& theirs) {
    return column_value_sql(theirs) + dialect_->equals_parameter_sql(&theirs);
  };
  std::string which = view == View::archived ? is_asked(mapped_column("event_no")) : "{visible}";
  if (view == View::by_event_no)
    which +=
        " AND " + (maps_field("event_no") ? is_asked(mapped_column("event_no"))
                                          : source_field_sql("event_no") + dialect_->equals_parameter_sql(nullptr));
  if (view == View::by_row_key)
    which += " AND " +
             (user_visible_key_.size() == 1 ? is_asked(*column(user_visible_key_.front()))
                                            : key_text_sql() + dialect_->equals_parameter_sql(nullptr)) +
             (source_column_of("event_no") != nullptr
                  ? " AND " + column_value_sql(*source_column_of("event_no")) + " IS NULL"
                  : "");
  if (unfinished) which += " AND {live}";
  if (listed) which += " AND {has_key}";
  TableTexts texts;
  texts.columns = list_of(shown);
  texts.table = "(SELECT " + list_of(columns) +
                render(" FROM " + rows + (registered_only ? "" : "LEFT ") +
                       "JOIN {delivery} AS d ON {link} AND {current}{generations} WHERE " + which) +
                ") AS event";
  texts.has_indexes = false;
  return texts;
}

TableTexts AdoptedTable::upkeep_texts(const std::string& scope) const {
  TableTexts texts;
  texts.table = facts_.name;
  texts.scope = scope;
  texts.columns.clear();
  for (const std::string& name : split_comma_list(kEventColumns))
    if (maps_field(name)) texts.columns += (texts.columns.empty() ? "" : ", ") + name;
  texts.names.assign(kJobSideTableNames.begin(), kJobSideTableNames.end());
  for (const auto& [ours, theirs] : model_.columns)
    if (ours != theirs) texts.names.emplace_back(ours, theirs);
  // Where all tables' indexes share one name space, this table's have other names than the texts say.
  texts.has_indexes = dialect_->traits().index_names_per_table;
  if (!texts.has_indexes) texts.names.emplace_back("idx_create_time", "idx_message_create_time");
  return texts;
}

// ---------------------------------------------------------------------------------------------------------------------
// Identifies the rows of an adopted table: their keys, their event numbers, and the fingerprint that tells a row from
// an earlier one with the same key.
//
// An adopted table is an application's existing table, `t` in the SQL. Waybill keeps the delivery state of its rows in
// a delivery table, `d`. If the key is one integer that also gives the order (key_is_id_), `d.id` is that key.
// Otherwise `d` assigns the ids, and keeps the key in the columns source_key, source_key_2 and so on.
//
// For a table without a status, `t` is a table of copies that a trigger fills (adopted_copies.hpp). Then key_ is the id
// of a copy, and user_visible_key_ is the key of the application's row. Otherwise the two are equal.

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
  // A writer that repeats an event number means the same event. A key that the database repeats implies nothing.
  const bool key_is_writers_number =
      maps_field("event_no") && !has_separate_event_no_column() && !is_single_integer_key(facts_, key_);
  if (is_table_of_copies() || key_is_writers_number) return "1 = 1";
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

// ---------------------------------------------------------------------------------------------------------------------
// Builds the SQL for those fields of an event that are not simply a column of the application's existing (adopted)
// table: parts of JSON, the payload and the headers.
//
// The payload and the headers are selected as "raw values" (raw_value.hpp), which C++ code later turns into JSON. A raw
// value is one string: a prefix, then "items" that carry the mapping's settings (the JSON path, the content type and
// single headers), then the column's unchanged value. An item is a letter, a text in hexadecimal and a comma.

// Gives each field that lies within a JSON column a pseudo-column, whose SQL extracts the value at the first of the
// field's paths that has one. Other code can then treat the field as if it had a column of its own.
void AdoptedTable::resolve_json_path_fields() {
  for (const auto& [field, text] : model_.paths) {
    if (!maps_field(json_container_key(field))) continue;
    const Column& whole = mapped_column(json_container_key(field));
    std::vector<std::string> values;
    for (const detail::JsonPath& path : detail::parse_json_paths(text))
      values.push_back(dialect_->json_text_at_path_sql(whole, path));
    if (values.empty()) continue;
    const std::string first = (values.size() > 1 ? "COALESCE(" : "(") + list_of(values) + ")";
    json_path_fields_[field] = {.name = whole.name, .type = "json", .collation = {}, .json_value_sql = first};
  }
}

const TableFacts::Column* AdoptedTable::source_column_of(std::string_view name) const {
  if (const auto found = json_path_fields_.find(name); found != json_path_fields_.end()) return &found->second;
  return maps_field(name) ? &mapped_column(name) : nullptr;
}

std::string AdoptedTable::mapped_constant(std::string_view name) const {
  const auto found = model_.constants.find(std::string(name));
  return found == model_.constants.end() ? std::string{} : found->second;
}

// A due time that lies within JSON, or follows from a delay, counts only while the row is pending: Waybill rewrites
// neither, and a failed row that still had a due time would seem to wait for a retry.
std::string AdoptedTable::time_field_sql(std::string_view name) const {
  const bool is_due_time = name == "next_retry_time";
  const auto while_pending = [&](const std::string& time) {
    return is_due_time ? "CASE WHEN " + status_in_condition({&model_.status.pending}) + " THEN " + time + " END" : time;
  };
  const Column* theirs = source_column_of(name);
  std::string time(dialect_->traits().null_time_sql);
  if (theirs != nullptr)
    time = json_path_fields_.contains(name) ? while_pending(times_->parse_text_sql(column_value_sql(*theirs)))
                                            : times_->read_sql(name);
  const Column* delay = is_due_time ? source_column_of(detail::kDelayField) : nullptr;
  if (delay == nullptr) return time;
  return "COALESCE(" + time + ", " +
         while_pending(dialect_->time_after_delay_sql(time_field_sql("create_time"), dialect_->as_text(*delay))) + ")";
}

std::string AdoptedTable::content_type_item_sql() const {
  if (const Column* theirs = source_column_of(detail::kContentTypeField))
    return computed_raw_item_sql(*dialect_, {}, RawItemTag::content_type, dialect_->as_text(*theirs));
  const std::string type = mapped_constant(detail::kContentTypeField);
  return type.empty() ? type : "'" + constant_raw_item(RawItemTag::content_type, type) + "'";
}

/// Returns SQL for the headers that the model maps one by one, or nothing.
std::string AdoptedTable::header_items_sql() const {
  std::string items;
  const auto add = [&](std::string_view name, const std::string& text) {
    const std::string item = computed_raw_item_sql(*dialect_, constant_raw_item(RawItemTag::header_name, name),
                                                   RawItemTag::header_value, text);
    items = items.empty() ? item : dialect_->concat_sql(items, item);
  };
  for (const std::string& field : header_fields(model_))
    add(field.substr(detail::kHeaderField.size()), source_field_sql(field));
  // With key_type = "column", one more header says that the aggregate_id was a number in its column.
  if (mapped_constant(detail::kKeyTypeField) == "column" && maps_field("aggregate_id")) {
    const Column& key = mapped_column("aggregate_id");
    const std::string is_integer = key.is_copy_of_integer_column ? column_value_sql(key) + " IS NOT NULL"
                                                                 : dialect_->stored_integer_condition(key);
    if (!is_integer.empty()) add(detail::kKeyTypeHeader, "CASE WHEN " + is_integer + " THEN 'number' END");
  }
  return items;
}

// Returns SQL for the raw value of event_payload or event_headers, or an empty text if the field has no column,
// constant or item. The headers need the content type too, since some types are passed on in a header.
std::string AdoptedTable::raw_value_sql(std::string_view name) const {
  const bool is_payload = name == "event_payload";
  const auto path = model_.paths.find(std::string(name));
  std::string front = "'" + std::string(kRawValuePrefix) +
                      (path == model_.paths.end() ? "" : constant_raw_item(RawItemTag::path, path->second)) + "'";
  const bool needs_type = is_payload || mapped_constant(detail::kContentTypeField) != detail::kUnknownBytes;
  const std::string type = needs_type ? content_type_item_sql() : "";
  const std::string headers = is_payload ? "" : header_items_sql();
  for (const std::string& items : {type, headers})
    if (!items.empty()) front = dialect_->concat_sql(front, items);
  if (maps_field(name)) return dialect_->as_tagged_raw_value(front, mapped_column(name));
  // The constant is written in hexadecimal, because braces in it would be taken for placeholders.
  if (const std::string constant = mapped_constant(name); !constant.empty())
    return dialect_->concat_sql(dialect_->concat_sql(front, tag_sql_literal(RawValueTag::text)),
                                dialect_->as_comparable_text(dialect_->text_from_hex(hex_digits_of(constant))));
  return type.empty() && headers.empty() ? "" : dialect_->concat_sql(front, tag_sql_literal(RawValueTag::null));
}

// Returns whether later events of an aggregate may overtake one that was inserted with a due time.
bool AdoptedTable::delayed_events_skip_order() const {
  return mapped_constant(detail::kWhileDelayedField) == "pass" && source_column_of("next_retry_time") != nullptr;
}

/// Returns SQL for the aggregate_type of a row that is not in the delivery table yet, if delayed_events_skip_order(). A
/// delayed event gets `TYPE@EVENT_NO`. That makes it an aggregate of its own, for which no other event waits, and
/// leaves its aggregate_id unchanged as its key at a broker.
std::string AdoptedTable::ordering_aggregate_type_sql() const {
  const std::string is_delayed = status_in_condition({&model_.status.pending}) + " AND " +
                                 source_field_sql("retry_count") + " = 0 AND " + source_field_sql("next_retry_time") +
                                 " IS NOT NULL";
  return dialect_->as_comparable_text(dialect_->concat_sql(
      source_field_sql("aggregate_type"), "CASE WHEN " + is_delayed + " THEN " +
                                              dialect_->concat_sql("'@'", source_field_sql("event_no")) +
                                              " ELSE '' END"));
}

bool AdoptedTable::can_round_trip_events() const {
  const auto is_header = [](const auto& one) { return one.first.starts_with(detail::kHeaderField); };
  const std::string type = mapped_constant(detail::kContentTypeField);
  const bool adds_headers = std::any_of(model_.columns.begin(), model_.columns.end(), is_header) ||
                            std::any_of(model_.constants.begin(), model_.constants.end(), is_header);
  return maps_field("event_payload") && model_.paths.empty() && !maps_field(detail::kContentTypeField) &&
         (type.empty() || type == detail::kUnknownBytes || type == "application/json") &&
         !(adds_headers && maps_field("event_headers"));
}

}  // namespace waybill::backends
