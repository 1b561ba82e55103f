#include "transaction.hpp"

#include <algorithm>

#include "../utf8.hpp"

namespace waybill::subscribed {

void Catalog::refresh(Tables& tables, const Head& head) {
  if (revision_ == head.revision) return;
  std::vector<Definition> definitions;
  for (const Tables::Row& row : tables.rows()) definitions.push_back(Definition::parse_or_pause(row));
  std::sort(definitions.begin(), definitions.end(),
            [](const Definition& a, const Definition& b) { return a.subscription.name < b.subscription.name; });
  all_ = std::move(definitions);
  revision_ = head.revision;
  by_kind_.clear();
  looks_into_events_ = std::any_of(all_.begin(), all_.end(),
                                   [](const Definition& one) { return !one.subscription.wants.members.empty(); });
  has_ordered_ = std::any_of(all_.begin(), all_.end(),
                             [](const Definition& one) { return one.subscription.order == Ordering::aggregate; });
}

const Definition* Catalog::find(std::string_view name) const {
  const auto found = std::partition_point(all_.begin(), all_.end(),
                                          [&](const Definition& one) { return one.subscription.name < name; });
  return found != all_.end() && found->subscription.name == name ? &*found : nullptr;
}

const Definition& Catalog::get(std::string_view name) const {
  if (const Definition* found = find(name)) return *found;
  throw StorageError(ErrorCode::invalid, "there is no subscription '" + utf8::for_message(name) + "'");
}

void Catalog::takers_of(const Event& event, Ids& takers) {
  constexpr std::size_t kMostKinds = 20'000;
  if (by_kind_.size() > kMostKinds) by_kind_.clear();
  kind_.assign(event.publish_channel).append(1, '\0').append(event.event_type).append(1, '\0');
  kind_.append(event.aggregate_type).append(1, '\0');
  if (event.topic) kind_.append(*event.topic);
  const auto [kind, is_new] = by_kind_.try_emplace(kind_);
  for (std::size_t at = 0; is_new && at < all_.size(); ++at)
    if (all_[at].subscription.wants.wants_kind(event)) kind->second.push_back(at);
  takers.clear();
  for (const std::size_t at : kind->second) {
    const Definition& one = all_[at];
    const SubscriptionFilter& wants = one.subscription.wants;
    if (one.reaches(event) && (wants.members.empty() || wants.wants(event))) takers.push_back(one.id);
  }
}

const Progress* Transaction::progress(Id subscription) {
  const auto [place, is_new] = progresses.try_emplace(subscription);
  std::optional<Progress>& known = place->second;
  if (is_new)
    if (const std::optional<std::string> text = tables.state(subscription)) known = Progress::parse(*text);
  return known ? &*known : nullptr;
}

void Transaction::redefine(const Definition& definition) {
  tables.define(definition.id, definition.text());
  ++head.revision;
  changed = true;
}

Progress& Transaction::change_progress(Id subscription) {
  (void)progress(subscription);
  std::optional<Progress>& known = progresses[subscription];
  progressed.insert(subscription);
  changed = true;
  return known ? *known : known.emplace();
}

Tables& tables_of(IEventRepository& store) {
  if (Tables* tables = store.subscription_tables()) return *tables;
  throw StorageError(ErrorCode::invalid, "this kind of store keeps no subscriptions");
}

namespace {

/// Returns nullopt if the store has no subscription, unless `first` is set.
std::optional<Transaction> open_txn(Tables& tables, Catalog& catalog, Timestamp now, bool first) {
  std::optional<Head> head = Head::parse(tables.head());
  const bool is_empty = !head;
  if (is_empty && !first) return std::nullopt;
  if (is_empty) {
    const Ids newest = tables.event_ids({1, std::nullopt, true});
    head = Head{1, 0, newest.empty() ? std::nullopt : std::optional(newest.front())};
  }
  catalog.refresh(tables, *head);
  head->see(now);
  return Transaction{.tables = tables, .catalog = catalog, .head = *head, .now = now, .emptied = is_empty};
}

}  // namespace

bool read_txn(IEventRepository& store, Catalog& catalog, const Work& work, bool first) {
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

bool write_txn(IEventRepository& store, Catalog& catalog, const Work& work, bool first) {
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
    if (!txn.changed) return;
    for (const Id one : txn.progressed) txn.change_progress(one).save(tables, one);
    ++txn.head.turn;
    tables.set_head(txn.emptied ? std::string{} : txn.head.text());
  });
  return any;
}

}  // namespace waybill::subscribed
