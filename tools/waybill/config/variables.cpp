// Expands `${NAME}` and `${NAME:-default}` in a configuration file, from the environment or an env-file.

#include "config/variables.hpp"

#include <cctype>
#include <cstdlib>
#include <filesystem>
#include <functional>
#include <map>
#include <optional>

#include "core/internal/child_process.hpp"
#include "core/internal/redaction.hpp"
#include "core/internal/text.hpp"
#include "daemon/reload.hpp"
#include "waybill/error.hpp"

namespace waybill::cli {
namespace {

constexpr std::string_view kExpandKey = "expand-env";
constexpr std::string_view kEnvFileKey = "env-file";

struct UnsetVariable : ConfigError {
  using ConfigError::ConfigError;
};

struct VariableReference {
  std::string name;
  std::optional<std::string> fallback;
  std::size_t size;
};

bool is_variable_name(std::string_view name) {
  const auto fits = [](unsigned char c) { return std::isalnum(c) != 0 || c == '_'; };
  return !name.empty() && std::all_of(name.begin(), name.end(), fits);
}

/// Looks up variables in the environment, and then in an env-file. `expanded_values` collects every value that is
/// substituted, so that the check for secrets in the file (warnings.cpp) can tell them from literal ones.
struct VariableResolver {
  std::vector<std::string>& expanded_values;
  std::map<std::string, std::string> env_file_values{};
  /// Says why the file could not be read, which matters only to a verb that needs a value.
  std::string env_file_error{};

  /// Returns an empty text for a variable that is not set.
  [[nodiscard]] std::string value(const std::string& name) const {
    if (const char* set = std::getenv(name.c_str()); set != nullptr && *set != '\0') return set;
    const auto found = env_file_values.find(name);
    return found == env_file_values.end() ? "" : found->second;
  }

