// Reads and writes the tables in which an SQL store keeps its subscriptions and their deliveries. A "mark" is the
// record that an event was checked against the subscriptions' filters, and a "walk" is a scan of ids in one direction.
// An event is "owed" while a subscription still needs it, and maintenance must not remove it then.
//
// A delivery of an event to a subscription is first "queued". It becomes "held", a row of another table, if it fails or
// has to wait. The "head" is a metadata entry that is not empty while the event table has subscriptions, and its row
// serves as their lock. The statements are in subscriptions.sql, and waybill/subscription_tables.hpp documents the
// methods. Some of those handle many subscriptions in one statement to save round trips. On SQLite they fall back to
// the base class, which makes one call for each.

#include "features/subscriptions/subscription_tables.hpp"

#include <algorithm>
#include <bit>

#include "sql/counters.hpp"
#include "sql/owed_events.hpp"
#include "common/text_lists.hpp"
#include "sql/referenced_rows.hpp"
#include "waybill/subscriptions.hpp"

namespace waybill::backends {
namespace {

using SubscriptionRows = ISubscriptionTables;

std::int64_t micros(Timestamp time) { return time.time_since_epoch().count(); }
Timestamp timestamp_in_column(const Statement& row, int column) { return Timestamp{Duration{row.integer(column)}}; }

SubscriptionRows::Held read_held(const Statement& row) {
  return {row.integer(0),
          row.integer(1),
          timestamp_in_column(row, 2),
          row.integer(3) != 0,
          static_cast<std::int32_t>(row.integer(4)),
          std::string(row.text(5)),
          timestamp_in_column(row, 6),
          timestamp_in_column(row, 7)};
}

Statement& statement_for_walk(Statements& statements, std::string_view name, const SubscriptionRows::Walk& walk) {
  return statements.get(statements.text(name), nullptr,
                        {{"onwards", walk.backwards ? "<=" : ">="}, {"direction", walk.backwards ? "DESC" : "ASC"}},
                        walk.backwards ? 1 : 0);
}

template <class Key>
Statement& bound_walk_statement(Statements& statements, std::string_view name, const Key& key,
                                const SubscriptionRows::Walk& walk) {
  return bind_walk_parameters(statement_for_walk(statements, name, walk).add(key), walk, has_signed_ids(statements));
}

/// Runs the query `name` with `key` and the ids, a part of them at a time, and returns `read` of every row.
template <class Key, class Read>
auto read_rows_with_ids(Statements& statements, std::string_view name, const Key& key, SubscriptionRows::IdList ids,
                        Read read) {
  std::vector<std::invoke_result_t<Read, const Statement&>> found;
  in_parts(ids, [&](auto part) {
    Statement& query = statements.named_list(name, part.size());
    for (const Query row(query.add(key).add_list(part)); row->next();) found.push_back(read(*row));
  });
  return found;
}

template <class Row>
std::vector<Row> sorted_by_event_id(const Statements& statements, std::vector<Row> rows) {
  const auto is_before = statements.driver().id_before;
  std::sort(rows.begin(), rows.end(), [&](const Row& a, const Row& b) { return is_before(a.event, b.event); });
  return rows;
}

/// Returns the subscription and the time of each row that has one.
SubscriptionRows::BySubscription<Timestamp> read_subscription_times(Statement& query) {
  SubscriptionRows::BySubscription<Timestamp> times;
  for (const Query row(query); row->next();)
    if (!row->is_null(1)) times.emplace_back(row->integer(0), timestamp_in_column(*row, 1));
  return times;
}

std::int64_t read_id(const Statement& row) { return row.integer(0); }

/// History pages are stored as the marks of a table with this name. So they need no table or privilege of their own,
/// and earlier releases ignore them. require_valid() ensures that no real table has a quote in its name.
std::string history_table(SubscriptionRows::Id subscription) { return "'" + std::to_string(subscription); }

constexpr std::string_view kOutboxIdColumn = "biz_outbox_event.id";

// Returns the condition that no subscription needs the event whose id is the SQL expression `event_id`, or an empty
// text if the table has no subscriptions. The text `unowed` requires that the event has a mark or is deleted, that it
// is not queued as changed, and that no subscription is catching up. `unqueued` requires that it has no queued or held
// delivery.
//
// render_sql() can't be used, as `event_id` may hold an adopted table's placeholders. `table` has no quote.
std::string not_needed_by_subscriptions_sql(Statements& statements, const std::string& table,
                                            std::string_view event_id) {
  if (!has_subscriptions(statements, table)) return {};
  // The statements about a user's table leave out the rows that are marked as deleted.
  const char* deleted = event_id == kOutboxIdColumn ? "biz_outbox_event.deleted" : "0";
  const bool has_index = !statements.driver().text("has_queue_index").empty() &&
                         statements.integer(statements.text("has_queue_index")) != 0;
  std::string condition(statements.text("unowed"));
  condition.append(" AND ").append(statements.text(has_index ? "unqueued_by_index" : "unqueued"));
  return expand_placeholders(condition, {{"event_id", std::string(event_id)},
                                         {"event_table", "'" + table + "'"},
                                         {"changed_queue", std::to_string(changed_events_queue_number(table))},
                                         {"event_deleted", deleted}});
}

}  // namespace

// On a server, the note's row is the lock. In a cluster, the write makes one of two transactions start again.
void lock_subscriptions(Table& table) { table.rows().add_note(note_name(table, kSubscriptionsNote), ""); }

// Binds the first id and the limit of a walk. The queries compare with >= or <=, so the first id is one step beyond
// `walk.after`, or else the lowest or highest id of all; `with_sign` says whether ids are signed. If that step wraps
// around, no id is left, and the limit becomes 0.
Statement& bind_walk_parameters(Statement& statement, const SubscriptionRows::Walk& walk, bool with_sign) {
  const std::uint64_t lowest = with_sign ? std::uint64_t{1} << 63U : 0;
  const std::uint64_t begin = walk.backwards ? lowest - 1 : lowest;
  const std::uint64_t step = walk.backwards ? ~std::uint64_t{0} : 1;
  const std::uint64_t first = walk.after ? static_cast<std::uint64_t>(*walk.after) + step : begin;
  with_sign ? statement.add(first) : statement.add_id(static_cast<std::int64_t>(first));
  return statement.add(walk.after && first == begin ? 0 : walk.limit);
}

bool has_signed_ids(const Statements& statements) { return statements.driver().id_before(-1, 0); }

std::string not_needed_condition(Table& table, std::string_view event_id) {
  return not_needed_by_subscriptions_sql(table.rows(), table.traits().name, event_id);
}

std::string not_needed_condition(Statements& statements) {
  return not_needed_by_subscriptions_sql(statements, statements.texts().scope, kOutboxIdColumn);
}

std::vector<std::int64_t> still_unowed(Table& table, std::vector<std::int64_t> ids) {
  const std::string condition = ids.empty() ? std::string{} : not_needed_condition(table);
  if (condition.empty()) return ids;
  lock_subscriptions(table);
  std::vector<std::int64_t> free;
  in_parts(ids, [&](std::span<const std::int64_t> part) {
    const std::string places = list_of(std::vector<std::string>(part.size(), "?"));
    const auto query = table.upkeep().prepare(table.upkeep().text("still_unowed"),
                                              {{"list", places}, {"unowed", " AND " + condition}});
    for (const std::int64_t id : part) table.add_key(*query, id);
    for (const std::int64_t id : integers(*query)) free.push_back(id);
  });
  return free;
}

Statement& get_with_unneeded_condition(Statements& statements, std::string_view text, const std::string& condition,
                                       const char* table) {
  return statements.get(
      text, table, {{"unowed", condition.empty() ? "" : " AND " + condition}, {"table", table == nullptr ? "" : table}},
      form_of(condition));
}

#ifndef WAYBILL_WITHOUT_SUBSCRIPTIONS
void purge_history(IEventRepository& store, Timestamp before) {
  try {
    Subscriptions(store).forget_history(before);
  } catch (const StorageError&) {
    // The events are purged, and the caller must learn how many. The next purge forgets the rest of the history.
  }
}
#endif

SubscriptionRows::Id SqlSubscriptionTables::queue_number_of(Id subscription) {
  return subscription == kChanged ? changed_events_queue_number(event_table()) : subscription;
}

bool SqlSubscriptionTables::has_fixed_create_time() { return backends::has_fixed_create_time(open_store_.table()); }

bool SqlSubscriptionTables::discover(bool waits) {
  if (open_store_.guarded("subscriptions", [&] { return open_store_.table().traits().has_external_writers; }))
    return false;
  return open_store_.write("subscriptions", [&] { return open_store_.table().discover_new_rows(waits); });
}

void SqlSubscriptionTables::write(const Task& task) {
  open_store_.write("subscriptions", [&] {
    lock_subscriptions(open_store_.table());
    task();
  });
}

std::string SqlSubscriptionTables::head() {
  return open_store_.rows().note(note_name(open_store_.table(), kSubscriptionsNote)).value_or("");
}

void SqlSubscriptionTables::set_head(const std::string& head) {
  open_store_.rows().set_note(note_name(open_store_.table(), kSubscriptionsNote), head);
}

SubscriptionRows::Ids SqlSubscriptionTables::event_ids(const Walk& walk) {
  Statements& view = open_store_.table().view(View::listed);
  return integers(bind_walk_parameters(statement_for_walk(view, "event_ids", walk), walk,
                                       has_signed_ids(view) || open_store_.table().traits().signed_ids));
}

SubscriptionRows::Ids SqlSubscriptionTables::unmarked(Id first, Id last, std::size_t limit) {
  Statement& query = open_store_.table().view(View::listed).named("unmarked_ids");
  for (const Id end : {first, last}) open_store_.table().add_key(query, end);
  return integers(query.add(event_table(), limit));
}

std::vector<SubscriptionRows::Row> SqlSubscriptionTables::rows() {
  return rows_of(named_statement("subscription_rows").add(event_table()), [](const Statement& row) {
    return Row{row.integer(0), std::string(row.text(1)), std::string(row.text(2))};
  });
}

SubscriptionRows::Id SqlSubscriptionTables::insert(const Row& row) {
  Statement& insert = named_statement("subscription_insert");
  insert.add(event_table(), row.name, row.definition).run();
  return insert.inserted_id();
}

void SqlSubscriptionTables::define(Id subscription, const std::string& definition) {
  named_statement("subscription_define").add(definition, subscription).run();
}

std::optional<std::string> SqlSubscriptionTables::state(Id subscription) {
  return first_text(named_statement("subscription_state").add(subscription));
}

void SqlSubscriptionTables::set_state(Id subscription, const std::string& state, bool catching_up) {
  named_statement("subscription_set_state").add(state, catching_up, subscription).run();
}

void SqlSubscriptionTables::erase(Id subscription) { named_statement("subscription_erase").add(subscription).run(); }

std::vector<std::pair<SubscriptionRows::Id, Timestamp>> SqlSubscriptionTables::next_times() {
  BySubscription<Timestamp> times = read_subscription_times(named_statement("subscription_next_times"));
  std::erase_if(times, [](const auto& one) { return one.second == Held::kNever; });
  return times;
}

SubscriptionRows::Counts SqlSubscriptionTables::count(Id subscription) {
  for (const auto& [id, own] : counts())
    if (id == subscription) return own;
  return {};
}

std::vector<SubscriptionRows::Mark> SqlSubscriptionTables::marks(IdList events) {
  return read_marks(open_store_.table(), events);
}

SubscriptionRows::Ids SqlSubscriptionTables::marked(const Walk& walk) {
  return integers(bound_walk_statement(open_store_.rows(), "marks_walk", event_table(), walk));
}

void SqlSubscriptionTables::put_marks(std::span<const Mark> marks) {
  insert_rows_in_batches(open_store_.rows(), "marks_put", "(?, ?, ?)", marks, [&](Statement& row, const Mark& mark) {
    row.add(event_table()).add_id(mark.event).add(mark.takers);
  });
}

void SqlSubscriptionTables::erase_marks(IdList events) {
  open_store_.rows().run_for_ids(open_store_.rows().text("marks_erase"), events, event_table());
}

std::vector<SubscriptionRows::Queued> SqlSubscriptionTables::queued(Id subscription, const Walk& walk) {
  return rows_of(bound_walk_statement(open_store_.rows(), "queue_walk", queue_number_of(subscription), walk),
                 [](const Statement& row) {
                   return Queued{row.integer(0), timestamp_in_column(row, 1)};
                 });
}

SubscriptionRows::Ids SqlSubscriptionTables::queued_among(Id subscription, IdList events) {
  return read_rows_with_ids(open_store_.rows(), "queue_among", queue_number_of(subscription), events, read_id);
}

SubscriptionRows::Ids SqlSubscriptionTables::queued_before(Id subscription, Timestamp time, std::size_t limit) {
  Ids events = integers(named_statement("queue_before").add(subscription, micros(time), limit));
  std::sort(events.begin(), events.end(), open_store_.rows().driver().id_before);
  return events;
}

void SqlSubscriptionTables::enqueue(Id subscription, IdList events, Timestamp now) {
  insert_queued_deliveries(open_store_.rows(), queue_number_of(subscription), events, now);
}

void SqlSubscriptionTables::dequeue(Id subscription, IdList events) {
  Statements& statements = open_store_.rows();
  for (const IdPart& part : subscription_id_parts(statements, events))
    part.bind(statements.get_for(part, statements.text("queue_erase")).add(queue_number_of(subscription))).run();
}

std::vector<SubscriptionRows::Held> SqlSubscriptionTables::held(Id subscription, const Walk& walk) {
  return rows_of(bound_walk_statement(open_store_.rows(), "held_walk", subscription, walk), read_held);
}

std::vector<SubscriptionRows::Held> SqlSubscriptionTables::held_among(Id subscription, IdList events) {
  return read_rows_with_ids(open_store_.rows(), "held_among", subscription, events, read_held);
}

std::vector<SubscriptionRows::Held> SqlSubscriptionTables::held_before(Id subscription, Timestamp time,
                                                                       std::size_t limit) {
  return sorted_by_event_id(open_store_.rows(),
                            rows_of(named_statement("held_before").add(subscription, micros(time), limit), read_held));
}

std::vector<SubscriptionRows::Held> SqlSubscriptionTables::held_by_time(Id subscription, Timestamp until,
                                                                        std::size_t limit) {
  return rows_of(
      named_statement("held_by_time").add(subscription, std::min(micros(until), micros(Held::kNever) - 1) + 1, limit),
      read_held);
}

// The index keeps dead deliveries apart, so that a subscription that skips them does not scan them.
std::vector<SubscriptionRows::Held> SqlSubscriptionTables::held_of(Id subscription, Id aggregate, DeadHead dead,
                                                                   std::size_t limit) {
  std::vector<Held> rows = rows_of(named_statement("held_of").add(subscription, aggregate, 0, limit), read_held);
  if (dead == DeadHead::skip) return rows;
  for (const Query row(named_statement("held_of").add(subscription, aggregate, 1, limit)); row->next();)
    rows.push_back(read_held(*row));
  rows = sorted_by_event_id(open_store_.rows(), std::move(rows));
  rows.resize(std::min(rows.size(), limit));
  return rows;
}

SubscriptionRows::Ids SqlSubscriptionTables::held_aggregates(Id subscription, IdList aggregates) {
  Statements& statements = open_store_.rows();
  if (!statements.driver().list_places)
    return read_rows_with_ids(statements, "held_aggregates", subscription, aggregates, read_id);
  Ids found;
  in_parts(aggregates, [&](auto part) {
    // A hash may be negative, and add_list() would give it to MySQL as an id, which is unsigned there.
    // The list is padded in the same way.
    Statement& query = statements.named_list("held_aggregates", part.size()).add(subscription);
    for (std::size_t at = 0; at < std::bit_ceil(part.size()); ++at) query.add(part[std::min(at, part.size() - 1)]);
    for (const Query row(query); row->next();) found.push_back(read_id(*row));
  });
  return found;
}

void SqlSubscriptionTables::put_held(Id subscription, std::span<const Held> rows) {
  insert_rows_in_batches(
      open_store_.rows(), "held_put", "(?, ?, ?, ?, ?, ?, ?, ?, ?)", rows, [&](Statement& row, const Held& one) {
        row.add(subscription).add_id(one.event).add(one.aggregate, micros(one.due), one.dead, one.attempts, one.reason);
        row.add(micros(one.queued), micros(one.changed));
      });
}

void SqlSubscriptionTables::erase_held(Id subscription, IdList events) {
  open_store_.rows().run_for_ids(open_store_.rows().text("held_erase"), events, subscription);
}

void SqlSubscriptionTables::free_held(Id subscription, Timestamp now) {
  named_statement("held_free").add(micros(now), subscription, micros(now), micros(Held::kNever)).run();
}

std::size_t SqlSubscriptionTables::restart_held(Id subscription, Timestamp ahead, Timestamp now) {
  return named_statement("held_restart")
      .add(micros(now), micros(now), subscription, micros(Held::kNever), micros(ahead))
      .run();
}

std::vector<SubscriptionRows::HistoryPage> SqlSubscriptionTables::history_pages(Id subscription, IdList numbers) {
  const auto read_page = [](const Statement& row) { return HistoryPage{row.integer(0), std::string(row.text(1))}; };
  return read_rows_with_ids(open_store_.rows(), "marks_among", history_table(subscription), numbers, read_page);
}

void SqlSubscriptionTables::put_history_pages(Id subscription, std::span<const HistoryPage> pages) {
  const std::string table = history_table(subscription);
  insert_rows_in_batches(
      open_store_.rows(), "marks_put", "(?, ?, ?)", pages,
      [&](Statement& row, const HistoryPage& page) { row.add(table).add_id(page.number).add(page.text); });
}

void SqlSubscriptionTables::erase_history_pages(Id subscription, IdList numbers) {
  open_store_.rows().run_for_ids(open_store_.rows().text("marks_erase"), numbers, history_table(subscription));
}

auto SqlSubscriptionTables::states(IdList subscriptions) -> BySubscription<std::string> {
  if (!is_on_server()) return SubscriptionRows::states(subscriptions);
  BySubscription<std::string> found;
  in_parts(subscriptions, [&](auto part) {
    for (const Query row(open_store_.rows().named_list("subscription_states", part.size()).add_list(part));
         row->next();)
      found.emplace_back(row->integer(0), row->text(1));
  });
  return found;
}

void SqlSubscriptionTables::set_states(const BySubscription<std::string>& states) {
  if (!is_on_server()) return SubscriptionRows::set_states(states);
  // The server compares each row with each id, and a state may have 64 KB, so these parts are smaller than others.
  constexpr std::size_t kAtOnce = 64;
  const auto id = [](const auto& one) { return one.first; };
  const auto text = [](const auto& one) { return std::string_view(one.second); };
  for (std::size_t first = 0; first < states.size(); first += kAtOnce) {
    const auto part = std::span(states).subspan(first, std::min(kAtOnce, states.size() - first));
    Statement& update = open_store_.rows().named_list("subscription_set_states", part.size());
    update.add_list(part, id).add_list(part, text).add_list(part, id).run();
  }
}

// Returns, for each subscription, the first rows of its queue up to its limit, and when its first held delivery is due.
auto SqlSubscriptionTables::fronts(const BySubscription<std::size_t>& limits) -> std::vector<Front> {
  if (!is_on_server()) return SubscriptionRows::fronts(limits);
  Statements& statements = open_store_.rows();
  std::vector<Front> found(limits.size());
  query_for_each_item(
      statements, "queue_front", limits.size(),
      [&](Statement& query, std::size_t at, bool is_padding) {
        query.add(limits[at].first, is_padding ? 0 : limits[at].second);
      },
      [&](const Statement& row, std::size_t at) {
        found[at].queued.push_back({row.integer(1), timestamp_in_column(row, 2)});
      });
  std::map<Id, Timestamp> dues;
  in_parts(limits, [&](auto part) {
    Statement& query = statements.named_list("held_first_dues", part.size());
    for (const auto& due : read_subscription_times(query.add_list(part, [](const auto& one) { return one.first; })))
      dues.insert(due);
  });
  for (std::size_t at = 0; at < limits.size(); ++at) {
    found[at].queued = sorted_by_event_id(statements, std::move(found[at].queued));  // A UNION promises no order.
    if (const auto due = dues.find(limits[at].first); due != dues.end()) found[at].first_due = due->second;
  }
  return found;
}

void SqlSubscriptionTables::enqueue_all(const BySubscription<Queued>& deliveries) {
  insert_rows_in_batches(open_store_.rows(), "queue_put", "(?, ?, ?)", std::span(deliveries),
                         [](Statement& row, const auto& one) {
                           row.add(one.first).add_id(one.second.event).add(micros(one.second.since));
                         });
}

void SqlSubscriptionTables::dequeue_all(const BySubscription<Id>& deliveries) {
  if (!is_on_server()) return SubscriptionRows::dequeue_all(deliveries);
  // MariaDB turns a list of a thousand values into a subquery, and for a list of one row MySQL may use no index. Either
  // would read and lock the whole table.
  constexpr std::size_t kAtOnce = 256;
  Statements& statements = open_store_.rows();
  for (std::size_t first = 0; first < deliveries.size(); first += kAtOnce) {
    const std::size_t count = std::min(kAtOnce, deliveries.size() - first);
    const std::size_t padded = std::max<std::size_t>(std::bit_ceil(count), 2);
    Statement& erase = statements.get_rows(statements.text("queue_erase_pairs"), padded, "(?, ?)");
    for (std::size_t at = 0; at < padded; ++at) {
      const auto& [subscription, event] = deliveries[first + std::min(at, count - 1)];
      erase.add(subscription).add_id(event);
    }
    erase.run();
  }
}

auto SqlSubscriptionTables::counts() -> BySubscription<Counts> {
  std::map<Id, Counts> all;
  // The columns are: 0 the subscription, 1 whether the deliveries are dead, 2 whether they have failed before, 3 their
  // number, and 4 when the oldest was queued.
  for (const Query row(named_statement("delivery_counts")); row->next();) {
    Counts& counts = all[row->integer(0)];
    const bool dead = row->integer(1) != 0;
    (dead ? counts.dead : row->integer(2) != 0 ? counts.retrying : counts.waiting) += row->count(3);
    if (!dead) counts.oldest = std::min(timestamp_in_column(*row, 4), counts.oldest.value_or(Timestamp::max()));
  }
  return {all.begin(), all.end()};
}

auto SqlSubscriptionTables::count_scheduled(Timestamp now) -> BySubscription<std::uint64_t> {
  return rows_of(named_statement("scheduled_delivery_counts").add(micros(now), micros(now)),
                 [](const Statement& row) { return std::pair(row.integer(0), row.count(1)); });
}

auto SqlSubscriptionTables::oldest_times() -> BySubscription<Timestamp> {
  return read_subscription_times(named_statement("subscription_oldest_times"));
}

auto SqlSubscriptionTables::history_pages_between(IdList subscriptions, Id first, Id last)
    -> BySubscription<HistoryPage> {
  if (!is_on_server()) return SubscriptionRows::history_pages_between(subscriptions, first, last);
  std::map<std::string, Id, std::less<>> by_table;
  std::vector<std::string_view> tables;
  for (const Id id : subscriptions) tables.emplace_back(by_table.emplace(history_table(id), id).first->first);
  BySubscription<HistoryPage> found;
  in_parts(tables, [&](auto part) {
    Statement& query = open_store_.rows().named_list("marks_between", part.size());
    for (const Query row(query.add_list(part).add_id(first).add_id(last)); row->next();)
      if (const auto table = by_table.find(row->text(0)); table != by_table.end())
        found.emplace_back(table->second, HistoryPage{row->integer(1), std::string(row->text(2))});
  });
  return found;
}

}  // namespace waybill::backends
