// The SQL functions waybill_time() and waybill_time_like(), which read and write the times in an application's existing
// SQLite table. SQLite has no type for times, so they recognise the numbers and texts that various drivers write. Each
// such format is a "form".
//
//   waybill_time(VALUE, ZONE)
//     Returns microseconds since 1970, or NULL if VALUE is no time. ZONE applies to texts that name no zone.
//   waybill_time_like(MICROSECONDS, ZONE, IS_NUMBER, SAMPLE...)
//     Returns the time in the form of the first usable sample. Without one, it returns microseconds if IS_NUMBER,
//     and else a text such as `2026-01-02 15:04:05.000`.

#include "sqlite/times/sqlite_time_forms.hpp"

#include <sqlite3.h>

#include <charconv>
#include <cmath>
#include <exception>

#include "common/text_cursor.hpp"
#include "sql/times/time_zone.hpp"
#include "sqlite/sqlite_errors.hpp"

namespace waybill::sqlite {
namespace {

using backends::TextCursor;
using backends::TimeZone;

constexpr std::int64_t kMicrosPerDay = 86'400'000'000;
constexpr double kJulianDayOf1970 = 2440587.5;
constexpr double kJulianDaysLimit = 5373484.5;  // Julian days end in the year 10000.
// A number's magnitude tells its unit. Seconds end in the year 5138, which read as milliseconds is 1973.
constexpr std::int64_t kEpochSecondsLimit = 100'000'000'000;
constexpr std::int64_t kEpochMillisLimit = 100'000'000'000'000;       // These are the same years, one unit further.
constexpr std::int64_t kEpochMicrosLimit = 253'402'300'800'000'000;   // Microseconds end in the year 10000.
constexpr std::int64_t kDotNetTicksAt1970 = 621'355'968'000'000'000;  // .NET counts 100 ns from the year 1.
// Ticks end in the year 2100, which is 1990 in nanoseconds.
constexpr std::int64_t kDotNetTicksLimit = 662'380'416'000'000'000;
constexpr std::int64_t kMinEpochCountForSample = 100'000'000;  // Less means "none", or comes from an unset clock.

/// The format in which a value stores its time.
struct TimeFormat {
  enum class Unit { text, julian_days, seconds, millis, micros, nanos, ticks };
  Unit unit{Unit::text};
  bool is_floating_point{false};
  bool is_usable_sample{true};  ///< The value can serve as a sample of its column's format.
  // The rest applies to texts.
  char date_separator{'-'};
  char date_time_separator{' '};
  std::size_t fraction_digits{3};
  bool has_utc_offset{false};
  Duration utc_offset{};
  std::string_view zone_suffix{};  ///< The text after the time of day that names its zone.
};

struct ParsedTime {
  Timestamp time;
  TimeFormat format;
};

ParsedTime time_from_epoch_count(std::int64_t count) {
  using Unit = TimeFormat::Unit;
  const auto below = [&](std::int64_t end) { return count < end && count > -end; };
  const auto in = [&](Unit unit, std::int64_t micros) {
    return ParsedTime{Timestamp{Duration{micros}},
                      {.unit = unit, .is_usable_sample = count >= kMinEpochCountForSample}};
  };
  if (below(kEpochSecondsLimit)) return in(Unit::seconds, count * 1'000'000);
  if (below(kEpochMillisLimit)) return in(Unit::millis, count * 1000);
  if (below(kEpochMicrosLimit)) return in(Unit::micros, count);
  if (count >= kDotNetTicksAt1970 && count < kDotNetTicksLimit)
    return in(Unit::ticks, (count - kDotNetTicksAt1970) / 10);
  return in(Unit::nanos, count / 1000);
}

std::optional<ParsedTime> time_of_real(double value) {
  if (!(std::abs(value) < 9e18)) return std::nullopt;
  if (value >= 1 && value < kJulianDaysLimit) {  // They are exact to the millisecond.
    const std::chrono::milliseconds since{static_cast<std::int64_t>((value - kJulianDayOf1970) * 86'400'000.0 + 0.5)};
    return ParsedTime{Timestamp{since}, {.unit = TimeFormat::Unit::julian_days, .is_floating_point = true}};
  }
  const auto whole = static_cast<std::int64_t>(value);
  ParsedTime read = time_from_epoch_count(whole);
  const double unit = read.format.unit == TimeFormat::Unit::seconds  ? 1e6
                      : read.format.unit == TimeFormat::Unit::millis ? 1e3
                                                                     : 0;
  read.time += Duration{static_cast<std::int64_t>((value - static_cast<double>(whole)) * unit + 0.5)};
  read.format.is_floating_point = true;
  return read;
}

std::optional<int> month_named(std::string_view name) {
  const std::size_t at = std::string_view("JanFebMarAprMayJunJulAugSepOctNovDec").find(name);
  return name.size() == 3 && at != std::string_view::npos && at % 3 == 0 ? std::optional(static_cast<int>(at / 3 + 1))
                                                                         : std::nullopt;
}

/// Reads `2026-01-02`, `2026/01/02`, JavaScript's `Fri Jan 02 2026` or HTTP's `Fri, 02 Jan 2026`.
std::optional<Day> read_date(TextCursor& text, TimeFormat& form) {
  std::optional<int> year;
  std::optional<int> month;
  std::optional<int> day;
  if (text.letters().empty()) {
    year = text.number(4, 4);
    if (text.rest().starts_with('/')) form.date_separator = '/';
    if (text.skip({&form.date_separator, 1})) month = text.number(1, 2);
    if (text.skip({&form.date_separator, 1})) day = text.number(1, 2);
  } else {
    if (text.skip(", ")) day = text.number(1, 2);
    if (text.skip(" ")) month = month_named(text.letters());
    if (!day && text.skip(" ")) day = text.number(1, 2);
    if (text.skip(" ")) year = text.number(4, 4);
    form.is_usable_sample = false;
  }
  if (!year || !month || !day) return std::nullopt;
  const std::chrono::year_month_day date = std::chrono::year{*year} / *month / *day;
  return date.ok() ? std::optional(Day{date}) : std::nullopt;
}

/// Reads `15:04`, `15:04:05` or `15:04:05.999999999`.
std::optional<Duration> read_time_of_day(TextCursor& text, TimeFormat& form) {
  constexpr int kMissing = 99;
  const int hour = text.number(1, 2).value_or(kMissing);
  const int minute = text.skip(":") ? text.number(2, 2).value_or(kMissing) : kMissing;
  const int second = text.skip(":") ? text.number(2, 2).value_or(kMissing) : 0;
  if (hour > 24 || minute > 59 || second > 60) return std::nullopt;
  std::string fraction(text.skip(".") || text.skip(",") ? text.digits() : "");
  form.fraction_digits = std::min<std::size_t>(fraction.size(), 9);
  fraction.resize(6, '0');
  return std::chrono::seconds{3600 * hour + 60 * minute + second} + Duration{*TextCursor(fraction).number(6, 6)};
}

/// Reads `Z`, ` UTC`, `+08:00`, Go's ` +0800 CST m=+0.1`, Java's `+08:00[Asia/Shanghai]`, JavaScript's ` GMT+0800
/// (CST)`, or nothing. An abbreviation alone is refused as ambiguous: CST is in China, too.
bool read_zone_suffix(TextCursor& text, TimeFormat& form) {
  form.zone_suffix = text.rest().substr(0, text.rest().find(" m="));
  while (text.skip(" ")) continue;
  const bool utc = text.skip("Z") || text.skip("z") || text.skip("UTC") || text.skip("GMT");
  const std::optional<Duration> offset = text.offset();
  form.has_utc_offset = utc || offset;
  form.utc_offset = offset.value_or(Duration{0});
  return text.at_end() || (form.has_utc_offset && (text.skip(" ") || text.skip("[")));
}

std::optional<ParsedTime> time_of_text(std::string_view whole, const TimeZone& zone) {
  TextCursor text(whole);
  ParsedTime read;
  const std::optional<Day> day = read_date(text, read.format);
  if (!day) return std::nullopt;
  read.time = *day;
  if (text.at_end()) {
    read.format.is_usable_sample = false;
  } else {
    read.format.date_time_separator = text.rest().front();
    const bool parted = text.skip(" ") || text.skip("T") || text.skip("t");
    const std::optional<Duration> of_day = parted ? read_time_of_day(text, read.format) : std::nullopt;
    if (!of_day || !read_zone_suffix(text, read.format)) return std::nullopt;
    read.time += *of_day;
  }
  read.time = read.format.has_utc_offset ? read.time - read.format.utc_offset : zone.to_utc(read.time);
  return read;
}

/// Reads a number that a column of the type TEXT has converted to text.
std::optional<ParsedTime> time_of_digits(sqlite3_value* value, std::string_view text) {
  std::int64_t count = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), count);
  if (error != std::errc{}) return std::nullopt;
  TextCursor rest(text.substr(static_cast<std::size_t>(end - text.data())));
  if (rest.at_end()) return time_from_epoch_count(count);
  const bool is_real = rest.skip(".") && !rest.digits().empty() && rest.at_end();
  return is_real ? time_of_real(sqlite3_value_double(value)) : std::nullopt;
}

