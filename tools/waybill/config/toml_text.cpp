// Parses the configuration file's TOML, and adds the likely cause and a fix to each syntax error.

#include "config/toml_text.hpp"

#include <algorithm>
#include <array>
#include <cctype>

#include "waybill/error.hpp"
#include "waybill/routing.hpp"

namespace waybill::cli {
namespace {

constexpr const char* kBackslashAdvice =
    R"(in double quotes a backslash begins an escape; put a path in single quotes, as in 'C:\data', or write \\)";
constexpr const char* kListAdvice = R"(several values are written as a list, as in to = ["a", "b"])";

/// Pairs of a glob and an advice. The first glob that matches the parser's description of the error gives the advice.
constexpr auto kAdviceByParseError = std::to_array<std::pair<std::string_view, const char*>>({
    {"*table header: cannot*", "this section is given twice; merge the two, or write each of a list like [[route]]"},
    {"*: cannot*", R"(this key is given twice; keep one, or make the values a list, as in to = ["a", "b"])"},
    {"*escape sequence*", kBackslashAdvice},
    {"*unicode scalar*", kBackslashAdvice},
    {"*string:*", "a quote is not closed; close it on the same line"},
    {"*table header:*", "a section begins with a line such as [relay] or [[route]]"},
    {"*array:*", kListAdvice},
    {"*saw ','", kListAdvice},
    {"*expected value*", "the key has no value; give it one, or remove the line"},
    {"*root table:*", "a line holds key = value, a [section], or a comment that begins with #"},
    {"*expected '='*", R"(a setting is written with an equals sign, as in order = "aggregate")"},
    {"*",
     R"(only numbers, true and false go without quotes; put other values in straight quotes, as in lease = "30s")"},
});

/// Returns the position after the string that begins at `at`, in single, double or triple quotes.
std::size_t end_of_toml_string(std::string_view text, std::size_t at) {
  const char quote = text[at];
  const std::string closing(text.substr(at, 3) == std::string(3, quote) ? 3 : 1, quote);
  for (at += closing.size(); at < text.size() && !text.substr(at).starts_with(closing); ++at)
    if (quote == '"' && text[at] == '\\') ++at;
  return std::min(text.find_first_not_of(quote, at), text.size());
}

/// Returns whether a string begins with a drive letter and a single backslash, as `C:\temp` and `sqlite:C:\new` do.
bool is_unescaped_path(std::string_view text) {
  if (text.starts_with("sqlite:")) text.remove_prefix(text.find(':') + 1);
  return text.size() > 4 && text.substr(1, 2) == ":\\" && std::islower(static_cast<unsigned char>(text[3])) != 0 &&
         std::isalnum(static_cast<unsigned char>(text[4])) != 0;
}

/// Returns whether the text begins with a Unicode space, as text copied from web pages and chats often has. TOML does
/// not take those as white space.
bool starts_with_unicode_space(std::string_view text) {
  constexpr std::array<std::string_view, 4> kOthers{"\u00A0", "\u202F", "\u3000", "\uFEFF"};
  const std::string_view three = text.substr(0, 3);
  return (three >= "\u2000" && three <= "\u200B") ||
         std::any_of(kOthers.begin(), kOthers.end(), [&](std::string_view blank) { return text.starts_with(blank); });
}

/// Finds what the parser would not report, or only with the wrong cause: a key of so many parts that its recursion
/// overflows the stack, a Windows path such as "C:\temp", whose escapes happen to be valid, and a Unicode space. Each
/// step covers one string, one comment or one other byte. `dots` counts the dots of the current key, and `depth` the
/// open brackets.
void check_toml_text(std::string_view text, const std::string& path) {
  constexpr int kMaxNestingDepth = 16;
  int dots = 0;
  int depth = 0;
  for (std::size_t at = 0, end = 0; at < text.size(); at = end) {
    const char c = text[at];
    end = c == '"' || c == '\'' ? end_of_toml_string(text, at) : c == '#' ? text.find('\n', at) : at + 1;
    dots = c == '\n' || c == '=' || c == ',' ? 0 : dots + (c == '.' ? 1 : 0);
    depth += c == '[' || c == '{' ? 1 : c == ']' || c == '}' ? -1 : 0;
    const bool is_path = c == '"' && is_unescaped_path(text.substr(at + 1, end - at - 1));
    const bool is_blank = at > 0 && starts_with_unicode_space(text.substr(at));
    if (dots > kMaxNestingDepth || depth > kMaxNestingDepth || is_path || is_blank)
      throw ConfigError(
          path + ":" +
          std::to_string(1 + std::count(text.begin(), text.begin() + static_cast<std::ptrdiff_t>(at), '\n')) + ": " +
          (is_path    ? kBackslashAdvice
           : is_blank ? "the line has a no-break or other special space, as copied text often does; type a plain one"
                      : "keys or brackets are nested more than 16 deep, which no setting is; remove them"));
  }
}

}  // namespace

toml::table parse_toml(std::string_view text, const std::string& path) {
  check_toml_text(text, path);
  try {
    return toml::parse(text);
  } catch (const toml::parse_error& error) {
    const std::string what{error.description()};
    // The parser decodes ahead of its position, so the line would be wrong.
    if (glob_match("*utf-8*", what)) throw ConfigError(path + ": its encoding is not known; save it as UTF-8");
    const auto matches = [&](const auto& cure) { return glob_match(cure.first, what); };
    throw ConfigError(path + ":" + std::to_string(error.source().begin.line) + ": " +
                      std::find_if(kAdviceByParseError.begin(), kAdviceByParseError.end(), matches)->second + " (" +
                      what + ")");
  }
}

}  // namespace waybill::cli
