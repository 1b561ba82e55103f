#pragma once
// What `doctor` says of slots beyond what a source needs to run.

#include "postgres/log/replication_slot.hpp"

namespace waybill::postgres {

/// Tells how much log the slot holds, which other slots hold some without being read, and what would make the slot
/// outlast a failover. `has_outlasted` is that of LogPosition. Throws StorageError.
[[nodiscard]] std::vector<Finding> slot_advice(Connection& connection, ReplicationSlot& slot, bool has_outlasted);

/// Says that another program than a relay reads the slot. `stranger` is that of ReplicationSlot::State.
[[nodiscard]] Finding stranger_finding(const std::string& slot, const std::string& stranger);

}  // namespace waybill::postgres
