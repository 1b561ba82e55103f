#pragma once
// The URL options that all SQL stores have.

#include "sql/times/time_zone.hpp"
#include "waybill/registry.hpp"
#include "waybill/rules.hpp"

namespace waybill::backends {

inline constexpr OptionSpec kTableOption{
    "table", OptionType::text, "",
    "the existing table to deliver from: a layout (biz_message_event, domain_event_outbox, outbox, debezium, modulith, "
    "cap, masstransit), or the table that [table] in --config describes"};
inline constexpr OptionSpec kPresetOption{
    "preset", OptionType::choice, "",
    "init: a set of rules, which the store keeps for all processes; new tables get production by default", kPresets};
inline constexpr OptionSpec kLayoutOption{
    "layout", OptionType::text, "",
    "the built-in layout of your table, such as debezium; `table` then gives the table's real name"};
inline constexpr OptionSpec kMaxPayloadOption{"max_payload", OptionType::bytes, "1MiB",
                                              "the largest payload of one event; waybill refuses to store a larger one",
                                              "1..1GiB"};
inline constexpr OptionSpec kExistingOption{"existing", OptionType::choice, "deliver",
                                            "for an existing table with no column that says whether a row was sent: "
                                            "whether the rows that it has at the first `waybill init` are delivered",
                                            "deliver|skip"};

/// Reads the options above, and `indexes`, `attempts` and `time_zone`. Throws ConfigError.
template <class StoreOptions>
void read_shared_options(const Url& url, const Options& given, const OpenContext& context, StoreOptions& options) {
  options.limits.max_payload_bytes = static_cast<std::size_t>(given.bytes("max_payload"));
  options.table = chosen_table(given.text("table"), context.table, given.text("layout"));
  if (options.table && given.text("existing") == "skip") options.table->skip_existing = true;
  options.preset = given.text("preset");
  for (const auto& option : url.query) options.named.push_back(option.first);
  options.full_indexes = given.text("indexes") == "full";
  options.attempts = static_cast<std::uint32_t>(given.integer("attempts"));
  options.time_zone = given.text("time_zone");
  (void)TimeZone::find_or_throw(options.time_zone);
  options.mode = context.mode;
  options.clock = context.clock;
  options.log = context.log;
}

}  // namespace waybill::backends
