// `waybill archive` and `waybill purge`: finished events leave the main table in bounded batches, by their age or by
// their aggregate.

#include <unistd.h>

#include <CLI/CLI.hpp>
#include <cstdint>
#include <cstdio>
#include <nlohmann/json.hpp>
#include <stdexcept>
#include <thread>

#include "config/arguments.hpp"
#include "core/internal/removal_rules.hpp"
#include "core/internal/store_services.hpp"
#include "features/subscriptions/report.hpp"
#include "output/json_text.hpp"
#include "output/text.hpp"
#include "session.hpp"
#include "verb.hpp"
#include "waybill/admin.hpp"

namespace waybill::cli {
namespace {

constexpr const char* kArchiveExamples =
    R"(Succeeded and cancelled events last changed before the time given move to the archive table. `show` still finds
them, and no new event can take their event numbers.

Examples:
  waybill archive --store sqlite:events.db --older-than 7d
  waybill archive --store sqlite:events.db --before 2026-11-01T00:00:00Z --batch 500 --pause 50ms)";

constexpr const char* kPurgeExamples =
    R"(Succeeded and cancelled events last changed before the time given are removed for good, archived or not.
Unfinished and failed events are never removed. A purged event's number is free again: a new event with that number is
stored and delivered.

With --aggregate, all events of one aggregate are erased whatever their age, with their attempts, deliveries and the
recorded answers. Relays can go on running. It refuses if any of the events is still owed, unless told --unfinished.

Examples:
  waybill purge --store sqlite:events.db --aggregate USER/ada
  waybill purge --store sqlite:events.db --older-than 30d --dry-run
  waybill purge --store sqlite:events.db --older-than 30d
  waybill purge --store sqlite:events.db --before 2026-11-01T00:00:00Z)";

struct MaintenanceVerbOptions {
  Duration older_than{0};
  std::string before;
  std::size_t batch_size{1000};
  Duration pause_between_batches{0};
  bool older_than_given{false};
  bool dry_run{false};
  std::string aggregate;
  bool unfinished{false};
};

struct MaintenanceVerb {
  const char* verb;
  const char* past_participle;
  Removal removal;
  std::size_t (IEventRepository::*remove_batch)(Timestamp before, std::size_t limit);
};

constexpr MaintenanceVerb kArchive{"archive", "archived", Removal::archive, &IEventRepository::archive};
constexpr MaintenanceVerb kPurge{"purge", "purged", Removal::purge, &IEventRepository::purge};

int print_dry_run_count(const MaintenanceVerb& upkeep, IEventRepository& store, Timestamp before,
                        const Session& session) {
  const std::size_t count = store.services().count_due(upkeep.removal, before, SIZE_MAX);
  if (session.common.json)
    print_line(object_text({{upkeep.past_participle, count}, {"before", before}, {"dry_run", true}}));
  else
    print_line(counted(count, "event") + " would be " + upkeep.past_participle + ", finished before " +
               format_short(before) + " UTC");
  return kDone;
}

/// Returns the store's rule, as in `purge-after=7d`, if it would keep events that have finished before that time.
std::string conflicting_retention_rule(const MaintenanceVerb& upkeep, Timestamp before, IEventRepository& store) {
  const std::string name = std::string{upkeep.verb} + "-after";
  const std::string age = read_removal_rules(store).value(name);
  const bool keeps = !age.empty() && store.now() - before < parse_duration(age).value_or(Duration::max());
  return keeps ? name + "=" + age : "";
}

int run(const MaintenanceVerb& upkeep, const MaintenanceVerbOptions& options, const Session& session) {
  if (options.older_than_given == !options.before.empty())
    throw ConfigError(std::string{"give the age of the events to "} + upkeep.verb +
                      " with either --older-than DURATION, such as 7d, or --before TIME");
  const auto repository = session.open(options.dry_run ? OpenMode::read_only : OpenMode::read_write);
  const std::string text = options.before.empty() ? format_duration(options.older_than) : options.before;
  const Timestamp before = resolve_time(text, repository->now());
  // An age that the operator gives is deliberate, as when the disk is full, so it overrides the store's current
  // retention rule. If the rule changes during the run and conflicts with that age, the run stops.
  const std::string overridden = conflicting_retention_rule(upkeep, before, *repository);
  if (!overridden.empty())
    session.log()(LogLevel::warning, "with " + text + ", events are " + upkeep.past_participle +
                                         " that the store's rule " + overridden + " would keep");
  if (options.dry_run) return print_dry_run_count(upkeep, *repository, before, session);
  const std::optional<std::size_t> expired = expire_deliveries(*repository);
  const bool progress = ::isatty(STDERR_FILENO) == 1 && !session.common.quiet;
  std::size_t total = 0;
  const auto step = [&] {
    if (const std::string rule = conflicting_retention_rule(upkeep, before, *repository);
        !rule.empty() && rule != overridden)
      throw std::runtime_error("stopped with " + counted(total, "event") + " " + upkeep.past_participle +
                               ", because the store's rule has changed to " + rule);
    return ((*repository).*upkeep.remove_batch)(before, options.batch_size);
  };
  while (const std::size_t count = step()) {
    total += count;
    if (progress) std::fprintf(stderr, "\r%s: %zu %s\x1b[K\r", upkeep.verb, total, upkeep.past_participle);
    if (options.pause_between_batches > Duration{0})
      std::this_thread::sleep_for(options.pause_between_batches);  // leaves room for the relays
  }
  const std::string answer =
      object_text({{upkeep.past_participle, total}, {"before", before}, {"expired", expired, expired.has_value()}});
  std::string line = counted(total, "event") + " " + upkeep.past_participle;
  if (expired > 0U)
    line += ", " + std::to_string(*expired) + (expired == 1U ? " delivery" : " deliveries") + " expired";
  print_line(session.common.json ? answer : line);
  return kDone;
}

