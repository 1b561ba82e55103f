// The verb `waybill consume`, which copies a broker's messages or the rows in a database's log into the store, or
// passes them through the store's inbox. It also shows and changes the position in a log.
//
// Consuming itself is done by run_relay(), as a relay that has sources and no routes. The flags --forget, --remove,
// --position, --adopt, --seek and --reread each select a one-off action instead. A source is a database's log if its
// `change_log` is set, and otherwise a broker. Most actions loop over store_sessions(), which has one Session for each
// [[store]] of the configuration, or else just the command's own.

#include <unistd.h>

#include <CLI/CLI.hpp>
#include <atomic>
#include <cerrno>
#include <chrono>
#include <functional>
#include <mutex>
#include <nlohmann/json.hpp>
#include <system_error>

#include "config/arguments.hpp"
#include "config/source_list.hpp"
#include "config/store_list.hpp"
#include "config/warnings.hpp"
#include "core/internal/redaction.hpp"
#include "core/internal/source_notes.hpp"
#include "output/text.hpp"
#include "relay/relay_job.hpp"
#include "verb.hpp"
#include "waybill/codec.hpp"
#include "waybill/source_state.hpp"
#include "waybill/transports/stdout.hpp"

namespace waybill::cli {
namespace {

constexpr const char* kConsumeExamples =
    R"(A message is acknowledged after its events are committed, and an event that comes again is dropped. A message
that is a CloudEvent is stored as that event. With accept=any in the URL, every other message becomes one event; without
it, a message must be something that `put` takes. A message that yields no event is kept as a dead event of the type
waybill.unreadable, and --reread tries those again. Without --drain, `consume` waits out a broker or store outage.
With the URL of PostgreSQL, MySQL or MariaDB it reads an outbox table's new rows from the database's log. `waybill urls`
lists the options of the URLs. Without a URL it reads all [[source]] sections of --config at once.

Examples:
  waybill consume 'kafka://localhost:9092/orders?group=billing&accept=any' --store sqlite:events.db
  waybill consume 'amqp://localhost/?queue=orders&number={id}&type={body.kind}' --store sqlite:events.db --drain
  waybill consume 'mqtt://localhost/commands/%23?client_id=pump7&accept=any' --store sqlite:events.db
  waybill consume 'nats://localhost/orders.>' --store sqlite:events.db --inbox billing >> orders.ndjson
  waybill consume 'postgres://app@localhost/shop?table=debezium' --store sqlite:events.db)";

struct ConsumeArguments {
  RelayArguments relay{.verb = "consume"};
  BrokerSourceOptions source{};
  bool reread{false};
  bool remove{false};
  bool shows_position{false};
  bool adopts_log{false};
  std::string seek_position{};
  std::string source_to_forget{};

  [[nodiscard]] std::span<const std::string> urls() const { return {&source.url, source.url.empty() ? 0U : 1U}; }
  /// Returns how many flags were given that work on a log's position instead of reading the log.
  [[nodiscard]] int position_flag_count() const {
    return int{remove} + int{shows_position} + int{adopts_log} + int{!seek_position.empty()};
  }
};

/// Prints the events of --inbox. Thread-safe, since each source has a thread of its own.
class EventPrinter {
 public:
  /// Returns only when the reader has the lines, because the inbox then records the events as passed on.
  void print(std::span<const Event> events) {
    const std::lock_guard lock(printing_);
    for (const Event& event : events) print_json_line(to_cloudevent(event));
    finish_output();
    while (const int error = wait_until_output_is_taken(STDOUT_FILENO, std::chrono::milliseconds{500})) {
      if (error != EAGAIN)
        throw std::system_error(error, std::generic_category(), "could not write to standard output");
      if (Clock::now() >= deadline_.load()) throw TransportError("the reader of standard output is too slow");
    }
  }

  void stop_within(Duration time) { deadline_ = Clock::now() + time; }

 private:
  using Clock = std::chrono::steady_clock;

