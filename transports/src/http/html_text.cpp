// Extracts the plain text of an HTML error page, for a failure reason. It is a tolerant scanner and not a full parser.

#include "http/html_text.hpp"

#include <algorithm>
#include <array>
#include <utility>

#include "waybill/detail/text.hpp"
#include "waybill/json.hpp"

namespace waybill::transports {
namespace html {
namespace {

char lower(char c) { return c >= 'A' && c <= 'Z' ? static_cast<char>(c - 'A' + 'a') : c; }
bool is_blank(char c) { return static_cast<unsigned char>(c) <= ' '; }
bool is_letter(char c) { return lower(c) >= 'a' && lower(c) <= 'z'; }

/// Returns the text from `wanted` on, in any letter case, or an empty one.
std::string_view suffix_starting_at(std::string_view wanted, std::string_view text) {
  const auto same = [](char c, char other) { return lower(c) == other; };
  const auto* at = std::search(text.begin(), text.end(), wanted.begin(), wanted.end(), same);
  return text.substr(static_cast<std::size_t>(at - text.begin()));
}

/// Takes a tag off the front of `text`, and returns its name in lower case. A `>` in a quoted value does not end it.
std::string consume_tag(std::string_view& text) {
  std::string name;
  std::size_t at = 1;
  for (; at < text.size() && !is_blank(text[at]) && text[at] != '>'; ++at) name += lower(text[at]);
  for (; at < text.size() && text[at] != '>'; ++at)
    if ((text[at] == '"' || text[at] == '\'') && text[at - 1] == '=')
      at = std::min(text.find(text[at], at + 1), text.size());
  text.remove_prefix(std::min(at + 1, text.size()));
  return name;
}

/// Takes a character reference off the front of `text`. One that is not known stands for itself.
std::string consume_character_reference(std::string_view& text) {
  constexpr auto kNames = std::to_array<std::pair<std::string_view, const char*>>(
      {{"amp", "&"}, {"lt", "<"}, {"gt", ">"}, {"quot", "\""}, {"apos", "'"}, {"nbsp", " "}});
  const std::size_t end = text.substr(0, 10).find(';');
  const std::string_view name = end == std::string_view::npos ? "" : text.substr(1, end - 1);
  std::string meaning;
  for (const auto& [known, character] : kNames)
    if (name == known) meaning = character;
  if (name.size() > 1 && name.front() == '#') {
    const bool is_hex = lower(name[1]) == 'x';
    const auto code = detail::parse_number<std::uint16_t>(name.substr(is_hex ? 2 : 1), is_hex ? 16 : 10);
    // The code is written into a JSON escape as four hex digits, so that json_unquote() encodes it as UTF-8.
    std::string escape = R"("\u0000")";
    for (unsigned rest = code.value_or(0), at = 6; rest != 0; rest /= 16) escape[at--] = "0123456789abcdef"[rest % 16];
    if (code >= ' ' && (code < 0xD800 || code > 0xDFFF)) meaning = json_unquote(escape);
  }
  text.remove_prefix(meaning.empty() ? 1 : end + 1);
  return meaning.empty() ? "&" : meaning;
}

/// Such a tag may stand within a word.
bool is_inline_tag(std::string_view name) {
  constexpr std::array<std::string_view, 9> kInline{"a", "b", "i", "u", "em", "strong", "code", "wbr", "mark"};
  name.remove_prefix(name.starts_with('/') ? 1 : 0);
  return std::find(kInline.begin(), kInline.end(), name) != kInline.end();
}

void append_single_space(std::string& words) {
  if (!words.empty() && words.back() != ' ') words += ' ';
}

}  // namespace
}  // namespace html

bool is_html(std::string_view head) {
  constexpr std::size_t kLookedAt = 256;  // An XML declaration or a comment may come first.
  head = head.substr(0, kLookedAt);
  const std::size_t first = head.find_first_not_of(" \t\r\n\xEF\xBB\xBF");
  if (first == std::string_view::npos || head[first] != '<') return false;
  constexpr std::array<std::string_view, 6> kSigns{"<!doctype html", "<html", "<head>", "<body>", "<title>", "<h1>"};
  return std::any_of(kSigns.begin(), kSigns.end(),
                     [&](auto sign) { return !html::suffix_starting_at(sign, head).empty(); });
}

std::string words_of_html(std::string_view page) {
  std::string title;
  std::string body;
  std::string* words = &body;
  while (!page.empty()) {
    const char c = page.front();
    const char next = page.size() > 1 ? page[1] : '/';
    if (page.starts_with("<!--")) {
      page = html::suffix_starting_at("-->", page);
      page.remove_prefix(std::min<std::size_t>(3, page.size()));
    } else if (c == '<' && (html::is_letter(next) || next == '/' || next == '!' || next == '?')) {
      const std::string name = html::consume_tag(page);
      if (!html::is_inline_tag(name)) html::append_single_space(*words);
      if (name == "style" || name == "script" || name == "svg") page = html::suffix_starting_at("</" + name, page);
      words = name == "title" ? &title : &body;
    } else if (c == '&') {
      *words += html::consume_character_reference(page);
    } else {
      html::is_blank(c) ? html::append_single_space(*words) : words->push_back(c);
      page.remove_prefix(1);
    }
  }
  html::append_single_space(body);
  // The title goes first, unless the body repeats it.
  return body.find(title) == std::string::npos ? title + body : body;
}

}  // namespace waybill::transports
