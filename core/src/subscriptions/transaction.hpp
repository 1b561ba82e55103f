#pragma once
// A Transaction holds the state of one transaction on the subscriptions of a store.

#include <functional>
#include <map>
#include <set>
#include <unordered_map>

#include "filter_index.hpp"
#include "records.hpp"

namespace waybill::subscribed {

/// Caches the definitions of one revision. It may be kept from one transaction to the next.
class Catalog {
 public:
  /// Reads the definitions if the revision has changed.
  void refresh(Tables& tables, const Head& head);
  [[nodiscard]] const std::vector<Definition>& all() const noexcept { return all_; }
  [[nodiscard]] const Definition* find(std::string_view name) const;
  [[nodiscard]] const Definition* find(Id id) const;
  /// Throws StorageError `invalid` for an unknown name.
  [[nodiscard]] const Definition& get(std::string_view name) const;
  [[nodiscard]] bool looks_into_events() const noexcept { return looks_into_events_; }
  /// Returns whether any subscription sets `order` to `aggregate` itself.
  [[nodiscard]] bool has_ordered() const noexcept { return has_ordered_; }
  /// Sets `takers` to the subscriptions that want the event and whose start includes it.
  void takers_of(const Event& event, Ids& takers);

 private:
  std::optional<std::int64_t> revision_;
  std::vector<Definition> all_;  ///< They are sorted by name.
  bool looks_into_events_{false};
  bool has_ordered_{false};
  std::unordered_map<Id, std::size_t> places_;  ///< They index all_.
  std::vector<Tables::Row> rows_;               ///< Each definition was parsed from the row at its place.
  FilterIndex filters_;
};

struct Transaction {
  Tables& tables;
  Catalog& catalog;
  Head head;
  Timestamp now;
  bool changed{false};            ///< Code that writes must set it, so that the head is saved.
  std::set<Id> given{};           ///< These subscriptions have been given something to deliver.
  std::size_t unwanted{0};        ///< No subscription wanted so many new events.
  bool has_noted_changes{false};  ///< The list of changed events has grown, so fan_out() has work.

  /// Returns a comparison of event ids in the order of the queues.
  [[nodiscard]] auto by_id() const {
    return [&order = tables](Id a, Id b) { return order.is_before(a, b); };
  }

  /// A state is read once, and saved at the end if it has changed. Returns nullptr if the subscription is gone.
  [[nodiscard]] const Progress* progress(Id subscription);
  [[nodiscard]] Progress& change_progress(Id subscription);
  /// Reads these states in one go, ahead of the calls that ask for each.
  void load_progress(Ids subscriptions);
  void load_all_progress();
  /// Returns the subscriptions that may have unfinished deliveries, each with the time before which none was queued.
  [[nodiscard]] std::map<Id, Timestamp> with_deliveries();
  /// Saves a changed definition, so that relays follow it.
  void redefine(const Definition& definition);

  std::map<Id, std::optional<Progress>> progresses{};
  std::set<Id> progressed{};
  bool emptied{false};  ///< The store has no subscription at the end of this transaction.
};

/// Throws StorageError `invalid` for a store that can keep no subscriptions.
[[nodiscard]] Tables& tables_of(IEventRepository& store);

using Work = std::function<void(Transaction&)>;
/// Runs `work` in a transaction, perhaps more than once. If the store has no subscription, it returns false without
/// running it, unless `first` is set.
bool read_txn(IEventRepository& store, Catalog& catalog, const Work& work, bool first = false);
bool write_txn(IEventRepository& store, Catalog& catalog, const Work& work, bool first = false);
/// Brings the catalog up to date. Returns false if the store has no subscription.
inline bool read_catalog(IEventRepository& store, Catalog& catalog) {
  return read_txn(store, catalog, [](Transaction&) {});
}
/// Returns the items that `add(txn, items)` finds in a read transaction. Each try at that starts with an empty list.
template <class Item, class Add>
[[nodiscard]] std::vector<Item> collect(IEventRepository& store, Add add) {
  Catalog catalog;
  std::vector<Item> items;
  read_txn(store, catalog, [&](Transaction& txn) {
    items.clear();
    add(txn, items);
  });
  return items;
}

}  // namespace waybill::subscribed
