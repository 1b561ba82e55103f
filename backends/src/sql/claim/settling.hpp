#pragma once
// The code that all SQL stores share to record how deliveries ended (to "settle" or acknowledge them).
//
// Settlements with the same outcome are written with one UPDATE. An event whose lease was lost must be reported as
// fenced, but the UPDATE only returns a count of rows. So if the count is short, the transaction is rolled back and
// repeated with one statement for each event.

#include <algorithm>
#include <cstdint>
#include <span>
#include <tuple>
#include <vector>

#include "sql/statements.hpp"
#include "waybill/event_repository.hpp"
#include "waybill/lifecycle.hpp"

namespace waybill::backends {

/// The history of attempts is trimmed at most once in so many new attempts.
inline constexpr std::int64_t kAttemptsBetweenTrims = 100;

/// One statement for many settlements is faster, but its row count does not tell which of them were fenced.
enum class Batching { together, one_by_one };

/// Thrown when a statement for many settlements changed too few rows. It never reaches the store's caller.
struct SomeSettlementsFenced {};

/// Calls `transaction` with Batching::together. If that throws SomeSettlementsFenced and so rolls back, repeats it row
/// by row.
template <class Transaction>
auto settle_with_fallback(Transaction transaction) {
  try {
    return transaction(Batching::together);
  } catch (const SomeSettlementsFenced&) {
    return transaction(Batching::one_by_one);
  }
}

/// Returns whether the row of such an outcome gets the settlement's `next_retry_time`.
[[nodiscard]] constexpr bool has_due_time(Command outcome) noexcept {
  return outcome != Command::succeed && outcome != Command::reject;
}

/// Returns what a failure costs the event in attempts, if the settlement specifies that.
[[nodiscard]] inline std::optional<AttemptCharge> attempt_charge_of(const Settlement& one) noexcept {
  return one.command == Command::fail ? one.charge : std::nullopt;
}

/// Settlements with equal keys differ in nothing but the event, so one statement can record them.
[[nodiscard]] inline auto statement_key(const Settlement& one) {
  return std::tuple(one.command, has_due_time(one.command) ? one.next_retry_time : std::nullopt,
                    is_failure(one.command) ? std::string_view(one.reason) : std::string_view{}, one.cancel_if_dead,
                    std::string_view(one.token.owner), one.token.version, attempt_charge_of(one));
}

using SettlementPointers = std::span<const Settlement* const>;

/// Records the settlements, and returns a status for each. `order` points to the elements of `settlements`, in the
/// order in which they are to be written. Neighbours there with the same statement_key() form a run, whose length is at
/// most `longest` of its first settlement. `record` writes one run, and returns false if it did not change every row. A
/// run of one is then `fenced`, and a longer one throws SomeSettlementsFenced.
template <class Longest, class Record>
std::vector<SettleStatus> settle_in_runs(std::span<const Settlement> settlements, SettlementPointers order,
                                         Batching batching, Longest longest, Record record) {
  std::vector<SettleStatus> statuses(settlements.size(), SettleStatus::applied);
  for (std::size_t count = 0; !order.empty(); order = order.subspan(count)) {
    const Settlement& first = *order.front();
    const std::size_t most = batching == Batching::together ? std::min(longest(first), order.size()) : 1;
    for (count = 1; count < most && statement_key(*order[count]) == statement_key(first);) ++count;
    if (record(order.first(count))) continue;
    if (count > 1) throw SomeSettlementsFenced{};
    statuses[static_cast<std::size_t>(&first - settlements.data())] = SettleStatus::fenced;
  }
  return statuses;
}

[[nodiscard]] inline std::vector<const Settlement*> pointers_to_settlements(std::span<const Settlement> settlements) {
  std::vector<const Settlement*> addresses;
  addresses.reserve(settlements.size());
  for (const Settlement& one : settlements) addresses.push_back(&one);
  return addresses;
}

[[nodiscard]] inline std::int64_t event_id_of_settlement(const Settlement* one) noexcept { return one->token.id; }

/// Returns the dialect's statement for an outcome, whose name is `settle_` and that of the command.
[[nodiscard]] inline std::string_view settle_statement_sql(const Statements& statements, const Settlement& one) {
  return statements.text(attempt_charge_of(one) ? "settle_fail_charged"
                                                : "settle_" + std::string(to_string(one.command)));
}

}  // namespace waybill::backends
