#pragma once
// What every store does with a request before it touches its data.

#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "core/internal/store_requests.hpp"
#include "waybill/event_repository.hpp"
#include "waybill/lifecycle.hpp"
#include "waybill/limits.hpp"
#include "waybill/new_event.hpp"

namespace waybill::backends {

/// Throws InvalidEvent unless both fit the inbox. A server may cut them silently, and then take another event for this
/// one.
void require_inbox_key(std::string_view consumer, std::string_view event_no);
/// Returns the events with the generator's ids, and may refer to `copies`. Call it once their aggregates are locked, or
/// another thread could commit a later id first. Throws InvalidEvent for an id below 1.
[[nodiscard]] std::span<const NewEvent> with_ids(std::span<const NewEvent> events, const IdGenerator& next_id,
                                                 std::vector<NewEvent>& copies);
/// Throws StorageError `invalid` for a caller's connection outside of a transaction, which `begin` would start.
[[noreturn]] void refuse_without_transaction(const char* doing, const char* begin);
/// No condition is set.
[[nodiscard]] bool is_about_all(const StatsRequest& request);
/// The statuses that can match, from the conditions that imply one.
[[nodiscard]] StatusSet possible_statuses(const EventFilter& filter);
/// Of the first events of each status the first of all, in the page's order.
void make_page(std::vector<Event>& events, const Page& page);
/// The filter, narrowed to what the command may change; nullopt: nothing can match.
[[nodiscard]] std::optional<EventFilter> narrowed(EventFilter filter, StatusSet from);

/// Returns whether no event that the filter allows is succeeded or cancelled.
[[nodiscard]] bool is_about_unsettled(const EventFilter& filter);

[[nodiscard]] constexpr const char* name_of(EventChange::Kind kind) noexcept {
  return kind == EventChange::Kind::requeue ? "requeue" : kind == EventChange::Kind::cancel ? "cancel" : "send";
}
/// Returns the command as whose events Table::to_change() is to choose them.
[[nodiscard]] constexpr Command command_like(EventChange::Kind kind) noexcept {
  return kind == EventChange::Kind::cancel ? Command::cancel : Command::requeue;
}

}  // namespace waybill::backends
