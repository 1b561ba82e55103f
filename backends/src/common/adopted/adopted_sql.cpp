// Generates the SQL that makes an application's existing ("adopted") table look like Waybill's own outbox.
//
// The queries in sql/ have placeholders such as {source}, {pending} and {assignments}. This file builds the SQL
// fragment for each of them from the user's mapping. In all fragments `t` is the application's table, and `d` is the
// delivery table, in which Waybill keeps the delivery state of each row. To "register" a row is to insert its row in
// `d`. Waybill's statuses appear as numbers: 0 pending, 1 in progress, 2 succeeded, 3 failed and 4 cancelled.

#include <array>
#include <set>

#include "common/adopted/adopted_columns.hpp"
#include "common/adopted/adopted_table.hpp"
#include "waybill/error.hpp"

namespace waybill::backends {
namespace {

using Values = std::vector<std::string>;

/// The fields that are copied to the delivery table. The others are read from the application's row each time.
constexpr std::string_view kRegistered =
    "event_no, aggregate_type, aggregate_id, event_type, event_version, event_source, publish_channel, topic, "
    "routing_key, publish_status, retry_count, max_retry_count, next_retry_time, locked_by, last_publish_time, "
    "published_time, fail_reason, trace_id, remark, version, create_time, update_time";
/// The fields that are copied again when an operator retries an event, since its row may have been corrected.
constexpr std::string_view kRefreshed =
    "event_no, aggregate_type, aggregate_id, event_type, event_version, event_source, publish_channel, topic, "
    "routing_key, trace_id, remark";
constexpr const char* kTimeOfSuccess = "(CASE WHEN d.publish_status = 2 THEN d.published_time END)";

std::string index_stem(const TableModel& model) { return "idx_" + model.delivery_table; }

}  // namespace

std::string AdoptedTable::append_text() const {
  if (!has_unique_number())
    throw StorageError(ErrorCode::invalid, name() +
                                               " has no unique column for event_no, so an event could not be told from "
                                               "its repetition; insert rows in your own transaction");
  Values columns;
  Values values;
  if (!time_is_status_) {
    columns.push_back(dialect_->quoted(mapped("publish_status").name));
    values.push_back(first_of({&model_.status.pending}));
  }
  // The job queue's counters are set explicitly, because an ORM may have removed their defaults.
  for (const char* count : {"retry_count", "version", "deleted"})
    if (has_archive()) {
      columns.push_back(dialect_->quoted(mapped(count).name));
      values.push_back(dialect_->literal(mapped(count), "0", false));
    }
  for (const auto& [one, unused] : fields_of(NewEvent{}, Timestamp{})) {
    if (!has(one)) continue;
    columns.push_back(dialect_->quoted(mapped(one).name));
    values.push_back(is_time(one) ? times_->written(one, "?") : dialect_->placeholder(mapped(one)));
  }
  if (!has_plain_fields() || std::set(columns.begin(), columns.end()).size() != columns.size())
    throw StorageError(
        ErrorCode::invalid,
        name() + " does not keep each field of an event in a column of its own; insert its rows with your own program");
  return "INSERT INTO " + dialect_->quoted_table(facts_.name) + " (" + list_of(columns) + ") VALUES (" +
         list_of(values) + ")" + dialect_->unless_taken(mapped("event_no"));
}

std::string AdoptedTable::own(std::string_view name) const {
  const auto found = model_.columns.find(std::string(name));
  return found == model_.columns.end() ? std::string{} : "t." + dialect_->quoted(found->second);
}

// require_valid() has checked that the value is a number or has no quote in it.
std::string AdoptedTable::status_literal(const std::string& value) const {
  return dialect_->literal(mapped("publish_status"), value, model_.status.text);
}

std::string AdoptedTable::status_list(std::initializer_list<const Values*> lists) const {
  if (time_is_status_) {
    const bool pending = is_among(lists, &model_.status.pending);
    const bool succeeded = is_among(lists, &model_.status.succeeded);
    return pending && succeeded ? "1 = 1" : own("published_time") + (pending ? " IS NULL" : " IS NOT NULL");
  }
  Values literals;
  for (const Values* values : lists)
    for (const std::string& value : *values)
      if (std::string one = status_literal(value); !is_among(literals, one)) literals.push_back(std::move(one));
  return own("publish_status") + " IN (" + list_of(literals) + ")";
}

std::string AdoptedTable::first_of(std::initializer_list<const Values*> lists) const {
  for (const Values* values : lists)
    if (!values->empty()) return status_literal(values->front());
  return "NULL";
}

/// Returns SQL for a constant of the mapping, in which each `{field}` is replaced by that field's value.
std::string AdoptedTable::constant_of(std::string_view value) const {
  const std::size_t open = value.find('{');
  std::string front = "'" + std::string(value.substr(0, open)) + "'";
  if (open == std::string_view::npos) return front;
  const std::size_t close = value.find('}');
  return dialect_->joined(dialect_->joined(front, content(value.substr(open + 1, close - open - 1))),
                          constant_of(value.substr(close + 1)));
}

std::string AdoptedTable::content(std::string_view name) const {
  if (name == "event_payload" || name == "event_headers") {
    const std::string value = raw(name);
    return value.empty() ? dialect_->text_of("NULL") : value;
  }
  const Column* theirs = origin(name);
  if (theirs != nullptr && is_time(name)) return in_json_.contains(name) ? time_in_json(name) : times_->read(name);
  const auto constant = model_.constants.find(std::string(name));
  if (is_number(name)) {
    const std::string fallback = constant != model_.constants.end() ? constant->second
                                 : name == "event_version"          ? "1"
                                 : name == "max_retry_count"        ? "5"
                                                                    : "0";
    return theirs == nullptr ? fallback : as_int(*theirs, fallback);
  }
  if (constant != model_.constants.end()) {
    const std::string text = constant_of(constant->second);
    return name == "event_no" ? "COALESCE(" + text + ", " + number_by_key() + ")" : text;
  }
  if (name == "event_no" || name == "aggregate_id") {
    const std::string by_key = name == "event_no" ? number_by_key() : key_as_text();
    if (theirs == nullptr) return by_key;
    // Events with an empty key in their JSON would all wait for each other.
    const bool skips_empty = name == "aggregate_id" && in_json_.contains(name);
    const std::string text = dialect_->as_text(*theirs);
    return "COALESCE(" + (skips_empty ? "NULLIF(" + text + ", '')" : text) + ", " + by_key + ")";
  }
  if (theirs != nullptr) return dialect_->as_text(*theirs);
  if (name == "publish_channel") return "'MQ'";
  if (name == "aggregate_type" || name == "event_type" || name == "event_source") return name_as_text("");
  return is_time(name) ? std::string(dialect_->traits().null_time) : dialect_->text_of("NULL");
}

std::string AdoptedTable::seen_status() const {
  const StatusValues& status = model_.status;
  std::string text = "CASE WHEN " + status_list({&status.succeeded}) + " THEN 2";
  if (!status.cancelled.empty()) text += " WHEN " + status_list({&status.cancelled}) + " THEN 4";
  text += " WHEN d.id IS NOT NULL THEN d.publish_status";
  text += " WHEN NOT (" + has_key() + ") THEN 3";
  if (!status.in_progress.empty()) text += " WHEN " + status_list({&status.in_progress}) + " THEN 1";
  if (!status.retrying.empty() || !status.failed.empty())
    text += " WHEN " + status_list({&status.retrying, &status.failed}) + " THEN 3";
  return text + " ELSE 0 END";
}

std::string AdoptedTable::state(std::string_view name) const {
  if (name == "id") return key_is_id_ ? in_row(first_key()) : "COALESCE(d.id, 0)";
  if (name == "event_no" && is_numbered_by_key_) return "COALESCE(d.event_no, " + content(name) + ")";
  if (name == "publish_status") return seen_status();
  // A search by aggregate should not parse the JSON of the whole backlog.
  if (name == "aggregate_id" && in_json_.contains(name)) return "COALESCE(d.aggregate_id, " + content(name) + ")";
  if (name == "aggregate_type" && passes_delayed()) return "COALESCE(d.aggregate_type, " + ordering_type() + ")";
  static constexpr std::array<std::string_view, 10> kDelivered{
      "retry_count",       "max_retry_count", "next_retry_time", "locked_by", "lock_until",
      "last_publish_time", "published_time",  "fail_reason",     "version",   "update_time"};
  std::string value = content(name);
  if (name == "update_time" && !has(name)) value = has("create_time") ? content("create_time") : "d.create_time";
  if (name == "create_time")
    return origin(name) != nullptr ? "COALESCE(" + value + ", d.create_time)" : "d.create_time";
  if (name == "published_time" && !has(name)) return kTimeOfSuccess;
  if (!is_among(kDelivered, name)) return value;
  return "CASE WHEN d.id IS NULL THEN " + value + " ELSE d." + std::string(name) + " END";
}

/// Returns the condition that another sender has left an unregistered row in progress, or nothing if the table has no
/// such status.
std::string AdoptedTable::is_left_in_progress() const {
  const StatusValues& status = model_.status;
  if (status.in_progress.empty()) return {};
  return "NOT (" + status_list({&status.pending, &status.retrying, &status.failed}) + ") AND " + flaw() + " IS NULL";
}

std::string AdoptedTable::registered_status() const {
  const StatusValues& status = model_.status;
  std::string branches = status.in_progress.empty() ? "" : " WHEN " + is_left_in_progress() + " THEN 1";
  if (!status.retrying.empty() || !status.failed.empty())
    branches += " WHEN " + status_list({&status.retrying, &status.failed}) + " THEN 3";
  return branches.empty() ? "0" : "CASE" + branches + " ELSE 0 END";
}

/// Returns whether a row with the status "retrying" is due at once, because no column says when. That does not hold if
/// the same status also means "failed for good".
bool AdoptedTable::retries_at_once() const {
  return !has("next_retry_time") && !model_.status.retrying.empty() && model_.status.retrying != model_.status.failed;
}

std::string AdoptedTable::registered_due() const {
  std::string due = dialect_->claimable_time(content("next_retry_time"));
  if (!retries_at_once()) return due;
  return "CASE WHEN " + status_list({&model_.status.retrying}) + " THEN " + now() +
         (in_json_.contains("next_retry_time") ? " ELSE " + due : "") + " END";
}

std::string AdoptedTable::registered(std::string_view name) const {
  if (name == "publish_status")
    return render("CASE WHEN {flaw} IS NULL THEN " + registered_status() + " ELSE {flawed} END");
  if (name == "next_retry_time") return registered_due();
  if (name == "locked_by") return render("CASE WHEN {left} THEN {other_sender} END");
  // A message's id has this time, so that a row which is set back to pending gets a new one. A mapped column keeps its
  // own value, because older relays write this one to the row, where it may mean "sent".
  if (name == "published_time" && !has(name)) return now();
  // The remark is read from the row where it is needed, which leaves its column here free for what is_same_row() asks.
  // A row that must be mended has no fingerprint, since it has to change.
  if (name == "remark" && keeps_fingerprint()) return render("CASE WHEN {flaw} IS NULL THEN {fingerprint} END");
  // The wait for a retry counts from update_time, and these have none.
  if (name == "update_time" && retries_at_once())
    return "CASE WHEN " + status_list({&model_.status.retrying}) + " THEN " + now() + " ELSE COALESCE(" +
           content(name) + ", " + now() + ") END";
  if (name == "update_time" || name == "create_time")
    return origin(name) != nullptr ? "COALESCE(" + content(name) + ", " + now() + ")" : now();
  std::string value = content(name);
  if (name == "version") return value + " % 2147483647";  // a claim adds one
  if (name == "fail_reason") value = "COALESCE(" + parts_.at("flaw") + ", " + value + ")";
  if (is_needed(name)) value = "COALESCE(" + value + ", '')";
  return is_number(name) || is_time(name) ? value : dialect_->clipped(value);
}

/// Returns SQL for the status that is written back to the row. If the table lacks a status, the nearest one is used.
std::string AdoptedTable::status_shown() const {
  const StatusValues& status = model_.status;
  if (time_is_status_)
    return "CASE d.publish_status WHEN 2 THEN " + first_of({&status.succeeded}) + " ELSE " + own("publish_status") +
           " END";
  const std::string retrying = first_of({&status.retrying, &status.pending});
  const std::string dead = first_of({&status.failed, &status.retrying, &status.pending});
  return "CASE d.publish_status WHEN 1 THEN " + first_of({&status.in_progress, &status.pending}) + " WHEN 2 THEN " +
         first_of({&status.succeeded}) +
         " WHEN 3 THEN CASE WHEN d.retry_count >= d.max_retry_count OR d.next_retry_time IS NULL THEN " + dead +
         " ELSE " + retrying + " END WHEN 4 THEN " + first_of({&status.cancelled, &status.failed, &status.pending}) +
         " ELSE " + first_of({&status.pending}) + " END";
}

std::string AdoptedTable::assignments() const {
  const std::string alias = dialect_->traits().qualified_assignments ? "t." : "";
  Values all;
  if (has("publish_status"))
    all.push_back(alias + dialect_->quoted(mapped("publish_status").name) + " = " + status_shown());
  for (const std::string_view name : kWritten) {
    if (!has(name)) continue;
    const TableFacts::Column& theirs = mapped(name);
    std::string value = "d." + std::string(name);
    // Where one status means both "try again" and "given up", the application's queries tell them by the count.
    if (name == "retry_count" && !model_.status.failed.empty() && model_.status.failed == model_.status.retrying)
      value =
          "CASE WHEN d.publish_status = 3 AND d.next_retry_time IS NULL AND d.retry_count < d.max_retry_count THEN "
          "d.max_retry_count ELSE d.retry_count END";
    // Only a success changes this time. A placeholder such as '-infinity' would not come back as it was read.
    const bool is_of_success = name == "published_time";
    if (is_of_success) value = kTimeOfSuccess;
    if (is_time(name)) value = times_->written(name, value);
    if (theirs.max_chars != 0) value = dialect_->fitting(theirs, value);
    if (is_number(name))
      value = dialect_->bounded(theirs, value);
    else if (!theirs.nullable || is_of_success)
      value = "COALESCE(" + value + ", " + (is_time(name) ? own(name) : "''") + ")";
    all.push_back(alias + dialect_->quoted(theirs.name) + " = " + value);
  }
  // A retry policy may have raised the limit, and the application's queries compare the count with it.
  if (const std::string limit = "max_retry_count"; has(limit) && !default_attempts(model_).empty())
    all.push_back(alias + dialect_->quoted(mapped(limit).name) + " = CASE WHEN d.max_retry_count > " + own(limit) +
                  " AND d.publish_status = 3 THEN d.max_retry_count ELSE " + own(limit) + " END");
  return list_of(all);
}

void AdoptedTable::name_parts() {
  const Dialect::Traits& traits = dialect_->traits();
  const std::string kept = has("deleted") ? dialect_->literal(mapped("deleted"), "0", false) : "";
  std::string visible = has("deleted") ? own("deleted") + " = " + kept : "";
  const std::string filter = "(" + dialect_->filter_on(facts_, model_.filter) + ")";
  if (!model_.filter.empty()) visible += (visible.empty() ? "" : " AND ") + filter;
  parts_["source"] = dialect_->quoted_table(facts_.name);
  parts_["delivery"] = dialect_->quoted(model_.delivery_table);
  parts_["done_index"] = index_stem(model_) + "_done";
  parts_["visible"] = visible.empty() ? "1 = 1" : visible;
  parts_["filter"] = model_.filter.empty() ? "1 = 1" : filter;
  parts_["not_deleted"] = has("deleted") ? "COALESCE(" + own("deleted") + ", " + kept + ") = " + kept : "1 = 1";
  parts_["by_status"] = dialect_->by_index(status_index_);
  parts_["by_key"] = dialect_->by_index(key_index_.empty() ? std::string(traits.primary_index) : key_index_);
  name_key();
  const bool by_key = model_.order.empty() || Values{model_.order} == key_;
  parts_["order"] = (by_key ? "" : in_row(*column(model_.order)) + ", ") + parts_["keys"];
  name_statuses();
  parts_["assignments"] = assignments();
  parts_["finished_time"] = times_->finished_time().empty() ? "NULL" : times_->finished_time();
  std::string& redated = parts_["redated"];
  for (const char* time : {"update_time", "published_time", "last_publish_time"})
    if (redated.empty() && has(time))
      redated = dialect_->quoted(model_.columns.at(time)) + " = " +
                times_->written(time, traits.numbered_parameters ? "?1" : "?");
  name_registration();
}

void AdoptedTable::name_statuses() {
  const StatusValues& status = model_.status;
  parts_["status"] = time_is_status_ ? "0" : own("publish_status");
  // The test for NULL is left out for a NOT NULL column, where it would make SQLite read the whole table.
  parts_["or_unset"] = !time_is_status_ && mapped("publish_status").nullable ? render(" OR {status} IS NULL") : "";
  parts_["pending"] = status_list({&status.pending});
  parts_["open"] = status_list({&status.pending, &status.retrying, &status.failed});
  parts_["live"] = status_list({&status.pending, &status.in_progress, &status.retrying, &status.failed});
  parts_["live_by_key"] = dialect_->unindexed(parts_["live"]);
  parts_["known"] = status_list(
      {&status.pending, &status.in_progress, &status.retrying, &status.succeeded, &status.failed, &status.cancelled});
  parts_["finished"] = status_list({&status.succeeded, &status.cancelled});
  parts_["finished_by_key"] = dialect_->unindexed(parts_["finished"]);
  parts_["left"] = status.in_progress.empty() ? "1 = 0" : is_left_in_progress();
  // {again} finds dead and cancelled events whose row someone has set back to pending. That can only be told in a table
  // with a status for "failed", since otherwise such a row has been pending all along.
  parts_["again"] = status.failed.empty() ? "1 = 0"
                                          : parts_["pending"] + " AND COALESCE(d.fail_reason, '') NOT LIKE '" +
                                                std::string(kRefusesAll) + "%'";
  // A row is marked in the transaction that records its success. If it is unfinished after that, it is to go out again.
  parts_["current"] = render("{same} AND NOT (d.publish_status = 2 AND {live})");
  parts_["other_sender"] = "'another sender'";
  if (!status.in_progress.empty())
    parts_["current"] += render(" AND NOT (COALESCE(d.locked_by, '') = {other_sender} AND {open})");
}

void AdoptedTable::name_registration() {
  parts_["flaw"] = flaw();
  parts_["never_found"] = never_found();
  parts_["flawed"] = dialect_->traits().flawed_status;
  parts_["registered_columns"] = std::string(kRegistered);
  Values values;
  for (const std::string& name : words_of(kRegistered)) {
    const bool orders = name == "aggregate_type" && passes_delayed();
    values.push_back(orders ? dialect_->clipped("COALESCE(" + ordering_type() + ", '')") : registered(name));
    // A lease counts from this time.
    if (name == "update_time" && !model_.status.in_progress.empty())
      values.back() = render("CASE WHEN {left} THEN ") + now() + " ELSE " + values.back() + " END";
  }
  parts_["registered_values"] = list_of(values);
  values.clear();
  for (const std::string& name : words_of(kRefreshed))
    if (name != "event_no" || !is_numbered_by_key_)
      values.push_back((dialect_->traits().qualified_assignments ? "d." : "") + name + " = " + registered(name));
  parts_["refreshed"] = list_of(values);
}

std::string AdoptedTable::render(std::string_view text) const { return replaced(text, parts_); }

std::string AdoptedTable::render_delivery(std::string_view text, const TableModel& model,
                                          const std::string& key_definition, const std::string& key_constraint) {
  const std::string stem = index_stem(model);
  // {exact} and others are the dialect's.
  return replaced(text, {{"delivery", model.delivery_table},
                         {"index", stem},
                         {"done_index", stem + "_done"},
                         {"key_definition", key_definition},
                         {"key_constraint", key_constraint}});
}

std::string AdoptedTable::render_delivery(std::string_view text) const {
  return render_delivery(text, model_, parts_.at("key_definition"), parts_.at("key_constraint"));
}

TableTexts AdoptedTable::delivery_texts() const {
  // The statements on the delivery table give it no alias.
  std::string same = parts_.at("same");
  for (const std::string_view name : {"d.event_no", "d.remark", "d.fail_reason"})
    same = replaced_everywhere(std::move(same), name, parts_.at("delivery") + std::string(name.substr(1)));
  const auto looked_up = [&](const std::string& name) {
    return render("(SELECT " + content(name) + " FROM {source} AS t WHERE {lookup} AND " +
                  dialect_->beside_key("{open} AND {visible}") + (name == "event_payload" ? " AND " + same : "") + ")");
  };
  Values columns = words_of(kEventColumns);
  for (std::string& name : columns) {
    if (name == "event_type" && may_be_too_long(name))
      name = "COALESCE(CASE WHEN CHAR_LENGTH(event_type) = " + std::to_string(kKeptChars) + " THEN " + looked_up(name) +
             " END, event_type)";
    else if (name == "event_payload" || name == "event_headers")
      name = raw(name).empty() ? content(name) : looked_up(name);
    else if (name == "remark" && keeps_fingerprint())
      name = origin(name) != nullptr || contains(setting(name), "{") ? looked_up(name) : content(name);
  }
  TableTexts texts;
  texts.table = model_.delivery_table;
  texts.columns = list_of(columns);
  return texts;
}

TableTexts AdoptedTable::view_texts(View view) const {
  const bool unfinished = view == View::unfinished || view == View::listed_unfinished;
  const bool listed = view == View::listed || view == View::listed_unfinished;
  const bool registered_only = !key_is_id_ && listed;
  const auto is_searched = [&](const std::string& name) {
    return has(name) && dialect_->is_searchable(name, mapped(name));
  };
  Values columns;
  Values shown;
  for (const std::string& name : words_of(kEventColumns)) {
    const bool moving = name != "event_payload" && name != "event_headers";
    if (is_searched(name)) columns.push_back(own(name) + " AS " + name);
    shown.push_back(is_searched(name) ? "shown_" + name : name);
    const bool is_registered_id = registered_only && name == "id";  // as it is, for its index
    columns.push_back((is_registered_id ? "d.id" : moving ? state(name) : content(name)) + " AS " + shown.back());
  }
  // The archive is searched without the filter, because an archived event's number stays taken in any case.
  const std::string rows =
      view == View::archived ? dialect_->quoted_table(model_.table + "_archive") + " AS t " : "{source} AS t ";
  const auto is_asked = [&](const Column& theirs) { return in_row(theirs) + dialect_->equals_parameter(&theirs); };
  std::string which = view == View::archived ? is_asked(mapped("event_no")) : "{visible}";
  if (view == View::one)
    which += " AND " + (has("event_no") ? is_asked(mapped("event_no"))
                                        : content("event_no") + dialect_->equals_parameter(nullptr));
  if (view == View::keyed)
    which += " AND " +
             (named_by_.size() == 1 ? is_asked(*column(named_by_.front()))
                                    : key_as_text() + dialect_->equals_parameter(nullptr)) +
             (origin("event_no") != nullptr ? " AND " + in_row(*origin("event_no")) + " IS NULL" : "");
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
  for (const std::string& name : words_of(kEventColumns))
    if (has(name)) texts.columns += (texts.columns.empty() ? "" : ", ") + name;
  texts.names.assign(kMessageTables.begin(), kMessageTables.end());
  for (const auto& [ours, theirs] : model_.columns)
    if (ours != theirs) texts.names.emplace_back(ours, theirs);
  // Where all tables' indexes share one name space, this table's have other names than the texts say.
  texts.has_indexes = dialect_->traits().index_names_per_table;
  if (!texts.has_indexes) texts.names.emplace_back("idx_create_time", "idx_message_create_time");
  return texts;
}

}  // namespace waybill::backends
