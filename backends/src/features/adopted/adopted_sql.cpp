// Generates the SQL that makes an application's existing ("adopted") table look like Waybill's own outbox.
//
// The queries in sql/ have placeholders such as {source}, {pending} and {assignments}. This file builds the SQL
// fragment for each of them from the user's mapping. In all fragments `t` is the application's table, and `d` is the
// delivery table, in which Waybill keeps the delivery state of each row. To "register" a row is to insert its row in
// `d`. Waybill's statuses appear as numbers: 0 pending, 1 in progress, 2 succeeded, 3 failed and 4 cancelled.
//
// build_status_fragments() and build_registration_fragments() below explain their fragments. adopted_keys.cpp builds
// those about the key, among them {link}, which joins `t` and `d`, and {same}, the condition that the delivery row was
// made for this very row and not for an earlier one with its key.
//
// A table may lack a status column, and mark delivered rows only by their published_time.

#include <array>
#include <set>

#include "features/adopted/adopted_columns.hpp"
#include "features/adopted/adopted_table.hpp"
#include "waybill/error.hpp"

namespace waybill::backends {
namespace {

using Values = std::vector<std::string>;

/// The fields that are copied to the delivery table. The others are read from the application's row each time.
constexpr std::string_view kRegisteredColumns =
    "event_no, aggregate_type, aggregate_id, event_type, event_version, event_source, publish_channel, topic, "
    "routing_key, publish_status, retry_count, max_retry_count, next_retry_time, locked_by, last_publish_time, "
    "published_time, fail_reason, trace_id, remark, version, create_time, update_time";
/// The fields that are copied again when an operator retries an event, since its row may have been corrected.
constexpr std::string_view kColumnsRefreshedOnRetry =
    "event_no, aggregate_type, aggregate_id, event_type, event_version, event_source, publish_channel, topic, "
    "routing_key, trace_id, remark";
constexpr const char* kSuccessTimeSql = "(CASE WHEN d.publish_status = 2 THEN d.published_time END)";

std::string index_name_prefix(const TableModel& model) { return "idx_" + model.delivery_table; }

}  // namespace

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
    const bool orders = name == "aggregate_type" && delayed_events_skip_order();
    values.push_back(orders ? dialect_->truncated_text_sql("COALESCE(" + ordering_aggregate_type_sql() + ", '')")
                            : registration_value_sql(name));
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

}  // namespace waybill::backends
