// Reads and changes a store's rules, the settings that it keeps for all its processes (docs/concepts/rules.md). They
// are stored as JSON in one note. StoreRules::resolve() decides whether the rule or a process's own
// option applies when the two differ.
//
// Each rule records its origin: `url` (the URL of `init`, on a store without a preset), `preset`, `init` (the same on
// one with a preset) or `command` (`waybill rules`). A preset is a named set of values, which are copied into the store
// when it is set. A `stamp` is a Rule without a value, which supplies the origin, time and author of a change.

#include <algorithm>
#include <array>
#include <nlohmann/json.hpp>
#include <utility>

#include "base/utf8.hpp"
#include "core/internal/choice.hpp"
#include "core/internal/notes.hpp"
#include "core/internal/quoting.hpp"
#include "core/internal/removal_rules.hpp"
#include "core/internal/rule_values.hpp"
#include "core/internal/wording.hpp"
#include "engine/rules/ruled_options.hpp"
#include "engine/store/json_note.hpp"

namespace waybill {
namespace {

constexpr std::array<std::string_view, 4> kRuleOrigins{"url", "preset", "init", "command"};

/// The retry policy for a table that has its own limit of attempts, usually five. Its four delays span three days.
constexpr std::string_view kFiveAttemptRetryPolicy = "10s,10m,6h,3d";

/// A rule that stores may still have, but that has no effect.
struct RetiredRule {
  std::string_view name;
  std::string_view value;  ///< Waybill behaves as with this.
  std::string_view replacement;

