// Warns when a payload will lose precision in MySQL, whose JSON type keeps a number as a 64-bit integer or a double and
// silently drops any further digits.

#include "mysql/mysql_digits.hpp"

#include <algorithm>
#include <charconv>
#include <limits>

#include "core/internal/text.hpp"
#include "waybill_sql_mysql.hpp"

namespace waybill::mysql {
namespace {

constexpr std::size_t kExactDoubleDigits = std::numeric_limits<double>::digits10;

bool is_mantissa_char(char c) { return (c >= '0' && c <= '9') || c == '.'; }

/// Returns whether the text has 16 or more digits and points in a row. Such a run must include one of every sixteen
/// bytes, so only those are probed, and the run is counted backwards from a probe that hits a digit.
bool has_long_digit_run(std::string_view json) {
  for (std::size_t at = kExactDoubleDigits; at < json.size(); at += kExactDoubleDigits + 1)
    for (std::size_t run = 0; is_mantissa_char(json[at]); --at)
      if (++run > kExactDoubleDigits) return true;
  return false;
}

std::string significant_digits(std::string_view number) {
  std::string digits(number.substr(0, number.find_first_of("eE")));
  std::erase(digits, '.');
  digits.erase(0, digits.find_first_not_of("-0"));
  return digits.erase(digits.find_last_not_of('0') + 1);
}

/// Returns whether the number is no 64-bit integer, and has other digits after it is parsed as a double and printed.
bool is_rounded_by_double(std::string_view number) {
  if (number.size() <= kExactDoubleDigits || detail::parse_number<std::int64_t>(number) ||
      detail::parse_number<std::uint64_t>(number))
    return false;
  double value = 0;
  const auto [end, error] = std::from_chars(number.data(), number.data() + number.size(), value);
  if (error != std::errc{} || end != number.data() + number.size()) return true;
  char kept[32]{};
  (void)std::to_chars(kept, kept + sizeof kept - 1, value, std::chars_format::scientific);
  return significant_digits(kept) != significant_digits(number);
}

bool loses_digits(const NewEvent& event) {
  const std::string_view json = event.event_payload;
  if (!has_long_digit_run(json)) return false;
  bool in_string = false;
  for (std::size_t at = 0; at < json.size(); ++at) {
    if (json[at] == '\\') {
      ++at;
    } else if (json[at] == '"') {
      in_string = !in_string;
    } else if (!in_string && (json[at] == '-' || is_mantissa_char(json[at]))) {
      const std::string_view number = json.substr(at, json.find_first_not_of("0123456789.eE+-", at) - at);
      if (is_rounded_by_double(number)) return true;
      at += number.size() - 1;
    }
  }
  return false;
}

}  // namespace

std::optional<std::string> json_rounding_warning(Statements& statements) {
  const std::string& table = statements.texts().table;
  const std::string column = statements.texts().name_of("event_payload");
  const Query columns(statements.get(sql::mysql::table_columns).add(std::string_view(table)));
  while (columns->next())
    if (columns->text(0) == column && columns->text(1) == "json")
      return "MySQL's JSON type rounds numbers to about 16 digits, except 64-bit integers; write longer ones as "
             "strings, or make " +
             table + "." + column + " LONGTEXT (for new tables: payload=text in the URL)";
  return std::nullopt;
}

void DigitWatch::look(Statements& statements, std::span<const NewEvent> events) {
  if (!log_) return;
  const auto event = std::find_if(events.begin(), events.end(), loses_digits);
  if (event == events.end()) return;
  if (const auto rounding = json_rounding_warning(statements))
    log_(LogLevel::warning,
         event->event_no + ": a number in its payload loses digits (further such events are not named): " + *rounding);
  log_ = nullptr;
}

}  // namespace waybill::mysql
