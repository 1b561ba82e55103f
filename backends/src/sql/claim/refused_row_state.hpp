#pragma once
// The types through which a store's claims and RefusedRowHandler (refused_rows.hpp) tell each other about rows that the
// database refuses to update, for example because of a constraint or trigger that the application has added.

#include <cstdint>
#include <unordered_set>
#include <vector>

#include "waybill/error.hpp"

namespace waybill::backends {

/// A key, a constraint, a trigger or a column's type has refused a row, and the transaction was rolled back.
class RowRefusedError : public StorageError {
 public:
  using StorageError::StorageError;
};

/// The state that RefusedRowHandler shares with the claims of one store.
struct RefusedRowState {
  /// The events that claims must skip, because updating their rows has failed.
  std::unordered_set<std::int64_t> skipped_ids;
  /// The rows that the last claim updated or tried to update: the suspects if it fails.
  std::vector<std::int64_t> last_claim_written_ids;
};

}  // namespace waybill::backends
