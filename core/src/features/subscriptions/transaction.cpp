// Runs read and write transactions on a store's subscriptions. It caches their definitions from one transaction to the
// next (the Catalog), and saves the states that a transaction has changed.
//
// Each transaction first reads the "head", the one record that all subscriptions share, which is empty if the store has
// none. Its `catalog_revision` changes with any definition, and its `write_txn_count` counts the write transactions.

#include "transaction.hpp"

#include <algorithm>

#include "base/utf8.hpp"

namespace waybill::subscribed {

void Catalog::refresh(Tables& tables, const SharedSubscriptionState& head) {
  if (revision_ == head.catalog_revision) return;
  std::vector<Tables::Row> rows = tables.rows();
  std::sort(rows.begin(), rows.end(), [](const Tables::Row& a, const Tables::Row& b) { return a.name < b.name; });
  std::vector<SubscriptionDefinition> definitions;
  std::unordered_map<Id, std::size_t> places;
  for (const Tables::Row& row : rows) {
    // Usually one definition among thousands has changed.
    const auto known = index_by_id_.find(row.id);
    const bool is_same = known != index_by_id_.end() && stored_rows_[known->second].name == row.name &&
                         stored_rows_[known->second].definition == row.definition;
    places.emplace(row.id, definitions.size());
    definitions.push_back(is_same ? definitions_[known->second] : SubscriptionDefinition::parse_or_pause(row));
  }
  definitions_ = std::move(definitions);
  stored_rows_ = std::move(rows);
  index_by_id_ = std::move(places);
  revision_ = head.catalog_revision;
  filters_.rebuild(definitions_);
  needs_payloads_ = std::any_of(definitions_.begin(), definitions_.end(), [](const SubscriptionDefinition& one) {
    return !one.subscription.wants.members.empty();
  });
  has_ordered_subscription_ =
      std::any_of(definitions_.begin(), definitions_.end(),
                  [](const SubscriptionDefinition& one) { return one.subscription.order == Ordering::aggregate; });
}

const SubscriptionDefinition* Catalog::find(std::string_view name) const {
  const auto found =
      std::partition_point(definitions_.begin(), definitions_.end(),
                           [&](const SubscriptionDefinition& one) { return one.subscription.name < name; });
  return found != definitions_.end() && found->subscription.name == name ? &*found : nullptr;
}

const SubscriptionDefinition* Catalog::find(Id id) const {
  const auto found = index_by_id_.find(id);
  return found != index_by_id_.end() ? &definitions_[found->second] : nullptr;
}

const SubscriptionDefinition& Catalog::get(std::string_view name) const {
  if (const SubscriptionDefinition* found = find(name)) return *found;
  throw StorageError(ErrorCode::invalid, "there is no subscription '" + utf8::for_message(name) + "'");
}

void Catalog::find_recipients(const Event& event, Ids& recipients) {
  recipients.clear();
  for (const std::size_t at : filters_.matching(definitions_, event))
    if (definitions_[at].may_receive_new_event(event)) recipients.push_back(definitions_[at].id);
}

const SubscriptionProgress* Transaction::progress(Id subscription) {
  const auto [place, is_new] = progresses.try_emplace(subscription);
  std::optional<SubscriptionProgress>& known = place->second;
  if (is_new)
    if (const std::optional<std::string> text = tables.state(subscription)) known = SubscriptionProgress::parse(*text);
  return known ? &*known : nullptr;
}

void Transaction::load_progress(Ids subscriptions) {
  std::erase_if(subscriptions, [&](Id id) { return !progresses.try_emplace(id).second; });
  if (subscriptions.empty()) return;
  for (const auto& [id, text] : tables.states(subscriptions)) progresses[id] = SubscriptionProgress::parse(text);
}

void Transaction::load_all_progress() {
  Ids all;
  all.reserve(catalog.all().size());
  for (const SubscriptionDefinition& one : catalog.all()) all.push_back(one.id);
  load_progress(std::move(all));
}

std::map<Id, Timestamp> Transaction::subscriptions_with_backlog() {
  std::map<Id, Timestamp> found;
  for (const auto& [id, oldest] : tables.oldest_times())
    if (catalog.find(id) != nullptr) {
      Timestamp& known = found.try_emplace(id, oldest).first->second;
      known = std::min(known, oldest);
    }
  return found;
}

void Transaction::save_definition(const SubscriptionDefinition& definition) {
  tables.define(definition.id, definition.text());
  ++shared_state.catalog_revision;
  has_written = true;
}

SubscriptionProgress& Transaction::edit_progress(Id subscription) {
  (void)progress(subscription);
  std::optional<SubscriptionProgress>& known = progresses[subscription];
  changed_progresses.insert(subscription);
  has_written = true;
  return known ? *known : known.emplace();
}

Tables& tables_of(IEventRepository& store) {
  if (Tables* tables = store.subscription_tables()) return *tables;
  throw StorageError(ErrorCode::invalid, "this kind of store keeps no subscriptions");
}

namespace {

/// Returns nullopt if the store has no subscription, unless `first` says that the first one is being added. A head is
/// then made up, in which fan-out starts after the newest event.
std::optional<Transaction> open_txn(Tables& tables, Catalog& catalog, Timestamp now, bool first) {
  std::optional<SharedSubscriptionState> head = SharedSubscriptionState::parse(tables.head());
  const bool is_empty = !head;
  if (is_empty && !first) return std::nullopt;
  if (is_empty) {
    const Ids newest = tables.event_ids({1, std::nullopt, true});
    head = SharedSubscriptionState{1, 0, newest.empty() ? std::nullopt : std::optional(newest.front())};
  }
  catalog.refresh(tables, *head);
  head->observe_clock(now);
  return Transaction{
      .tables = tables, .catalog = catalog, .shared_state = *head, .now = now, .has_no_subscriptions = is_empty};
}

void save_progress(Transaction& txn) {
  Tables::BySubscription<std::string> states;
  for (const Id id : txn.changed_progresses) {
    const SubscriptionProgress& progress = txn.edit_progress(id);
    // Only set_state() can tell the store that a subscription is catching up, so that no past event may be removed.
    if (progress.catch_up_end_id)
      txn.tables.set_state(id, progress.text(), true);
    else
      states.emplace_back(id, progress.text());
  }
  txn.tables.set_states(states);
}

}  // namespace

bool read_txn(IEventRepository& store, Catalog& catalog, const TransactionBody& work, bool first) {
  Tables* tables = store.subscription_tables();
  if (tables == nullptr) return false;
  const Timestamp now = store.now();
  bool any = false;
  tables->read([&] {
    std::optional<Transaction> txn = open_txn(*tables, catalog, now, first);
    any = txn.has_value();
    if (txn) work(*txn);
  });
  return any;
}

bool write_txn(IEventRepository& store, Catalog& catalog, const TransactionBody& work, bool first) {
  Tables& tables = tables_of(store);
  const Timestamp now = store.now();
  bool any = false;
  tables.write([&] {
    // The wait for the lock may have been longer than a lease.
    std::optional<Transaction> opened = open_txn(tables, catalog, tables.now().value_or(now), first);
    any = opened.has_value();
    if (!opened) return;
    Transaction& txn = *opened;
    work(txn);
    if (!txn.has_written) return;
    save_progress(txn);
    ++txn.shared_state.write_txn_count;
    tables.set_head(txn.has_no_subscriptions ? std::string{} : txn.shared_state.text());
  });
  return any;
}

}  // namespace waybill::subscribed