std::optional<ParsedTime> time_of_value(sqlite3_value* value, const TimeZone& zone) {
  const int type = sqlite3_value_type(value);
  if (type == SQLITE_INTEGER) return time_from_epoch_count(sqlite3_value_int64(value));
  if (type == SQLITE_FLOAT) return time_of_real(sqlite3_value_double(value));
  const auto* bytes = reinterpret_cast<const char*>(sqlite3_value_text(value));
  if (bytes == nullptr) return std::nullopt;
  const std::string_view text(bytes, static_cast<std::size_t>(sqlite3_value_bytes(value)));
  const std::optional<ParsedTime> read = time_of_text(text, zone);
  return read ? read : time_of_digits(value, text);
}

/// Edits the result of format_time(), such as `2026-01-02T15:04:05.000000Z`, into the given form.
std::string time_as_text(Timestamp time, const TimeFormat& form, const TimeZone& zone) {
  std::string text = format_time(form.has_utc_offset ? time + form.utc_offset : zone.to_local(time));
  text[4] = text[7] = form.date_separator;
  text[10] = form.date_time_separator;
  text.pop_back();
  text.resize(form.fraction_digits == 0 ? 19 : 20 + form.fraction_digits, '0');
  return text.append(form.zone_suffix);
}

void set_numeric_time_result(sqlite3_context* call, Timestamp time, const TimeFormat& form) {
  using Unit = TimeFormat::Unit;
  const std::int64_t micros = time.time_since_epoch().count();
  if (form.unit == Unit::julian_days)
    return sqlite3_result_double(call, static_cast<double>(micros) / kMicrosPerDay + kJulianDayOf1970);
  if (form.is_floating_point && (form.unit == Unit::seconds || form.unit == Unit::millis))
    return sqlite3_result_double(call, static_cast<double>(micros) / (form.unit == Unit::seconds ? 1e6 : 1e3));
  std::int64_t count = micros;
  if (form.unit == Unit::millis) count = micros / 1000;
  if (form.unit == Unit::nanos && micros < INT64_MAX / 1000 && micros > 0) count = micros * 1000;
  if (form.unit == Unit::ticks) count = micros * 10 + kDotNetTicksAt1970;
  // The magnitude tells the unit, so a time around 1970, from an unset clock, must be written in seconds.
  if (form.unit == Unit::seconds || time_from_epoch_count(count).format.unit != form.unit)
    count = std::chrono::floor<std::chrono::seconds>(time).time_since_epoch().count();
  sqlite3_result_int64(call, count);
}

