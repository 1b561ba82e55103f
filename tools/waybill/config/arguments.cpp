// Adds typed options (durations, counts, choices, times) to a CLI11 parser, and rewords CLI11's errors as sentences.

#include "config/arguments.hpp"

#include "config/time_spellings.hpp"
#include "core/internal/choice.hpp"
#include "waybill/error.hpp"

namespace waybill::cli {

CLI::Option* add_duration(CLI::App& app, const std::string& names, Duration& target, const std::string& help,
                          DurationRange range) {
  const auto read = [&target, names, range](const std::string& text) {
    const auto value = parse_duration(text);
    if (!value)
      throw CLI::ValidationError(names, "'" + text + "' is not a duration; write it like 250ms, 2s, 5m, 12h or 30d");
    if (*value < range.min || *value > range.max)
      throw CLI::ValidationError(
          names, text + " is not from " + format_duration(range.min) + " to " + format_duration(range.max));
    target = *value;
  };
  return app.add_option_function<std::string>(names, read, help)
      ->type_name("DURATION")
      ->default_str(format_duration(target));
}

/// Waybill reads configuration files itself, so CLI11's `configurable` flag is free to mark the options that top-level
/// keys and variables without a verb's name must not set.
void ignore_global_settings(CLI::Option& option) { option.configurable(false); }

bool accepts_global_settings(const CLI::Option& option) { return option.get_configurable(); }

CLI::Option* add_choice(CLI::App& app, const std::string& names, std::string& target, const std::string& type,
                        const std::string& choices, const std::string& help) {
  const CLI::IsMember is_choice{CLI::detail::split(choices, '|')};
  return app.add_option(names, target, help)->type_name(type)->check(is_choice)->default_str(target);
}

CLI::Option* add_count(CLI::App& app, const std::string& names, std::size_t& target, const std::string& help,
                       CountRange range) {
  const auto read = [&target, names, range](const std::string& text) {
    if (const std::string problem = read_count(text, range, target); !problem.empty())
      throw CLI::ValidationError(names, problem);
  };
  return app.add_option_function<std::string>(names, read, help)->type_name("N")->default_str(std::to_string(target));
}

std::string read_count(const std::string& text, CountRange range, std::size_t& value) {
  const auto number = detail::parse_number<std::size_t>(text);
  if (!number || *number < range.min || *number > range.max)
    return "'" + text + "' is not a whole number from " + std::to_string(range.min) + " to " +
           std::to_string(range.max);
  value = *number;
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
  // With allow_extra_args(), CLI11 would split an argument written as [a,b] into a and b. So the option instead
  // "expects" the maximum number of values, and add_list()'s take_all() keeps CLI11 from complaining about fewer.
  constexpr int kAny = CLI::detail::expected_max_vector_size;
  return add_list(app, name, target, help)->expected(kAny, kAny);
}

std::string choices_of(const CLI::Option& option) {
  const std::string type = option.get_type_name();  // CLI11 writes it as ORDER:{none,aggregate}.
  const std::size_t at = type.find(":{");
  return at == std::string::npos ? ""
                                 : CLI::detail::find_and_replace(type.substr(at + 2, type.size() - at - 3), ",", "|");
}

std::string choices_as_phrase(std::string choices) {
  if (const std::size_t last = choices.rfind('|'); last != std::string::npos) choices.replace(last, 1, " or ");
  return CLI::detail::find_and_replace(std::move(choices), "|", ", ");
}

void ignore_case_of_choices(CLI::App& app) {
  for (CLI::Option* option : app.get_options())
    if (const std::string choices = choices_of(*option); !choices.empty())
      option->transform([choices](const std::string& text) {
        const std::string_view word = detail::find_choice(text, choices);
        return word.empty() ? text : std::string{word};
      });
}

// CLI11's errors have no fields, so their parts are cut out of the text. For example, `--order: x not in
// {none,aggregate}` becomes `--order must be none or aggregate, not 'x'`. An error of another kind than those below
// keeps its text.
std::string explain(const CLI::ParseError& error) {
  const std::string what = error.what();
  const std::string name = what.substr(0, what.find_first_of(": "));
  const auto between = [&](std::size_t begin, std::size_t end) { return what.substr(begin, end - begin); };
  if (const std::size_t at = what.rfind(" not in {"); at != std::string::npos && what.ends_with('}'))
    return name + " must be " +
           choices_as_phrase(CLI::detail::find_and_replace(between(at + 9, what.size() - 1), ",", "|")) + ", not '" +
           between(name.size() + 2, at) + "'";
  if (const std::size_t at = what.find(" = "); error.get_name() == "ConversionError" && at != std::string::npos)
    return between(what.find(": ") + 2, at) +
           (at + 3 == what.size() ? " needs a value" : " must be true or false, not '" + what.substr(at + 3) + "'");
  if (error.get_name() == "ExcludesError") return name + " can't be used with" + what.substr(what.rfind(' '));
  if (error.get_name() != "ArgumentMismatch") return what;
  if (what.ends_with("flag override")) return "--" + name + " takes no value";
  return name + (what.find("At Most") == std::string::npos ? " needs a value" : " takes one value, but has several");
}

void set_option_values(CLI::Option& option, const std::vector<std::string>& values, const std::string& origin) {
  try {
    option.add_result(values)->run_callback();
  } catch (const CLI::ParseError& error) {
    throw ConfigError(origin + ": " + explain(error));
  }
}

std::string check_time(const std::string& text) {
  if (read_time(text, Timestamp{})) return {};
  return "'" + text +
         "' is not a time; write it like 2026-11-30T17:38:00Z, 2026-11-30 17:38 or 2026-11-30 (UTC), or like 2h for "
         "two "
         "hours ago";
}

Timestamp resolve_time(const std::string& text, Timestamp now) { return read_time(text, now).value_or(now); }

}  // namespace waybill::cli
