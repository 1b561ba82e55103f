#pragma once
// What a starting relay must do so that it repeats no events of write-once relays that ran before it, or still run.
//
// A write-once relay delivers an event without claiming its row, notes the delivery in a delivery record, and updates
// the row later. Until then, the row looks undelivered to any relay that claims as usual. Two relays conflict ("are
// rivals") if their routes overlap, at least one is write-once, and they do not share one set of partitions.

#include "control/relay_registration.hpp"
#include "waybill/detail/periodic_task.hpp"
#include "waybill/store.hpp"

namespace waybill {

/// Ends the partition leases of listed relays that are known to be dead. Call it before RelayRegistration::sign(),
/// which removes dead relays from the list. After an error of the store, the leases are left to expire.
void free_partitions_of_dead_relays(IEventRepository& store, const LogSink& log);

/// Returns whether conflicting relays run, or have left delivery records. Call it after RelayRegistration::sign().
[[nodiscard]] bool needs_write_once_handover(IEventRepository& store, const RelayRegistration& relay);

/// Waits until the conflicting write-once relays have noticed this relay and have given up their leases. Then it
/// updates the rows of the events that are only in delivery records. Errors of the store are logged.
void await_write_once_handover(const Store& served, const RelayRegistration& relay, const StopFlag& stop,
                               const LogSink& log);

}  // namespace waybill
