// Applies a store's rules (the settings that are kept in the store) to the options of a relay, and decides which
// applies where the process has set a value of its own. `named` lists the options that the process has set explicitly,
// which tells an option that was set to its default value from one that was left alone.

#include "rules/ruled_options.hpp"

#include <algorithm>

#include "waybill/detail/removal_rules.hpp"
#include "waybill/detail/rule_values.hpp"

namespace waybill {
namespace {

/// Decides between a process's own value of an option and the store's rule for it.
class OptionResolver {
 public:
  OptionResolver(const StoreRules& rules, std::span<const std::string> named, const LogSink& log)
      : rules_(rules), explicitly_set_names_(named), log_(log) {}

  /// Returns the value that applies. Both `own` and the result are spelled as in a rule. The process counts as asking
  /// for `own` if that differs from the default or was set explicitly; otherwise the store's rule applies, if there is
  /// one.
  [[nodiscard]] std::string operator()(std::string_view name, const std::string& own) const {
    const bool is_asked =
        own != detail::find_rule_spec(name)->by_default ||
        std::find(explicitly_set_names_.begin(), explicitly_set_names_.end(), name) != explicitly_set_names_.end();
    const std::string value = rules_.resolve(name, is_asked ? own : "", log_);
    return value.empty() ? own : value;
  }

 private:
  const StoreRules& rules_;
  std::span<const std::string> explicitly_set_names_;
  const LogSink& log_;
};

/// Returns whether the process has set any polling interval itself. That setting is then meant for an idle relay too,
/// so the rule `idle-poll` is ignored.
bool has_explicit_poll_interval(const ServiceOptions& options) {
  const ServiceOptions usual;
  const auto is_pace = [](const std::string& name) { return name == "poll" || name == "recovery"; };
  return options.idle_poll != usual.idle_poll || options.poll != usual.poll || options.recovery != usual.recovery ||
         std::any_of(options.named.begin(), options.named.end(), is_pace);
}

}  // namespace

void apply_order_rules(const StoreRules& rules, Ordering& ordering, DeadHead& dead_head,
                       std::span<const std::string> named, const LogSink& log) {
  const OptionResolver resolve(rules, named, log);
  const bool is_ordered = resolve("order", ordering == Ordering::aggregate ? "aggregate" : "none") == "aggregate";
  const bool skips = resolve("dead-head", dead_head == DeadHead::skip ? "skip" : "block") == "skip";
  ordering = is_ordered ? Ordering::aggregate : Ordering::none;
  dead_head = skips ? DeadHead::skip : DeadHead::block;
}

Retention retention_by(const StoreRules& rules, Retention own, std::span<const std::string> named, const LogSink& log) {
  const OptionResolver resolve(rules, named, log);
  const auto apply = [&](std::string_view name, std::optional<Duration>& age) {
    if (rules.find(name) != nullptr) age = parse_duration(resolve(name, age ? format_duration(*age) : "never"));
  };
  apply("archive-after", own.archive_after);
  apply("purge-after", own.purge_after);
  return own;
}

ServiceOptions options_with_rules_applied(const StoreRules& rules, ServiceOptions options, const LogSink& log) {
  options.stores.clear();
  apply_order_rules(rules, options.ordering, options.dead_head, options.named, log);
  options.maintenance.retention = retention_by(rules, options.maintenance.retention, options.named, log);
  const OptionResolver resolve(rules, options.named, log);
  if (rules.find("retry") != nullptr) options.retry = RetryPolicy::parse(resolve("retry", options.retry.to_string()));
  options.write_once = resolve("write-once", options.write_once ? "yes" : "no") == "yes";
  options.waits_while_failing = resolve("on-failing", options.waits_while_failing ? "wait" : "count") == "wait";
  options.probes_in_proportion =
      resolve("probes", options.probes_in_proportion ? "proportional" : "doubling") == "proportional";
  if (!has_explicit_poll_interval(options))
    options.idle_poll = parse_duration(rules.value("idle-poll")).value_or(Duration{0});
  const std::string own_batch = std::to_string(options.batch);
  if (const std::string batch = resolve("batch", own_batch); batch != own_batch) {
    const detail::BatchRange range = detail::parse_batch_range(batch);
    options.smallest_batch = range.smallest;
    options.batch = range.largest;
  }
  return options;
}

}  // namespace waybill
