#pragma once
// Applies a store's rules to the options of a relay.

#include <span>
#include <string>

#include "waybill/relay_service.hpp"
#include "waybill/rules.hpp"

namespace waybill {

// A process counts as having asked for an option's value if that differs from the default, or if the rule's name is
// among `named`. Otherwise the store's rule applies. StoreRules::resolve() decides between a rule and a value that was
// asked for.

/// Sets `ordering` and `dead_head` to the values that apply under the rules.
void apply_order_rules(const StoreRules& rules, Ordering& ordering, DeadHead& dead_head,
                       std::span<const std::string> named, const LogSink& log);
/// Returns the options with the rules applied, and with an empty list of stores.
[[nodiscard]] ServiceOptions options_with_rules_applied(const StoreRules& rules, ServiceOptions options,
                                                        const LogSink& log);

}  // namespace waybill
