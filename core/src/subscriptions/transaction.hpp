#pragma once
// One transaction on the subscriptions of a store, and the definitions that it works with.

#include <functional>
#include <map>
#include <set>
#include <unordered_map>

#include "records.hpp"

namespace waybill::subscribed {

/// The definitions as of one revision. May be kept from one transaction to the next.
class Catalog {
 public:
  /// True when it had to read them.
  bool refresh(Tables& tables, const Head& head);
  [[nodiscard]] const std::vector<Definition>& all() const noexcept { return all_; }
  [[nodiscard]] const Definition* find(std::string_view name) const;
  /// Throws StorageError `invalid`.
  [[nodiscard]] const Definition& get(std::string_view name) const;
  [[nodiscard]] bool looks_into_events() const noexcept { return looks_into_events_; }
  /// Whether a subscription asks for order by itself.
  [[nodiscard]] bool has_ordered() const noexcept { return has_ordered_; }
  /// Those that want the event and reach back to it.
  void takers_of(const Event& event, Ids& takers);

 private:
  std::optional<std::int64_t> revision_;
  std::vector<Definition> all_;  ///< by name
  bool looks_into_events_{false};
  bool has_ordered_{false};
  /// Places in all_, so that an event costs no more with a thousand subscriptions than with ten.
  std::unordered_map<std::string, std::vector<std::size_t>> by_kind_;
  std::string kind_;
};

struct Transaction {
  Tables& tables;
  Catalog& catalog;
  Head head;
  Timestamp now;
  bool changed{false};            ///< whoever writes says so
  std::set<Id> given{};           ///< subscriptions that have got something to deliver
  std::size_t unwanted{0};        ///< new events that none took
  bool has_noted_changes{false};  ///< The list of changed events has grown, so fan_out() has work.

  /// A comparison of event ids, in the order of the queues.
  [[nodiscard]] auto by_id() const {
    return [&order = tables](Id a, Id b) { return order.is_before(a, b); };
  }

  /// Each is read once, and saved at the end when it has changed. nullptr: the subscription is gone.
  [[nodiscard]] const Progress* progress(Id subscription);
  [[nodiscard]] Progress& change_progress(Id subscription);

  std::map<Id, std::optional<Progress>> progresses{};
  std::set<Id> progressed{};
  bool emptied{false};  ///< The store has no subscription at the end of this transaction.
};

/// Throws StorageError `invalid` for a store that can keep no subscriptions.
[[nodiscard]] Tables& tables_of(IEventRepository& store);

using Work = std::function<void(Transaction&)>;
/// False, and `work` is not called: the store has no subscription. It may be called more than once.
/// With `first`, it is called for such a store too.
bool read_txn(IEventRepository& store, Catalog& catalog, const Work& work, bool first = false);
bool write_txn(IEventRepository& store, Catalog& catalog, const Work& work, bool first = false);

}  // namespace waybill::subscribed
