#pragma once
// Lets the health verdict see whether retention works, at a cost that does not grow with the store.

#include <cstddef>

#include "waybill/store_care.hpp"

namespace waybill::detail {

/// The IStoreCare of an SQL store implements this too.
class IOverdueRows {
 public:
  virtual ~IOverdueRows() = default;
  /// Looks at about so many rows in each place where the oldest are, and counts those that archive() or purge() would
  /// take. It only reads. A table that is missing or forbidden has none. Throws StorageError.
  [[nodiscard]] virtual std::size_t sample_overdue(Removal removal, Timestamp before, std::size_t rows) = 0;
};

}  // namespace waybill::detail
