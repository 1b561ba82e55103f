#pragma once
// Declares the kinds of values that options take. Each kind says what is wrong with a bad value.

#include <CLI/CLI.hpp>
#include <cstddef>
#include <string>
#include <vector>

#include "waybill/time.hpp"

namespace waybill::cli {

struct CountRange {
  std::size_t min{0};
  std::size_t max{1000000000};
};

struct DurationRange {
  Duration min{0};
  Duration max{std::chrono::hours{24} * 36500};  ///< Adding this to a point in time can't overflow.
};

/// Adds a duration such as `250ms` or `30d`. Here and below, the target's value is the default.
CLI::Option* add_duration(CLI::App& app, const std::string& names, Duration& target, const std::string& help,
                          DurationRange range = {});
/// Keeps an option from being set by a top-level key of the configuration file, or by an environment variable that
/// names no verb. Use it for a flag whose shared setting is meant for other verbs, such as the port that a relay
/// listens on.
void ignore_global_settings(CLI::Option& option);
[[nodiscard]] bool accepts_global_settings(const CLI::Option& option);
/// Adds an option that takes one of the words in `choices`, which are written as `none|aggregate`.
CLI::Option* add_choice(CLI::App& app, const std::string& names, std::string& target, const std::string& type,
                        const std::string& choices, const std::string& help);
/// Adds a whole number within the range.
CLI::Option* add_count(CLI::App& app, const std::string& names, std::size_t& target, const std::string& help,
                       CountRange range = {});
/// Sets `value` and returns an empty text, or returns what is wrong with `text` as such a number.
[[nodiscard]] std::string read_count(const std::string& text, CountRange range, std::size_t& value);
/// Adds a text that may be given several times, with one value each time.
CLI::Option* add_list(CLI::App& app, const std::string& names, std::vector<std::string>& target,
                      const std::string& help);
/// Adds any number of arguments without a flag, which are kept as they were written.
CLI::Option* add_operands(CLI::App& app, const std::string& name, std::vector<std::string>& target,
                          const std::string& help);
/// Adds a point in time, in any spelling of read_time(). Read it with resolve_time().
CLI::Option* add_time(CLI::App& app, const std::string& names, std::string& target, const std::string& help);

/// Returns the words that an option takes, as in `none|aggregate`, or an empty text if it takes any value.
[[nodiscard]] std::string choices_of(const CLI::Option& option);
/// Returns `a|b|c` as "a, b or c".
[[nodiscard]] std::string choices_as_phrase(std::string choices);
/// Lets every option with choices take them in any letter case. Call it when all options are declared.
void ignore_case_of_choices(CLI::App& app);
/// Returns an error of the parser as a sentence.
[[nodiscard]] std::string explain(const CLI::ParseError& error);
/// Gives an option values from outside the command line. Throws ConfigError, whose text begins with `origin`.
void set_option_values(CLI::Option& option, const std::vector<std::string>& values, const std::string& origin);

/// Returns what is wrong with `text` as such a point in time, or an empty text.
[[nodiscard]] std::string check_time(const std::string& text);
/// `text` must have passed check_time().
[[nodiscard]] Timestamp resolve_time(const std::string& text, Timestamp now);

}  // namespace waybill::cli
