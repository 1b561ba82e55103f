#pragma once
// The subscription tables of an SQL store, and the conditions that keep maintenance from removing an event that a
// subscription still needs. Such an event is called "owed" here, and any other "unowed".

#include <bit>

#include "sql/open_store.hpp"
#include "waybill/subscription_tables.hpp"

namespace waybill::backends {

/// Returns an SQL condition that is true if no subscription needs the event. It is empty if the table has no
/// subscriptions.
[[nodiscard]] std::string not_needed_condition(Table& table, std::string_view event_id = "biz_outbox_event.id");
/// Returns the same for Table::upkeep(), or for biz_outbox_event on any connection.
[[nodiscard]] std::string not_needed_condition(Statements& statements);
/// Keeps others from changing what the table's subscriptions need, until the transaction ends.
void lock_subscriptions(Table& table);
/// Checks again which of these events no subscription needs, and returns them. A replay may have queued an event since
/// it was selected for removal. Call it in the transaction that removes them: it takes the subscriptions' lock, which
/// keeps replays out until that ends.
[[nodiscard]] std::vector<std::int64_t> still_unowed(Table& table, std::vector<std::int64_t> ids);
/// Like Statements::get(), for a query whose WHERE ends in {unowed}. `table` must be a constant.
[[nodiscard]] Statement& get_with_unneeded_condition(Statements& statements, std::string_view text,
                                                     const std::string& condition, const char* table = nullptr);

/// Calls Subscriptions::forget_history() after the last batch of a purge, and ignores its errors.
void purge_history(IEventRepository& store, Timestamp before);

/// Binds the parameters of `id >= ? … LIMIT ?`, or of `id <= ?` for a walk backwards.
Statement& bind_walk_parameters(Statement& statement, const ISubscriptionTables::Walk& walk, bool with_sign);
[[nodiscard]] bool has_signed_ids(const Statements& statements);

/// Runs the query `name` once for each of `count` items, on a server many of them in one statement. `add(statement,
/// item, is_padding)` binds the parameters of one, and must make the query find nothing if it only pads the statement.
/// `read(row, item)` gets each row, whose own columns begin at 1.
template <class Add, class Read>
void query_for_each_item(Statements& statements, std::string_view name, std::size_t count, Add add, Read read) {
  const std::size_t at_once = statements.driver().list_places ? 64 : 1;
  for (std::size_t first = 0; first < count; first += at_once) {
    const std::size_t items = std::min(count - first, at_once);
    const std::size_t padded = std::bit_ceil(items);
    Statement& query = statements.get_union(statements.text(name), padded);
    for (std::size_t at = 0; at < padded; ++at) add(query, first + std::min(at, items - 1), at >= items);
    for (const Query row(query); row->next();) read(*row, first + static_cast<std::size_t>(row->count(0)));
  }
}

/// Implements ISubscriptionTables, which documents the methods, with the queries in subscriptions.sql. SqlRepository
/// adds the methods that depend on the database: creating the tables, waiting and listing events.
class SqlSubscriptionTables : public ISubscriptionTables {
 public:
  explicit SqlSubscriptionTables(OpenStore& store) : open_store_(store) {}

  void read(const Task& task) final { open_store_.read("subscriptions", std::cref(task)); }
  void write(const Task& task) final;
  bool discover(bool waits) final;
  std::string head() final;
  void set_head(const std::string& head) final;
  Ids event_ids(const Walk& walk) final;
  Ids unmarked(Id first, Id last, std::size_t limit) final;
  Ids try_lock_events(IdList events) final {
    const std::set<Id> locked = open_store_.table().try_lock_rows(events);
    return {locked.begin(), locked.end()};
  }
  bool is_before(Id a, Id b) final { return open_store_.rows().driver().id_before(a, b); }
  bool has_fixed_create_time() final;
  Ids unoffered(std::optional<PendingPlace>& place, std::size_t limit) final;
  Ids unoffered_before(std::span<const Event* const> events, std::size_t limit) final;
  std::vector<Row> rows() final;
  Id insert(const Row& row) final;
  void define(Id subscription, const std::string& definition) final;
  std::optional<std::string> state(Id subscription) final;
  void set_state(Id subscription, const std::string& state, bool catching_up) final;
  void erase(Id subscription) final;
  std::vector<std::pair<Id, Timestamp>> next_times() final;
  Counts count(Id subscription) final;
  std::vector<Mark> marks(IdList events) final;
  Ids marked(const Walk& walk) final;
  void put_marks(std::span<const Mark> marks) final;
  void erase_marks(IdList events) final;
  std::vector<Queued> queued(Id subscription, const Walk& walk) final;
  Ids queued_among(Id subscription, IdList events) final;
  Ids queued_before(Id subscription, Timestamp time, std::size_t limit) final;
  void enqueue(Id subscription, IdList events, Timestamp now) final;
  void dequeue(Id subscription, IdList events) final;
  std::vector<Held> held(Id subscription, const Walk& walk) final;
  std::vector<Held> held_among(Id subscription, IdList events) final;
  std::vector<Held> held_before(Id subscription, Timestamp time, std::size_t limit) final;
  std::vector<Held> held_by_time(Id subscription, Timestamp until, std::size_t limit) final;
  std::vector<Held> held_of(Id subscription, Id aggregate, DeadHead dead, std::size_t limit) final;
  Ids held_aggregates(Id subscription, IdList aggregates) final;
  void put_held(Id subscription, std::span<const Held> rows) final;
  void erase_held(Id subscription, IdList events) final;
  void free_held(Id subscription, Timestamp now) final;
  std::size_t restart_held(Id subscription, Timestamp ahead, Timestamp now) final;
  std::vector<HistoryPage> history_pages(Id subscription, IdList numbers) final;
  void put_history_pages(Id subscription, std::span<const HistoryPage> pages) final;
  void erase_history_pages(Id subscription, IdList numbers) final;
  BySubscription<std::string> states(IdList subscriptions) final;
  void set_states(const BySubscription<std::string>& states) final;
  std::vector<Front> fronts(const BySubscription<std::size_t>& limits) final;
  void enqueue_all(const BySubscription<Queued>& deliveries) final;
  void dequeue_all(const BySubscription<Id>& deliveries) final;
  BySubscription<Counts> counts() final;
  BySubscription<std::uint64_t> count_scheduled(Timestamp now) final;
  BySubscription<Timestamp> oldest_times() final;
  BySubscription<HistoryPage> history_pages_between(IdList subscriptions, Id first, Id last) final;

 private:
  /// On SQLite a statement takes no round trip, so one for each subscription is the quickest way.
  [[nodiscard]] bool is_on_server() { return open_store_.rows().driver().list_places; }
  [[nodiscard]] const std::string& event_table() { return open_store_.table().traits().name; }
  [[nodiscard]] Statement& named_statement(std::string_view name) { return open_store_.rows().named(name); }
  /// Returns the number under which the queue table stores that subscription's queue.
  [[nodiscard]] Id queue_number_of(Id subscription);

  OpenStore& open_store_;
};

}  // namespace waybill::backends
