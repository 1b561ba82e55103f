// Reads and writes the tables in which an SQL store keeps its subscriptions and their deliveries. A "mark" is the
// record that an event was checked against the subscriptions' filters, and a "walk" is a scan of ids in one direction.
//
// A delivery of an event to a subscription is first "queued". It becomes "held", a row of another table, if it fails or
// has to wait. The "head" is a note that is not empty while the event table has subscriptions, and its row
// serves as their lock. The statements are in subscriptions.sql, and waybill/subscription_tables.hpp documents the
// methods. Some of those handle many subscriptions in one statement to save round trips. On SQLite they fall back to
// the base class, which makes one call for each.

#include "features/subscriptions/sql_subscriptions.hpp"

#include <algorithm>
#include <array>
#include <bit>
#include <list>
#include <unordered_set>

#include "common/text_lists.hpp"
#include "sql/counters.hpp"
#include "sql/owed_events.hpp"
#include "sql/referenced_rows.hpp"
#include "waybill/lifecycle.hpp"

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

bool has_signed_ids(const Statements& statements) { return statements.driver().id_before(-1, 0); }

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

/// Implements ISubscriptionTables, which documents the methods, with the queries in subscriptions.sql.
class SqlSubscriptionTables final : public ISubscriptionTables {
 public:
  SqlSubscriptionTables(OpenStore& store, SubscriptionDialect& dialect) : open_store_(store), dialect_(dialect) {}

  void create() override { dialect_.create(); }
  std::optional<Timestamp> now() override { return dialect_.now(); }
  std::optional<std::int64_t> commits() override { return dialect_.commits(); }
  bool keeps_history() override { return dialect_.keeps_history(); }
  void wait(Duration timeout) override { dialect_.wait(timeout); }
  std::vector<Event> events(const EventFilter& filter, const Page& page) override {
    return dialect_.events(filter, page);
  }

  void read(const Task& task) override { open_store_.read("subscriptions", std::cref(task)); }
  void write(const Task& task) override;
  bool discover(bool waits) override;
  std::string head() override;
  void set_head(const std::string& head) override;
  Ids event_ids(const Walk& walk) override;
  Ids unmarked(Id first, Id last, std::size_t limit) override;
  std::vector<Timed> timed_after(const PendingPlace& place, std::size_t limit) override;
  Ids try_lock_events(IdList events) override {
    const std::set<Id> locked = open_store_.table().try_lock_rows(events);
    open_store_.table().reread_due_rows();
    return {locked.begin(), locked.end()};
  }
  bool is_before(Id a, Id b) override { return open_store_.rows().driver().id_before(a, b); }
  bool has_fixed_create_time() override;
  Ids unoffered(std::optional<PendingPlace>& place, std::size_t limit) override;
  Ids unoffered_before(std::span<const Event* const> events, std::size_t limit) override;
  std::vector<Row> rows() override;
  Id insert(const Row& row) override;
  void define(Id subscription, const std::string& definition) override;
  std::optional<std::string> state(Id subscription) override;
  void set_state(Id subscription, const std::string& state, bool catching_up) override;
  void erase(Id subscription) override;
  std::vector<std::pair<Id, Timestamp>> next_times() override;
  Counts count(Id subscription) override;
  std::vector<Mark> marks(IdList events) override;
  Ids marked(const Walk& walk) override;
  void put_marks(std::span<const Mark> marks) override;
  void erase_marks(IdList events) override;
  std::vector<Queued> queued(Id subscription, const Walk& walk) override;
  Ids queued_among(Id subscription, IdList events) override;
  Ids queued_before(Id subscription, Timestamp time, std::size_t limit) override;
  void enqueue(Id subscription, IdList events, Timestamp now) override;
  void dequeue(Id subscription, IdList events) override;
  std::vector<Held> held(Id subscription, const Walk& walk) override;
  std::vector<Held> held_among(Id subscription, IdList events) override;
  std::vector<Held> held_before(Id subscription, Timestamp time, std::size_t limit) override;
  std::vector<Held> held_by_time(Id subscription, Timestamp until, std::size_t limit) override;
  std::vector<Held> held_of(Id subscription, Id aggregate, DeadHead dead, std::size_t limit) override;
  Ids held_aggregates(Id subscription, IdList aggregates) override;
  void put_held(Id subscription, std::span<const Held> rows) override;
  void erase_held(Id subscription, IdList events) override;
  void free_held(Id subscription, Timestamp now) override;
  std::size_t restart_held(Id subscription, Timestamp ahead, Timestamp now) override;
  std::vector<HistoryPage> history_pages(Id subscription, IdList numbers) override;
  void put_history_pages(Id subscription, std::span<const HistoryPage> pages) override;
  void erase_history_pages(Id subscription, IdList numbers) override;
  BySubscription<std::string> states(IdList subscriptions) override;
  void set_states(const BySubscription<std::string>& states) override;
  std::vector<Front> fronts(const BySubscription<std::size_t>& limits) override;
  void enqueue_all(const BySubscription<Queued>& deliveries) override;
  void dequeue_all(const BySubscription<Id>& deliveries) override;
  BySubscription<Counts> counts() override;
  BySubscription<std::uint64_t> count_scheduled(Timestamp now) override;
  BySubscription<Timestamp> oldest_times() override;
  BySubscription<HistoryPage> history_pages_between(IdList subscriptions, Id first, Id last) override;

