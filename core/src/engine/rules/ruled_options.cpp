// Applies a store's rules (the settings that are kept in the store) to the options of a relay, and decides which
// applies where the process has set a value of its own. `named` lists the options that the process has set explicitly,
// which tells an option that was set to its default value from one that was left alone.

#include "engine/rules/ruled_options.hpp"

#include <algorithm>

#include "core/internal/removal_rules.hpp"
#include "core/internal/rule_values.hpp"

namespace waybill {
namespace {

/// Returns `own` if the process asks for it, and otherwise nothing. Both values are spelled as in a rule.
std::string asked_value(std::string_view name, const std::string& own, std::string_view usual,
                        std::span<const std::string> named) {
  return own != usual || std::find(named.begin(), named.end(), name) != named.end() ? own : "";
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

std::string value_by(const StoreRules& rules, const StoreTraits& store, std::string_view name, const std::string& own,
                     std::string_view usual, std::span<const std::string> named, const LogSink& log) {
  const std::string value = rules.resolve(name, asked_value(name, own, usual, named), log);
  return value.empty() ? rules.value_or_default(name, store) : value;
}

void apply_retry_rule(const StoreRules& rules, const StoreTraits& store, RetryPolicy& retry,
                      std::span<const std::string> named, const LogSink& log) {
  const std::string own = retry.to_string();
  const std::string value = value_by(rules, store, "retry", own, RetryPolicy{}.to_string(), named, log);
  if (value != own) retry = RetryPolicy::parse(value);
}

void apply_batch_rule(const StoreRules& rules, const StoreTraits& store, std::size_t& smallest, std::size_t& largest,
                      std::span<const std::string> named, const LogSink& log) {
  const std::string own = std::to_string(largest);
  const std::string value = value_by(rules, store, "batch", own, std::to_string(ClaimRequest{}.limit), named, log);
  if (value == own) return;
  const detail::BatchRange range = detail::parse_batch_range(value);
  smallest = range.smallest;
  largest = range.largest;
}

}  // namespace waybill
