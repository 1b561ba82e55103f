#pragma once
// The real values of a preset, and the options that they give a relay.

#include <string>
#include <string_view>

#include "simulation/timeline.hpp"
#include "waybill/detail/rule_values.hpp"
#include "waybill/relay.hpp"

namespace waybill::simulation {

// The defaults of a relay.
inline constexpr Duration kLease = std::chrono::seconds{30};
inline constexpr Duration kPollAndRecovery = std::chrono::seconds{1};

struct PresetRules {
  std::string_view preset;  ///< It is empty for a store without rules.
  bool claims{false};       ///< The table can't be written once, whatever the preset says.

  /// Returns the rule's value in the preset, or its default.
  [[nodiscard]] std::string_view rule(std::string_view name) const {
    const RuleSpec& spec = *detail::find_rule_spec(name);
    const std::string_view value = preset == "production" ? spec.production : preset == "device" ? spec.device : "";
    return value.empty() ? spec.by_default : value;
  }
  [[nodiscard]] bool is_ordered() const { return rule("order") == "aggregate"; }
  [[nodiscard]] bool skips_dead() const { return rule("dead-head") == "skip"; }
  [[nodiscard]] bool writes_once() const { return !claims && rule("write-once") == "yes"; }
  [[nodiscard]] Duration record_within() const {
    return std::chrono::milliseconds{rule("profile") == "device" ? 1000 : 250};
  }

  [[nodiscard]] RelayOptions relay_options(const std::string& owner, const Timeline& timeline) const {
    const detail::BatchRange batch = detail::parse_batch_range(rule("batch"));
    RelayOptions options;
    options.claim.owner = owner;
    options.claim.limit = batch.largest;
    options.smallest_batch = batch.smallest == batch.largest ? 0 : batch.smallest;
    options.claim.lease = kLease;
    options.claim.ordering = is_ordered() ? Ordering::aggregate : Ordering::none;
    options.claim.dead_head = skips_dead() ? DeadHead::skip : DeadHead::block;
    options.recovery_interval = kPollAndRecovery;
    options.delivery_budget = kLease * 2 / 3;
    options.waits_while_failing = rule("on-failing") == "wait";
    options.probes_in_proportion = rule("probes") == "proportional";
    options.record_within = record_within();
    options.stopwatch = [&timeline] { return timeline.now().time_since_epoch(); };
    return options;
  }
};

}  // namespace waybill::simulation
