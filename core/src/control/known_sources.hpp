#pragma once
// The store's memory of its sources, by which one that nobody reads is noticed.

#include "waybill/detail/relay_list.hpp"
#include "waybill/source_state.hpp"

namespace waybill {

[[nodiscard]] ListedSource listed(const SourceStatus& source, Timestamp now);

/// Records the sources that are reading. With `have_stopped` it records when they last did. Does nothing for an
/// account that may only append. Throws StorageError.
void remember_sources(IEventRepository& store, std::span<const SourceStatus> sources, bool have_stopped);
/// Works as the public read_sources(), with a list of relays that the caller has read.
[[nodiscard]] std::vector<SourceState> read_sources(IEventRepository& store, std::span<const ListedRelay> relays,
                                                    std::span<const std::string> expected);

}  // namespace waybill
