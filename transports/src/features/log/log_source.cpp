// Creates a source that reads events from a database's log (binlog or WAL). It also has the operations that set such a
// source's position, and that read its dead rows again.

#include "core/internal/hash.hpp"
#include "core/internal/notes.hpp"
#include "core/internal/source_notes.hpp"
#include "core/internal/store_services.hpp"
#include "core/internal/wording.hpp"
#include "features/log/log_consumer.hpp"
#include "sources/log_rows.hpp"
#include "waybill/origin.hpp"
#include "waybill/rules.hpp"
#include "waybill/transports/store_origin.hpp"

namespace waybill {
namespace input {
namespace {

SourceDescriptor describe_log_source(std::shared_ptr<const IChangeLog> log) {
  const IChangeLog::Settings& settings = log->settings();
  SourceDescriptor kind{.name = settings.name,
                        .redacted_url = settings.shown,
                        .peer_description = "its database",
                        .max_batch_messages = settings.in_flight,
                        .hang_threshold = 2 * settings.timeout,
                        .position_waits_for_delivery = true,
                        .is_ready_only_at_end = true,
                        .read_message = read_row};
  kind.open_consumer = [log = std::move(log)](MessageSink& sink, const SourceContext& context, std::string origin,
                                              auto&& /*checkpoint*/, auto&& /*place_name*/) {
    const auto make = sink.is_durable() ? make_durable_consumer : make_straight_through_consumer;
    return make({log, sink, context, std::move(origin)});
  };
  // Events that became due while no source ran may have been cancelled meanwhile, so they wait until their rows are
  // checked.
  kind.prepare = [](MessageSink& sink) {
    DelayedEventSyncer(sink.undecorated_store(), sink.source()).postpone_imminent();
  };
  kind.receive_rows = [](brokers::IConsumer& consumer, Duration wait) {
    return static_cast<LogConsumer&>(consumer).receive_rows(wait);
  };
  kind.finish = [](brokers::IConsumer& consumer) { static_cast<LogConsumer&>(consumer).finish(); };
  kind.measured_lag = [](const brokers::IConsumer& consumer) {
    return static_cast<const LogConsumer&>(consumer).measured_lag();
  };
  kind.allows_delivery = [](const brokers::IConsumer& consumer) {
    return static_cast<const LogConsumer&>(consumer).allows_delivery();
  };
  return kind;
}

/// A row is found through its event, so it would stay for ever if the event left the store's table first.
void require_events_outlast_rows(IEventRepository& store, Duration delete_after) {
  if (!store.services().is_durable())
    throw ConfigError("delete_after: a store in memory forgets what it has delivered; write 0s, or use sqlite:FILE");
  const StoreRules rules = read_rules(store);
  for (const std::string name : {"archive-after", "purge-after"})
    if (const std::optional<Duration> age = parse_duration(rules.value(name)); age && *age <= delete_after)
      throw ConfigError("delete_after: the store's rule " + name + "=" + format_duration(*age) +
                        " removes each event before its row is due, so no row would be deleted; write a shorter "
                        "time, or change that rule with `waybill rules`");
}

/// Implements --adopt and --seek: starts a reader with that request, and saves the position at which it arrives.
void set_position(const IChangeLog& log, const SourceContext& context, bool adopts, const std::string& place) {
  const std::unique_ptr<IEventRepository> store = context.store.connect();
  // Only a store that survives a crash keeps the position itself.
  const bool is_durable = store->services().is_durable();
  const std::string& source = log.settings().name;
  LogFeed feed = new_reader_identity(*store, store_origin(*store));
  feed.adopts = adopts;
  feed.seek = place;
  const std::unique_ptr<ILogReader> reader = log.connect(is_durable ? PositionKeeper::caller : PositionKeeper::log);
  reader->introduce(feed);
  reader->start(read_source_place(*store, log_place_name(source)).checkpoint);
  // This read is only for the position at which the reader has started, and for its warnings and losses.
  const LogBatch first = reader->read(Duration{0}, 0);
  for (const std::string& warning : first.warnings) context.log(LogLevel::warning, warning);
  for (const std::string& reason : first.losses) {
    context.log(LogLevel::warning, loss_in_words(0, 0) + ": " + reason);
    record_loss(*store, source, std::nullopt, reason);
  }
  write_source_place(*store, log_place_name(source), {first.position});
  reader->confirm(first.position);
  (void)reader->sign_off(first.position, is_durable ? "" : first.position);
}

}  // namespace
}  // namespace input

Source log_source(std::shared_ptr<const IChangeLog> log, BrokerSourceOptions options) {
  const std::string origin = detail::hex_digits(detail::fnv1a(log->settings().shown));
  const Duration delete_after = log->settings().delete_after.value_or(Duration{0});
  const FixedFields fixed = log->settings().fixed_fields;
  Source open = input::make_source(input::describe_log_source(std::move(log)), std::move(options));
  const auto open_in_store = [origin, delete_after, open = std::move(open)](const SourceContext& context) {
    const std::unique_ptr<IEventRepository> store = context.store.connect();
    if (delete_after > Duration{0}) input::require_events_outlast_rows(*store, delete_after);
    // A store in memory gets its origin, the name by which receivers know it, from the URL. With a new origin at each
    // start, a receiver would take the repetitions after a crash for new events. kRefilled notes that the store is
    // filled anew at each start.
    if (!store->services().is_durable()) {
      notes::kOrigin.add(*store, origin);
      notes::kRefilled.add(*store, "yes");
    }
    return open(context);
  };
  return MappedSource{open_in_store, fixed};
}

void adopt_log(const IChangeLog& log, const SourceContext& context) { input::set_position(log, context, true, {}); }

void seek_log(const IChangeLog& log, const SourceContext& context, const std::string& place) {
  if (place.empty()) throw ConfigError("no place in the log is given");
  input::set_position(log, context, false, place);
}

RereadResult reread_rows(std::shared_ptr<const IChangeLog> log, const BrokerSourceOptions& options,
                         const SourceContext& context, const std::function<bool()>& goes_on) {
  return input::reread(input::describe_log_source(std::move(log)), options, context, goes_on);
}

}  // namespace waybill
