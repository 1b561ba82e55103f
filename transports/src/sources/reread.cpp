// Implements the rereading of messages that a source has stored as dead events because they gave no valid event. Each
// is parsed again with the source's current options, and its event takes the place of the dead one.

#include <thread>

#include "core/internal/periodic_task.hpp"
#include "sources/log_rows.hpp"
#include "sources/message_sink.hpp"
#include "sources/unreadable.hpp"

namespace waybill {
namespace {

constexpr std::size_t kMaxLoggedFailures = 10;
constexpr std::size_t kMaxPartsPerMessage = 1'000'000;

/// Returns the dead events that hold the places of the message's refused records, in their order.
std::vector<Event> places_of_message(input::MessageSink& sink, const Event& first) {
  std::vector<Event> places{first};
  for (std::size_t record = 1;; ++record) {
    std::optional<Event> place =
        sink.undecorated_store().find(input::placeholder_for_record(first.event_no, record).event_no);
    if (!place) return places;
    if (is_dead(*place)) places.push_back(*std::move(place));
  }
}

/// Gives the events these places. Any beyond them are appended first, since the message is gone with its first place.
void store_in_places(input::MessageSink& sink, std::span<NewEvent> events, std::span<const Event> places) {
  const std::span<NewEvent> placed = events.first(std::min(events.size(), places.size()));
  for (std::size_t at = 0; at < placed.size(); ++at) placed[at].id = places[at].id;
  for (const NewEvent& event : events.subspan(placed.size()))
    sink.retry_store_call([&] { static_cast<void>(sink.undecorated_store().append_if_room({&event, 1})); });
  if (!placed.empty()) sink.retry_store_call([&] { sink.undecorated_store().services().replace_dead(placed); });
}

/// Cancels the dead events of a message that no event has replaced: its further parts, and the places that are left.
void cancel_rest_of_message(input::MessageSink& sink, std::span<const Event> places, const EventFilter& dead) {
  const auto cancel = [&](const EventFilter& filter) {
    sink.retry_store_call([&] {
      static_cast<void>(sink.undecorated_store().cancel(filter, "the message was read again", kMaxPartsPerMessage));
    });
  };
  EventFilter parts = dead;
  parts.aggregate_type = input::kDeadMessageAggregateType;
  parts.aggregate_id = places.front().event_no;
  cancel(parts);
  EventFilter one = dead;
  for (auto place = places.rbegin(); place != places.rend(); ++place) {
    one.event_no = place->event_no;
    cancel(one);
  }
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
  if (event.event_type != kUnreadableType || is_later_part || input::is_placeholder(event)) return std::nullopt;
  const std::optional<input::RestoredMessage> kept = input::restore_dead_message(event, sink.undecorated_store());
  if (!kept) return "it is not kept whole";
  if (!kept->source.empty() && kept->source != sink.source()) return std::nullopt;
  std::vector<NewEvent> replacements;
  if (std::string refusal = sink.reread_dead_message(kept->message, event, replacements); !refusal.empty())
    return refusal;
  const std::vector<Event> places = places_of_message(sink, event);
  try {
    store_in_places(sink, replacements, places);
  } catch (const StorageError& error) {
    if (error.code() != ErrorCode::invalid) throw;
    return error.what();
  }
  cancel_rest_of_message(sink, places, dead);
  return "";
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
