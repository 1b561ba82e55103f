#pragma once
// What a store and its claims share with RefusedRows (refused_rows.hpp).

#include <cstdint>
#include <unordered_set>
#include <vector>

#include "waybill/error.hpp"

namespace waybill::backends {

/// A key, a constraint, a trigger or a column's type has refused a row, and the transaction was rolled back.
class Refusal : public StorageError {
 public:
  using StorageError::StorageError;
};

struct PassedRows {
  std::unordered_set<std::int64_t> ids;  ///< Claims pass over these events, as over those of a route that is down.
  std::vector<std::int64_t> written;     ///< The last claim has changed these rows, or tried to.
};

}  // namespace waybill::backends
