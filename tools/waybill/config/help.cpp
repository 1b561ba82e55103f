// Builds the text of `--help` from the options that a verb has declared.

#include "config/help.hpp"

#include <algorithm>
#include <set>
#include <utility>

#include "config/arguments.hpp"
#include "core/internal/text.hpp"
#include "session.hpp"

namespace waybill::cli {
namespace {

/// Collects what the help says about one option or positional argument ("operand"). The fields in the initializer are
/// the long name, the value's placeholder, the choices, the usage (set below), the description, the group, and whether
/// it may be repeated. CLI11 appends the choices to the placeholder, as in ORDER:{none,aggregate}, so they are cut off.
OptionHelp describe_option(const CLI::Option& option) {
  const bool is_operand = option.get_positional();
  const std::string type = option.get_items_expected_max() == 0 ? "" : option.get_type_name();
  OptionHelp help{
      is_operand ? "" : option.get_lnames().front(),
      is_operand ? option.get_name(true) : type.substr(0, type.find(":{")),
      choices_of(option),
      {},
      option.get_description(),
      is_operand ? "Arguments" : option.get_group(),
      option.get_items_expected_max() > 1 || option.get_multi_option_policy() == CLI::MultiOptionPolicy::TakeAll};
  if (!is_operand) help.usage = CLI::detail::find_and_replace(option.get_name(false, true), ",", ", ");
  help.usage += (is_operand || help.value_placeholder.empty() ? "" : " ") + help.value_placeholder;
  // What the description says in its own words is not said again.
  const auto lacks = [&](std::string_view word) { return help.description.find(word) == std::string::npos; };
  const auto choices = detail::split_at('|', help.choices);
  if (std::any_of(choices.begin(), choices.end(), lacks))
    help.description.insert(std::min(help.description.find("; default"), help.description.size()),
                            " (" + choices_as_phrase(help.choices) + ")");
  if (help.is_repeatable && !is_operand && lacks("repeat")) help.description += "; may be repeated";
  std::set<std::string> excluded;
  for (const CLI::Option* other : option.get_excludes()) excluded.insert(other->get_name());
  if (!excluded.empty()) help.description += "; not with " + choices_as_phrase(CLI::detail::join(excluded, "|"));
  if (!type.empty() && !option.get_default_str().empty()) help.description += "; default: " + option.get_default_str();
  return help;
}

}  // namespace

std::vector<OptionHelp> describe_options(const CLI::App& app, bool common) {
  std::vector<OptionHelp> options;
  for (const CLI::Option* option : app.get_options())
    if ((option->get_group() == kCommonGroup) == common) options.push_back(describe_option(*option));
  return options;
}

/// Returns the term with its text from `column` on, wrapped at kWidth. A term too long for that gets a line of its own.
std::string help_entry(const std::string& term, std::string_view text, std::size_t column) {
  constexpr std::size_t kWidth = 120;
  std::string lines;
  std::string line = "  " + term;
  for (bool is_first = true; !text.empty(); is_first = false) {
    const std::string_view word = detail::cut_word(text);
    if (is_first ? line.size() + 2 > column : line.size() + word.size() >= kWidth)
      lines += std::exchange(line, {}) + "\n";
    line.resize(std::max(line.size() + 1, column), ' ');
    line += word;
  }
  return lines + line + "\n";
}

std::string help_text(const CLI::App& app) {
  std::string text = app.get_description() + "\nUsage: " + app.get_name() + " [OPTIONS]";
  std::vector<std::string> groups = app.get_groups();
  groups.insert(groups.begin(), "Arguments");
  std::string entries;
  for (const std::string& group : groups) {
    std::string heading = "\n" + group + ":\n";
    for (const CLI::Option* option : app.get_options()) {
      const OptionHelp help = describe_option(*option);
      if (help.group != group || option->get_group().empty()) continue;
      entries += std::exchange(heading, {}) + help_entry(help.usage, help.description, 28);
      const std::string operand = help.value_placeholder + (help.is_repeatable ? "..." : "");
      if (help.name.empty()) text += option->get_required() ? " " + operand : " [" + operand + "]";
    }
  }
  return text + "\n" + entries + "\n" + app.get_footer() + "\n";
}

}  // namespace waybill::cli
