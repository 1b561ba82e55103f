// Reduces a failure's reason to its cause, so that failures which differ only in ids and times can be grouped. Each
// word that seems to vary from event to event becomes a star:
//
//   HTTP 404: no order 1234567  ->  HTTP 404: no order *
//
// Numbers that follow a word such as `HTTP` or `errno` are error codes, and are kept.

#include <algorithm>
#include <array>
#include <string_view>

#include "base/ascii.hpp"
#include "waybill/admin.hpp"

namespace waybill {
namespace cause {
namespace {

constexpr std::size_t kMaxErrorCodeLength = 6;
constexpr std::size_t kMinRandomTokenLength = 8;  // A shorter word is never taken for a random token.
constexpr auto kWordsBeforeErrorCodes = std::to_array<std::string_view>(
    {"http", "http/1.1", "http/2", "status", "code", "signal", "errno", "error", "sqlstate"});
constexpr auto kCalendarWords =
    std::to_array<std::string_view>({"Monday",  "Tuesday",   "Wednesday", "Thursday", "Friday",   "Saturday", "Sunday",
                                     "January", "February",  "March",     "April",    "May",      "June",     "July",
                                     "August",  "September", "October",   "November", "December", "AM",       "PM"});

/// Returns the length of the first word. `cus_9s6X`, `10.0.0.7`, `ann@example.com` and a UUID are one word each.
std::size_t word_length(std::string_view text) {
  std::size_t length = 0;
  for (std::size_t at = 0; at < text.size(); ++at) {
    const char c = text[at];
    if (is_alnum(c))
      length = at + 1;
    else if (c != '-' && c != '_' && c != '.' && c != '@' && c != '+')
      break;
  }
  return length;
}

/// Returns whether `before` ends in `status `, `"errorCode": "` or the like.
bool ends_in_error_code_label(std::string_view before) {
  before = before.substr(0, before.find_last_not_of(" :=\"'([") + 1);
  const auto same = [](char lower, char c) { return lower == to_lower(c); };
  return std::any_of(kWordsBeforeErrorCodes.begin(), kWordsBeforeErrorCodes.end(), [&](std::string_view name) {
    return before.size() >= name.size() && std::equal(name.rbegin(), name.rend(), before.rbegin(), same);
  });
}

/// Returns whether `before` ends in `id=`, `"requestId": "` or the like.
bool ends_in_id_label(std::string_view before) {
  const std::string_view key = before.substr(0, before.find_last_not_of(" :=\"'") + 1);
  if (before.find_first_of("=\"'", key.size()) == std::string_view::npos || before.ends_with(' ')) return false;
  return key.ends_with("Id") || (key.ends_with("id") && (key.size() == 2 || !is_alnum(key[key.size() - 3])));
}

/// Recognizes a random token that happens to have no digit. After any prefix such as `cus_`, it either consists of
/// hexadecimal letters, or has mixed case with at least a third of capitals. The name of an exception class is no
/// token.
bool looks_like_random_token(std::string_view word) {
  word.remove_prefix(word.find_last_of("-_") + 1);
  if (word.size() < kMinRandomTokenLength) return false;
  if (word.find_first_not_of("abcdef") == std::string_view::npos) return true;
  const auto capitals = static_cast<std::size_t>(std::count_if(word.begin(), word.end(), is_upper));
  const bool is_class = word.ends_with("Error") || word.ends_with("Exception");
  return 3 * capitals >= word.size() && !is_class && std::any_of(word.begin(), word.end(), is_lower);
}

bool is_part_of_date(std::string_view word) {
  return is_upper(word.front()) &&
         std::any_of(kCalendarWords.begin(), kCalendarWords.end(),
                     [&](std::string_view name) { return word == name || word == name.substr(0, 3); });
}

/// Returns whether the word at `at` says which event failed or when, and not why.
bool varies_between_events(const EventSummary& event, std::size_t at, std::string_view word) {
  const std::string_view before = event.fail_reason.substr(0, at);
  if (std::any_of(word.begin(), word.end(), is_digit)) {
    const std::string_view after = event.fail_reason.substr(at + word.size());
    const bool is_of_time = after.size() > 1 && (after[0] == ':' || after[0] == '/') && is_digit(after[1]);
    return word.size() > kMaxErrorCodeLength || is_of_time || !ends_in_error_code_label(before);
  }
  return word == event.event_no || word == event.aggregate_id || word == event.trace_id ||
         word.find('@') != std::string_view::npos || looks_like_random_token(word) || is_part_of_date(word) ||
         ends_in_id_label(before);
}

/// Appends a star, unless only separators follow the previous one. So one star stands for a list of any length, or for
/// all of `Fri, 25 Dec 2026 10:52:59`.
void append_wildcard(std::string& text) {
  const std::size_t last = text.find_last_not_of(" ,:/-");
  if (last != std::string::npos && text[last] == '*')
    text.resize(last + 1);
  else
    text += '*';
}

}  // namespace
}  // namespace cause

std::string cause_of(const EventSummary& event) {
  const std::string_view reason = event.fail_reason;
  std::string text;
  text.reserve(reason.size());
  for (std::size_t at = 0; at < reason.size();) {
    if (!is_alnum(reason[at])) {
      text += reason[at++];
      continue;
    }
    const std::string_view word = reason.substr(at, cause::word_length(reason.substr(at)));
    if (cause::varies_between_events(event, at, word))
      cause::append_wildcard(text);
    else
      text += word;
    at += word.size();
  }
  return text;
}

}  // namespace waybill
