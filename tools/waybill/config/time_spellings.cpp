// Parses the points in time that flags take: a date, a word such as `yesterday`, or a duration meaning "so long ago".

#include "config/time_spellings.hpp"

#include "core/internal/text.hpp"
#include "output/text.hpp"
#include "transports/internal/calendar.hpp"

namespace waybill::cli {

std::optional<Timestamp> read_time(const std::string& text, Timestamp now) {
  if (const auto time = parse_time(text)) return time;
  // A duration keeps its letter case, because 1M hardly means a minute. One that reaches before 1970 ends there.
  if (const auto ago = parse_duration(text.ends_with(" ago") ? text.substr(0, text.size() - 4) : text))
    return *ago > now.time_since_epoch() ? Timestamp{} : now - *ago;
  const std::string word = detail::folded(text);
  if (word == "now") return now;
  if (word == "today") return day_of(now);
  if (word == "yesterday") return day_of(now) - std::chrono::days{1};
  const auto written = input::calendar_time(word);
  return written ? std::optional{written->time} : std::nullopt;
}

}  // namespace waybill::cli
