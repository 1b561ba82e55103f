// Applies a store's rules (the settings that are kept in the store) to the options of a relay, and decides which
// applies where the process has set a value of its own. `named` lists the options that the process has set explicitly,
// which tells an option that was set to its default value from one that was left alone.

#include "engine/rules/ruled_options.hpp"

#include <algorithm>

#include "core/internal/removal_rules.hpp"
#include "core/internal/rule_values.hpp"
#include "core/internal/store_services.hpp"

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

void require_consistent(const Retention& retention) {
  const auto [archive_after, purge_after] = retention;
  // Elsewhere an age of 0 often means "off", and here it would delete everything.
  if (std::min(archive_after.value_or(Duration{1}), purge_after.value_or(Duration{1})) <= Duration{0})
    throw ConfigError("archive-after and purge-after must be above 0; leave them unset to keep events for ever");
  if (archive_after && purge_after && *purge_after < *archive_after)
    throw ConfigError("purge-after is shorter than archive-after (" + format_duration(*purge_after) + " and " +
                      format_duration(*archive_after) +
                      "), so events would be deleted and never archived; both count from when an event has finished");
}

// Throws ConfigError if the ages contradict each other, or if the table does not allow archiving or purging. The counts
// with a limit of 0 are made only to see whether the store refuses them as `invalid`.
void check_retention(const Retention& retention, IEventRepository& store) {
  require_consistent(retention);
  const char* setting = "archive-after";
  try {
    if (retention.archive_after) (void)store.services().count_due(Removal::archive, store.now(), 0);
    setting = "purge-after";
    if (retention.purge_after) (void)store.services().count_due(Removal::purge, store.now(), 0);
  } catch (const StorageError& error) {
    // Other errors of the store are left to the code that runs into them first.
    if (error.code() == ErrorCode::invalid) throw ConfigError(std::string{setting} + ": " + error.what());
  }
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
