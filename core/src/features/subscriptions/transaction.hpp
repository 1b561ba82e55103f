#pragma once
// Transactions on the subscriptions of a store, and the cache of definitions that they use.

#include <functional>
#include <map>
#include <set>
#include <unordered_map>

#include "filter_index.hpp"
#include "records.hpp"

namespace waybill::subscribed {

/// A cache of all subscriptions' definitions. Thread-compatible. Keep it from one transaction to the next: it reads the
/// definitions again only when SharedSubscriptionState::catalog_revision has changed.
class Catalog {
 public:
  /// Reads the definitions if the revision has changed.
  void refresh(Tables& tables, const SharedSubscriptionState& head);
  [[nodiscard]] const std::vector<SubscriptionDefinition>& all() const noexcept { return definitions_; }
  [[nodiscard]] const SubscriptionDefinition* find(std::string_view name) const;
  [[nodiscard]] const SubscriptionDefinition* find(Id id) const;
  /// Throws StorageError `invalid` for an unknown name.
  [[nodiscard]] const SubscriptionDefinition& get(std::string_view name) const;
  /// Returns whether any filter has a condition on the payload or the headers, so that fan-out must read payloads.
  [[nodiscard]] bool needs_payloads() const noexcept { return needs_payloads_; }
  /// Returns whether any subscription sets `order` to `aggregate` itself.
  [[nodiscard]] bool has_ordered_subscription() const noexcept { return has_ordered_subscription_; }
  /// Sets `recipients` to the subscriptions that want the event and whose start includes it.
  void find_recipients(const Event& event, Ids& recipients);

 private:
  std::optional<std::int64_t> revision_;
  std::vector<SubscriptionDefinition> definitions_;  ///< They are sorted by name.
  bool needs_payloads_{false};
  bool has_ordered_subscription_{false};
  /// For each subscription's id, its index in definitions_.
  std::unordered_map<Id, std::size_t> index_by_id_;
  /// The stored rows from which definitions_ was parsed, in the same order.
  std::vector<Tables::Row> stored_rows_;
  FilterIndex filters_;
};

/// The state of one try at a transaction. It caches the subscriptions' states, and write_txn() saves the changed ones
/// at the end, together with the "head" (`shared_state`), which is the state that all subscriptions share.
struct Transaction {
  Tables& tables;
  Catalog& catalog;
  SharedSubscriptionState shared_state;
  Timestamp now;
  bool has_written{false};                     ///< Code that writes must set it, so that the head is saved.
  std::set<Id> subscriptions_with_new_work{};  ///< These subscriptions have been given something to deliver.
  /// The number of new events that no subscription wanted.
  std::size_t unmatched_event_count{0};
  bool has_enqueued_changed_events{false};  ///< The list of changed events has grown, so fan_out() has work.
  /// Fan-out will have work then, because an event falls due. has_fan_out_work() and fan_out() set it.
  std::optional<Timestamp> next_event_due{};
  bool has_unoffered_scheduled_events{false};  ///< fan_out() has left some that are due.
  bool is_fan_out_complete{false};             ///< Every event that is due has been offered, as far as is known.

  /// Returns a comparison of event ids in the order of the queues.
  [[nodiscard]] auto queue_order() const {
    return [&order = tables](Id a, Id b) { return order.is_before(a, b); };
  }

  /// A state is read once, and saved at the end if it has changed. Returns nullptr if the subscription is gone.
  [[nodiscard]] const SubscriptionProgress* progress(Id subscription);
  [[nodiscard]] SubscriptionProgress& edit_progress(Id subscription);
  /// Reads these states in one go, ahead of the calls that ask for each.
  void load_progress(Ids subscriptions);
  void load_all_progress();
  /// Returns the subscriptions that may have unfinished deliveries, each with the time before which none was queued.
  [[nodiscard]] std::map<Id, Timestamp> subscriptions_with_backlog();
  /// Saves a changed definition, so that relays follow it.
  void save_definition(const SubscriptionDefinition& definition);

  std::map<Id, std::optional<SubscriptionProgress>> progresses{};
  std::set<Id> changed_progresses{};
  bool has_no_subscriptions{false};  ///< The store has no subscription at the end of this transaction.
};

/// Throws StorageError `invalid` for a store that can keep no subscriptions.
[[nodiscard]] Tables& tables_of(IEventRepository& store);

using TransactionBody = std::function<void(Transaction&)>;
/// These two run `work` in a transaction, perhaps more than once. If the store has no subscription, they return false
/// without running `work`, unless `first` says that the first subscription is being added.
bool read_txn(IEventRepository& store, Catalog& catalog, const TransactionBody& work, bool first = false);
bool write_txn(IEventRepository& store, Catalog& catalog, const TransactionBody& work, bool first = false);
/// Brings the catalog up to date. Returns false if the store has no subscription.
inline bool read_catalog(IEventRepository& store, Catalog& catalog) {
  return read_txn(store, catalog, [](Transaction&) {});
}
/// Returns the items that `add(txn, items)` finds in a read transaction. Each try at that starts with an empty list.
template <class Item, class Add>
[[nodiscard]] std::vector<Item> collect_in_read_txn(IEventRepository& store, Add add) {
  Catalog catalog;
  std::vector<Item> items;
  read_txn(store, catalog, [&](Transaction& txn) {
    items.clear();
    add(txn, items);
  });
  return items;
}

}  // namespace waybill::subscribed