  /// The error does not show the line, which may be a secret.
  void read_env_file(const std::string& path) {
    std::string text;
    try {
      text = read_settings(path, kEnvFileKey);
    } catch (const ConfigError& error) {
      env_file_error = error.what();
    }
    std::size_t number = 0;
    for (std::string_view line : detail::split_at('\n', text)) {
      ++number;
      line = detail::trim(line);
      if (line.empty() || line.starts_with('#')) continue;
      if (line.starts_with("export ")) line.remove_prefix(line.find(' '));
      const bool has_value = line.find('=') != std::string_view::npos;
      const std::string_view name = detail::trim(detail::cut_word(line, '='));
      if (!has_value || !is_variable_name(name))
        throw ConfigError(path + ":" + std::to_string(number) + ": write NAME=VALUE");
      line = detail::trim(line);
      const bool is_quoted = line.size() > 1 && (line[0] == '\'' || line[0] == '"') && line.back() == line[0];
      env_file_values[std::string{name}] = is_quoted ? line.substr(1, line.size() - 2) : line;
    }
  }
};

/// Reads the reference with which the text begins, if it does.
std::optional<VariableReference> reference_at(std::string_view text) {
  const std::size_t end = text.find('}');
  if (!text.starts_with("${") || end == std::string_view::npos) return std::nullopt;
  const std::string_view inner = text.substr(2, end - 2);
  const std::string_view name = inner.substr(0, inner.find(":-"));
  if (!is_variable_name(name)) return std::nullopt;
  VariableReference reference{std::string{name}, std::nullopt, end + 1};
  if (name.size() < inner.size()) reference.fallback = inner.substr(name.size() + 2);
  return reference;
}

/// A variable's value is not searched for further references, because it may be a password.
std::string expand_references(std::string_view text, const std::string& place, const VariableResolver& variables) {
  std::string result;
  for (std::size_t at = 0; (at = text.find("${")) != std::string_view::npos;) {
    const bool is_escaped = text.substr(0, at).ends_with('$');
    const std::optional<VariableReference> reference = is_escaped ? std::nullopt : reference_at(text.substr(at));
    if (!is_escaped && !reference)
      throw ConfigError(place + ": a variable is written ${NAME} or ${NAME:-default}, and a plain ${ as $${");
    result += text.substr(0, is_escaped ? at - 1 : at);
    text.remove_prefix(at + (reference ? reference->size : 2));
    if (!reference) {
      result += "${";
    } else if (std::string value = variables.value(reference->name); !value.empty()) {
      result += variables.expanded_values.emplace_back(std::move(value));
    } else if (!variables.env_file_error.empty()) {
      throw UnsetVariable(place + ": the variable " + reference->name + " is not set; " + variables.env_file_error);
    } else if (reference->fallback) {
      result += *reference->fallback;
    } else {
      throw UnsetVariable(place + ": the variable " + reference->name + " is not set or is empty; set it, or write ${" +
                          reference->name + ":-default}");
    }
  }
  return result.append(text);
}

/// Keeps from programs each variable that gives a secret to `key`: to one such as `bearer_token`, or to a part of a URL
/// that is never shown.
void withhold_secret_variables(std::string_view key, std::string_view written, const std::string& expanded,
                               const VariableResolver& variables) {
  const std::string shown = may_hold_secret(key, "") ? "" : redact_url(expanded);
  for (std::size_t at = written.find("${"); at != std::string_view::npos; at = written.find("${", at + 1))
    if (const auto reference = reference_at(written.substr(at));
        reference && may_hold_secret(key, expanded) && shown.find(variables.value(reference->name)) == shown.npos)
      detail::withhold_from_programs(reference->name);
}

using TomlStringVisitor = std::function<void(std::string_view key, toml::value<std::string>&)>;

void for_each_toml_string(std::string_view root_key, toml::node& root, const TomlStringVisitor& visit) {
  for (std::vector<std::pair<std::string_view, toml::node*>> nodes{{root_key, &root}}; !nodes.empty();) {
    const auto [key, node] = nodes.back();
    nodes.pop_back();
    if (auto* text = node->as_string()) visit(key, *text);
    if (toml::table* table = node->as_table())
      for (auto&& entry : *table) nodes.emplace_back(entry.first.str(), &entry.second);
    if (toml::array* list = node->as_array())
      for (toml::node& item : *list) nodes.emplace_back(key, &item);
  }
}

std::string file_and_line_in(const std::string& path, const toml::node& node) {
  return path + ":" + std::to_string(node.source().begin.line);
}

/// Expands the strings of one section, whose `name` is empty for the top level. From there it descends into the tables
/// of verbs and into each [[store]]. Any other value, such as [table] or all [[route]]s, is expanded as a whole under
/// its key. If it has an unset variable and the running verb does not need the key, the key is removed instead of
/// failing.
void expand_section(toml::table& table, std::string_view name, const std::string& path, const IsKeyNeeded& is_needed,
                    const VariableResolver& variables) {
  std::vector<std::string> unusable;
  for (auto&& [key, node] : table) {
    if (name.empty() && node.is_table() && key != "table") {
      expand_section(*node.as_table(), key.str(), path, is_needed, variables);
    } else if (name.empty() && key == "store" && node.is_array_of_tables()) {
      for (toml::node& store : *node.as_array())
        expand_section(*store.as_table(), key.str(), path, is_needed, variables);
    } else {
      try {
        for_each_toml_string(key.str(), node, [&](std::string_view inner_key, auto& text) {
          const std::string written = text.get();
          text.get() = expand_references(written, file_and_line_in(path, text), variables);
          withhold_secret_variables(inner_key, written, text.get(), variables);
        });
      } catch (const UnsetVariable&) {
        if (is_needed(name, key.str())) throw;
        unusable.emplace_back(key.str());
      }
    }
  }
  for (const std::string& key : unusable) table.erase(key);
}

}  // namespace

/// Expansion is on with `expand-env = true`, or with an `env-file` unless `expand-env = false`. Both keys are removed.
/// If the file has neither, nothing is expanded, and the first ${NAME} gets a warning.
void expand_variables(toml::table& root, const std::string& path, const IsKeyNeeded& is_needed, CommonOptions& common) {
  const auto place_of = [&](const toml::node& node) { return file_and_line_in(path, node); };
  VariableResolver variables{common.variables};
  if (const toml::node* file = root.get(kEnvFileKey)) {
    const std::string name = file->value_exact<std::string>().value_or("");
    if (name.empty()) throw ConfigError(place_of(*file) + ": env-file is the name of a file, in quotes");
    common.env_file = (std::filesystem::path{path}.parent_path() / name).string();
    variables.read_env_file(common.env_file);
    root.erase(kEnvFileKey);
    root.insert(kExpandKey, true);
  }
  if (const toml::node* choice = root.get(kExpandKey)) {
    const std::optional<bool> expands = choice->value_exact<bool>();
    if (!expands) throw ConfigError(place_of(*choice) + ": expand-env is true or false, without quotes");
    root.erase(kExpandKey);
    if (*expands) expand_section(root, "", path, is_needed, variables);
    return;
  }
  // The warning gives only the line and not the variable's name, because the text may be a password.
  const toml::node* first = nullptr;
  for_each_toml_string("", root, [&](std::string_view /*key*/, toml::value<std::string>& text) {
    const std::string_view value = text.get();
    for (std::size_t at = value.find("${"); at != std::string_view::npos; at = value.find("${", at + 1))
      if (reference_at(value.substr(at)) && (first == nullptr || text.source().begin < first->source().begin))
        first = &text;
  });
  if (first != nullptr)
    common.warnings.push_back(place_of(*first) +
                              ": ${…} is taken as text; `expand-env = true` at the top of the file takes it from the "
                              "environment, and `expand-env = false` ends this warning");
}

}  // namespace waybill::cli
