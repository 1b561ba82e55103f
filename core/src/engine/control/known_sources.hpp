#pragma once
// Records and reads the sources (broker topics, queues and database logs) that feed a store.
// The store remembers which sources have been read into it. The list of running relays alone could not show that a
// source has lost its last reader.

#include "core/internal/relay_list.hpp"
#include "waybill/source_state.hpp"

namespace waybill {

/// Returns the source's status in the form that the list of relays stores.
[[nodiscard]] ListedSource to_listed_source(const SourceStatus& source, Timestamp now);

/// Records the sources that are being read. With `have_stopped`, it records that their reading ends now. It does
/// nothing for a database user who may only append. Throws StorageError.
void record_known_sources(IEventRepository& store, std::span<const SourceStatus> sources, bool have_stopped);
/// Works as the public read_sources(), with a list of relays that the caller has read.
[[nodiscard]] std::vector<SourceState> read_sources(IEventRepository& store, std::span<const ListedRelay> relays,
                                                    std::span<const std::string> expected);

}  // namespace waybill
