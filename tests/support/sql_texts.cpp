#include "support/sql_texts.hpp"

#include <algorithm>

namespace waybill::test {
namespace {

/// The text between the `{name}`s.
std::vector<std::string> fixed_parts(std::string_view pattern) {
  std::vector<std::string> parts;
  std::size_t at = 0;
  for (std::size_t open = pattern.find('{'); open != std::string_view::npos; open = pattern.find('{', at)) {
    parts.emplace_back(pattern.substr(at, open - at));
    at = pattern.find('}', open) + 1;
  }
  parts.emplace_back(pattern.substr(at));
  return parts;
}

/// Where the parts end in the text when they come one after the other from `at` on; npos: they don't.
std::size_t end_of_parts(std::string_view text, const std::vector<std::string>& parts, std::size_t at) {
  for (const std::string& part : parts) {
    at = text.find(part, at);
    if (at == std::string_view::npos) return at;
    at += part.size();
  }
  return at;
}

/// What only adopted tables need is never about biz_outbox_event itself.
std::string pattern_of(std::string_view name, std::string_view query) {
  constexpr std::string_view kOurs = "biz_outbox_event";
  std::string text(query);
  // Statements::get_union() puts a column of its own in front.
  if (name == "queue_front" || name == "pending_marks_before") text.replace(0, text.find(' '), "SELECT {number},");
  if (name.rfind("adopted_", 0) != 0) return text;
  for (std::size_t at = text.find(kOurs); at != std::string::npos; at = text.find(kOurs, at))
    text.replace(at, kOurs.size(), "{table}");
  return text;
}

}  // namespace

std::string even_space(std::string_view sql) {
  std::string result;
  bool space = false;
  for (const char c : sql) {
    const bool blank = c == ' ' || c == '\n' || c == '\t';
    if (!blank && space && !result.empty()) result += ' ';
    if (!blank) result += c;
    space = blank;
  }
  while (!result.empty() && (result.back() == ';' || result.back() == ' ')) result.pop_back();
  return result;
}

bool fits(std::string_view text, std::string_view pattern) {
  const std::vector<std::string> parts = fixed_parts(pattern);
  const std::string& first = parts.front();
  const std::string& last = parts.back();
  if (parts.size() == 1) return text == first;
  return text.size() >= first.size() + last.size() && text.substr(0, first.size()) == first &&
         text.substr(text.size() - last.size()) == last && end_of_parts(text, parts, 0) != std::string_view::npos;
}

bool holds(std::string_view text, std::string_view pattern) {
  return end_of_parts(text, fixed_parts(pattern), 0) != std::string_view::npos;
}

std::vector<std::string> statements_of(std::string_view script) {
  std::vector<std::string> statements;
  for (std::size_t at = 0; at < script.size();) {
    const std::size_t end = std::min(script.find(';', at), script.size());
    std::string one = even_space(script.substr(at, end - at));
    if (!one.empty()) statements.push_back(std::move(one));
    at = end + 1;
  }
  return statements;
}

bool was_run(const std::set<std::string>& texts, std::string_view name, std::string_view query, bool whole) {
  const auto parts = statements_of(pattern_of(name, query));
  return std::all_of(parts.begin(), parts.end(), [&](const std::string& part) {
    return std::any_of(texts.begin(), texts.end(),
                       [&](const std::string& text) { return whole ? fits(text, part) : holds(text, part); });
  });
}

}  // namespace waybill::test
