#pragma once
// Reads the events that should have arrived at a receiver (the "other side"), so that a reconciliation can look for
// them there. They may not fit into memory, so they are passed on through an external sort.

#include "core/internal/external_sort.hpp"
#include "features/reconcile/ways.hpp"
#include "waybill/reconcile.hpp"

namespace waybill::reconciling {

/// One statement looks up, or sends again, at most this many events.
inline constexpr std::size_t kMaxEventsPerStatement = 500;

/// An event that the other side should have.
struct ExpectedEvent {
  MissingEvent event{};
  /// The event can't have arrived before this time. The time of its last delivery would not do, since it may have had
  /// earlier ones.
  Timestamp earliest_arrival{};
  DeliveryPath path{};
  std::string topic{};

  /// Serializes the event for an ExternalSort within this process. Archived events sort first.
  [[nodiscard]] std::string serialized() const;
  [[nodiscard]] static ExpectedEvent deserialized(std::string_view bytes);
};

/// Adds each expected event under the number that an inbox would have. Returns how many events are undelivered.
[[nodiscard]] std::uint64_t read_expected_events(IEventRepository& store, const ReconcileRequest& request,
                                                 DeliveryPaths& paths, detail::ExternalSort& by_number);
/// Returns a time after which no purged event was delivered, if the store has a record of that.
[[nodiscard]] std::optional<Timestamp> purged_until(IEventRepository& store);

}  // namespace waybill::reconciling
