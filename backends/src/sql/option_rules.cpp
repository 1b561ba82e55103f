// Implements OptionRules, which reconciles the options in a store's URL with the rules that are kept in the store.
// Settings such as `max_events` can be given in both places, and all processes must agree on them.
//
// An option is "requested" if the URL names it or its value is not the default. Only `init` turns requested options
// into rules. Each rule records its origin: the `url` of an `init` on a store without a preset, a `preset`, an `init`
// on a store with one, or a `command` such as `waybill rules`.

#include "sql/option_rules.hpp"

#include <algorithm>
#include <array>
#include <mutex>
#include <set>

#include "core/internal/notes.hpp"
#include "core/internal/rule_values.hpp"

namespace waybill::backends {
namespace {

constexpr std::array<std::string_view, 3> kLimitRules{"max_events", "max_bytes", "on_full"};

bool mark_logged_if_new(const std::string& message) {
  static std::mutex mutex;
  static auto& logged = *new std::set<std::string>;
  const std::lock_guard lock(mutex);
  return logged.insert(message).second;
}

/// The options of a program can hold values that no URL could, such as a limit of 2^64 - 1.
bool fits_rule(const RuleSpec& spec, const std::string& value) try {
  return !detail::canonical_value(spec, value).empty();
} catch (const ConfigError&) {
  return false;
}

}  // namespace

void OptionRules::collect_requested_options(const RuleValues& defaults, const std::vector<std::string>& named) {
  for (const auto& [name, value] : url_values_)
    if (!value.empty() && (value != defaults.at(name) || std::find(named.begin(), named.end(), name) != named.end()))
      requested_options_.emplace(name, value);
}

// A URL that sets one limit replaces all the limit rules that came from an earlier URL, including `on_full`. Otherwise
// a URL that means to refuse events at its limit could inherit a rule that drops them.
RuleValues OptionRules::requested_values_under(const StoreRules& rules) const {
  RuleValues requested = requested_options_;
  if (!requested.contains("max_events") && !requested.contains("max_bytes")) return requested;
  for (const std::string_view name : kLimitRules)
    if (const Rule* rule = rules.find(name);
        rule != nullptr && (rule->origin == Rule::Origin::url || (is_init_ && rule->origin == Rule::Origin::init)))
      requested.insert(*url_values_.find(name));
  return requested;
}

// An option of `init` replaces any rule but one from a command. A store with a preset records all requested options.
// One without records only those whose rules are of the binding kind, and there the default value removes the rule.
RuleValues OptionRules::changes_by_init(const StoreRules& rules, bool has_preset, const StoreTraits& traits) const {
  RuleValues changes;
  for (const auto& [name, value] : requested_values_under(rules)) {
    const RuleSpec& spec = *detail::find_rule_spec(name);
    const Rule* known = rules.find(name);
    // Waybill's own table on MySQL records its zone when it moves there, and on other databases it needs none.
    const bool is_kept =
        has_preset || (spec.force == RuleSpec::Force::binding && (name != "time_zone" || traits.has_existing_table));
    if ((known == nullptr || known->origin != Rule::Origin::command) && is_kept && fits_rule(spec, value))
      changes.emplace(name, !has_preset && value == spec.by_default ? "" : value);
  }
  return changes;
}

StoreRules OptionRules::rules_after_opening(StoreRules rules, const StoreTraits& traits, Timestamp now) const {
  if (!is_init_) return rules;
  const bool has_preset = !preset_.empty() || rules.find("preset") != nullptr;
  RuleValues changes = changes_by_init(rules, has_preset, traits);
  if (!preset_.empty()) changes.emplace("preset", preset_);
  rules.change(changes, {.origin = has_preset ? Rule::Origin::init : Rule::Origin::url, .since = now}, traits);
  return rules;
}

StoreTraits OptionRules::traits_of(const std::optional<TableModel>& table, const std::string& file) const {
  return {.file = file,
          .spares_flash = url_values_.contains("profile") && url_values_.at("profile") == "device",
          .has_existing_table = table.has_value(),
          .has_own_attempt_limit = table && has_own_attempt_limit(*table)};
}

std::string OptionRules::note_after_init(const std::optional<std::string>& note, const std::string& file,
                                         bool has_applications_outbox, Timestamp now) const {
  OptionRules init = *this;
  init.is_init_ = true;
  StoreTraits traits = traits_of(table_, file);
  if (!preset_.empty() && has_applications_outbox) traits.has_existing_table = true;
  const StoreRules stored = StoreRules::from_note(note.value_or(""));
  const StoreRules rules = init.rules_after_opening(stored, traits, now);
  return rules == stored ? "" : rules.to_note();
}

// Each table gets the preset. The URL's other options are about the table that it names.
FirstRules OptionRules::first_rules(const std::string& file, Timestamp now) const {
  const std::string preset = preset_.empty() ? "production" : preset_;
  const auto of = [&](const std::optional<TableModel>& table) {
    const StoreTraits traits = traits_of(table, file);
    RuleValues changes = table == table_ ? changes_by_init({}, true, traits) : RuleValues{};
    changes.emplace("preset", preset);
    StoreRules rules;
    rules.change(changes, {.origin = Rule::Origin::init, .since = now}, traits);
    return rules.to_note();
  };
  return {preset, of(std::nullopt), of(*known_table(kJobsName)), table_ ? of(table_) : "",
          table_ ? note_after_init({}, file, false, now) : ""};
}

// Reads the rules, and stores the changes of an `init` with a compare-and-swap, which is repeated if another process
// has changed them meanwhile. Returns nullopt if the rules can't be read, unless a preset has to be stored.
std::optional<StoreRules> OptionRules::read(OpenStore& store, StoreTraits traits,
                                            const std::function<Timestamp()>& now) const {
  if (is_init_ && !preset_.empty() && notes::kApplicationsOutbox.exists(store)) traits.has_existing_table = true;
  for (;;) {
    // This uses guarded() and not read(), before which SQLite may check the whole file.
    const std::optional<std::string> note = tolerating({ErrorCode::denied, ErrorCode::schema, ErrorCode::corrupt}, [&] {
      return std::optional(store.guarded("note", [&] { return store.table().note(notes::kRules).value_or(""); }));
    });
    if (!note && (!is_init_ || preset_.empty())) return std::nullopt;
    const StoreRules stored = StoreRules::from_note(note.value_or(""));
    const StoreRules rules = rules_after_opening(stored, traits, is_init_ ? now() : Timestamp{});
    if (rules == stored) return rules;
    if (!store.replace_note(notes::kRules, note.value_or(""), rules.to_note())) continue;
    // The first rules of an older store are what the caller has just asked for, so they are not logged as changes.
    for (const std::string& change : rule_changes(stored, rules))
      if (log_ && !stored.all().empty()) log_(LogLevel::warning, "changed the store's rule " + change);
    return rules;
  }
}

RuleValues OptionRules::resolve(const StoreRules& rules, const LogSink& log) const {
  RuleValues requested = requested_values_under(rules);
  RuleValues values = url_values_;
  for (auto& [name, value] : values)
    if (std::string resolved = rules.resolve(name, requested[name], log); !resolved.empty())
      value = std::move(resolved);
  return values;
}

void OptionRules::log_differences(const StoreRules& rules) const {
  if (!log_) return;
  const LogSink once = [this](LogLevel level, std::string_view line) {
    if (mark_logged_if_new(log_dedup_prefix_ + std::string{line})) log_(level, line);
  };
  (void)resolve(rules, once);
  if (!preset_.empty() && rules.find("preset") == nullptr)
    once(LogLevel::warning, "this process asks for preset=" + preset_ +
                                ", but the store has no preset; `waybill init "
                                "--preset " +
                                preset_ + "` gives it that one");
  else
    (void)rules.resolve("preset", preset_, once);
}

}  // namespace waybill::backends
