// Parses the configuration file's TOML, and adds the likely cause and a fix to each syntax error.

#include "config/toml_text.hpp"

#include <algorithm>
#include <array>

#include "core/internal/text.hpp"
#include "waybill/error.hpp"
#include "waybill/routing.hpp"

namespace waybill::cli {
namespace {

constexpr const char* kBackslashAdvice =
    R"(in double quotes a backslash begins an escape; put a path in single quotes, as in 'C:\data', or write \\)";
constexpr const char* kListAdvice = R"(several values are written as a list, as in to = ["a", "b"])";

/// Pairs of a glob and an advice. The first glob that matches the parser's description of the error gives the advice.
constexpr auto kAdviceByParseError = std::to_array<std::pair<std::string_view, const char*>>({
    {"*expected space or tab*",
     "the line has a no-break or other special space, as copied text often does; type a plain one"},
    {"*nested value depth*", "brackets are nested more deeply than in any setting; remove them"},
    {"*representable*", "the number is too large; if it is a text, put it in straight quotes"},
    {"*table header: cannot*", "this section is given twice; merge the two, or write each of a list like [[route]]"},
    {"*: cannot*", R"(this key is given twice; keep one, or make the values a list, as in to = ["a", "b"])"},
    {"*escape sequence*", kBackslashAdvice},
    {"*unicode scalar*", kBackslashAdvice},
    {"*string:*", "a quote is not closed; close it on the same line"},
    {"*control characters*", "the line has a control character; remove it"},
    {"*table header:*", "a section begins with a line such as [relay] or [[route]]"},
    {"*array:*", kListAdvice},
    {"*saw ','", kListAdvice},
    {"*expected value*", "the key has no value; give it one, or remove the line"},
    {"*root table:*", "a line holds key = value, a [section], or a comment that begins with #"},
    {"*expected '='*", R"(a setting is written with an equals sign, as in order = "aggregate")"},
    {"*",
     R"(only numbers, true and false go without quotes; put other values in straight quotes, as in lease = "30s")"},
});

/// toml++ recurses once for each part of a dotted key, and overflows the stack at about 100,000 levels. A key is on one
/// line, and toml++ lets 128 keys nest in brackets, so this bound keeps a file to a third of that.
void require_few_dots(std::string_view text, const std::string& path) {
  constexpr int kMaxDotsInLine = 256;
  std::size_t number = 0;
  for (const std::string_view line : detail::split_at('\n', text)) {
    ++number;
    if (std::count(line.begin(), line.end(), '.') > kMaxDotsInLine)
      throw ConfigError(path + ":" + std::to_string(number) +
                        ": the line has more than 256 dots; break it into several");
  }
}

}  // namespace

toml::table parse_toml(std::string_view text, const std::string& path) {
  require_few_dots(text, path);
  try {
    return toml::parse(text);
  } catch (const toml::parse_error& error) {
    // The description is never shown, because it quotes the file, and what it quotes may be a secret.
    const std::string what{error.description()};
    // The parser decodes ahead of its position, so the line would be wrong.
    if (glob_match("*utf-8*", what)) throw ConfigError(path + ": its encoding is not known; save it as UTF-8");
    const auto matches = [&](const auto& cure) { return glob_match(cure.first, what); };
    throw ConfigError(path + ":" + std::to_string(error.source().begin.line) + ": " +
                      std::find_if(kAdviceByParseError.begin(), kAdviceByParseError.end(), matches)->second);
  }
}

}  // namespace waybill::cli
