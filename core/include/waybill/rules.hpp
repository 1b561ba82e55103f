#pragma once
// The rules of a store: settings, such as the order or the retention, that are kept in the store itself and so apply to
// all processes that open it. A preset is a named set of rules, and a new store gets `production`. See
// docs/concepts/rules.md.

#include <cstdint>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "waybill/event_repository.hpp"
#include "waybill/telemetry.hpp"

namespace waybill {

/// The presets' names, written as the choices of an option.
inline constexpr std::string_view kPresets = "production|device";

/// Says how long finished events stay, counted from their last change. A step whose age is not set is never done.
struct Retention {
  std::optional<Duration> archive_after{};
  std::optional<Duration> purge_after{};
};

/// Describes a rule. Its name is that of the flag or the URL option with the same meaning, if there is one.
struct RuleSpec {
  enum class Type { choice, boolean, age, count, bytes, batch, retry, patterns, text };
  enum class Force {
    binding,   ///< The rule holds whatever a process asks for.
    fallback,  ///< The rule applies to the processes that don't ask for something else.
  };
  std::string_view name;
  Type type;
  Force force;
  std::string_view by_default;  ///< What applies without the rule; see StoreRules::value_or_default().
  std::string_view production;  ///< The value in that preset, or nothing if it has none.
  std::string_view device;
  std::string_view help;
  std::string_view choices{};  ///< For Type::choice, as in `none|aggregate`.
  bool needs_file{false};      ///< No store on a server has the rule.
};

/// Returns all rules, in the order in which they are shown.
[[nodiscard]] std::span<const RuleSpec> rule_specs() noexcept;

/// Values by the names of their rules. In a change, an empty value removes the rule.
using RuleValues = std::map<std::string, std::string, std::less<>>;

struct Rule {
  enum class Origin {
    url,      ///< It was an option in the URL of `init`, on a store without a preset. Such a rule is never binding.
    preset,   ///< It is part of the store's preset.
    init,     ///< It was given to `init`, on a store with a preset.
    command,  ///< change_rules() has set it, as `waybill rules` does.
  };
  std::string value{};
  Origin origin{Origin::command};
  Timestamp since{};
  std::string by{};  ///< Who has changed it, if that was said.

  bool operator==(const Rule&) const = default;
};
/// Returns the enumerator's name.
[[nodiscard]] std::string_view to_string(Rule::Origin origin) noexcept;

/// The rules of one table of events. Copyable and thread-compatible.
///
/// A preset is stored as its name, the rule `preset`, and as each of its values. So a store keeps the meaning that its
/// preset had when it was given. Rules of a later release are kept, and have no effect.
class StoreRules {
 public:
  /// Reads what to_note() has written. Any other text has no rules.
  [[nodiscard]] static StoreRules from_note(std::string_view text);
  [[nodiscard]] std::string to_note() const;

  [[nodiscard]] const std::map<std::string, Rule, std::less<>>& all() const noexcept { return rules_; }
  /// Returns nullptr for a rule that is not set, or that this release can't read.
  [[nodiscard]] const Rule* find(std::string_view name) const;
  /// Returns the rule's value, or an empty text if find() finds none.
  [[nodiscard]] std::string value(std::string_view name) const;
  /// Returns the rule's value, or else what applies without it in such a store.
  [[nodiscard]] std::string value_or_default(std::string_view name, const StoreTraits& store) const;
  /// Returns whether the rule holds for a process that asks for something else.
  [[nodiscard]] bool binds(std::string_view name) const;
  /// Returns the value that applies to a process which asks for `asked`, and logs a difference. An empty `asked` means
  /// no preference, and an empty result no value. Of two retention ages the longer wins, since deleting can't be
  /// undone.
  [[nodiscard]] std::string resolve(std::string_view name, const std::string& asked, const LogSink& log) const;

  /// Applies the changes with the origin, time and author of `stamp`. A change of `preset` is applied first, so that
  /// the others override its values. Names and choices may have any letter case, and `-` or `_`. Throws ConfigError for
  /// what is unknown, wrong or not for such a store. A preset sets no retention if the events are in another program's
  /// table (StoreTraits::has_existing_table).
  void change(const RuleValues& changes, const Rule& stamp, const StoreTraits& store);

  bool operator==(const StoreRules&) const = default;

 private:
  void set_preset(const std::string& preset, const Rule& stamp, const StoreTraits& store);

  std::map<std::string, Rule, std::less<>> rules_;
};

/// Returns no rules to an account that may not read them. Throws StorageError.
[[nodiscard]] StoreRules read_rules(IEventRepository& store);
/// Changes all rules or none, and returns them as they are now. Running relays follow within 20 seconds, and other
/// programs when they next open the store. Throws ConfigError and StorageError.
StoreRules change_rules(IEventRepository& store, const RuleValues& changes, const std::string& by = {});
/// Returns a line for each rule that differs, as in `order: none -> aggregate`.
[[nodiscard]] std::vector<std::string> rule_changes(const StoreRules& before, const StoreRules& after);

/// Returns what `waybill doctor` says of the rules. Throws StorageError.
[[nodiscard]] std::vector<Finding> rule_findings(IEventRepository& store);

}  // namespace waybill
