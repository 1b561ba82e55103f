#pragma once
// The URL options that all stores on a server have.

#include "common/times/time_zone.hpp"
#include "waybill/registry.hpp"
#include "waybill/text_file.hpp"

namespace waybill::remote {

inline constexpr OptionSpec kTableOption{
    "table", OptionType::text, "",
    "deliver from your own table: biz_message_event, domain_event_outbox, outbox, debezium, modulith, cap, "
    "masstransit, or that of [table] in --config"};
inline constexpr OptionSpec kMaxPayloadOption{"max_payload", OptionType::bytes, "1MiB", "largest event_payload",
                                              "1..1GiB"};
inline constexpr OptionSpec kAttemptsOption{"attempts", OptionType::integer, "10000",
                                            "failed deliveries remembered, for `show`; 0: none", "0..1000000"};
inline constexpr OptionSpec kExistingOption{
    "existing", OptionType::choice, "deliver",
    "first init of your own table without a status: deliver the rows that are there, or skip them", "deliver|skip"};

/// Returns the password in the URL or in its `password_file`. Throws ConfigError.
[[nodiscard]] inline std::optional<std::string> password_in(const Url& url, const Options& given) {
  if (!given.given("password_file")) return url.password;
  if (url.password) throw ConfigError("'" + url.redacted() + "': a password and a password_file; leave one out");
  const std::string& path = given.text("password_file");
  const std::string text = read_text_file(path, "password_file");
  if (text.empty()) throw ConfigError("password_file '" + path + "' is empty");
  return text.substr(0, text.find('\n'));
}

/// Reads the options above, and `timeout`, `indexes` and `time_zone`. Throws ConfigError.
template <class StoreOptions>
void read_shared_options(const Options& given, const OpenContext& context, StoreOptions& options) {
  options.timeout = given.duration("timeout");
  options.limits.max_payload_bytes = static_cast<std::size_t>(given.bytes("max_payload"));
  options.table = chosen_table(given.text("table"), context.table);
  if (options.table && given.text("existing") == "skip") options.table->skip_existing = true;
  options.full_indexes = given.text("indexes") == "full";
  options.attempts = static_cast<std::uint32_t>(given.integer("attempts"));
  options.time_zone = given.text("time_zone");
  (void)backends::TimeZone::named(options.time_zone);
  options.mode = context.mode;
  options.clock = context.clock;
  options.log = context.log;
}

}  // namespace waybill::remote