 private:
  /// On SQLite a statement takes no round trip, so one for each subscription is the quickest way.
  [[nodiscard]] bool is_on_server() { return open_store_.rows().driver().list_places; }
  [[nodiscard]] const std::string& event_table() { return open_store_.table().traits().name; }
  [[nodiscard]] Statement& named_statement(std::string_view name) { return open_store_.rows().named(name); }
  [[nodiscard]] Timestamp store_time() { return now().value_or(Timestamp::max() - kShortestSchedule); }
  /// Returns the number under which the queue table stores that subscription's queue.
  [[nodiscard]] Id queue_number_of(Id subscription);

  OpenStore& open_store_;
  SubscriptionDialect& dialect_;
};

/// A row of pending_marks or pending_marks_before.
struct PendingRow {
  std::int64_t id{0};
  Timestamp due_time{};
  bool is_offered{false};
  bool is_scheduled{false};

  [[nodiscard]] bool is_for_later(Timestamp now) const { return is_scheduled && due_time > now; }
};

/// Reads a PendingRow from the columns that begin at `first`: the id, the start of the mark or NULL, event_no,
/// aggregate_id, event_type, create_time and the due time. The four in the middle show whether the mark is of this
/// event or of an earlier one with its id. `event` is scratch space that saves allocations.
PendingRow read_pending_row(const Table& table, const Statement& row, int first, Event& event) {
  event.event_no = row.text(first + 2);
  event.aggregate_id = row.text(first + 3);
  event.event_type = row.text(first + 4);
  event.create_time = row.time(first + 5);
  const bool has_time = !row.is_null(first + 6);
  const Timestamp due = has_time ? row.time(first + 6) : Timestamp{};
  return {row.integer(first), due,
          !row.is_null(first + 1) && is_offered(row.text(first + 1), event, has_fixed_create_time(table)),
          has_time && due > event.create_time + kShortestSchedule};
}

/// Returns the pending events after `place` that have its due time, or with `later` those of all later times. Events
/// without a due time come first, so the condition on that time has four forms.
std::vector<PendingRow> read_pending_rows_after(Table& table, const ISubscriptionTables::PendingPlace& place,
                                                bool later, std::size_t limit) {
  constexpr std::array<std::string_view, 4> kDue{"IS NULL", "= ?", "IS NOT NULL", "> ?"};
  const std::size_t form = (later ? 2U : 0U) + (place.due ? 1U : 0U);
  Statements& statements = table.rows();
  Statement& query = statements.get(statements.text("pending_marks"), nullptr,
                                    {{"due", kDue.at(form)}, {"order", later ? "next_retry_time, id" : "id"}}, form);
  query.add(table.traits().name);
  if (place.due) query.add(*place.due);
  Event event;
  return rows_of(bind_walk_parameters(query, {limit, later ? std::nullopt : place.after}, has_signed_ids(statements)),
                 [&](const Statement& row) { return read_pending_row(table, row, 0, event); });
}

/// Finds the unoffered events that precede given events of one aggregate, which must be offered first to keep the
/// order.
///
/// It reads the aggregate's pending events backwards, in growing pages, until it meets one that was offered: all
/// earlier ones were offered together with that one. If another given event lies before that point, the scan restarts
/// there.
class PredecessorScan {
 public:
  /// The events must come latest first.
  void add_start_event(const Event& event) { start_events_.push_back(&event); }
  [[nodiscard]] bool is_finished() const noexcept { return start_events_.empty(); }

