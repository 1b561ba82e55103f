// Makes a source of a database's log, and events of its rows.

#include <algorithm>

#include "source/log_consumer.hpp"
#include "waybill/detail/hash.hpp"
#include "waybill/detail/long_texts.hpp"
#include "waybill/detail/text.hpp"
#include "waybill/detail/wording.hpp"
#include "waybill/origin.hpp"

namespace waybill {
namespace {

input::MessageContent read_row(const brokers::Message& message, std::string_view /*spare_number*/,
                               const Limits& limits) {
  NewEvent event;
  std::string refusal;
  for (const auto& [key, text] : message.headers) {
    const std::string_view name = key;
    if (name == "event_no") event.event_no = text;
    if (name == "aggregate_type") event.aggregate_type = text;
    if (name == "aggregate_id") event.aggregate_id = text;
    if (name == "event_type") event.event_type = text;
    if (name == "event_source") event.event_source = text;
    if (name == "publish_channel") event.publish_channel = text;
    if (name == "topic") event.topic = text;
    if (name == "routing_key") event.routing_key = text;
    if (name == "event_headers") event.event_headers = text;
    if (name == "trace_id") event.trace_id = text;
    if (name == "remark") event.remark = text;
    if (name == "event_version") event.event_version = detail::parse_number<std::int32_t>(text).value_or(0);
    if (name == "max_retry_count") event.max_retry_count = detail::parse_number<std::int32_t>(text).value_or(0);
    if (name == "create_time") event.create_time = parse_time(text);
    if (name == "next_retry_time") event.next_retry_time = parse_time(text);
    if (name == LogRow::kFlaw) refusal = text;
  }
  event.event_payload = message.body;
  detail::shorten_long_texts(event);
  if (refusal.empty()) refusal = find_violation(event, limits).value_or(FieldError{}).message;
  if (!refusal.empty()) return {{}, "row " + shown_number(event.event_no) + ": " + refusal};
  input::MessageContent content;
  content.events.push_back({std::move(event)});
  return content;
}

input::SourceKind kind_of_log(std::shared_ptr<const IChangeLog> log) {
  const IChangeLog::Settings& settings = log->settings();
  input::SourceKind kind{.name = settings.name,
                         .shown = settings.shown,
                         .peer = "its database",
                         .in_flight = settings.in_flight,
                         .longest_call = 2 * settings.timeout,
                         .awaits_delivery = true,
                         .knows_end = true,
                         .read = read_row};
  kind.open = [log = std::move(log)](input::MessageSink& sink, const SourceContext& context, auto&&... /*unused*/) {
    return std::make_unique<input::LogConsumer>(log, sink, context);
  };
  kind.finish = [](brokers::IConsumer& consumer) { static_cast<input::LogConsumer&>(consumer).finish(); };
  return kind;
}

}  // namespace

Source log_source(std::shared_ptr<const IChangeLog> log, BrokerSourceOptions options) {
  const std::string origin = detail::hex_digits(detail::fnv1a(log->settings().shown));
  return
      [origin, open = input::source_of(kind_of_log(std::move(log)), std::move(options))](const SourceContext& context) {
        // With a new origin at each start, a receiver would take the repetitions after a crash for new events.
        const std::unique_ptr<IEventRepository> store = context.store.connect();
        if (dynamic_cast<IConsumingStore*>(store.get()) == nullptr) (void)store->replace_note(kOriginNote, "", origin);
        return open(context);
      };
}

RereadResult reread_rows(std::shared_ptr<const IChangeLog> log, const BrokerSourceOptions& options,
                         const SourceContext& context, const std::function<bool()>& goes_on) {
  return input::reread(kind_of_log(std::move(log)), options, context, goes_on);
}

}  // namespace waybill
