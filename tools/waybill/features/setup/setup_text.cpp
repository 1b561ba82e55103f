// Writes the commented TOML configuration that `waybill setup` produces.

#include "features/setup/setup_text.hpp"

#include <nlohmann/json.hpp>

#include "config/header_options.hpp"
#include "core/internal/quoting.hpp"
#include "core/internal/text.hpp"
#include "output/json_text.hpp"

namespace waybill::cli {
namespace {

/// A JSON string is a TOML string, once its DEL is escaped too.
std::string toml_string(std::string_view text) { return printable_json(json_text(text)); }

std::string toml_line(std::string_view key, std::string_view text) {
  return std::string{key} + " = " + toml_string(text) + "\n";
}

std::string toml_comment(const std::string& sentences) {
  constexpr std::size_t kWidth = 100;
  const std::string text = printable_line(sentences);
  std::string lines;
  std::string line = "#";
  for (const std::string_view word : detail::split_at(' ', text)) {
    if (line.size() > 1 && line.size() + word.size() >= kWidth) lines += std::exchange(line, "#") + "\n";
    line.append(" ").append(word);
  }
  return lines + line + "\n";
}

std::string toml_list(const std::vector<std::string>& values, bool are_texts) {
  std::string list;
  for (const std::string& value : values)
    list.append(list.empty() ? "" : ", ").append(are_texts ? toml_string(escape_variable_syntax(value)) : value);
  return values.size() == 1 ? list : "[" + list + "]";
}

/// Writes the description of an existing outbox table as the section that the configuration reader turns back into the
/// same TableModel. Keys that have their default are left out.
std::string table_section(const std::string& heading, const TableModel& model) {
  std::string text = "\n[" + heading + "]\n";
  const auto add = [&](const std::string& key, const std::string& value) {
    if (!value.empty()) text += toml_line(key, escape_variable_syntax(value));
  };
  add("name", model.table);
  add("layout", model.layout);
  if (!model.key.empty()) text += "key = " + toml_list(model.key, true) + "\n";
  add("order", model.order);
  add("filter", model.filter);
  add("delivery_table", model.delivery_table == TableModel{}.delivery_table ? "" : model.delivery_table);
  add("time_zone", model.time_zone);
  add("existing", model.skip_existing ? "skip" : "");
  for (const auto& [kind, fields] :
       {std::pair{"columns.", &model.columns}, {"constants.", &model.constants}, {"paths.", &model.paths}})
    for (const auto& [field, value] : *fields)
      text += toml_line(kind + (field.find('.') == std::string::npos ? field : toml_string(field)),
                        escape_variable_syntax(value));
  const StatusValues& status = model.status;
  for (const auto& [name, values] : {std::pair{"pending", &status.pending},
                                     {"in_progress", &status.in_progress},
                                     {"retrying", &status.retrying},
                                     {"succeeded", &status.succeeded},
                                     {"failed", &status.failed},
                                     {"cancelled", &status.cancelled}})
    if (!values->empty())
      text.append("status.").append(name).append(" = ").append(toml_list(*values, status.text)).append("\n");
  return text;
}

std::string route_section(const RouteOptions& route, SecretVariables& secrets) {
  std::string url = route.url;
  std::string keys;
  // These two options move out of the URL into keys of the route. There they need no percent-encoding, so a new token
  // can be pasted into the env-file as it is.
  for (const auto& [key, variable] :
       {std::pair{kQueryKey, "WAYBILL_DESTINATION_QUERY"}, {kBearerTokenKey, "WAYBILL_DESTINATION_TOKEN"}}) {
    const Url parsed = Url::parse(url);
    const std::string* value = parsed.option(key);
    if (value == nullptr || value->empty() || printable_line(*value) != *value) continue;
    keys += toml_line(key, secrets.add_variable(variable, *value));
    set_url_option(url, key, "");
  }
  const std::string match =
      route.pattern == RoutePattern{} ? "" : toml_line("match", escape_variable_syntax(route.pattern.to_string()));
  return "[[route]]\n" + match + toml_line("to", secrets.extract_url_secrets(url, "WAYBILL_DESTINATION")) + keys;
}

std::string database_toml(const SetupChoices& choices, SecretVariables& secrets) {
  const DatabaseSurvey& database = choices.database;
  const std::string url = secrets.extract_url_secrets(database.url, "WAYBILL_DATABASE");
  if (!database.follows_log)
    return toml_comment("The table " + database.table_name + " is polled: " + database.reason + ".") +
           toml_line("store", url) + (database.table ? table_section("table", *database.table) : "");
  return toml_comment("Events wait here until they are delivered. Keep this file on a disk that lasts.") +
         toml_line("store", escape_variable_syntax(choices.log_target_store_url)) + "\n" +
         toml_comment("The rows of " + database.table_name + " are read from the log: " + database.reason + ".") +
         "[[source]]\n" + toml_line("url", url) +
         (database.table ? table_section("source.table", *database.table) : "");
}

}  // namespace

std::string generate_config_toml(const SetupChoices& choices, SecretVariables& secrets) {
  std::string body = database_toml(choices, secrets) + "\n" +
                     toml_comment("Where events go. A further [[route]] with match = \"order.*\" takes those topics.");
  for (const RouteOptions& route : choices.routes)
    body += (&route == &choices.routes.front() ? "" : "\n") + route_section(route, secrets);
  std::string head = toml_comment("Written by `waybill setup`. Every command takes this file with -c.") + "\n";
  if (choices.names_preset)
    head += toml_comment("`waybill init` keeps these rules in the store, and `waybill rules` shows them.") +
            toml_line("preset", choices.preset) + "\n";
  if (!secrets.names().empty())
    head += toml_comment("The secrets come from the environment, or else from this file beside it.") +
            toml_line("env-file", choices.env_file) + "\n";
  else if (body.find("${") != std::string::npos)
    head += "expand-env = true\n\n";
  return head + body;
}

}  // namespace waybill::cli
