// Defines the rules, which are the settings that a store keeps for all its processes (docs/concepts/rules.md). One
// table gives each rule's type, its default, and its value in each preset. The functions validate a value and bring it
// into the one spelling in which it is stored and compared.

#include <algorithm>
#include <array>

#include "base/utf8.hpp"
#include "core/internal/choice.hpp"
#include "core/internal/rule_values.hpp"
#include "waybill/retry_policy.hpp"

namespace waybill {
namespace {

using RuleType = RuleSpec::Type;
constexpr RuleSpec::Force kBinding = RuleSpec::Force::binding;
constexpr RuleSpec::Force kFallback = RuleSpec::Force::fallback;

constexpr std::string_view kDefaultRetry = "exponential:500ms,1.5,6h;attempts=40";

// The columns are: name, type, force, the value without a rule, the values in the presets `production` and `device`
// (empty if the preset sets none), help text, the choices, and `true` if no store on a server has the rule. A binding
// rule overrides a process's own option (see StoreRules::resolve()), while a fallback applies only to a process that
// sets none.
//
// The value without a rule must be safe for any store, also an old one with a history: it deletes nothing, and lets no
// old dead event block. StoreRules::value_or_default() has the few that depend on the store.
//
// docs/concepts/rules.md gives the reason for each value of a preset, and a test compares its table with this one.
constexpr auto kRuleSpecs = std::to_array<RuleSpec>({
    {"preset", RuleType::choice, kBinding, "", "", "", "the preset that has set the rules", kPresets},
    {"order", RuleType::choice, kBinding, "aggregate", "aggregate", "aggregate",
     "whether an event waits for the earlier ones of its aggregate", "none|aggregate"},
    {"dead-head", RuleType::choice, kBinding, "skip", "block", "skip",
     "whether a dead event holds up the later ones of its aggregate", "block|skip"},
    {"archive-after", RuleType::age, kBinding, "never", "", "", "when finished events move to the archive"},
    {"purge-after", RuleType::age, kBinding, "never", "7d", "1d", "when finished events are deleted"},
    {"max_events", RuleType::count, kBinding, "0", "", "", "the most unfinished events; 0: no limit", "", true},
    {"max_bytes", RuleType::bytes, kBinding, "0", "", "", "the largest size of file and WAL; 0: no limit", "", true},
    {"on_full", RuleType::choice, kBinding, "reject", "", "drop_oldest", "what happens at such a limit",
     "reject|drop_oldest", true},
    {"drop_order", RuleType::patterns, kBinding, "", "", "", "topics, from those dropped first to those dropped last",
     "", true},
    {"time_zone", RuleType::text, kBinding, "", "", "", "the zone in which other programs write times"},
    {"retry", RuleType::retry, kFallback, kDefaultRetry, kDefaultRetry, kDefaultRetry, "the waits between attempts"},
    {"write-once", RuleType::boolean, kFallback, "no", "yes", "yes", "write each row once, after its delivery"},
    {"batch", RuleType::batch, kFallback, "100..1000", "100..1000", "25..100",
     "how many events are delivered together"},
    {"idle-poll", RuleType::choice, kFallback, "1s", "1s", "",
     "how far polling a server slows down while nothing comes", "off|100ms|250ms|500ms|1s|2s|5s"},
    {"profile", RuleType::choice, kFallback, "standard", "", "device", "whether to spare flash and memory",
     "standard|device", true},
    {"recover", RuleType::choice, kFallback, "none", "", "salvage", "what happens to a damaged file",
     "none|salvage|quarantine|verify", true},
});

[[noreturn]] void refuse_value(std::string_view rule, std::string_view text, const std::string& wanted) {
  throw ConfigError(std::string{rule} + " can't be '" + utf8::for_message(text) + "'; write " + wanted);
}

std::string canonical_choice(const RuleSpec& spec, std::string_view text) {
  if (const std::string_view word = detail::find_choice(text, spec.choices); !word.empty()) return std::string{word};
  std::string choices{spec.choices};
  std::replace(choices.begin(), choices.end(), '|', ' ');
  refuse_value(spec.name, text, "one of: " + choices);
}

std::string canonical_age(const RuleSpec& spec, std::string_view text) {
  if (!detail::find_choice(text, "never").empty()) return "never";
  const Duration age = parse_duration(text).value_or(Duration{0});
  if (age <= Duration{0} || age > std::chrono::days{36500})
    refuse_value(spec.name, text, "a time above 0 such as 12h or 30d, or never");
  return format_duration(age);
}

std::string canonical_size(const RuleSpec& spec, std::string_view text) {
  constexpr std::uint64_t kSmallest = 1U << 20U;  // An empty file with its WAL needs that much.
  const std::optional<std::uint64_t> bytes = parse_bytes(text);
  if (!bytes || (*bytes != 0 && *bytes < kSmallest)) refuse_value(spec.name, text, "a size from 1MiB, or 0");
  return detail::exact_size(*bytes);
}

}  // namespace

std::span<const RuleSpec> rule_specs() noexcept { return kRuleSpecs; }

namespace detail {

bool is_same_rule_name(std::string_view one, std::string_view other) {
  const auto plain = [](char c) { return c == '_' ? '-' : c >= 'A' && c <= 'Z' ? c - 'A' + 'a' : c; };
  return std::equal(one.begin(), one.end(), other.begin(), other.end(),
                    [&](char a, char b) { return plain(a) == plain(b); });
}

const RuleSpec* find_rule_spec(std::string_view name) {
  for (const RuleSpec& spec : kRuleSpecs)
    if (is_same_rule_name(name, spec.name)) return &spec;
  return nullptr;
}

std::string canonical_value(const RuleSpec& spec, std::string_view text) {
  text = trim(text);
  switch (spec.type) {
    case RuleType::choice:
      return canonical_choice(spec, text);
    case RuleType::boolean:
      if (!find_choice(text, "yes|true|on|1").empty()) return "yes";
      if (!find_choice(text, "no|false|off|0").empty()) return "no";
      refuse_value(spec.name, text, "yes or no");
    case RuleType::age:
      return canonical_age(spec, text);
    case RuleType::count:
      if (const std::int64_t count = parse_number<std::int64_t>(text).value_or(-1); count >= 0)
        return std::to_string(count);
      refuse_value(spec.name, text, "a whole number from 0");
    case RuleType::bytes:
      return canonical_size(spec, text);
    case RuleType::batch: {
      const auto [smallest, largest] = parse_batch_range(text);
      return std::to_string(smallest) + (smallest == largest ? "" : ".." + std::to_string(largest));
    }
    case RuleType::retry:
      return RetryPolicy::parse(text).to_string();
    case RuleType::patterns:
      return drop_order_text(parse_drop_order(text));
    case RuleType::text:
      break;
  }
  return std::string{text};
}

std::string exact_size(std::uint64_t bytes) {
  const char* unit = "";
  for (const char* larger : {"KiB", "MiB", "GiB"}) {
    if (bytes == 0 || bytes % 1024 != 0) break;
    bytes /= 1024;
    unit = larger;
  }
  return std::to_string(bytes) + unit;
}

std::vector<RoutePattern> parse_drop_order(std::string_view text) {
  std::vector<RoutePattern> classes;
  while (!text.empty()) classes.push_back(RoutePattern::parse(trim(cut_word(text, ','))));
  require_valid_drop_order(classes);
  return classes;
}

std::string drop_order_text(const std::vector<RoutePattern>& classes) {
  std::string text;
  for (const RoutePattern& pattern : classes) text += (text.empty() ? "" : ",") + pattern.to_string();
  return text;
}

// An index makes every writer of the table evaluate the patterns, so they must stay within any SQLite's limits.
void require_valid_drop_order(const std::vector<RoutePattern>& classes) {
  constexpr std::size_t kMostClasses = 32;
  constexpr std::size_t kLongestPattern = 256;
  if (classes.size() > kMostClasses)
    throw ConfigError("drop_order has more than " + std::to_string(kMostClasses) + " patterns");
  for (auto one = classes.begin(); one != classes.end(); ++one) {
    const std::string text = one->to_string();
    const auto is_control = [](unsigned char c) { return c < ' '; };
    if (text.size() > kLongestPattern || !utf8_length(text) || std::any_of(text.begin(), text.end(), is_control))
      throw ConfigError("drop_order: a pattern must be printable UTF-8 of at most " + std::to_string(kLongestPattern) +
                        " bytes");
    const auto is_same = [&](const RoutePattern& other) { return one->covers(other) && other.covers(*one); };
    if (std::any_of(classes.begin(), one, is_same)) throw ConfigError("drop_order names '" + text + "' twice");
  }
}

BatchRange parse_batch_range(std::string_view text) {
  constexpr std::size_t kLargest = 10000;
  const std::size_t dots = text.find("..");
  const std::size_t smallest = parse_number<std::size_t>(text.substr(0, dots)).value_or(0);
  const std::size_t largest =
      dots == std::string_view::npos ? smallest : parse_number<std::size_t>(text.substr(dots + 2)).value_or(0);
  if (smallest == 0 || largest < smallest || largest > kLargest)
    refuse_value("batch", text, "a number from 1 to 10000, or a range such as 100..1000");
  return {smallest, largest};
}

}  // namespace detail
}  // namespace waybill
