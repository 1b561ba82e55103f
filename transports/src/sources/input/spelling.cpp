// Normalizes column names, numbers and dates as people and spreadsheets write them, such as `Event No.` or `5E+00`.

#include "transports/internal/spelling.hpp"

#include <algorithm>
#include <charconv>
#include <cmath>
#include <cstdio>
#include <map>
#include <nlohmann/json.hpp>

#include "transports/internal/calendar.hpp"
#include "waybill/json.hpp"
#include "waybill/time.hpp"

namespace waybill::input {
namespace {

std::size_t leading_digits(std::string_view text) {
  return std::min(text.find_first_not_of("0123456789"), text.size());
}

/// Returns the integer in a text such as `42`, `42.0` or `42,00`, or nullopt for anything else. A number with a
/// fraction has passed through a double, so it is trusted only up to 15 digits.
std::optional<std::string> without_zero_fraction(std::string_view text) {
  const std::size_t sign = text.starts_with('-') ? 1 : 0;
  const std::size_t digits = leading_digits(text.substr(sign));
  const std::string_view fraction = text.substr(sign + digits);
  if (digits == 0 || (digits > 1 && text[sign] == '0')) return std::nullopt;
  // `1.000` is not accepted, because the dot or comma may be a thousands separator.
  const bool is_zero = fraction == ".0" || fraction == ".00" || fraction == ",0" || fraction == ",00";
  if (!fraction.empty() && (!is_zero || digits > 15)) return std::nullopt;
  return std::string{text.substr(0, sign + digits)};
}

/// Reads a number such as `5E+00`, which a spreadsheet makes of a count.
std::optional<std::string> integer_from_scientific(std::string_view text) {
  double value = 0;
  const auto [end, error] = std::from_chars(text.begin(), text.end(), value, std::chars_format::scientific);
  if (error != std::errc{} || end != text.end() || value != std::trunc(value) || std::abs(value) > 1e15)
    return std::nullopt;
  return std::to_string(static_cast<std::int64_t>(value));
}

/// Recognises `01/02/2026` or `1.2.26 17:38`.
bool is_regional_date(std::string_view text) {
  const std::size_t digits = leading_digits(text);
  return (digits == 1 || digits == 2) && text.size() >= 6 && text.find_first_of("/.-") == digits;
}

/// Recognises `46356` or `46356.73`, which are a spreadsheet's days since 1900 or 1904.
bool is_spreadsheet_serial_date(std::string_view text) {
  return leading_digits(text) == 5 && text.find_first_not_of("0123456789.,") == std::string_view::npos;
}

/// Turns `30/11/2026` and `11/30/2026` into `2026-11-30`. Returns nullopt if day and month could be swapped.
std::optional<std::string> with_year_first(const std::string& date) {
  int first = 0;
  int second = 0;
  int year = 0;
  int end = 0;
  if (std::sscanf(date.c_str(), "%2d%*1[/-]%2d%*1[/-]%4d%n", &first, &second, &year, &end) != 3) return std::nullopt;
  const auto [month, day] = std::minmax(first, second);
  if (year < 1000 || (day <= 12 && day != month)) return std::nullopt;
  return std::to_string(year) + "-" + std::to_string(month) + "-" + std::to_string(day) +
         date.substr(static_cast<std::size_t>(end));
}

}  // namespace

std::string folded(std::string_view name) {
  std::string plain;
  for (const char c : name) {
    if (c >= 'A' && c <= 'Z') plain += static_cast<char>(c - 'A' + 'a');
    if ((c >= 'a' && c <= 'z') || (c >= '0' && c <= '9') || static_cast<unsigned char>(c) >= 0x80) plain += c;
  }
  return plain;
}

const EventColumn* column_named(std::string_view name) {
  static const auto& kByName = *new auto([] {
    std::map<std::string, const EventColumn*> columns;
    for (const EventColumn& column : event_columns()) columns[folded(column.name)] = &column;
    columns["eventnumber"] = columns["eventno"];
    columns["payload"] = columns["eventpayload"];
    columns["headers"] = columns["eventheaders"];
    return columns;
  }());
  if (name.size() > 64) return nullptr;
  const auto found = kByName.find(folded(name));
  return found == kByName.end() ? nullptr : found->second;
}

std::string shown_name(std::string_view name) {
  std::string shown = "'";
  for (const char c : name.substr(0, 40)) shown += c >= ' ' && c <= '~' ? c : '?';
  return shown + "'";
}

std::string json_string(std::string_view text) {
  return nlohmann::json(text).dump(-1, ' ', false, nlohmann::json::error_handler_t::replace);
}

void add_member(std::string& object, std::string_view key, std::string_view json) {
  object.pop_back();
  object.append(object.size() > 1 ? "," : "").append(json_string(key)).append(":").append(json).append("}");
}

std::string respelled(EventColumn::Kind kind, std::string_view json, Warnings& warnings) {
  using Kind = EventColumn::Kind;
  std::string given{json};
  if (kind == Kind::id) return without_zero_fraction(json).value_or(given);
  if (kind != Kind::number && kind != Kind::time) return given;
  const std::string text = json.starts_with('"') ? json_unquote(json) : given;
  if (text.empty()) return "null";
  if (kind == Kind::number) return without_zero_fraction(text).value_or(integer_from_scientific(text).value_or(given));
  const std::optional<CalendarTime> written = calendar_time(text);
  if (written && !written->has_zone)
    warnings.emplace_back("a time without a zone is read as UTC; add Z or an offset such as +01:00");
  return written ? json_string(format_time(written->time)) : given;
}

/// Returns a table's time cell in a form that calendar_time() can try. Returns nullopt if the cell is ambiguous: a
/// spreadsheet's count of days, or a date whose day and month can't be told apart.
std::optional<std::string> time_cell(const std::string& cell) {
  if (is_spreadsheet_serial_date(cell)) return std::nullopt;
  return !is_regional_date(cell) || calendar_time(cell) ? cell : with_year_first(cell);
}

bool is_reformatted_number(std::string_view text) {
  const std::size_t digits = leading_digits(text);
  if (digits == 0 || text.find_first_not_of("0123456789.,E+") != std::string_view::npos) return false;
  return text.substr(digits) == ".0" || text.find("E+") != std::string_view::npos;
}

}  // namespace waybill::input
