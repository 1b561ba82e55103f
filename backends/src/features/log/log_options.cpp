// Parses the options in the URL of a source that follows a database's log (the WAL or the binlog), and opens the source
// that a URL names.

#include "features/log/log_options.hpp"

#include <algorithm>
#include <array>

#include "core/internal/hash.hpp"
#include "core/internal/text.hpp"
#include "waybill/backends/log.hpp"

namespace waybill {
namespace logs {
namespace {

/// PostgreSQL allows 63 characters, and a second slot has the name with a suffix.
constexpr std::size_t kMaxSlotNameLength = 56;
constexpr std::string_view kSlotCharacters = "abcdefghijklmnopqrstuvwxyz0123456789_";

constexpr std::array<OptionSpec, 12> kLogOptions{{
    {"table", OptionType::text, "",
     "the outbox table: biz_outbox_event, or a layout such as debezium; by default the table that [source.table] in "
     "--config describes"},
    {"tables", OptionType::text, "",
     "follow all tables that match this pattern, such as outbox_* or shop_*.outbox, all with the same column layout"},
    {"other_tables", OptionType::text, "",
     "tables whose rows are no events although they match `tables`, as names or patterns with commas between them"},
    {"own_tables", OptionType::text, "",
     "like other_tables, for tables whose rows are all events; needed only when the source asks about a table"},
    {"new_rows_of", OptionType::text, "",
     "like own_tables, but the rows that such a table has when the source begins to follow it are not sent"},
    {"slot", OptionType::text, "",
     "the name under which waybill saves how far it has read the log; on PostgreSQL also the replication slot's name; "
     "default: waybill_DATABASE_TABLE"},
    {"existing", OptionType::choice, "deliver",
     "at the first start: deliver the unfinished rows that the table already has, or skip them", "deliver|skip"},
    {"order", OptionType::text, "",
     "the column by which rows are sorted when they are read from the table; default: the mapping's `order`"},
    {"in_flight", OptionType::integer, "1000", "the most rows that are stored in one transaction", "1..10000"},
    {"buffer", OptionType::bytes, "8MiB",
     "with --store memory:, how much memory undelivered events may use; while it is full, no more of the log is read",
     "64KiB..1GiB"},
    {"position_file", OptionType::text, "",
     "file that keeps how far the log has been read, instead of the table waybill_log_position"},
    {"delete_after", OptionType::text, "never",
     "how long after its delivery a row is deleted; with --store memory:, the only delay allowed is 0s"},
}};

bool has_option(std::span<const OptionSpec> specs, std::string_view name) {
  return std::any_of(specs.begin(), specs.end(), [&](const OptionSpec& one) { return one.name == name; });
}

TableModel own_table_model() {
  TableModel model;
  model.table = "biz_outbox_event";
  for (const char* name :
       {"id", "event_no", "aggregate_type", "aggregate_id", "event_type", "event_version", "event_source",
        "publish_channel", "topic", "routing_key", "event_payload", "event_headers", "publish_status",
        "max_retry_count", "next_retry_time", "trace_id", "remark", "deleted", "create_time"})
    model.columns.emplace(name, name);
  model.status = known_table("biz_message_event")->status;
  return model;
}

std::optional<Duration> parse_delete_after(const std::string& text) {
  const std::optional<Duration> age = parse_duration(text);
  if (!age && text != "never") throw ConfigError("delete_after: '" + text + "' is no duration; write 0s, 1d or never");
  return age;
}

std::string database_in(const Url& url) {
  const std::string* option = url.option("dbname");
  return option != nullptr ? *option : std::string(detail::trim(url.path, "/"));
}

/// Returns waybill_DATABASE[_SCHEMA]_TABLE. If that is too long or has characters that a slot's name can't have, it is
/// cut and cleaned, and ends in a hash of the whole name, so that different names stay apart.
std::string default_slot(const Url& url, const TableModel& model, const std::string& pattern) {
  const std::string* schema = url.option("schema");
  const std::string whole = "waybill_" + database_in(url) + (schema != nullptr ? "_" + *schema : "") + "_" +
                            (!pattern.empty()      ? pattern
                             : model.table.empty() ? model.layout
                                                   : model.table);
  std::string slot = detail::folded(whole);
  const auto is_foreign = [](char c) { return kSlotCharacters.find(c) == std::string_view::npos; };
  if (slot.size() <= kMaxSlotNameLength && std::none_of(slot.begin(), slot.end(), is_foreign)) return slot;
  std::replace_if(slot.begin(), slot.end(), is_foreign, '_');
  return slot.substr(0, kMaxSlotNameLength - 9) + "_" + detail::hex_digits(detail::fnv1a(whole)).substr(8);
}

}  // namespace

std::vector<OptionSpec> log_option_specs(std::span<const OptionSpec> own, std::span<const OptionSpec> store) {
  std::vector<OptionSpec> specs(kLogOptions.begin(), kLogOptions.end());
  specs.insert(specs.end(), own.begin(), own.end());
  for (const OptionSpec& one : store)
    if (!has_option(specs, one.name) && one.name != "max_payload" && one.name != "indexes" && one.name != "attempts" &&
        one.name != "payload" && one.name != "convert")
      specs.push_back(one);
  return specs;
}

LogOptions read_log_options(const std::string& kind, const Url& url, const OpenContext& context,
                            std::span<const OptionSpec> specs, std::span<const OptionSpec> store) {
  LogOptions options{Options(url, specs), url};
  const Options& given = options.url_options;
  std::erase_if(options.store_url.query, [&](const auto& one) { return !has_option(store, one.first); });
  options.model = chosen_table(given.text("table"), context.table, given.text("layout")).value_or(own_table_model());
  if (given.given("order")) options.model.order = given.text("order");
  options.reads_existing_rows = given.text("existing") != "skip" && !options.model.skip_existing;
  options.database = database_in(url);
  options.address = url.host + ':' + std::to_string(url.port.value_or(0));
  for (const char* name : {"host", "port", "socket"})
    if (const std::string* value = url.option(name)) options.address += ' ' + *value;
  options.slot = given.given("slot") ? given.text("slot") : default_slot(url, options.model, given.text("tables"));
  const std::string& slot = options.slot;
  if (slot.empty() || slot.size() > kMaxSlotNameLength || slot.find_first_not_of(kSlotCharacters) != std::string::npos)
    throw ConfigError("slot: '" + slot + "' can't be a slot's name; it has 1 to 56 lower-case letters, digits and '_'");
  const std::string* publication = url.option("publication");
  options.publication = publication != nullptr ? *publication : slot;
  options.settings = {.name = kind + ":" + slot,
                      .shown = url.redacted(),
                      .in_flight = static_cast<std::size_t>(given.integer("in_flight")),
                      .buffer = static_cast<std::size_t>(given.bytes("buffer")),
                      .timeout = given.duration("timeout"),
                      .delete_after = parse_delete_after(given.text("delete_after")),
                      .fixed_fields = fixed_fields(options.model)};
  return options;
}

}  // namespace logs

FactoryRegistry<IChangeLog> builtin_logs() {
  FactoryRegistry<IChangeLog> registry("log");
#ifdef WAYBILL_WITH_MYSQL
  for (const char* scheme : {"mysql", "mariadb"}) registry.add(scheme, logs::mysql_log(scheme));
#endif
#ifdef WAYBILL_WITH_POSTGRES
  for (const char* scheme : {"postgres", "postgresql"}) registry.add(scheme, logs::postgres_log(scheme));
#endif
  return registry;
}

std::shared_ptr<const IChangeLog> open_log(std::string_view url, const std::optional<TableModel>& table) {
  OpenContext context;
  context.table = table;
  return builtin_logs().open(url, context);
}

}  // namespace waybill
