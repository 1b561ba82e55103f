#pragma once
// The store's side of a reconciliation: the events that should have arrived.

#include "reconcile/ways.hpp"
#include "waybill/detail/external_sort.hpp"
#include "waybill/reconcile.hpp"

namespace waybill::reconciling {

/// So many events are looked up or sent again in one statement.
inline constexpr std::size_t kEventsAtOnce = 500;

struct Expected {
  MissingEvent event{};
  /// It can't have arrived before this time. Its last delivery would not do, since it may have had earlier ones.
  Timestamp earliest{};
  Way way{};
  std::string topic{};

  /// The bytes are for an ExternalSort of this process. Those of an archived event sort first.
  [[nodiscard]] std::string packed() const;
  [[nodiscard]] static Expected unpacked(std::string_view bytes);
};

/// Adds each expected event under the number that an inbox would have. Returns how many events are undelivered.
[[nodiscard]] std::uint64_t read_expected(IEventRepository& store, const ReconcileRequest& request, Ways& ways,
                                          detail::ExternalSort& by_number);
/// Returns a time after which no purged event was delivered, if the store has a record of that.
[[nodiscard]] std::optional<Timestamp> purged_until(IEventRepository& store);

}  // namespace waybill::reconciling