  void bind(Table& table, Statement& query, bool is_padding) const {
    const Event& start = *start_events_.front();
    query.add(table.traits().name, start.aggregate_type, start.aggregate_id);
    bind_walk_parameters(query, {is_padding ? 0 : page_size_, last_read_id_.value_or(start.id), true},
                         has_signed_ids(table.rows()));
  }
  void add_row(const PendingRow& row) { page_.push_back(row); }

  /// Returns how many events it has passed that are scheduled for later.
  [[nodiscard]] std::size_t passed_count() const noexcept { return passed_count_; }

  /// Processes the page that was read. When a scan ends, its `most` earliest events are added to `found`.
  void process_page(bool (*is_before)(std::int64_t, std::int64_t), std::size_t most, Timestamp now,
                    ISubscriptionTables::Ids& found) {
    constexpr std::size_t kLargestPage = 1024;
    std::vector<PendingRow> rows = std::exchange(page_, {});
    std::sort(rows.begin(), rows.end(), [&](const auto& a, const auto& b) { return is_before(b.id, a.id); });
    auto row = rows.begin();
    for (; row != rows.end() && !row->is_offered; ++row) {
      last_read_id_ = row->id;
      if (row->is_for_later(now))
        ++passed_count_;
      else
        unoffered_ids_.push_back(row->id);
      if (unoffered_ids_.size() > most) unoffered_ids_.pop_front();
    }
    if (row == rows.end() && rows.size() == page_size_) {
      page_size_ = std::min(8 * page_size_, kLargestPage);
      return;
    }
    found.insert(found.end(), unoffered_ids_.begin(), unoffered_ids_.end());
    unoffered_ids_.clear();
    last_read_id_.reset();
    page_size_ = kFirstPageRows;
    start_events_.erase(start_events_.begin());
    std::erase_if(start_events_,
                  [&](const Event* start) { return row == rows.end() || !is_before(start->id, row->id); });
  }

 private:
  static constexpr std::size_t kFirstPageRows = 2;

  std::vector<const Event*> start_events_;
  std::optional<std::int64_t> last_read_id_;
  std::size_t page_size_{kFirstPageRows};
  std::size_t passed_count_{0};
  std::vector<PendingRow> page_;
  std::list<std::int64_t> unoffered_ids_;
};

/// Finds the unoffered predecessors of `events` by reading all pending events up to the last of them, or returns
/// nullopt if those are too many. Mostly the routes keep up, so that few events are pending besides these. SQLite can
/// then do without its index of aggregates, which would make every event dearer to write and to finish.
std::optional<ISubscriptionTables::Ids> predecessors_among_few(Table& table, std::span<const Event* const> events,
                                                               Timestamp now) {
  ISubscriptionTables::Ids known;
  std::unordered_set<std::string_view> aggregates(events.size());
  for (const Event* event : events) {
    known.push_back(event->id);
    aggregates.insert(event->aggregate_id);
  }
  std::sort(known.begin(), known.end());
  const std::size_t most = 256 + 5 * events.size();
  ISubscriptionTables::Ids earlier;
  std::size_t count = 0;
  for (const Query row(table.rows().named("pending_aggregates").add(known.back(), most, now + kShortestSchedule));
       row->next();) {
    if (++count == most) return std::nullopt;
    const std::int64_t id = row->integer(0);
    if (id < known.back() && !std::binary_search(known.begin(), known.end(), id) && aggregates.contains(row->text(1)))
      earlier.push_back(id);
  }
  return unoffered_ids(table, read_offered_keys(table, earlier));
}

}  // namespace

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
  return integers(query.add(event_table(), store_time(), limit));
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

std::unique_ptr<ISubscriptionTables> subscription_tables_of(OpenStore& store, SubscriptionDialect& dialect) {
  return std::make_unique<SqlSubscriptionTables>(store, dialect);
}

// ---------------------------------------------------------------------------------------------------------------------
// Finds the pending events that have not been offered to the subscriptions yet, that is, that no relay has checked
// against the subscriptions' filters. An offered event has a fan-out record (a mark) that matches its row.

