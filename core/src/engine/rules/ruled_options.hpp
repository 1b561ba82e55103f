#pragma once
// Applies a store's rules to the options of a relay.

#include <span>
#include <string>

#include "waybill/retry_policy.hpp"
#include "waybill/rules.hpp"

namespace waybill {

// A process counts as having asked for an option's value if that differs from the default, or if the rule's name is
// among `named`. Otherwise the store's rule applies. StoreRules::resolve() decides between a rule and a value that was
// asked for.

/// Replaces what a process asks for, if anything, with what applies under the rules. `dead_head` stays empty if nobody
/// has asked for it or for order. Events then pass a dead one, since an older store may have many that nobody minds.
void apply_order_rules(const StoreRules& rules, std::optional<Ordering>& ordering, std::optional<DeadHead>& dead_head,
                       const StoreTraits& store, const LogSink& log);
/// Returns the value that applies to a process whose option has the value `own`, and by default `usual`.
[[nodiscard]] std::string value_by(const StoreRules& rules, const StoreTraits& store, std::string_view name,
                                   const std::string& own, std::string_view usual, std::span<const std::string> named,
                                   const LogSink& log);
void apply_retry_rule(const StoreRules& rules, const StoreTraits& store, RetryPolicy& retry,
                      std::span<const std::string> named, const LogSink& log);
/// The process's own batch is `largest`.
void apply_batch_rule(const StoreRules& rules, const StoreTraits& store, std::size_t& smallest, std::size_t& largest,
                      std::span<const std::string> named, const LogSink& log);

}  // namespace waybill
