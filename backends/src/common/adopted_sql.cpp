// An adopted table's texts.

#include <algorithm>
#include <array>
#include <map>

#include "common/adopted_columns.hpp"
#include "common/adopted_table.hpp"
#include "waybill/error.hpp"

namespace waybill::backends {
namespace {

using Values = std::vector<std::string>;

/// What waybill writes into the table, where it has a column for it.
constexpr std::array<std::string_view, 9> kWritten{"retry_count", "next_retry_time",   "locked_by",
                                                   "lock_until",  "last_publish_time", "published_time",
                                                   "fail_reason", "version",           "update_time"};
/// What the delivery table keeps of an event; the rest is read from the table each time.
constexpr std::string_view kRegistered =
    "event_no, aggregate_type, aggregate_id, event_type, event_version, event_source, publish_channel, topic, "
    "routing_key, publish_status, retry_count, max_retry_count, next_retry_time, last_publish_time, fail_reason, "
    "trace_id, remark, version, create_time, update_time";
/// What of it is read again when an event is retried by hand: its row may have been mended.
constexpr std::string_view kRefreshed =
    "event_no, aggregate_type, aggregate_id, event_type, event_version, event_source, publish_channel, topic, "
    "routing_key, trace_id, remark";

using Names = std::map<std::string, std::string, std::less<>>;

/// `{name}` by what it stands for; others stay, for those who know them.
std::string replaced(std::string_view text, const Names& names) {
  std::string result;
  std::size_t at = 0;
  for (std::size_t open = text.find('{'); open != std::string_view::npos; open = text.find('{', at)) {
    const std::size_t close = text.find('}', open) + 1;
    const auto name = names.find(text.substr(open + 1, close - open - 2));
    result.append(text.substr(at, open - at));
    result += name != names.end() ? name->second : std::string(text.substr(open, close - open));
    at = close;
  }
  return result.append(text.substr(at));
}

std::string index_stem(const TableModel& model) { return "idx_" + model.delivery_table; }

std::string render_delivery(std::string_view text, const TableModel& model, const std::string& key_definition) {
  const std::string stem = index_stem(model);
  const std::string done = stem + "_done";
  // {exact} and others are the dialect's.
  return replaced(
      text,
      {{"delivery", model.delivery_table}, {"index", stem}, {"done_index", done}, {"key_definition", key_definition}});
}

}  // namespace

std::string AdoptedTable::append_text() const {
  if (!has_unique_number())
    throw StorageError(ErrorCode::invalid, name() +
                                               " has no unique column for event_no, so an event could not be told from "
                                               "its repetition; insert rows in your own transaction");
  std::string columns = quoted_name(model_.columns.at("publish_status"));
  std::string values = first_of({&model_.status.pending});
  for (const auto& [one, unused] : fields_of(NewEvent{}, Timestamp{})) {
    if (!has(one)) continue;
    columns += ", " + quoted_name(model_.columns.at(std::string(one)));
    values += ", " + (is_time(one) ? times_.written(one, "?") : std::string("?"));
  }
  const bool sqlite = dialect_ == Dialect::sqlite;
  return "INSERT INTO " + quoted_name(model_.table) + " (" + columns + ") VALUES (" + values + ")" +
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

std::string AdoptedTable::content(std::string_view name) const {
  const std::string value = own(name);
  if (name == "event_payload") return "COALESCE(" + as_json(mapped(name)) + ", 'null')";
  if (name == "event_headers") return value.empty() ? text_of("NULL") : as_json(mapped(name));
  if (!value.empty() && is_time(name)) return times_.read(name);
  const auto constant = model_.constants.find(std::string(name));
  const std::string table = "'" + model_.table + "'";
  const std::string key = as_text(*column(key_));
  if (is_number(name)) {
    const std::string fallback = constant != model_.constants.end() ? constant->second
                                 : name == "event_version"          ? "1"
                                 : name == "max_retry_count"        ? "5"
                                                                    : "0";
    return value.empty() ? fallback : as_int(mapped(name), fallback);
  }
  if (constant != model_.constants.end()) return "'" + constant->second + "'";
  if (name == "event_no" || name == "aggregate_id") {
    const std::string by_key = name == "event_no" ? joined("'" + model_.table + ":'", key) : key;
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
  if (name == "id") return key_is_id_ ? "t." + quoted_name(key_) : "COALESCE(d.id, 0)";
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

std::string AdoptedTable::registered_status() const {
  if (model_.status.retrying.empty() && model_.status.failed.empty()) return "0";
  return "CASE WHEN " + status_list({&model_.status.retrying, &model_.status.failed}) + " THEN 3 ELSE 0 END";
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
  std::string text = alias + quoted_name(model_.columns.at("publish_status")) + " = " + status_shown();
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
    text += ", " + alias + quoted_name(theirs.name) + " = " + value;
  }
  return text;
}

void AdoptedTable::name_parts() {
  const StatusValues& status = model_.status;
  const bool mysql = dialect_ == Dialect::mysql;
  const auto hint = [&](const std::string& index) {
    if (index.empty()) return std::string{};
    return mysql ? " FORCE INDEX (" + quoted_name(index) + ")" : " INDEXED BY " + quoted_name(index);
  };
  std::string visible = has("deleted") ? own("deleted") + " = 0" : "";
  if (!model_.filter.empty()) visible += (visible.empty() ? "(" : " AND (") + model_.filter + ")";
  if (visible.empty()) visible = "1 = 1";
  const std::string order = "t." + quoted_name(model_.order.empty() ? key_ : model_.order);
  parts_["source"] = quoted_name(model_.table);
  parts_["delivery"] = quoted_name(model_.delivery_table);
  parts_["done_index"] = index_stem(model_) + "_done";
  parts_["key"] = "t." + quoted_name(key_);
  parts_["key_name"] = quoted_name(key_);
  parts_["key_column"] = key_is_id_ ? "id" : "source_key";
  parts_["visible"] = visible;
  parts_["open"] = status_list({&status.pending, &status.retrying, &status.failed});
  parts_["open_by_key"] = (mysql ? "" : "+") + parts_["open"];  // +: not by the status's index
  parts_["pending"] = status_list({&status.pending});
  parts_["live"] = status_list({&status.pending, &status.in_progress, &status.retrying, &status.failed});
  parts_["known"] = status_list(
      {&status.pending, &status.in_progress, &status.retrying, &status.succeeded, &status.failed, &status.cancelled});
  parts_["finished"] = status_list({&status.succeeded, &status.cancelled});
  parts_["finished_by_key"] = (mysql ? "" : "+") + parts_["finished"];
  parts_["order"] = order + (order == "t." + quoted_name(key_) ? "" : ", t." + quoted_name(key_));
  parts_["by_status"] = hint(status_index_);
  parts_["by_key"] = mysql ? hint(key_index_.empty() ? "PRIMARY" : key_index_) : hint(key_index_);
  parts_["status"] = own("publish_status");
  parts_["assignments"] = assignments();
  // Dead and cancelled events whose row says otherwise by now. Only a table with a word for it can say "again".
  parts_["again"] = status.failed.empty() ? "1 = 0" : status_list({&status.pending});
  parts_["finished_time"] = times_.finished_time().empty() ? "NULL" : times_.finished_time();
  std::string& redated = parts_["redated"];
  for (const char* time : {"update_time", "published_time", "last_publish_time"})
    if (redated.empty() && has(time))
      redated =
          quoted_name(model_.columns.at(time)) + " = " + times_.written(time, dialect_ == Dialect::mysql ? "?" : "?1");
  name_registration();
}

void AdoptedTable::name_registration() {
  const bool mysql = dialect_ == Dialect::mysql;
  // MySQL's ids have no sign, so a negative key is kept as its 64 bits. The link is said both ways, for both indexes.
  const bool recast = mysql && has_signed_ids();
  parts_["kept_key"] = render(recast ? "({key} | 0)" : "{key}");
  parts_["link"] = render(recast ? "d.id = {kept_key} AND {key} = CAST(d.id AS SIGNED)" : "d.{key_column} = {key}");
  parts_["delivery_key"] = render(recast ? "CAST({delivery}.id AS SIGNED)" : "{delivery}.{key_column}");
  parts_["key_text"] = render(may_hold_bytes(*column(key_)) ? "{key}" : "CAST({key} AS CHAR)");
  parts_["shown_key"] = as_text(*column(key_));
  parts_["has_key"] = has_key();
  parts_["flaw"] = flaw();
  parts_["never_found"] = never_found();
  parts_["filter"] = model_.filter.empty() ? "1 = 1" : "(" + model_.filter + ")";
  parts_["not_deleted"] = has("deleted") ? "COALESCE(" + own("deleted") + ", 0) = 0" : "1 = 1";
  // A state that an index finds, and that no row has outside the transaction: SQLite's is in progress without a lease.
  parts_["flawed"] = mysql ? "5" : "1";
  parts_["registered_columns"] = std::string(kRegistered);
  Values values;
  for (const std::string& name : words_of(kRegistered)) values.push_back(registered(name));
  parts_["registered_values"] = list_of(values);
  values.clear();
  for (const std::string& name : words_of(kRefreshed))
    values.push_back((mysql ? "d." : "") + name + " = " + registered(name));
  parts_["refreshed"] = list_of(values);
}

std::string AdoptedTable::render(std::string_view text) const { return replaced(text, parts_); }

std::string AdoptedTable::render_delivery(std::string_view text, const TableModel& model) {
  return backends::render_delivery(text, model, {});
}

/// A key that is not the id is kept beside it, of the same type.
std::string AdoptedTable::render_delivery(std::string_view text) const {
  const TableFacts::Column& key = *column(key_);
  const std::string definition =
      key_is_id_ ? std::string{} : "source_key " + key.type + key.collation + " NOT NULL UNIQUE,\n    ";
  return backends::render_delivery(text, model_, definition);
}

TableTexts AdoptedTable::delivery_texts() const {
  const std::string from = "(SELECT %v FROM {source} AS t WHERE {key} = {delivery_key} AND {open} AND {visible})";
  const auto looked_up = [&](std::string_view name) {
    std::string text = from;
    return text.replace(text.find("%v"), 2, content(name));
  };
  TableTexts texts;
  texts.table = model_.delivery_table;
  texts.columns.clear();
  for (const std::string& name : words_of(kEventColumns)) {
    const bool kept = name != "event_payload" && name != "event_headers";
    texts.columns += (texts.columns.empty() ? "" : ", ") + (kept ? name : render(looked_up(name)));
  }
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
    which += " AND {key}" + is_asked + (has("event_no") ? " AND " + own("event_no") + " IS NULL" : "");
  if (unfinished) which += " AND {live}";
  if (listed) which += " AND {has_key}";
  TableTexts texts;
  texts.columns = list_of(shown);
  texts.table =
      "(SELECT " + list_of(columns) +
      render(" FROM " + rows + (registered_only ? "" : "LEFT ") + "JOIN {delivery} AS d ON {link} WHERE " + which) +
      ") AS event";
  texts.has_indexes = false;
  return texts;
}

TableTexts AdoptedTable::upkeep_texts() const {
  TableTexts texts;
  texts.table = model_.table;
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
