// The part of AdoptedTable that checks whether the user's mapping fits an application's existing ("adopted") table,
// finds the index that serves the search for new rows, and prepares the values of appended events.
#include "features/adopted/adopted_table.hpp"

#include <algorithm>
#include <array>

#include "common/requests.hpp"
#include "waybill/error.hpp"
#include "waybill/options.hpp"

namespace waybill::backends {
namespace {

using Values = std::vector<std::string>;

/// The optional fields of an event. If the table has no column for one, an appended event must leave it unset.
constexpr std::array<std::string_view, 6> kOptionalEventFields{"topic",    "routing_key", "event_headers",
                                                               "trace_id", "remark",      "next_retry_time"};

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

}  // namespace waybill::backends
