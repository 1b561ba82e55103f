// Decides which environment variables a program inherits. That keeps Waybill's secrets out of a program's logs and
// crash reports. It is no defence against a hostile program, which runs as the same user.

#include <unistd.h>

#include <algorithm>
#include <mutex>
#include <set>

#include "core/internal/child_process.hpp"
#include "core/internal/redaction.hpp"
#include "waybill/routing.hpp"

namespace waybill::detail {
namespace {

struct WithheldVariables {
  std::mutex mutex;
  std::set<std::string, std::less<>> names;
};

/// It is never destroyed, since a service in a global of the host program may outlive any static object.
WithheldVariables& withheld_variables() {
  static WithheldVariables& variables = *new WithheldVariables;
  return variables;
}

bool is_own_secret(std::string_view name, std::string_view value) {
  if ((name.starts_with("WAYBILL_") || name.starts_with("OTEL_")) && may_hold_secret(name, value)) return true;
  const std::lock_guard lock(withheld_variables().mutex);
  return withheld_variables().names.contains(name);
}

}  // namespace

void withhold_from_programs(const std::string& variable) {
  const std::lock_guard lock(withheld_variables().mutex);
  withheld_variables().names.insert(variable);
}

std::vector<std::string> environment_with(const std::vector<std::string>& variables,
                                          const std::vector<std::string>& inherited, bool with_secrets) {
  const auto name_of = [](std::string_view entry) { return entry.substr(0, entry.find('=')); };
  std::vector<std::string> all = variables;
  for (char** entry = environ; *entry != nullptr; ++entry) {
    const std::string_view text = *entry;
    const std::string_view name = name_of(text);
    const auto admits = [&](const std::string& glob) {
      if (glob != "*" || with_secrets) return glob_match(glob, name);
      return !is_own_secret(name, text.substr(std::min(name.size() + 1, text.size())));
    };
    const auto replaces = [&](const std::string& variable) { return name_of(variable) == name; };
    if (std::any_of(inherited.begin(), inherited.end(), admits) &&
        std::none_of(variables.begin(), variables.end(), replaces))
      all.emplace_back(text);
  }
  return all;
}

}  // namespace waybill::detail
