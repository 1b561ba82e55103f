// Gives options their values from environment variables such as WAYBILL_STORE.

#include "config/environment.hpp"

#include <unistd.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <array>
#include <cctype>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "config/arguments.hpp"
#include "core/internal/text.hpp"
#include "waybill/options.hpp"
#include "waybill/routing.hpp"

namespace waybill::cli {
namespace {

// In this file, the names of variables lack the prefix WAYBILL_.
constexpr std::string_view kVariablePrefix = "WAYBILL_";

/// These names have another meaning: what exec: hands to programs, what other parts read, what Kubernetes makes of a
/// service named waybill or waybill-*, and ENV, which by custom says "production".
bool is_reserved_variable(std::string_view name) {
  constexpr std::array<std::string_view, 14> kReserved{
      "EVENT_*", "AGGREGATE_*", "ATTEMPT", "*_PASSWORD", "RELOAD_FD",      "TOKEN",        "URL",
      "PORT",    "PORT_*",      "*_PORT",  "*_PORT_*",   "*_SERVICE_HOST", "SERVICE_HOST", "ENV"};
  return std::any_of(kReserved.begin(), kReserved.end(), [&](std::string_view glob) { return glob_match(glob, name); });
}

/// An empty variable counts as unset: that is what compose makes of ${UNSET}.
std::map<std::string, std::string> read_waybill_variables() {
  std::map<std::string, std::string> given;
  for (char** entry = environ; *entry != nullptr; ++entry) {
    std::string_view text = *entry;
    if (!text.starts_with(kVariablePrefix)) continue;
    text.remove_prefix(kVariablePrefix.size());
    text = text.substr(0, text.find_last_not_of("\r\n") + 1);  // A secret made from a file may end in a newline.
    const std::size_t equals = text.find('=');
    if (equals != std::string_view::npos && equals + 1 < text.size() && !is_reserved_variable(text.substr(0, equals)))
      given.emplace(text.substr(0, equals), text.substr(equals + 1));
  }
  return given;
}

std::string to_variable_name(std::string name) {
  for (char& c : name) c = c == '-' ? '_' : static_cast<char>(std::toupper(static_cast<unsigned char>(c)));
  return name;
}

/// Returns the variables that can set the option, in order of precedence: the verb's own (RELAY_BATCH), the name
/// without a verb (BATCH), and that of the verb whose settings this one also reads (`also_table`). Apart from the
/// common options, `to` and `otlp`, a name without a verb applies only to the verbs that run as services. It must not
/// narrow the `list` or widen the `cancel` that somebody runs in the same container.
std::vector<std::string> variable_names_of(const Verb& verb, const CLI::Option& option) {
  const bool is_service = verb.name == "relay" || verb.name == "work" || verb.name == "serve" || verb.name == "consume";
  std::vector<std::string> names;
  for (const std::string& flag : option.get_lnames()) {
    if (flag == "help") continue;
    names.push_back(to_variable_name(std::string{verb.name} + "-" + flag));
    if ((is_service && accepts_global_settings(option)) || option.get_group() == kCommonGroup || flag == "to" ||
        flag == "otlp")
      names.push_back(to_variable_name(flag));
    if (!verb.also_table.empty()) names.push_back(to_variable_name(std::string{verb.also_table} + "-" + flag));
  }
  return names;
}

std::vector<std::string> variable_names_of(const Verb& verb, const CLI::App& app) {
  std::vector<std::string> names;
  for (const CLI::Option* option : app.get_options())
    for (const std::string& name : variable_names_of(verb, *option)) names.push_back(name);
  return names;
}

/// A flag that may be repeated takes one value a line: URLs and policies have commas and blanks of their own.
std::vector<std::string> values_in_variable(std::string_view text) {
  std::vector<std::string> values;
  while (!text.empty())
    if (const auto line = detail::trim(detail::cut_word(text, '\n'), "\r"); !line.empty()) values.emplace_back(line);
  return values;
}

bool is_read_by_any_verb(const std::string& name) {
  const std::vector<VerbApp> verbs = all_verbs();
  return std::any_of(verbs.begin(), verbs.end(), [&](const VerbApp& one) {
    const std::vector<std::string> names = variable_names_of(*one.verb, *one.app);
    return std::find(names.begin(), names.end(), name) != names.end();
  });
}

}  // namespace

void apply_environment(const Verb& verb, CLI::App& app, CommonOptions& common) {
  const std::map<std::string, std::string> given = read_waybill_variables();
  if (given.empty()) return;
  const std::string prefix{kVariablePrefix};
  for (CLI::Option* option : app.get_options())
    for (const std::string& name : variable_names_of(verb, *option)) {
      if (option->count() > 0 || !given.contains(name)) continue;
      set_option_values(*option, values_in_variable(given.at(name)), prefix + name);
      if (option->check_lname("store")) common.store_variable = prefix + name;
    }
  // Unlike a key of the file, an unknown name is no error: the environment is not ours alone.
  const std::vector<std::string> known = variable_names_of(verb, app);
  for (const auto& [name, value] : given) {
    const std::string near = nearest_name(name, known);
    if (!near.empty() && near != name && !is_read_by_any_verb(name))
      common.warnings.push_back(prefix + name + " is not a setting; did you mean " + prefix + near + "?");
  }
}

}  // namespace waybill::cli
