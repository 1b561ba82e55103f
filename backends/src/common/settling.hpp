#pragma once
// The parts of recording outcomes that all SQL stores share.

#include <cstdint>

namespace waybill::backends {

/// The history of attempts is trimmed at most once in so many new attempts.
inline constexpr std::int64_t kTrimEvery = 100;

/// One statement for many settlements is faster, but its row count does not tell which of them were fenced.
enum class Batching { together, one_by_one };

/// Thrown when a statement for many settlements changed too few rows. It never reaches the store's caller.
struct SomeFenced {};

/// Calls `transaction` with Batching::together. If that throws SomeFenced and so rolls back, repeats it row by row.
template <class Transaction>
auto settle_with_fallback(Transaction transaction) {
  try {
    return transaction(Batching::together);
  } catch (const SomeFenced&) {
    return transaction(Batching::one_by_one);
  }
}

}  // namespace waybill::backends
