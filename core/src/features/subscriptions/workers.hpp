#pragma once
// The workers of a relay, one for each subscription, and which of them is served next.

#include "core/internal/shared_connections.hpp"
#include "expiry.hpp"
#include "leases.hpp"

namespace waybill::subscribed {

/// Keeps one Worker for each stored subscription, and picks those that a transaction claims for. Thread-confined.
///
/// The workers that may have work are indexed apart from the others. A relay's step looks only at those, so an idle
/// subscription costs it nothing.
class Workers {
 public:
  /// The arguments must outlive it.
  Workers(const WorkerContext& context, const OpenLeases& open, const DeliveryExpirer& expiry)
      : context_(context), open_leases_(open), expiry_(expiry) {}

  /// Adopts the transaction's definitions, and finds out which of the changed subscriptions have work.
  void apply_definitions(Transaction& txn);
  /// Returns all destinations, once after each change of a definition.
  [[nodiscard]] std::optional<std::vector<OutageWatch::Destination>> take_destinations();
  /// Call it when the store has no subscription any more.
  void clear();

  [[nodiscard]] std::map<Id, Worker>& all() noexcept { return workers_by_id_; }
  /// Returns the workers that may have work, now or later.
  [[nodiscard]] const std::map<Id, Worker*>& with_work() const noexcept { return workers_with_work_; }
  /// These two read and set Worker::next_work_at, and keep with_work() in step with it. An unknown id has no work.
  [[nodiscard]] Timestamp next_work_at(Id id) const;
  void set_next_work_at(Id id, Timestamp when);
  /// Makes all workers of with_work() due at once, for when the times that they wait for may no longer hold.
  void make_busy_workers_due();

  /// Counts the slots, the connections shared by all webhooks, that the open leases use now. The methods below go by
  /// that count.
  void recount_used_slots();
  [[nodiscard]] const SharedSlots& slots() const noexcept { return slots_; }
  /// Returns whether the subscription's window, and its share of the slots, take more events.
  [[nodiscard]] bool has_room(Id id, const Worker& worker) const;
  [[nodiscard]] bool can_claim_any(Timestamp now) const;
  /// Returns the subscriptions that a transaction should claim for, the longest waiting first. `done` is what it has
  /// settled so far.
  [[nodiscard]] std::vector<LeaseUpdater::DueSubscription> next_to_claim(const ExchangeOutcome& done,
                                                                         Timestamp now) const;

 private:
  [[nodiscard]] bool can_claim(Id id, const Worker& worker, Timestamp now) const;

  const WorkerContext& context_;
  const OpenLeases& open_leases_;
  const DeliveryExpirer& expiry_;
  /// The SharedSubscriptionState::catalog_revision from whose definitions the workers were made.
  std::optional<std::int64_t> catalog_revision_;
  std::map<Id, Worker> workers_by_id_;
  std::map<Id, Worker*> workers_with_work_;
  Ids ids_to_check_for_work_;  ///< These are new, changed or resumed, and the store has yet to say if they have work.
  std::optional<std::vector<OutageWatch::Destination>> changed_destinations_;
  const std::size_t max_shared_connections_{detail::most_shared_connections()};
  SharedSlots slots_{max_shared_connections_};
};

}  // namespace waybill::subscribed
