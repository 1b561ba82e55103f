#pragma once
// Kinds of command-line values: each says what is wrong with a bad one.

#include <CLI/CLI.hpp>
#include <cstddef>
#include <string>
#include <vector>

#include "waybill/time.hpp"

namespace waybill::cli {

struct Range {
  std::size_t min{0};
  std::size_t max{1000000000};
};

struct DurationRange {
  Duration min{0};
  Duration max{std::chrono::hours{24} * 36500};  ///< a hundred years: sums with a point in time can't overflow
};

/// `250ms 2s 5m 12h 30d` within the range; shows the target's value as default.
CLI::Option* add_duration(CLI::App& app, const std::string& names, Duration& target, const std::string& help,
                          DurationRange range = {});
/// Keeps an option from the top level of the configuration file and from variables that name no verb. It is for a flag
/// whose shared setting is meant for other verbs, such as the port that a relay listens on.
void refuse_shared_settings(CLI::Option& option);
[[nodiscard]] bool takes_shared_settings(const CLI::Option& option);
/// A whole number within the range.
CLI::Option* add_count(CLI::App& app, const std::string& names, std::size_t& target, const std::string& help,
                       Range range = {});
/// What is wrong with `text` as such a number; empty: nothing, and `value` is set.
[[nodiscard]] std::string read_count(const std::string& text, Range range, std::size_t& value);
/// A text that may be given several times, one value each time.
CLI::Option* add_list(CLI::App& app, const std::string& names, std::vector<std::string>& target,
                      const std::string& help);
/// Any number of arguments without a flag, each just as it was written.
CLI::Option* add_operands(CLI::App& app, const std::string& name, std::vector<std::string>& target,
                          const std::string& help);
/// A point in time, in any spelling of read_time(). Read it with resolve_time().
CLI::Option* add_time(CLI::App& app, const std::string& names, std::string& target, const std::string& help);

/// What is wrong with `text` as such a point in time; empty: nothing.
[[nodiscard]] std::string check_time(const std::string& text);
/// `text` has passed check_time().
[[nodiscard]] Timestamp resolve_time(const std::string& text, Timestamp now);

}  // namespace waybill::cli
