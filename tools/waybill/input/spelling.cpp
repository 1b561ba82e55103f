#include "spelling.hpp"

#include <algorithm>
#include <map>
#include <nlohmann/json.hpp>
#include <optional>

#include "waybill/json.hpp"
#include "waybill/time.hpp"

namespace waybill::input {
namespace {

std::size_t leading_digits(std::string_view text) {
  return std::min(text.find_first_not_of("0123456789"), text.size());
}

/// Without a fraction of zeros. A number with a fraction has been a double, which keeps 15 digits.
std::optional<std::string> whole_number(std::string_view text) {
  const std::size_t sign = text.starts_with('-') ? 1 : 0;
  const std::size_t digits = leading_digits(text.substr(sign));
  const std::string_view fraction = text.substr(sign + digits);
  if (digits == 0 || (digits > 1 && text[sign] == '0')) return std::nullopt;
  // Three zeros may be a thousand.
  const bool is_zero = fraction == ".0" || fraction == ".00" || fraction == ",0" || fraction == ",00";
  if (!fraction.empty() && (!is_zero || digits > 15)) return std::nullopt;
  return std::string{text.substr(0, sign + digits)};
}

/// Seconds, milliseconds or microseconds since 1970: from 2001 to 2286 their digits tell them apart.
std::optional<Timestamp> counted_time(std::string text) {
  if (text.starts_with("/Date(") && text.ends_with(")/")) text = text.substr(6, text.size() - 8);  // PowerShell 5
  const std::size_t digits = leading_digits(text);
  if (digits != text.size() || (digits != 10 && digits != 13 && digits != 16)) return std::nullopt;
  text.resize(16, '0');
  return Timestamp{Duration{std::stoll(text)}};
}

/// ISO 8601 and SQL, with the year first.
std::optional<Timestamp> written_time(std::string text, Warnings& warnings) {
  constexpr std::size_t kDate = 10;
  constexpr std::size_t kMinutes = 16;
  if (text.size() == kDate) text += "T00:00";
  if (text.size() < kMinutes) return std::nullopt;
  std::replace(text.begin(), text.begin() + kDate, '/', '-');
  if (text[kDate] == ' ') text[kDate] = 'T';
  if (text[kMinutes] != ':') text.insert(kMinutes, ":00");
  const std::size_t end = std::min(text.find_first_not_of("0123456789:.", kMinutes), text.size());
  std::string zone = text.substr(end);
  std::erase(zone, ' ');
  const bool has_zone = !zone.empty();
  if (!has_zone || zone == "UTC" || zone == "GMT") zone = "Z";
  if (zone.size() == 3) zone += "00";
  if (zone.size() == 5) zone.insert(3, ":");
  const auto time = parse_time(text.substr(0, end) + zone);
  if (time && !has_zone)
    warnings.emplace_back("a time without a zone is read as UTC; add Z or an offset such as +01:00");
  return time;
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
  static const auto kByName = [] {
    std::map<std::string, const EventColumn*> columns;
    for (const EventColumn& column : event_columns()) columns[folded(column.name)] = &column;
    columns["eventnumber"] = columns["eventno"];
    columns["payload"] = columns["eventpayload"];
    columns["headers"] = columns["eventheaders"];
    return columns;
  }();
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
  if (kind == Kind::id) return whole_number(json).value_or(given);
  if (kind != Kind::number && kind != Kind::time) return given;
  const std::string text = json.starts_with('"') ? json_unquote(json) : given;
  if (text.empty()) return "null";
  if (kind == Kind::number) return whole_number(text).value_or(given);
  std::optional<Timestamp> time = counted_time(text);
  if (!time) time = written_time(text, warnings);
  return time ? json_string(format_time(*time)) : given;
}

bool is_regional_date(std::string_view text) {
  const std::size_t digits = leading_digits(text);
  return (digits == 1 || digits == 2) && text.size() >= 6 && text.find_first_of("/.-") == digits;
}

bool is_reformatted_number(std::string_view text) {
  const std::size_t digits = leading_digits(text);
  if (digits == 0 || text.find_first_not_of("0123456789.,E+") != std::string_view::npos) return false;
  return text.substr(digits) == ".0" || text.find("E+") != std::string_view::npos;
}

}  // namespace waybill::input
