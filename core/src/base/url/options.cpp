#include "waybill/options.hpp"

#include <algorithm>
#include <cstdio>
#include <cstdlib>
#include <numeric>
#include <optional>

#include "base/secret.hpp"
#include "core/internal/choice.hpp"
#include "core/internal/text.hpp"
#include "waybill/error.hpp"

namespace waybill {
namespace {

/// A mistake in our own sources, not in what the user wrote.
[[noreturn]] void broken_table(std::string_view what, std::string_view name) {
  std::fprintf(stderr, "waybill: %.*s '%.*s'\n", static_cast<int>(what.size()), what.data(),
               static_cast<int>(name.size()), name.data());
  std::abort();
}

/// The constructor of Options has checked the values that were given, so only a default can fail to parse.
template <class Value>
Value or_broken_table(std::optional<Value> value, std::string_view what, std::string_view name) {
  if (!value.has_value()) broken_table(what, name);
  return *value;
}

std::optional<std::int64_t> parse_integer(std::string_view text) { return detail::parse_number<std::int64_t>(text); }

std::optional<bool> parse_boolean(std::string_view text) {
  if (!detail::find_choice(text, "yes|true|on|1").empty()) return true;
  if (!detail::find_choice(text, "no|false|off|0").empty()) return false;
  return std::nullopt;
}

template <class Value>
bool within(const std::string& range, const std::optional<Value>& value,
            std::optional<Value> (*parse)(std::string_view)) {
  if (!value.has_value()) return false;
  const std::size_t dots = range.find("..");
  if (dots == std::string::npos) return true;
  const std::optional<Value> low = parse(std::string_view{range}.substr(0, dots));
  const std::optional<Value> high = parse(std::string_view{range}.substr(dots + 2));
  return (!low || *value >= *low) && (!high || *value <= *high);
}

bool fits(const OptionSpec& spec, const std::string& value) {
  const std::string range{spec.choices};
  switch (spec.type) {
    case OptionType::text:
      return true;
    case OptionType::integer:
      return within(range, parse_integer(value), parse_integer);
    case OptionType::bytes:
      return within(range, parse_bytes(value), parse_bytes);
    case OptionType::duration:
      return within(range, parse_duration(value), parse_duration);
    case OptionType::boolean:
      return parse_boolean(value).has_value();
    case OptionType::choice:
      return !detail::find_choice(value, spec.choices).empty();
  }
  return false;
}

std::string range_text(std::string_view range) {
  const std::size_t dots = range.find("..");
  if (dots == std::string_view::npos) return {};
  const std::string low{range.substr(0, dots)};
  const std::string high{range.substr(dots + 2)};
  if (high.empty()) return low.empty() ? "" : " from " + low;
  return low.empty() ? " up to " + high : " from " + low + " to " + high;
}

std::string wanted(const OptionSpec& spec) {
  switch (spec.type) {
    case OptionType::text:
      return "any text";
    case OptionType::integer:
      return "a whole number" + range_text(spec.choices);
    case OptionType::bytes:
      return "a size such as 4096, 64KiB or 1MiB" + range_text(spec.choices);
    case OptionType::duration:
      return "a time such as 250ms, 2s or 5m" + range_text(spec.choices);
    case OptionType::boolean:
      return "yes or no";
    case OptionType::choice: {
      std::string choices{spec.choices};
      std::replace(choices.begin(), choices.end(), '|', ' ');
      return "one of: " + choices;
    }
  }
  return {};
}

std::string unknown_option(const Url& url, const std::string& key, std::span<const OptionSpec> specs) {
  const std::string shown_url = redacted_with_unknown(url, specs);
  std::string message = "unknown option" + shown_piece(key, shown_url) + " in '" + shown_url + "'";
  std::vector<std::string> names;
  for (const OptionSpec& spec : specs) names.emplace_back(spec.name);
  if (names.empty()) return message + "; " + url.scheme + ": takes none";
  // Before a guess at a misspelling: the `code` of a pasted address is one letter from `mode`.
  if (is_web_scheme(url.scheme))
    message +=
        "; the receiver's own parameters go into query=, as in ?query=a=1%26b=2, with & as %26 and % as %25; "
        "`waybill setup`, and query = \"a=1&b=2\" in a [[route]], take them as they are";
  if (const std::string near = nearest_name(key, names); !near.empty())
    return message + (is_web_scheme(url.scheme) ? "; or" : ";") + " did you mean '" + near + "'?";
  message += "; known are:";
  for (const std::string& name : names) message += " " + name;
  return message;
}

std::string bad_value(const Url& url, const OptionSpec& spec, const std::string& value,
                      std::span<const OptionSpec> specs) {
  const std::string shown_url = redacted_with_unknown(url, specs);
  const std::string shown_value = is_secret_key(spec.name) ? "" : shown_piece(value, shown_url);
  return "option " + std::string{spec.name} + " in '" + shown_url + "' can't be" +
         (shown_value.empty() ? " that" : shown_value) + "; write " + wanted(spec);
}

/// Letters to insert, remove, replace or swap with the neighbour to make `b` of `a`.
std::size_t edit_distance(std::string_view a, std::string_view b) {
  std::vector<std::size_t> before(b.size() + 1);
  std::vector<std::size_t> last(b.size() + 1);
  std::vector<std::size_t> row(b.size() + 1);
  std::iota(last.begin(), last.end(), std::size_t{0});
  for (std::size_t i = 1; i <= a.size(); ++i) {
    row[0] = i;
    for (std::size_t j = 1; j <= b.size(); ++j) {
      const std::size_t replace = last[j - 1] + (a[i - 1] == b[j - 1] ? 0 : 1);
      row[j] = std::min({last[j] + 1, row[j - 1] + 1, replace});
      if (i > 1 && j > 1 && a[i - 1] == b[j - 2] && a[i - 2] == b[j - 1]) row[j] = std::min(row[j], before[j - 2] + 1);
    }
    std::swap(before, last);
    std::swap(last, row);
  }
  return last[b.size()];
}

}  // namespace

Options::Options(const Url& url, std::span<const OptionSpec> specs) : specs_(specs), given_(specs.size(), false) {
  for (const OptionSpec& spec : specs_) values_.emplace_back(spec.default_value);
  for (const auto& [key, value] : url.query) {
    const auto spec = std::find_if(specs_.begin(), specs_.end(),
                                   [&, k = std::string_view{key}](const OptionSpec& one) { return one.name == k; });
    if (spec == specs_.end()) throw ConfigError(unknown_option(url, key, specs_));
    if (!fits(*spec, value)) throw ConfigError(bad_value(url, *spec, value, specs_));
    const auto index = static_cast<std::size_t>(spec - specs_.begin());
    values_[index] = spec->type == OptionType::choice ? detail::find_choice(value, spec->choices) : value;
    given_[index] = true;
  }
}

std::size_t Options::index_of(std::string_view name) const {
  for (std::size_t index = 0; index < specs_.size(); ++index)
    if (specs_[index].name == name) return index;
  broken_table("no such option in the table:", name);
}

bool Options::given(std::string_view name) const { return given_[index_of(name)]; }

const std::string& Options::text(std::string_view name) const { return values_[index_of(name)]; }

std::int64_t Options::integer(std::string_view name) const {
  return or_broken_table(parse_integer(text(name)), "no whole number as default of", name);
}

std::uint64_t Options::bytes(std::string_view name) const {
  return or_broken_table(parse_bytes(text(name)), "no size as default of", name);
}

Duration Options::duration(std::string_view name) const {
  return or_broken_table(parse_duration(text(name)), "no duration as default of", name);
}

bool Options::boolean(std::string_view name) const {
  return or_broken_table(parse_boolean(text(name)), "no yes or no as default of", name);
}

std::string nearest_name(std::string_view name, std::span<const std::string> candidates) {
  // A third of the letters may be wrong; a long foreign text is near nothing.
  std::size_t best = std::max<std::size_t>(1, std::min<std::size_t>(name.size(), 64) / 3) + 1;
  std::string nearest;
  if (name.size() > 64) return nearest;
  for (const std::string& candidate : candidates) {
    const std::size_t distance = edit_distance(name, candidate);
    if (distance < best && distance < candidate.size()) {
      best = distance;
      nearest = candidate;
    }
  }
  return nearest;
}

}  // namespace waybill
