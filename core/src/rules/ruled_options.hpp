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

/// Replaces what a process asks for, if anything, with what applies under the rules. `dead_head` stays empty if nobody
/// has asked for it or for order. Events then pass a dead one, since an older store may have many that nobody minds.
void apply_order_rules(const StoreRules& rules, std::optional<Ordering>& ordering, std::optional<DeadHead>& dead_head,
                       const StoreTraits& store, const LogSink& log);
/// Returns the options with the rules applied, and with an empty list of stores.
[[nodiscard]] ServiceOptions options_with_rules_applied(const StoreRules& rules, const StoreTraits& store,
                                                        ServiceOptions options, const LogSink& log);

}  // namespace waybill
