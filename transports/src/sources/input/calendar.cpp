// Parses dates and times in the many forms that people and programs write, by rewriting them as RFC 3339.

#include "transports/internal/calendar.hpp"

#include <algorithm>
#include <array>
#include <cstring>
#include <ctime>

namespace waybill::input {
namespace {

constexpr const char* kDigits = "0123456789";

// Formats of strptime for text in lower case; of two that begin alike, the longer one first.
constexpr std::array kDateFormats{"%Y-%m-%d",  "%Y/%m/%d", "%Y.%m.%d",          "%Y年%m月%d日",
                                  "%d.%m.%Y",  "%d %b %Y", "%d-%b-%Y",          "%a, %d %b %Y",
                                  "%b %d, %Y", "%b %d %Y", "%a %b %d %T utc %Y"};
constexpr std::array kTimeOfDayFormats{"t%T", "t%R", " %I:%M:%S %p", " %I:%M %p", " %T", " %R", "t%H%M%S"};

/// Moves `text` past the fields of `format`, or changes nothing if they do not fit.
bool consume_time_fields(const char*& text, const char* format, std::tm& fields) {
  std::tm read = fields;
  const char* end = ::strptime(text, format, &read);
  if (end == nullptr || read.tm_year + 1900 < 1000) return false;  // 30.11.26 may begin or end with its year
  fields = read;
  text = end;
  return true;
}

/// Rewrites a zone such as `utc`, `+1`, `+01` or `gmt+0100` as `Z` or `+01:00`. Whether it is valid is
/// left to parse_time().
std::string rfc3339_zone_offset(std::string zone) {
  std::erase(zone, ' ');
  if (zone.starts_with("utc") || zone.starts_with("gmt")) zone.erase(0, 3);
  if (zone.empty() || zone == "z" || zone == "+0000utc") return "Z";
  // An offset without a sign has lost its `+`, which a URL's query decodes as a blank.
  if (zone.size() == 5 && zone[2] == ':') return "+" + zone;
  if (zone.size() == 2) zone.insert(1, "0");
  if (zone.size() == 3) zone += "00";
  if (zone.size() == 5) zone.insert(3, ":");
  return zone;
}

/// Parses a time since 1970 of 10, 13 or 16 digits, as seconds, milliseconds or microseconds. From 2001 to 2286, the
/// number of digits tells these units apart.
std::optional<Timestamp> parse_unix_time(std::string text) {
  if (text.starts_with("/date(") && text.ends_with(")/")) text = text.substr(6, text.size() - 8);  // PowerShell 5
  // `@86400` means seconds, as in date(1), even with fewer digits. The `@` is replaced by zeros up to ten digits.
  if (text.starts_with('@') && text.size() > 1) text.replace(0, 1, 11 - std::min<std::size_t>(text.size(), 11), '0');
  const std::size_t digits = std::strspn(text.c_str(), kDigits);
  if (digits != text.size() || (digits != 10 && digits != 13 && digits != 16)) return std::nullopt;
  text.resize(16, '0');
  return Timestamp{Duration{std::stoll(text)}};
}

}  // namespace

std::optional<CalendarTime> calendar_time(std::string text) {
  for (char& c : text)
    if (c >= 'A' && c <= 'Z') c = static_cast<char>(c - 'A' + 'a');
  if (text.find('\0') != std::string::npos) return std::nullopt;
  if (const auto time = parse_unix_time(text)) return CalendarTime{*time, true};
  std::tm fields{};
  const char* left = text.c_str();
  const auto fits = [&](const char* format) { return consume_time_fields(left, format, fields); };
  const bool is_compact = std::strspn(left, kDigits) == 8;
  if (is_compact ? !fits("%Y%m%d") : std::none_of(kDateFormats.begin(), kDateFormats.end(), fits)) return std::nullopt;
  if (*left != '\0' && std::none_of(kTimeOfDayFormats.begin(), kTimeOfDayFormats.end(), fits)) return std::nullopt;
  std::string fraction;
  if (*left == '.' || *left == ',') fraction = "." + std::string(left + 1, std::strspn(left + 1, kDigits));
  std::array<char, 32> whole{};
  std::strftime(whole.data(), whole.size(), "%Y-%m-%dT%H:%M:%S", &fields);
  const std::string zone = left + fraction.size();
  const std::optional<Timestamp> time = parse_time(whole.data() + fraction + rfc3339_zone_offset(zone));
  if (!time) return std::nullopt;
  return CalendarTime{*time, !zone.empty() || text.find("utc") != std::string::npos};
}

}  // namespace waybill::input
