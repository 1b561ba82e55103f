#pragma once
// Reconciles the options in a store's URL with the rules that are kept in the store. Some settings, such as
// `max_events` and `time_zone`, can be given in both places. `init` records them as rules, and every later opening
// applies the rules, so that all processes agree on them.

#include "sql/open_store.hpp"
#include "sql/schema/first_notes.hpp"
#include "waybill/registry.hpp"
#include "waybill/rules.hpp"

namespace waybill::backends {

/// Compares the options that one opening of a store requests with the store's rules, and decides which values apply.
class OptionRules {
 public:
  /// `own` has this opening's value for each option that a rule can set, and `defaults` has the default values. `place`
  /// identifies the store, so that a process logs a difference once and not for each connection.
  template <class Options>
  OptionRules(const Options& options, RuleValues own, const RuleValues& defaults, std::string place)
      : url_values_(std::move(own)),
        preset_(options.preset),
        table_(options.table),
        is_init_(options.mode == OpenMode::create),
        log_(options.log),
        log_dedup_prefix_(std::move(place)) {
    collect_requested_options(defaults, options.named);
  }

  /// Returns the stored rules, after recording what an `init` was given. Returns nullopt if they can't be read.
  [[nodiscard]] std::optional<StoreRules> read(OpenStore& store, StoreTraits traits,
                                               const std::function<Timestamp()>& now) const;
  /// Returns the rules as this opening leaves them: only an `init` changes any. Throws ConfigError.
  [[nodiscard]] StoreRules rules_after_opening(StoreRules rules, const StoreTraits& traits, Timestamp now) const;
  /// Returns the rules for the tables that an `init` with these options creates. `file` is that of a SQLite store.
  [[nodiscard]] FirstRules first_rules(const std::string& file, Timestamp now) const;
  /// Returns the note of the rules as an `init` with these options leaves it, or nothing if that changes no rule. It
  /// serves scripts, which have no open store to ask for its traits.
  [[nodiscard]] std::string note_after_init(const std::optional<std::string>& note, const std::string& file,
                                            bool has_applications_outbox, Timestamp now) const;
  /// Returns the value to go by for each option.
  [[nodiscard]] RuleValues values_by(const StoreRules& rules) const { return resolve(rules, {}); }
  /// Logs where this opening asks for something other than the rules say.
  void log_differences(const StoreRules& rules) const;

 private:
  void collect_requested_options(const RuleValues& defaults, const std::vector<std::string>& named);
  [[nodiscard]] StoreTraits traits_of(const std::optional<TableModel>& table, const std::string& file) const;
  [[nodiscard]] RuleValues requested_values_under(const StoreRules& rules) const;
  [[nodiscard]] RuleValues changes_by_init(const StoreRules& rules, bool has_preset, const StoreTraits& traits) const;
  [[nodiscard]] RuleValues resolve(const StoreRules& rules, const LogSink& log) const;

  RuleValues url_values_;
  RuleValues requested_options_{};  ///< The options that were named, or differ from their defaults.
  std::string preset_;
  std::optional<TableModel> table_;
  bool is_init_;
  LogSink log_;
  std::string log_dedup_prefix_;
};

template <class Options>
[[nodiscard]] OptionRules server_option_rules(const Options& options, const std::string& place = {}) {
  return {options, {{"time_zone", options.time_zone}}, {{"time_zone", ""}}, place};
}

/// Applies the rules of a store on a server. Returns true if its connection must be made anew, for another zone.
template <class Store, class Options>
bool apply_server_rules(Store& store, Options& options, const std::string& place) {
  const OptionRules asked = server_option_rules(options, place);
  const std::optional<StoreRules> rules = asked.read(store, store.traits(), [&] { return store.now(); });
  if (!rules) return false;
  asked.log_differences(*rules);
  const std::string zone = asked.values_by(*rules).at("time_zone");
  return std::exchange(options.time_zone, zone) != zone;
}

}  // namespace waybill::backends
