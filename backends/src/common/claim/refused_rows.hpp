#pragma once
// Keeps a row of biz_outbox_event that the database refuses to change from holding up the others.

#include <chrono>
#include <deque>
#include <set>

#include "common/open_store.hpp"
#include "waybill/detail/write_once_table.hpp"

namespace waybill::backends {

/// Runs a store's writes, and finds the row to blame when one is refused. Thread-confined.
///
/// A refusal may come at the COMMIT, or roll back more than its statement, so the search repeats whole transactions
/// with fewer rows. The row stays as it is, because the cause may concern every row and must then not end all events.
/// With order, its aggregate waits. A few such rows are tried again each second.
class RefusedRows {
 public:
  template <class Item>
  using Write = std::function<std::vector<SettleStatus>(std::span<const Item>)>;
  /// The dialect's operations, each of which has its own transaction.
  struct Writes {
    std::function<ClaimResult(const ClaimRequest&)> claim;
    std::function<ExchangeResult(std::span<const Settlement>, const ClaimRequest&)> exchange;
    Write<Settlement> settle;
  };

  /// An adopted table records a refusal in its delivery table (adopted_show.cpp). Of its refusals, only those at the
  /// COMMIT of a settlement are dealt with here.
  RefusedRows(OpenStore& store, bool is_adopted, LogSink log, Writes writes)
      : store_(store), is_adopted_(is_adopted), log_(std::move(log)), writes_(std::move(writes)) {}

  /// After a refusal the result is empty, and has `more` set.
  [[nodiscard]] ClaimResult claim(const ClaimRequest& request);
  [[nodiscard]] ExchangeResult exchange(std::span<const Settlement> settlements, const ClaimRequest& request);
  /// An event whose success is refused becomes dead, so that it is not sent again. Other refused outcomes are `fenced`.
  [[nodiscard]] std::vector<SettleStatus> settle(std::span<const Settlement> settlements);
  /// extend() and complete() answer `locked` for a refused row, so that the caller tries again later.
  [[nodiscard]] std::vector<SettleStatus> extend(std::span<const Token> tokens, const Write<Token>& write);
  [[nodiscard]] std::vector<SettleStatus> complete(std::span<const Completion> events, const Write<Completion>& write);
  /// Returns up to `limit` of the leases that `look` finds, without those whose rows are passed over.
  [[nodiscard]] std::vector<ExpiredLease> expired(std::size_t limit,
                                                  const std::function<std::vector<ExpiredLease>(std::size_t)>& look);
  /// Reports a row that was refused to any relay, as long as its status and version stay the same.
  [[nodiscard]] std::vector<Finding> findings();

 private:
  using Moment = std::chrono::steady_clock::time_point;

  /// Returns the database's reason if it refuses the work. Other errors are passed on.
  [[nodiscard]] std::optional<std::string> refusal_of(const std::function<void()>& work);
  template <class Item, class Refused>
  std::vector<SettleStatus> in_halves(std::span<const Item> items, const Write<Item>& write, Refused refused);
  [[nodiscard]] ClaimResult claim_listed(const ClaimRequest& request);
  [[nodiscard]] ClaimRequest begin_claim(ClaimRequest request);
  void end_claim(const ClaimRequest& request, ClaimResult& result);
  [[nodiscard]] SettleStatus give_up(const Settlement& settlement, const std::string& why);
  void release_some();
  void pass_over(std::int64_t id, const std::string& why);
  void tell(std::int64_t id, const std::string& why);

  OpenStore& store_;
  bool is_adopted_;
  LogSink log_;
  Writes writes_;
  std::size_t most_{SIZE_MAX};       ///< The size of a claim, which is halved while the row to blame is unknown.
  std::deque<std::int64_t> queue_;   ///< The rows that are passed over, in the order of their next tries.
  std::set<std::int64_t> released_;  ///< The rows that are being tried again.
  std::size_t next_release_{1};      ///< How many rows are tried next: twice as many while none is refused.
  Moment release_at_{};
  std::optional<std::int64_t> noted_;  ///< The row that findings() knows of.
  std::set<std::int64_t> logged_;
  Moment log_again_at_{};
};

}  // namespace waybill::backends
