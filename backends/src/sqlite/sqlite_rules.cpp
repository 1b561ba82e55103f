// Converts between SqliteOptions and the rules (the settings that are kept in the store) of a SQLite file, and keeps a
// copy of those rules outside the file.

#include "sqlite/sqlite_rules.hpp"

#include "core/internal/rule_values.hpp"
#include "core/internal/text.hpp"
#include "sqlite/recovery/sqlite_mark.hpp"
#include "sqlite/sqlite_connection.hpp"

namespace waybill::sqlite {
namespace {

RuleValues rule_values_of(const SqliteOptions& options) {
  const char* recover = options.salvage       ? "salvage"
                        : !options.quarantine ? "none"
                        : options.verify      ? "verify"
                                              : "quarantine";
  return {{"max_events", std::to_string(options.max_events)},
          {"max_bytes", detail::exact_size(options.max_bytes)},
          {"on_full", options.on_full == OnFull::reject ? "reject" : "drop_oldest"},
          {"drop_order", detail::drop_order_text(options.drop_order)},
          {"time_zone", options.time_zone},
          {"profile", options.profile == SqliteProfile::device ? "device" : "standard"},
          {"recover", recover}};
}

std::string rules_copy_suffix(const SqliteOptions& options) {
  return options.table ? "-rules-" + options.table->table : "-rules";
}

}  // namespace

backends::OptionRules option_rules(const SqliteOptions& options) {
  return {options, rule_values_of(options), rule_values_of({}), options.path + rules_copy_suffix(options)};
}

SqliteOptions with_values(SqliteOptions options, const RuleValues& values) {
  const RuleValues own = rule_values_of(options);
  if (values == own) return options;
  options.max_events = detail::parse_number<std::uint64_t>(values.at("max_events")).value_or(0);
  options.max_bytes = parse_bytes(values.at("max_bytes")).value_or(0);
  options.on_full = values.at("on_full") == "reject" ? OnFull::reject : OnFull::drop_oldest;
  // In a URL, a drop_order without anything that drops events is an error. As a rule it is only ignored, since a later
  // rule may add the limit.
  const bool drops = options.on_full == OnFull::drop_oldest && (options.max_events != 0 || options.max_bytes != 0);
  options.drop_order = detail::parse_drop_order(drops ? values.at("drop_order") : "");
  options.time_zone = values.at("time_zone");
  options.profile = values.at("profile") == "device" ? SqliteProfile::device : SqliteProfile::standard;
  if (const std::string& recover = values.at("recover"); recover != own.at("recover")) {
    options.salvage = recover == "salvage";
    options.verify = recover == "verify";
    options.quarantine = options.verify || recover == "quarantine";
  }
  // A store with max_bytes or on a device keeps no history of attempts, unless the user has asked for one.
  const bool asks_for_attempts = options.attempts != SqliteOptions{}.attempts ||
                                 std::count(options.named.begin(), options.named.end(), "attempts") != 0;
  if (!asks_for_attempts && (options.max_bytes != 0 || options.profile == SqliteProfile::device)) options.attempts = 0;
  return options;
}

StoreRules read_copy_of_rules(const SqliteOptions& options) {
  const std::string path = real_path_of(options.path);
  return is_on_disk(path) ? StoreRules::from_note(read_small_file(path + rules_copy_suffix(options))) : StoreRules{};
}

StoreRules rules_in(const std::optional<std::string>& note, const SqliteOptions& options) {
  return note ? StoreRules::from_note(*note) : read_copy_of_rules(options);
}

void write_copy_of_rules(const SqliteOptions& options, const StoreRules& rules) {
  replace_sidecar_file(real_path_of(options.path), rules_copy_suffix(options),
                       rules.find("recover") != nullptr ? rules.to_note() : "");
}

}  // namespace waybill::sqlite