/// Caches the zone that a function was last called with on its connection.
struct CachedZone {
  std::string name;
  std::shared_ptr<const TimeZone> zone;
};

const TimeZone& zone_of_call(sqlite3_context* call, sqlite3_value* argument) {
  CachedZone& kept = *static_cast<CachedZone*>(sqlite3_user_data(call));
  const auto* name = reinterpret_cast<const char*>(sqlite3_value_text(argument));
  if (name == nullptr || *name == '\0') name = "UTC";
  if (kept.name != name) kept = {name, TimeZone::find_or_throw(name)};
  return *kept.zone;
}

void sql_waybill_time(sqlite3_context* call, int /*count*/, sqlite3_value** values) {
  if (const std::optional<ParsedTime> read = time_of_value(values[0], zone_of_call(call, values[1])))
    sqlite3_result_int64(call, read->time.time_since_epoch().count());
}

void sql_waybill_time_like(sqlite3_context* call, int count, sqlite3_value** values) {
  if (count < 3 || sqlite3_value_type(values[0]) == SQLITE_NULL) return;
  const TimeZone& zone = zone_of_call(call, values[1]);
  const Timestamp time{
      Duration{std::clamp<std::int64_t>(sqlite3_value_int64(values[0]), -kEpochMicrosLimit, kEpochMicrosLimit - 1)}};
  TimeFormat form{.unit = sqlite3_value_int(values[2]) != 0 ? TimeFormat::Unit::micros : TimeFormat::Unit::text};
  for (int sample = 3; sample < count; ++sample) {
    const std::optional<ParsedTime> read = time_of_value(values[sample], zone);
    if (!read || !read->format.is_usable_sample) continue;
    form = read->format;
    break;
  }
  if (form.unit != TimeFormat::Unit::text) return set_numeric_time_result(call, time, form);
  const std::string text = time_as_text(time, form, zone);
  sqlite3_result_text64(call, text.data(), text.size(), SQLITE_TRANSIENT, SQLITE_UTF8);
}

/// No exception may pass through SQLite.
template <auto function>
void without_exceptions(sqlite3_context* call, int count, sqlite3_value** values) {
  try {
    function(call, count, values);
  } catch (const std::exception& error) {
    sqlite3_result_error(call, error.what(), -1);
  }
}

}  // namespace

void add_time_functions(sqlite3* db) {
  const auto add = [&](const char* name, int arguments, auto* function) {
    const auto forget = [](void* kept) { delete static_cast<CachedZone*>(kept); };
    if (sqlite3_create_function_v2(db, name, arguments, SQLITE_UTF8 | SQLITE_DETERMINISTIC, new CachedZone, function,
                                   nullptr, nullptr, forget) != SQLITE_OK)
      throw_last_error(db, "open");
  };
  add("waybill_time", 2, &without_exceptions<sql_waybill_time>);
  add("waybill_time_like", -1, &without_exceptions<sql_waybill_time_like>);
}

backends::Driver with_writers_zone(backends::Driver driver, std::string_view zone) {
  driver.event_tables_zone = driver.writers_zone = TimeZone::find_or_throw(zone);
  return driver;
}

}  // namespace waybill::sqlite
