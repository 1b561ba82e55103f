#pragma once
// The store connection of a write-once relay, which updates each event's row only once, after the delivery.

#include "core/internal/store_services.hpp"
#include "engine/relay/running.hpp"
#include "engine/write_once/shared.hpp"
#include "waybill/forwarding_repository.hpp"

namespace waybill::write_once {

/// A decorator of one store connection that implements write-once delivery. Thread-confined; the connections of one
/// relay coordinate through WriteOnce::Shared.
///
/// An ordinary ("usual") claim writes each row twice: once to claim it and once to record the outcome. This class
/// answers claim() with new events that it has only read, and writes each row once, after the delivery has succeeded.
/// What keeps other relays away from those events is the relay's lease on their partitions. The Relay above this class
/// only has to call claim_slow_events() when deliveries take long.
///
/// Only the common case takes the short path. Retries, delayed events, rows that need repair, and events that stand
/// behind very many blocked ones are left to the store's own claim. If an event fails or takes long, its row is claimed
/// at that point and is then settled like any other, so the rules for attempts and dead events exist only once.
///
/// Delivery stays at least once: until a success is in its row, a crash repeats the event.
class Connection final : public ForwardingRepository {
 public:
  Connection(std::unique_ptr<IEventRepository> store, WriteOnce mode)
      : ForwardingRepository(std::move(store)), write_once_(std::move(mode)) {}

  ClaimResult claim(const ClaimRequest& request) override;
  ExchangeResult exchange(std::span<const Settlement> settlements, const ClaimRequest& request) override;
  std::vector<SettleStatus> settle(std::span<const Settlement> settlements) override;
  std::vector<SettleStatus> extend(std::span<const Token> tokens, Duration lease) override;
  void claim_slow_events() override;
  PublishedPage published(const PublishedRequest& request) override;
  [[nodiscard]] const WriteOnce* write_once() const override { return &write_once_; }

 private:
  /// The settlements of one call, grouped by what has to be done for them. The numbers are their indexes in the call.
  struct SettlementGroups {
    /// Successes of events whose rows were never claimed, ordered by the time of their choice and then by id.
    std::vector<std::pair<Completion, std::size_t>> delivered{};
    /// Failures and postponements of unclaimed events. Their rows must be claimed before they can be settled.
    std::vector<std::size_t> unclaimed_failures{};
    /// Settlements that the store handles itself, mostly because their rows are claimed already.
    std::vector<std::size_t> via_store{};
    /// The ids of events that were reported as cancelled too late, but turn out never to have been sent.
    std::vector<std::int64_t> never_sent_ids{};
  };

  /// Locks the state that the relay's connections share: `*shared_` and `active_work_`.
  [[nodiscard]] std::unique_lock<std::mutex> lock() const { return std::unique_lock(shared_->mutex); }
  void release_down_route_partitions();
  [[nodiscard]] InFlightEvent* find_in_flight(const Token& token) const;
  [[nodiscard]] bool has_write_once_event(std::span<const Settlement> settlements) const;
  [[nodiscard]] bool is_store_claim_safe(const ClaimRequest& request) const;
  [[nodiscard]] bool must_claim_rows(Timestamp time) const;
  std::optional<ExchangeResult> exchange_via_store(std::span<const Settlement> settlements, ClaimRequest request);
  [[nodiscard]] std::map<std::int64_t, Completion> delivered_and_locked() const;
  void finish_delivered(const std::map<std::int64_t, Completion>& delivered, ClaimResult& claimed);
  ClaimResult claim_in_held_partitions(ClaimRequest request);
  ClaimResult claim_retries_and_delayed(ClaimRequest request);
  ClaimResult choose_new_events(const ClaimRequest& request, Partitions listed, bool& has_read_store);
  void claim_rows_of_chosen_events(const ClaimRequest& request, ClaimResult& result);
  ClaimResult claim_rows_by_id(std::vector<std::int64_t> ids, const std::string& owner);
  void remember_claimed(const ClaimResult& result, Timestamp time);

  void claim_in_flight_rows(Duration least_age);
  void inspect_unclaimed_rows(std::span<const std::int64_t> ids);
  void report_cancelled_in_flight();
  void yield_partitions();

  SettlementGroups group_settlements(std::span<const Settlement> settlements);
  void write_delivered(std::span<const Settlement> settlements, const SettlementGroups& groups);
  std::vector<SettleStatus> settle_via_store(std::span<const Settlement> settlements, const SettlementGroups& groups);
  void claim_rows_of_failed_events(std::span<const Settlement> settlements, SettlementGroups& groups);
  void log_rows_changed_by_others(std::size_t events) const;
  /// Remembers the result for settle() to return, and ends the event's flight unless its row is locked. The caller must
  /// hold the mutex.
  void record_settle_result(const Settlement& settlement, SettleStatus status);

  /// An event that has been in flight (handed out, but not settled) for this long gets its row claimed. After
  /// kMaxWaitInWindow the relay releases the events whose delivery has not begun. This value is a little below that,
  /// because the relay measures the wait with its stopwatch, and the store's clock may be slightly behind.
  static constexpr Duration kSlowDeliveryAge = kMaxWaitInWindow - std::chrono::milliseconds{200};
  /// Reading an event does not show whether its row is locked. With this many outcomes that wait for locks, the relay
  /// uses usual claims, which pass over locked rows. That bounds its memory, and what a crash repeats.
  static constexpr std::ptrdiff_t kMaxLockedRows = 1000;

  const WriteOnce write_once_;
  WriteOnce::Shared* const shared_{&write_once_.shared()};
  IWriteOnceTable& table_{*inner_->services().write_once_table()};
  UnrecordedWork& active_work_{shared_->active_work};
  /// The results of settlements that settle() has not returned yet, by event id. If settle() throws halfway, the caller
  /// repeats the call, and the settlements that are listed here must not be applied a second time.
  std::unordered_map<std::int64_t, SettleStatus> unreturned_settle_results_;
  /// When this worker last found too many blocked events at the front of the queue. It then uses usual claims for
  /// kClaimFallbackPeriod, and beyond that until they take an event: a new list would only read the blocked ones again.
  std::optional<Timestamp> head_of_line_blocked_at_;
  bool is_idle_since_blocked_{false};
  std::optional<Timestamp> retry_or_delayed_claim_at_;
  bool took_retry_or_delayed_last_{false};  ///< The last claim took timed events, so new ones have the next turn.
  /// The values of Shared::takeover_count and ClaimRequest::full_scan that this connection has last acted on. A change
  /// of the first makes it claim the rows of its next batch, and a change of the second makes it list new events anew.
  std::uint64_t seen_takeover_count_{0};
  std::uint64_t seen_full_scan_count_{0};
};

}  // namespace waybill::write_once
