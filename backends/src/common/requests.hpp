#pragma once
// What every store does with a request before it touches its data.

#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "waybill/event_repository.hpp"
#include "waybill/lifecycle.hpp"
#include "waybill/limits.hpp"
#include "waybill/new_event.hpp"

namespace waybill::backends {

/// Throws StorageError `invalid` for an owner of no or too many characters, a limit of 0 or no lease.
void require_sensible(const ClaimRequest& request);
/// Throws StorageError `invalid` for a command that does not end a claim.
void require_sensible(std::span<const Settlement> settlements);
/// Throws StorageError `invalid` for a limit of 0.
void require_sensible(const PublishedRequest& request);
/// Throws InvalidEvent unless both fit the inbox. A server may cut them silently, and then take another event for this
/// one.
void require_inbox_key(std::string_view consumer, std::string_view event_no);
/// Checks the events for an outbox, and returns them with the generator's ids. The result may refer to `copies`.
[[nodiscard]] std::span<const NewEvent> prepared(std::span<const NewEvent> events, const Limits& limits,
                                                 const IdGenerator& next_id, std::vector<NewEvent>& copies);
[[noreturn]] void refuse_taken_id(const NewEvent& event);
/// Throws StorageError `invalid` for a caller's connection outside of a transaction, which `begin` would start.
[[noreturn]] void refuse_without_transaction(const char* doing, const char* begin);
/// What becomes of an appended event whose number is that of `stored`.
[[nodiscard]] AppendResult repetition_of(const Event& stored, const NewEvent& event);
/// No condition is set.
[[nodiscard]] bool is_about_all(const StatsRequest& request);
/// An event that the request's owner holds: published, maybe, but not settled yet.
void note_held(const PublishedRequest& request, std::string_view publish_channel,
               const std::optional<std::string>& topic, const Position& position, PublishedPage& page);
/// The next event in the order of publication.
void add_published(const PublishedRequest& request, Event event, PublishedPage& page);
/// The statuses that can match, from the conditions that imply one.
[[nodiscard]] StatusSet possible_statuses(const EventFilter& filter);
/// Of the first events of each status the first of all, in the page's order.
void make_page(std::vector<Event>& events, const Page& page);
/// The filter, narrowed to what the command may change; nullopt: nothing can match.
[[nodiscard]] std::optional<EventFilter> narrowed(EventFilter filter, StatusSet from);

/// Returns whether no event that the filter allows is succeeded or cancelled.
[[nodiscard]] bool is_about_unsettled(const EventFilter& filter);

/// An operator changes events in one of these ways.
enum class Change { requeue, cancel, reschedule, set_due_time };
struct ChangeInput {
  std::string_view reason{};  ///< For `cancel`.
  Timestamp due{};            ///< For `set_due_time`.
};
[[nodiscard]] constexpr const char* name_of(Change change) noexcept {
  return change == Change::requeue ? "requeue" : change == Change::cancel ? "cancel" : "send";
}
/// Returns the command as whose events Table::to_change() is to choose them.
[[nodiscard]] constexpr Command command_like(Change change) noexcept {
  return change == Change::cancel ? Command::cancel : Command::requeue;
}
inline constexpr StatusSet kReschedulable{Status::pending, Status::failed, Status::succeeded, Status::cancelled};

}  // namespace waybill::backends
