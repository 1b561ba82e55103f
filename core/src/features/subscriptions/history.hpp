#pragma once
// A subscription's history of attempts is lines of text in two rings of pages, one for successful deliveries and one
// for all other attempts, so that no number of successes pushes a failure out.
//
// A line stands for the events of one batch that had the same answer. The newest lines are kept in the subscription's
// state, which each batch writes anyway, and move to a page when they fill one. So the history costs no extra commit
// and few rows.

#include "transaction.hpp"
#include "waybill/health.hpp"
#include "waybill/transport.hpp"

namespace waybill::subscribed {

/// SQLite keeps a row of this size within its page; a longer one would take a page of its own.
inline constexpr std::size_t kHistoryPageBytes = 900;
inline constexpr Id kHistoryPagesPerRing = 256;  ///< The number must be a power of two.

/// Collects the lines for the attempts of one batch. It uses no store, so the delivering thread can fill it.
class BatchHistory {
 public:
  struct BatchAttemptInfo {
    /// BatchLease::version, which puts attempts in order even if the clock is set back.
    std::int64_t lease_version{0};
    Timestamp time{};
    Duration duration{0};
    bool hashes_create_time{false};  ///< ISubscriptionTables::has_fixed_create_time()
  };

  /// `outcomes` are those of the events. One that was not attempted is left out.
  void add(const BatchAttemptInfo& attempts, std::span<const Event> events, std::span<const Outcome> outcomes);
  /// Adds the events of a batch whose lease has run out.
  void add_expired(const BatchAttemptInfo& attempts, std::span<const Event> events);
  /// Appends the lines to the subscription's history. If a ring is full, its oldest pages are overwritten.
  void record(Transaction& txn, Id subscription) const;

 private:
  void add_lines(const BatchAttemptInfo& attempts, DeliveryAttempt::Result result, std::string_view answer,
                 std::span<const Event* const> events);

  std::array<std::vector<std::string>, kHistoryRings> lines_by_ring_;
  Timestamp last_attempt_time_{};
};

/// An attempt, and the id of the first event in it.
using AttemptWithId = std::pair<RecentAttempt, Id>;
/// Returns an attempt for each line of the history, in no order. Throws StorageError `invalid` for an unknown name.
[[nodiscard]] std::vector<AttemptWithId> attempts_in_history(IEventRepository& store, std::string_view name);
/// Returns the time of the last successful delivery of each event that the history remembers.
[[nodiscard]] std::map<Id, Timestamp> delivery_times(IEventRepository& store, std::string_view name);
/// Takes the answers to these events out of all histories, and clears the last error of each subscription that had one,
/// unless it is down.
void forget_answers(IEventRepository& store, std::span<const Event> events);
/// Erases all pages of a subscription that is being removed.
void erase_history(Tables& tables, Id subscription);

/// Implements Subscriptions::history_of().
[[nodiscard]] std::vector<DeliveryAttempt> attempts_at_event(IEventRepository& store, const Event& event);

/// Implements Subscriptions::forget_history().
void forget_attempts_before(IEventRepository& store, Timestamp before);

}  // namespace waybill::subscribed
