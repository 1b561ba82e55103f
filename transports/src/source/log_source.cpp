// Makes a source of a database's log, and events of its rows.

#include <algorithm>
#include <array>

#include "source/log_consumer.hpp"
#include "waybill/detail/hash.hpp"
#include "waybill/detail/long_texts.hpp"
#include "waybill/detail/text.hpp"
#include "waybill/detail/wording.hpp"
#include "waybill/origin.hpp"

namespace waybill {
namespace {

template <class Value, std::size_t kCount>
using RowFields = std::array<std::pair<std::string_view, Value NewEvent::*>, kCount>;

constexpr RowFields<std::string, 6> kRowTexts{{{"event_no", &NewEvent::event_no},
                                               {"aggregate_type", &NewEvent::aggregate_type},
                                               {"aggregate_id", &NewEvent::aggregate_id},
                                               {"event_type", &NewEvent::event_type},
                                               {"event_source", &NewEvent::event_source},
                                               {"publish_channel", &NewEvent::publish_channel}}};
constexpr RowFields<std::optional<std::string>, 5> kRowOptionals{{{"topic", &NewEvent::topic},
                                                                  {"routing_key", &NewEvent::routing_key},
                                                                  {"event_headers", &NewEvent::event_headers},
                                                                  {"trace_id", &NewEvent::trace_id},
                                                                  {"remark", &NewEvent::remark}}};
constexpr RowFields<std::int32_t, 2> kRowNumbers{
    {{"event_version", &NewEvent::event_version}, {"max_retry_count", &NewEvent::max_retry_count}}};
constexpr RowFields<std::optional<Timestamp>, 2> kRowTimes{
    {{"create_time", &NewEvent::create_time}, {"next_retry_time", &NewEvent::next_retry_time}}};

input::MessageContent read_row(const brokers::Message& message, std::string_view /*spare_number*/,
                               const Limits& limits) {
  NewEvent event;
  std::string refusal;
  for (const auto& [name, text] : message.headers) {
    const auto set = [&, &name = name](const auto& fields, const auto& value_of) {
      const auto found = std::find_if(fields.begin(), fields.end(), [&](const auto& one) { return one.first == name; });
      if (found != fields.end()) event.*found->second = value_of();
      return found != fields.end();
    };
    const auto as_it_is = [&text = text] { return text; };
    const auto as_number = [&text = text] { return detail::parse_number<std::int32_t>(text).value_or(0); };
    const auto as_time = [&text = text] { return parse_time(text); };
    const bool is_field = set(kRowTexts, as_it_is) || set(kRowOptionals, as_it_is) || set(kRowNumbers, as_number) ||
                          set(kRowTimes, as_time);
    if (!is_field && name == LogRow::kFlaw) refusal = text;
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
