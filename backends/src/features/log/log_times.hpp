#pragma once
// Parses a time in a row from a database's log. The value is the text of a column or of a member of its JSON, and is
// either a time of ISO 8601 or a number since 1970 in an unknown unit.

#include <algorithm>

#include "core/internal/text.hpp"
#include "waybill/time.hpp"

namespace waybill::logs {

struct ParsedColumnTime {
  Timestamp time{};
  bool is_local{false};  ///< The text names no zone, so `time` is its digits read as UTC.
};

inline constexpr Timestamp kLastEventTime = std::chrono::sys_days{std::chrono::year{10000} / 1 / 1} - Duration{1};

/// Returns nullopt for a time before the year 1000, which no store takes and which means "no time".
[[nodiscard]] inline std::optional<Timestamp> storable_time(Timestamp time) {
  if (time < std::chrono::sys_days{std::chrono::year{1000} / 1 / 1}) return std::nullopt;
  return std::min(time, kLastEventTime);
}

/// Reads a count of seconds, milliseconds, microseconds or nanoseconds since 1970. The magnitude decides the unit, as
/// in ServerTimeColumnSql::sql_by_time_unit().
[[nodiscard]] inline std::optional<ParsedColumnTime> parse_epoch_time(std::string_view text) {
  const std::optional<std::int64_t> count = detail::parse_number<std::int64_t>(detail::cut_word(text, '.'));
  const std::optional<std::int64_t> millionths =
      detail::parse_number<std::int64_t>((std::string(text) + "000000").substr(0, 6));
  if (!count || !millionths) return std::nullopt;
  if (*count < 0) return ParsedColumnTime{};
  if (*count > kLastEventTime.time_since_epoch().count()) return ParsedColumnTime{Timestamp{Duration{*count / 1000}}};
  const std::int64_t unit = *count < 100'000'000'000 ? 1'000'000 : *count < 100'000'000'000'000 ? 1000 : 1;
  return ParsedColumnTime{Timestamp{Duration{*count * unit + *millionths * unit / 1'000'000}}};
}

/// Takes a count, a day, or a time of ISO 8601 whose seconds and offset may be missing.
[[nodiscard]] inline std::optional<ParsedColumnTime> parse_column_time(std::string_view given) {
  constexpr std::size_t kDay = 10;
  constexpr std::size_t kMinute = 16;
  // PostgreSQL has `infinity`, and years of five digits.
  if (given == "infinity" || (given.size() > kDay && given[5] == '-' && given[8] == '-')) return {{kLastEventTime}};
  if (given.size() < kDay || given[4] != '-') return parse_epoch_time(given);
  const std::size_t zone = std::min(given.find_first_of("Z+-", kDay), given.size());
  std::string text(given.substr(0, zone));
  if (text.size() == kDay) text += "T00:00";
  if (text.size() == kMinute) text += ":00";
  text[kDay] = 'T';
  const std::string_view offset = given.substr(zone);
  const std::optional<Timestamp> time =
      parse_time(text.append(offset.empty() ? "Z" : offset).append(offset.size() == 3 ? ":00" : ""));
  return time ? std::optional(ParsedColumnTime{*time, offset.empty()}) : std::nullopt;
}

/// Reads the field `delay`, as Dialect::time_after_delay_sql() does.
[[nodiscard]] inline std::optional<Duration> parse_delay(std::string_view text) {
  const std::size_t colon = text.find(':');
  if (colon < 2 || colon > 8) return std::nullopt;
  const std::optional<int> days = colon == 2 ? 0 : detail::parse_number<int>(text.substr(0, colon - 3));
  const std::optional<Timestamp> rest = parse_time("1970-01-01T" + std::string(text.substr(colon - 2, 8)) + "Z");
  if (!days || *days < 0 || !rest) return std::nullopt;
  return std::chrono::days{*days} + rest->time_since_epoch();
}

}  // namespace waybill::logs
