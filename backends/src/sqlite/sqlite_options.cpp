// `sqlite:PATH?options`.

#include <array>

#include "common/text_lists.hpp"
#include "components.hpp"
#include "core/internal/text.hpp"
#include "sql/shared_options.hpp"
#include "sqlite/space/sqlite_drop_order.hpp"
#include "waybill/backends/sqlite.hpp"

namespace waybill {
namespace {

constexpr std::array<OptionSpec, 18> kSqliteOptions{{
    backends::kPresetOption,
    {"profile", OptionType::choice, "standard",
     "device: write fewer bytes, sync less often and use less memory, for flash storage; give it to `waybill init` too",
     "standard|device"},
    {"synchronous", OptionType::choice, "full",
     "full: a commit survives a power cut; normal: a power cut may lose the latest commits", "full|normal"},
    {"busy_timeout", OptionType::duration, "5s", "how long a write waits for another process's lock; 0: not at all",
     "0ms..10m"},
    backends::kMaxPayloadOption,
    {"max_events", OptionType::integer, "0", "limit on the number of unfinished events; 0: no limit", "0.."},
    {"max_bytes", OptionType::bytes, "0",
     "limit on the size of the file and its WAL together, at least 1MiB; 0: no limit", "0.."},
    {"on_full", OptionType::choice, "reject",
     "when max_events or max_bytes is reached: refuse new events, or delete the oldest events, which `waybill stats` "
     "counts as dropped",
     "reject|drop_oldest"},
    {"drop_order", OptionType::text, "",
     "with drop_oldest: topic patterns in the order in which their events are dropped, such as debug.*,*,alarm.*; a "
     "lone * stands for all other events; without it, those are dropped last"},
    {"reserve", OptionType::bytes, "32MiB",
     "the most disk space to set aside in the file PATH-reserve, so that events can still be delivered and deleted on "
     "a full disk; 0: none",
     "0.."},
    {"recover", OptionType::choice, "none",
     "what to do with a damaged file, which is kept as PATH.corrupt-N. salvage: rebuild the store from what is "
     "readable; quarantine: start an empty store, without your own tables; verify: as quarantine, and check the whole "
     "file at every open",
     "none|salvage|quarantine|verify"},
    {"indexes", OptionType::choice, "lean",
     "init: lean creates the indexes that delivery needs; full adds indexes for searching big tables", "lean|full"},
    backends::kTableOption,
    backends::kLayoutOption,
    {"attempts", OptionType::integer, "10000",
     "how many failed delivery attempts, of all events together, the store keeps in the history that `waybill show` "
     "prints; 0: none, which is the default with max_bytes or profile=device",
     "0..1000000"},
    {"checkpoint_pages", OptionType::integer, "1000", "WAL pages (of 4 KiB) after which a checkpoint runs",
     "100..1000000"},
    backends::kExistingOption,
    {"time_zone", OptionType::text, "",
     "time zone of an existing table's times that name no zone, such as Asia/Shanghai or +08:00; default: UTC"},
}};

constexpr std::uint64_t kSmallestBound = 1U << 20;

}  // namespace

std::span<const OptionSpec> sqlite_option_specs() noexcept { return kSqliteOptions; }

SqliteOptions sqlite_options(const Url& url, const OpenContext& context) {
  const Options given(url, kSqliteOptions);  // first, so that no message shows the value of an unknown option
  if (!url.host.empty() || !url.user.empty() || url.port)
    throw ConfigError("'" + url.redacted() +
                      "': sqlite takes a path, not a host; write sqlite:orders.db or sqlite:///var/orders.db");
  if (url.path.empty()) throw ConfigError("'" + url.redacted() + "': the path is missing; write sqlite:orders.db");
  SqliteOptions options;
  options.path = url.path;
  options.durability = given.text("synchronous") == "full" ? Durability::full : Durability::normal;
  options.busy_timeout = given.duration("busy_timeout");
  options.max_events = static_cast<std::uint64_t>(given.integer("max_events"));
  options.max_bytes = given.bytes("max_bytes");
  if (options.max_bytes != 0 && options.max_bytes < kSmallestBound)
    throw ConfigError("'" + url.redacted() + "': max_bytes is below 1MiB; an empty file with its WAL needs that much");
  options.on_full = given.text("on_full") == "reject" ? OnFull::reject : OnFull::drop_oldest;
  for (const std::string& pattern : backends::split_at(given.text("drop_order"), ","))
    options.drop_order.push_back(RoutePattern::parse(detail::trim(pattern)));
  // The preset has these two, and they are needed before it is stored: to check `drop_order`, and for a new file.
  const bool is_device = given.text("preset") == "device";
  if (is_device && !given.given("on_full")) options.on_full = OnFull::drop_oldest;
  if (is_device && !given.given("profile")) options.profile = SqliteProfile::device;
  (void)sqlite::DropOrder::of(options);
  options.reserve = given.bytes("reserve");
  options.salvage = given.text("recover") == "salvage";
  options.trusts_clean_stop = context.trusts_clean_stop && !options.salvage;  // Who names it wants the check.
  options.verify = given.text("recover") == "verify";
  options.quarantine = options.verify || given.text("recover") == "quarantine";
  if (given.text("profile") == "device") options.profile = SqliteProfile::device;
  options.checkpoint_pages = static_cast<std::uint32_t>(given.integer("checkpoint_pages"));
  backends::read_shared_options(url, given, context, options);
  if ((options.max_bytes != 0 || options.profile == SqliteProfile::device) && !given.given("attempts"))
    options.attempts = 0;
  return options;
}

extern "C" void waybill_component_sqlite(backends::Components& components) {
  components.registry.add(
      "sqlite", {[](const Url& url, const OpenContext& context) { return open_sqlite(sqlite_options(url, context)); },
                 "sqlite:PATH", "a file on this machine, shared by any number of processes", sqlite_option_specs()});
}

}  // namespace waybill
