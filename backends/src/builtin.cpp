#include "waybill/backends/builtin.hpp"

#include <array>
#include <map>
#include <mutex>

#include "components.hpp"
#include "core/internal/notes.hpp"
#include "memory/memory_repository.hpp"
#include "sql/shared_options.hpp"

namespace waybill {
namespace {

constexpr std::array<OptionSpec, 5> kMemoryOptions{{
    backends::kPresetOption,
    {"max_payload", OptionType::bytes, "1MiB",
     "the largest payload of one event; waybill refuses to store a larger one", "1.."},
    {"max_events", OptionType::integer, "0", "the most events that may be waiting or in delivery; 0: no limit", "0.."},
    {"on_full", OptionType::choice, "reject",
     "when max_events is reached: refuse new events, or delete the oldest events, which `waybill stats` counts as "
     "dropped",
     "reject|drop_oldest"},
    {"drop_order", OptionType::text, "",
     "with drop_oldest: topic patterns in the order in which their events are dropped, such as debug.*,*,alarm.*"},
}};

/// A store in memory needs no `init`, so the first opening with a preset records it. A later one undoes no change.
void record_memory_rules(IEventRepository& store, const Url& url, OpenMode mode) {
  RuleValues rules;
  for (const char* name : {"preset", "max_events", "on_full", "drop_order"})
    if (const std::string* value = url.option(name)) rules.emplace(name, *value);
  if (!rules.contains("preset") && !rules.contains("drop_order")) return;
  // As on SQLite, such a URL asks for drops even after the store has got another preset.
  if (Options(url, kMemoryOptions).text("preset") == "device") rules.emplace("on_full", "drop_oldest");
  if (mode == OpenMode::create || !notes::kRules.exists(store)) change_rules(store, rules);
}

/// The named databases of one registry. They live as long as it does (and its copies). Thread-safe.
class NamedDatabases {
 public:
  std::shared_ptr<MemoryDatabase> open(const Url& url, const OpenContext& context) {
    if (url.has_authority)
      throw ConfigError("store '" + redacted_with_unknown(url, {}) +
                        "': memory: takes no host, write memory: or memory:NAME");
    MemoryOptions wanted = read(url, context);
    if (url.path.empty()) return make_memory_database(std::move(wanted));
    const std::lock_guard lock(mutex_);
    const auto [entry, created] = databases_.try_emplace(url.path);
    Named& named = entry->second;
    if (created) {
      named.options = wanted;
      named.database = make_memory_database(std::move(wanted));
    } else if (!url.query.empty() && !same(named.options, wanted)) {
      throw ConfigError("store '" + url.redacted() + "': memory:" + url.path +
                        " is there already with other options; leave them out or repeat the first ones");
    }
    return named.database;
  }

 private:
  struct Named {
    MemoryOptions options;
    std::shared_ptr<MemoryDatabase> database;
  };

  [[nodiscard]] static MemoryOptions read(const Url& url, const OpenContext& context) {
    const Options given(url, kMemoryOptions);
    MemoryOptions options;
    options.clock = context.clock;
    options.limits.max_payload_bytes = static_cast<std::size_t>(given.bytes("max_payload"));
    options.max_events = static_cast<std::size_t>(given.integer("max_events"));
    options.drop_oldest = given.text("on_full") == "drop_oldest";
    return options;
  }

  [[nodiscard]] static bool same(const MemoryOptions& a, const MemoryOptions& b) {
    return a.limits.max_payload_bytes == b.limits.max_payload_bytes && a.max_events == b.max_events &&
           a.drop_oldest == b.drop_oldest;
  }

  std::mutex mutex_;
  std::map<std::string, Named> databases_;
};

}  // namespace

void register_builtin_backends(BackendRegistry& registry) {
  const auto databases = std::make_shared<NamedDatabases>();
  registry.add("memory",
               {[databases](const Url& url, const OpenContext& context) {
                  auto store = in_memory::connect(databases->open(url, context), context.log);
                  record_memory_rules(*store, url, context.mode);
                  return store;
                },
                "memory:[NAME]", "a store in this process's memory, shared by all code that opens the same NAME",
                kMemoryOptions});
  backends::Components components{registry};
  backends::waybill_backends_components(components);
}

}  // namespace waybill
