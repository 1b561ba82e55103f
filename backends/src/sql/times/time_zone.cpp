// Implements TimeZone, which converts between UTC and local time. A zone is a fixed offset, or is read from the
// system's zone file (TZif), including the TZ rule for future years at the file's end.

#include "sql/times/time_zone.hpp"

#include <algorithm>
#include <cstdlib>
#include <optional>

#include "common/text_cursor.hpp"
#include "waybill/error.hpp"

namespace waybill::backends {
namespace {

using Changes = std::vector<TimeZone::OffsetChange>;

constexpr int kLastYearOfRules = 2100;
constexpr std::size_t kZoneHeaderBytes = 44;

bool is_in_convertible_range(Timestamp time) {
  return time >= TimeZone::kFirstConvertibleTime && time < TimeZone::kEndOfConvertibleTimes;
}

/// Accepts a space in place of `+`, which is how form encoding delivers it.
std::optional<Duration> parse_fixed_offset(std::string_view text) {
  TextCursor cursor(text);
  const bool utc = cursor.skip("UTC") || cursor.skip("utc") || cursor.skip("GMT") || cursor.skip("Z");
  if (utc && cursor.at_end()) return Duration{0};
  const std::optional<Duration> offset = cursor.skip(" ") ? cursor.unsigned_offset() : cursor.offset();
  return cursor.at_end() && offset && std::chrono::abs(*offset) <= std::chrono::hours{14} ? offset : std::nullopt;
}

std::string zone_file(std::string_view name) {
  constexpr std::size_t kLargest = 1U << 16;
  constexpr std::string_view kLetters = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789/_+-";
  if (name.find_first_not_of(kLetters) != std::string_view::npos) return {};
  const char* folder = std::getenv("TZDIR");
  const std::string path = std::string(folder != nullptr ? folder : "/usr/share/zoneinfo") + "/" + std::string(name);
  std::FILE* file = std::fopen(path.c_str(), "rbe");
  if (file == nullptr) return {};
  std::string bytes(kLargest, '\0');
  bytes.resize(std::fread(bytes.data(), 1, bytes.size(), file));
  std::fclose(file);
  return bytes;
}

/// Reads a signed big-endian number. Bytes beyond the end count as zeros.
std::int64_t number_at(std::string_view bytes, std::uint64_t at, unsigned width) {
  std::uint64_t value = 0;
  for (std::uint64_t place = at; place < at + width; ++place)
    value =
        value << 8U | (place < bytes.size() ? static_cast<unsigned char>(bytes[static_cast<std::size_t>(place)]) : 0U);
  return width == 4 ? static_cast<std::int32_t>(value) : static_cast<std::int64_t>(value);
}

/// Collects offsets in the order of their times.
struct ZoneHistory {
  Duration initial_offset{};
  Changes changes;

