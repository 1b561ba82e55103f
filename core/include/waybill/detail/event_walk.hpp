#pragma once
// A full scan of a SQL store's events, which reconcile() needs to compare them with a receiver. This header is
// internal.

#include <functional>
#include <span>

#include "waybill/event_filter.hpp"

namespace waybill::detail {

/// Reads what IEventQueries::query() leaves out too: the archive, and the rows of an existing table that have no id.
/// A store's IStoreCare may implement it, with the same thread rule and errors.
class IEventWalk {
 public:
  using Visitor = std::function<void(std::span<Event>)>;

  virtual ~IEventWalk() = default;
  /// Passes to `visit` the events that match the filter's texts, times and retry count, in no order. Each has its
  /// delivery state and the texts of an EventSummary. An event that is archived meanwhile may come twice. The visitor
  /// must not use the store.
  virtual void walk(const EventFilter& filter, const Visitor& visit) = 0;
  /// Returns the earliest time at which an event of the archive was finished.
  [[nodiscard]] virtual std::optional<Timestamp> oldest_archived() = 0;
};

}  // namespace waybill::detail
