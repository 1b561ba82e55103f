// Applies a store's rules (the settings that are kept in the store) to the options of a relay, and decides which
// applies where the process has set a value of its own. `named` lists the options that the process has set explicitly,
// which tells an option that was set to its default value from one that was left alone.

#include "rules/ruled_options.hpp"

#include <algorithm>

#include "waybill/detail/removal_rules.hpp"
#include "waybill/detail/rule_values.hpp"

namespace waybill {
namespace {

/// Returns `own` if the process asks for it, and otherwise nothing. Both values are spelled as in a rule.
std::string asked_value(std::string_view name, const std::string& own, std::string_view usual,
                        std::span<const std::string> named) {
  return own != usual || std::find(named.begin(), named.end(), name) != named.end() ? own : "";
}

/// Returns whether the process has set any polling interval itself. That setting is then meant for an idle relay too,
/// so the rule `idle-poll` is ignored.
bool has_explicit_poll_interval(const ServiceOptions& options) {
  const ServiceOptions usual;
  const auto is_pace = [](const std::string& name) { return name == "poll" || name == "recovery"; };
  return options.idle_poll != usual.idle_poll || options.poll != usual.poll || options.recovery != usual.recovery ||
         std::any_of(options.named.begin(), options.named.end(), is_pace);
}

}  // namespace

void apply_order_rules(const StoreRules& rules, std::optional<Ordering>& ordering, std::optional<DeadHead>& dead_head,
                       const StoreTraits& store, const LogSink& log) {
  const char* const own_order = ordering == Ordering::aggregate ? "aggregate" : "none";
  const char* const own_dead_head = dead_head == DeadHead::skip ? "skip" : "block";
  const std::string order = rules.resolve("order", ordering ? own_order : "", log);
  const std::string behind_dead = rules.resolve("dead-head", dead_head ? own_dead_head : "", log);
  ordering = order == "none" ? Ordering::none : Ordering::aggregate;
  if (!behind_dead.empty())
    dead_head = behind_dead == "skip" ? DeadHead::skip : DeadHead::block;
  else if (order == "aggregate" || rules.value_or_default("dead-head", store) == "block")
    dead_head = DeadHead::block;
}

Retention retention_by(const StoreRules& rules, Retention own, std::span<const std::string> named, const LogSink& log) {
  const auto apply = [&](std::string_view name, std::optional<Duration>& age) {
    if (rules.find(name) == nullptr) return;
    const std::string asked = asked_value(name, age ? format_duration(*age) : "never", "never", named);
    age = parse_duration(rules.resolve(name, asked, log));
  };
  apply("archive-after", own.archive_after);
  apply("purge-after", own.purge_after);
  return own;
}

ServiceOptions options_with_rules_applied(const StoreRules& rules, const StoreTraits& store, ServiceOptions options,
                                          const LogSink& log) {
  options.stores.clear();
  apply_order_rules(rules, options.ordering, options.dead_head, store, log);
  options.maintenance.retention = retention_by(rules, options.maintenance.retention, options.named, log);
  const auto resolve = [&](std::string_view name, const std::string& own, std::string_view usual) {
    const std::string value = rules.resolve(name, asked_value(name, own, usual, options.named), log);
    return value.empty() ? rules.value_or_default(name, store) : value;
  };
  const ServiceOptions usual;
  const std::string own_retry = options.retry.to_string();
  if (const std::string retry = resolve("retry", own_retry, usual.retry.to_string()); retry != own_retry)
    options.retry = RetryPolicy::parse(retry);
  options.write_once = resolve("write-once", options.write_once ? "yes" : "no", "no") == "yes";
  if (!has_explicit_poll_interval(options))
    options.idle_poll = parse_duration(rules.value_or_default("idle-poll", store)).value_or(Duration{0});
  const std::string own_batch = std::to_string(options.batch);
  if (const std::string batch = resolve("batch", own_batch, std::to_string(usual.batch)); batch != own_batch) {
    const detail::BatchRange range = detail::parse_batch_range(batch);
    options.smallest_batch = range.smallest;
    options.batch = range.largest;
  }
  return options;
}

}  // namespace waybill
