#pragma once
// Lets the health check sample for finished events that should have been archived or purged by now. The cost does not
// grow with the store.

#include <cstddef>

#include "waybill/store_care.hpp"

namespace waybill::detail {

/// The IStoreCare of an SQL store implements this too.
class IOverdueRows {
 public:
  virtual ~IOverdueRows() = default;
  /// Reads about `rows` rows in each place where the oldest events are, and counts those that archive() or purge()
  /// would take. It only reads. A table that is missing or forbidden counts as 0. Throws StorageError.
  [[nodiscard]] virtual std::size_t sample_overdue(Removal removal, Timestamp before, std::size_t rows) = 0;
};

}  // namespace waybill::detail