// Reads the next page of pending events, in the order of due time and id, and returns those that were not offered. It
// advances `place`, which is empty at the start of a search and again after its end. The search ends where all further
// events are scheduled for later.
SqlSubscriptionTables::Ids SqlSubscriptionTables::unoffered(std::optional<PendingPlace>& place, std::size_t limit) {
  Table& table = open_store_.table();
  // An existing table's unmarked rows may not be in its delivery table, rows(), yet, so the first page asks the table
  // for them. But only rows() reveals a row that reuses an id and its mark.
  Ids ids = place ? Ids{} : table.ids_without_fan_out_record().value_or(Ids{});
  const PendingPlace from = std::exchange(place, std::nullopt).value_or(PendingPlace{});
  for (const bool later : {false, true}) {
    const std::vector<PendingRow> rows = read_pending_rows_after(table, from, later, limit);
    const Timestamp now = later && !rows.empty() ? store_time() : Timestamp::max();
    for (const PendingRow& row : rows)
      if (!row.is_offered && !row.is_for_later(now)) ids.push_back(row.id);
    if (rows.size() < limit || rows.back().due_time - kShortestSchedule > now) continue;
    place = PendingPlace{later ? rows.back().due_time : from.due, rows.back().id};
    break;
  }
  return ids;
}

auto SqlSubscriptionTables::timed_after(const PendingPlace& place, std::size_t limit) -> std::vector<Timed> {
  std::vector<Timed> found;
  for (const bool later : {false, true}) {
    if (later ? found.size() == limit : !place.after) continue;
    for (const PendingRow& row : read_pending_rows_after(open_store_.table(), place, later, limit - found.size()))
      found.push_back({row.id, row.due_time, row.is_offered, row.is_scheduled});
  }
  return found;
}

// Returns unoffered events that precede the given ones in their aggregates, with one PredecessorScan for each
// aggregate. An existing table that can list all its unmarked rows returns those instead.
SqlSubscriptionTables::Ids SqlSubscriptionTables::unoffered_before(std::span<const Event* const> events,
                                                                   std::size_t limit) {
  Table& table = open_store_.table();
  if (std::optional<Ids> unmarked = table.ids_without_fan_out_record()) return std::move(*unmarked);
  if (events.empty()) return {};
  const Timestamp now = store_time();
  // A dialect that has this query creates the index only when it is needed.
  if (!table.rows().driver().text("order_index").empty()) {
    if (table.rows().texts().is_outbox())
      if (std::optional<Ids> few = predecessors_among_few(table, events, now)) return std::move(*few);
    named_statement("order_index").run();
  }
  std::vector<const Event*> latest_first(events.begin(), events.end());
  std::sort(latest_first.begin(), latest_first.end(),
            [&](const Event* a, const Event* b) { return is_before(b->id, a->id); });
  std::map<std::pair<std::string_view, std::string_view>, PredecessorScan> by_aggregate;
  for (const Event* event : latest_first)
    by_aggregate[{event->aggregate_type, event->aggregate_id}].add_start_event(*event);
  std::vector<PredecessorScan*> walks;
  walks.reserve(by_aggregate.size());
  for (auto& [aggregate, walk] : by_aggregate) walks.push_back(&walk);
  Ids found;
  bool has_tried_by_time = false;
  // All walks take each step together, so that many aggregates share a round trip.
  for (Event scratch; !walks.empty();
       std::erase_if(walks, [](const PredecessorScan* walk) { return walk->is_finished(); })) {
    query_for_each_item(
        table.rows(), "pending_marks_before", walks.size(),
        [&](Statement& query, std::size_t at, bool is_padding) { walks[at]->bind(table, query, is_padding); },
        [&](const Statement& row, std::size_t at) { walks[at]->add_row(read_pending_row(table, row, 1, scratch)); });
    for (PredecessorScan* walk : walks) walk->process_page(table.rows().driver().id_before, limit, now, found);
    // An aggregate may have any number of events for later, which have no marks. The index by time leaves them out.
    constexpr std::size_t kMostPassed = 16;
    if (std::ranges::none_of(walks, [](const PredecessorScan* walk) { return walk->passed_count() > kMostPassed; }) ||
        std::exchange(has_tried_by_time, true))
      continue;
    std::optional<PendingPlace> place;
    Ids all;
    for (const std::size_t rows : {16U, 256U, 4096U}) {
      std::ranges::copy(unoffered(place, rows), std::back_inserter(all));
      if (!place) return all;
    }
  }
  return found;
}

}  // namespace waybill::backends
