#pragma once
// A store may put off indexing new events by aggregate while few of them are held up. This header is internal.

#include "waybill/detail/write_once_table.hpp"

namespace waybill::detail {

/// The write-once table of such a store implements this too.
class IDeferredIndex {
 public:
  virtual ~IDeferredIndex() = default;
  [[nodiscard]] virtual bool is_deferred() = 0;
};

/// Returns whether a query for the unfinished events of one aggregate would read the whole backlog for that reason.
[[nodiscard]] inline bool has_deferred_index(IEventRepository& store) {
  auto* index = dynamic_cast<IDeferredIndex*>(store.write_once_table());
  return index != nullptr && index->is_deferred();
}

}  // namespace waybill::detail
