#include "time_spellings.hpp"

#include <algorithm>
#include <array>
#include <cstring>
#include <ctime>
#include <string_view>

#include "text.hpp"

namespace waybill::cli {
namespace {

constexpr const char* kDecimalDigits = "0123456789";

// Formats of strptime for text in lower case; of two that begin alike, the longer one first.
constexpr std::array kDateFormats{"%Y-%m-%d",  "%Y/%m/%d", "%Y.%m.%d",          "%Y年%m月%d日",
                                  "%d.%m.%Y",  "%d %b %Y", "%d-%b-%Y",          "%a, %d %b %Y",
                                  "%b %d, %Y", "%b %d %Y", "%a %b %d %T utc %Y"};
constexpr std::array kClockFormats{"t%T", "t%R", " %I:%M:%S %p", " %I:%M %p", " %T", " %R", "t%H%M%S"};

/// Moves `text` behind what fits; changes nothing when it doesn't.
bool read_fields(const char*& text, const char* format, std::tm& fields) {
  std::tm read = fields;
  const char* end = ::strptime(text, format, &read);
  if (end == nullptr || read.tm_year + 1900 < 1000) return false;  // 30.11.26 may begin or end with its year
  fields = read;
  text = end;
  return true;
}

/// As RFC 3339 has it, which judges the result.
std::string offset_of(std::string zone) {
  std::erase(zone, ' ');
  if (zone.starts_with("utc") || zone.starts_with("gmt")) zone.erase(0, 3);
  if (zone.empty() || zone == "z" || zone == "+0000utc") return "Z";
  if (zone.size() == 5 && zone[2] == ':') return "+" + zone;  // in a query, + stands for a blank
  if (zone.size() == 2) zone.insert(1, "0");
  if (zone.size() == 3) zone += "00";
  if (zone.size() == 5) zone.insert(3, ":");
  return zone;
}

std::optional<Timestamp> calendar_time(const std::string& text) {
  std::tm fields{};
  const char* left = text.c_str();
  const auto fits = [&](const char* format) { return read_fields(left, format, fields); };
  const bool is_compact = std::strspn(left, kDecimalDigits) == 8;
  if (is_compact ? !fits("%Y%m%d") : std::none_of(kDateFormats.begin(), kDateFormats.end(), fits)) return std::nullopt;
  if (*left != '\0' && std::none_of(kClockFormats.begin(), kClockFormats.end(), fits)) return std::nullopt;
  std::string fraction;
  if (*left == '.' || *left == ',') fraction = "." + std::string(left + 1, std::strspn(left + 1, kDecimalDigits));
  std::array<char, 32> whole{};
  std::strftime(whole.data(), whole.size(), "%Y-%m-%dT%H:%M:%S", &fields);
  return parse_time(whole.data() + fraction + offset_of(left + fraction.size()));
}

/// Ten digits are seconds and thirteen milliseconds, from 2001 to 2286; fewer need the @ of date(1).
std::optional<Timestamp> unix_time(const std::string& text) {
  const bool marked = text.starts_with('@');
  const std::string digits = text.substr(marked ? 1 : 0);
  if (digits.empty() || digits.find_first_not_of(kDecimalDigits) != std::string::npos) return std::nullopt;
  if (digits.size() == 13) return Timestamp{std::chrono::milliseconds{std::stoll(digits)}};
  if (digits.size() == 10 || (marked && digits.size() < 10)) return Timestamp{std::chrono::seconds{std::stoll(digits)}};
  return std::nullopt;
}

}  // namespace

std::optional<Timestamp> read_time(const std::string& text, Timestamp now) {
  if (const auto time = parse_time(text)) return time;
  // In its own letter case: 1M is hardly a minute. A million days reach further back than the calendar of any store.
  if (const auto ago = parse_duration(text.ends_with(" ago") ? text.substr(0, text.size() - 4) : text))
    return *ago > now.time_since_epoch() ? Timestamp{} : now - *ago;
  const std::string word = folded(text);
  if (word == "now") return now;
  if (word == "today") return day_of(now);
  if (word == "yesterday") return day_of(now) - std::chrono::days{1};
  if (const auto time = unix_time(word)) return time;
  return calendar_time(word);
}

}  // namespace waybill::cli
