#pragma once
// The logic of a store's functions: which events a call selects, and what it does to them. A store reads rows, passes
// them to these functions and classes, and saves what they have changed. See docs/reference/extending.md.

#include <functional>
#include <memory>

#include "waybill/detail/byte_budget.hpp"
#include "waybill/event_repository.hpp"
#include "waybill/limits.hpp"

namespace waybill {

/// What IEventRepository::append() has to store and to answer.
struct AppendPlan {
  std::vector<Event> rows{};  ///< The new events, with their ids.
  std::int64_t last_id{0};    ///< Store it with the rows, so that the id of a purged event is not given again.
  std::vector<AppendResult> results{};
};

/// How plan_append() looks into the store, within the store's transaction.
struct AppendLookups {
  std::int64_t last_id{0};  ///< That of the previous plan, or 0 in a new store.
  std::function<std::optional<Event>(std::string_view event_no)> find{};
  std::function<bool(std::int64_t id)> has_id{};  ///< It is asked only for an event that brings its own id.
};

/// Checks a batch, finds its duplicates and conflicts, and gives its new events their ids. Throws InvalidEvent for an
/// event beyond the limits, and StorageError `invalid` for an id that another event has.
[[nodiscard]] AppendPlan plan_append(std::span<const NewEvent> events, Timestamp now, const AppendLookups& store,
                                     const Limits& limits = {});

[[nodiscard]] bool matches(const EventFilter& filter, const Event& event, Timestamp now);
/// Returns whether IEventRepository::remove() deletes the event, unless the request's limit is reached.
[[nodiscard]] bool matches(const PurgeRequest& request, const Event& event);

/// Collects the answer of IEventRepository::query(). It lives within that call, and borrows the filter.
class PageSelector {
 public:
  PageSelector(const EventFilter& filter, const Page& page, Timestamp now)
      : filter_(filter), page_(page), now_(now), budget_(page.max_bytes) {}

  /// Offer the events by rising id, or by falling id for Page::newest_first, until this returns false. A store that can
  /// seek begins behind Page::after_id, and one with an index leaves out events that can't match.
  [[nodiscard]] bool offer(const Event& event);
  [[nodiscard]] std::vector<Event> result() { return std::move(events_); }

 private:
  const EventFilter& filter_;
  Page page_;
  Timestamp now_;
  ByteBudget budget_;
  std::vector<Event> events_;
};

/// Decides which events IEventRepository::claim() takes. It lives within that call, and borrows the request.
///
/// It heeds the order of each aggregate, routes, partitions, the limits of destinations in trouble, the shares of
/// retries and scheduled events, and the bound on bytes. It stops asking for events once it has seen 500 that could go,
/// and enough among them to fill the claim, so the cost of a claim does not grow with the backlog behind those. Only
/// while a scheduled event among them is due does it need the rest.
class ClaimSelector {
 public:
  /// Calls `store.now()`. Throws StorageError `invalid` for a request without an owner, a limit or a lease.
  ClaimSelector(IEventRepository& store, const ClaimRequest& request);
  ~ClaimSelector();

  /// Returns the id at which to begin, which may lie behind a long backlog of other routes. Call it first, or not at
  /// all: a store that does not call it offers all its events.
  [[nodiscard]] std::int64_t first_id();
  /// Offer the events by rising id until this returns false. Those for which is_final() holds may be left out.
  [[nodiscard]] bool offer(const Event& event);
  /// Call it once after that. It returns the ids of the events to claim.
  [[nodiscard]] std::vector<std::int64_t> choose();
  /// Claims one of those events, in that order. Save it afterwards.
  void take(Event& event);
  [[nodiscard]] ClaimResult result();

 private:
  class Impl;
  std::unique_ptr<Impl> impl_;
};

/// Throws StorageError `invalid` for a command that does not end a claim. Call it before the first event is changed.
void require_sensible(std::span<const Settlement> settlements);

// Each of these three returns whether it has changed the event, which must then be saved.

/// Returns false if the token no longer holds the event: answer SettleStatus::fenced then, as for an event that is
/// gone.
[[nodiscard]] bool apply(Event& event, const Settlement& settlement, Timestamp now);
/// The same holds here.
[[nodiscard]] bool extend_lease(Event& event, const Token& token, Duration lease, Timestamp now);
/// Returns false if the event's state does not allow the change.
[[nodiscard]] bool apply(Event& event, const EventChange& change, Timestamp now);

}  // namespace waybill
