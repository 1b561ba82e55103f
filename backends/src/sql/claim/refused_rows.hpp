#pragma once
// Keeps a row of biz_outbox_event that the database refuses to change from holding up the others.

#include <chrono>
#include <deque>
#include <set>

#include "core/internal/write_once_table.hpp"
#include "sql/open_store.hpp"

namespace waybill::backends {

/// Runs a store's writes, and isolates the row to blame when the database refuses one. Thread-confined.
///
/// A relay updates many rows in one transaction. If a constraint or a trigger refuses one of them, the whole batch
/// fails, and repeating it would stop delivery for good. The error may come only at the COMMIT, or roll back more than
/// its statement, so this class repeats whole transactions with half as many rows until one row is left.
///
/// Claims then skip that row, and with ordering its aggregate waits. The row is not marked as dead, because the cause
/// may apply to every row and must not end all events; settle() has the one exception. Each second, some skipped rows
/// are tried again, so delivery resumes by itself once the cause is removed.
class RefusedRowHandler {
 public:
  template <class Item>
  using Write = std::function<std::vector<SettleStatus>(std::span<const Item>)>;
  /// The dialect's operations, each of which has its own transaction.
  struct WriteOperations {
    std::function<ClaimResult(const ClaimRequest&)> claim;
    std::function<ExchangeResult(std::span<const Settlement>, const ClaimRequest&)> exchange;
    Write<Settlement> settle;
  };

  /// An existing (adopted) table records a refusal in its delivery table instead (adopted_store.cpp). For such a table,
  /// this class handles only the refusals that come at the COMMIT of a settlement.
  RefusedRowHandler(OpenStore& store, bool is_adopted, LogSink log, WriteOperations writes)
      : store_(store), is_adopted_(is_adopted), log_(std::move(log)), writes_(std::move(writes)) {}

  /// After a refusal the result is empty, and has `more` set.
  [[nodiscard]] ClaimResult claim(const ClaimRequest& request);
  [[nodiscard]] ExchangeResult exchange(std::span<const Settlement> settlements, const ClaimRequest& request);
  /// An event whose success is refused becomes dead, so that it is not sent again. Other refused outcomes are `fenced`.
  [[nodiscard]] std::vector<SettleStatus> settle(std::span<const Settlement> settlements);
  /// Answers `locked` for a refused row, so that the caller tries again later.
  [[nodiscard]] std::vector<SettleStatus> extend(std::span<const Token> tokens, const Write<Token>& write);
  /// Answers `fenced` for a refused row, which stays pending.
  [[nodiscard]] std::vector<SettleStatus> complete(std::span<const Completion> events, const Write<Completion>& write);
  /// Returns up to `limit` of the expired leases that `find_expired` returns, leaving out those of skipped rows.
  [[nodiscard]] std::vector<ExpiredLease> list_expired_leases(
      std::size_t limit, const std::function<std::vector<ExpiredLease>(std::size_t)>& find_expired);
  /// Returns whether rows are refused. Only claims skip those, so a write-once relay would send them again and again.
  [[nodiscard]] bool has_refused_rows() const noexcept { return !retry_queue_.empty() || !retrying_ids_.empty(); }
  /// Reports a row that was refused to any relay, as long as its status and version stay the same.
  [[nodiscard]] std::vector<Finding> findings();

 private:
  using SteadyTime = std::chrono::steady_clock::time_point;

  /// Returns the database's reason if it refuses the work. Other errors are passed on.
  [[nodiscard]] std::optional<std::string> run_catching_refusal(const std::function<void()>& work);
  /// Writes all items, halving the batch after a refusal and doubling it after a success. `refused` supplies the status
  /// of an item that is refused on its own.
  template <class Item, class Refused>
  std::vector<SettleStatus> write_bisecting(std::span<const Item> items, const Write<Item>& write, Refused refused);
  [[nodiscard]] ClaimResult claim_listed(const ClaimRequest& request);
  [[nodiscard]] ClaimRequest begin_claim(ClaimRequest request);
  void end_claim(const ClaimRequest& request, ClaimResult& result);
  [[nodiscard]] SettleStatus handle_refused_settlement(const Settlement& settlement, const std::string& why);
  void release_for_retry();
  void skip_row(std::int64_t id, const std::string& why);
  void report_refusal(std::int64_t id, const std::string& why);

  OpenStore& store_;
  bool is_adopted_;
  LogSink log_;
  WriteOperations writes_;
  std::size_t claim_limit_{SIZE_MAX};     ///< The size of a claim, which is halved while the row to blame is unknown.
  std::deque<std::int64_t> retry_queue_;  ///< The skipped rows, in the order in which they will be tried again.
  std::set<std::int64_t> retrying_ids_;   ///< The rows that are being tried again.
  std::size_t next_retry_size_{1};        ///< How many rows are tried next: twice as many while none is refused.
  SteadyTime next_retry_at_{};
  /// The refused row that is recorded in the note for findings().
  std::optional<std::int64_t> id_in_note_;
  std::set<std::int64_t> logged_ids_;
  SteadyTime log_again_at_{};
};

}  // namespace waybill::backends
