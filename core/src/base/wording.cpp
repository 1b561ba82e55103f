// Formats numbers, ages, times and sizes for messages, and words the error for an unknown name or parameter.

#include "core/internal/wording.hpp"

#include <algorithm>
#include <array>
#include <utility>

#include "core/internal/quoting.hpp"
#include "waybill/error.hpp"
#include "waybill/options.hpp"

namespace waybill {

std::string shown_number(std::string_view number) {
  const bool is_visible = printable_line(number) == number && !number.starts_with(' ') && !number.ends_with(' ');
  return is_visible ? std::string{number} : shell_word(number);
}

std::string format_age(Duration age) {
  const auto seconds = std::chrono::duration_cast<std::chrono::seconds>(age).count();
  const std::array<std::pair<const char*, std::int64_t>, 4> units{
      {{"d", seconds / 86400}, {"h", seconds / 3600 % 24}, {"m", seconds / 60 % 60}, {"s", seconds % 60}}};
  std::string text;
  int shown = 0;
  for (const auto& [unit, value] : units) {
    if (shown == 0 && value == 0) continue;
    if (value != 0) text += std::to_string(value) + unit;
    if (++shown == 2) break;
  }
  return text.empty() ? "0s" : text;
}

Duration age_of(Timestamp time, Timestamp now) { return std::max(Duration{0}, now - time); }

std::string format_short(Timestamp time) {
  std::string text = format_time(time).substr(0, 19);
  std::replace(text.begin(), text.end(), 'T', ' ');
  return text;
}

std::string format_size(std::uint64_t bytes) {
  const char* unit = " B";
  for (const char* larger : {" kB", " MB", " GB", " TB"}) {
    if (bytes < 10'000) break;
    bytes /= 1000;
    unit = larger;
  }
  return std::to_string(bytes) + unit;
}

std::string counted(std::uint64_t count, std::string_view noun) {
  return std::to_string(count) + " " + std::string{noun} + (count == 1 ? "" : "s");
}

std::string name_advice(std::string_view name, const std::vector<std::string>& known) {
  if (known.empty()) return "none is known here";
  if (const std::string near = nearest_name(name, known); !near.empty()) return "did you mean '" + near + "'?";
  std::string text = "use one of ";
  for (const std::string& one : known) text += (&one == &known.front() ? "" : ", ") + one;
  return text;
}

void check_parameters(const std::vector<std::pair<std::string, std::string>>& parameters,
                      const std::vector<std::string>& known) {
  for (auto one = parameters.begin(); one != parameters.end(); ++one) {
    const std::string& name = one->first;
    if (std::find(known.begin(), known.end(), name) == known.end())
      throw ConfigError("unknown parameter '" + name + "'; " + name_advice(name, known));
    // Otherwise `topic=$UNSET` would cancel every topic.
    if (one->second.empty()) throw ConfigError("parameter " + name + ": must not be empty; leave it out");
    if (name != "status" &&
        std::any_of(parameters.begin(), one, [&](const auto& other) { return other.first == name; }))
      throw ConfigError("parameter " + name + ": is given twice");
  }
}

}  // namespace waybill
