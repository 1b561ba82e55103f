#pragma once
// Describes options in words, for --help, the man page and the shells' completion.

#include <CLI/CLI.hpp>
#include <string>
#include <vector>

namespace waybill::cli {

struct OptionHelp {
  std::string name;               ///< The long name without dashes. It is empty for an operand.
  std::string value_placeholder;  ///< The placeholder of its value, such as `FILE`. It is empty for a switch.
  std::string choices;      ///< The words that it takes, as in `none|aggregate`. It is empty if any value will do.
  std::string usage;        ///< How it is written, such as `--order ORDER`.
  std::string description;  ///< What it does, with its choices and its default.
  std::string group;
  bool is_repeatable{false};
};

/// Returns the verb's own options, or those that all verbs have.
[[nodiscard]] std::vector<OptionHelp> describe_options(const CLI::App& app, bool common);
/// Returns the text of `waybill VERB --help`.
[[nodiscard]] std::string help_text(const CLI::App& app);
/// Returns an indented term with its explanation from `column` on, wrapped to the width of the help.
[[nodiscard]] std::string help_entry(const std::string& term, std::string_view text, std::size_t column);

}  // namespace waybill::cli