  std::mutex printing_;
  std::atomic<Clock::time_point> deadline_{Clock::time_point::max()};
};

/// Returns the sources of one store. The URL of the command line wins over those of the file.
std::vector<ResolvedSource> sources_of(const ConsumeArguments& arguments, const Session& store) {
  std::vector<ResolvedSource> sources =
      resolve_sources(store, arguments.urls(), arguments.source, [&](const auto& one) {
        if (!arguments.reread) (void)one.source();
      });
  if (sources.empty())
    throw ConfigError("there is no source: give the URL of a broker or a database, or [[source]] sections in --config");
  return sources;
}

/// Clears the position that the store keeps for a log. Returns false if there was none.
bool forget_log_position(IEventRepository& store, const std::string& source) {
  if (read_source_place(store, log_place_name(source)).checkpoint.empty()) return false;
  write_source_place(store, log_place_name(source), {});
  return true;
}

int remove_log_sources(const ConsumeArguments& arguments, const Session& session) {
  for (const Session& store : store_sessions(session))
    for (const ResolvedSource& source : sources_of(arguments, store)) {
      if (!source.change_log)
        throw ConfigError("--remove is for the log of a database; " + source.name + " is a broker");
      std::vector<std::string> removed = source.change_log->remove();
      if (!store.common.store.empty()) {
        const std::unique_ptr<IEventRepository> opened = store.open(OpenMode::read_write);
        if (forget_log_position(*opened, source.name)) removed.emplace_back("the position in the store");
        forget_source(*opened, source.name);
      }
      for (const std::string& what : removed) store.tell(store.common.log_prefix + source.name + ": removed " + what);
      if (removed.empty()) store.tell(store.common.log_prefix + source.name + ": there was nothing to remove");
    }
  return kDone;
}

int run_forget_source(const std::string& name, const Session& session) {
  const std::unique_ptr<IEventRepository> store = session.open(OpenMode::read_write);
  if (!forget_source(*store, name))
    throw ConfigError("the store remembers no source '" + redact_url(name) + "'; `waybill stats` has the names");
  session.tell("forgot the source " + name + "; its broker or database still keeps what it has not read");
  return kDone;
}

void print_position(const ResolvedSource& source, const Session& store, IEventRepository& opened) {
  auto facts = source.change_log->describe(read_source_place(opened, log_place_name(source.name)).checkpoint);
  facts.emplace(facts.begin(), "source", source.name);
  nlohmann::ordered_json object;
  Table table{{{"SOURCE", 0}, {source.name, 0}}};
  for (const auto& [name, text] : facts) {
    object[name] = text;
    if (name != "source") table.add({name, text});
  }
  store.common.json ? print_json_line(object.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace))
                    : table.print();
}

/// Shows the position of each log, after changing it if a flag asks for that.
int change_and_show_positions(const ConsumeArguments& arguments, const Session& session) {
  for (Session store : store_sessions(session)) {
    // Without a store, an empty one in memory stands in, so that only what the database itself keeps is used.
    if (store.common.store.empty()) store.common.store = "memory:";
    const OpenMode mode = arguments.shows_position ? OpenMode::read_only : OpenMode::read_write;
    const std::vector<ResolvedSource> sources = sources_of(arguments, store);
    for (const ResolvedSource& source : sources) {
      if (!source.change_log)
        throw ConfigError("only the log of a database has such a position; " + source.name + " is a broker");
      if (!arguments.seek_position.empty() && sources.size() > 1)
        throw ConfigError("--seek is for one source; give its URL");
      const SourceContext context{store.connector(mode), store.log()};
      if (arguments.adopts_log) adopt_log(*source.change_log, context);
      // --seek takes a time or a place in the log. Digits alone would pass as a time, but are more likely a mistyped
      // place, so they are left to the log's own parser.
      const bool is_time = arguments.seek_position.find_first_not_of("0123456789") != std::string::npos &&
                           check_time(arguments.seek_position).empty();
      if (!arguments.seek_position.empty())
        seek_log(*source.change_log, context,
                 is_time ? format_time(resolve_time(arguments.seek_position, SystemClock{}.now()))
                         : arguments.seek_position);
      print_position(source, store, *store.open(mode));
    }
  }
  return kDone;
}

/// Parses the messages again that were kept as dead events because they were unreadable. Returns the exit status.
int reread(const ConsumeArguments& arguments, const Session& session) {
  std::atomic<bool> stopped{false};
  const StopOnSignals signals{[&](int) { stopped = true; }};
  const std::unique_ptr<Observer> observer = session.observer();
  const auto exporting = observer->start_exporting({});
  const auto trace = [&](std::unique_ptr<IEventRepository> store) { return observer->trace_store(std::move(store)); };
  int status = kDone;
  for (const Session& store : store_sessions(session))
    for (const ResolvedSource& source : sources_of(arguments, store)) {
      const RereadResult result =
          source.reread({store.connector(OpenMode::read_write), store.log(), trace}, [&] { return !stopped; });
      store.tell(store.common.log_prefix + "read " + counted(result.read, "message") + " of " + source.name +
                 " again, still dead " + std::to_string(result.still_dead));
      if (result.still_dead > 0) status = kNotAccepted;
    }
  return status;
}

