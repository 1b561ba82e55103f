// `waybill rules`: shows and changes the rules that a store keeps.

#include "waybill/rules.hpp"

#include <CLI/CLI.hpp>
#include <nlohmann/json.hpp>

#include "config/arguments.hpp"
#include "core/internal/notes.hpp"
#include "output/json_text.hpp"
#include "output/text.hpp"
#include "session.hpp"
#include "verbs/control.hpp"

namespace waybill::cli {
namespace {

constexpr const char* kRulesExamples =
    R"(Without an argument it lists the rules, and where each came from. NAME=VALUE sets a rule, and NAME= removes it.
Running relays apply a change within 20 seconds, and other programs when they next open the store.

The rules for order, size limits, retention and time zone bind every waybill command and every user of the C++ library,
whatever its flags say, but never stop a plain SQL INSERT; docs/concepts/rules.md has the few exceptions. The other
rules are defaults, which a flag can override.

Examples:
  waybill rules --store sqlite:events.db
  waybill rules --store sqlite:events.db preset=production
  waybill rules --store sqlite:events.db archive-after=7d purge-after=90d
  waybill rules --store sqlite:events.db max_bytes=64MiB on_full=drop_oldest 'drop_order=*,alarm.*')";

RuleValues changes_in(const std::vector<std::string>& arguments) {
  RuleValues changes;
  for (const std::string& argument : arguments) {
    const std::size_t equals = argument.find('=');
    if (equals == std::string::npos)
      throw ConfigError("'" + argument + "' is no change; write NAME=VALUE, as in order=aggregate");
    changes[argument.substr(0, equals)] = argument.substr(equals + 1);
  }
  return changes;
}

std::string rule_origin_text(const Rule& rule, const StoreRules& rules) {
  const std::string when = rule.since == Timestamp{} ? "" : ", " + format_day(day_of(rule.since));
  switch (rule.origin) {
    case Rule::Origin::url:
      return "the URL of init" + when;
    case Rule::Origin::preset:
      return "preset " + rules.value("preset");
    case Rule::Origin::init:
      return "init" + when;
    case Rule::Origin::command:
      break;
  }
  return (rule.by.empty() ? "rules" : "rules, by " + rule.by) + when;
}

void print_rules(IEventRepository& store, const Session& session) {
  const StoreRules rules = notes::kRules.read(store);
  // On MySQL, `init` records the time zone of Waybill's own tables in a note, apart from the rules. That zone
  // is shown if the rule time_zone is not set.
  const Rule moved_zone{notes::kTimeZone.read(store), Rule::Origin::init};
  Table table{{{"RULE", 0}, {"VALUE", 0}, {"ORIGIN", 0}, {"MEANING", 0}}};
  for (const RuleSpec& spec : rule_specs()) {
    if (spec.needs_file && store.store_traits().file.empty()) continue;
    const Rule* rule = rules.find(spec.name);
    if (spec.name == "time_zone" && !moved_zone.value.empty()) rule = rule != nullptr ? rule : &moved_zone;
    const std::string value = rule != nullptr ? rule->value : rules.value_or_default(spec.name, store.store_traits());
    table.add({std::string{spec.name}, value.empty() ? "-" : value,
               rule != nullptr ? rule_origin_text(*rule, rules) : "not set", std::string{spec.help}});
    if (!session.common.json) continue;
    const Rule shown = rule != nullptr ? *rule : Rule{};
    print_json_line(object_text({{"rule", spec.name},
                                 {"value", value},
                                 {"origin", rule != nullptr ? to_string(shown.origin) : "default"},
                                 {"binding", rules.binds(spec.name) || rule == &moved_zone},
                                 {"since", shown.since, shown.since != Timestamp{}},
                                 {"by", shown.by, !shown.by.empty()}}));
  }
  if (!session.common.json) table.print();
}

void apply_changes(const RuleValues& changes, const Session& session) {
  const auto store = session.open(OpenMode::read_write);
  const StoreRules before = read_rules(*store);
  const StoreRules after = change_rules(*store, changes, operator_name());
  // Open the store once more. A new time zone may mean converting stored times and column defaults, which only the mode
  // of `init` does. Either mode also renews the copy of the rules that is kept beside a SQLite file.
  (void)session.open(before.value("time_zone") != after.value("time_zone") ? OpenMode::create : OpenMode::read_write);
  if (session.common.json) return print_rules(*store, session);
  const std::vector<std::string> lines = rule_changes(before, after);
  for (const std::string& line : lines) print_line(safe_text(line));
  if (lines.empty()) session.tell("rules: nothing has changed");
}

}  // namespace

Action define_rules(CLI::App& app, Session& session) {
  const auto arguments = std::make_shared<std::vector<std::string>>();
  add_operands(app, "CHANGE", *arguments, "NAME=VALUE sets a rule, and NAME= removes it");
  app.footer(kRulesExamples);
  return [arguments, &session] {
    if (arguments->empty())
      print_rules(*session.open(OpenMode::read_only), session);
    else
      apply_changes(changes_in(*arguments), session);
    return static_cast<int>(kDone);
  };
}

}  // namespace waybill::cli