  [[nodiscard]] bool agrees_with(std::string_view text) const {
    return !detail::find_choice(detail::trim(text), value == "yes" ? "yes|true|on|1" : value).empty();
  }
  [[nodiscard]] std::string explanation() const {
    return "the rule " + std::string{name} + " is retired, and waybill behaves as with " + std::string{name} + "=" +
           std::string{value} + "; " + std::string{replacement};
  }
};

constexpr auto kRetiredRules = std::to_array<RetiredRule>({
    {"on-failing", "wait", "a route's max_age gives up on events that wait too long"},
    {"probes", "proportional", "a route's breaker sets its pauses"},
    {"check", "strict", "--down-warn and --down-crit of `waybill check` set its thresholds"},
    {"retry_on", "4xx", "reject_on=4xx in an HTTP URL makes such events dead"},
    {"pipeline", "yes", "pipeline=no in a Kafka URL turns it off"},
    {"sources", "yes", "`waybill relay --sources=false` turns them off"},
    {"indexes", "lean", "`waybill init --indexes full` creates the others"},
});

const RetiredRule* find_retired_rule(std::string_view name) {
  for (const RetiredRule& rule : kRetiredRules)
    if (detail::is_same_rule_name(name, rule.name)) return &rule;
  return nullptr;
}

/// Parses where a rule came from. An unknown origin, written by a later release, counts as the strongest.
Rule::Origin origin_named(std::string_view name) {
  const auto* found = std::find(kRuleOrigins.begin(), kRuleOrigins.end(), name);
  return found == kRuleOrigins.end() ? Rule::Origin::command : static_cast<Rule::Origin>(found - kRuleOrigins.begin());
}

const RuleSpec& require_rule_spec(std::string_view name) {
  if (const RuleSpec* spec = detail::find_rule_spec(name)) return *spec;
  std::vector<std::string> names;
  for (const RuleSpec& spec : rule_specs()) names.emplace_back(spec.name);
  throw ConfigError("there is no rule '" + utf8::for_message(name) + "'; " + name_advice(name, names));
}

/// A store in memory stands in for a SQLite file in unit tests, so it has the same limit on its events.
bool store_supports_rule(const StoreTraits& store, const RuleSpec& spec) {
  return !spec.needs_file || !store.file.empty() ||
         (store.is_in_memory && (spec.name == "max_events" || spec.name == "on_full" || spec.name == "drop_order"));
}

/// Returns whether a preset sets this rule in such a store. In an existing table it sets neither `purge-after` nor
/// `write-once`: no row of the user's may be deleted, and the user's own sender must be able to trust the rows. In
/// memory, a claim costs too little to be worth saving.
bool does_preset_set_rule(const RuleSpec& spec, const StoreTraits& store) {
  if (store.has_existing_table && (spec.name == "purge-after" || spec.name == "write-once")) return false;
  if (store.is_in_memory && spec.name == "write-once") return false;
  return store_supports_rule(store, spec);
}

/// Returns nothing if the preset leaves the rule alone in such a store.
std::string_view preset_value(const RuleSpec& spec, std::string_view preset, const StoreTraits& store) {
  if (spec.name == "retry" && store.has_own_attempt_limit) return kFiveAttemptRetryPolicy;
  if (!does_preset_set_rule(spec, store)) return {};
  if (spec.name == "batch" && store.spares_flash) return spec.device;  // The profile spares memory too.
  return preset == "device" ? spec.device : spec.production;
}

/// Returns what `doctor` says of the preset, and of a retry policy that it had in an earlier release.
std::string preset_in_words(const StoreRules& rules, const StoreTraits& store) {
  const std::string preset = rules.value("preset");
  if (preset.empty())
    return "none. `waybill rules preset=production` sets the rules of a new store" +
           std::string(store.has_existing_table ? "" : ", which delete finished events after 7 days");
  const Rule* retry = rules.find("retry");
  const std::string today{preset_value(require_rule_spec("retry"), preset, store)};
  if (retry == nullptr || retry->origin != Rule::Origin::preset || retry->value == today) return preset;
  return preset + ", with the values of an earlier release. After `waybill rules retry=" + shell_word(today) +
         "`, a failed event is tried again within a second, and then at slowly growing intervals";
}

/// Returns the store's traits, but counts biz_outbox_event as an existing table if the application has created it.
StoreTraits traits_for_rules(IEventRepository& store) {
  StoreTraits traits = store.store_traits();
  traits.has_existing_table = traits.has_existing_table || notes::kApplicationsOutbox.exists(store);
  return traits;
}

Duration age_or_never(std::string_view text) { return parse_duration(text).value_or(Duration::max()); }

}  // namespace

std::string_view to_string(Rule::Origin origin) noexcept { return kRuleOrigins[static_cast<std::size_t>(origin)]; }

StoreRules StoreRules::from_note(std::string_view text) {
  StoreRules rules;
  const nlohmann::json note = nlohmann::json::parse(text, nullptr, false);
  if (!note.is_object()) return rules;
  for (const auto& entry : note.items()) {
    const nlohmann::json& one = entry.value();
    rules.rules_[entry.key()] = {text_at(one, "value"), origin_named(text_at(one, "origin")),
                                 time_at(one, "since").value_or(Timestamp{}), text_at(one, "by")};
  }
  return rules;
}

std::string StoreRules::to_note() const {
  nlohmann::json note = nlohmann::json::object();
  for (const auto& [name, rule] : rules_)
    note[name] = json_object({{"value", rule.value},
                              {"origin", to_string(rule.origin)},
                              {"since", rule.since, rule.since != Timestamp{}},
                              {"by", rule.by, !rule.by.empty()}});
  return json_note_text(note);
}

// Returns nullptr also for a rule whose name or value this release does not understand. Such a rule stays in the store,
// but has no effect.
const Rule* StoreRules::find(std::string_view name) const try {
  const auto found = rules_.find(name);
  if (found == rules_.end()) return nullptr;
  const RuleSpec* spec = detail::find_rule_spec(name);
  const std::string& value = found->second.value;
  return spec != nullptr && !value.empty() && detail::canonical_value(*spec, value) == value ? &found->second : nullptr;
} catch (const ConfigError&) {
  return nullptr;
}

std::string StoreRules::value(std::string_view name) const {
  const Rule* rule = find(name);
  return rule != nullptr ? rule->value : std::string{};
}

std::string StoreRules::value_or_default(std::string_view name, const StoreTraits& store) const {
  if (const Rule* rule = find(name)) return rule->value;
  const RuleSpec& spec = require_rule_spec(name);
  // A dead event blocks where somebody has asked for order, and in memory, which has no old ones.
  if (spec.name == "dead-head" && (value("order") == "aggregate" || store.is_in_memory)) return "block";
  if (spec.name == "retry" && store.has_own_attempt_limit) return std::string{kFiveAttemptRetryPolicy};
  return std::string{spec.name == "batch" && store.spares_flash ? spec.device : spec.by_default};
}

// Returns whether the rule overrides a process's own option. One that came from a URL never does.
bool StoreRules::binds(std::string_view name) const {
  const Rule* rule = find(name);
  if (rule == nullptr || rule->origin == Rule::Origin::url) return false;
  // If the store has no limit of its own, a process that brings one also decides what happens when it is reached.
  const auto limits = [&](std::string_view limit) { return !value(limit).empty() && value(limit) != "0"; };
  if ((name == "on_full" || name == "drop_order") && !limits("max_events") && !limits("max_bytes")) return false;
  return require_rule_spec(name).force == RuleSpec::Force::binding;
}

// Returns the value that applies to a process that has `asked` for one, or for none if that is empty. A conflict is
// logged, and the rule wins it if it binds. For the ages `archive-after` and `purge-after`, a binding rule wins only if
// it is the longer one, so a process may keep events longer than the rule says but not remove them sooner.
std::string StoreRules::resolve(std::string_view name, const std::string& asked, const LogSink& log) const {
  const std::string stored = value(name);
  if (stored.empty() || asked.empty() || asked == stored) return asked.empty() ? stored : asked;
  const RuleSpec& spec = require_rule_spec(name);
  const bool holds = binds(name) && (spec.type != RuleSpec::Type::age || age_or_never(stored) > age_or_never(asked));
  const std::string own = std::string{name} + "=" + asked;
  const std::string rule = "the store's rule " + std::string{name} + "=" + stored;
  const std::string line = holds ? "this process asks for " + own + ", but " + rule + " holds"
                                 : "this process goes by its own " + own + " instead of " + rule;
  if (log)
    log(spec.force == RuleSpec::Force::binding ? LogLevel::warning : LogLevel::info,
        line + "; `waybill rules " + std::string{name} + "=" + shell_word(asked) + "` changes the rule");
  return holds ? stored : asked;
}

// Replaces the values of the old preset with those of the new one, or only removes them if `preset` is empty. Rules of
// any other origin keep their values. Those from a URL become `init` rules, and so can bind from now on.
void StoreRules::set_preset(const std::string& preset, const Rule& stamp, const StoreTraits& store) {
  if (preset == value("preset")) return;
  std::erase_if(rules_,
                [](const auto& one) { return one.first == "preset" || one.second.origin == Rule::Origin::preset; });
  if (preset.empty()) return;
  for (auto& [name, rule] : rules_)
    if (rule.origin == Rule::Origin::url) rule.origin = Rule::Origin::init;
  rules_["preset"] = {preset, stamp.origin, stamp.since, stamp.by};
  for (const RuleSpec& spec : rule_specs())
    if (const std::string_view value = preset_value(spec, preset, store); !value.empty())
      rules_.emplace(spec.name, Rule{std::string{value}, Rule::Origin::preset, stamp.since});
}

void StoreRules::change(const RuleValues& changes, const Rule& stamp, const StoreTraits& store) {
  RuleValues values;
  for (const auto& [name, text] : changes) {
    if (const RetiredRule* retired = find_retired_rule(name)) {
      if (!text.empty() && !retired->agrees_with(text)) throw ConfigError(retired->explanation());
      rules_.erase(std::string{retired->name});
      continue;
    }
    // A rule of a later release can at least be removed.
    if (text.empty() && detail::find_rule_spec(name) == nullptr && rules_.erase(name) != 0) continue;
    const RuleSpec& spec = require_rule_spec(name);
    if (!store_supports_rule(store, spec) && !text.empty())
      throw ConfigError("only a SQLite store has the rule " + std::string{spec.name});
    values[std::string{spec.name}] = text.empty() ? text : detail::canonical_value(spec, text);
  }
  if (const auto preset = values.extract("preset")) set_preset(preset.mapped(), stamp, store);
  for (const auto& [name, value] : values) {
    const Rule* known = find(name);
    // Setting a rule to the value that it has changes only its origin, and only if the rule came from a URL or the
    // change comes from a command. A preset's value that was confirmed in this way outlasts a change of preset.
    const bool confirms = known != nullptr && known->origin != stamp.origin &&
                          (known->origin == Rule::Origin::url || stamp.origin == Rule::Origin::command);
    if (value.empty())
      rules_.erase(name);
    else if (known == nullptr || known->value != value || confirms)
      rules_[name] = {value, stamp.origin, stamp.since, stamp.by};
  }
}

StoreRules read_rules(IEventRepository& store) try {
  return notes::kRules.read(store);
} catch (const StorageError& error) {
  if (waiting_helps(error.code())) throw;
  return {};
}

// Unlike read_rules(), this throws if the rules are unreadable or in doubt. Taking them for absent could delete events
// that a rule keeps.
StoreRules read_removal_rules(IEventRepository& store) {
  const auto refuse = [](const std::string& why) {
    throw StorageError(ErrorCode::schema, "no event is purged or archived, because " + why);
  };
  const std::string note = store.note(notes::kRules).value_or("");
  if (!note.empty() && !nlohmann::json::parse(note, nullptr, false).is_object())
    refuse("the store's rules are damaged; set them again with `waybill rules NAME=VALUE`");
  StoreRules rules = StoreRules::from_note(note);
  for (const std::string name : {"archive-after", "purge-after"})
    if (rules.all().contains(name) && rules.find(name) == nullptr)
      refuse("this release can't read the store's rule " + name + "; upgrade waybill, or set that rule again");
  // The application's table may have taken the place of the one that the preset was given to.
  const Rule* purge = rules.find("purge-after");
  if (purge != nullptr && purge->origin == Rule::Origin::preset && traits_for_rules(store).has_existing_table)
    refuse("purge-after comes from a preset, but the table is the application's; `waybill rules purge-after=" +
           purge->value + "` confirms the rule, and `waybill rules purge-after=` removes it");
  return rules;
}

StoreRules change_rules(IEventRepository& store, const RuleValues& changes, const std::string& by) {
  const Rule stamp{.origin = Rule::Origin::command, .since = store.now(), .by = printable_line(by)};
  const StoreTraits traits = traits_for_rules(store);
  StoreRules rules;
  notes::kRules.edit(store, [&](StoreRules& stored) {
    rules = stored;
    rules.change(changes, stamp, traits);
    check_retention(retention_by(rules, {}, {}, {}), store);
    return std::exchange(stored, rules) != rules;
  });
  return rules;
}

std::vector<std::string> rule_changes(const StoreRules& before, const StoreRules& after) {
  std::vector<std::string> lines;
  for (const RuleSpec& spec : rule_specs()) {
    const auto shown = [&](const StoreRules& rules) {
      return rules.find(spec.name) != nullptr ? rules.value(spec.name) : "not set";
    };
    if (shown(before) != shown(after))
      lines.push_back(std::string{spec.name} + ": " + shown(before) + " -> " + shown(after));
  }
  return lines;
}

std::vector<Finding> detail::retired_rule_findings(const StoreRules& rules) {
  std::vector<Finding> findings;
  for (const auto& [name, rule] : rules.all())
    if (const RetiredRule* retired = find_retired_rule(name); retired != nullptr && !retired->agrees_with(rule.value))
      findings.push_back(
          {Finding::Level::warning, "rules",
           "the store has " + printable_line(name + "=" + rule.value) + ", but " + retired->explanation(),
           "remove it with `waybill rules " + shell_word(name) + "=`"});
  return findings;
}

std::vector<Finding> rule_findings(IEventRepository& store) {
  using Level = Finding::Level;
  const StoreRules rules = read_rules(store);
  std::vector<Finding> findings = detail::retired_rule_findings(rules);
  findings.insert(findings.begin(), {Level::ok, "preset", preset_in_words(rules, traits_for_rules(store)), {}});
  for (const auto& [name, rule] : rules.all())
    if (rules.find(name) == nullptr && find_retired_rule(name) == nullptr)
      findings.push_back({Level::warning, "rules",
                          "this release can't read the rule " + printable_line(name + "=" + rule.value),
                          "upgrade waybill, or remove the rule with `waybill rules " + shell_word(name) + "=`"});
  return findings;
}

}  // namespace waybill