int consume(ConsumeArguments& arguments, Session& session) {
  if (!arguments.source_to_forget.empty()) return run_forget_source(arguments.source_to_forget, session);
  if (!arguments.source.inbox.empty()) {
    const auto printer = std::make_shared<EventPrinter>();
    arguments.source.on_new = std::bind_front(&EventPrinter::print, printer);
    arguments.relay.on_stop = std::bind_front(&EventPrinter::stop_within, printer);
  }
  const bool reads = arguments.position_flag_count() == 0;
  const bool needs_store = reads || arguments.adopts_log || !session.common.listed.empty();
  // A source that belongs to no [[store]] needs a single store, and store_url() throws if there are several.
  if (needs_store && (!arguments.source.url.empty() || !session.common.sources.empty())) (void)session.store_url();
  std::erase_if(session.common.listed, [](const ListedStore& store) { return store.sources.empty(); });
  for (const Session& store : store_sessions(session))
    for (const ResolvedSource& source : sources_of(arguments, store)) {
      warn_about_risky_url(store.log(), source.options.url);
      if (kWithChangeLog && source.change_log && reads && is_memory_store(store.common.store))
        throw ConfigError("nobody would deliver from memory:; run `waybill relay --from URL --store memory: --to …`");
    }
  if (arguments.reread && arguments.relay.check_only) throw ConfigError("--check and --reread can't be used together");
  if (arguments.position_flag_count() + int{arguments.reread || arguments.relay.check_only} > 1)
    throw ConfigError("--remove, --position, --adopt and --seek can't be used with each other, --check or --reread");
  if (kWithChangeLog && arguments.remove) return remove_log_sources(arguments, session);
  if (kWithChangeLog && !reads) return change_and_show_positions(arguments, session);
  if (arguments.reread) return reread(arguments, session);
  arguments.relay.service.maintenance.every = Duration{0};  // `consume` does not archive or purge.
  arguments.relay.sources = [&arguments](const Session& store) {
    return sources_to_run(store, arguments.urls(), arguments.source);
  };
  return run_relay(arguments.relay, session);
}

}  // namespace

Action define_consume(CLI::App& app, Session& session) {
  const auto options = std::make_shared<ConsumeArguments>();
  app.add_option("URL", options->source.url,
                 "a broker with its topic or queue, or a database; by default the [[source]]s of --config");
  app.add_option("--inbox", options->source.inbox,
                 "print each new event instead of storing it; the store keeps only the event numbers, in a list called "
                 "NAME, to drop repeats")
      ->type_name("NAME")
      ->check([](const std::string& name) -> std::string {
        return name.empty() || utf8_length(name).value_or(SIZE_MAX) > 64 ? "takes 1 to 64 characters" : "";
      });
  app.add_flag(
      "--drain", options->relay.drain,
      "exit once a broker has sent nothing for a second, a database's log is read to its end, or an error occurs");
  add_count(app, "--count", options->source.count,
            "end after the batch that brings the number of new events to N; 0: never");
  app.add_flag("--reread", options->reread,
               "only parse this source's unreadable messages (see below) again, with the options that the URL has now");
  ignore_global_settings(*app.add_option("--forget", options->source_to_forget,
                                         "only delete the store's record of a source that you no longer read, to end "
                                         "the warnings about it; `stats` shows the names")
                              ->type_name("NAME"));
  if constexpr (kWithChangeLog) {
    ignore_global_settings(*app.add_flag(
        "--remove", options->remove,
        "instead of reading a database's log, forget how far it was read, and drop PostgreSQL's replication slot"));
    ignore_global_settings(
        *app.add_flag("--position", options->shows_position, "only show how far the database's log has been read"));
    ignore_global_settings(*app.add_flag("--adopt", options->adopts_log,
                                         "only permit this store to read a database's log that was last read into "
                                         "another store, or from another server"));
    ignore_global_settings(*app.add_option("--seek", options->seek_position,
                                           "only set where the log is read next: GTIDs, FILE:OFFSET, an LSN, a time, "
                                           "end (new commits only) or table (first read the table's unfinished rows)")
                                ->type_name("PLACE"));
  }
  ignore_global_settings(*app.add_option("--listen", options->relay.listen, kListenHelp)->type_name("ADDRESS"));
  ignore_global_settings(*app.add_flag("--check", options->relay.check_only,
                                       "connect to the store and validate the sources' URLs, then exit; contacts no "
                                       "broker, takes no message, and changes no data"));
  session.add_otlp_option(app);
  app.footer(kConsumeExamples);
  return [options, &session] { return consume(*options, session); };
}

}  // namespace waybill::cli
