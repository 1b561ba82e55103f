#include "waybill/table_model.hpp"

#include <algorithm>
#include <array>
#include <set>

#include "base/ascii.hpp"
#include "core/internal/columns.hpp"
#include "core/internal/table_mapping.hpp"
#include "waybill/binary_body.hpp"
#include "waybill/error.hpp"
#include "waybill/json.hpp"
#include "waybill/limits.hpp"
#include "waybill/options.hpp"

namespace waybill {
namespace {

/// The texts that may be constants.
constexpr std::array<std::string_view, 9> kTexts{"aggregate_type", "aggregate_id", "event_type",
                                                 "event_source",   "topic",        "publish_channel",
                                                 "routing_key",    "trace_id",     "remark"};

/// Columns that have the same name on both sides.
std::map<std::string, std::string> with_own_names(std::initializer_list<const char*> same,
                                                  std::map<std::string, std::string> others) {
  for (const char* name : same) others.emplace(name, name);
  return others;
}

TableModel message_table() {
  TableModel model;
  model.table = "biz_message_event";
  model.delivery_table = "waybill_message_delivery";
  model.columns = with_own_names(
      {"id", "event_no", "event_type", "event_source", "event_payload", "retry_count", "max_retry_count",
       "next_retry_time", "fail_reason", "trace_id", "remark", "version", "deleted", "create_time", "update_time"},
      {{"aggregate_type", "biz_type"},
       {"aggregate_id", "biz_id"},
       {"publish_status", "event_status"},
       {"last_publish_time", "last_handle_time"},
       {"published_time", "success_time"}});
  model.constants = {{"publish_channel", "EVENT_BUS"}};
  model.time_zone = "+00:00";  // as biz_outbox_event
  model.status = {{"0"}, {"1"}, {"3"}, {"2"}, {"3"}, {"4"}, false};
  return model;
}

TableModel domain_event_table() {
  TableModel model;
  model.table = "domain_event_outbox";
  model.columns = with_own_names({"aggregate_type", "aggregate_id"}, {{"event_no", "event_id"},
                                                                      {"event_type", "event_name"},
                                                                      {"event_payload", "payload"},
                                                                      {"publish_status", "status"}});
  model.status = {{"0"}, {}, {}, {"1"}, {}, {}, false};
  return model;
}

TableModel local_message_table() {
  TableModel model;
  model.table = "outbox";
  model.columns = with_own_names({"id", "retry_count", "create_time", "update_time"}, {{"aggregate_id", "business_id"},
                                                                                       {"event_type", "message_type"},
                                                                                       {"event_payload", "payload"},
                                                                                       {"publish_status", "status"}});
  model.constants = {{"max_retry_count", "3"}};  // the seed's sender gives up at the third failure
  model.status = {{"PENDING"}, {}, {}, {"SENT"}, {"FAILED"}, {}, true};
  return model;
}

const std::array<TableModel, 3>& known_tables() {
  static const auto& tables =
      *new std::array<TableModel, 3>{message_table(), domain_event_table(), local_message_table()};
  return tables;
}

bool is_identifier(std::string_view text) {
  const auto ok = [](char c) { return is_alnum(c) || c == '_' || c == '$'; };
  return !text.empty() && text.size() <= 64 && std::all_of(text.begin(), text.end(), ok);
}

void require_identifier(const std::string& what, std::string_view name) {
  if (is_identifier(name)) return;
  throw ConfigError(
      what + ": '" + std::string(name) +
      "' can't be the name of a table of waybill's; letters, digits, '_' and '$' may be in it, 64 at most");
}

bool is_header(std::string_view field) { return field.starts_with(detail::kHeaderField); }

bool is_text(std::string_view field) { return std::find(kTexts.begin(), kTexts.end(), field) != kTexts.end(); }

bool is_count(std::string_view field) { return field == "event_version" || field == "max_retry_count"; }

bool is_json(std::string_view field) { return field == "event_payload" || field == "event_headers"; }

bool is_setting(std::string_view field) {
  return field == detail::kKeyTypeField || field == detail::kWhileDelayedField;
}

void require_known(const std::string& where, const std::string& name) {
  if (is_header(name)) {
    if (name != detail::kHeaderField && std::all_of(name.begin(), name.end(), is_name_character)) return;
    throw ConfigError(where + ": '" + name + "': a header's name may have letters, digits, '-', '_' and '.'");
  }
  const auto& names = detail::model_fields();
  if (std::find(names.begin(), names.end(), name) != names.end()) return;
  const std::string near = nearest_name(name, names);
  throw ConfigError(where + ": '" + name + "' is no column of biz_outbox_event" +
                    (near.empty() ? std::string{} : "; did you mean '" + near + "'?"));
}

bool is_number(std::string_view text) {
  return text.size() < 12 && is_digits(text.substr(text.starts_with('-') ? 1 : 0));
}

/// Texts of a model are written into statements, so they may have no character that could end them.
bool has_plain_characters(const std::string& text) {
  return text.find_first_of("'\"\\`{}?") == std::string::npos &&
         std::all_of(text.begin(), text.end(), [](char c) { return static_cast<unsigned char>(c) >= 0x20; });
}

bool is_plain(const std::string& text) { return text.size() <= 64 && has_plain_characters(text); }

/// The user's names stand between backticks in statements, and within texts.
void require_name(const std::string& what, const std::string& name) {
  if (!name.empty() && utf8_length(name).value_or(65) <= 64 && has_plain_characters(name)) return;
  throw ConfigError(what + ": '" + name +
                    "' can't be the name of a table or column; write it without quotes. It may have 64 characters, but "
                    "no backslash, brace or question mark");
}

/// The constant without the names of columns that it has in braces.
std::string without_columns(const std::string& where, const TableModel& model, std::string value) {
  for (std::size_t open = value.find('{'); open != std::string::npos; open = value.find('{')) {
    const std::size_t close = value.find('}', open);
    if (close == std::string::npos) break;
    const std::string name = value.substr(open + 1, close - open - 1);
    const auto constant = model.constants.find(name);
    const bool is_mapped = model.columns.contains(name) || model.paths.contains(name) ||
                           (constant != model.constants.end() && constant->second.find('{') == std::string::npos);
    if ((name != "event_no" && !is_text(name)) || (model.layout.empty() && !is_mapped))
      throw ConfigError(where + ": {" + name + "} in a constant must name a text column that is mapped");
    value.erase(open, close - open + 1);
  }
  return value;
}

/// Returns what the constant must be if it is not, or else nothing. Numbers and texts stand in statements as they are.
std::string unmet_by_constant(const std::string& where, const TableModel& model, const std::string& name) {
  const std::string& value = model.constants.at(name);
  const auto unless = [](bool holds, const char* rule) { return std::string(holds ? "" : rule); };
  if (is_count(name))
    return unless(value.size() <= 9 && is_digits(value), "must be a whole number from 0 to 999999999");
  if (name == "event_payload") return unless(!json_fault(value), "must be JSON in a string, such as '{}'");
  if (name == "event_headers") return unless(is_json_object(value), "must be a JSON object in a string");
  if (name == detail::kContentTypeField)
    return unless(is_content_type(value), "must be a media type such as application/x-protobuf");
  if (name == detail::kKeyTypeField) return unless(value == "text" || value == "column", "must be text or column");
  if (name == detail::kWhileDelayedField) return unless(value == "hold" || value == "pass", "must be hold or pass");
  const bool is_made_number = name == "event_no" && value.find('{') != std::string::npos;
  if (!is_text(name) && !is_header(name) && !is_made_number)
    throw ConfigError(where + ": " + name + " can't be the same for every event");
  return unless(is_plain(without_columns(where, model, value)), "has a character that can't be in it");
}

void require_constants(const std::string& where, const TableModel& model) {
  for (const auto& [name, value] : model.constants) {
    require_known(where, name);
    if (model.columns.contains(name) || model.paths.contains(name))
      throw ConfigError(where + ": " + name + " is both a " + (model.paths.contains(name) ? "path" : "column") +
                        " and a constant; leave one out");
    if (const std::string rule = unmet_by_constant(where, model, name); !rule.empty())
      throw ConfigError(where + ": the constant " + name + " " + rule);
  }
}

void require_status_values(const std::string& where, const StatusValues& status) {
  if (status.pending.empty() || status.succeeded.empty())
    throw ConfigError(where +
                      ": status: say which values mean pending and succeeded. If a time says that a row is sent, "
                      "map it as published_time instead");
  std::set<std::string> finished(status.succeeded.begin(), status.succeeded.end());
  finished.insert(status.cancelled.begin(), status.cancelled.end());
  for (const auto* values :
       {&status.pending, &status.in_progress, &status.retrying, &status.succeeded, &status.failed, &status.cancelled}) {
    const bool unfinished = values != &status.succeeded && values != &status.cancelled;
    for (const std::string& value : *values) {
      if (status.text ? !is_plain(value) : !is_number(value))
        throw ConfigError(where + ": status: '" + value + "' is no value that waybill can compare with");
      if (unfinished && finished.count(value) != 0)
        throw ConfigError(where + ": status: '" + value + "' means finished and unfinished at once");
    }
  }
}

void require_paths(const std::string& where, const TableModel& model) {
  constexpr std::array<std::string_view, 5> kOthers{"event_no", "next_retry_time", "create_time", detail::kDelayField,
                                                    detail::kContentTypeField};
  for (const auto& [name, path] : model.paths) {
    require_known(where, name);
    if (!is_text(name) && !is_count(name) && !is_json(name) && !is_header(name) &&
        std::find(kOthers.begin(), kOthers.end(), name) == kOthers.end())
      throw ConfigError(where + ": paths: " + name + " can't be a part of a column; give it a column of its own");
    const std::size_t count = detail::parse_json_paths(path).size();
    if (count > 1 && is_json(name)) throw ConfigError(where + ": paths: " + name + " can have only one path");
    if (count == 0)
      throw ConfigError(where + ": paths: '" + path + R"(' is none; write it like $.Value, $.lines[0].id or $."a.b")");
  }
}

std::string listed_layouts() {
  std::string names = "biz_outbox_event";
  for (const TableModel& one : known_tables()) names += ", " + one.table;
  for (const std::string& one : product_names()) names += ", " + one;
  return names;
}

/// What a layout could add must be there, unless the model names one.
void require_complete(const std::string& where, const TableModel& model) {
  if (!model.layout.empty()) {
    if (!product_layouts(model.layout).empty()) return;
    throw ConfigError(where + ": layout: '" + model.layout + "' is not one of " + listed_layouts());
  }
  const auto require_column = [&](const std::string& name, const char* example) {
    if (!model.columns.contains(name))
      throw ConfigError(where + ": say which column is the " + name + ", as in " + name + " = \"" + example + "\"");
  };
  const bool has_own_columns = std::all_of(model.paths.begin(), model.paths.end(),
                                           [&](const auto& one) { return model.columns.contains(one.first); });
  if (!model.constants.contains("event_payload") || !has_own_columns) require_column("event_payload", "payload");
  if (model.status == StatusValues{} && !model.columns.contains("publish_status")) return;
  require_column("publish_status", "status");
  StatusValues status = model.status;
  if (status.pending.empty() && model.columns.contains("published_time")) {
    // The time is the status, and the column is only told of a success.
    if (status != StatusValues{{}, {}, {}, status.succeeded, {}, {}, status.text})
      throw ConfigError(where + ": status: say which values mean pending");
    status.pending = {status.text ? "" : "-1"};
  }
  require_status_values(where, status);
}

/// Returns whether the filter names the column with which the layout's filter begins, and so decides about it.
bool overrides_filter(const std::string& filter, const std::string& of_layout) {
  const std::string column = in_lower_case(of_layout.substr(2, of_layout.find(' ') - 2));
  return in_lower_case(filter).find(column) != std::string::npos;
}

}  // namespace

const std::vector<std::string>& detail::model_fields() {
  static const auto& names = *new auto([] {
    std::vector<std::string> all = model_columns();
    for (const std::string_view name : {kContentTypeField, kKeyTypeField, kWhileDelayedField, kDelayField})
      all.emplace_back(name);
    all.push_back(std::string(kHeaderField) + "NAME");
    return all;
  }());
  return names;
}

const TableModel* known_table(std::string_view name) noexcept {
  for (const TableModel& one : known_tables())
    if (one.table == name) return &one;
  return nullptr;
}

TableModel with_layout(const TableModel& model, TableModel layout) {
  for (const auto& [name, path] : model.paths) {
    // A column that the layout takes whole is not where the path leads, unless it is one of JSON.
    if (!layout.paths.contains(name) && !is_json(name)) layout.columns.erase(name);
    layout.constants.erase(name);
  }
  for (const auto& [name, column] : model.columns) {
    layout.columns[name] = column;
    layout.constants.erase(name);
    if (!is_json(name)) layout.paths.erase(name);
  }
  for (const auto& [name, value] : model.constants) {
    layout.constants[name] = value;
    layout.columns.erase(name);
    layout.paths.erase(name);
  }
  for (const auto& [name, path] : model.paths) layout.paths[name] = path;
  for (const auto field : {&TableModel::table, &TableModel::delivery_table, &TableModel::time_zone, &TableModel::order})
    if (!(model.*field).empty()) layout.*field = model.*field;
  if (model.status != StatusValues{}) layout.status = model.status;
  if (!model.key.empty()) layout.key = model.key;
  if (!model.filter.empty())
    layout.filter = layout.filter.empty() || overrides_filter(model.filter, layout.filter)
                        ? model.filter
                        : "(" + layout.filter + ") AND (" + model.filter + ")";
  layout.skip_existing = model.skip_existing;
  layout.layout.clear();
  return layout;
}

std::optional<TableModel> chosen_table(std::string_view name, const std::optional<TableModel>& described) {
  if (described && (name.empty() || name == described->table || name == described->layout)) {
    require_valid(*described);
    // Waybill's two tables have an archive and daily counts, which a mere likeness of them has not.
    const std::string& layout = described->layout;
    const bool is_own = layout == "biz_outbox_event" || layout == "biz_message_event";
    TableModel bare;
    bare.layout = layout;
    if (described->table == layout) bare.table = layout;
    if (!is_own || *described != bare) return described;
    name = layout;
  }
  if (name.empty() || name == "biz_outbox_event") return std::nullopt;
  if (const TableModel* known = known_table(name)) {
    TableModel model = *known;
    if (name == detail::kDomainEventLayout) model.layout = name;  // The table decides whether it has a time.
    return model;
  }
  if (!product_layouts(name).empty()) {
    TableModel model;
    model.layout = name;
    return model;
  }
  throw ConfigError("table=" + std::string(name) + ": waybill knows " + listed_layouts() +
                    "; describe any other in the [table] section of a file and say --config FILE, or name the one "
                    "that it is like with layout=NAME");
}

std::optional<TableModel> chosen_table(std::string_view name, const std::optional<TableModel>& described,
                                       std::string_view layout) {
  if (layout.empty()) return chosen_table(name, described);
  const bool is_described = described && (name.empty() || described->table.empty() || name == described->table);
  TableModel model = is_described ? *described : TableModel{};
  if (!model.layout.empty() && model.layout != layout)
    throw ConfigError("layout=" + std::string(layout) + ": [table] has the layout " + model.layout + "; leave one out");
  model.layout = layout;
  if (!name.empty()) model.table = name;
  return chosen_table("", model);
}

bool has_own_attempt_limit(const TableModel& model) {
  // The table of jobs maps the column too, but is Waybill's design.
  if (const TableModel jobs = message_table(); model.table == jobs.table && model.columns == jobs.columns) return false;
  std::vector<TableModel> forms = product_layouts(model.layout);
  forms.push_back(model);
  return std::any_of(forms.begin(), forms.end(), [limit = std::string("max_retry_count")](const TableModel& form) {
    return form.columns.contains(limit) || form.paths.contains(limit) || form.constants.contains(limit);
  });
}

FixedFields fixed_fields(const TableModel& model) {
  std::vector<TableModel> forms = product_layouts(model.layout);
  for (TableModel& form : forms) form = with_layout(model, std::move(form));
  if (forms.empty()) forms.push_back(model);
  const auto value_of = [&](const std::string& field, std::string value) -> std::optional<std::string> {
    for (const TableModel& form : forms) {
      if (form.columns.contains(field) || form.paths.contains(field)) return std::nullopt;
      if (form.constants.contains(field)) value = form.constants.at(field);
    }
    return value.find('{') == std::string::npos ? std::optional(value) : std::nullopt;
  };
  return {value_of("publish_channel", "MQ"), value_of("topic", ""), value_of("routing_key", "")};
}

const std::vector<std::string>& model_columns() {
  static const auto& names = *new auto([] {
    std::vector<std::string> all;
    for (const EventColumn& column : event_columns()) all.emplace_back(column.name);
    return all;
  }());
  return names;
}

void require_valid(const TableModel& model) {
  const std::string where = "table '" + (model.table.empty() ? model.layout : model.table) + "'";
  if (model.layout.empty() || !model.table.empty()) require_name(where, model.table);
  require_identifier(where + ", delivery_table", model.delivery_table);
  for (const auto& [name, column] : model.columns) {
    require_known(where, name);
    if (is_setting(name)) throw ConfigError(where + ": " + name + " can't be a column; write it among the constants");
    require_name(where + ", " + name, column);
  }
  require_constants(where, model);
  require_paths(where, model);
  if (!model.order.empty()) require_name(where + ", order", model.order);
  for (const std::string& column : model.key) require_name(where + ", key", column);
  if (model.time_zone.find_first_not_of("ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789/_+-:") !=
      std::string::npos)
    throw ConfigError(where + ": time_zone: '" + model.time_zone + "' is none; write it like +08:00");
  if (model.filter.find_first_of("{}?") != std::string::npos)
    throw ConfigError(where + ": filter: no braces or question marks, please");
  require_complete(where, model);
}

}  // namespace waybill
