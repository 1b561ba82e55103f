// Implements the rereading of messages that a source has stored as dead events because they gave no valid event. Each
// is parsed again with the source's current options.

#include <thread>

#include "source/log_rows.hpp"
#include "source/message_sink.hpp"
#include "source/unreadable.hpp"
#include "waybill/detail/periodic_task.hpp"

namespace waybill {
namespace {

constexpr std::size_t kMaxLoggedFailures = 10;
constexpr std::size_t kMaxPartsPerMessage = 1'000'000;

// Cancels the dead events that hold a message. The first part is cancelled by its number, because for a row of a log it
// is in that row's aggregate.
void cancel_dead_message_parts(input::MessageSink& sink, const Event& first, const EventFilter& dead) {
  EventFilter parts = dead;
  parts.aggregate_type = input::kDeadMessageAggregateType;
  parts.aggregate_id = first.event_no;
  EventFilter head = dead;
  head.event_no = first.event_no;
  for (const EventFilter& filter : {parts, head})
    sink.retry_store_call([&] {
      static_cast<void>(sink.undecorated_store().cancel(filter, "the message was read again", kMaxPartsPerMessage));
    });
}

/// Requeues the dead event of an oversized row if it fits the limit now, so that it keeps its place among the events.
/// Returns why it is still too large, or "".
std::string requeue_oversized_if_it_fits(input::MessageSink& sink, const Event& event, EventFilter dead) {
  if (event.event_payload.size() > sink.undecorated_store().store_traits().limits.max_payload_bytes)
    return *event.fail_reason;
  dead.event_no = event.event_no;
  sink.retry_store_call([&] { static_cast<void>(sink.undecorated_store().requeue(dead, 1)); });
  return {};
}

/// Returns why the message still gives no event, or "" on success. Returns nullopt if this dead event is not the first
/// part of a message of this source.
std::optional<std::string> reread_dead_event(input::MessageSink& sink, const Event& event, const EventFilter& dead) {
  if (input::is_dead_because_oversized(event, sink.source())) return requeue_oversized_if_it_fits(sink, event, dead);
  const bool is_later_part =
      event.aggregate_type == input::kDeadMessageAggregateType && event.event_no != event.aggregate_id;
  if (event.event_type != kUnreadableType || is_later_part) return std::nullopt;
  const std::optional<input::RestoredMessage> kept = input::restore_dead_message(event, sink.undecorated_store());
  if (!kept) return "it is not kept whole";
  if (!kept->source.empty() && kept->source != sink.source()) return std::nullopt;
  std::string refusal = sink.reread_dead_message(kept->message, event.event_no);
  if (refusal.empty()) cancel_dead_message_parts(sink, event, dead);
  return refusal;
}

}  // namespace

RereadResult reread_messages(const BrokerSourceOptions& options, const SourceContext& context,
                             const std::function<bool()>& goes_on) {
  return input::reread(input::describe_broker_source(Url::parse(options.url)), options, context, goes_on);
}

RereadResult input::reread(const SourceDescriptor& kind, const BrokerSourceOptions& options,
                           const SourceContext& context, const std::function<bool()>& goes_on) {
  input::MessageSink sink(kind, options, context, [&](const StorageError& error) {
    if (error.code() != ErrorCode::busy || (goes_on && !goes_on())) return false;
    std::this_thread::sleep_for(Backoff::kFirst);
    return true;
  });
  EventFilter dead;
  dead.statuses = {Status::failed};
  dead.dead = true;
  if (kind.receive_rows == nullptr) dead.event_type = kUnreadableType;
  RereadResult result;
  for (Page page{.limit = 100, .after_id = {}, .max_bytes = brokers::kMostReceived}; !goes_on || goes_on();) {
    const std::vector<Event> events = sink.undecorated_store().query(dead, page);
    if (events.empty()) break;
    page.after_id = events.back().id;
    for (const Event& event : events) {
      const std::optional<std::string> refusal = reread_dead_event(sink, event, dead);
      if (!refusal) continue;
      if (!refusal->empty() && result.still_dead < kMaxLoggedFailures)
        context.log(LogLevel::warning, event.event_no + " stays dead: " + *refusal);
      ++(refusal->empty() ? result.read : result.still_dead);
    }
  }
  return result;
}

}  // namespace waybill
