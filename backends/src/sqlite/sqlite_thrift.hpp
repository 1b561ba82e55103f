#pragma once
// The writes and syncs that SqliteProfile::device does without. Each sync costs a disk one block at least.

#include <cstdint>
#include <optional>

#include "waybill/event.hpp"

namespace waybill::sqlite {

/// What one connection has put off.
struct Thrift {
  /// A claim that was handed out and not written: see ClaimRequest::probe.
  struct Probe {
    Token token;
    DeliveryState claimed;
  };
  std::optional<Probe> probe{};
  /// The newest event when a settlement was last left unsynced. The append of a newer one has synced it.
  std::int64_t unsynced_behind{0};
};

}  // namespace waybill::sqlite
