// Gives the messages that were kept as dead another chance to become events.

#include <thread>

#include "source/message_sink.hpp"
#include "source/unreadable.hpp"
#include "waybill/detail/periodic_task.hpp"

namespace waybill {
namespace {

constexpr std::size_t kMostNamed = 10;
constexpr std::size_t kMostParts = 1'000'000;

void cancel_parts(input::MessageSink& sink, const Event& first, EventFilter filter) {
  filter.aggregate_type = first.aggregate_type;
  filter.aggregate_id = first.aggregate_id;
  sink.retry([&] { static_cast<void>(sink.plain_store().cancel(filter, "the message was read again", kMostParts)); });
}

}  // namespace

RereadResult reread_messages(const BrokerSourceOptions& options, const SourceContext& context,
                             const std::function<bool()>& goes_on) {
  return input::reread(input::kind_of_broker(Url::parse(options.url)), options, context, goes_on);
}

RereadResult input::reread(const SourceKind& kind, const BrokerSourceOptions& options, const SourceContext& context,
                           const std::function<bool()>& goes_on) {
  input::MessageSink sink(kind, options, context, [&](const StorageError& error) {
    if (error.code() != ErrorCode::busy || (goes_on && !goes_on())) return false;
    std::this_thread::sleep_for(Backoff::kFirst);
    return true;
  });
  EventFilter dead;
  dead.statuses = {Status::failed};
  dead.dead = true;
  dead.event_type = input::kUnreadableType;
  RereadResult result;
  for (Page page{.limit = 100, .after_id = {}, .max_bytes = brokers::kMostReceived}; !goes_on || goes_on();) {
    const std::vector<Event> events = sink.plain_store().query(dead, page);
    if (events.empty()) break;
    page.after_id = events.back().id;
    for (const Event& event : events) {
      if (event.event_no != event.aggregate_id) continue;  // The event is a later part of a message.
      const std::optional<input::KeptMessage> kept = input::kept_message(event, sink.plain_store());
      if (kept && !kept->source.empty() && kept->source != sink.source()) continue;
      const std::string refusal = kept ? sink.take_again(kept->message, event.event_no) : "it is not kept whole";
      if (refusal.empty()) cancel_parts(sink, event, dead);
      if (!refusal.empty() && result.still_dead < kMostNamed)
        context.log(LogLevel::warning, event.event_no + " stays dead: " + refusal);
      ++(refusal.empty() ? result.read : result.still_dead);
    }
  }
  return result;
}

}  // namespace waybill