#ifdef WAYBILL_WITH_RECONCILE
int erase_aggregate(const MaintenanceVerbOptions& options, const Session& session) {
  const auto store = session.open(options.dry_run ? OpenMode::read_only : OpenMode::read_write);
  const EventFilter named = make_search(*store, {{"aggregate", options.aggregate}}, {.flags = true}).filter;
  if (!named.aggregate_id) throw ConfigError("--aggregate: write TYPE/ID, as in USER/ada");
  const AggregatePurgeResult result =
      purge_aggregate(*store, {*named.aggregate_type, *named.aggregate_id, options.unfinished, options.dry_run});
  if (result.owed > 0 && !options.unfinished)
    throw std::runtime_error("nothing was purged: routes or subscriptions are still owed " +
                             counted(result.owed, "event") + " of this aggregate; --unfinished purges those too");
  if (session.common.json) {
    print_json_line(json_text({{"purged", result.purged},
                               {"unfinished", result.owed},
                               {"left", result.left},
                               {"copies", result.copies},
                               {"dry_run", options.dry_run}}));
  } else {
    print_line(counted(result.purged, "event") + (options.dry_run ? " would be purged" : " purged") +
               (result.owed > 0 ? ", " + std::to_string(result.owed) + " of them unfinished" : ""));
    if (!result.copies.empty()) print_line("Copies may remain in:");
    for (const std::string& place : result.copies) print_line("  " + place);
  }
  if (result.left == 0) return kDone;
  throw std::runtime_error(counted(result.left, "event") +
                           " could not be purged: a relay is still sending, a foreign key protects the row, it is "
                           "marked as deleted but unfinished, or your own table has no integer key; try again, or "
                           "delete the rows yourself");
}
#endif

Action define_maintenance_verb(CLI::App& app, Session& session, const MaintenanceVerb& upkeep, const char* examples) {
  const auto options = std::make_shared<MaintenanceVerbOptions>();
  CLI::Option* older_than =
      add_duration(app, "--older-than", options->older_than,
                   "take finished events last changed longer ago than this; give either this flag or --before")
          ->default_str("");
  add_time(app, "--before", options->before,
           "take finished events last changed before this time; give either this flag or --older-than");
  add_count(app, "--batch", options->batch_size, "events in one transaction", {1, 100000});
  add_duration(app, "--pause", options->pause_between_batches, "wait between two transactions",
               {Duration{0}, std::chrono::hours{1}});
  app.add_flag("--dry-run", options->dry_run, "only count the events; change nothing");
#ifdef WAYBILL_WITH_RECONCILE
  if (upkeep.removal == Removal::purge) {
    CLI::Option* aggregate =
        app.add_option("--aggregate", options->aggregate, "erase all events of this aggregate, whatever their age")
            ->type_name("TYPE/ID")
            ->excludes(older_than, "--before", "--batch", "--pause");
    app.add_flag("--unfinished", options->unfinished, "with --aggregate: also erase the events that are still owed")
        ->needs(aggregate);
  }
#endif
  app.footer(examples);
  return [options, older_than, &session, &upkeep] {
#ifdef WAYBILL_WITH_RECONCILE
    if (!options->aggregate.empty()) return erase_aggregate(*options, session);
#endif
    options->older_than_given = older_than->count() > 0;
    return run(upkeep, *options, session);
  };
}

}  // namespace

Action define_archive(CLI::App& app, Session& session) {
  return define_maintenance_verb(app, session, kArchive, kArchiveExamples);
}

Action define_purge(CLI::App& app, Session& session) {
  return define_maintenance_verb(app, session, kPurge, kPurgeExamples);
}

}  // namespace waybill::cli
