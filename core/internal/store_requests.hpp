#pragma once
// The parts of store_logic.hpp that the built-in stores use by themselves. This header is internal.

#include "waybill/store_logic.hpp"

namespace waybill {

/// Throws StorageError `invalid` for an owner of no or too many characters, a limit of 0 or no lease.
void require_sensible(const ClaimRequest& request);
/// Throws StorageError `invalid` for a limit of 0.
void require_sensible(const PublishedRequest& request);

/// Returns the id that an event gets if the store's highest so far was `last_id`.
[[nodiscard]] inline std::int64_t id_for(const NewEvent& event, std::int64_t last_id) {
  return event.id.value_or(std::min(last_id, std::int64_t{INT64_MAX - 1}) + 1);
}
/// Returns the row that an append makes of the event.
[[nodiscard]] inline Event new_row(const NewEvent& from, std::int64_t id, Timestamp now) {
  DeliveryState state;
  state.max_retry_count = from.max_retry_count;
  state.next_retry_time = from.next_retry_time;
  return {from, state, id, false, false, from.create_time.value_or(now), now};
}
[[noreturn]] void refuse_taken_id(const NewEvent& event);
/// What becomes of an appended event whose number is that of `stored`.
[[nodiscard]] AppendResult repetition_of(const Event& stored, const NewEvent& event);
[[nodiscard]] EventConflict conflict_of(std::string_view event_no, const AppendResult& result);
/// Returns the results of an append as a writer gets them. Throws EventConflict for the first that is one.
[[nodiscard]] std::vector<AppendResult> without_conflicts(std::span<const NewEvent> events,
                                                          std::vector<AppendResult> results);

/// Applies Command::claim. Returns false, and changes nothing, for an event that is not due or not waiting.
[[nodiscard]] bool claim_event(Event& event, const ClaimRequest& request, Timestamp now);
/// Returns the statuses of the events to which the change applies.
[[nodiscard]] StatusSet statuses_before(EventChange::Kind kind) noexcept;
[[nodiscard]] inline ExpiredLease expired_lease_of(const Event& event) {
  return {token_of(event),
          event.event_type,
          event.retry_count,
          event.max_retry_count,
          event.publish_channel,
          event.topic,
          event.lock_until ? std::nullopt : std::optional(event.update_time),
          event.next_retry_time && !event.fail_reason};
}

/// An event that the request's owner holds: published, maybe, but not settled yet.
void note_held(const PublishedRequest& request, std::string_view publish_channel,
               const std::optional<std::string>& topic, const Position& position, PublishedPage& page);
/// The next event in the order of publication.
void add_published(const PublishedRequest& request, Event event, PublishedPage& page);

}  // namespace waybill
