#pragma once
// The advice of `waybill doctor` about replication slots, beyond what a source requires to run.

#include "features/log/postgres/replication_slot.hpp"

namespace waybill::postgres {

/// Tells how much log the slot holds, which other slots hold log without being read, and what would make the slot
/// survive a failover. `has_slot_survived_restart` is LogPosition::has_slot_survived_restart. Throws StorageError.
[[nodiscard]] std::vector<Finding> slot_advice(Connection& connection, ReplicationSlot& slot,
                                               bool has_slot_survived_restart);

/// Reports that a program other than a relay reads the slot. `foreign_holder` comes from ReplicationSlot::State.
[[nodiscard]] Finding foreign_holder_finding(const std::string& slot, const std::string& foreign_holder);

}  // namespace waybill::postgres
