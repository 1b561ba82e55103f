// An adopted table's texts.

#include <algorithm>
#include <array>
#include <map>
#include <set>

#include "common/adopted_columns.hpp"
#include "common/adopted_table.hpp"
#include "waybill/error.hpp"

namespace waybill::backends {
namespace {

using Values = std::vector<std::string>;

/// What the delivery table keeps of an event; the rest is read from the table each time.
constexpr std::string_view kRegistered =
    "event_no, aggregate_type, aggregate_id, event_type, event_version, event_source, publish_channel, topic, "
    "routing_key, publish_status, retry_count, max_retry_count, next_retry_time, locked_by, last_publish_time, "
    "fail_reason, "
    "trace_id, remark, version, create_time, update_time";
/// What of it is read again when an event is retried by hand: its row may have been mended.
constexpr std::string_view kRefreshed =
    "event_no, aggregate_type, aggregate_id, event_type, event_version, event_source, publish_channel, topic, "
    "routing_key, trace_id, remark";

std::string index_stem(const TableModel& model) { return "idx_" + model.delivery_table; }

std::string render_delivery(std::string_view text, const TableModel& model, const std::string& key_definition,
                            const std::string& key_constraint) {
  const std::string stem = index_stem(model);
  // {exact} and others are the dialect's.
  return replaced(text, {{"delivery", model.delivery_table},
                         {"index", stem},
                         {"done_index", stem + "_done"},
                         {"key_definition", key_definition},
                         {"key_constraint", key_constraint}});
}

}  // namespace

std::string AdoptedTable::append_text() const {
  if (!has_unique_number())
    throw StorageError(ErrorCode::invalid, name() +
                                               " has no unique column for event_no, so an event could not be told from "
                                               "its repetition; insert rows in your own transaction");
  Values columns;
  Values values;
  if (!time_is_status_) {
    columns.push_back(quoted_name(mapped("publish_status").name));
    values.push_back(first_of({&model_.status.pending}));
  }
  // An ORM may have taken their defaults from the job queue.
  for (const char* count : {"retry_count", "version", "deleted"})
    if (has_archive()) {
      columns.push_back(quoted_name(mapped(count).name));
      values.emplace_back("0");
    }
  for (const auto& [one, unused] : fields_of(NewEvent{}, Timestamp{})) {
    if (!has(one)) continue;
    columns.push_back(quoted_name(mapped(one).name));
    values.push_back(is_time(one) ? times_.written(one, "?") : std::string("?"));
  }
  if (!model_.paths.empty() || std::set(columns.begin(), columns.end()).size() != columns.size())
    throw StorageError(
        ErrorCode::invalid,
        name() + " keeps several fields of an event in one column; insert its rows with your own program");
  const bool sqlite = dialect_ == Dialect::sqlite;
  return "INSERT INTO " + quoted_name(facts_.name) + " (" + list_of(columns) + ") VALUES (" + list_of(values) + ")" +
         (sqlite ? " ON CONFLICT (" + quoted_name(model_.columns.at("event_no")) + ") DO NOTHING" : "");
}

std::string AdoptedTable::own(std::string_view name) const {
  const auto found = model_.columns.find(std::string(name));
  return found == model_.columns.end() ? std::string{} : "t." + quoted_name(found->second);
}

std::string AdoptedTable::literal(const std::string& value, bool text) const {
  return text ? "'" + value + "'" : value;  // require_valid(): no quote is in it, or it is a number
}

std::string AdoptedTable::status_list(std::initializer_list<const Values*> lists) const {
  if (time_is_status_) {
    const bool pending = std::count(lists.begin(), lists.end(), &model_.status.pending) != 0;
    const bool succeeded = std::count(lists.begin(), lists.end(), &model_.status.succeeded) != 0;
    return pending && succeeded ? "1 = 1" : own("published_time") + (pending ? " IS NULL" : " IS NOT NULL");
  }
  Values literals;
  for (const Values* values : lists)
    for (const std::string& value : *values) {
      std::string one = literal(value, model_.status.text);
      if (std::find(literals.begin(), literals.end(), one) == literals.end()) literals.push_back(std::move(one));
    }
  return own("publish_status") + " IN (" + list_of(literals) + ")";
}

std::string AdoptedTable::first_of(std::initializer_list<const Values*> lists) const {
  for (const Values* values : lists)
    if (!values->empty()) return literal(values->front(), model_.status.text);
  return "NULL";
}

std::string AdoptedTable::joined(const std::string& a, const std::string& b) const {
  return dialect_ == Dialect::mysql ? "CONCAT(" + a + ", " + b + ")" : a + " || " + b;
}

std::string AdoptedTable::text_of(const std::string& expression) const {
  return "CAST(" + expression + (dialect_ == Dialect::mysql ? " AS CHAR) COLLATE utf8mb4_bin" : " AS TEXT)");
}

/// The table may have another character set than what it is put together with.
std::string AdoptedTable::unicode(const std::string& expression) const {
  return dialect_ == Dialect::mysql ? "CONVERT(" + expression + " USING utf8mb4) COLLATE utf8mb4_bin" : expression;
}

std::string AdoptedTable::now() const { return dialect_ == Dialect::mysql ? "UTC_TIMESTAMP(6)" : "?1"; }

/// A text constant, with the columns that it names in braces.
std::string AdoptedTable::constant_of(std::string_view value) const {
  const std::size_t open = value.find('{');
  std::string front = "'" + std::string(value.substr(0, open)) + "'";
  if (open == std::string_view::npos) return front;
  const std::size_t close = value.find('}');
  return joined(joined(front, content(value.substr(open + 1, close - open - 1))), constant_of(value.substr(close + 1)));
}

std::string AdoptedTable::content(std::string_view name) const {
  const std::string value = own(name);
  if (name == "event_payload") return "COALESCE(" + json_of(name) + ", 'null')";
  if (name == "event_headers") return value.empty() ? text_of("NULL") : json_of(name);
  if (!value.empty() && is_time(name)) return times_.read(name);
  const auto constant = model_.constants.find(std::string(name));
  const std::string table = "'" + model_.table + "'";
  if (is_number(name)) {
    const std::string fallback = constant != model_.constants.end() ? constant->second
                                 : name == "event_version"          ? "1"
                                 : name == "max_retry_count"        ? "5"
                                                                    : "0";
    return value.empty() ? fallback : as_int(mapped(name), fallback);
  }
  if (constant != model_.constants.end()) return constant_of(constant->second);
  if (name == "event_no" || name == "aggregate_id") {
    const std::string by_key = name == "event_no" ? number_by_key() : key_as_text();
    return value.empty() ? by_key : "COALESCE(" + as_text(mapped(name)) + ", " + by_key + ")";
  }
  if (!value.empty()) return as_text(mapped(name));
  if (name == "publish_channel") return "'MQ'";
  if (name == "aggregate_type" || name == "event_type" || name == "event_source") return table;
  return is_time(name) && dialect_ == Dialect::mysql ? "CAST(NULL AS DATETIME(6))" : text_of("NULL");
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
  static constexpr std::array<std::string_view, 10> kDelivered{
      "retry_count",       "max_retry_count", "next_retry_time", "locked_by", "lock_until",
      "last_publish_time", "published_time",  "fail_reason",     "version",   "update_time"};
  std::string value = content(name);
  if (name == "update_time" && !has(name)) value = has("create_time") ? content("create_time") : "d.create_time";
  if (name == "create_time") return has(name) ? "COALESCE(" + value + ", d.create_time)" : "d.create_time";
  if (std::find(kDelivered.begin(), kDelivered.end(), name) == kDelivered.end()) return value;
  return "CASE WHEN d.id IS NULL THEN " + value + " ELSE d." + std::string(name) + " END";
}

/// A row that is in progress and has no delivery row was left so by another sender. Empty: there can be none.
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

/// A row that means "try again" and does not say when is due now; one that means "given up" never is.
bool AdoptedTable::retries_at_once() const {
  return !has("next_retry_time") && !model_.status.retrying.empty() && model_.status.retrying != model_.status.failed;
}

std::string AdoptedTable::registered_due() const {
  if (retries_at_once()) return "CASE WHEN " + status_list({&model_.status.retrying}) + " THEN " + now() + " END";
  const std::string due = content("next_retry_time");
  return dialect_ == Dialect::sqlite ? "max(" + due + ", 1)" : due;  // its claims look from 1970 on
}

std::string AdoptedTable::registered(std::string_view name) const {
  if (name == "publish_status")
    return render("CASE WHEN {flaw} IS NULL THEN " + registered_status() + " ELSE {flawed} END");
  if (name == "next_retry_time") return registered_due();
  if (name == "locked_by") return render("CASE WHEN {left} THEN {other_sender} END");
  // The remark is read from the row where it is needed, which leaves its column here free for what is_same_row() asks.
  // A row that must be mended has no fingerprint, since it has to change.
  if (name == "remark" && keeps_fingerprint()) return render("CASE WHEN {flaw} IS NULL THEN {fingerprint} END");
  // The wait for a retry counts from update_time, and these have none.
  if (name == "update_time" && retries_at_once())
    return "COALESCE(" + registered_due() + ", " + content(name) + ", " + now() + ")";
  if (name == "update_time" || name == "create_time")
    return has(name) ? "COALESCE(" + content(name) + ", " + now() + ")" : now();
  std::string value = content(name);
  if (name == "version") return value + " % 2147483647";  // a claim adds one
  if (name == "fail_reason") value = "COALESCE(" + parts_.at("flaw") + ", " + value + ")";
  if (is_needed(name)) value = "COALESCE(" + value + ", '')";
  if (is_number(name) || is_time(name) || dialect_ == Dialect::sqlite) return value;
  return "LEFT(" + value + ", " + std::to_string(kKeptChars) + ")";
}

/// Where the table has no word for a state, the nearest it has.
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

/// A text of ours as their column can hold it: a character that it can't would be an error, and that event's relay
/// would not come past it. (MariaDB takes even CONVERT for an error there.)
std::string AdoptedTable::fitting(const TableFacts::Column& theirs, const std::string& value) const {
  const auto is_in = [&](const std::string& charset) { return theirs.collation.starts_with(" COLLATE " + charset); };
  const std::string foreign = is_in("utf8mb4")  ? ""
                              : is_in("utf8")   ? "[\U00010000-\U0010FFFF]"
                              : is_in("latin1") ? "[^ -~\u00A0-\u00FF]"
                                                : "[^ -~]";
  const bool whole = foreign.empty() || theirs.collation.empty();
  const std::string text = whole ? value : "REGEXP_REPLACE(" + value + " COLLATE utf8mb4_bin, '" + foreign + "', '?')";
  const std::string most = std::to_string(theirs.max_chars);
  if (theirs.type != "tinytext" && !may_hold_bytes(theirs)) return "LEFT(" + text + ", " + most + ")";
  // These count bytes, of which a character has up to four.
  return "LEFT(" + text + ", IF(LENGTH(LEFT(" + text + ", " + most + ")) > " + most + ", " + most + " DIV 4, " + most +
         "))";
}

std::string AdoptedTable::assignments() const {
  const std::string alias = dialect_ == Dialect::mysql ? "t." : "";
  Values all;
  if (has("publish_status")) all.push_back(alias + quoted_name(mapped("publish_status").name) + " = " + status_shown());
  for (const std::string_view name : kWritten) {
    if (!has(name)) continue;
    const TableFacts::Column& theirs = *column(model_.columns.at(std::string(name)));
    std::string value = "d." + std::string(name);
    if (is_time(name)) value = times_.written(name, value);
    if (theirs.max_chars != 0) value = fitting(theirs, value);
    if (is_number(name))
      value = bounded(theirs, value);
    else if (!theirs.nullable)
      value = "COALESCE(" + value + ", " + (is_time(name) ? own(name) : "''") + ")";
    all.push_back(alias + quoted_name(theirs.name) + " = " + value);
  }
  return list_of(all);
}

void AdoptedTable::name_parts() {
  const bool mysql = dialect_ == Dialect::mysql;
  const auto hint = [&](const std::string& index) {
    if (index.empty()) return std::string{};
    return mysql ? " FORCE INDEX (" + quoted_name(index) + ")" : " INDEXED BY " + quoted_name(index);
  };
  std::string visible = has("deleted") ? own("deleted") + " = 0" : "";
  if (!model_.filter.empty()) visible += (visible.empty() ? "(" : " AND (") + model_.filter + ")";
  parts_["source"] = quoted_name(facts_.name);
  parts_["delivery"] = quoted_name(model_.delivery_table);
  parts_["done_index"] = index_stem(model_) + "_done";
  parts_["visible"] = visible.empty() ? "1 = 1" : visible;
  parts_["filter"] = model_.filter.empty() ? "1 = 1" : "(" + model_.filter + ")";
  parts_["not_deleted"] = has("deleted") ? "COALESCE(" + own("deleted") + ", 0) = 0" : "1 = 1";
  parts_["by_status"] = hint(status_index_);
  parts_["by_key"] = mysql ? hint(key_index_.empty() ? "PRIMARY" : key_index_) : hint(key_index_);
  name_key();
  const bool by_key = model_.order.empty() || Values{model_.order} == key_;
  parts_["order"] = (by_key ? "" : in_row(*column(model_.order)) + ", ") + parts_["keys"];
  name_statuses();
  parts_["assignments"] = assignments();
  parts_["finished_time"] = times_.finished_time().empty() ? "NULL" : times_.finished_time();
  std::string& redated = parts_["redated"];
  for (const char* time : {"update_time", "published_time", "last_publish_time"})
    if (redated.empty() && has(time))
      redated = quoted_name(model_.columns.at(time)) + " = " + times_.written(time, mysql ? "?" : "?1");
  name_registration();
}

void AdoptedTable::name_statuses() {
  const StatusValues& status = model_.status;
  const std::string without_index = dialect_ == Dialect::mysql ? "" : "+";
  parts_["status"] = time_is_status_ ? "0" : own("publish_status");
  // Only where it can be: beside a NOT NULL, SQLite would read the whole table for it.
  parts_["or_unset"] = !time_is_status_ && mapped("publish_status").nullable ? render(" OR {status} IS NULL") : "";
  parts_["pending"] = status_list({&status.pending});
  parts_["open"] = status_list({&status.pending, &status.retrying, &status.failed});
  parts_["live"] = status_list({&status.pending, &status.in_progress, &status.retrying, &status.failed});
  parts_["live_by_key"] = without_index + parts_["live"];
  parts_["known"] = status_list(
      {&status.pending, &status.in_progress, &status.retrying, &status.succeeded, &status.failed, &status.cancelled});
  parts_["finished"] = status_list({&status.succeeded, &status.cancelled});
  parts_["finished_by_key"] = without_index + parts_["finished"];
  parts_["left"] = status.in_progress.empty() ? "1 = 0" : is_left_in_progress();
  // Dead and cancelled events whose row says otherwise by now. Only a table with a word for it can say "again".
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
  const bool mysql = dialect_ == Dialect::mysql;
  parts_["flaw"] = flaw();
  parts_["never_found"] = never_found();
  // A state that an index finds, and that no row has outside the transaction: SQLite's is in progress without a lease.
  parts_["flawed"] = mysql ? "5" : "1";
  parts_["registered_columns"] = std::string(kRegistered);
  Values values;
  for (const std::string& name : words_of(kRegistered)) {
    values.push_back(registered(name));
    // A lease counts from this time.
    if (name == "update_time" && !model_.status.in_progress.empty())
      values.back() = render("CASE WHEN {left} THEN ") + now() + " ELSE " + values.back() + " END";
  }
  parts_["registered_values"] = list_of(values);
  values.clear();
  for (const std::string& name : words_of(kRefreshed))
    if (name != "event_no" || !is_numbered_by_key_)
      values.push_back((mysql ? "d." : "") + name + " = " + registered(name));
  parts_["refreshed"] = list_of(values);
}

std::string AdoptedTable::render(std::string_view text) const { return replaced(text, parts_); }

std::string AdoptedTable::render_delivery(std::string_view text, const TableModel& model) {
  return backends::render_delivery(text, model, {}, {});
}

std::string AdoptedTable::render_delivery(std::string_view text) const {
  return backends::render_delivery(text, model_, parts_.at("key_definition"), parts_.at("key_constraint"));
}

TableTexts AdoptedTable::delivery_texts() const {
  // The statements on the delivery table give it no alias.
  std::string same = parts_.at("same");
  for (const std::string_view name : {"d.event_no", "d.remark", "d.fail_reason"})
    same = replaced_everywhere(std::move(same), name, parts_.at("delivery") + std::string(name.substr(1)));
  const auto looked_up = [&](const std::string& name) {
    return render("(SELECT " + content(name) + " FROM {source} AS t WHERE {lookup} AND {open} AND {visible}" +
                  (name == "event_payload" ? " AND " + same : "") + ")");
  };
  Values columns = words_of(kEventColumns);
  for (std::string& name : columns) {
    if (name != "event_payload" && name != "event_headers" && (name != "remark" || !keeps_fingerprint())) continue;
    name = has(name) ? looked_up(name) : content(name);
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
  const bool sqlite = dialect_ == Dialect::sqlite;
  // Conditions on these are on the column as it is, so that its index serves them, unless it is one for bytes.
  const auto is_searched = [&](const std::string& name) {
    if (!has(name)) return false;
    if (!sqlite) return name == "event_no" && !may_hold_bytes(mapped(name));
    return !contains(mapped(name).type, "blob") &&
           (name == "event_no" || name == "aggregate_type" || name == "event_type" || name == "trace_id");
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
  // A number in the archive is taken, whatever else its row says.
  const std::string rows =
      view == View::archived ? quoted_name(model_.table + "_archive") + " AS t " : "{source} AS t ";
  const std::string is_asked = sqlite ? " IN (?1, CAST(?1 AS BLOB))" : " = ?";
  std::string which = view == View::archived ? own("event_no") + is_asked : "{visible}";
  if (view == View::one) which += " AND " + own("event_no") + is_asked;
  if (view == View::keyed)
    which += " AND " + (named_by_.size() == 1 ? in_row(*column(named_by_.front())) : key_as_text()) + is_asked +
             (has("event_no") ? " AND " + own("event_no") + " IS NULL" : "");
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
  // SQLite has one name space for all tables' indexes, so these have other names there.
  texts.has_indexes = dialect_ == Dialect::mysql;
  if (dialect_ == Dialect::sqlite) texts.names.emplace_back("idx_create_time", "idx_message_create_time");
  return texts;
}

}  // namespace waybill::backends
