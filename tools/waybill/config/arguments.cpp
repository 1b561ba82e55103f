#include "config/arguments.hpp"

#include <charconv>

#include "config/time_spellings.hpp"

namespace waybill::cli {

CLI::Option* add_duration(CLI::App& app, const std::string& names, Duration& target, const std::string& help,
                          DurationRange range) {
  const auto read = [&target, names, range](const std::string& text) {
    const auto value = parse_duration(text);
    if (!value)
      throw CLI::ValidationError(names, "'" + text + "' is no duration; write it like 250ms, 2s, 5m, 12h or 30d");
    if (*value < range.min || *value > range.max)
      throw CLI::ValidationError(
          names, text + " is not from " + format_duration(range.min) + " to " + format_duration(range.max));
    target = *value;
  };
  return app.add_option_function<std::string>(names, read, help)
      ->type_name("DURATION")
      ->default_str(format_duration(target));
}

void refuse_shared_settings(CLI::Option& option) { option.configurable(false); }

bool takes_shared_settings(const CLI::Option& option) { return option.get_configurable(); }

CLI::Option* add_count(CLI::App& app, const std::string& names, std::size_t& target, const std::string& help,
                       Range range) {
  const auto read = [&target, names, range](const std::string& text) {
    if (const std::string problem = read_count(text, range, target); !problem.empty())
      throw CLI::ValidationError(names, problem);
  };
  return app.add_option_function<std::string>(names, read, help)->type_name("N")->default_str(std::to_string(target));
}

std::string read_count(const std::string& text, Range range, std::size_t& value) {
  std::size_t number = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), number);
  if (error != std::errc{} || end != text.data() + text.size() || number < range.min || number > range.max)
    return "'" + text + "' is no whole number from " + std::to_string(range.min) + " to " + std::to_string(range.max);
  value = number;
  return {};
}

CLI::Option* add_list(CLI::App& app, const std::string& names, std::vector<std::string>& target,
                      const std::string& help) {
  return app.add_option(names, target, help)->allow_extra_args(false)->take_all();
}

CLI::Option* add_time(CLI::App& app, const std::string& names, std::string& target, const std::string& help) {
  return app.add_option(names, target, help)->type_name("TIME")->check(check_time);
}

CLI::Option* add_operands(CLI::App& app, const std::string& name, std::vector<std::string>& target,
                          const std::string& help) {
  // Where CLI11 allows extra arguments it reads [a,b] as a and b. So all are expected, and take_all() counts none.
  constexpr int kAny = CLI::detail::expected_max_vector_size;
  return add_list(app, name, target, help)->expected(kAny, kAny);
}

std::string check_time(const std::string& text) {
  if (read_time(text, Timestamp{})) return {};
  return "'" + text +
         "' is no time; write it like 2026-11-30T17:38:00Z, 2026-11-30 17:38 or 2026-11-30 (UTC), or like 2h for two "
         "hours ago";
}

Timestamp resolve_time(const std::string& text, Timestamp now) { return read_time(text, now).value_or(now); }

}  // namespace waybill::cli
