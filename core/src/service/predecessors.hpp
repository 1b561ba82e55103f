#pragma once
// What a relay must do about the write-once relays that were there before it, so that it repeats none of their events.

#include "control/relay_registration.hpp"
#include "waybill/detail/periodic_task.hpp"

namespace waybill {

/// Ends the leases on partitions of the listed relays that are known to be dead. Call it before the relay signs, which
/// removes those from the list. An error of the store leaves the leases to run out.
void free_partitions_of_dead_relays(IEventRepository& store, const LogSink& log);

/// Waits until the relay's rivals have seen it, and have given up their leases. Call it after the relay has signed.
/// Throws StorageError.
void await_rivals(IEventRepository& store, const RelayRegistration& relay, const StopFlag& stop, const LogSink& log);

}  // namespace waybill