  void add(Timestamp at, Duration offset) {
    const Duration before = changes.empty() ? initial_offset : changes.back().offset_after;
    if (at < Timestamp{})
      initial_offset = offset;
    else if (offset != before && (changes.empty() || at > changes.back().at))
      changes.push_back({at, before, offset});
  }
};

/// Parses `[+-]h[:mm[:ss]]` in a TZ string.
std::optional<Duration> parse_tz_rule_time(TextCursor& text) {
  const bool negative = text.skip("-");
  text.skip("+");
  const std::optional<int> hours = text.number(1, 3);
  if (!hours) return std::nullopt;
  Duration time = std::chrono::hours{*hours};
  if (text.skip(":")) time += std::chrono::minutes{text.number(2, 2).value_or(0)};
  if (text.skip(":")) time += std::chrono::seconds{text.number(2, 2).value_or(0)};
  return negative ? -time : time;
}

/// Returns the local time that `,Mmonth.week.day[/time]` means in that year. Week 5 is the last one.
std::optional<Timestamp> parse_tz_rule_date(TextCursor& text, int year) {
  using namespace std::chrono;
  const auto part = [&](const char* mark) { return text.skip(mark) ? text.number(1, 2) : std::nullopt; };
  const std::optional<int> in_month = part(",M");
  const std::optional<int> week = part(".");
  const std::optional<int> on_day = part(".");
  if (!in_month || !week || !on_day) return std::nullopt;
  const year_month when = std::chrono::year{year} / *in_month;
  const weekday which{static_cast<unsigned>(*on_day)};
  const sys_days date =
      *week == 5 ? sys_days{when / which[last]} : sys_days{when / which[static_cast<unsigned>(*week)]};
  return date + (text.skip("/") ? parse_tz_rule_time(text) : std::nullopt).value_or(hours{2});
}

/// A file lists changes up to some year, and ends with the rule for all later ones: `CET-1CEST,M3.5.0,M10.5.0/3`.
void apply_posix_tz_rule(std::string_view rule, Timestamp listed_until, ZoneHistory& history) {
  TextCursor text(rule);
  const auto skip_name = [&] { text.skip("<") ? text.skip_past('>') : void(text.letters()); };
  skip_name();
  // A TZ string counts offsets westward, so the signs are reversed. Summer time is one hour ahead unless it says more.
  const Duration winter = -parse_tz_rule_time(text).value_or(Duration{0});
  skip_name();
  const Duration summer = -parse_tz_rule_time(text).value_or(-winter - std::chrono::hours{1});
  for (int year = 1970; year <= kLastYearOfRules; ++year) {
    TextCursor days = text;
    const std::optional<Timestamp> begins = parse_tz_rule_date(days, year);
    const std::optional<Timestamp> ends = parse_tz_rule_date(days, year);
    if (!begins || !ends) return;
    std::pair earlier{*begins - winter, summer};
    std::pair later{*ends - summer, winter};
    if (later < earlier) earlier.swap(later);
    for (const auto& [at, offset] : {earlier, later})
      if (at > listed_until) history.add(at, offset);
  }
}

/// Parses RFC 8536: a header and data with 32-bit times, both again with 64 bits, and the rule between newlines. Only
/// the second data block is used.
///
/// A header has six counts: 0 UT indicators, 1 standard-time indicators, 2 leap seconds, 3 transitions, 4 local time
/// types and 5 characters of names. The data begins with the transitions' times, then has one byte for each with the
/// index of its type (at `kinds`), and then the types, of six bytes each, whose first four are the offset in seconds.
std::optional<ZoneHistory> read_zone_file(std::string_view bytes) {
  const auto count = [&](unsigned which) { return static_cast<std::uint32_t>(number_at(bytes, 20 + 4 * which, 4)); };
  const auto size = [&](std::uint64_t width) {
    return kZoneHeaderBytes + count(0) + count(1) + count(2) * (width + 4) + count(3) * (width + 1) +
           count(4) * std::uint64_t{6} + count(5);
  };
  if (!bytes.starts_with("TZif") || size(4) >= bytes.size()) return std::nullopt;
  bytes.remove_prefix(static_cast<std::size_t>(size(4)));
  if (!bytes.starts_with("TZif") || size(8) >= bytes.size()) return std::nullopt;
  const std::uint64_t kinds = kZoneHeaderBytes + count(3) * std::uint64_t{8};
  const auto offset_of = [&](std::int64_t kind) {
    return Duration{std::chrono::seconds{number_at(bytes, kinds + count(3) + 6 * static_cast<std::uint64_t>(kind), 4)}};
  };
  constexpr std::int64_t kFarthest = 1LL << 40;  // In seconds; some files begin with the big bang.
  ZoneHistory history{offset_of(0), {}};
  Timestamp at{};
  for (std::uint64_t index = 0; index < count(3); ++index) {
    const std::int64_t second = std::clamp(number_at(bytes, kZoneHeaderBytes + 8 * index, 8), -kFarthest, kFarthest);
    at = Timestamp{std::chrono::seconds{second}};
    history.add(at, offset_of(number_at(bytes, kinds + index, 1)));
  }
  apply_posix_tz_rule(bytes.substr(static_cast<std::size_t>(size(8)) + 1), at, history);
  return history;
}

}  // namespace

std::shared_ptr<const TimeZone> TimeZone::find(std::string_view text) {
  if (const std::optional<Duration> offset = parse_fixed_offset(text))
    return std::make_shared<const TimeZone>(format_offset(*offset), *offset, Changes{});
  std::optional<ZoneHistory> history = read_zone_file(zone_file(text));
  if (!history) return nullptr;
  return std::make_shared<const TimeZone>(std::string(text), history->initial_offset, std::move(history->changes));
}

std::shared_ptr<const TimeZone> TimeZone::find_or_throw(std::string_view text) {
  if (text.empty()) return nullptr;
  if (std::shared_ptr<const TimeZone> zone = find(text)) return zone;
  throw ConfigError("time_zone: '" + std::string(text) +
                    "' is neither an offset like +08:00 nor a known zone like Asia/Shanghai; zone names come "
                    "with the package tzdata");
}

Duration TimeZone::offset_at(Timestamp time) const {
  const auto next = std::partition_point(changes_.begin(), changes_.end(), [&](auto& one) { return one.at <= time; });
  return next == changes_.begin() ? initial_offset_ : std::prev(next)->offset_after;
}

Timestamp TimeZone::to_local(Timestamp time) const {
  return is_in_convertible_range(time) ? time + offset_at(time) : time;
}

Timestamp TimeZone::to_utc(Timestamp local) const {
  if (!is_in_convertible_range(local)) return local;
  const auto next = std::partition_point(changes_.begin(), changes_.end(),
                                         [&](auto& one) { return one.at + one.offset_after <= local; });
  return local - (next == changes_.begin() ? initial_offset_ : std::prev(next)->offset_after);
}

// Converts to a local time that never runs backwards, for times that the database compares. Where the clocks are set
// back by an hour, this one runs at half speed from an hour before the change to an hour after it, and so passes
// through the repeated hour once. from_steady() is the inverse.
Timestamp TimeZone::to_steady(Timestamp time) const {
  const auto next = std::partition_point(changes_.begin(), changes_.end(), [&](auto& one) {
    return one.at + (one.offset_before - one.offset_after) <= time;
  });
  if (next == changes_.end() || next->offset_before < next->offset_after) return to_local(time);
  const Timestamp slow_from = next->at - (next->offset_before - next->offset_after);
  return time < slow_from ? to_local(time) : next->at + next->offset_after + (time - slow_from) / 2;
}

Timestamp TimeZone::from_steady(Timestamp local) const {
  const auto next = std::partition_point(changes_.begin(), changes_.end(), [&](auto& one) {
    return one.at + std::max(one.offset_before, one.offset_after) <= local;
  });
  if (next == changes_.end() || local < next->at + std::min(next->offset_before, next->offset_after))
    return to_utc(local);
  // The clocks skip this time, so it comes with the change.
  if (next->offset_before < next->offset_after) return next->at;
  return next->at - (next->offset_before - next->offset_after) + 2 * (local - (next->at + next->offset_after));
}

std::string format_offset(Duration offset) {
  return (offset < Duration{0} ? "-" : "+") + format_time(Timestamp{std::chrono::abs(offset)}).substr(11, 5);
}

}  // namespace waybill::backends
