#pragma once
// What a relay does, each in transactions of its own. The requests were checked.

#include "common/clock_watch.hpp"
#include "common/store_times.hpp"
#include "sqlite/sqlite_store.hpp"

namespace waybill::sqlite {

[[nodiscard]] std::vector<AppendResult> append_events(Store& store, backends::Batch batch);
[[nodiscard]] std::size_t room_for_events(Store& store, std::size_t payload_bytes);
[[nodiscard]] ClaimResult claim_events(Store& store, const ClaimRequest& request);
[[nodiscard]] std::vector<SettleStatus> settle_events(Store& store, std::span<const Settlement> settlements);
[[nodiscard]] ExchangeResult exchange_events(Store& store, std::span<const Settlement> settlements,
                                             const ClaimRequest& request);
[[nodiscard]] std::vector<SettleStatus> extend_leases(Store& store, std::span<const Token> tokens, Duration lease);
[[nodiscard]] std::unique_ptr<backends::WaitRows> waits_of(Store& store);
/// `mode`: in which the store was opened.
[[nodiscard]] std::unique_ptr<backends::StoreTimes> times_of(Store& store, OpenMode mode);

}  // namespace waybill::sqlite
