#include "config/time_spellings.hpp"

#include "output/text.hpp"
#include "waybill/transports/detail/calendar.hpp"

namespace waybill::cli {
namespace {

/// Ten digits are seconds and thirteen milliseconds, from 2001 to 2286; fewer need the @ of date(1).
std::optional<Timestamp> unix_time(const std::string& text) {
  const bool marked = text.starts_with('@');
  const std::string digits = text.substr(marked ? 1 : 0);
  if (digits.empty() || digits.find_first_not_of("0123456789") != std::string::npos) return std::nullopt;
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
  const auto written = input::calendar_time(word);
  return written ? std::optional{written->time} : std::nullopt;
}

}  // namespace waybill::cli
