#pragma once
// Lets the core ask whether a store has postponed indexing new events by aggregate. A store may do so while few events
// are blocked behind earlier ones. This header is internal.

#include "waybill/detail/write_once_table.hpp"

namespace waybill::detail {

/// The write-once table of such a store implements this too.
class IDeferredIndex {
 public:
  virtual ~IDeferredIndex() = default;
  [[nodiscard]] virtual bool is_deferred() = 0;
};

/// Returns whether indexing is postponed, so that a query for one aggregate's unfinished events would read the whole
/// backlog.
[[nodiscard]] inline bool has_deferred_index(IEventRepository& store) {
  auto* index = dynamic_cast<IDeferredIndex*>(store.write_once_table());
  return index != nullptr && index->is_deferred();
}

}  // namespace waybill::detail
